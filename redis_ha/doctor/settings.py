"""Settings of Redis and Sentinel, read from configuration files."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from ipaddress import ip_address
from typing import TypeVar

from redis_ha.cluster.reading.config_file import DEFAULT_USER, Key, Values, parse_config
from redis_ha.doctor.eviction import Contents
from redis_ha.finding import Finding
from redis_ha.inventory import Inventory
from redis_ha.roles.redis import NAME as REDIS


@dataclass(frozen=True)
class RedisSettings:
    """Settings of one Redis, with the defaults of Redis; times in seconds, sizes in bytes.

    Args:
        min_replicas: `min-replicas-to-write`; 0 if `min-replicas-max-lag` is 0, which disables it.
        rewrites_unsynced: `no-appendfsync-on-rewrite`.
        names: the addresses that are hostnames.
    """

    node: str
    priority: int = 100
    min_replicas: int = 0
    max_lag_s: int = 10
    maxmemory: int = 0
    policy: str = "noeviction"
    appendonly: bool = False
    appendfsync: str = "everysec"
    rewrites_unsynced: bool = False
    has_snapshots: bool = True
    is_read_only: bool = True
    is_protected: bool = True
    has_password: bool = False
    has_master_password: bool = False
    names: tuple[str, ...] = ()
    maxclients: int = 10_000


@dataclass(frozen=True)
class SentinelSettings:
    """Settings of one Sentinel for the monitored master."""

    node: str
    quorum: int = 2
    down_after_ms: int = 30_000
    failover_timeout_ms: int = 180_000
    parallel_syncs: int = 1
    resolve_hostnames: bool = False
    announce_hostnames: bool = False
    has_password: bool = False
    has_master_password: bool = False
    names: tuple[str, ...] = ()


ProcessSettings = RedisSettings | SentinelSettings
SettingsKind = TypeVar("SettingsKind", RedisSettings, SentinelSettings)


def check_each(
    processes: Sequence[SettingsKind], check: Callable[[SettingsKind], Iterable[Finding]]
) -> Iterator[Finding]:
    """Check each process; yield each finding once.

    A finding lists its nodes unless it applies to all processes.
    """
    nodes: dict[Finding, list[str]] = {}
    for process in processes:
        for finding in check(process):
            nodes.setdefault(finding, []).append(process.node)
    for finding, names in nodes.items():
        distinct = list(dict.fromkeys(names))
        suffix = f" ({', '.join(distinct)})" if len(names) < len(processes) else ""
        node = distinct[0] if len(distinct) == 1 else ""
        yield replace(finding, now=finding.now + suffix, node=node)


@dataclass(frozen=True)
class Settings:
    """The settings of all processes; where they differ, properties return the effective value.

    Args:
        topology: the inventory.
        sentinels: the Sentinels that monitor this environment's master.
        contents: what the master holds, if it runs.
    """

    topology: Inventory
    redis: tuple[RedisSettings, ...]
    sentinels: tuple[SentinelSettings, ...]
    contents: Contents = field(default_factory=Contents)

    @property
    def min_replicas(self) -> int:
        return min(redis.min_replicas for redis in self.redis)

    @property
    def max_lag_s(self) -> int:
        return max(redis.max_lag_s for redis in self.redis)

    @property
    def quorum(self) -> int:
        return max(sentinel.quorum for sentinel in self.sentinels)

    @property
    def majority(self) -> int:
        return len(self.sentinels) // 2 + 1

    @property
    def needed(self) -> int:
        """Return how many Sentinels a failover needs."""
        return max(self.majority, self.quorum)

    @property
    def down_after_ms(self) -> int:
        """Return the down-after of the Sentinel that completes the quorum."""
        ordered = sorted(sentinel.down_after_ms for sentinel in self.sentinels)
        return ordered[min(self.quorum, len(ordered)) - 1]

    @property
    def failover_timeout_ms(self) -> int:
        return max(sentinel.failover_timeout_ms for sentinel in self.sentinels)

    @cached_property
    def sentinels_of(self) -> dict[str, int]:
        """Return the number of Sentinels by node."""
        names = [sentinel.node for sentinel in self.sentinels]
        return {name: names.count(name) for name in dict.fromkeys(names)}


ConfigTexts = Mapping[str, Mapping[str, str]]
"""Configuration files by node and process."""


class Config:
    """The settings of one server; methods return a default for a missing setting."""

    def __init__(self, settings: Mapping[Key, Values]) -> None:
        self._settings = settings

    def words(self, *key: str) -> tuple[str, ...]:
        """Return the words of a setting, () if it is missing; the last of several lines counts."""
        return (self._settings.get(key) or ((),))[-1]

    def text(self, *key: str, default: str = "") -> str:
        return " ".join(self.words(*key)) or default

    def number(self, *key: str, default: int) -> int:
        text = self.text(*key)
        return int(text) if text.isdigit() else default

    def yes(self, *key: str, default: bool) -> bool:
        return self.text(*key, default="yes" if default else "no").lower() == "yes"

    @property
    def has_password(self) -> bool:
        """Return True if clients need a password; Redis may save it as a rule of an ACL user."""
        rules = [word for words in self._settings.get(DEFAULT_USER, ()) for word in words]
        by_user = any(word[:1] in "#>" for word in rules if word)
        return by_user or bool(self.text("requirepass") or self.text("aclfile"))

    @property
    def takes_snapshots(self) -> bool:
        saves = self._settings.get(("save",))
        return saves is None or saves[-1] != ("",)


def read_settings(topology: Inventory, texts: ConfigTexts) -> Settings:
    """Return the settings in the files of all nodes."""
    redis, sentinels = [], []
    for node, files in texts.items():
        processes = topology.processes(topology.node(node))
        for process, text in files.items():
            config = Config(parse_config(text))
            if processes.named(process).role == REDIS:
                redis.append(read_redis(node, config))
            elif sentinel := _read_sentinel(node, config, topology.sentinel.master_name):
                sentinels.append(sentinel)
    return Settings(topology, tuple(redis), tuple(sentinels))


def read_redis(node: str, file: Config) -> RedisSettings:
    """Return the settings of a Redis that the rules need."""
    lag = file.number("min-replicas-max-lag", default=RedisSettings.max_lag_s)
    return RedisSettings(
        node,
        priority=file.number("replica-priority", default=RedisSettings.priority),
        min_replicas=file.number("min-replicas-to-write", default=0) if lag else 0,
        max_lag_s=lag,
        maxmemory=file.number("maxmemory", default=RedisSettings.maxmemory),
        policy=file.text("maxmemory-policy", default=RedisSettings.policy),
        appendonly=file.yes("appendonly", default=RedisSettings.appendonly),
        appendfsync=file.text("appendfsync", default=RedisSettings.appendfsync),
        rewrites_unsynced=file.yes("no-appendfsync-on-rewrite", default=False),
        has_snapshots=file.takes_snapshots,
        is_read_only=file.yes("replica-read-only", default=RedisSettings.is_read_only),
        is_protected=file.yes("protected-mode", default=RedisSettings.is_protected),
        has_password=file.has_password,
        has_master_password=bool(file.text("masterauth")),
        names=hostnames(file.words("replicaof")[:1], file.words("replica-announce-ip")),
        maxclients=file.number("maxclients", default=RedisSettings.maxclients),
    )


def _read_sentinel(node: str, file: Config, master: str) -> SentinelSettings | None:
    monitor = file.words("sentinel", "monitor", master)
    if not monitor[2:]:  # it has an address, a port and a quorum
        return None

    def number(word: str, default: int) -> int:
        return file.number("sentinel", word, master, default=default)

    return SentinelSettings(
        node,
        quorum=int(monitor[2]) if monitor[2].isdigit() else SentinelSettings.quorum,
        down_after_ms=number("down-after-milliseconds", SentinelSettings.down_after_ms),
        failover_timeout_ms=number("failover-timeout", SentinelSettings.failover_timeout_ms),
        parallel_syncs=number("parallel-syncs", SentinelSettings.parallel_syncs),
        resolve_hostnames=file.yes("sentinel", "resolve-hostnames", default=False),
        announce_hostnames=file.yes("sentinel", "announce-hostnames", default=False),
        has_password=file.has_password,
        has_master_password=bool(file.text("sentinel", "auth-pass", master)),
        names=hostnames(monitor[:1], file.words("sentinel", "announce-ip")),
    )


def hostnames(*addresses: Sequence[str]) -> tuple[str, ...]:
    """Return the words that are not IP addresses."""
    return tuple(word for words in addresses for word in words if word and not _is_address(word))


def _is_address(word: str) -> bool:
    try:
        ip_address(word)
    except ValueError:
        return False
    return True
