"""Configures and controls the supervisord of a local environment."""

import http.client
import shlex
import signal
import xmlrpc.client
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from supervisor.xmlrpc import SupervisorTransport

from redis_ha import debug
from redis_ha.errors import CommandFailed, ProviderError
from redis_ha.places import CMD
from redis_ha.roles.process import STOPS_S, Process, Processes, Program
from redis_ha.tool import locate
from redis_ha.wait import poll


@dataclass(frozen=True)
class SupervisedProgram:
    """One process for the template of supervisord.conf.

    Args:
        program: its unique name in supervisord.conf.
        path: the path of the executable.
    """

    program: str
    process: Process
    path: Path
    command: str
    startsecs: int


@dataclass(frozen=True)
class ProcessPaths:
    """The folder, address and executables of a local node.

    Args:
        root: the folder that corresponds to `/` of a machine.
        executables: programs that are not searched on PATH, by name.
    """

    node: str
    root: Path
    address: str
    executables: Mapping[str, Path]

    def find(self, program: Program) -> Path | None:
        """Return the executable of the node or of this machine, None if it is missing."""
        if program.argv[0].startswith("{root}"):
            return Path(self.fill(program.argv[0]))
        return self.executables.get(program.argv[0]) or installed_program(program)

    def fill(self, text: str) -> str:
        """Replace `{root}` and `{address}` in a text of a role."""
        return text.replace("{root}", str(self.root)).replace("{address}", self.address)


def installed_program(program: Program) -> Path | None:
    """Return the path of an installed program, None if it is missing."""
    paths = (locate(name) for name in program.names)
    return next((Path(path) for path in paths if path), None)


def supervised_programs(paths: ProcessPaths, processes: Processes) -> Iterator[SupervisedProgram]:
    """Yield the processes whose programs are installed."""
    for process in processes:
        program = process.program
        if not program or not (path := paths.find(program)):
            continue
        variables = [f"{name}={paths.fill(value)}" for name, value in program.environment.items()]
        argv = [*map(paths.fill, program.wrapper), str(path), *map(paths.fill, program.argv[1:])]
        yield SupervisedProgram(
            program=f"{paths.node}-{process.name}",
            process=process,
            path=path,
            command=shlex.join(["env", *variables, *argv] if variables else argv),
            startsecs=program.ready_s,
        )


RUNNING = "RUNNING"
RETRY_S = 15
"""The longest time for which supervisord retries a start."""
TOO_QUICKLY = "Exited too quickly"
"""supervisord's message about a process that exited soon after its start."""
ALIVE_STATES = (RUNNING, "STARTING")
BUSY_STATES = ("STARTING", "BACKOFF")
"""The states of a process that supervisord is starting."""


class GroupChanges(NamedTuple):
    """The groups that differ between supervisord.conf and the running supervisord."""

    added: list[str]
    changed: list[str]
    removed: list[str]


class Supervisor:
    """Controls processes through the socket of supervisord, by names like `redis1:redis`."""

    def __init__(self, socket: Path) -> None:
        self._socket = socket

    def answers(self) -> bool:
        """Return True if supervisord is running and accepts commands."""
        try:
            return bool(self._call("getState")["statename"] == RUNNING)
        except (ProviderError, CommandFailed):  # it does not run, or it is shutting down
            return False

    def processes(self) -> dict[str, str]:
        """Return the state of every process: RUNNING, STOPPED, EXITED, FATAL and so on."""
        infos = self._call("getAllProcessInfo")
        return {f"{info['group']}:{info['name']}": info["statename"] for info in infos}

    def runs(self, process: str) -> bool:
        """Return True if a process is running; wait while supervisord is starting it."""
        state = poll(
            lambda: self.processes().get(process),
            accept=lambda state: state not in BUSY_STATES,
            timeout_s=RETRY_S,
        )
        return state == RUNNING

    def pid(self, process: str) -> int:
        """Return the process id, 0 if it does not run."""
        return int(self._call("getProcessInfo", process)["pid"])

    def obstacle(self, process: str) -> str:
        """Return why a program cannot be executed; empty if it ran, as its log has the reason."""
        error = str(self._call("getProcessInfo", process)["spawnerr"])
        return "" if error.startswith(TOO_QUICKLY) else error

    def start(self, process: str) -> None:
        """Start a process unless it runs.

        Raises:
            CommandFailed: it does not start.
        """
        if not self.runs(process):
            self._call("startProcess", process)

    def restart(self, process: str) -> bool:
        """Stop a process with SIGTERM and start it; return True if it had to be killed."""
        was_killed = bool(self.terminate([process]))
        if was_killed:
            self.kill(process)
        self.start(process)
        return was_killed

    def stop(self, process: str) -> bool:
        """Stop a process with SIGTERM; return True if it had to be killed."""
        was_killed = bool(self.terminate([process]))
        if self.runs(process):
            self.kill(process)
        return was_killed

    def kill(self, process: str) -> None:
        """Kill a process; supervisord does not restart it."""
        if self.processes()[process] == RUNNING:
            self._call("stopProcess", process)

    def signal(self, process: str, number: signal.Signals) -> None:
        """Send a signal."""
        self._call("signalProcess", process, number.name.removeprefix("SIG"))

    def terminate(self, processes: Collection[str]) -> list[str]:
        """Send SIGTERM to those that run, and wait; return those that still run after `STOPS_S`.

        supervisord restarts a process that exits with an error. The new process does not count.
        """
        pids = {name: pid for name, pid in self._pids().items() if name in processes}
        for name in pids:
            with suppress(CommandFailed):  # it has just exited
                self.signal(name, signal.SIGTERM)
        return poll(
            lambda: [name for name, pid in self._pids().items() if pids.get(name) == pid],
            accept=lambda names: not names,
            timeout_s=STOPS_S,
        )

    def _pids(self) -> dict[str, int]:
        infos = self._call("getAllProcessInfo")
        return {f"{info['group']}:{info['name']}": info["pid"] for info in infos if info["pid"]}

    def reload_config(self) -> GroupChanges:
        """Read supervisord.conf again, which starts and stops nothing."""
        return GroupChanges(*self._call("reloadConfig")[0])

    def add_group(self, group: str) -> None:
        """Add a group as `reload_config` has read it."""
        self._call("addProcessGroup", group)

    def remove_group(self, group: str) -> list[str]:
        """Stop the processes of a group and remove it; return those that had to be killed."""
        killed = self.terminate([name for name in self.processes() if name.startswith(f"{group}:")])
        self._call("stopProcessGroup", group)  # supervisord restarts some programs after SIGTERM
        self._call("removeProcessGroup", group)
        return killed

    def shutdown(self) -> None:
        """Stop supervisord, which kills the remaining processes."""
        self._call("shutdown")

    def _call(self, method: str, *arguments: str) -> Any:
        # A transport is unusable after a failed connection, so each call has its own.
        transport = SupervisorTransport(serverurl=f"unix://{self._socket}")
        try:
            with (
                debug.timed("supervisord", " ".join((method, *arguments))),
                xmlrpc.client.ServerProxy("http://127.0.0.1", transport=transport) as rpc,
            ):
                return getattr(rpc.supervisor, method)(*arguments)
        except xmlrpc.client.Fault as fault:
            command = (method, *arguments)
            raise CommandFailed(
                "supervisord", command, fault.faultCode, fault.faultString
            ) from None
        except (OSError, http.client.HTTPException) as error:
            fix = f"if that lasts, restart it with `{CMD} down` and `{CMD} up`"
            raise ProviderError(f"supervisord does not answer: {error}", fix=fix) from None
