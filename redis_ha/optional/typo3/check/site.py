"""The Redis settings of a TYPO3 site, as its own PHP reports them, without passwords."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import PurePosixPath
from typing import Any
from urllib.parse import unquote

from redis_ha.errors import RedisHaError
from redis_ha.optional.typo3.versions import OLDEST_CACHES, VERSIONS, Typo3Version
from redis_ha.text import shorten

SSH_SCHEME = "ssh://"
SSH_FORM = f"{SSH_SCHEME}[USER@]HOST[:PORT]/PATH"
SSH_ADDRESS = re.compile(
    rf"{SSH_SCHEME}(?:(?P<user>[^@:/]+)(?P<password>:[^@/]*)?@)?"
    r"(?P<host>\[[0-9A-Fa-f:.]+\]|[^-@:/\[\]\s][^@:/\[\]\s]*)(?::(?P<port>\d{1,5}))?(?P<folder>/.*)"
)
"""The host must not start with a dash: OpenSSH would read it as an option."""


@dataclass(frozen=True)
class SshLocation:
    """A folder on another machine.

    Args:
        host: an address, or a host of the user's SSH configuration.
        user: empty to use the SSH configuration.
        port: None to use the SSH configuration.
    """

    host: str
    folder: str
    user: str = ""
    port: int | None = None

    def __str__(self) -> str:
        user = f"{self.user}@" if self.user else ""
        return f"{user}{self.host}{f':{self.port}' if self.port else ''}"


def read_location(address: str) -> SshLocation:
    """Return the machine and the folder of an address.

    Raises:
        RedisHaError: the address is not valid, or contains a password.
    """
    match = SSH_ADDRESS.fullmatch(address)
    if match and match["password"]:
        raise RedisHaError(f"{SSH_SCHEME}: passwords are not allowed here; use an SSH key")
    if not match or "%00" in address or int(match["port"] or 1) not in range(1, 65536):
        raise RedisHaError(f"{shorten(address)}: not an address such as {SSH_FORM}")
    port = int(match["port"]) if match["port"] else None
    host = match["host"].strip("[]")
    return SshLocation(host, unquote(match["folder"]), unquote(match["user"] or ""), port)


DEFAULT_HOST = "127.0.0.1"
DEFAULT_PORT = 6379
NO_PORT = (0, -1)
"""Ports with which the address is a socket."""
SESSION_KEY_PREFIX = "typo3_ses_"
"""The keys of sessions start with this, after the configured prefix."""


class Origin(StrEnum):
    """The origin of a backend class: TYPO3 core, a subclass, `redis_sentinel`, or another one."""

    CORE = "core"
    EXTENDS = "extends"
    EXTENSION = "extension"
    OTHER = "other"
    UNKNOWN = "unknown"


class TrialStage(StrEnum):
    """The step at which a test with the site's PHP fails."""

    EXTENSION = "extension"
    SENTINELS = "sentinels"
    CONNECT = "connect"
    PASSWORD = "password"  # noqa: S105 - the step, not a password
    CLUSTER = "cluster"
    DATABASE = "database"
    RIGHTS = "rights"
    WRITE = "write"
    TYPO3 = "typo3"


CAUSES = {
    TrialStage.SENTINELS: ("sentinels",),
    TrialStage.CONNECT: ("hostname", "port"),
    TrialStage.PASSWORD: ("password", "username"),
    TrialStage.CLUSTER: ("hostname",),
    TrialStage.DATABASE: ("database",),
    TrialStage.RIGHTS: ("username", "password"),
    TrialStage.WRITE: ("hostname",),
}
"""The options that can cause a failure at each stage, the most likely one first."""


@dataclass(frozen=True)
class Failure:
    """An error of a cache, of the sessions or of locks when they use Redis.

    Args:
        why: the message of PHP, Redis or TYPO3.
        tolerant: TYPO3 continues without Redis.
    """

    stage: TrialStage
    why: str
    tolerant: bool = False

    @property
    def causes(self) -> tuple[str, ...]:
        """Return the options that can cause it, none if the server is not at fault."""
        return CAUSES.get(self.stage, ())


@dataclass(frozen=True)
class Value:
    """The value of an option.

    Args:
        kind: its PHP type.
        shown: the value; None if it is secret.
        variables: the missing environment variables that it depends on.
    """

    kind: str
    is_empty: bool = False
    shown: Any = None
    variables: tuple[str, ...] = ()

    def __str__(self) -> str:
        if self.variables:
            return f"from {', '.join(self.variables)}"
        return self.kind if self.shown is None else repr(self.shown)


@dataclass(frozen=True)
class RedisUse:
    """A cache, sessions (backend or frontend), or locks that a site has in Redis.

    Args:
        name: the name in the settings.
        frontend: the class that a cache uses besides its backend.
        misplaced: options beside the table `options`, where TYPO3 ignores them.
        is_direct: it connects to the configured address, instead of asking Sentinel for the master.
        keys: the start of its keys, after the configured prefix.
        server: the ID of the server, which may have several addresses; empty if it is unknown.
        lost_groups: the groups that a cache has by default, but not in the settings.
    """

    name: str
    options: Mapping[str, Value]
    backend: str = ""
    origin: Origin = Origin.CORE
    frontend: str = ""
    misplaced: tuple[str, ...] = ()
    is_direct: bool = True
    failure: Failure | None = None
    keys: str = ""
    server: str = ""
    lost_groups: tuple[str, ...] = ()

    @property
    def is_core(self) -> bool:
        """Return True if its class belongs to TYPO3 core."""
        return self.origin is Origin.CORE

    @property
    def is_like_core(self) -> bool:
        """Return True if its class is or extends one of TYPO3 core."""
        return self.origin in {Origin.CORE, Origin.EXTENDS}

    @property
    def is_of_extension(self) -> bool:
        """Return True if its class belongs to the extension `redis_sentinel`."""
        return self.origin is Origin.EXTENSION

    @property
    def address(self) -> str | None:
        """Return the address of its server; None if Sentinel is used without an address."""
        host, port = self._shown("hostname"), self._shown("port")
        if host is None and not self.is_direct:
            return None
        host, port = host or DEFAULT_HOST, DEFAULT_PORT if port is None else port
        return str(host) if port in NO_PORT else f"{host}:{port}"

    @property
    def database(self) -> int | None:
        """Return its database, None if it is not set."""
        value = self.options.get("database")
        return int(value.shown) if value and str(value.shown).isdigit() else None

    @property
    def place(self) -> tuple[str | None, int]:
        """Return the server and the database of its keys."""
        return self.server or self.address, self.database or 0

    @property
    def prefix(self) -> str:
        """Return the configured prefix of its keys."""
        return str(self._shown("keyPrefix") or "")

    def _shown(self, name: str) -> Any:
        value = self.options.get(name)
        return value.shown if value else None

    def depends_on(self, *options: str) -> bool:
        """Return True if one of these options needs a missing environment variable."""
        return any(self.options[name].variables for name in options if name in self.options)


@dataclass(frozen=True)
class NamedServer:
    """The state of a Redis in the site's settings.

    Args:
        trouble: the error if it does not report its state.
        direct: whether the address belongs to the server and not to a proxy; None if unknown.
    """

    trouble: str = ""
    id: str = ""
    policy: str = ""
    maxmemory: int = 0
    used_memory: int = 0
    has_expiring_keys: bool = False
    role: str = ""
    replicas: int = 0
    direct: bool | None = None


@dataclass(frozen=True)
class Garbage:
    """The scheduler tasks for the garbage collection of caches and sessions.

    Args:
        trouble: the error if they cannot be read.
        ago_s: the seconds since the last run, by backend class or command; None if there is no
            task, infinite if it has never run.
        lacks_scheduler: the error is that the database has no scheduler table.
    """

    trouble: str = ""
    ago_s: Mapping[str, float | None] = field(default_factory=dict)
    lacks_scheduler: bool = False


@dataclass(frozen=True)
class Fallback:
    """The note that the printed settings leave when a process works without Redis."""

    path: str
    cause: str
    age_s: int

    @property
    def is_of_command(self) -> bool:
        """Return True if the command line has written it, and not a web server."""
        return PurePosixPath(self.path).name.startswith("redis-fallback-command")


@dataclass(frozen=True)
class OtherSite:
    """An installation with another SQL database, and the parts whose keys it uses too."""

    folder: str
    parts: tuple[str, ...]
    age_s: int


@dataclass(frozen=True)
class Variables:
    """The missing environment variables of a site's settings.

    Args:
        missing: the names of all.
        names_redis: whether the settings contain Redis, even if it is not used.
        has_printed_settings: whether the site has a file that `typo3.settings` has printed.
        unrelated: the missing ones that do not decide whether the site uses that file.
    """

    missing: tuple[str, ...] = ()
    names_redis: bool = False
    has_printed_settings: bool = False
    unrelated: tuple[str, ...] = ()


@dataclass(frozen=True)
class Site:
    """The settings of a site.

    Args:
        typo3: the version, None if unknown.
        modes: the permissions of files with passwords, by name.
        unread: files of extensions that may set Redis, and that the check cannot run.
        web_servers: how many have used the extension in the last minutes; None if unknown.
        install_tool_address: the Redis with the sessions of the Install Tool, if there is one.
    """

    typo3: str | None
    socket_timeout_s: int
    caches: tuple[RedisUse, ...]
    sessions: tuple[RedisUse, ...]
    locks: tuple[RedisUse, ...]
    servers: Mapping[str, NamedServer]
    garbage: Garbage
    modes: Mapping[str, int]
    variables: Variables = Variables()
    has_apcu: bool = True
    unread: tuple[str, ...] = ()
    fallbacks: tuple[Fallback, ...] = ()
    other_sites: tuple[OtherSite, ...] = ()
    web_servers: int | None = None
    ignores_local_settings: bool = False
    install_tool_address: str | None = None

    @property
    def version(self) -> Typo3Version | None:
        """Return its version of TYPO3, None if it is not supported."""
        return VERSIONS.get(".".join((self.typo3 or "").split(".")[:2]))

    @property
    def parts(self) -> Iterator[RedisUse]:
        """Yield all caches, sessions and locks in Redis."""
        yield from (*self.caches, *self.sessions, *self.locks)

    @property
    def used_caches(self) -> tuple[RedisUse, ...]:
        """Return the caches that its version of TYPO3 has."""
        unused = self.version.unused_caches if self.version else OLDEST_CACHES
        return tuple(cache for cache in self.caches if cache.name not in unused)


def read_site(report: Mapping[str, Any]) -> Site:
    """Return a site from the report of its PHP."""
    variables = report.get("variables", {})
    return Site(
        typo3=report["typo3"],
        socket_timeout_s=report["socket_timeout_s"],
        caches=_redis_uses(report["caches"], "{}"),
        sessions=_redis_uses(report["sessions"], "sessions {}", SESSION_KEY_PREFIX),
        locks=_redis_uses(report["locks"], "locks"),
        servers={
            address: NamedServer(**{key: value for key, value in info.items() if value is not None})
            for address, info in report.get("servers", {}).items()
        },
        garbage=_garbage_tasks(report.get("garbage", {"trouble": "not asked"})),
        modes=report.get("modes", {}),
        variables=Variables(
            tuple(variables.get("missing", {}).values()),
            variables.get("redis", False),
            variables.get("printed", False),
            tuple(variables.get("unrelated", {}).values()),
        ),
        has_apcu=report.get("apcu", True),
        unread=tuple(report.get("unread", {}).values()),
        fallbacks=tuple(Fallback(**note) for note in report.get("fallbacks", {}).values()),
        other_sites=tuple(
            OtherSite(other["folder"], tuple(other["parts"].values()), other["age_s"])
            for other in report.get("other_sites", {}).values()
        ),
        web_servers=report.get("web_servers"),
        ignores_local_settings=report.get("ignores_local_settings", False),
        install_tool_address=report.get("install_tool_address"),
    )


def _redis_uses(report: Mapping[str, Any], name: str, keys: str = "") -> tuple[RedisUse, ...]:
    return tuple(
        RedisUse(
            name=name.format(key),
            options=_option_values(part["options"]),
            backend=part["backend"],
            origin=Origin(part["origin"]),
            frontend=part["frontend"],
            misplaced=tuple(part["misplaced"].values()),
            is_direct=part["direct"],
            failure=_failure(part),
            keys=keys,
            server=part.get("server", ""),
            lost_groups=tuple(part.get("lost_groups", {}).values()),
        )
        for key, part in report.items()
    )


def _failure(part: Mapping[str, Any]) -> Failure | None:
    failure = part.get("failure")
    return failure and Failure(TrialStage(failure["stage"]), failure["why"], part["tolerant"])


def _option_values(report: Mapping[str, Any]) -> dict[str, Value]:
    return {
        name: Value(
            value["kind"], value["empty"], value.get("value"), tuple(value["variables"].values())
        )
        for name, value in report.items()
    }


def _garbage_tasks(report: Mapping[str, Any]) -> Garbage:
    if "trouble" in report:
        return Garbage(report["trouble"], lacks_scheduler=report.get("lacks_scheduler", False))
    now = report["now"]
    return Garbage(
        ago_s={
            backend: None if last_s is None else now - last_s if last_s else float("inf")
            for backend, last_s in report["ran"].items()
        }
    )
