"""The running server that a new set copies: its address, its state, and stopping its writes."""

import re
import ssl
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from secrets import token_hex
from typing import Any, Self
from urllib.parse import quote, unquote, urlsplit

import redis

from redis_ha.cluster.reading.client import PATIENT_S, connection, send, server_reply
from redis_ha.cluster.reading.redis_replies import memory_counted
from redis_ha.errors import CheckFailed, RedisHaError, ServerRefused, Unreachable, WrongPassword
from redis_ha.kinds import Kind
from redis_ha.text import endpoint

NAME = "the source"
"""Its name in messages."""
SCHEMES = {"redis": False, "valkey": False, "rediss": True, "valkeys": True}
"""Whether each scheme means TLS."""
PORT = 6379
MIN_REPLICAS, MAX_LAG = "min-replicas-to-write", "min-replicas-max-lag"
CLOSED = 9999
"""No server has this many replicas, so with this `min-replicas-to-write` it rejects all writes."""
FIXES = {
    Kind.DOWN: "check the address, and the source's `bind` and firewall",
    Kind.PROTECTED_MODE: "give it a password, or run `CONFIG SET protected-mode no` there",
    Kind.TLS: "begin its address with rediss://",
    Kind.UNTRUSTED: "pass its CA with `--ca`; it must not ask for a client certificate",
    Kind.LOADING: "repeat the command when it has loaded them",
    Kind.DISK: "free space on its disk, run `BGSAVE` there, and repeat the command",
}
"""Fixes for errors of the source. The default fixes apply only to the servers of a set."""
Info = Mapping[str, Any]


@dataclass(frozen=True)
class SourceAddress:
    """Where the source listens, and the ACL user; an empty user stands for `default`."""

    host: str
    port: int = PORT
    user: str = ""
    has_tls: bool = False

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse `redis://[USER@]HOST[:PORT]`.

        Raises:
            RedisHaError: it has another form. The message omits the text, which may be secret.
        """
        if re.search(r"://[^@:]*:.+@|[?&]password=", text):
            raise RedisHaError(
                "--from: the address contains a password, which other users could read in the "
                "process list",
                fix="remove it, and use --password-file, REDIS_HA_REDIS_PASSWORD or the prompt",
            )
        try:
            url = urlsplit(text.strip())
            port, has_tls = PORT if url.port is None else url.port, SCHEMES[url.scheme]
        except (ValueError, KeyError):
            port, has_tls = 0, False
        if not port or not url.hostname or url.query or url.fragment:
            raise RedisHaError("--from: expected an address such as redis://USER@10.0.0.5:6379")
        if url.path not in ("", "/", "/0"):
            raise RedisHaError("--from: all databases are copied, so remove what follows the port")
        return cls(url.hostname, port, unquote(url.username or ""), has_tls)

    @property
    def endpoint(self) -> str:
        return endpoint(self.host, self.port)

    def __str__(self) -> str:
        user = f"{quote(self.user, safe='')}@" if self.user else ""
        return f"{'rediss' if self.has_tls else 'redis'}://{user}{self.endpoint}"


@dataclass(frozen=True)
class Source:
    """The source with its login.

    Args:
        tls: None for plain connections.
    """

    address: SourceAddress
    password: str = field(default="", repr=False)
    tls: ssl.SSLContext | None = None

    @property
    def login(self) -> tuple[str, str]:
        """Return the user and the password. A user without a password accepts any."""
        user = self.address.user or ("default" if self.password else "")
        return user, self.password or ("none" if user else "")

    @contextmanager
    def connect(self) -> Iterator[redis.Redis]:
        """Connect without a client name, which would need one more permission."""
        (user, password), host, port = self.login, self.address.host, self.address.port
        options: dict[str, Any] = {"user": user or None, "tls": self.tls, "timeout_s": PATIENT_S}
        try:
            with connection(NAME, host, port, password, name=None, **options) as client:
                yield client
        except (Unreachable, ServerRefused) as error:
            error.revise(lambda item: replace(item, fix=FIXES.get(item.kind, "")))
            raise

    def accepts_login(self) -> bool:
        """Return True unless it rejects this password, or asks for one."""
        try:
            with self.connect() as client:
                client.ping()
        except WrongPassword:
            return False
        except ServerRefused as error:
            if error.diagnosis.kind is not Kind.OWN_RIGHTS:  # the checks list missing permissions
                raise
        return True

    def info(self, section: str = "default") -> Info:
        """Return the reply to INFO."""
        with self.connect() as client:
            return dict(client.info(section))

    def settings(self, pattern: str) -> dict[str, str]:
        """Return the running settings whose names match a pattern."""
        with self.connect() as client:
            return {str(name): value or "" for name, value in client.config_get(pattern).items()}

    def setting(self, name: str) -> str:
        """Return a running setting; it is empty if this server does not have it."""
        return self.settings(name).get(name, "")

    def count_sentinels(self) -> int:
        """Return how many Sentinels listen on it, or 0 if this login may not ask."""
        with self.connect() as client:
            try:
                return int(client.pubsub_numsub("__sentinel__:hello")[0][1])
            except redis.ResponseError:
                return 0

    def seal(self) -> str:
        """Return a value that changes if it is reopened for a while and takes writes.

        The replication offset cannot show that: expiry and pings move it too.
        """
        info = self.info("all")
        if config_set := info.get("cmdstat_config|set"):
            return str(config_set["calls"] - config_set["failed_calls"])
        # Redis 6.2 does not count subcommands. Here a mere save breaks the seal too.
        return f"{info['rdb_last_save_time']}+{info['rdb_changes_since_last_save']}"

    @property
    def is_closed(self) -> bool:
        return self.setting(MIN_REPLICAS) == str(CLOSED) and self.setting(MAX_LAG) != "0"

    def close(self) -> None:
        """Make it reject all writes until it restarts.

        Raises:
            CheckFailed: it still takes writes.
        """
        with self.connect() as client:
            send(client, "CONFIG", "SET", MIN_REPLICAS, str(CLOSED))
            reply = error_reply(client, "DEL", f"redis-ha:probe:{token_hex(8)}")
        # A login that may only replicate cannot try a write, so the settings must suffice.
        if not reply.startswith(("NOREPLICAS", "NOPERM")) or not self.is_closed:
            raise CheckFailed(f"still takes writes with `{MIN_REPLICAS} {CLOSED}`", server=NAME)

    def save_settings(self) -> str:
        """Make it write its running settings to its file; return its error, if any."""
        with self.connect() as client:
            return error_reply(client, "CONFIG", "REWRITE")

    def reopen(self, min_replicas: int) -> None:
        """Revert `close`, unless a restart or an operator has already done that."""
        if self.setting(MIN_REPLICAS) == str(CLOSED):
            with self.connect() as client:
                send(client, "CONFIG", "SET", MIN_REPLICAS, str(min_replicas))


def error_reply(client: redis.Redis, *args: str) -> str:
    """Send a command and return the server's error, or an empty string if there is none."""
    try:
        send(client, *args)
    except redis.ResponseError as error:
        return server_reply(error) or ""
    return ""


def data_bytes(info: Info) -> int:
    """Return the memory that counts for `maxmemory`, without the replication backlog."""
    backlog = min(info.get("mem_replication_backlog", 0), info.get("repl_backlog_size", 0))
    return memory_counted(info) - int(backlog)
