"""The guard: the service that decides whether its Redis may sync from a master or become one.

docs/development/design.md explains the rules and the terms: mark, term, tail, note, intact, backed,
held.

    loop                      observe, decide, act
    fence, probe, support     in parallel to the loop: stop a master that is cut off
    timing                    timeouts derived from the settings
    survey, view, link        what a guard sees
    rules, compare, terms, risk, heir
                              what it decides; these are pure functions
    server, election, backoff, handover, drain, priority, durability, catch_up
                              what it does
    reporter, memory, mark, recovery
                              what it tracks about its own server's data
    system, connection, stream, inquiry, disk, storage, replaced, history, watchdog
                              the machine

Nodes run a copy of this package with their own Python, so it may use only the standard
library of Python 3.9, and its imports are relative.
"""
