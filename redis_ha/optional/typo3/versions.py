"""The caches of each TYPO3 version, and the options of its Redis backends with their types.

They come from the classes of 12.4.45, 13.4.22 and 14.3.0. The session `typo3` compares them.
"""

from collections.abc import Mapping
from dataclasses import dataclass

Kind = type[int] | type[bool] | type[str]

LIFETIMES: Mapping[str, int | None] = {
    "hash": None,
    "pages": None,
    "rootline": 2_592_000,
    "imagesizes": 0,
    "l10n": 0,
    "assets": 0,
    "extbase": 0,
    "database_schema": None,
}
"""The caches that can move to Redis, with the `defaultLifetime` of TYPO3 core, which new options
would drop. Their order sets their databases: add new ones at the end."""
FIXED: Mapping[str, str] = {
    "core": "it contains PHP code, which must be a file",
    "di": "it contains PHP code, which must be a file",
    "fluid_template": "it contains PHP code, which must be a file",
    "typoscript": "it contains PHP code, which must be a file",
    "runtime": "it exists for one request only",
    "ratelimiter": "an evicted entry would allow more login attempts",
}
"""The caches that cannot move to Redis, with the reason."""
OLD_PREFIX = "cache_"
"""The prefix of cache names in TYPO3 9 and older."""
OLDEST_CACHES = tuple(
    f"{OLD_PREFIX}{name}"
    for name in (
        *("assets", "core", "hash", "imagesizes", "l10n"),
        *("pages", "pagesection", "phpcode", "rootline", "runtime"),
    )
)
OLD_CACHES = (
    *OLDEST_CACHES,
    *("extbase_datamapfactory_datamap", "extbase_object", "extbase_reflection", "pagesection"),
    *("extbase_typo3dbbackend_queries", "extbase_typo3dbbackend_tablecolumns"),
)
"""Caches that only versions before 12.4 have."""
OPTIONS: Mapping[str, Kind] = {
    "hostname": str,
    "port": int,
    "database": int,
    "password": str,
    "persistentConnection": bool,
    "connectionTimeout": int,
    "compression": bool,
    "compressionLevel": int,
    "defaultLifetime": int,
}
"""The options of caches in all versions, with the type that all versions accept."""
LIMITS: Mapping[str, tuple[int, int | None]] = {
    "database": (0, None),
    "connectionTimeout": (0, None),
    "compressionLevel": (-1, 9),
    "defaultLifetime": (0, None),
}
"""The lowest and the highest value of numeric options; TYPO3 refuses others."""
SESSION_OPTIONS: Mapping[str, Kind] = {
    "hostname": str,
    "port": int,
    "database": int,
    "password": str,
}
PREFIX: Mapping[str, Kind] = {"keyPrefix": str}
USER: Mapping[str, Kind] = {"username": str}
LOCK_OPTIONS = (
    "hostname",
    "port",
    "database",
    "username",
    "password",
    "ttl",
    "priority",
    "connectionTimeout",
    "persistentConnection",
    "gracefulDegradation",
    "fallbackStrategy",
    "disabled",
)
"""The options of b13/distributed-locks."""


@dataclass(frozen=True)
class Typo3Version:
    """A version of TYPO3.

    Args:
        caches: the recommended caches for Redis.
        more: the options of caches and sessions besides `OPTIONS` and `SESSION_OPTIONS`.
        lenient: options of caches that accept other types as well.
        absent: caches of other versions that it does not have.
        packages: the supported extensions, by their names on the command line.
        is_secure: it gets free security fixes.
    """

    name: str
    caches: tuple[str, ...]
    more: Mapping[str, Kind]
    lenient: tuple[str, ...]
    absent: tuple[str, ...]
    packages: tuple[str, ...]
    is_secure: bool = True

    @property
    def unused_caches(self) -> tuple[str, ...]:
        """Return caches that only other versions have. Settings may still contain them."""
        return (*OLD_CACHES, *self.absent)

    @property
    def movable(self) -> tuple[str, ...]:
        """Return the caches that can move to Redis."""
        return tuple(name for name in LIFETIMES if name not in self.absent)

    @property
    def options(self) -> Mapping[str, Kind]:
        """Return the options of caches."""
        return {**OPTIONS, **self.more}

    @property
    def session_options(self) -> Mapping[str, Kind]:
        """Return the options that the session backend supports."""
        return {**SESSION_OPTIONS, **self.more}

    @property
    def has_user(self) -> bool:
        """Return True if the user has its own option. Older versions put it in the password."""
        return "username" in self.more


PAGES = ("hash", "pages", "rootline")
LOCKS, GRACEFUL = "distributed-locks", "graceful-cache"
LOOSE = ("port", "persistentConnection")
VERSIONS = {
    version.name: version
    for version in (
        Typo3Version("12.4", (*PAGES, "imagesizes"), {}, LOOSE, (), (LOCKS, GRACEFUL), False),
        Typo3Version("13.4", PAGES, PREFIX, LOOSE[1:], ("imagesizes",), (LOCKS,)),
        Typo3Version("14.3", PAGES, {**PREFIX, **USER}, (), ("imagesizes",), (LOCKS,)),
    )
}
