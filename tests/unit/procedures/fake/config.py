"""How a fake server reads and rewrites its file. It shares no code with the product."""

import re
import shlex
from functools import cache

DEFAULTS = {
    "aclfile": "",
    "appenddirname": "appendonlydir",
    "appendfilename": "appendonly.aof",
    "appendfsync": "everysec",
    "appendonly": "no",
    "bind": "* -::*",
    "client-output-buffer-limit": "normal 0 0 0 slave 268435456 67108864 60 "
    "pubsub 33554432 8388608 60",
    "daemonize": "no",
    "databases": "16",
    "dbfilename": "dump.rdb",
    "dir": "/",
    "io-threads": "1",
    "key-load-delay": "0",
    "lazyfree-lazy-user-flush": "no",
    "loading-process-events-interval-bytes": "2097152",
    "logfile": "",
    "masterauth": "",
    "masteruser": "",
    "maxclients": "10000",
    "maxmemory": "0",
    "maxmemory-clients": "0",
    "maxmemory-policy": "noeviction",
    "min-replicas-max-lag": "10",
    "min-replicas-to-write": "0",
    "port": "6379",
    "protected-mode": "yes",
    "repl-backlog-size": "1048576",
    "repl-diskless-sync": "yes",
    "repl-diskless-sync-delay": "5",
    "replica-announce-ip": "",
    "replica-priority": "100",
    "replica-serve-stale-data": "yes",
    "replicaof": "",
    "requirepass": "",
    "save": "3600 1 300 100 60 10000",
    "tcp-keepalive": "300",
    "timeout": "0",
    "tls-auth-clients": "yes",
    "tls-ca-cert-file": "",
    "tls-cert-file": "",
    "tls-key-file": "",
    "tls-port": "0",
    "tls-replication": "no",
}
"""All settings that the fake knows. It refuses others, as a server refuses a misspelt one."""
IMMUTABLE = {"aclfile", "appenddirname", "appendfilename", "daemonize", "databases"}
IMMUTABLE |= {"io-threads", "logfile", "replicaof"}
LIMITS = "client-output-buffer-limit"
LISTS = {"bind", "replicaof", "save"}
MAY_BE_EMPTY = {"logfile", "save"}
"""A rewrite removes the lines of other empty settings."""
UNITS = {"kb": 1 << 10, "mb": 1 << 20, "gb": 1 << 30}


@cache
def words_of(line):
    return () if line.startswith("#") else tuple(shlex.split(line))


def directives(text):
    return [words for words in map(words_of, text.splitlines()) if words]


def value_of(text):
    size = re.fullmatch(r"(\d+)([kmg]b)", text)
    return str(int(size[1]) * UNITS[size[2]]) if size else text


def limits_of(text):
    return re.findall(r"(\S+) (\S+ \S+ \S+)", text.replace("replica", "slave"))


def merged_limits(current, text):
    """Return `client-output-buffer-limit` with new values for some classes of clients."""
    limits = limits_of(f"{current} {text}")
    words = (word for kind, limit in dict(limits).items() for word in (kind, *limit.split()))
    return " ".join(map(value_of, words))


def key_of(words):
    return words[:2] if words[:1] in (("user",), ("sentinel",)) else words[:1]


def quoted(value):
    is_plain = re.fullmatch(r"[\w./:*-]+", value)
    return value if is_plain else '"' + re.sub(r'(["\\])', r"\\\1", value) + '"'


def rewritten(text, settings, more):
    """Return a file after CONFIG REWRITE: comments and the order stay, new lines go to the end.

    Args:
        more: the lines of users and of a Sentinel.
    """
    present = {words[0] for words in directives(text)}
    new = {}
    for name, value in settings.items():
        if (name in present or value != DEFAULTS[name]) and (value or name in MAY_BE_EMPTY):
            new[name,] = [f"{name} {value if value and name in LISTS else quoted(value)}"]
    if (LIMITS,) in new:  # one line for each class of clients
        new[LIMITS,] = [f"{LIMITS} {kind} {limit}" for kind, limit in limits_of(settings[LIMITS])]
    for line in more:
        new.setdefault(key_of(words_of(line)), []).append(line)
    lines = []
    for line in text.splitlines():
        lines += new.pop(key, []) if (key := key_of(words_of(line))) else [line]
    return "".join(f"{line}\n" for group in (lines, *new.values()) for line in group)
