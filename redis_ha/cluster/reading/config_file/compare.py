"""Compare a rendered configuration with the file that a server has rewritten."""

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from hashlib import sha256

from redis_ha.cluster.reading.config_file.parse import (
    DEFAULT_USER,
    FORMER_NAME,
    IMPLICIT,
    LEARNED,
    LIMITS,
    MANAGED,
    MONITOR,
    OF_A_MASTER,
    PARTIAL,
    TEMPLATE,
    USER,
    Key,
    Values,
    comments,
    from_inventory,
    master_names,
    parse_config,
    user_rules,
)
from redis_ha.nodes.accounts import hashed
from redis_ha.secrets import MASK

OF_DRILL = frozenset({"key-load-delay", "loading-process-events-interval-bytes"})
APPENDFSYNC = ("appendfsync",)
WRITTEN = frozenset(
    [
        DEFAULT_USER,
        ("latency-tracking-info-percentiles",),
        ("supervised",),
        ("pidfile",),
        ("replica-priority",),
        ("replicaof",),
        ("masteruser",),
        APPENDFSYNC,
        *((name,) for name in OF_DRILL),
    ]
)
"""Settings that a rewrite adds: the password as an ACL user, a default, options of the command
line, what the guard sets after each start, and settings of the drill `crash`."""
OPTIONAL_LINES = {
    "redis": """
        protected-mode yes
        daemonize no
        logfile ""
        repl-diskless-sync yes
        repl-diskless-sync-delay 0
        save ""
        lazyfree-lazy-user-flush yes
    """,
    "sentinel": """
        protected-mode yes
        daemonize no
        logfile ""
        sentinel resolve-hostnames no
        sentinel announce-hostnames no
        sentinel deny-scripts-reconfig yes
    """,
}
"""The optional lines of a file without that list. Installed files rely on these values."""
NEVER_DROPPED = frozenset({"loadmodule", "aclfile", "include", USER})
"""Directives that stay if a template drops them, because data or logins may depend on them."""
SOMETIMES = frozenset(
    [
        ("sentinel", "notification-script"),
        ("sentinel", "client-reconfig-script"),
    ]
)
"""Settings that only some inventories have."""
LIMIT_DEFAULTS = {
    "normal": ("0", "0", "0"),
    "replica": (f"{256 << 20}", f"{64 << 20}", "60"),
    "pubsub": (f"{32 << 20}", f"{8 << 20}", "60"),
}
"""By client class (config.c). A rewrite may add them."""
ALL_RIGHTS = ("on", "~*", "&*", "+@all")
"""The rules that a rewrite adds for the user `default`, besides its password."""

SENTINEL_DEFAULTS = {
    "down-after-milliseconds": "30000",
    "failover-timeout": "180000",
    "parallel-syncs": "1",
    "master-reboot-down-after-period": "0",
    "resolve-hostnames": "no",
    "announce-hostnames": "no",
    "deny-scripts-reconfig": "yes",
}
"""Sentinel omits these settings from a rewrite at these values (sentinel.c)."""

REDIS_DEFAULTS = {
    "databases": "16",
    "min-replicas-to-write": "0",
    "min-replicas-max-lag": "10",
    "maxmemory": "0",
    "maxmemory-policy": "noeviction",
    "maxclients": "10000",
    "appendonly": "no",
    "appendfsync": "everysec",
    "save": "3600 1 300 100 60 10000",
    "dbfilename": "dump.rdb",
    "appenddirname": "appendonlydir",
    "appendfilename": "appendonly.aof",
}
"""The settings of Redis that `adopt` writes to an inventory, with their defaults (config.c)."""

TLS_DEFAULTS = {"tls-port": "0", "tls-replication": "no", "tls-auth-clients": "yes"}
"""A server keeps the lines of these settings after TLS was turned off (config.c)."""
TLS_DIRECTIVES = (*TLS_DEFAULTS, "tls-cert-file", "tls-key-file", "tls-ca-cert-file")
"""The directives that turn TLS on, besides `port`."""
PASSWORD = re.compile(r"pass$|^masterauth$")
"""Settings with a password as value."""
SECRET = re.compile(r"pass|auth|user|key|loadmodule|rename-command")
"""Settings whose value is not shown. A module may take a secret as an argument."""


@dataclass(frozen=True)
class SettingDiff:
    """A setting with another value than expected; None stands for "not set"."""

    key: Key
    expected: Values | None
    current: Values | None

    def __str__(self) -> str:
        if self.key[0] == USER:
            return f"{' '.join(self.key)}: {_user_difference(self.expected, self.current)}"
        current, expected = (
            show_value(self.key, values) for values in (self.current, self.expected)
        )
        return f"{' '.join(self.key)}: {current} instead of {expected}"


def checksums(config: Mapping[Key, Values]) -> set[str]:
    """Return a checksum for each line, which stays the same when a server rewrites it."""
    lines = (
        (*key, *(sorted(user_rules(words)) if key[0] == USER else words))
        for key, values in config.items()
        for words in values
    )
    return {sha256(" ".join(words).encode()).hexdigest()[:8] for words in lines}


def template_checksums(text: str) -> set[str]:
    """Return the checksums of the optional lines that a file got from its template."""
    if lists := comments(text, TEMPLATE):
        return {*" ".join(lists).split()}
    return checksums(parse_config(OPTIONAL_LINES["sentinel" if master_names(text) else "redis"]))


def dropped_from_template(expected: str, current: str) -> set[Key]:
    """Return the settings that have lost a line in the template, and are still as it wrote them."""
    new, written = parse_config(expected), template_checksums(current)
    if written == template_checksums(expected):
        return set()
    return {
        key
        for key, values in parse_config(current).items()
        if len(values) > len(new.get(key, ())) and checksums({key: values}) <= written
    }


def setting_differences(expected: str, current: str) -> list[SettingDiff]:
    """Return the settings of `current` that differ from `expected`, sorted by key."""
    new, old = parse_config(expected), parse_config(current)
    if expected.startswith(PARTIAL):
        old = _in_effect(old, new)
    ignored = unmanaged(expected, current) | (WRITTEN - ({DEFAULT_USER, APPENDFSYNC} & new.keys()))
    ignored -= {(name,) for name in OF_DRILL & (from_inventory(expected) | from_inventory(current))}
    if DEFAULT_USER in new and any(key[:2] == MONITOR for key in new):
        # The user's line wins: a Sentinel keeps writing the `requirepass` that it started with.
        ignored |= {("requirepass",)}
    return [
        SettingDiff(key, new.get(key), old.get(key))
        for key in sorted({*new, *old})
        if key[:2] not in LEARNED and key not in ignored
        if not _same_value(key, new.get(key), old.get(key))
    ]


def _in_effect(config: Mapping[Key, Values], keys: Collection[Key]) -> dict[Key, Values]:
    """Return some settings as a server reads them: the last line wins, or else the default."""
    defaults: dict[Key, Values] = {
        (name,): (tuple(value.split()),) for name, value in REDIS_DEFAULTS.items()
    }
    return {key: values[-1:] for key, values in {**defaults, **config}.items() if key in keys}


def differences_beside_users(expected: str, current: str) -> list[SettingDiff]:
    """Return the differences of two files, except ACL users, which change without a restart.

    The line of `default` counts, not `requirepass`.
    """
    login = {("requirepass",)} if DEFAULT_USER in parse_config(expected) else set()
    return [
        difference
        for difference in setting_differences(expected, current)
        if difference.key[0] != USER and difference.key not in login
    ]


def unmanaged(expected: str, current: str) -> frozenset[Key]:
    """Return the settings that an operator added to a rendered file.

    A file of another origin is replaced, except for its modules: Redis 8 has data types in them.

    Args:
        expected: the file as it is rendered now.
        current: the file on the node.
    """
    if not any(line.startswith(MANAGED) for line in current.splitlines()):
        return frozenset(key for key in parse_config(current) if key[0] == "loadmodule")
    new, old = parse_config(expected), parse_config(current)
    masters = frozenset(master_names(current)) - {
        *master_names(expected),
        *comments(expected, FORMER_NAME),
    }
    directives, dropped = from_inventory(current), dropped_from_template(expected, current)
    return frozenset(
        key
        for key in old
        if key not in new and _is_unmanaged(key, new, old, masters)
        if not directives & {key[0], " ".join(key[:2])}
        if key not in dropped or key[0] in NEVER_DROPPED
    )


def _is_unmanaged(
    key: Key, new: Mapping[Key, Values], old: Mapping[Key, Values], masters: frozenset[str]
) -> bool:
    if key == DEFAULT_USER:
        return _is_restricted(old[key][-1], new.get(("requirepass",)))
    if key[:2] in OF_A_MASTER:
        is_managed = key[:2] in LEARNED | SOMETIMES or (*MONITOR, *key[2:]) not in new
        return len(key) > 2 and (key[2] in masters or not is_managed)  # noqa: PLR2004
    return key not in WRITTEN | SOMETIMES and key[:2] not in LEARNED and key != ("sentinel",)


def _is_restricted(rules: tuple[str, ...], password: Values | None) -> bool:
    """Return True if `default` has the rendered password, but not a new server's permissions."""
    login = hashed(" ".join(password[-1])) if password else ""
    return login in rules and {*rules} - IMPLICIT != {login, *ALL_RIGHTS}


def _same_value(key: Key, one: Values | None, other: Values | None) -> bool:
    if key[0] == "sentinel" and (default := SENTINEL_DEFAULTS.get("".join(key[1:2]))):
        # Valkey adds a line with its own name below one with the older name. The last one counts.
        return (one or ((default,),))[-1] == (other or ((default,),))[-1]
    if default := TLS_DEFAULTS.get(key[0]):
        return (one or ((default,),)) == (other or ((default,),))
    if key[:1] == LIMITS and (limit := LIMIT_DEFAULTS.get("".join(key[1:]))):
        return (one or (limit,)) == (other or (limit,))
    if key == DEFAULT_USER and not (one and other):  # a server without this line
        return {*ALL_RIGHTS} <= {*(one or other or ((),))[-1]}
    if key[0] == USER and one and other:
        return user_rules(one[-1]) == user_rules(other[-1])
    return one == other


def show_value(key: Key, values: Values | None) -> str:
    """Return values as text with masked passwords."""
    if values is None:
        return "not set"
    if any(PASSWORD.search(word) for word in key[:2]) and any(map(any, values)):
        return MASK
    return ", ".join(" ".join(value) or '""' for value in values)


def _user_difference(expected: Values | None, current: Values | None) -> str:
    """Return only the rules that differ, with masked passwords. A user may have hundreds."""
    if not (expected and current):
        return "is missing" if expected else "is not in the inventory"
    wanted, found = user_rules(expected[-1]), user_rules(current[-1])
    parts = {"is missing": wanted - found, "also has": found - wanted}
    return ", and ".join(f"{verb} {_masked(rules)}" for verb, rules in parts.items() if rules)


def _masked(rules: Iterable[str]) -> str:
    return " ".join(f"{rule[0]}{MASK}" if rule[:1] in {*"<>#!"} else rule for rule in sorted(rules))
