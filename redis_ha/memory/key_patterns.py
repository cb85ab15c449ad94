"""Find the purpose of keys by their names."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from fnmatch import fnmatchcase, translate

CACHE, SESSIONS, LOCKS = "cache", "sessions", "locks"
OWN = "own"
"""The use of keys that redis-ha and its extension keep for themselves."""
ENTRIES, BY_ENTRY, BY_TAG = "entries", "tags by entry", "entries by tag"
BACKEND, FRONTEND = "backend", "frontend"
GENERATION = r"(?:[0-9a-f]{8}\.){0,3}"
"""What the extension `redis_sentinel` puts between the prefix and the name of a key."""
USER_PREFIX = r"(?:[\w.-]+:)?[\w.-]+:?"
"""What a login for PHP sessions puts before the names: for its user, and for its site."""
SITE_HMAC = re.compile(r"[0-9a-f]{8}_")
"""The prefix that the extension's printed settings give to all caches of a site."""


@dataclass(frozen=True)
class KeyPattern:
    """A kind of key that has well-known names.

    Args:
        name: the purpose in tables.
        kind: the kind of key in tables.
        pattern: a regular expression for the beginning of names. Its group is the prefix that an
            application has for all its keys.
        use: `CACHE`, `SESSIONS`, `LOCKS` or `OWN`, for rules; otherwise empty.
        is_index: a few of these keys may be larger than all others together.
    """

    name: str
    kind: str
    pattern: str
    use: str = ""
    is_index: bool = False


KEY_PATTERNS = (
    KeyPattern("TYPO3 cache", ENTRIES, rf"(.*?){GENERATION}identData:", CACHE),
    KeyPattern("TYPO3 cache", BY_ENTRY, rf"(.*?){GENERATION}identTags:", CACHE),
    KeyPattern("TYPO3 cache", BY_TAG, rf"(.*?){GENERATION}tagIdents:", CACHE, is_index=True),
    KeyPattern("TYPO3 sessions", BACKEND, r"(.*?)typo3_ses_BE_", SESSIONS),
    KeyPattern("TYPO3 sessions", FRONTEND, r"(.*?)typo3_ses_FE_", SESSIONS),
    KeyPattern("locks", "php-redis", r"()PHPREDIS_SESSION:.*_LOCK$", LOCKS),
    KeyPattern("PHP sessions", "php-redis", r"()PHPREDIS_SESSION:", SESSIONS),
    KeyPattern(
        "PHP sessions", "expiry", rf"({USER_PREFIX})?session-lock:<expiry>$", LOCKS, is_index=True
    ),
    KeyPattern("locks", "redis-ha", rf"({USER_PREFIX})?session-lock:", LOCKS),
    KeyPattern("PHP sessions", "redis-ha", r"()session:", SESSIONS),
    KeyPattern("PHP sessions", "redis-ha", rf"({USER_PREFIX})session:[\w,-]{{22,}}$", SESSIONS),
    KeyPattern("locks", "distributed-locks", r"()[0-9a-f]{40}:lock:(?:name|mutex):", LOCKS),
    KeyPattern("locks", "redis_sentinel", r"()lock:[0-9a-f]{40}(?::sites|:free)?$", LOCKS),
    KeyPattern("redis-ha", "writes of drills", r"()redis-ha:", OWN),
    KeyPattern("redis_sentinel", "records", r"().*redis-sentinel:", OWN),
    KeyPattern("redis-benchmark", "", r"()key:(?:__rand_int__|\d{12}$)|(?:my|counter:)[a-z]+$"),
)
"""The first match applies."""

_ANY_PATTERN = re.compile(
    "|".join(f"(?P<p{number}>{kind.pattern})" for number, kind in enumerate(KEY_PATTERNS)),
    re.DOTALL,
)
_BY_GROUP = {f"p{number}": kind for number, kind in enumerate(KEY_PATTERNS)}
_UNKNOWN = KeyPattern("", "", "")
OTHERS = "others"
MAX_PURPOSES = 100
"""The maximum number of purposes in a database; further keys are `OTHERS`."""
NAME_LENGTH = 40
_VARIABLE = re.compile(r"[0-9a-f]{8,}|\d+")
_SESSION = re.compile(
    r"(ses(?:sions?|sid|s|_[BF]E)(?:-locks?)?(?:\.cache|[:_.-])).+", re.IGNORECASE | re.DOTALL
)
"""The beginning of a name with a session id, in the styles of several frameworks."""
_RANDOM = re.compile(
    r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?=[a-z]*\d)[0-9a-z]{16,}", re.IGNORECASE
)
"""An id that may give access to something, like a token."""


@dataclass(frozen=True)
class Purpose:
    """The purpose of some keys in a database.

    Args:
        kind, use, is_index: as in `KeyPattern`.
        prefix: the application's prefix for all its keys.
    """

    database: int
    name: str
    kind: str = ""
    use: str = ""
    prefix: str = ""
    is_index: bool = False


Naming = Callable[[str], Purpose]
"""Returns the purpose of a key."""


@dataclass(frozen=True)
class NamedPattern:
    """A purpose from the inventory.

    Args:
        database: a glob for the number of the database.
        key: a glob for the name of the key.
    """

    name: str
    database: str
    key: str

    @classmethod
    def read(cls, text: str) -> NamedPattern:
        """Parse the form of the inventory: `carts = 0/cart:*`."""
        name, _, globs = text.partition("=")
        database, _, key = globs.strip().partition("/")
        return cls(name.strip(), database, key or "*")


def naming_for(database: int, named: Iterable[NamedPattern] = ()) -> Naming:
    """Return the function that finds the purpose of a database's keys."""
    own = [
        (re.compile(translate(pattern.key)), pattern.name)
        for pattern in named
        if fnmatchcase(str(database), pattern.database)
    ]
    purposes: dict[tuple[str, str, str], Purpose] = {}

    def purpose_of(key: str) -> Purpose:
        match = _ANY_PATTERN.match(key)
        kind = _BY_GROUP[match.lastgroup or ""] if match else _UNKNOWN
        prefix = (match[match.lastindex + 1] or "") if match and match.lastindex else ""
        name = next((name for pattern, name in own if pattern.match(key)), "")
        if not name and kind.use == CACHE:
            name = prefix.rstrip("-_:.")  # the prefix is the cache's name
            name = f"{kind.name} {name}" if SITE_HMAC.match(prefix) else name
        name = name or kind.name or general_name(key)
        if (name, kind.kind, prefix) not in purposes and len(purposes) >= MAX_PURPOSES:
            name, kind, prefix = OTHERS, _UNKNOWN, ""
        if (name, kind.kind, prefix) not in purposes:
            purposes[name, kind.kind, prefix] = Purpose(
                database, as_text(name), kind.kind, kind.use, as_text(prefix), kind.is_index
            )
        return purposes[name, kind.kind, prefix]

    return purpose_of


def as_text(name: str) -> str:
    r"""Return a name from a server for a record. Bytes that are not UTF-8 become `\xff`."""
    return name.encode(errors="surrogateescape").decode(errors="backslashreplace")


def without_ids(key: str) -> str:
    """Return the name of a key without session ids and tokens, which would allow a login."""
    match = _ANY_PATTERN.match(key)
    if match and _BY_GROUP[match.lastgroup or ""].use == CACHE:
        return key
    return _RANDOM.sub("*", _SESSION.sub(r"\1*", key))


def general_name(key: str) -> str:
    """Return the name up to the first colon, without numbers, which similar keys share."""
    head, colon, _ = key.partition(":")
    head = _RANDOM.sub("*", _SESSION.sub(r"\1*", head))
    return f"{_VARIABLE.sub('*', head)[:NAME_LENGTH]}{colon}{'*' if colon else ''}"
