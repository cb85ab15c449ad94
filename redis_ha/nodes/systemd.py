"""The services of a machine: systemd units."""

from contextlib import AbstractContextManager
from itertools import compress
from math import ceil
from typing import Protocol

from redis_ha.errors import CommandFailed
from redis_ha.nodes import CommandRunner, is_stopped, start_failure, unit_files, uploaded
from redis_ha.nodes.start_failure import FailedNode
from redis_ha.proc import LATE
from redis_ha.roles.process import STOPS_S, Processes
from redis_ha.wait import now_s, poll

SUDO = ("sudo", "-n")
"""Runs a command as root, without prompting."""
MASK_UNIT = "provision/common/hold-down.sh"
SIGNAL = "provision/faults/signal.sh"
STOP_TIMEOUT = "timed out. Killing"
"""Part of the journal's line about a unit that systemd stopped with SIGKILL."""
LINES = 200
STATE = "--property=ActiveState,SubState,NRestarts"
STARTING = "activating"
RUNNING = ("active", STARTING, "reloading")
"""The states of a unit that has a process; it is `activating` while it loads its data."""
RETRY_S = 5
"""Within this time, a unit that exits immediately reaches the pause between its restarts."""
LOADS_S = 600
"""`systemctl` waits while a server loads its data. After this time the load must show progress."""
CHECKING, LOADING = "start-pre", "start"
"""The phases of a start. The server has a process only in the second."""
ATTEMPT_S = 3
"""How long to wait for the outcome of each phase of an automatic restart."""


class SystemdNode(CommandRunner, FailedNode, Protocol):
    """The part of a node that its units need."""


class SystemdUnits:
    """Controls the units of a node's processes through `systemctl`."""

    def __init__(self, node: SystemdNode, processes: Processes) -> None:
        self._node, self._processes = node, processes

    def start(self, unit: str) -> None:
        self._mask("off", unit)
        with self._start_error(unit):
            self._systemctl("start", unit)
            # While a failed unit waits for its restart, `start` succeeds without starting it.
            query = ("systemctl", "is-active", self._name(unit))
            if self._node.run(*query, check=False).stdout.strip() in (STARTING, "deactivating"):
                self._systemctl("start", unit)  # joins the next attempt
                self._node.run(*query)

    def restart(self, unit: str) -> bool:
        start_s = now_s()
        with self._start_error(unit):
            self._systemctl("restart", unit)
        duration_s = now_s() - start_s
        return duration_s >= STOPS_S and self._was_killed(unit, duration_s)

    def hold(self, unit: str) -> None:
        self._mask("on", unit)

    def kill(self, *units: str) -> float:
        return self._signal("KILL", units)

    def crash(self, unit: str) -> float:
        """Kill a unit without a mask: systemd restarts it (`Restart=always`)."""
        return self.kill(unit)

    def pause(self, *units: str) -> float:
        return self._signal("STOP", units)

    def resume(self, unit: str) -> None:
        command = ("systemctl", "kill", "--signal=CONT", self._name(unit))
        result = self._node.run(*command, sudo=True, check=False)
        if not result.ok and self.is_active(unit):
            result.checked(self._node.name)

    def is_active(self, unit: str) -> bool:
        return unit in self.active(unit)

    def active(self, *units: str) -> set[str]:
        command = ("systemctl", "show", STATE, *map(self._name, units))

        def states_after(phase: str) -> list[dict[str, str]]:
            return poll(
                lambda: [*map(_parse, self._node.run(*command).stdout.split("\n\n"))],
                accept=lambda states: phase not in map(_retry_phase, states),
                timeout_s=ATTEMPT_S,
            )

        states = states_after(CHECKING)
        if LOADING in map(_retry_phase, states):
            states = states_after(LOADING)
        return set(compress(units, map(_is_running, states)))

    def obstacle(self, unit: str) -> str:
        """Wait for the end of a failing start, and return nothing: the journal has the reason."""
        command = ("systemctl", "is-active", self._name(unit))
        poll(
            lambda: self._node.run(*command, check=False).stdout,
            accept=lambda state: state.strip() != STARTING,
            timeout_s=RETRY_S,
        )
        return ""

    def pid(self, unit: str) -> int:
        command = ("systemctl", "show", "--property=MainPID", "--value", self._name(unit))
        return int(self._node.run(*command).stdout)

    def is_paused(self, unit: str) -> bool:
        stat = f"/proc/{self.pid(unit)}/stat"
        return is_stopped(self._node.run("cat", stat, check=False).stdout)

    def log_command(self, unit: str, lines: int, *, follow: bool) -> tuple[str, ...]:
        if file := self._processes.named(unit).logfile:
            return (*SUDO, "tail", f"--lines={lines}", *(["-F"] if follow else []), file)
        # journalctl does not resolve aliases: it needs every name of the unit.
        units = [f"--unit={name}" for name in sorted(self._processes.named(unit).units)]
        command = ("journalctl", "--output=cat", f"--lines={lines}", *units)
        return (*SUDO, *command, *(["--follow"] if follow else []))

    def _start_error(self, unit: str) -> AbstractContextManager[None]:
        return start_failure.start_error(self._node, self, self._processes.named(unit))

    def _signal(self, name: str, units: tuple[str, ...]) -> float:
        with uploaded(self._node, SIGNAL) as script:
            return script.cause_fault(name, *map(self._name, units))

    def _systemctl(self, verb: str, unit: str) -> None:
        """Start or restart a unit, and wait for as long as it keeps loading data into memory."""
        name, before = self._name(unit), 0
        while True:
            try:
                self._node.run("systemctl", verb, name, sudo=True, timeout_s=LOADS_S)
            except CommandFailed as error:
                if error.status != LATE or (now := self._memory(unit)) <= before:
                    raise
                verb, before = "start", now  # it joins the job that is running
            else:
                return

    def _memory(self, unit: str) -> int:
        """Return the pages of memory that a unit's process uses, 0 if it has none."""
        if not (pid := self.pid(unit)):
            return 0
        return int(self._node.run("cat", f"/proc/{pid}/statm", sudo=True).stdout.split()[1])

    def _was_killed(self, unit: str, within_s: float) -> bool:
        """Return True if the journal shows that systemd sent SIGKILL after a stop timed out."""
        since = f"--since=-{ceil(within_s) + 1}s"
        command = (*self.log_command(unit, LINES, follow=False), since)
        return STOP_TIMEOUT in self._node.run(*command, check=False).stdout

    def _mask(self, switch: str, unit: str) -> None:
        """Turn `on` or `off` the mask that prevents a restart of a killed service."""
        with uploaded(self._node, MASK_UNIT) as script:
            script.run(switch, self._name(unit))

    def _name(self, unit: str) -> str:
        """Return the real name of a process's unit. Installing the package may change it."""
        return unit_files.real_name(self._node, self._processes.named(unit))


def _parse(properties: str) -> dict[str, str]:
    return dict(line.split("=", 1) for line in properties.splitlines())


def _is_running(state: dict[str, str]) -> bool:
    is_waiting = state.get("SubState", "").startswith("auto-restart")
    return state["ActiveState"] in RUNNING and not is_waiting and _retry_phase(state) != CHECKING


def _retry_phase(state: dict[str, str]) -> str:
    """Return the phase of an automatic restart, which may fail in a moment, or nothing."""
    has_restarted = state.get("NRestarts", "0") != "0"  # timers have no such number
    return state["SubState"] if has_restarted and state["ActiveState"] == STARTING else ""
