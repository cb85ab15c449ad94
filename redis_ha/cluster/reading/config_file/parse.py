"""Parse the configuration of Redis and Sentinel into normalized settings."""

import re
import shlex
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache, reduce

from redis_ha.cluster.reading.acl_rules import is_selector, selector_rules, split_rules
from redis_ha.guard.view import BLOCKED_USER
from redis_ha.nodes.accounts import hashed
from redis_ha.text import parse_size

Key = tuple[str, ...]
Values = tuple[tuple[str, ...], ...]

LEARNED = frozenset(
    ("sentinel", word)
    for word in (
        "myid",
        "current-epoch",
        "config-epoch",
        "leader-epoch",
        "known-replica",
        "known-slave",
        "known-sentinel",
    )
)
"""The state that Sentinel writes to its file. It must neither be lost nor copied."""

USER = "user"
DEFAULT_USER = (USER, "default")

MANAGED = "# Managed by redis-ha"
"""Starts a line in every rendered file."""
PARTIAL = "# Adopted by redis-ha"
"""Starts the rendered settings of an adopted server. They are only a part of its file."""
INVENTORY = "# Directives of the inventory: "
"""Starts the list of these directives, so that one dropped from the inventory can be removed."""
TEMPLATE = "# Checksums of the template's optional lines: "
"""Starts a list of these, so that a line dropped from the template can be removed."""
MASTER = "# Master of the inventory: "
"""Starts the name of our master in a Sentinel's file. Releases up to 0.5.0 did not write it."""
FORMER_NAME = "# Former name of that master: "
"""Starts a name whose settings are removed from a Sentinel's file. It counts only in the newly
rendered text, because another set may take the name later."""
UNKNOWN = "# ??? "
"""A rewrite puts this before a directive that the server ignores, such as an obsolete one."""
LIMITS = ("client-output-buffer-limit",)
KINDS = {"slave": "replica"}
"""Other names of client classes."""
SAVE = ("save",)
LETTERS = ("notify-keyspace-events",)
IMPLICIT = frozenset(["sanitize-payload", "skip-sanitize-payload", "alldbs"])
"""Rules that a server adds by itself; Valkey 9.1.0 adds `alldbs`."""
SAME_RULES = {"allkeys": "~*", "allchannels": "&*", "allcommands": "+@all"}
NO_RULES = IMPLICIT | {
    *("reset", "off", "resetpass", "resetkeys", "resetchannels", "clearselectors"),
    *("nocommands", "-@all"),
}
"""Rules that every new user has. ACL LIST prints some of them."""

NAMES = {
    # before Redis 5, and still in files of operators
    "min-slaves-to-write": "min-replicas-to-write",
    "min-slaves-max-lag": "min-replicas-max-lag",
    "slave-priority": "replica-priority",
    "slave-announce-ip": "replica-announce-ip",
    "slave-read-only": "replica-read-only",
    "slaveof": "replicaof",
    "slave-serve-stale-data": "replica-serve-stale-data",
    "slave-lazy-flush": "replica-lazy-flush",
    "slave-ignore-maxmemory": "replica-ignore-maxmemory",
    "slave-announce-port": "replica-announce-port",
    "repl-ping-slave-period": "repl-ping-replica-period",
    "cluster-slave-validity-factor": "cluster-replica-validity-factor",
    "cluster-slave-no-failover": "cluster-replica-no-failover",
    # before Redis 7
    "lua-time-limit": "busy-reply-threshold",
    "hash-max-ziplist-entries": "hash-max-listpack-entries",
    "hash-max-ziplist-value": "hash-max-listpack-value",
    "list-max-ziplist-size": "list-max-listpack-size",
    "zset-max-ziplist-entries": "zset-max-listpack-entries",
    "zset-max-ziplist-value": "zset-max-listpack-value",
    # since Valkey 8.1, which accepts the earlier names as well
    "commandlog-execution-slower-than": "slowlog-log-slower-than",
    "commandlog-slow-execution-max-len": "slowlog-max-len",
    # since Valkey 8, which uses them in a rewrite
    "primaryauth": "masterauth",
    "primaryuser": "masteruser",
}
"""Other names of settings, each with the name that this project writes."""

SENTINEL_NAMES = {
    # since Valkey 8
    "primary-reboot-down-after-period": "master-reboot-down-after-period",
}
"""The same for the second word of Sentinel settings."""

OF_A_MASTER = (LEARNED - {("sentinel", "myid"), ("sentinel", "current-epoch")}) | {
    ("sentinel", word)
    for word in (
        "monitor",
        "auth-pass",
        "auth-user",
        "down-after-milliseconds",
        "failover-timeout",
        "parallel-syncs",
        "notification-script",
        "client-reconfig-script",
        "rename-command",
        "master-reboot-down-after-period",
    )
}
"""Settings of Sentinel with the name of a master as their third word."""
MONITOR = ("sentinel", "monitor")
_PLAIN_LINE = re.compile(r"[ !#-&(-\[\]-~]*")
"""Printable ASCII without quotes and backslashes."""
_BYTES = re.compile(r"(?:\\x[0-9a-f]{2})+")
"""A rewrite escapes letters outside ASCII."""


@lru_cache(maxsize=64)  # one `provision` compares each file many times
def parse_config(text: str) -> Mapping[Key, Values]:
    """Return every setting with its normalized values, one for each line."""
    config: dict[Key, Values] = {}
    for line in text.splitlines():
        for key, values in _parse_line(line):
            config[key] = (*config.get(key, ()), values)
    if SAVE in config:
        config[SAVE] = (reduce(_add_save_points, config[SAVE]),)
    return config


def _add_save_points(points: tuple[str, ...], more: tuple[str, ...]) -> tuple[str, ...]:
    """Return the value of `save` after one more line: lines add up, and `""` removes all."""
    return (*filter(None, points), *more) if any(more) else more


def comments(text: str, prefix: str) -> list[str]:
    """Return the rest of each line that starts with a prefix."""
    return [line.removeprefix(prefix) for line in text.splitlines() if line.startswith(prefix)]


def from_inventory(text: str) -> frozenset[str]:
    """Return the directives of a rendered file that come from its inventory."""
    lists = comments(text, INVENTORY)
    return frozenset(NAMES.get(name, name) for names in lists for name in names.split(", "))


def master_names(text: str) -> list[str]:
    """Return the names of the masters in the file of a Sentinel."""
    return [key[2] for key in parse_config(text) if key[:2] == MONITOR and key[2:]]


def has_tls(text: str) -> bool:
    """Return True if a server with this configuration accepts TLS."""
    return parse_config(text).get(("tls-port",), (("0",),))[-1] != ("0",)


def read_values(settings: Mapping[str, str], key: Key) -> str | None:
    """Return a runtime setting of a Redis in the form of `parse_config`, None if it has none.

    Args:
        settings: the reply to CONFIG GET.
    """
    value = settings.get(key[0])
    if value is None or key[:1] not in (LIMITS, LETTERS):
        return value
    values = parse_config(f"{key[0]} {value}").get(key)
    return " ".join(values[-1]) if values else None


def as_config_set(settings: Iterable[tuple[Key, Values]]) -> dict[str, str]:
    """Return the arguments of CONFIG SET by name; it takes all buffer limits as one value."""
    by_name: dict[str, str] = {}
    for key, values in settings:
        value = " ".join((*key[1:], *values[-1]))
        by_name[key[0]] = f"{by_name[key[0]]} {value}" if key[0] in by_name else value
    return by_name


def user_rules(args: Iterable[str]) -> frozenset[str]:
    """Return the rules of an ACL user in the form of ACL LIST, without the default rules."""
    return frozenset(map(_normalize_rule, split_rules(args))) - NO_RULES


def _normalize_rule(rule: str) -> str:
    if is_selector(rule):
        return f"({' '.join(sorted(user_rules(selector_rules(rule))))})"
    return hashed(rule[1:]) if rule.startswith(">") else SAME_RULES.get(rule, rule)


def read_line(line: str) -> Key | None:
    """Return the first setting of a line, None for a comment or an empty line."""
    return next((key for key, _ in _parse_line(line)), None)


def _split_words(line: str) -> list[str]:
    if _PLAIN_LINE.fullmatch(line):  # shlex is slow, and the lines of users are long
        return line.split()
    try:
        return [_BYTES.sub(_unescape, word) for word in shlex.split(line)]
    except ValueError:  # an open quote: the file is damaged, and differs
        return line.split()


def _unescape(match: re.Match[str]) -> str:
    return bytes.fromhex(match[0].replace("\\x", "")).decode(errors="replace")


@lru_cache(maxsize=2048)  # the files of a set have most lines in common
def _parse_line(line: str) -> Sequence[tuple[Key, tuple[str, ...]]]:
    """Return the settings of a line; buffer limits may have several, one for each client class."""
    stripped = line.strip()
    if not stripped or stripped.startswith("#"):
        return []
    words = _split_words(stripped)
    name = words[0].lower()
    key: Key = (NAMES.get(name, name),)
    if key == ("masterauth",) and words[1:] == [BLOCKED_USER]:  # a held server that has no password
        return []
    if key == LIMITS and len(words) > 1:
        return [_buffer_limit(words[at : at + 4]) for at in range(1, len(words), 4)]
    if key == ("sentinel",):
        key = (*key, *(SENTINEL_NAMES.get(word.lower(), word.lower()) for word in words[1:2]))
        if key in OF_A_MASTER:
            key = (*key, *words[2:3])
    elif key == (USER,):
        key = (*key, *words[1:2])
    return [(key, tuple(_normalize(word, key) for word in words[len(key) :]))]


def _buffer_limit(words: list[str]) -> tuple[Key, tuple[str, ...]]:
    kind = words[0].lower()
    return (*LIMITS, KINDS.get(kind, kind)), tuple(map(_normalize, words[1:]))


def _normalize(word: str, key: Key = ()) -> str:
    if key == LETTERS:  # letters in any order
        return "".join(sorted(word))
    size = parse_size(word) if word[-1:].isalpha() else None  # a plain number may be octal
    return word if size is None else str(size)
