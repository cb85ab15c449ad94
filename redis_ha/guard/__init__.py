"""The guard: the service that decides whether the Redis of its node may copy or take over.

docs/development/design.md explains the rules and the words: mark, term, tail, note, intact, backed,
held.

    loop                      look, decide, act
    fence, probe, support     beside the loop: stop a master that is cut off
    timing                    the times that follow from the settings
    survey, view              what a guard sees
    rules, compare, terms, risk, heir
                              what it decides; these are pure functions
    server, election, handover, priority
                              what it does
    reporter, memory, mark    what it knows about the data of its own server
    system, connection, stream, disk, storage, replaced, history, watchdog
                              the machine

Nodes get a copy of this package and run it with their own Python. So it needs only the standard
library of Python 3.9, and its imports are relative.
"""
