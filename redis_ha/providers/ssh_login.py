"""SSH connections: jump hosts, host keys, and the password of sudo."""

import errno
import os
import shlex
import socket
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cache, cached_property
from logging import NullHandler, getLogger
from threading import BoundedSemaphore, Thread
from typing import TypeVar

from paramiko import AuthenticationException, ChannelException, SSHException, Transport
from paramiko.channel import Channel

from redis_ha import debug, interrupt
from redis_ha.concurrency import SingleFlight
from redis_ha.errors import RedisHaError, Unreachable
from redis_ha.providers import Ssh
from redis_ha.providers.routes import NO_FORWARDING
from redis_ha.providers.ssh_authentication import authenticate
from redis_ha.providers.ssh_config import HostConfig
from redis_ha.providers.ssh_host_keys import CERTIFICATE, HostKeyRefused, KnownKeys
from redis_ha.providers.ssh_transport import TooFewSessions, WatchedTransport
from redis_ha.text import last_line
from redis_ha.wait import now_s

CONNECT_TIMEOUT_S = 5
GREETING_TIMEOUT_S = 8
"""A busy machine accepts a connection long before its SSH server sends its banner."""
LOGIN_TIMEOUT_S = 15
RETRY_S = 20
"""The pause between logins to a machine that has stopped answering. Each one costs a timeout."""
SILENT = "it has stopped answering"
ROOT = "root"
# Otherwise Python prints its log, with errors that are raised as well.
getLogger("paramiko").addHandler(NullHandler())
CHANNELS = 8
"""Concurrent commands on an existing machine. By default sshd allows 10 (MaxSessions)."""
CHANNEL_WAIT_S = 60
NEEDS_TERMINAL = "must have a tty"
NOT_FOUND = 127
REQUIRED_PROGRAMS = {
    "awk": "gawk",
    "bash": "bash",
    "cmp": "diffutils",
    "find": "findutils",
    "flock": "util-linux",
    "grep": "grep",
    "sed": "sed",
    "tar": "tar",
    "timeout": "coreutils",
}
"""What we run before we can install packages, each with its package in both apt and dnf."""


class SudoUnusable(SSHException):
    """The login works, but sudo cannot run commands."""


class SilentPort(Exception):
    """The login works, but a connection from the machine to a port gets no answer."""


Reply = TypeVar("Reply")
Stream = Channel
"""The standard streams of a running command."""


class Session:
    """An SSH connection, which all commands of a login share."""

    def __init__(self, ssh: Ssh) -> None:
        self._ssh = ssh
        self._transport: WatchedTransport | None = None
        self._retry_s = 0.0
        self._open = SingleFlight(self._connect)  # once for all threads
        self._channels = BoundedSemaphore(CHANNELS)
        self.kept: Transport | None = None
        """A connection that `close` leaves open, because it holds a lock."""

    def transport(self) -> WatchedTransport:
        """Return the open connection; connect if there is none.

        Raises:
            SSHException: the machine refuses the login, or its host key is not accepted.
            OSError: the machine does not answer.
        """
        self._open()
        if not (transport := self._transport):
            raise SSHException("the connection was closed")
        return transport

    def channel_to(self, address: str, port: int) -> Channel:
        """Return a connection from the machine to an address.

        Raises:
            ChannelException: the machine cannot reach it, or does not allow forwarding.
            SilentPort: the port does not answer, as with a full listen queue.
            SSHException, OSError: as for `transport`.
        """
        transport, target = self.transport(), (address, port)
        try:
            return transport.open_channel(
                "direct-tcpip", target, ("", 0), timeout=CONNECT_TIMEOUT_S
            )
        except TimeoutError:
            raise SilentPort from None

    def repeating(self, request: Callable[[], Reply]) -> Reply:
        """Make a request that changes nothing, and again if it finds its connection closed.

        Otherwise a working machine would pass for a lost one.
        """
        before = self._transport
        was_open = before and before.is_active()
        try:
            return request()
        except Unreachable:
            if not (before and was_open and before.has_closed()) or before.is_dead:
                raise
        return request()

    @property
    def is_limited(self) -> bool:
        """Return True if commands have to take turns."""
        return bool(self._transport and self._transport.is_limited)

    @cached_property
    def sudo_password(self) -> str | None:
        """Return the password that sudo asks for, None if it asks for none.

        Raises:
            RedisHaError: no password is available for sudo.
            SudoUnusable: sudo is missing, or needs a terminal.
        """
        if not self._ssh.passwords or self._ssh.user == ROOT:
            return None
        with self.transport().open_session() as channel:
            channel.exec_command("env LC_ALL=C sudo -n true")
            if (status := channel.recv_exit_status()) == 0:
                return None
            errors = channel.makefile_stderr("rb").read().decode(errors="replace")
        if status < 0:
            raise SSHException("the connection was lost")
        if NEEDS_TERMINAL in errors:
            fix = f"add `Defaults:{self._ssh.user} !requiretty` with `visudo`"
            raise SudoUnusable(f"sudo needs a terminal (`requiretty`): {fix}")
        if status == NOT_FOUND:
            raise SudoUnusable("sudo is not installed: install it, or log in as root")
        return self._ssh.passwords.get("sudo_password", f"sudo on {self._ssh.place}")

    @cached_property
    def missing_programs(self) -> list[str]:
        """Return the `REQUIRED_PROGRAMS` that are not installed on the machine."""
        test = 'for name; do command -v "$name" >/dev/null || echo "missing $name"; done'
        with self.transport().open_session() as channel:
            channel.exec_command(shlex.join(("sh", "-c", test, "sh", *REQUIRED_PROGRAMS)))
            output = channel.makefile("rb").read().decode(errors="replace").splitlines()
        return [name for name in REQUIRED_PROGRAMS if f"missing {name}" in output]

    @contextmanager
    def free_channel(self) -> Iterator[None]:
        """Wait until the machine accepts another command at the same time."""
        is_free = not self._ssh.passwords or self._channels.acquire(timeout=CHANNEL_WAIT_S)
        try:
            yield
        finally:
            if self._ssh.passwords and is_free:
                self._channels.release()

    def close(self) -> None:
        """Close the connection. The next command opens a new one."""
        transport, self._transport = self._transport, None
        if transport and transport is not self.kept:
            transport.close()

    def _connect(self) -> None:
        if self._transport and self._transport.is_active():
            return
        is_dead = self._transport and self._transport.is_dead
        if is_dead and (now_s() < self._retry_s or interrupt.was_requested()):
            raise SSHException(SILENT)
        try:
            with debug.timed(self._ssh.place, "SSH login"):
                self._transport = self._log_in()
        except (SSHException, EOFError, OSError) as error:
            if not is_dead or isinstance(error, HostKeyRefused | AuthenticationException):
                raise
            self._retry_s = now_s() + RETRY_S
            raise SSHException(SILENT) from error

    def _log_in(self) -> WatchedTransport:
        ssh, known = self._ssh, KnownKeys(self._ssh)
        command = ssh.config.proxy_command if ssh.config else ""
        with ExitStack() as stack, ExitStack() as on_error:
            connection = stack.enter_context(_through(command)) if command else self._reach()
            transport = on_error.enter_context(WatchedTransport(connection))
            transport.banner_timeout = GREETING_TIMEOUT_S
            options = transport.get_security_options()
            options.key_types = known.algorithms(options.key_types)
            transport.start_client(timeout=LOGIN_TIMEOUT_S)
            address = "" if command or ssh.jump else transport.getpeername()[0]
            known.check(transport.get_remote_server_key(), str(transport.host_key_type), address)
            authenticate(transport, ssh)
            on_error.pop_all()
        transport.watch(ssh.place)
        return transport

    def _reach(self) -> socket.socket | Channel:
        """Return a connection to the SSH server, through the jump host if there is one."""
        if not (jump := self._ssh.jump):
            place = (self._ssh.address, self._ssh.port)
            connection = socket.create_connection(place, CONNECT_TIMEOUT_S)
            # Nagle's algorithm would delay each command by 40 ms: it waits until the node has
            # acknowledged the last message of the previous command.
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return connection
        try:
            return session(jump).channel_to(self._ssh.address, self._ssh.port)
        except HostKeyRefused:
            raise
        except ChannelException as error:
            reason = f"its {NO_FORWARDING}" if error.code == PROHIBITED else error.text
            raise SSHException(f"{jump.place} cannot reach it: {reason}") from None
        except SilentPort:
            raise SSHException(f"{jump.place} cannot reach it: timed out") from None
        except (SSHException, EOFError, OSError) as error:
            raise SSHException(f"jump host {jump.place}: {_cause(error)}") from None


@contextmanager
def _through(command: str) -> Iterator[socket.socket]:
    """Yield a connection to a `ProxyCommand`, which exits when the connection closes.

    Raises:
        SSHException: the login fails, and the command has printed an error.
    """
    near, far = socket.socketpair()
    with far, tempfile.TemporaryFile() as errors:
        shell = os.environ.get("SHELL") or "sh"
        argv = (shell, "-c", f"exec {command}")
        process = subprocess.Popen(argv, stdin=far.fileno(), stdout=far.fileno(), stderr=errors)
        far.close()
        Thread(target=process.wait, daemon=True).start()
        try:
            yield near
        except (SSHException, EOFError, OSError) as error:
            process.terminate()
            errors.seek(0)
            output = errors.read().decode(errors="replace")
            if output and not isinstance(error, HostKeyRefused | AuthenticationException):
                raise SSHException(f"ProxyCommand: {last_line(output)}") from None
            raise


PROHIBITED = 1
"""The code with which sshd refuses to forward a connection (RFC 4254)."""
CHUNK = 1 << 15


def connect_through(name: str, ssh: Ssh, address: str, port: int) -> socket.socket | None:
    """Connect from a machine to an address; return None if its sshd forbids forwarding.

    Raises:
        Unreachable: the machine does not accept the login.
        ConnectionRefusedError: nothing listens on the port.
        TimeoutError: the port does not answer.
    """
    return session(ssh).repeating(lambda: _connect_through(name, ssh, address, port))


def _connect_through(name: str, ssh: Ssh, address: str, port: int) -> socket.socket | None:
    failure: OSError
    with connection_errors(name, ssh):
        try:
            return _as_socket(session(ssh).channel_to(address, port))
        except SilentPort:
            failure = TimeoutError("timed out")
        except ChannelException as error:
            if error.code == PROHIBITED:
                return None
            failure = ConnectionRefusedError(errno.ECONNREFUSED, error.text)
    raise failure


def _as_socket(channel: Channel) -> socket.socket:
    """Return a socket for a channel: TLS needs a real one."""
    near, far = socket.socketpair()

    def copy(receive: Callable[[int], bytes], send: Callable[[bytes], object]) -> None:
        with suppress(OSError, EOFError):
            while chunk := receive(CHUNK):
                send(chunk)
        # Close the other direction too: servers and clients close both together.
        with suppress(OSError, EOFError):
            channel.close()
        with suppress(OSError):
            far.shutdown(socket.SHUT_RDWR)

    def copy_both() -> None:
        with far:
            back = Thread(target=copy, args=(channel.recv, far.sendall), daemon=True)
            back.start()
            copy(far.recv, channel.sendall)
            back.join()

    Thread(target=copy_both, daemon=True).start()
    return near


@cache
def session(ssh: Ssh) -> Session:
    """Return the session of a login."""
    return Session(ssh)


@contextmanager
def connection_errors(name: str, ssh: Ssh) -> Iterator[None]:
    """Translate SSH and socket errors into `Unreachable`.

    Raises:
        Unreachable: the machine called `name` does not answer, or refuses the login.
        RedisHaError: it allows too few sessions. That must not pass for a lost machine.
    """
    try:
        yield
    except TooFewSessions as error:
        raise RedisHaError(error, node=name) from error
    except SudoUnusable as error:
        raise Unreachable(error, node=name) from error
    except (SSHException, EOFError, OSError) as error:
        ignored = (
            " and ".join(f"`{option}`" for option in ssh.config.unsupported) if ssh.config else ""
        )
        fix = f"redis-ha ignores {ignored} in the SSH configuration" if ignored else ""
        raise Unreachable(f"no SSH to {ssh.place}: {_cause(error)}", node=name, fix=fix) from error


def _cause(error: Exception) -> str:
    if isinstance(error, EOFError):
        return "the connection was lost"
    return getattr(error, "strerror", None) or str(error) or type(error).__name__


def openssh_arguments(ssh: Ssh) -> tuple[str, ...]:
    """Return the arguments for OpenSSH's `ssh` with the same login and the same host keys.

    It reads no configuration: options such as `RemoteCommand` or `LocalForward` would interfere.
    """
    options = _config_options(ssh, ssh.config) if ssh.config else _own_options(ssh)
    options += ["ServerAliveInterval=15", "ConnectTimeout=60"]  # three missed replies end it
    if ssh.jump:
        to_jump = shlex.join(["ssh", "-W", "[%h]:%p", *map(_literal, openssh_arguments(ssh.jump))])
        options.append(f"ProxyCommand={to_jump}")
    return (
        *(("-i", str(ssh.key)) if ssh.key and not ssh.config else ()),
        *("-p", str(ssh.port)),
        *(arg for option in (*options, "StrictHostKeyChecking=yes") for arg in ("-o", option)),
        *("-F", os.devnull),
        f"{ssh.user}@{ssh.address}",
    )


def _own_options(ssh: Ssh) -> list[str]:
    return [_literal(f'UserKnownHostsFile="{ssh.known_hosts}"'), "IdentitiesOnly=yes"]


def _config_options(ssh: Ssh, config: HostConfig) -> list[str]:
    known = " ".join(f'"{path}"' for path in (ssh.known_hosts, *config.known_hosts))
    options = [
        f"UserKnownHostsFile={known}",
        *(f'IdentityFile="{path}"' for path in config.keys),
        *(f'CertificateFile="{path}"' for path in config.certificates),
        f'IdentityAgent="{config.agent or "none"}"',
        *(["IdentitiesOnly=yes"] if config.only_keys else []),
        *([f"HostKeyAlias={config.host_key_alias}"] if config.host_key_alias else []),
        *([f"ProxyCommand={config.proxy_command}"] if config.proxy_command else []),
    ]
    return [*map(_literal, options), *_host_key_options(ssh, config)]


def _host_key_options(ssh: Ssh, config: HostConfig) -> list[str]:
    """Return the options that restrict which host keys are accepted."""
    kinds = [name.removesuffix(CERTIFICATE) for name in config.host_key_algorithms]
    values = {
        "GlobalKnownHostsFile": os.devnull,  # `UserKnownHostsFile` already lists these files
        "HostKeyAlgorithms": ",".join(KnownKeys(ssh).algorithms(kinds)),
        "CASignatureAlgorithms": ",".join(config.ca_algorithms),
        "RequiredRSASize": config.rsa_bits,
        "RevokedHostKeys": config.revoked and _literal(f'"{config.revoked}"'),
        "CheckHostIP": "yes" if config.checks_address else "no",
        "KnownHostsCommand": config.known_hosts_command,
    }
    return [f"{name}={value}" for name, value in values.items() if value]


def _literal(text: str) -> str:
    return text.replace("%", "%%")


def problem_of(name: str, ssh: Ssh) -> RedisHaError | None:
    """Log in to a machine; return the error if it cannot be used."""
    try:
        with connection_errors(name, ssh):
            session(ssh).transport()
            session(ssh).sudo_password  # noqa: B018 - a prompt comes before the work begins
            missing = session(ssh).missing_programs
    except Unreachable as error:
        return error
    if not missing:
        return None
    packages = " ".join(REQUIRED_PROGRAMS[program] for program in missing)
    fix = f"run `sudo dnf install {packages}` there, or `sudo apt-get install {packages}`"
    return Unreachable(f"the machine is missing {', '.join(missing)}", node=name, fix=fix)
