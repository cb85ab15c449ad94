"""Nodes over SSH: commands, files and tunnels. Fabric runs the commands."""

import io
import os
import re
import shlex
import shutil
import socket
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from copy import copy
from dataclasses import replace
from functools import partial
from secrets import token_hex
from typing import IO, cast

from fabric import Config, Connection, Remote
from invoke.config import Config as InvokeConfig
from invoke.exceptions import CommandTimedOut, Failure, ResponseNotAccepted, ThreadException
from invoke.watchers import StreamWatcher

from redis_ha import debug, interrupt, nodes, proc
from redis_ha.archive import Entry, tar, untar
from redis_ha.concurrency import Once
from redis_ha.errors import CommandFailed, RedisHaError, Unreachable, Unwritable
from redis_ha.nodes import LOOPBACK, UPLOADS, Command, Node, NodeMarks, Units, echo, facts, lease
from redis_ha.nodes.systemd import SUDO, SystemdUnits
from redis_ha.places import PROJECT
from redis_ha.proc import Input, OnLine, Result
from redis_ha.providers import Host, Ssh, ssh_login
from redis_ha.providers.routes import NO_FORWARDING
from redis_ha.providers.ssh_login import Stream, connection_errors
from redis_ha.providers.ssh_transport import LASTING
from redis_ha.roles.process import Processes
from redis_ha.text import endpoint, last_line
from redis_ha.wait import wait_until

UPLOAD_TIMEOUT_S = 60
"""The longest time for which a node may accept no data of an upload."""
CHUNK = 1 << 20
"""Bytes per call of Paramiko, which copies the rest of its buffer after each packet."""
TUNNEL_TIMEOUT_S = 60
"""A tunnel needs a login of its own, which takes more than 10 s on a busy emulated machine."""
END_SCRIPT = PROJECT / "provision/hosts/terminate.sh"
END_S = 5
"""The timeout of the command that terminates another one."""
ANY_PORT = (0, 0)
"""Two more attempts with a free port: another program may take it before the tunnel does."""
TUNNEL_READY = "redis-ha: the tunnel is ready"
PORT_IN_USE = "Could not request local forwarding."
"""The last line of OpenSSH's output if the local port is in use."""
GRACE_S = 10
"""The extra time after a command's timeout, which the node itself enforces."""
RUN_FLAGS = ("dry", "echo", "hide", "pty", "warn")
"""The settings of `run` for which Invoke has a flag."""
BYTES = "latin-1"
"""Maps each byte to one character. Fabric decodes its input in chunks, and with UTF-8 it would
damage a character that is split between two chunks."""


def _decode(output: str) -> str:
    """Return the text of output that was read as `BYTES`."""
    return output.encode(BYTES).decode(errors="replace")


PROMPT = f"redis-ha {token_hex(8)}: "
"""The prompt of sudo, which no other output contains."""
_TOKEN = token_hex(8)
STARTED = re.compile(rf"{_TOKEN}{_TOKEN}\r?\n")
"""The line before a command's output, on both streams. Login shells and sudo may print
before it. A list of processes shows only half of it."""
ANNOUNCE = 'echo "$0$0"; echo "$0$0" >&2; exec "$@"'
SET_LOCALE = " ".join(["export", *map("=".join, nodes.LOCALE.items())])
"""Runs after sudo, which may load the machine's locale again."""
SETUP = "umask 022; unset TMPDIR TMP TEMP TEMPDIR"
"""For root: servers have to read its files, which libpam-tmpdir would put in a private folder."""
NOT_FOR_ALL_SHELLS = re.compile(r"[\n!\\]")
"""Characters that csh or fish change also between single quotes."""
DECODE = 'eval "exec $(printf %b "$0")"'


def _command_text(argv: Iterable[str]) -> str:
    """Return a command as text that every login shell reads the same way."""
    text = shlex.join(argv)
    escaped = NOT_FOR_ALL_SHELLS.sub(lambda match: f"\\0{ord(match[0]):03o}", text)
    return text if escaped == text else shlex.join(["sh", "-c", DECODE, escaped])


class _SudoPassword(StreamWatcher):
    """Answers the prompt of sudo. Otherwise the command would read the password."""

    def __init__(self, password: str) -> None:
        self._password, self._prompts = password, 0

    def submit(self, stream: str) -> Iterable[str]:
        """Return the answer to a new prompt.

        Raises:
            ResponseNotAccepted: sudo asks again.
        """
        if STARTED.search(stream) or (prompts := stream.count(PROMPT)) == self._prompts:
            return ()
        self._prompts = prompts
        if prompts > 1:
            raise ResponseNotAccepted
        return (f"{self._password.encode().decode(BYTES)}\n",)


class _Lines(io.TextIOBase):
    """A stream that passes on the complete lines of a command."""

    def __init__(self, on_line: OnLine) -> None:
        self._on_line, self._rest, self._has_started = on_line, "", False

    def write(self, text: str) -> int:
        *before, self._rest = STARTED.split(self._rest + text)
        self._has_started = self._has_started or bool(before)
        if not self._has_started:
            return len(text)
        *lines, self._rest = self._rest.split("\n")
        for line in lines:
            self._on_line(_decode(line).removesuffix("\r"))  # a terminal ends lines with \r\n
        return len(text)


class _Connection(Connection):  # type: ignore[misc]
    def open(self) -> None:
        """Never log in: after a lost connection, Fabric would accept any host key."""


class _Runner(Remote):  # type: ignore[misc]
    def wait(self) -> None:
        """Return as soon as the command exits; Invoke would finish its sleep first."""
        if self.using_pty:
            self.channel.set_name(LASTING)
        while not (self.channel.status_event.wait(self.input_sleep) or self.has_dead_threads):
            pass


class SshNode(Node):
    """Runs all commands through one SSH connection."""

    is_machine = True

    def __init__(self, host: Host, ssh: Ssh, processes: Processes) -> None:
        self.spec, self.address = host.spec, host.address
        self.processes = processes
        self.bind: tuple[str, ...] = (LOOPBACK, host.address)
        self._ssh, self._session = ssh, ssh_login.session(ssh)
        self._variables = ("env", *host.variables) if host.variables else ()
        self._is_refused = False
        self.units: Units = SystemdUnits(self, processes)
        self._fabric = Once[Connection]()

    @property
    def _connection(self) -> Connection:
        return self._fabric.get(self._create_connection)

    def _create_connection(self) -> Connection:
        # Without the user's SSH configuration: the login has what is needed of it.
        config = Config({"runners": {"remote": _Runner}}, runtime_ssh_path=os.devnull)
        return _Connection(self._ssh.address, config=config)

    def connection(self, config: InvokeConfig) -> Connection:
        """Return a connection for the user's own commands, with the flags given to Invoke."""
        connection = self._create_connection()
        with connection_errors(self.name, self._ssh):
            # `run` uses the first, `put` and `get` use the second.
            connection.transport = connection.client._transport = self._session.transport()
            connection.config.sudo.password = self._session.sudo_password
        connection.user, connection.port = self._ssh.user, self._ssh.port
        connection.config.run.update({key: config.run[key] for key in RUN_FLAGS})
        connection.config.timeouts.command = config.timeouts.command
        return connection

    def execute(self, command: Command) -> Result:
        return self._execute(command, _decode, lease.held.get(self.address))

    def _execute(
        self, command: Command, decode: Callable[[str], str], held: lease.Lease | None = None
    ) -> Result:
        with debug.timed(self.name, debug.program(command.argv)) as call:
            result = self._run_command(command, decode, held)
            call.outcome = f"status {result.status}"
        if held and last_line(result.stderr) == lease.EXPIRED:  # so the command has not started
            held.expire()
            held.require()
            problem = f"the lock ended before `{debug.program(command.argv)}` could start"
            raise RedisHaError(problem, node=self.name)
        return result

    def _run_command(
        self, command: Command, decode: Callable[[str], str], held: lease.Lease | None
    ) -> Result:
        has_sudo = command.argv[: len(SUDO)] == SUDO
        argv = command.argv[len(SUDO) :] if has_sudo else command.argv
        is_root = command.sudo or has_sudo
        # `timeout` ends the command on the node as well.
        limited: tuple[str, ...] = ("timeout", f"{command.timeout_s:g}", *argv)
        end = partial(self._end, " ".join(limited), sudo=is_root)
        echo.report(self.name, limited if command.stdin else argv, sudo=is_root)
        if held and is_root:
            # A command that reads our input would wait for a vanished operator for hours.
            limited = held.guarded(limited, debug.program(argv), keeps_lock=not command.stdin)
        if command.stdin:
            fed = self._run_with_input(command.stdin, limited, is_root, command.timeout_s + GRACE_S)
            return replace(fed, argv=command.argv)
        with (
            connection_errors(self.name, self._ssh),
            self._session.free_channel(),
            interrupt.ended_by(end),
        ):
            password = self._session.sudo_password if is_root else None
            connection = self._connection
            connection.transport = transport = self._session.transport()
            try:
                result = connection.run(
                    self._announced(limited, password, sudo=is_root),
                    hide=not command.on_line,
                    out_stream=_Lines(command.on_line) if command.on_line else None,
                    err_stream=io.StringIO(),
                    warn=True,
                    in_stream=False,
                    pty=command.closes_connection,
                    timeout=command.timeout_s + GRACE_S,
                    encoding=BYTES,
                    watchers=[_SudoPassword(password)] if password else [],
                )
            except CommandTimedOut:
                reason = f"no response for {command.timeout_s:g} s"
                raise CommandFailed(self.name, command.argv, proc.LATE, reason) from None
            except Failure:
                raise self._refusal() from None
            except ThreadException as error:  # the password of sudo was being sent
                if not transport.has_closed():
                    raise
                raise self._loss(argv) from error
        # A command that was killed by a signal has no exit status either.
        if result.exited < 0 and transport.has_closed():
            raise self._loss(argv)
        outputs = decode(result.stdout), _decode(result.stderr)
        return self._result(command.argv, result.exited, *outputs)

    def _loss(self, argv: tuple[str, ...]) -> Unreachable:
        unknown = f"the result of `{debug.program(argv)}` is unknown"
        return Unreachable(f"the connection was lost during a command; {unknown}", node=self.name)

    def _announced(self, argv: tuple[str, ...], password: str | None, *, sudo: bool) -> str:
        """Return the text of a command that prints `STARTED` first."""
        before, script = (self._sudo(password), f"{SETUP}; {ANNOUNCE}") if sudo else ((), ANNOUNCE)
        return _command_text([*before, "sh", "-c", f"{SET_LOCALE}; {script}", _TOKEN, *argv])

    def _result(self, argv: tuple[str, ...], status: int, stdout: str, stderr: str) -> Result:
        """Return the result of a command, without what was printed before it.

        Raises:
            Unreachable: an existing machine did not start it.
        """
        if self._ssh.config and status >= 0 and not STARTED.search(stdout):
            reason = last_line(stderr.replace(PROMPT, "") or stdout)
            raise Unreachable(f"{self._ssh.user} cannot run commands: {reason}", node=self.name)
        return Result(argv, status, *(STARTED.split(text)[-1] for text in (stdout, stderr)))

    def _sudo(self, password: str | None) -> tuple[str, ...]:
        """Return the words before a command for root.

        Raises:
            Unreachable: sudo rejected the password. More attempts could lock the account.
        """
        if self._is_refused:
            raise self._refusal()
        if self._ssh.user == ssh_login.ROOT:
            return self._variables
        return (*(("sudo", "-S", "-p", PROMPT) if password else SUDO), *self._variables)

    def _refusal(self) -> Unreachable:
        self._is_refused = True
        return Unreachable(f"sudo refuses the password of {self._ssh.user}", node=self.name)

    def start(self, *argv: str, sudo: bool = False) -> Stream:
        """Start a command that reads its standard input. The caller closes the stream.

        Its output follows `STARTED`.

        Raises:
            Unreachable: the node does not accept commands, or sudo refuses.
        """
        echo.report(self.name, argv, sudo=sudo)
        with debug.timed(self.name, debug.program(argv)):
            return self._start(argv, sudo=sudo)

    def _start(self, argv: tuple[str, ...], *, sudo: bool) -> Stream:
        with connection_errors(self.name, self._ssh), ExitStack() as on_error:
            password = self._session.sudo_password if sudo else None
            text = self._announced(argv, password, sudo=sudo)
            transport = self._session.transport()
            stream = on_error.enter_context(transport.open_session())
            stream.settimeout(UPLOAD_TIMEOUT_S)
            stream.exec_command(text)
            if password:
                self._answer_sudo(stream, password)
            on_error.pop_all()
        return stream

    @contextmanager
    def download(self, path: str) -> Iterator[IO[bytes]]:
        """Open a file of any size as root. The stream ends early if the node cannot read it."""
        with self._session.free_channel(), self.start("cat", path, sudo=True) as stream:
            content = cast("IO[bytes]", stream.makefile("rb"))
            with connection_errors(self.name, self._ssh):
                for line in content:  # a login shell may print lines first
                    if STARTED.search(line.decode(BYTES)):
                        break
            yield content

    def keep_open(self, stream: Stream | None) -> None:
        """Keep this command's connection across `close`, which the firewall's login test calls."""
        self._session.kept = stream.get_transport() if stream else None
        if stream:
            stream.set_name(LASTING)

    def _answer_sudo(self, stream: Stream, password: str) -> None:
        """Send the password if sudo asks for it, and wait until the command runs."""
        output = ""
        while not STARTED.search(output):
            if not (byte := stream.recv_stderr(1)):
                reason = _decode(output).replace(PROMPT, "") or "the connection was lost"
                raise Unreachable(last_line(reason), node=self.name)
            output += byte.decode(BYTES)
            if output.count(PROMPT) > 1:
                raise self._refusal()
            if output.endswith(PROMPT):
                stream.sendall(f"{password}\n".encode())

    def _end(self, command_line: str, *, sudo: bool) -> None:
        """Send SIGTERM to a command of another thread, and to all processes that it has started."""
        script = END_SCRIPT.read_text(encoding="utf-8")
        command = Command(("bash", "-c", script, END_SCRIPT.name, command_line), sudo, END_S)
        with suppress(RedisHaError), ExitStack() as cleanup:
            node = copy(self)
            if self._session.is_limited:  # that command may occupy the last channel
                node._session, node._fabric = ssh_login.Session(self._ssh), Once()
                cleanup.callback(node.close)
            node._execute(command, _decode)

    def path(self, absolute: str) -> str:
        return self.layout.path(absolute)

    def read(self, *paths: str) -> dict[str, str | None]:
        # One command for all files: on an emulated machine each `sudo` takes a second.
        tar_command = Command(("tar", "-chPf", "-", "--no-recursion", *paths), sudo=True)
        result = self._session.repeating(partial(self._execute, tar_command, str))
        files = untar(result.stdout.encode(BYTES))
        texts = {name: content.decode(errors="replace") for name, content in files.items()}
        errors = result.stderr.replace("\\:", ":")  # tar escapes the colons of an IPv6 address
        for path in paths:
            if path not in texts and f"{path}: Cannot stat: No such file" not in errors:
                reason = result.stderr or f"no file: {path}"
                raise CommandFailed(self.name, result.argv, result.status, reason)
        return {path: texts.get(path) for path in paths}

    @contextmanager
    def upload(self, files: Mapping[str, bytes]) -> Iterator[str]:
        name = f"{self.layout.label}.{token_hex(8)}"
        folder = f"{UPLOADS}/{name}"
        entries = {name: Entry(None, 0o700)}
        entries |= {f"{name}/{path}": Entry(content) for path, content in files.items()}
        with self._removing(folder):
            # -m: file times by the node's clock, as the search for old uploads needs them.
            # -i: read to the end. OpenSSH closes the connection if input arrives after the command.
            content = partial(shutil.copyfileobj, tar(entries), length=CHUNK)
            unpack = ("tar", "-xmif", "-", "-C", UPLOADS)
            echo.report(self.name, unpack)
            with debug.timed(self.name, "upload"):
                result = self._run_with_input(content, unpack)
            if not result.ok:
                raise Unwritable(self.name, UPLOADS, result.stderr)
            yield folder

    @contextmanager
    def _removing(self, folder: str) -> Iterator[None]:
        with self.journaled("upload", folder):
            try:
                yield
            except BaseException:
                with suppress(RedisHaError):  # it must not hide the first error
                    self._remove_upload(folder)
                raise
            self._remove_upload(folder)

    def _remove_upload(self, folder: str) -> None:
        """Remove an upload and old ones; only the upload itself if sudo asks for a password.

        Checking a password takes the machine as long as a whole command.
        """
        with connection_errors(self.name, self._ssh):
            has_password = bool(self._session.sudo_password)
        if has_password and self.run("rm", "-rf", folder, check=False).ok:
            return
        self.run(*nodes.cleanup_command(self.layout, folder), sudo=True, check=False)

    def _run_with_input(
        self,
        content: Input,
        argv: tuple[str, ...],
        sudo: bool = False,
        timeout_s: float = UPLOAD_TIMEOUT_S,
    ) -> Result:
        """Run a command with standard input. This needs fewer round trips than SFTP.

        Raises:
            Unreachable: the node does not accept commands.
        """
        with self._session.free_channel(), self._start(argv, sudo=sudo) as stream:
            with interrupt.ended_by(stream.close):
                _send(content, stream)
            with connection_errors(self.name, self._ssh):
                stream.settimeout(timeout_s)
                outputs = stream.makefile("rb").read(), stream.makefile_stderr("rb").read()
                status = stream.recv_exit_status()
        if status < 0:  # the connection ended before the command
            raise Unreachable("the connection was lost during an upload", node=self.name)
        return self._result(argv, status, *(output.decode(errors="replace") for output in outputs))

    def mark(self, name: str, text: str, *, survives_restart: bool) -> None:
        path = nodes.marker_path(self.layout, name, survives_restart=survives_restart)
        self.run("ln", "-sT", text, path, sudo=True)

    def unmark(self, name: str) -> None:
        paths = (
            nodes.marker_path(self.layout, name, survives_restart=survives_restart)
            for survives_restart in (False, True)
        )
        self.run("rm", "-f", *paths, sudo=True)

    def read_marks(self) -> NodeMarks:
        lines = facts.listing(self, *nodes.list_command(self.layout), sudo=False)
        return nodes.read_markers("\n".join(lines))

    def command_line(self, *argv: str) -> tuple[str, ...]:
        echo.report(self.name, argv)
        return (*self._ssh_command("-t"), *([_command_text(argv)] if argv else []))

    def piped(self, *argv: str) -> tuple[str, ...]:
        echo.report(self.name, argv)
        return (*self._ssh_command("-T", "-o", "BatchMode=yes"), _command_text(argv))

    def _ssh_command(self, *options: str) -> tuple[str, ...]:
        """Return the `ssh` command for this node with more options."""
        return ("ssh", *options, *ssh_login.openssh_arguments(self._ssh))

    @contextmanager
    def forwarded(self, address: str, port: int) -> Iterator[tuple[str, int]]:
        if self._ssh.config and not self._allows_forwarding(address, port):
            if address != self.address or not _is_open(address, port):
                problem = f"no tunnel to {endpoint(address, port)}: {NO_FORWARDING}"
                raise Unreachable(problem, node=self.name)
            yield address, port
            return
        for preferred in (port, *ANY_PORT):
            local = _free_port(preferred)
            with self._tunnel(local, endpoint(address, port)) as message:
                if message == TUNNEL_READY:
                    yield LOOPBACK, local
                    return
            if message != PORT_IN_USE:
                break
        raise Unreachable(f"no tunnel to {endpoint(address, port)}: {message}", node=self.name)

    def _allows_forwarding(self, address: str, port: int) -> bool:
        with suppress(OSError):  # the service may still be starting
            if not (connection := ssh_login.connect_through(self.name, self._ssh, address, port)):
                return False
            connection.close()
        return True

    @contextmanager
    def _tunnel(self, local: int, target: str) -> Iterator[str]:
        """Open a tunnel with OpenSSH; yield `TUNNEL_READY` or the last line of its output.

        A tunnel of Fabric would end at the first refused connection. A test connection to the port
        would prove nothing: another program may listen there.
        """
        options = (
            *("-N", "-L", f"{LOOPBACK}:{local}:{target}", "-o", "ExitOnForwardFailure=yes"),
            *("-o", "PermitLocalCommand=yes", "-o", f"LocalCommand=echo {TUNNEL_READY} >&2"),
        )
        with proc.background(*self._ssh_command(*options), where=self.name) as tunnel:
            wait_until(
                lambda: tunnel.has_ended() or tunnel.last_error_line() == TUNNEL_READY,
                what=f"{self.name}: a tunnel to {target}",
                timeout_s=TUNNEL_TIMEOUT_S,
            )
            yield tunnel.last_error_line()

    def manual_command(self, program: str) -> str:
        return f"sudo {self.processes.program(program)}"

    def provision_flags(self) -> tuple[str, ...]:
        return ()

    def service_flags(self) -> tuple[str, ...]:
        return ()

    def close(self) -> None:
        self._fabric.value = None
        self._session.close()


def _send(content: Input, stream: Stream) -> None:
    """Send all input of a command, unless it exits early; its output then gives the reason."""
    try:
        proc.write_input(content, cast("IO[bytes]", stream.makefile("wb", 0)))
        stream.shutdown_write()
    except (TimeoutError, EOFError):
        stream.close()
    except OSError:
        if not stream.closed:  # a file of this machine cannot be read
            raise


def _is_open(address: str, port: int) -> bool:
    with suppress(OSError), socket.create_connection((address, port), ssh_login.CONNECT_TIMEOUT_S):
        return True
    return False


def _free_port(preferred: int) -> int:
    """Return the preferred port of this machine if it is free, otherwise another free one."""
    for port in (preferred, 0):
        with socket.socket() as probe, suppress(OSError):
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((LOOPBACK, port))
            return int(probe.getsockname()[1])
    raise Unreachable(f"no free port on {LOOPBACK}")
