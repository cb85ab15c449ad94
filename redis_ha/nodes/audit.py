"""The lock and the log of changes on existing machines, which several operators share.

One process on each machine holds the lock and writes the log. `lease` keeps it alive.
"""

import getpass
import socket
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import cast

from redis_ha.concurrency import run_each
from redis_ha.errors import CheckFailed, RedisHaError, Unreachable
from redis_ha.journal import command_line
from redis_ha.nodes import Node, lease
from redis_ha.nodes.lease import Claim, Lease, Unlockable
from redis_ha.text import printable

LOCK, LOG = "/run/redis-ha.lock", "/var/log/redis-ha.log"
RESULTS = ("not ended", "connection lost", "interrupted", "failed", "ok")
"""If nodes disagree, the later one counts: the other node missed the end of the command."""
CHANGED = "changed so far:"


@contextmanager
def locked(nodes: Sequence[Node]) -> Iterator[None]:
    """Lock all machines that answer, and log this command there.

    Raises:
        RedisHaError: another command has locked a machine, or did so while this one was cut off.
        CheckFailed: no machine answers.
    """
    result = "failed"
    try:
        _lock_all(nodes)
        with _reporting_loss():
            yield
        result = "ok"
    except KeyboardInterrupt:
        result = "interrupted"
        raise
    finally:
        leases = [*lease.held.values()]
        lease.held.clear()
        run_each(leases, lambda held: held.release(result))


@contextmanager
def _reporting_loss() -> Iterator[None]:
    """After a lost connection, add to an error how far the command got."""
    try:
        yield
        if refusal := lease.refusal():  # an optional step may have ignored it
            raise RedisHaError(refusal)
    except RedisHaError as error:
        leases = lease.held.values()
        if refusal := lease.refusal():  # it is the cause of any other error
            raise RedisHaError(refusal, details=_changes()) from error
        if lost := ", ".join(held.name for held in leases if held.was_lost):
            advice = f"the connection to {lost} was lost; once it is back, repeat the command"
            changes = [] if CHANGED in error.details else _changes()
            error.details = [*error.details, *changes, advice]
        raise


def _changes() -> list[str]:
    steps = {
        name: ", ".join(dict.fromkeys(held.changes)) for name, held in _leases_by_name().items()
    }
    lines = [f"  {node}: {names}" for node, names in steps.items() if names]
    return [CHANGED, *lines] if lines else []


def log_change(node: str, step: str) -> None:
    """Log a step that has changed a node, if this process has locked it."""
    if held := _leases_by_name().get(node):
        held.changes.append(step)
        held.log("changed", printable(step))


def _leases_by_name() -> dict[str, Lease]:
    """Return the first lease of each name: a removed machine may share that of its successor."""
    leases: dict[str, Lease] = {}
    for held in lease.held.values():
        leases.setdefault(held.name, held)
    return leases


def operator() -> str:
    """Return who runs this command, as `USER@HOST`."""
    return f"{getpass.getuser()}@{socket.gethostname()}"


def _lock_all(nodes: Sequence[Node]) -> None:
    time = datetime.now(UTC).isoformat(timespec="microseconds")
    # All sets of a machine share the lock and the log.
    instance = next((f" # {node.layout.instance}" for node in nodes if node.layout.instance), "")
    claim = Claim(LOCK, LOG, time, operator(), printable(command_line() + instance))
    errors = _lock(nodes, claim)
    if errors and len(errors) == len(nodes):
        raise CheckFailed("; ".join(map(str, errors)))


def extend_lock(nodes: Sequence[Node]) -> None:
    """Also lock machines outside the inventory, if this command has locked any.

    Raises:
        RedisHaError: another command has locked one of them.
    """
    if held := next(iter(lease.held.values()), None):
        _lock([node for node in nodes if node.address not in lease.held], held.claim)


def _lock(nodes: Sequence[Node], claim: Claim) -> list[RedisHaError]:
    """Lock machines, and return the errors of those that cannot be locked now."""
    leases = {node.address: Lease(cast("lease.Lockable", node), claim) for node in nodes}
    lease.held.update(leases)
    results = run_each(leases.values(), _take)
    errors = [error for error in results.values() if error]
    for error in errors:
        if not isinstance(error, Unreachable):
            for held in lease.held.values():
                held.log("refused", "")
            raise error
    for node in nodes:
        if isinstance(results[node.name], Unlockable):  # the other machines' locks have to do
            lease.held.pop(node.address).release("failed")
    return errors


def _take(held: Lease) -> None:
    held.keep()  # a machine that does not answer now is locked when it does
    held.require()


@dataclass
class Entry:
    """One command in the logs.

    Args:
        time: its start by the operator's clock, which identifies it on all nodes.
        changes: the steps that changed something, for each node that has logged the command.
    """

    time: str
    operator: str = ""
    command: str = ""
    result: str = RESULTS[0]
    changes: dict[str, list[str]] = field(default_factory=dict)

    def add(self, node: str, key: str, value: str) -> None:
        """Add a line of a node's log."""
        steps = self.changes.setdefault(node, [])
        if key == "changed":
            steps.append(value)
        elif key in ("operator", "command"):
            setattr(self, key, value)
        elif value in RESULTS:
            self.result = max(self.result, value, key=RESULTS.index)


def read(nodes: Sequence[Node]) -> tuple[list[Entry], list[RedisHaError]]:
    """Return the commands that nodes have logged, and why other nodes are missing."""
    logs = run_each(nodes, lambda node: node.read(LOG)[LOG])
    entries = merge({node: log for node, log in logs.items() if isinstance(log, str)})
    return entries, [log for log in logs.values() if isinstance(log, RedisHaError)]


def merge(logs: Mapping[str, str]) -> list[Entry]:
    """Return the commands in the logs of nodes, the oldest first. Damaged lines are left out."""
    entries: dict[str, Entry] = {}
    for node, log in logs.items():
        for line in log.splitlines():
            with suppress(ValueError):
                time, key, value = line.split("\t")
                datetime.fromisoformat(time)
                entries.setdefault(time, Entry(time)).add(node, key, printable(value))
    return [entries[time] for time in sorted(entries)]
