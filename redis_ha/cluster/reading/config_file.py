"""Compare and merge configuration files of Redis and Sentinel by their meaning.

Both servers rewrite their file when the topology changes. They quote values, use other units and
names, omit Sentinel settings at their default, and add their own state. None of that counts as a
difference. Lines that an operator added to a file of this project are unmanaged: they are kept, and
do not count either.
"""

import re
import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache, reduce
from hashlib import sha256
from itertools import chain

from redis_ha.cluster.reading.acl_rules import is_selector, selector_rules, split_rules
from redis_ha.guard.view import BLOCKED_USER
from redis_ha.nodes.accounts import hashed
from redis_ha.secrets import MASK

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
OF_DRILL = frozenset({"key-load-delay", "loading-process-events-interval-bytes"})
WRITTEN = frozenset(
    [
        DEFAULT_USER,
        ("latency-tracking-info-percentiles",),
        ("supervised",),
        ("pidfile",),
        ("replica-priority",),
        ("replicaof",),
        ("masteruser",),
        *((name,) for name in OF_DRILL),
    ]
)
"""Settings that a rewrite adds: the password as an ACL user, a default, options of the command
line, the priority, the master and the user, which the guard sets after each start, and settings of
the drill `crash`."""

MANAGED = "# Managed by redis-ha"
"""Starts a line in every rendered file."""
PARTIAL = "# Adopted by redis-ha"
"""Starts the rendered settings of an adopted server. They are only a part of its file."""
INVENTORY = "# Directives of the inventory: "
"""Starts the list of these directives, so that one dropped from the inventory can be removed."""
TEMPLATE = "# Checksums of the template's optional lines: "
"""Starts a list of these, so that a line dropped from the template can be removed."""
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
MASTER = "# Master of the inventory: "
"""Starts the name of our master in a Sentinel's file. Releases up to 0.5.0 did not write it."""
FORMER_NAME = "# Former name of that master: "
"""Starts a name whose settings are removed from a Sentinel's file. It counts only in the newly
rendered text, because another set may take the name later."""
UNKNOWN = "# ??? "
"""A rewrite puts this before a directive that the server ignores, such as an obsolete one."""
SOMETIMES = frozenset(
    [
        ("sentinel", "notification-script"),
        ("sentinel", "client-reconfig-script"),
    ]
)
"""Settings that only some inventories have."""
LIMITS = ("client-output-buffer-limit",)
LIMIT_DEFAULTS = {
    "normal": ("0", "0", "0"),
    "replica": (f"{256 << 20}", f"{64 << 20}", "60"),
    "pubsub": (f"{32 << 20}", f"{8 << 20}", "60"),
}
"""By client class (config.c). A rewrite may add them."""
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
ALL_RIGHTS = ("on", "~*", "&*", "+@all")
"""The rules that a rewrite adds for the user `default`, besides its password."""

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

_OF_A_MASTER = (LEARNED - {("sentinel", "myid"), ("sentinel", "current-epoch")}) | {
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
PASSWORD = re.compile(r"pass$|^masterauth$")
"""Settings with a password as value."""
SECRET = re.compile(r"pass|auth|user|key|loadmodule|rename-command")
"""Settings whose value is not shown. A module may take a secret as an argument."""
_UNITS = {"k": 1000, "kb": 1 << 10, "m": 10**6, "mb": 1 << 20, "g": 10**9, "gb": 1 << 30}
_PLAIN_LINE = re.compile(r"[ !#-&(-\[\]-~]*")
"""Printable ASCII without quotes and backslashes."""
_BYTES = re.compile(r"(?:\\x[0-9a-f]{2})+")
"""A rewrite escapes letters outside ASCII."""
_SIZE = re.compile(r"(\d+)(k|kb|m|mb|g|gb)", re.IGNORECASE)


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
    ignored = unmanaged(expected, current) | (WRITTEN - ({DEFAULT_USER} & new.keys()))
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


def _is_unmanaged(
    key: Key, new: Mapping[Key, Values], old: Mapping[Key, Values], masters: frozenset[str]
) -> bool:
    if key == DEFAULT_USER:
        return _is_restricted(old[key][-1], new.get(("requirepass",)))
    if key[:2] in _OF_A_MASTER:
        is_managed = key[:2] in LEARNED | SOMETIMES or (*MONITOR, *key[2:]) not in new
        return len(key) > 2 and (key[2] in masters or not is_managed)  # noqa: PLR2004
    return key not in WRITTEN | SOMETIMES and key[:2] not in LEARNED and key != ("sentinel",)


def _is_restricted(rules: tuple[str, ...], password: Values | None) -> bool:
    """Return True if `default` has the rendered password, but not a new server's permissions."""
    login = hashed(" ".join(password[-1])) if password else ""
    return login in rules and {*rules} - IMPLICIT != {login, *ALL_RIGHTS}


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
        if key in _OF_A_MASTER:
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
    if match := _SIZE.fullmatch(word):
        return str(int(match[1]) * _UNITS[match[2].lower()])
    return word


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


def merge_config(
    expected: str, current: str | None, initial_state: str = "", saved_lines: Sequence[str] = ()
) -> str:
    """Return the new text of a file: `current` if nothing differs, else `expected` with additions.

    Unmanaged lines are kept. The later of two lines for one setting wins, so lines above all
    rendered ones stay above, and the others go to the end.

    Args:
        initial_state: the initial state of a new Sentinel. Later its own state is carried over.
        saved_lines: unmanaged lines that the file may have lost, or never had.
    """
    before = current or ""
    if expected.startswith(PARTIAL):
        return _edit_config(expected, before, initial_state)
    old_lines = _unmanaged_lines(expected, before)
    lines = _with_lines(old_lines, saved_lines)
    is_same = (
        from_inventory(expected) == from_inventory(before)
        and comments(expected, TEMPLATE) == comments(before, TEMPLATE)
        and lines == old_lines
    )
    if current and is_same and not setting_differences(expected, current):
        return current
    masters = {*parse_config(expected)}
    state = [line for line in before.splitlines() if _is_state(line, masters)]
    if state and _has_moved(expected, before):  # the new master is still listed as a replica
        replicas = [line for line in initial_state.splitlines() if _is_replica(line)]
        state = [line for line in state if not _is_replica(line)] + replicas
    above = _config_text(line for line, is_above in lines if is_above)
    below = _config_text(line for line, is_above in lines if not is_above)
    return above + expected + (_config_text(state) or initial_state) + below


def _edit_config(expected: str, current: str, initial_state: str) -> str:
    """Return the file of an adopted server, with the differing lines replaced."""
    keys = {difference.key for difference in setting_differences(expected, current)}
    if not keys:
        return current
    lines = expected.splitlines()
    if _has_moved(expected, current):  # the new master is still listed as a replica
        replicas = list(filter(_is_replica, initial_state.splitlines()))
        lines += replicas
        keys |= parse_config(_config_text(replicas)).keys()
    new = _lines_by_key(line for line in lines if read_line(line) in keys)
    edited: list[str] = []
    for line in current.splitlines():
        edited += new.pop(key, []) if (key := read_line(line)) in keys else [line]
    return _config_text([*edited, *chain.from_iterable(new.values())])


def config_lines(expected: str, current: str, saved_lines: Sequence[str] = ()) -> tuple[str, ...]:
    """Return the unmanaged lines of a file in their order; `saved_lines` as for `merge_config`."""
    return tuple(line for line, _ in _with_lines(_unmanaged_lines(expected, current), saved_lines))


def restore_lines(before: str, after: str, included: str = "", *, but: Collection[str] = ()) -> str:
    """Return a file after a rewrite, with the lines that the server had not read yet.

    Such a line takes the place of the server's own line for the setting, or goes to the end. The
    server's values stay for its users and for the address of a monitored master.

    Two kinds of lines are removed. A rewrite copies settings of included files, and the copies
    would override those files. A server with an ACL file that it has not read yet would not start
    with users in this file.

    Args:
        included: the text of the included files.
        but: settings for which the server's value stays.
    """
    copied = parse_config(included).keys() - parse_config(before).keys()
    config = parse_config(after)
    lost = {
        diff.key
        for diff in setting_differences(before, after)
        if diff.expected is not None and diff.key[0] not in but and diff.key[:2] != MONITOR
        if not (diff.key[0] == USER and diff.key in config)
    }
    lost_lines = _lines_by_key(line for line in before.splitlines() if read_line(line) in lost)
    lines: list[str] = []
    for line in after.splitlines():
        key = read_line(line.removeprefix(UNKNOWN))
        is_user = key and key[0] == USER
        if key in copied or (is_user and ("aclfile",) in lost):
            continue
        lines += lost_lines.pop(key, []) if key in lost else [line]
    return _config_text([*lines, *chain.from_iterable(lost_lines.values())])


def _unmanaged_lines(expected: str, current: str) -> list[tuple[str, bool]]:
    """Return the unmanaged lines, each with whether it is above all rendered lines."""
    keys, is_above = unmanaged(expected, current), True
    lines = []
    for line in current.splitlines():
        if (key := read_line(line)) in keys:
            lines.append((line.strip(), is_above))
        elif key:
            is_above = False
    return lines


def _with_lines(
    lines: list[tuple[str, bool]], saved_lines: Iterable[str]
) -> list[tuple[str, bool]]:
    """Return lines in which saved lines replace others for the same settings."""
    current = _lines_by_key(line for line, _ in lines)
    lost = {key: old for key, old in _lines_by_key(saved_lines).items() if current.get(key) != old}
    return [
        *((line, is_above) for line, is_above in lines if read_line(line) not in lost),
        *((line, False) for line in chain.from_iterable(lost.values())),
    ]


def _lines_by_key(lines: Iterable[str]) -> dict[Key | None, list[str]]:
    by_key: dict[Key | None, list[str]] = {}
    for line in lines:
        by_key.setdefault(read_line(line), []).append(line)
    return by_key


def _config_text(lines: Iterable[str]) -> str:
    return "".join(f"{line}\n" for line in lines)


def _has_moved(expected: str, current: str) -> bool:
    """Return True if a monitored master has a different address in the new file."""
    new, old = parse_config(expected), parse_config(current)
    masters = [key for key in new if key[:2] == MONITOR and key in old]
    return any(new[key][0][:2] != old[key][0][:2] for key in masters)


def _is_replica(line: str) -> bool:
    return line.split()[1] in ("known-replica", "known-slave")


def _is_state(line: str, masters: set[Key]) -> bool:
    """Return True if a line is Sentinel's own state, either global or for one of these masters."""
    key = read_line(line)
    if key is None or key[:2] not in LEARNED:
        return False
    return not key[2:] or (*MONITOR, *key[2:]) in masters
