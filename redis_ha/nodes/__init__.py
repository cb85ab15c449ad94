"""The interface to a node: commands, files and services, over SSH or on this machine."""

import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, field
from typing import Protocol

from redis_ha import interrupt, inventory, roles
from redis_ha.concurrency import for_reachable
from redis_ha.errors import CommandFailed, Diagnosis, RedisHaError
from redis_ha.journal import Journal
from redis_ha.nodes import start_failure
from redis_ha.proc import LATE, Input, OnLine, Result
from redis_ha.roles.layout import Layout
from redis_ha.roles.process import Processes
from redis_ha.templates import scripts

LOOPBACK = "127.0.0.1"
LOCALE = {"LC_ALL": "C.UTF-8", "LANGUAGE": ""}
"""The variables for every command on a node, because we parse messages, numbers and dates."""
FOLLOW_S = 24 * 3600
"""The longest time that `Node.follow` runs a command."""
TRANSFER_S = 24 * 3600
"""The longest time for a transfer of files of any size."""
RUNTIME, PERSISTENT, UPLOADS = "/run", "/var/lib", "/tmp"  # noqa: S108 - file names are random
STALE_MIN = 60
"""Uploads older than this are left over: no command runs that long."""
_OLD_UPLOAD = ("-type", "d", "-mmin", f"+{STALE_MIN}")


@dataclass(frozen=True)
class NodeMarks:
    """Markers and old uploads on a node.

    Args:
        marks: the text of each marker by its name.
        uploads: the creation time of each old upload by its path (epoch, seconds).
    """

    marks: Mapping[str, str] = field(default_factory=dict)
    uploads: Mapping[str, float] = field(default_factory=dict)


def _ours(layout: Layout) -> tuple[str, ...]:
    """Return the tests of `find` for the markers and uploads of a set."""
    return ("-maxdepth", "1", "-regex", rf"[a-z/]+/{layout.label}\.[0-9a-f]+")


def list_command(layout: Layout) -> tuple[str, ...]:
    """Return the command that lists markers and old uploads."""
    return (
        *("find", RUNTIME, PERSISTENT, UPLOADS, *_ours(layout)),
        *("(", "-type", "l", "-user", "root", "-printf", r"mark %f %l\n"),
        *("-o", *_OLD_UPLOAD, "-printf", r"upload %T@ %p\n", ")"),
    )


def cleanup_command(layout: Layout, folder: str) -> tuple[str, ...]:
    """Return the command that removes an upload and all old ones."""
    uploads = ("(", *_OLD_UPLOAD, "-o", "-path", folder, ")")
    return ("find", UPLOADS, *_ours(layout), *uploads, "-exec", "rm", "-rf", "{}", "+")


def marker_path(layout: Layout, name: str, *, survives_restart: bool) -> str:
    """Return the path of a marker.

    Args:
        survives_restart: whether the marker survives a restart of the node.
    """
    return f"{PERSISTENT if survives_restart else RUNTIME}/{layout.label}.{name}"


def read_markers(output: str) -> NodeMarks:
    """Parse the output of `list_command`."""
    marks, uploads = {}, {}
    for line in output.splitlines():
        match line.split(" ", 2):
            case ["mark", name, text]:
                marks[name.partition(".")[2]] = text
            case ["upload", created_s, path]:
                uploads[path] = float(created_s)
    return NodeMarks(marks, uploads)


def is_stale(created_s: float) -> bool:
    """Return True if an upload is left over, by its creation time (epoch, seconds)."""
    return time.time() - created_s > STALE_MIN * 60


class Units(Protocol):
    """The services of a node, by the names of its processes."""

    def start(self, unit: str) -> None:
        """Start a unit unless it runs.

        Raises:
            NotStarted: it does not start; the message includes the reason from its log.
        """

    def restart(self, unit: str) -> bool:
        """Stop a unit with SIGTERM, which lets it save its data, and start it.

        Returns whether it did not stop in time and was killed.

        Raises:
            NotStarted: as for `start`.
        """

    def hold(self, unit: str) -> None:
        """Prevent the automatic restart of a unit after the next `kill`, until `start`."""

    def kill(self, *units: str) -> float:
        """Send SIGKILL to units; return the time on the node's clock (epoch, seconds)."""

    def crash(self, unit: str) -> float:
        """Send SIGKILL to a unit that its service manager then restarts; return the time."""

    def pause(self, *units: str) -> float:
        """Send SIGSTOP to units; return the time. Their connections stay open without replies."""

    def resume(self, unit: str) -> None:
        """Send SIGCONT to a unit if it runs."""

    def is_active(self, unit: str) -> bool:
        """Return True if a unit is running."""

    def active(self, *units: str) -> set[str]:
        """Return the units that are running."""

    def obstacle(self, unit: str) -> str:
        """Return the service manager's reason why a unit does not start; empty for none."""

    def pid(self, unit: str) -> int:
        """Return the process id of a unit on the node; 0 if it does not run."""

    def is_paused(self, unit: str) -> bool:
        """Return True if a unit is stopped by SIGSTOP."""

    def log_command(self, unit: str, lines: int, *, follow: bool) -> tuple[str, ...]:
        """Return the command that prints the log of a unit."""


@dataclass(frozen=True)
class Command:
    """A command for a node.

    Args:
        timeout_s: after this time the command is terminated.
        on_line: receives each line of standard output as soon as it arrives.
        closes_connection: whether the command ends on the node when the connection ends.
        stdin: its standard input.
    """

    argv: tuple[str, ...]
    sudo: bool = False
    timeout_s: float = 60
    on_line: OnLine | None = None
    closes_connection: bool = False
    stdin: Input = ""


class Node(Protocol):
    """One node of the environment.

    Args:
        address: the address that the other nodes use.
        bind: all addresses that its services listen on.
        is_machine: whether it has its own operating system; otherwise it is a folder.
        processes: everything that runs on it.
        journal: the journal of temporary changes; None for no journal.
    """

    spec: inventory.NodeSpec
    address: str
    bind: tuple[str, ...]
    is_machine: bool
    processes: Processes
    units: Units
    journal: Journal | None = None

    @property
    def name(self) -> str:
        """Return its name in the inventory."""
        return self.spec.name

    @property
    def layout(self) -> Layout:
        """Return the names that the set has on it."""
        return self.processes.layout

    @property
    def servers(self) -> Processes:
        """Return its Redis and Sentinel processes."""
        return self.processes.of(*roles.clustered())

    def run(
        self,
        *argv: str,
        sudo: bool = False,
        check: bool = True,
        timeout_s: float = 60,
        on_line: OnLine | None = None,
    ) -> Result:
        """Run a command.

        Raises:
            Unreachable: the node does not accept commands.
            CommandFailed: it timed out, or the exit status is not 0 and `check` is set.
        """
        result = self.execute(Command(argv, sudo, timeout_s, on_line))
        if result.status == LATE:  # `timeout` killed it silently on the node
            output = (result.stderr or result.stdout).rstrip()
            reason = f"{output}\nstill running after {timeout_s:g} s"
            raise CommandFailed(self.name, argv, LATE, reason)
        return result.checked(self.name) if check else result

    def feed(
        self, stdin: Input, *argv: str, sudo: bool = False, timeout_s: float = TRANSFER_S
    ) -> Result:
        """Run a command with standard input; return its result, whatever its exit status.

        Raises:
            Unreachable: the node does not accept commands.
        """
        return self.execute(Command(argv, sudo, timeout_s, stdin=stdin))

    def follow(self, *argv: str, on_line: OnLine) -> None:
        """Run a command that does not end by itself, such as `tail -f`.

        Raises:
            Unreachable: the node does not accept commands.
            CommandFailed: the command failed.
        """
        command = Command(argv, timeout_s=FOLLOW_S, on_line=on_line, closes_connection=True)
        self.execute(command).checked(self.name)

    def execute(self, command: Command) -> Result:
        """Run a command and return its result, whatever its exit status.

        Raises:
            Unreachable: the node does not accept commands.
            CommandFailed: the command timed out.
        """

    def path(self, absolute: str) -> str:
        """Return the real path of a file that the default layout has at `absolute`."""

    def manual_command(self, program: str) -> str:
        """Return the command that an administrator would use to run a Redis program on the node."""

    def why_down(self, process: str) -> Diagnosis:
        """Return why a process does not run.

        Raises:
            Unreachable: the node does not accept commands.
        """
        return start_failure.start_reason(self, self.units, self.processes.named(process))

    def read(self, *paths: str) -> dict[str, str | None]:
        """Return the text of files by path, None for a missing file.

        Raises:
            Unreachable: the node does not accept commands.
            CommandFailed: a file exists and cannot be read.
        """

    def upload(self, files: Mapping[str, bytes]) -> AbstractContextManager[str]:
        """Copy files to a private temporary folder on the node, which is removed at the end."""

    @contextmanager
    def journaled(self, kind: str, detail: str) -> Iterator[None]:
        """Keep a journal entry about this node while a temporary change lasts."""
        if self.journal is None:
            yield
            return
        with self.journal.during(kind, self.name, detail):
            yield

    def mark(self, name: str, text: str, *, survives_restart: bool) -> None:
        """Create a marker with one line of text on the node.

        Args:
            survives_restart: whether the marker survives a restart of the node.

        Raises:
            Unreachable: the node does not accept commands.
            CommandFailed: the marker cannot be written.
        """

    def unmark(self, name: str) -> None:
        """Remove a marker if it exists.

        Raises:
            Unreachable: the node does not accept commands.
            CommandFailed: the marker cannot be removed.
        """

    def read_marks(self) -> NodeMarks:
        """Return the markers and the old uploads on the node.

        Raises:
            Unreachable: the node does not accept commands.
        """

    def command_line(self, *argv: str) -> tuple[str, ...]:
        """Return the local command that runs `argv`, or a shell, on the node."""

    def piped(self, *argv: str) -> tuple[str, ...]:
        """Return the local command that connects its standard streams with `argv` on the node.

        When the local command ends, for whatever reason, `argv` reads the end of its input.
        It cannot use sudo, which may ask for a password: `feed` can.
        """

    def forwarded(self, address: str, port: int) -> AbstractContextManager[tuple[str, int]]:
        """Forward a port of the node to this machine; yield the local address and port.

        Raises:
            Unreachable: the node does not accept connections.
        """

    def provision_flags(self) -> tuple[str, ...]:
        """Return the flags that tell provision scripts where the node's files are."""

    def service_flags(self) -> tuple[str, ...]:
        """Return the flags that tell provision scripts how to control the node's services."""

    def close(self) -> None:
        """Close the connection."""


def is_stopped(stat: str) -> bool:
    """Return True if the text of `/proc/PID/stat` describes a stopped process."""
    return stat.rpartition(")")[2].split()[:1] == ["T"]


def loopback(node: Node) -> str:
    """Return the loopback address of a node; each local node has its own."""
    return LOOPBACK if node.is_machine else node.address


def write_file(node: Node, path: str, text: str, mode: str = "600") -> None:
    """Write a file of a node; by default only root can read it.

    Args:
        path: as on a machine.
    """
    with node.upload({"file": text.encode()}) as folder:
        node.run("install", "-D", "-m", mode, f"{folder}/file", node.path(path), sudo=True)


def read_file(node: Node, path: str) -> str | None:
    """Return the text of a node's file, or None if it is missing.

    Args:
        path: as on a machine.
    """
    return node.read(node.path(path))[node.path(path)]


def read_from_all(nodes: Iterable[Node], path: str) -> dict[str, str]:
    """Return the text of a file on each node that answers; empty where it is missing.

    Args:
        path: as on a machine.

    Raises:
        RedisHaError: a node answers, but cannot read it.
    """

    def read(node: Node) -> str:
        try:
            return read_file(node, path) or ""
        except OSError as error:  # local nodes are read directly
            raise RedisHaError(f"{path}: {error.strerror}", node=node.name) from None

    return for_reachable(nodes, read)


class CommandRunner(Protocol):
    """The part of a node that scripts need."""

    @property
    def layout(self) -> Layout: ...

    def run(
        self,
        *argv: str,
        sudo: bool = ...,
        check: bool = ...,
        timeout_s: float = ...,
        on_line: OnLine | None = ...,
    ) -> Result:
        """Run a command on the node."""

    def upload(self, files: Mapping[str, bytes]) -> AbstractContextManager[str]:
        """Copy files to a temporary folder on the node."""


@dataclass(frozen=True)
class Script:
    """An uploaded script; `folder` also contains the other uploaded files."""

    node: CommandRunner
    name: str
    folder: str

    def run(self, *arguments: str, timeout_s: float = 60, on_line: OnLine | None = None) -> Result:
        """Run the script as root.

        Raises:
            Unreachable: the node does not accept commands.
            CommandFailed: the script failed.
        """
        command = ("bash", f"{self.folder}/{self.name}", *arguments)
        return self.node.run(*command, sudo=True, timeout_s=timeout_s, on_line=on_line)

    def cause_fault(self, *arguments: str) -> float:
        """Run a script that causes a fault; return its time on the node's clock (epoch, seconds).

        Raises:
            Unreachable: the node does not accept commands.
            CommandFailed: the script failed.
            RedisHaError: the script printed no time.
        """
        output = self.run(*arguments).stdout
        for line in output.splitlines():
            match line.split():
                case ["::", "struck", time_s]:
                    return float(time_s)
        reason = output.strip() or "no output"
        raise RedisHaError(f"did not print the time of the fault: {reason}", server=self.name)


@contextmanager
def uploaded(
    node: CommandRunner,
    name: str,
    files: Mapping[str, bytes] | None = None,
    *,
    is_resumable: bool = False,
) -> Iterator[Script]:
    """Upload a script with those that it may source, and more files; remove them at the end.

    Args:
        name: its path in the project, such as "provision/common/hosts.sh".
        is_resumable: Ctrl-C cancels the upload, but never the removal.
    """
    contents = {**scripts(name), **(files or {}), **node.layout.as_upload()}
    with ExitStack() as stack:
        with interrupt.resumable() if is_resumable else nullcontext():
            folder = stack.enter_context(node.upload(contents))
        yield Script(node, name, folder)
