"""Redis: one master and its replicas."""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from enum import IntEnum
from typing import Annotated, Any, Literal

from pydantic import Field

from redis_ha.guard.timing import FENCED_LAG_S
from redis_ha.guard.view import BLOCKED_USER, NO_MASTER
from redis_ha.places import CMD
from redis_ha.roles import aof_repair
from redis_ha.roles.adopted import Adopted, is_adopted, is_own
from redis_ha.roles.connection import Connection, Outside
from redis_ha.roles.file import UNITS as UNIT_FOLDER
from redis_ha.roles.file import File, Then, in_all
from redis_ha.roles.layout import DEFAULT_LAYOUT
from redis_ha.roles.process import Process, Program, StartProblem
from redis_ha.roles.role import Role, Spec, Topology
from redis_ha.roles.users import SECRETS
from redis_ha.templates import read_source, render
from redis_ha.text import MIB, as_size, parse_size
from redis_ha.values import (
    Contradiction,
    Directives,
    Natural,
    Port,
    Purpose,
    Setting,
    Size,
    Unique,
    settings_of,
    table,
)

DirectiveValues = Mapping[str, bool | int | str]

BACKLOG_SIZE = "repl-backlog-size"
"""The one directive of the template that `directives` may set."""
ALIASES = {
    "slaveof": "replicaof",
    "slave-priority": "replica-priority",
    "slave-announce-ip": "replica-announce-ip",
    "min-slaves-to-write": "min-replicas-to-write",
    "min-slaves-max-lag": "min-replicas-max-lag",
    "primaryauth": "masterauth",
}
"""Other names of these directives."""
LOCAL_DIRECTIVES = ("user", "aclfile", "include", "loadmodule", "rename-command")
"""Not allowed in inventories, because nodes may have different ones. Existing lines in the files
stay."""


def is_auto(value: object) -> bool:
    """Return True if an inventory leaves a value to be computed."""
    return str(value).lower() == "auto"


def directive_lines(directives: DirectiveValues) -> tuple[str, ...]:
    """Return the lines for a configuration file."""
    return tuple(f"{name} {_as_text(value)}" for name, value in directives.items())


def _as_text(value: bool | int | str) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    return str(value) or '""'


def directive_contradictions(
    table: str, directives: DirectiveValues, rendered: Mapping[str, str]
) -> Iterator[Contradiction]:
    """Yield an error for each directive that the inventory must not set."""
    for name in directives:
        if (directive := ALIASES.get(name, name)) in rendered:
            key = rendered[directive]
            reason = f"is set by {key}" if key else "has a fixed value in redis-ha"
            if key.endswith("_PASSWORD"):
                reason += "; a password is required, and is generated if that variable is empty"
            yield Contradiction(f"{table}.directives.{name}", reason)
        elif name in LOCAL_DIRECTIVES:
            yield Contradiction(
                f"{table}.directives.{name}", "add it to the server's own file, where it stays"
            )
        elif name.startswith("sentinel ") and table != "sentinel":
            yield Contradiction(f"{table}.directives.{name}", "belongs to sentinel.directives")


NAME = "redis"
ACCOUNT = DEFAULT_LAYOUT.account
"""The account of Redis and Sentinel."""
FOLDER = DEFAULT_LAYOUT.config
CONFIG = f"{FOLDER}/{{process}}.conf"
STARTS_HELD = ("--replica-priority", "0", "--masteruser", BLOCKED_USER, "--replicaof", *NO_MASTER)
"""With these options a server cannot be master, be promoted, or sync from another server."""
UNITS = DEFAULT_LAYOUT.redis_units
DROP_IN = DEFAULT_LAYOUT.drop_in_of(UNITS[0])
"""On a node, the folder has the real name of the unit."""
DISK_SCRIPT = "redis/data-disk.sh"
DEFAULT_BIND = re.compile(r"^\s*bind\s.*\*.*-::\*", re.MULTILINE | re.IGNORECASE)
SHORTEST_LAG_S = 1
"""With this `min-replicas-max-lag`, Redis alone is quick enough to stop a cut-off master."""


@table
class Redis:
    """Settings of all Redis servers; times in seconds."""

    port: Annotated[Port, Setting("port")] = 6379
    """The port of all Redis servers."""
    maxmemory: Annotated[Size, Setting("maxmemory")] = "256mb"
    """The memory limit of each Redis."""
    maxmemory_policy: Annotated[
        Literal[
            "noeviction",
            "volatile-ttl",
            "volatile-lru",
            "volatile-lfu",
            "volatile-random",
            "allkeys-lru",
            "allkeys-lfu",
            "allkeys-random",
        ],
        Field(json_schema_extra={"default": "noeviction"}),  # `kept_defaults` fills it in
        Setting("maxmemory-policy"),
    ] = "volatile-ttl"
    """The keys that Redis evicts at the memory limit. Without the key, an existing set keeps its
    policy, a move takes the source's, and a new set with TYPO3 gets `volatile-ttl`."""
    databases: Annotated[int, Field(ge=1, le=1024), Setting("databases")] = 16
    """The number of databases."""
    min_replicas_to_write: Annotated[
        Natural, Setting("min-replicas-to-write", asks_when_lowered=True)
    ] = 1
    """The master accepts writes only if at least this many replicas are connected. The default is
    half the number of Redis nodes, rounded down."""
    # The schema shows the value of a new set, which `Inventory.with_default_lag` fills in.
    min_replicas_max_lag: Annotated[
        int,
        Field(ge=1, le=3600, json_schema_extra={"default": FENCED_LAG_S}),
        Setting("min-replicas-max-lag"),
    ] = SHORTEST_LAG_S
    """Such a replica must have sent a message within this time, in seconds. The default grows with
    a `sentinel.down_after_ms` above 4500. It is 1 if that time is below 2000, if the hand-over is
    off, or if the set is adopted."""
    appendfsync: Annotated[Literal["everysec", "always"] | None, Setting("appendfsync")] = None
    """When Redis syncs writes to disk. Without the key the replicas sync each write before they
    confirm it, and the master once a second; an adopted server keeps its own value."""
    purposes: Annotated[tuple[Purpose, ...], *Unique] = ()
    """Names for groups of keys in the table of `./inv memory`, such as `pages = 3/*`."""
    directives: Directives = Field(default_factory=dict)
    """More directives for redis.conf, such as `maxclients = 20000`."""
    # It is not stored: the machines show it.
    product: Literal["redis", "valkey"] | None = Field(default=None, exclude=True)
    """The server that `up` installs on new machines. Without the key it is Redis, unless an
    Enterprise Linux has only Valkey. Local nodes ignore it."""

    @property
    def maxmemory_bytes(self) -> int:
        """Return the memory limit, 0 for none."""
        return parse_size(self.maxmemory) or 0

    @property
    def chosen_backlog(self) -> int:
        """Return the bytes of the backlog in `directives`; 0 if it is not set, or is no size."""
        return parse_size(str(self.directives.get(BACKLOG_SIZE, "")).strip("\"' ")) or 0

    @property
    def backlog_bytes(self) -> int:
        """Return the size of the replication backlog, which counts against the memory limit."""
        return self.chosen_backlog or min(BACKLOG, self.maxmemory_bytes // BACKLOG_PARTS or BACKLOG)

    @property
    def backlog_size(self) -> str:
        return as_size(self.backlog_bytes)

    @property
    def is_append_only(self) -> bool:
        """Return True if Redis has an append-only file. Only an adopted one may run without."""
        return _as_text(self.directives.get("appendonly", True)) == "yes"

    @property
    def aof_names(self) -> tuple[str, ...]:
        """Return the directory and the base name of the append-only files, as in redis.conf."""
        defaults = {"appenddirname": "appendonlydir", "appendfilename": "appendonly.aof"}
        return tuple(_as_text(self.directives.get(*entry)) for entry in defaults.items())

    @property
    def dump(self) -> str | None:
        """Return the snapshot that Redis loads at its start; None with an append-only file."""
        return None if self.is_append_only else str(self.directives.get("dbfilename", "dump.rdb"))

    @property
    def lines(self) -> tuple[str, ...]:
        """Return the lines for `directives`, and defaults that they may replace."""
        clients = {"maxmemory-clients": as_size(self.maxmemory_bytes // CLIENT_PARTS)}
        directives = {**DEFAULT_DIRECTIVES, **clients, **self.directives}
        directives.pop(BACKLOG_SIZE, None)  # the template has its line
        return directive_lines(directives)


SETTINGS = settings_of(NAME, Redis)
REDIS_KEYS = {
    "bind": "",
    "protected-mode": "",
    "daemonize": "",
    "logfile": "",
    "dir": "",
    "requirepass": "REDIS_HA_REDIS_PASSWORD",
    "masterauth": "REDIS_HA_REDIS_PASSWORD",
    "replica-announce-ip": "",
    "replica-priority": "nodes.priority",
    "replicaof": "nodes.priority",
    "repl-backlog-size": "",
    "repl-diskless-sync": "",
    "repl-diskless-sync-delay": "",
    "appendonly": "",
    "save": "",
    "lazyfree-lazy-user-flush": "",
    **{setting.directive: key for key, setting in SETTINGS.items()},
}
"""The directives of the template for redis.conf, with the inventory key or environment variable
that sets them; empty if they are fixed."""
ADOPTED_KEYS = {
    **{name: key for name, key in REDIS_KEYS.items() if key and name != "appendfsync"},
    "dir": "adopted.data",
    "logfile": "adopted.redis_log",
    **dict.fromkeys(("bind", "daemonize", "replica-announce-ip"), "the server's own file"),
}
"""The directives that the inventory of an adopted Redis must not have. It may have `appendfsync`,
which has more values than the key."""
BACKLOG, BACKLOG_PARTS = 32 << 20, 8
"""The size of the replication backlog, capped at this fraction (1/N) of `maxmemory`."""
ADVISED_PARTS = 20
"""The backlog that a large set should have, as a fraction (1/N) of `maxmemory`."""
SMALLEST_BACKLOG = 16 << 10
"""Redis raises a smaller backlog to this size."""
CLIENT_PARTS = 4
"""Once client buffers exceed this fraction (1/N) of `maxmemory`, Redis disconnects the largest
clients. It would otherwise evict keys to make room for them."""
DEFAULT_DIRECTIVES = {"tcp-keepalive": 60}
"""Directives that the inventory may replace."""
AOF = "{root}{data}/appendonlydir"
DAMAGED = "{root}{data}-damaged"
"""Where to move damaged data. Inside the data directory they would still count as data."""
COPY_AGAIN = (
    f"or, only if another node is master and has your data, run `{{mv}} {AOF} {DAMAGED}` on "
    f"{{node}} and then `{CMD} up` to copy them from there; delete nothing before you have checked "
    "them"
)
NEWER_DUMP = r"Can't handle .*RDB format version"
"""The error of a server that reads the data of a newer version."""
DAMAGED_DATA = (
    StartProblem(
        r"the data disk is not mounted",
        "mount it, or remove it from /etc/fstab if it is gone; Redis then starts by itself",
    ),
    StartProblem(
        r"(append|AOF|DB).*: Permission denied",
        "if only Redis uses that folder, `{chown} -R {owner} {root}{data}/` on {node} gives the "
        f"files back to it; then run `{CMD} up`",
    ),
    StartProblem(
        r"must not start: (?P<file>.+) has half a transaction at byte (?P<byte>\d+)",
        "to keep all writes, including that half, run `printf '%-13s\\r\\n' '#' | {dd} "
        "of='{file}' bs=1 seek={byte} conv=notrunc` on {node} and "
        f"then `{CMD} up`; {COPY_AGAIN}",
    ),
    StartProblem(
        NEWER_DUMP,
        "the data are not damaged, but from a newer version, which this server cannot read. "
        "Install that version on {node}, and do not change the data",
    ),
    StartProblem(
        r"reading the append only file (?P<file>\S+\.incr\.aof)",
        f"if its disk was full, run `{CMD} up`, which can recover the writes. For other "
        f"damage, `{{redis-check-aof}} --fix {AOF}/{{file}}` on {{node}} truncates it at the "
        f"damage, which loses all later writes, so copy the file first; {COPY_AGAIN}",
    ),
    StartProblem(
        r"in RDB reading|loading DB|RDB checksum|rdb file|reading the append only file",
        f"`{{redis-check-rdb}} {AOF}/*.base.rdb` on {{node}} shows the damage, which cannot be "
        f"repaired (`--fix` would cut off all data after it); {COPY_AGAIN}",
    ),
    StartProblem(
        r"AOF manifest|the AOF file",
        f"restore the missing files in {AOF} on {{node}} from a backup; {COPY_AGAIN}",
    ),
)
"""The known kinds of damage to the append-only file and its base file."""


def address_script(role: str) -> File:
    """Return the script with which the servers of a role wait for their address at boot."""
    path = f"{DEFAULT_LAYOUT.scripts}/{role}-address.sh"
    return File("redis/wait-address.sh", path, mode=0o755, only_machines=True, needed=is_own)


def config_script(role: str, template: str) -> File:
    """Return the script that keeps the servers of a role from starting with a damaged file."""
    source, path = "redis/check-config.sh", f"{DEFAULT_LAYOUT.scripts}/{role}-config.sh"

    def text(_: Any) -> str:
        needs_bind = "no" if DEFAULT_BIND.search(read_source(template)) else "yes"
        return read_source(source).replace("NEEDS_BIND=yes", f"NEEDS_BIND={needs_bind}")

    return File(source, path, mode=0o755, only_machines=True, made=text, needed=is_own)


def unit_hook(role: str, needed: Callable[[Any], bool] = in_all) -> File:
    """Return the script that runs before each start and after each stop of a role's servers."""
    path = f"{DEFAULT_LAYOUT.scripts}/{role}-hook.sh"
    return File("redis/unit-hook.sh", path, mode=0o755, only_machines=True, needed=needed)


def unit_of_instance(name: str, config: str) -> File:
    """Return what a named set has in place of a unit of the package."""
    return File(
        "",
        f"{UNIT_FOLDER}/{name}",
        only_machines=True,
        made=lambda topology: render(
            "redis/server.service.j2", layout=topology.layout, config=config
        ),
        needed=lambda topology: bool(topology.instance),
    )


def configuration(source: str, needed: Callable[[Any], bool] = is_own) -> File:
    """Return the configuration file of Redis or Sentinel, which the server rewrites."""
    return File(
        source,
        CONFIG,
        mode=0o640,
        owner=ACCOUNT,
        group=ACCOUNT,
        then=Then.RESTART,
        is_rewritten=True,
        needed=needed,
    )


class Syncing(IntEnum):
    """The servers that sync each write to disk before they reply or confirm it."""

    NONE, REPLICAS, ALL = range(3)


def syncing(topology: Topology) -> Syncing:
    """Return which servers of a set sync each write."""
    settings = topology.table(Redis)
    value = settings.appendfsync or settings.directives.get("appendfsync")
    if value == "always" and settings.is_append_only:
        return Syncing.ALL
    return Syncing.NONE if value or is_adopted(topology) else Syncing.REPLICAS


def guard_settings(topology: Topology) -> frozenset[str]:
    """Return the settings that differ between servers because the guards set them by role."""
    return frozenset({"appendfsync"} if syncing(topology) is Syncing.REPLICAS else ())


def processes(spec: Spec, topology: Topology) -> tuple[Process, ...]:
    """Return the Redis of a node."""
    del spec
    adopted, layout = topology.table(Adopted), topology.layout
    config = layout.path(adopted.redis_config)
    return (
        Process(
            role=NAME,
            name=NAME,
            units=layout.redis_units,
            port=topology.table(Redis).port,
            port_key="redis.port",
            config=config,
            program=Program(
                ("redis-server", f"{{root}}{config}", *STARTS_HELD),
                wrapper=aof_repair.wrapper(layout),
            ),
            troubles=DAMAGED_DATA,
            adopted=adopted if adopted.redis_unit else None,
            logfile=adopted.redis_log,
        ),
    )


def _announcement_contradictions(settings: Redis) -> Iterator[Contradiction]:
    """Reject values that would keep the Sentinels from listing the replicas correctly."""
    ports = {"0", str(settings.port)}
    allowed = {
        "replica-announced": {"yes"},
        "replica-announce-port": ports,
        "slave-announce-port": ports,
    }
    for name, value in settings.directives.items():
        if name in allowed and _as_text(value).lower().strip("\"'") not in allowed[name]:
            reason = "would keep the Sentinels from listing the replicas correctly; remove it"
            yield Contradiction(f"redis.directives.{name}", reason)


def _compression_contradictions(settings: Redis) -> Iterator[Contradiction]:
    """Reject the values with which Valkey 9.2 compresses a whole snapshot."""
    value = _as_text(settings.directives.get("rdbcompression", "")).lower().strip("\"'")
    if value in ("lz4", "zstd"):
        reason = f"backups and restores cannot read snapshots in {value}; remove it"
        yield Contradiction("redis.directives.rdbcompression", reason)


def advised_backlog(maxmemory: int) -> int:
    """Return the bytes of the backlog for a large set, in whole MiB."""
    return maxmemory // ADVISED_PARTS // MIB * MIB


def with_computed_backlog(settings: Redis) -> Redis:
    """Replace `auto` with the advised size of the backlog, but at least the default."""
    if not is_auto(settings.directives.get(BACKLOG_SIZE)):
        return settings
    size = max(settings.backlog_bytes, advised_backlog(settings.maxmemory_bytes))
    return replace(settings, directives={**settings.directives, BACKLOG_SIZE: as_size(size)})


def _backlog_contradictions(settings: Redis) -> Iterator[Contradiction]:
    key, settings = f"redis.directives.{BACKLOG_SIZE}", with_computed_backlog(settings)
    if BACKLOG_SIZE in settings.directives and settings.chosen_backlog < SMALLEST_BACKLOG:
        yield Contradiction(
            key, "takes a whole number with a unit, such as `512mb`; at least `16kb`, or `auto`"
        )
    elif 0 < settings.maxmemory_bytes <= settings.chosen_backlog:
        yield Contradiction(key, "counts towards redis.maxmemory, so it must be smaller")


def contradictions(topology: Any) -> Iterator[Contradiction]:
    """Check directives, priorities and the number of replicas."""
    settings = topology.table(Redis)
    keys = ADOPTED_KEYS if is_adopted(topology) else REDIS_KEYS
    refused = {name: key for name, key in keys.items() if name != BACKLOG_SIZE}
    yield from directive_contradictions(NAME, settings.directives, refused)
    if is_own(topology):
        yield from _backlog_contradictions(settings)
    yield from _announcement_contradictions(settings)
    yield from _compression_contradictions(settings)
    if is_adopted(topology) and settings.appendfsync and "appendfsync" in settings.directives:
        yield Contradiction("redis.directives.appendfsync", "is set by redis.appendfsync")
    if is_adopted(topology) and settings.product:
        yield Contradiction("redis.product", "adopted servers keep their packages; remove it")
    if settings.appendfsync == "always" and not settings.is_append_only:
        yield Contradiction("redis.appendfsync", "has no effect with `appendonly no`")
    servers = [node for node in topology.nodes if ROLE.is_on(node)]
    if not any(node.priority > 0 for node in servers):
        yield Contradiction("nodes", "at least one with the role redis needs a priority above 0")
        return
    replicas = len(servers) - 1
    if settings.min_replicas_to_write > replicas:
        yield Contradiction(
            "redis.min_replicas_to_write", f"at most {replicas} (the number of replicas)"
        )


ROLE = Role(
    name=NAME,
    table=Redis,
    contradictions=contradictions,
    processes=processes,
    files=(
        configuration("redis/redis.conf.j2"),
        configuration("adopted/redis.conf.j2", is_adopted),
        *aof_repair.FILES,
        address_script(NAME),
        config_script(NAME, "redis/redis.conf.j2"),
        unit_hook(NAME),
        File(DISK_SCRIPT, f"{DEFAULT_LAYOUT.scripts}/data-disk.sh", mode=0o755, only_machines=True),
        unit_of_instance(DEFAULT_LAYOUT.unit("server"), "redis.conf"),
        File("adopted/hold.sh", f"{DEFAULT_LAYOUT.scripts}/hold.sh", mode=0o755, needed=is_adopted),
        File("redis/10-redis-ha.conf.j2", DROP_IN, only_machines=True, needed=is_own),
        File("adopted/10-redis-ha.conf.j2", DROP_IN, needed=is_adopted),
    ),
    prepare=("provision/redis/1-provision.sh",),
    configure="provision/redis/2-configure.sh",
    secrets=(NAME, *SECRETS),
    is_clustered=True,
    connections=lambda _: (
        Connection(NAME, "replication"),
        Connection(NAME, "application", Outside.NETWORKS),
        Connection(NAME, "administration", Outside.OPERATOR),
    ),
)
