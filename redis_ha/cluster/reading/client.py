"""Connections to Redis and Sentinel with short timeouts and clear errors."""

import re
import socket
import ssl
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, TypeVar, cast
from weakref import WeakKeyDictionary

import redis
from redis.backoff import NoBackoff
from redis.client import Pipeline
from redis.retry import Retry

from redis_ha import debug
from redis_ha.cluster.reading import patience
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import (
    Diagnosis,
    NoAnswer,
    RedisHaError,
    ServerRefused,
    Unreachable,
    WrongPassword,
)
from redis_ha.guard.view import NAME as GUARDS
from redis_ha.kinds import Kind
from redis_ha.nodes import Node, lease
from redis_ha.nodes.accounts import Account
from redis_ha.nodes.environment import Connect, Environment
from redis_ha.places import CMD
from redis_ha.providers import routes
from redis_ha.roles.process import Process
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.sentinel import NAME as SENTINEL
from redis_ha.text import bracketed, endpoint

Reply = TypeVar("Reply")

TLS = "TLS"
"""The stand-in reply for a server that accepts only TLS."""
EXPIRED = "certificate has expired"
"""The stand-in reply for a server whose certificate has expired, in OpenSSL's words."""
UNTRUSTED = re.compile(r"certificate verify failed|alert (unknown ca|bad cert|certificate)")
"""The TLS errors that mean that one side rejects the other's certificate."""

WRONG_PASSWORD = Diagnosis(
    "refuses the password",
    fix="was this environment brought up with REDIS_HA_REDIS_PASSWORD or "
    "REDIS_HA_SENTINEL_PASSWORD set?",
    kind=Kind.PASSWORD,
)
HINTS: Mapping[str, Diagnosis] = {
    "OOM": Diagnosis(
        "has reached `maxmemory` and cannot evict any keys",
        fix="raise `redis.maxmemory` or delete keys",
        kind=Kind.MEMORY,
    ),
    "MISCONF": Diagnosis(
        "rejects writes because its last save failed",
        fix="check its log: the usual cause is a full disk",
        kind=Kind.DISK,
    ),
    "NOREPLICAS": Diagnosis(
        "rejects writes because too few replicas are in sync",
        fix=f"`{CMD} status` shows their state",
        kind=Kind.FEW_REPLICAS,
        is_temporary=True,
    ),
    "READONLY": Diagnosis(
        "is a replica and rejects writes",
        fix=f"`{CMD} status` shows the master",
        kind=Kind.READ_ONLY,
    ),
    "BUSY": Diagnosis(
        "is busy with a script or function",
        fix=f"`{CMD} heal` stops it if the server allows that",
        kind=Kind.BUSY,
    ),
    "LOADING": Diagnosis(
        "is loading its data",
        fix="wait until it has finished",
        kind=Kind.LOADING,
        is_temporary=True,
    ),
    "MASTERDOWN": Diagnosis(
        "has lost its master and does not serve stale data",
        fix=f"`{CMD} status` shows the cause",
        kind=Kind.LINK,
        is_temporary=True,
    ),
    "NOPERM": Diagnosis(
        "denies this tool's user a permission",
        fix="restore that user's permissions with ACL SETUSER",
        kind=Kind.OWN_RIGHTS,
    ),
    "NOAUTH": WRONG_PASSWORD,
    "WRONGPASS": WRONG_PASSWORD,
    "ERR max number of clients reached": Diagnosis(
        "refuses new connections because `maxclients` is reached",
        fix="close some connections or raise `maxclients`",
        kind=Kind.MAXCLIENTS,
    ),
    "DENIED": Diagnosis(
        "is in protected mode and accepts only local connections",
        fix=f"it is not provisioned yet: run `{CMD} provision`",
        kind=Kind.PROTECTED_MODE,
    ),
    TLS: Diagnosis(
        "uses TLS",
        fix="this environment does not: turn `port` on and `tls-port` off in its redis.conf",
        kind=Kind.TLS,
    ),
    EXPIRED: Diagnosis(
        "has an expired certificate",
        fix=f"`{CMD} certificates.renew` replaces it",
        kind=Kind.CERTIFICATE,
    ),
}
"""The meaning of an error reply, by its prefix."""
NO_HINT = Diagnosis("returned an error", fix="its log may say more", kind=Kind.REFUSAL)


def server_error(server: str, command: str, reply: str) -> RedisHaError:
    """Return the exception for an error reply.

    Args:
        server: its name in the message.
        command: the command that failed, empty if unknown.
    """
    hint = next((hint for start, hint in HINTS.items() if reply.startswith(start)), NO_HINT)
    source = f"{command}: " if command else ""
    first_sentence = reply.split(". ", maxsplit=1)[0].rstrip(".")
    details = "" if reply in (TLS, EXPIRED) else f" ({source}{first_sentence})"
    diagnosis = replace(hint, server=server, problem=hint.problem + details)
    error = WrongPassword if hint is WRONG_PASSWORD else ServerRefused
    return error(diagnosis, command=command, reply=reply)


def with_address(server: str, address: str, port: int) -> str:
    """Return the name of a server for messages. An existing server has only its address."""
    place = endpoint(address, port)
    if server in (place, f"Sentinel {place}"):
        return server
    return place if server == bracketed(address) else f"{server} ({place})"


def server_reply(error: redis.RedisError) -> str | None:
    """Return the server's reply behind an exception, None if there was no reply.

    redis-py strips the first word from the replies that it recognizes.
    """
    text, code = str(error), getattr(error, "status_code", None)
    if code is None:
        return text if isinstance(error, redis.ResponseError) else None
    return text if text.startswith(code) else f"{code} {text}"


WAIT_S = 0.2
"""The time limit for a greeting. A server sends it as soon as a client connects, or never."""
REPLY_BYTES = 512


def connect_error(address: str, port: int) -> str | None:
    """Return the error with which a server closes new connections, None if it accepts them.

    With too many clients or in protected mode a server sends the error as soon as a client
    connects. A client that sends a command first may lose it. A server with TLS sends nothing and
    closes a connection without TLS.
    """
    with suppress(OSError), socket.create_connection((address, port), WAIT_S) as connection:
        greeting = connection.recv(REPLY_BYTES)
        if greeting.startswith(b"-"):
            return greeting[1:].decode(errors="replace").strip()
    return TLS if _accepts_tls(address, port) else None


def _accepts_tls(address: str, port: int) -> bool:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with (
        suppress(OSError),
        socket.create_connection((address, port), WAIT_S) as connection,
        context.wrap_socket(connection),
    ):
        return True
    return False


TIMEOUT_S = 1.0
PATIENT_S = 4.0
"""The time limit for a server that is known to run, but may be behind a slow link."""
HANDSHAKE = 2
"""A new connection with TLS may take this many times as long, if the limit is below `PATIENT_S`."""
RECONNECTS = 2
CHUNK = 1000
"""The number of keys in one command: a server does nothing else during a command."""
OWN_NAME = "redis-ha"
"""The client name of this tool's connections, which sets them apart from application clients."""
UNPROTECTED = "without any password"
"""Part of the reply to AUTH of a server that has no password."""
TWO_WORDS = frozenset({"ACL", "CLIENT", "CONFIG", "FUNCTION", "SCRIPT", "SENTINEL"})
"""Commands with a subcommand."""


def _command_name(args: Sequence[object]) -> str:
    """Return a command without its arguments, which may be passwords, keys or values."""
    words = " ".join(map(str, args[:2])).split()
    return " ".join(words[: 2 if words[0] in TWO_WORDS else 1])


def _endpoint(client: redis.Redis) -> str:
    options = client.connection_pool.connection_kwargs
    return endpoint(options["host"], options["port"])


class LoggingPipeline(Pipeline):
    """Writes its commands to the debug log."""

    def execute(self, raise_on_error: bool = True) -> list[Any]:
        """Send the commands, and return their replies."""
        names = dict.fromkeys(_command_name(args) for args, _ in self.command_stack)
        with debug.timed(_endpoint(self), ", ".join(names)) as call:
            replies = super().execute(raise_on_error)
            errors = (debug.describe(reply) for reply in replies if isinstance(reply, Exception))
            call.outcome = next(errors, call.outcome)
            return replies


class RememberingClient(redis.Redis):
    """Remembers its last command for error messages, and writes all to the debug log."""

    last_command = ""
    """Empty before the first command and for a pipeline, whose errors include the command."""
    server = ""
    """The name of its server in messages, if `connection` has opened it."""

    def execute_command(self, *args: Any, **options: Any) -> Any:
        """Send a command."""
        self.last_command = _command_name(args)
        with debug.timed(_endpoint(self), self.last_command) if debug.is_on() else nullcontext():
            try:
                return super().execute_command(*args, **options)  # type: ignore[no-untyped-call]
            except redis.RedisError as error:
                if self.server:
                    _senders[error] = self
                raise

    def pipeline(self, transaction: bool = True, shard_hint: Any = None) -> Pipeline:
        """Return a new pipeline."""
        kind = LoggingPipeline if debug.is_on() else Pipeline
        return kind(self.connection_pool, self.response_callbacks, transaction, shard_hint)

    def connect_error(self) -> str | None:
        """Return the error with which its server closes new connections, None without one."""
        options = self.connection_pool.connection_kwargs
        return connect_error(options["host"], options["port"])


_senders: WeakKeyDictionary[redis.RedisError, RememberingClient] = WeakKeyDictionary()
"""The client that got an error. With several open connections, the innermost one converts it."""


class ServerConnection(redis.Connection):
    """A connection through SSH, with TLS, or with several logins.

    Args:
        tls: a context, because redis-py always trusts the CAs of the system too; None for a
            connection without TLS.
        may_be_plain: the server may not use TLS yet.
        others: the logins to try if the server refuses the first one.
        silence: decides whether to keep waiting after a timeout; None to give up.
    """

    def __init__(
        self,
        *,
        tls: ssl.SSLContext | None = None,
        may_be_plain: bool = False,
        others: tuple[Account, ...] = (),
        silence: patience.Silence | None = None,
        **options: Any,
    ) -> None:
        super().__init__(**options)  # type: ignore[no-untyped-call]
        self._tls, self._may_be_plain, self._others = tls, may_be_plain, list(others)
        self._silence = silence

    def _connect(self) -> socket.socket:
        connection = self._open()
        if self._tls is None:
            return connection
        try:
            if self._may_be_plain:
                if _speaks_plain(connection):
                    return connection
                connection.close()
                connection = self._open()
            # redis-py applies this timeout only to TCP. It is also meant for handshake and login.
            connection.settimeout(self.socket_connect_timeout)
            return self._tls.wrap_socket(connection, server_hostname=self.host)
        except OSError:
            connection.close()
            raise

    def _open(self) -> socket.socket:
        """Connect without TLS, through SSH if that is the provider's only route to the server."""
        if through_ssh := routes.connect(self.host, self.port, self.socket_timeout):
            return through_ssh
        direct: socket.socket = super()._connect()  # type: ignore[no-untyped-call]
        routes.record_direct(self.host)
        return direct

    def send_packed_command(self, command: Any, check_health: bool = True) -> None:
        """Send a command, unless another operator has taken over the lock of the set."""
        lease.require(self.host)
        super().send_packed_command(command, check_health)  # type: ignore[no-untyped-call]

    def connect_check_health(self, *args: Any, **options: Any) -> None:
        """Connect and log in; redis-py closes the connection after a refused login."""
        while True:
            try:
                super().connect_check_health(*args, **options)
            except redis.AuthenticationError:
                if not self._others:
                    raise
                login = self._others.pop(0)
                self.username, self.password = login.user or None, login.password
            except redis.TimeoutError:
                if not (self._silence and self._silence.keeps_waiting()):
                    raise
                self.socket_connect_timeout = PATIENT_S  # a handshake starts again each time
            else:
                return

    def read_response(self, *args: Any, **options: Any) -> Any:
        """Read a reply. In a patient command, a timeout keeps the connection and tries again."""
        if self._silence is None:
            return super().read_response(*args, **options)
        read = partial(super().read_response, *args, **options | {"disconnect_on_error": False})
        try:
            return _read_patiently(read, self._silence)
        except BaseException as error:
            if not isinstance(error, redis.ResponseError):
                self.disconnect()  # type: ignore[no-untyped-call]
            raise

    def on_connect_check_health(self, check_health: bool = True) -> None:
        """Log in, then switch to the timeout for commands."""
        super().on_connect_check_health(check_health)
        cast("socket.socket", self._sock).settimeout(self.socket_timeout)


def _read_patiently(read: Callable[[], Any], silence: patience.Silence) -> Any:
    while True:
        try:
            reply = read()
        except redis.TimeoutError:
            if not silence.keeps_waiting():
                raise
        except redis.RedisError as error:
            if server_reply(error) is not None:  # an error reply is an answer
                silence.end()
            raise
        else:
            silence.end()
            return reply


def _speaks_plain(connection: socket.socket) -> bool:
    """Return True if a server replies without TLS; a TLS port closes the connection at once.

    Trying TLS first would be slow, because a plain port does not reply to the handshake.
    """
    reply = b""
    with suppress(ConnectionError):
        connection.sendall(b"PING\r\n")
        while (byte := connection.recv(1)) and byte != b"\n":
            reply += byte
            if reply[:1] not in b"+-":
                break
    return reply[:1] in (b"+", b"-")


def chunks(keys: Sequence[str]) -> Iterator[Sequence[str]]:
    """Yield keys in groups for one command each."""
    for start in range(0, len(keys), CHUNK):
        yield keys[start : start + CHUNK]


def connect(
    address: str,
    port: int,
    password: str,
    timeout_s: float = TIMEOUT_S,
    *,
    name: str | None = OWN_NAME,
    database: int = 0,
    user: str | None = None,
    others: tuple[Account, ...] = (),
    tls: ssl.SSLContext | None = None,
    may_be_plain: bool = False,
    silence: patience.Silence | None = None,
) -> RememberingClient:
    """Return a client that does not retry and waits for a reply for `timeout_s` at most.

    Args:
        name: the client name of its connections; None to connect like an application.
        user: the ACL user, None for `default`.
        others: more logins, for a server that refuses the first one.
        tls: None for connections without TLS.
        may_be_plain: with `tls`, also accept a server without it.
        silence: lets it wait longer for a server that is known to run.
    """
    client = RememberingClient(
        host=address,
        port=port,
        username=user,
        password=password,
        db=database,
        client_name=name,
        driver_info=None,  # CLIENT SETINFO costs two more round trips
        socket_connect_timeout=timeout_s * (HANDSHAKE if tls and timeout_s < PATIENT_S else 1),
        socket_timeout=timeout_s,
        retry=Retry(NoBackoff(), 0),
        protocol=2,
        decode_responses=True,
        encoding_errors="surrogateescape",  # names of keys may be any bytes
        single_connection_client=False,
    )
    client.connection_pool.connection_class = ServerConnection
    more = {"others": others, "tls": tls, "may_be_plain": may_be_plain, "silence": silence}
    client.connection_pool.connection_kwargs.update(more)
    return client


def with_long_timeout(environment: Environment) -> Environment:
    """Return the environment with `PATIENT_S` as the time limit of its connections."""
    return environment.with_connect(partial(environment.connect or connect, timeout_s=PATIENT_S))


def send(client: redis.Redis, *args: str) -> Any:
    """Send a command and return the raw reply, which redis-py has not converted."""
    return client.execute_command(*args)  # type: ignore[no-untyped-call]


@dataclass(frozen=True)
class Server:
    """A Redis or a Sentinel of an environment."""

    node: Node
    role: str
    port: int

    @property
    def name(self) -> str:
        return self.node.name if self.role == REDIS else f"Sentinel {self.node.name}:{self.port}"

    @property
    def process(self) -> Process:
        return next(process for process in self.node.servers if process.port == self.port)

    @property
    def silence(self) -> patience.Silence | None:
        """Return the record of its missing replies; None unless the command is patient."""
        return patience.silence_of(self.name, self.node, self.port)

    @property
    def is_overdue(self) -> bool:
        """Return True if this command has stopped waiting for its reply."""
        return bool(self.silence and self.silence.is_overdue)


def all_servers(environment: Environment) -> list[Server]:
    """Return all servers, whether they run or not."""
    servers, redis_nodes = [], environment.redis_nodes
    for node in environment.nodes.values():
        if node in redis_nodes:
            servers.append(Server(node, REDIS, environment.redis_port(node)))
        servers += [Server(node, SENTINEL, port) for port in node.spec.sentinels]
    return servers


def all_sentinels(environment: Environment) -> list[Server]:
    """Return only the Sentinels."""
    return [server for server in all_servers(environment) if server.role == SENTINEL]


def answering_servers(environment: Environment, snapshot: Snapshot) -> list[Server]:
    """Return only the servers that have answered."""
    return [
        server
        for server in all_servers(environment)
        if (server.node.name, server.port) not in snapshot.silent
    ]


def server_connection(
    environment: Environment, server: Server, **more: Any
) -> AbstractContextManager[redis.Redis]:
    """Connect to a server; options and errors as for `connection`."""
    options = {**more, **environment.client_options(server.role)}
    if silence := server.silence:
        options["silence"] = silence
    return connection(
        server.name, server.node.address, server.port, via=environment.connect, **options
    )


def redis_client(
    environment: Environment, node: Node, *, name: str | None = OWN_NAME, database: int = 0
) -> AbstractContextManager[redis.Redis]:
    """Connect to the Redis of a node; arguments and errors as for `connection`."""
    server = Server(node, REDIS, environment.redis_port(node))
    return server_connection(environment, server, name=name, database=database)


def with_reconnects(
    environment: Environment, node: Node, commands: Callable[[redis.Redis], Reply]
) -> Reply:
    """Send commands that are safe to repeat to the Redis of a node; errors as for `connection`.

    After a change of master, Sentinels and guards close the connections to a server.
    """
    for _ in range(RECONNECTS):
        with suppress(Unreachable), redis_client(environment, node) as client:
            return commands(client)
    with redis_client(environment, node) as client:
        return commands(client)


def sentinel_connection(
    environment: Environment, node: Node, port: int
) -> AbstractContextManager[redis.Redis]:
    """Connect to a Sentinel of a node; errors as for `connection`."""
    return server_connection(environment, Server(node, SENTINEL, port))


@contextmanager
def connection(
    server: str,
    address: str,
    port: int,
    password: str,
    *,
    via: Connect | None = None,
    **options: Any,
) -> Iterator[redis.Redis]:
    """Connect to a server, and convert redis-py's exceptions to this project's.

    Args:
        server: its name in messages, for example "redis1".
        via: the function that connects, by default `connect`.
        options: as for `connect`. A busy server refuses CLIENT SETNAME and needs `name=None`.

    Raises:
        Unreachable: it does not answer, or is not configured by this project.
        ServerRefused: it answers with an error.
        WrongPassword: it rejects the password.
    """
    client = (via or connect)(address, port, password, **options)
    client.server = with_address(server, address, port)
    try:
        yield client
    except redis.RedisError as error:
        if (silence := options.get("silence")) and _was_closed(error):
            silence.interruptions += 1
        sender = _senders.get(error, client)
        raise _converted(error, sender, sender.server) from error
    finally:
        client.close()


def is_refusal(error: RedisHaError) -> bool:
    """Return True if a server has answered, but this tool cannot use it or cannot trust it."""
    is_about_server = isinstance(error, Unreachable) and bool(error.diagnosis.server)
    return isinstance(error, ServerRefused) or (is_about_server and not isinstance(error, NoAnswer))


@contextmanager
def ignoring_refusal() -> Iterator[None]:
    """End a block quietly at such an answer. A missing answer remains an error."""
    try:
        yield
    except RedisHaError as error:
        if not is_refusal(error):
            raise


def _was_closed(error: redis.RedisError) -> bool:
    """Return True if a server has closed a connection, as each does after a change of master."""
    is_refused = isinstance(error.__context__, ConnectionRefusedError)
    return isinstance(error, redis.ConnectionError) and not (is_refused or server_reply(error))


def _converted(error: redis.RedisError, client: RememberingClient, server: str) -> RedisHaError:
    reply = server_reply(error)
    has_tls = client.connection_pool.connection_kwargs.get("tls")
    if has_tls and EXPIRED in str(error):
        reply = EXPIRED
    if reply is None and not has_tls and not isinstance(error, redis.TimeoutError):
        reply = client.connect_error()
    if reply is None:
        reason = re.sub(r" \(_ssl\.c:\d+\)", "", str(error)).rstrip(".").split(". ")[-1]
        kind = Kind.UNTRUSTED if UNTRUSTED.search(str(error)) else Kind.DOWN
        failure = NoAnswer if kind is Kind.DOWN else Unreachable
        return failure(Diagnosis(f"does not answer: {reason}", server, kind=kind))
    if UNPROTECTED in reply:
        return Unreachable("does not require a password: it is not provisioned yet", server=server)
    return server_error(server, client.last_command, reply)


SENTINELS = "sentinel-"
"""The prefix of the client names of Sentinels."""
LINKS = frozenset("SM")
"""The flags of connections to replicas and to a master."""


def disconnect_clients(environment: Environment, node: Node) -> int:
    """Close the connections of application clients to a Redis; return how many.

    The connections of Sentinels, guards, replication and this tool stay open.

    Raises:
        Unreachable: it does not answer.
    """

    def disconnect(client: redis.Redis) -> int:
        ids = [entry["id"] for entry in client.client_list() if is_client(entry)]
        # CLIENT KILL returns 0 for a connection that has closed in the meantime.
        return sum(bool(send(client, "CLIENT", "KILL", "ID", id_)) for id_ in ids)

    return with_reconnects(environment, node, disconnect)


def client_address(entry: Mapping[str, str]) -> str:
    """Return the address that a connection comes from, without its port."""
    return entry["addr"].rpartition(":")[0].strip("[]")


def is_client(entry: Mapping[str, str]) -> bool:
    """Return True unless a connection belongs to this tool, a guard, Sentinel or replication."""
    name = entry["name"]
    is_own = name == OWN_NAME or name.startswith((SENTINELS, GUARDS))
    return not (is_own or LINKS & set(entry["flags"]))
