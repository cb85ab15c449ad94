"""The proxy: it forwards clients to the master, confirms their writes, and moves them to the next.

docs/reference/proxy.md has its rules, and docs/development/design.md the reasons.

    main, service, status     the process: listening, reloading, stopping, the status port
    router                    follows the choice, and lets clients wait for a master
    checks, choice            what the servers report, and the master that follows from it
    master, barrier, notices  one master's tenure: its pool, confirmation, planned changes
    client                    one client's two sockets, and back pressure
    conversation              its requests and replies, without any I/O
    session, carryover        what has to continue on the next master
    commands, requests, replies
                              the protocol
    loop, link                sockets, and the proxy's own connections

Nodes run a copy of this package with their own Python, so it may use only the standard
library of Python 3.9, and the guard.
"""
