"""Local nodes: a folder on this machine whose processes run below supervisord."""

import os
import shutil
import signal
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from pathlib import Path
from secrets import token_hex

from redis_ha import nodes, proc
from redis_ha.errors import Unwritable
from redis_ha.nodes import Command, Node, NodeMarks, Units, echo, is_stopped, start_failure
from redis_ha.nodes.start_failure import FailedNode
from redis_ha.proc import Result
from redis_ha.providers import Host, LocalHost, local
from redis_ha.providers.local_daemon import Owner
from redis_ha.providers.supervisor import Supervisor
from redis_ha.roles.process import Processes
from redis_ha.templates import FILES

QUICK_PROGRAMS = FILES / "supervisor" / "bin"
"""The folder with a `supervisorctl` that starts quickly."""


class SupervisorUnits:
    """Controls the processes of one node through the environment's supervisord."""

    def __init__(self, node: FailedNode, folder: LocalHost, processes: Processes) -> None:
        self._node, self._folder, self._processes = node, folder, processes
        self._supervisor = Supervisor(folder.socket)

    def start(self, unit: str) -> None:
        with self._start_error(unit):
            self._supervisor.start(self._process(unit))

    def restart(self, unit: str) -> bool:
        with self._start_error(unit):
            return self._supervisor.restart(self._process(unit))

    def hold(self, unit: str) -> None:
        """Do nothing: supervisord does not restart a process that it killed on request."""

    def kill(self, *units: str) -> float:
        at_s = time.time()
        for unit in units:
            self._supervisor.kill(self._process(unit))
        return at_s

    def crash(self, unit: str) -> float:
        """Signal the process itself, so that supervisord restarts it."""
        at_s = time.time()
        self._supervisor.signal(self._process(unit), signal.SIGKILL)
        return at_s

    def pause(self, *units: str) -> float:
        at_s = time.time()
        for unit in units:
            self._supervisor.signal(self._process(unit), signal.SIGSTOP)
        return at_s

    def resume(self, unit: str) -> None:
        if self.is_active(unit):
            self._supervisor.signal(self._process(unit), signal.SIGCONT)

    def is_active(self, unit: str) -> bool:
        return self._supervisor.runs(self._process(unit))

    def active(self, *units: str) -> set[str]:
        return set(filter(self.is_active, units))

    def obstacle(self, unit: str) -> str:
        process = self._process(unit)
        return "" if self._supervisor.runs(process) else self._supervisor.obstacle(process)

    def pid(self, unit: str) -> int:
        return self._supervisor.pid(self._process(unit))

    def is_paused(self, unit: str) -> bool:
        stat = Path(f"/proc/{self.pid(unit)}/stat")
        return stat.exists() and is_stopped(stat.read_text(encoding="utf-8"))

    def log_command(self, unit: str, lines: int, *, follow: bool) -> tuple[str, ...]:
        log = f"{self._folder.root}{self._processes.named(unit).log}"
        return ("tail", "-n", str(lines), *(["-F"] if follow else []), log)

    def _process(self, unit: str) -> str:
        return f"{self._node.name}:{unit}"

    def _start_error(self, unit: str) -> AbstractContextManager[None]:
        return start_failure.start_error(self._node, self, self._processes.named(unit))


class LocalNode(Node):
    """Runs commands in the node's folder, always without sudo."""

    is_machine = False

    def __init__(self, host: Host, folder: LocalHost, processes: Processes) -> None:
        self.spec, self.address = host.spec, host.address
        self.processes = processes.on_local_node()
        self.bind: tuple[str, ...] = (host.address,)  # all local nodes share 127.0.0.1
        self._folder = folder
        self.units: Units = SupervisorUnits(self, folder, self.processes)

    def execute(self, command: Command) -> Result:
        echo.report(self.name, command.argv)
        return proc.run(
            *Owner.of(self._folder.supervisor).command(*command.argv),
            where=self.name,
            cwd=self._folder.root,
            env=self._environment(),
            check=False,
            timeout_s=command.timeout_s,
            on_line=command.on_line,
            input_text=command.stdin,
        )

    def _environment(self) -> dict[str, str]:
        """Return the environment variables, with the node's programs first on PATH."""
        folders = map(str, (self._folder.binaries, QUICK_PROGRAMS, Path(sys.executable).parent))
        path = os.pathsep.join([*folders, os.environ.get("PATH", os.defpath)])
        return {**os.environ, **nodes.LOCALE, "PATH": path, "NODE_PYTHON": sys.executable}

    def path(self, absolute: str) -> str:
        return f"{self._folder.root}{self.layout.path(absolute)}"

    def manual_command(self, program: str) -> str:
        """Return the program without sudo: the files belong to this user."""
        return local.find_tool(program)

    def read(self, *paths: str) -> dict[str, str | None]:
        files = {path: Path(path) for path in paths}
        return {
            path: file.read_text(encoding="utf-8", errors="replace") if file.exists() else None
            for path, file in files.items()
        }

    @contextmanager
    def upload(self, files: Mapping[str, bytes]) -> Iterator[str]:
        for path in self.read_marks().uploads:
            shutil.rmtree(path, ignore_errors=True)
        folder = self._uploads / f"{self.layout.label}.{token_hex(8)}"
        with self.journaled("upload", str(folder)), ExitStack() as cleanup:
            try:
                folder.mkdir(mode=0o700)
                cleanup.callback(shutil.rmtree, folder)
                for name, content in files.items():
                    target = folder / name
                    target.parent.mkdir(parents=True, exist_ok=True)
                    target.write_bytes(content)
            except OSError as error:
                raise Unwritable(self.name, str(folder.parent), str(error.strerror)) from None
            Owner.of(self._folder.supervisor).chown(folder)
            yield str(folder)

    @property
    def _uploads(self) -> Path:
        return self._folder.root / "tmp"

    def mark(self, name: str, text: str, *, survives_restart: bool) -> None:
        del survives_restart  # the folder survives a restart of this machine
        self._marker(name).symlink_to(text)

    def unmark(self, name: str) -> None:
        self._marker(name).unlink(missing_ok=True)

    def read_marks(self) -> NodeMarks:
        marks, uploads = {}, {}
        for path in self._uploads.glob(f"{self.layout.label}.*"):
            with suppress(FileNotFoundError):  # another command has just removed it
                if path.is_symlink():
                    marks[path.name.partition(".")[2]] = str(path.readlink())
                elif nodes.is_stale(path.stat().st_mtime):
                    uploads[str(path)] = path.stat().st_mtime
        return NodeMarks(marks, uploads)

    def _marker(self, name: str) -> Path:
        return self._uploads / f"{self.layout.label}.{name}"

    def command_line(self, *argv: str) -> tuple[str, ...]:
        echo.report(self.name, argv)
        path = f"PATH={self._environment()['PATH']}"
        return ("env", "-C", str(self._folder.root), path, *(argv or ("bash",)))

    def piped(self, *argv: str) -> tuple[str, ...]:
        return self.command_line(*argv)

    @contextmanager
    def forwarded(self, address: str, port: int) -> Iterator[tuple[str, int]]:
        yield address, port

    def provision_flags(self) -> tuple[str, ...]:
        return ("--root", str(self._folder.root))

    def service_flags(self) -> tuple[str, ...]:
        return ("--supervisor", str(self._folder.supervisor), "--node", self.name)

    def close(self) -> None:
        """Do nothing: there is no connection."""
