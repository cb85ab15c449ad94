"""A process of a node, as data: its unit, port, program and known errors."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, overload

from redis_ha.roles.layout import DEFAULT_LAYOUT, Layout

if TYPE_CHECKING:  # slow to import
    from redis_ha.roles.adopted import Adopted

PROGRAMS = ("redis-check-aof", "redis-check-rdb", "chown", "dd", "mv")
"""Programs that the fix of a start problem may contain."""


@dataclass(frozen=True)
class StartProblem:
    """A known reason why a process does not start.

    Args:
        pattern: a regular expression for the line in its log.
        fix: what to do. `{root}` is the directory that local nodes use as `/`, `{data}` is Redis's
            data directory, `{owner}` its user and group, and `{node}` the node's name. A program's
            name expands to the command that runs it on the node. Named groups of the pattern can be
            used as well.
    """

    pattern: str
    fix: str

    def fix_for(self, line: str, values: Mapping[str, str]) -> str | None:
        """Return the fix if the line matches, else None."""
        match = re.search(self.pattern, line)
        return self.fix.format_map({**values, **match.groupdict()}) if match else None


STOPS_S = 30
"""Seconds after which a process that has not stopped is killed."""


def killed_message(process: str) -> str:
    """Return the message about a process that was killed."""
    return f"{process} did not stop within {STOPS_S} s: killed"


@dataclass(frozen=True)
class Program:
    """How a process starts without systemd.

    Args:
        argv: the command. `{root}` is the folder that the node uses as `/`, `{address}` its
            address. The program is searched on PATH unless it is a file of the node.
        environment: more environment variables, with the same placeholders.
        ready_s: how many seconds the process must run to count as started.
        reload: the signal that makes it reload its files.
        wrapper: a command that is put before `argv`, and runs it when it is done.
        also: other names of the program; the first installed one is used.
    """

    argv: tuple[str, ...]
    environment: Mapping[str, str] = field(default_factory=dict)
    ready_s: int = 1
    reload: str = "HUP"
    also: tuple[str, ...] = ()
    wrapper: tuple[str, ...] = ()

    @property
    def names(self) -> tuple[str, ...]:
        """Return all names that the program may have."""
        return (self.argv[0], *self.also)


@dataclass(frozen=True)
class Process:
    """One process of a node.

    Args:
        role: the name of its role.
        name: its name on the node: `redis`, `sentinel`, `sentinel-26380`.
        units: possible names of its systemd unit. The first one that has a unit file is used.
        port: its port, None if it does not listen.
        port_key: the inventory key that sets the port.
        config: the path of its configuration file; empty if it has none.
        program: how local nodes start it; None if only systemd can.
        troubles: known error messages in its log, with the fix.
        only_machines: not on local nodes.
        adopted: where it is installed, if another tool installed it.
        logfile: its log on a machine; empty for the journal.
        other_ports: more ports on which it listens, each with its inventory key.
    """

    role: str
    name: str
    units: tuple[str, ...]
    port: int | None = None
    port_key: str = ""
    config: str = ""
    program: Program | None = None
    troubles: tuple[StartProblem, ...] = ()
    only_machines: bool = False
    adopted: Adopted | None = None
    logfile: str = ""
    other_ports: tuple[tuple[int, str], ...] = ()

    @property
    def unit(self) -> str:
        """Return the first name of its unit. That may be an alias: see `unit_files.real_name`."""
        return self.units[0]

    @property
    def log(self) -> str:
        """Return the path of its log on local nodes, which have no journal."""
        return f"/var/log/{self.name}.log"


class Processes(Sequence[Process]):
    """The processes of a node, in the order in which they start, and the names of their set."""

    def __init__(self, processes: Sequence[Process] = (), layout: Layout = DEFAULT_LAYOUT) -> None:
        self._processes, self.layout = tuple(processes), layout

    @overload
    def __getitem__(self, index: int) -> Process: ...
    @overload
    def __getitem__(self, index: slice) -> tuple[Process, ...]: ...
    def __getitem__(self, index: int | slice) -> Process | tuple[Process, ...]:
        return self._processes[index]

    def __len__(self) -> int:
        return len(self._processes)

    def __iter__(self) -> Iterator[Process]:
        return iter(self._processes)

    @property
    def names(self) -> tuple[str, ...]:
        """Return the names of the processes."""
        return tuple(process.name for process in self)

    @property
    def ports(self) -> dict[int, str]:
        """Return the inventory key of each port."""
        main = {process.port: process.port_key for process in self if process.port}
        return main | {port: key for process in self for port, key in process.other_ports}

    @property
    def adopted(self) -> Adopted | None:
        """Return where the servers are installed, if another tool installed them."""
        return next((process.adopted for process in self if process.adopted), None)

    def program(self, name: str) -> str:
        """Return the command for a program. An adopted Redis's programs may not be on PATH."""
        adopted = self.adopted
        return f"{adopted.programs}/{name}" if adopted and name.startswith("redis-") else name

    def of(self, *roles: str) -> Processes:
        """Return the processes of these roles."""
        return Processes([process for process in self if process.role in roles], self.layout)

    def on_local_node(self) -> Processes:
        """Return the processes that a local node has."""
        return Processes([process for process in self if not process.only_machines], self.layout)

    def named(self, name: str) -> Process:
        """Return the process with this name.

        Raises:
            KeyError: the node has no such process.
        """
        for process in self:
            if process.name == name:
                return process
        raise KeyError(name)
