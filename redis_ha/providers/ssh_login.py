"""SSH connections: jump hosts, host keys, and the password of sudo."""

import errno
import os
import shlex
import socket
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import cache, cached_property
from logging import NullHandler, getLogger
from pathlib import Path
from threading import BoundedSemaphore, Thread
from typing import NoReturn

from paramiko import (
    BadHostKeyException,
    ChannelException,
    MissingHostKeyPolicy,
    PKey,
    SSHClient,
    SSHException,
    Transport,
)
from paramiko.channel import Channel

from redis_ha.concurrency import SingleFlight
from redis_ha.errors import RedisHaError, Unreachable
from redis_ha.providers import Ssh
from redis_ha.providers.ssh_authentication import Authentication
from redis_ha.providers.ssh_config import SSH_PORT, USER_FOLDER

CONNECT_TIMEOUT_S = 5
GREETING_TIMEOUT_S = 8
"""A busy machine accepts a connection long before its SSH server greets."""
LOGIN_TIMEOUT_S = 15
ROOT = "root"
# Otherwise Python prints its log, with errors that are raised as well.
getLogger("paramiko").addHandler(NullHandler())
CHANNELS = 8
"""Commands at the same time on an existing machine. By default sshd allows 10 (MaxSessions)."""
CHANNEL_WAIT_S = 60
KNOWN_HOSTS = (USER_FOLDER / "known_hosts", Path("/etc/ssh/ssh_known_hosts"))
"""The host keys that the user and the administrator of this machine have accepted."""


class HostKeyRefused(SSHException):
    """The host key is unknown, or another one is known."""


Stream = Channel
"""The standard streams of a running command."""


class Session:
    """An SSH connection, which all commands of a login share."""

    def __init__(self, ssh: Ssh) -> None:
        self._ssh = ssh
        self._client: SSHClient | None = None
        self._open = SingleFlight(self._connect)  # once for all threads
        self._channels = BoundedSemaphore(CHANNELS)
        self.kept: Transport | None = None
        """A connection that `close` only stops to use: it holds a lock."""

    def transport(self) -> Transport:
        """Return the open connection; connect if there is none.

        Raises:
            SSHException: the machine refuses the login, or its host key is not accepted.
            OSError: the machine does not answer.
        """
        self._open()
        transport = self._client and self._client.get_transport()
        if not transport:
            raise SSHException("the connection was closed")
        return transport

    def channel_to(self, address: str, port: int) -> Channel:
        """Return a connection from the machine to an address.

        Raises:
            ChannelException: the machine does not reach it, or forwards no connections.
            SSHException, OSError: as for `transport`.
        """
        return self.transport().open_channel(
            "direct-tcpip", (address, port), ("", 0), timeout=CONNECT_TIMEOUT_S
        )

    @cached_property
    def sudo_password(self) -> str | None:
        """Return the password that sudo asks for, None if it asks for none.

        Raises:
            RedisHaError: the operator's passwords have none for sudo.
        """
        if not self._ssh.passwords or self._ssh.user == ROOT:
            return None
        with self.transport().open_session() as channel:
            channel.exec_command("sudo -n true")
            if channel.recv_exit_status() == 0:
                return None
        return self._ssh.passwords.get("sudo_password", f"sudo on {self._ssh.place}")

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
        if client := self._client:
            self._client = None
            if client.get_transport() is not self.kept:
                client.close()

    def _connect(self) -> None:
        client = self._client
        if client and (transport := client.get_transport()) and transport.is_active():
            return
        client, ssh = SSHClient(), self._ssh
        client.set_missing_host_key_policy(_RefuseKey(ssh))
        if ssh.passwords:
            for path in KNOWN_HOSTS:
                with suppress(FileNotFoundError, PermissionError):
                    client.load_system_host_keys(str(path.expanduser()))
        if not ssh.passwords or ssh.known_hosts.exists():
            client.load_host_keys(str(ssh.known_hosts))
        try:
            client.connect(
                ssh.address,
                ssh.port,
                sock=self._reach(),
                timeout=LOGIN_TIMEOUT_S,
                banner_timeout=GREETING_TIMEOUT_S,
                auth_strategy=Authentication(ssh),  # type: ignore[arg-type]
            )
        except BadHostKeyException as error:
            client.close()
            fix = f"`ssh-keygen -R {host_key_name(ssh)}` removes the old one if this is right"
            known = f"; {fix}" if ssh.passwords else ""
            raise HostKeyRefused(f"{error}{known}") from None
        except BaseException:
            client.close()
            raise
        self._client = client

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
            raise SSHException(f"{jump.place} does not reach it: {error.text}") from None
        except (SSHException, EOFError, OSError) as error:
            raise SSHException(f"jump host {jump.place}: {_cause(error)}") from None


PROHIBITED = 1
"""The code with which sshd refuses to forward a connection (RFC 4254)."""
CHUNK = 1 << 15


def connect_through(name: str, ssh: Ssh, address: str, port: int) -> socket.socket | None:
    """Connect from a machine to an address; return None if its sshd forwards no connections.

    Raises:
        Unreachable: the machine does not accept the login.
        ConnectionRefusedError: nothing listens on the port.
    """
    with connection_errors(name, ssh):
        try:
            return _as_socket(session(ssh).channel_to(address, port))
        except ChannelException as error:
            refusal = error
    if refusal.code == PROHIBITED:
        return None
    raise ConnectionRefusedError(errno.ECONNREFUSED, refusal.text)


def _as_socket(channel: Channel) -> socket.socket:
    """Return a socket for a channel: TLS needs a real one."""
    near, far = socket.socketpair()

    def copy(receive: Callable[[int], bytes], send: Callable[[bytes], object]) -> None:
        with suppress(OSError):
            while chunk := receive(CHUNK):
                send(chunk)
        # The other direction ends as well: servers and clients close both together.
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
    """Replace the errors of a connection.

    Raises:
        Unreachable: the machine called `name` does not answer, or refuses the login.
    """
    try:
        yield
    except (SSHException, EOFError, OSError) as error:
        raise Unreachable(f"no SSH to {ssh.place}: {_cause(error)}", node=name) from error


def _cause(error: Exception) -> str:
    return getattr(error, "strerror", None) or str(error) or type(error).__name__


def host_key_name(ssh: Ssh) -> str:
    """Return the name of a machine in the file known_hosts."""
    return ssh.address if ssh.port == SSH_PORT else f"[{ssh.address}]:{ssh.port}"


class _RefuseKey(MissingHostKeyPolicy):
    """Refuses an unknown host key, and shows its fingerprint."""

    def __init__(self, ssh: Ssh) -> None:
        self._ssh = ssh

    def missing_host_key(self, client: SSHClient, hostname: str, key: PKey) -> NoReturn:
        """Refuse the key.

        Raises:
            HostKeyRefused: always.
        """
        del client
        message = f"host key {key.fingerprint} of {hostname} not found in known_hosts"
        if self._ssh.passwords:
            kind = key.get_name().removeprefix("ssh-").partition("-")[0]
            message += (
                f"; if `ssh-keygen -lf /etc/ssh/ssh_host_{kind}_key.pub` shows the same on the "
                f"machine, `{' '.join(manual_login(self._ssh))}` saves it"
            )
        raise HostKeyRefused(message)


def manual_login(ssh: Ssh) -> Sequence[str]:
    """Return the command by which the user logs in."""
    hops: list[str] = []
    jump = ssh.jump
    while jump:
        hops.insert(0, jump.place)
        jump = jump.jump
    port = () if ssh.port == SSH_PORT else ("-p", str(ssh.port))
    way = ("-J", ",".join(hops)) if hops else ()
    return ("ssh", *port, *way, f"{ssh.user}@{ssh.address}")


def openssh_arguments(ssh: Ssh) -> tuple[str, ...]:
    """Return the arguments for OpenSSH's `ssh` with the same login and the same host keys."""
    known = str(ssh.known_hosts)
    if ssh.passwords:
        known = " ".join(f'"{path}"' for path in (known, *KNOWN_HOSTS[:1]))
    way: tuple[str, ...] = ()
    if ssh.jump:
        login = (word.replace("%", "%%") for word in openssh_arguments(ssh.jump))
        to_jump = shlex.join(["ssh", "-W", "[%h]:%p", *login])
        way = ("-o", f"ProxyCommand={to_jump}")
    return (
        *(("-i", str(ssh.key)) if ssh.key else ()),
        *("-p", str(ssh.port)),
        *("-o", f"UserKnownHostsFile={known}"),
        *("-o", "StrictHostKeyChecking=yes"),
        *(() if ssh.passwords else ("-o", "IdentitiesOnly=yes")),
        *("-F", os.devnull),
        *way,
        f"{ssh.user}@{ssh.address}",
    )


def problem_of(name: str, ssh: Ssh) -> RedisHaError | None:
    """Log in to a machine; return why that is impossible.

    Raises:
        Unreachable: its host key is not accepted.
    """
    try:
        with connection_errors(name, ssh):
            session(ssh).transport()
            session(ssh).sudo_password  # noqa: B018 - a prompt comes before the work begins
    except Unreachable as error:
        if isinstance(error.__cause__, HostKeyRefused):
            raise
        return error
    return None
