"""The lock and the log of changes on existing machines, which several operators share.

One process on each machine holds the lock and writes the log. It ends with the SSH connection.
"""

import getpass
import socket
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import TYPE_CHECKING, cast

from redis_ha.concurrency import run_each
from redis_ha.errors import CheckFailed, RedisHaError, Unreachable
from redis_ha.journal import command_line
from redis_ha.nodes import Node
from redis_ha.places import PROJECT
from redis_ha.text import last_line, printable

if TYPE_CHECKING:
    from redis_ha.nodes.ssh import SshNode
    from redis_ha.providers.ssh_login import Stream

SCRIPT = PROJECT / "provision/hosts/lock.sh"
LOCK, LOG = "/run/redis-ha.lock", "/var/log/redis-ha.log"
RELEASE_S = 5
RESULTS = ("not ended", "connection lost", "interrupted", "failed", "ok")
"""If nodes disagree, the later one counts: the other node missed the end of the command."""
_held: dict[str, "Stream"] = {}
"""The locks of this process, by node."""


@contextmanager
def locked(nodes: Sequence[Node]) -> Iterator[None]:
    """Lock all machines that answer, and log this command there.

    Raises:
        RedisHaError: another command has locked a machine.
        CheckFailed: no machine answers.
    """
    result = "failed"
    try:
        _lock_all(nodes)
        yield
        result = "ok"
    except KeyboardInterrupt:
        result = "interrupted"
        raise
    finally:
        for node in nodes:
            if stream := _held.pop(node.name, None):
                _release(stream, result)
                cast("SshNode", node).keep_open(None)


def log_change(node: str, step: str) -> None:
    """Log a step that has changed a node, if this process has locked it."""
    if stream := _held.get(node):
        with suppress(OSError, EOFError):
            stream.sendall(f"changed\t{printable(step)}\n".encode())


def operator() -> str:
    """Return who runs this command, as `USER@HOST`."""
    return f"{getpass.getuser()}@{socket.gethostname()}"


def _lock_all(nodes: Sequence[Node]) -> None:
    time = datetime.now(UTC).isoformat(timespec="microseconds")
    # All sets of a machine share the lock and the log.
    instance = next((f" # {node.layout.instance}" for node in nodes if node.layout.instance), "")
    facts = (time, operator(), printable(command_line() + instance))
    results = run_each(nodes, lambda node: _lock(cast("SshNode", node), facts))
    errors = [error for error in results.values() if error]
    for error in errors:
        if not isinstance(error, Unreachable):
            raise error
    if errors and not _held:
        raise CheckFailed("; ".join(map(str, errors)))


def _lock(node: "SshNode", facts: Sequence[str]) -> None:
    stream = node.start("bash", "-s", LOCK, LOG, *facts, sudo=True)
    with suppress(OSError, EOFError):  # the output gives the reason
        stream.sendall(SCRIPT.read_bytes())
    reason = "no answer"
    with suppress(TimeoutError):
        for line in stream.makefile("r"):  # a login shell may print lines first
            if line == "locked\n":
                _held[node.name] = stream
                node.keep_open(stream)
                return
            if line.startswith("held "):
                holder = line.removeprefix("held ").strip()
                raise RedisHaError(
                    f"is locked: {holder}", server=node.name, fix="wait for that command to finish"
                )
        reason = last_line(stream.makefile_stderr("rb").read().decode(errors="replace"))
    stream.close()
    raise Unreachable(f"cannot lock {LOCK}: {reason}", node=node.name)


def _release(stream: "Stream", result: str) -> None:
    with suppress(OSError, EOFError), stream:
        stream.sendall(f"result\t{result}\n".encode())
        stream.status_event.wait(RELEASE_S)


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
