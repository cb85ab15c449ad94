"""Rules about passwords, data and limits of each server."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import redis_replies
from redis_ha.cluster.state import RedisState, SentinelState, Snapshot
from redis_ha.doctor import hello_channel, sizing
from redis_ha.doctor.eviction import policy_findings
from redis_ha.doctor.settings import ProcessSettings, RedisSettings, Settings, check_each
from redis_ha.finding import Finding, Severity
from redis_ha.inventory.access import Access
from redis_ha.inventory.model import Client
from redis_ha.places import CMD
from redis_ha.roles import TYPO3
from redis_ha.text import MIB


def passwords(settings: Settings) -> Iterator[Finding]:
    """Check that every server requires a password, and has the master's password."""
    yield from check_each(settings.redis, _missing_password)
    yield from check_each(settings.sentinels, _missing_password)
    if any(redis.has_password for redis in settings.redis):
        yield from check_each(settings.redis, _missing_master_password)
        yield from check_each(settings.sentinels, _missing_master_password)


def readable_passwords(settings: Settings) -> Iterator[Finding]:
    """Check that no application may run CONFIG GET. Redis cannot limit it to some settings."""
    access = settings.topology.table(Access)
    why = "it reveals `masterauth`, the password of the user `replica`, which can copy all data"
    if access.default:
        why += ", and `requirepass`, that of the user `default`, which can change every key"
    better = f"remove it from the user's `commands`, then `{CMD} up` and `{CMD} secrets.rotate`"
    for user in access.applications:
        if {"config", "config|get"} & {*user.commands}:
            setting = f"user {user.name} (commands)"
            yield Finding(setting, Severity.RISKY, "may run CONFIG GET", better, why)


def _missing_password(process: ProcessSettings) -> Iterator[Finding]:
    if process.has_password:
        return
    setting, now, severity = "requirepass", "not set", Severity.RISKY
    if not isinstance(process, RedisSettings):
        setting = "requirepass (Sentinel)"
    elif not process.is_protected:
        now, severity = "not set, with protected-mode no", Severity.WRONG
    better = "a long random password"
    why = "anyone who reaches the port can read and change everything"
    yield Finding(setting, severity, now, better, why)


def _missing_master_password(process: ProcessSettings) -> Iterator[Finding]:
    if not process.has_master_password:
        setting = "masterauth" if isinstance(process, RedisSettings) else "auth-pass"
        better = "the same value as Redis's requirepass"
        yield Finding(setting, Severity.WRONG, "not set", better, "Redis requires a password")


REDIS_OPTIONS = {
    "min-replicas-to-write": "min_replicas",
    "min-replicas-max-lag": "max_lag_s",
    "maxmemory": "maxmemory",
    "maxmemory-policy": "policy",
}
SENTINEL_OPTIONS = {
    "quorum": "quorum",
    "down-after-milliseconds": "down_after_ms",
    "failover-timeout": "failover_timeout_ms",
    "parallel-syncs": "parallel_syncs",
}


UNEVEN = "uneven"
"""The kind of a finding about different values."""


def different_between_nodes(settings: Settings) -> Iterator[Finding]:
    """Check that all Redis servers have the same settings, and all Sentinels."""
    why = "the effective value depends on which node is master or which Sentinel is elected"
    for options, processes in (
        (REDIS_OPTIONS, settings.redis),
        (SENTINEL_OPTIONS, settings.sentinels),
    ):
        for name, attribute in options.items():
            values = [(process.node, getattr(process, attribute)) for process in processes]
            most_common = Counter(value for _, value in values).most_common()
            if len(most_common) > 1:
                now = ", ".join(f"{node} {value}" for node, value in values)
                better = f"{most_common[0][0]} everywhere"
                yield Finding(name, Severity.RISKY, now, better, why, kind=UNEVEN)


RESTARTED_MASTER = {
    True: "a master that restarts before a failover has only its last snapshot, and its replicas "
    "copy that",
    False: "a master that restarts before a failover is empty, and its replicas copy that",
}


def redis_settings(settings: Settings) -> Iterator[Finding]:
    """Check the memory, the persistence and the write protection of each Redis."""
    yield from check_each(settings.redis, partial(_memory_findings, settings))
    yield from check_each(settings.redis, _data_findings)


def _memory_findings(settings: Settings, redis: RedisSettings) -> Iterator[Finding]:
    """Check that memory has a limit, and that eviction spares sessions and tag sets."""
    if not redis.maxmemory:
        why = "Redis grows until the kernel kills it"
        yield Finding("maxmemory", Severity.RISKY, "no limit", "256mb", why, kind="no_limit")
    has_site = bool(settings.topology.nodes_with(TYPO3))
    yield from policy_findings(
        redis.policy, redis.maxmemory, has_caches=has_site or None, contents=settings.contents
    )


def _data_findings(redis: RedisSettings) -> Iterator[Finding]:
    """Check that a restarted master still has its data, and that replicas are read-only."""
    if not redis.appendonly:
        severity = Severity.RISKY if redis.has_snapshots else Severity.WRONG
        now = "no" if redis.has_snapshots else 'no, with save ""'
        why = RESTARTED_MASTER[redis.has_snapshots]
        yield Finding("appendonly", severity, now, "yes", why)
    elif redis.appendfsync == "no":
        why = (
            "a machine that crashes loses up to half a minute of writes instead of a second, or "
            "none with `always`"
        )
        yield Finding("appendfsync", Severity.NOTE, "no", "everysec", why)
    elif redis.appendfsync == "always" and redis.rewrites_unsynced:
        why = (
            "it suspends `appendfsync always` during rewrites and full syncs, so a power loss "
            "loses writes"
        )
        yield Finding("no-appendfsync-on-rewrite", Severity.RISKY, "yes", "no", why)
    if not redis.is_read_only:
        why = "a client that is still connected to a former master gets OK, and its writes are lost"
        yield Finding("replica-read-only", Severity.RISKY, "no", "yes", why)


ADVISED_OPTIONS: Mapping[str, Mapping[str, tuple[str, str]]] = {
    "ioredis": {
        "failoverDetector": (
            "true",
            "without it ioredis stays connected to a master that hangs, and writes again only when "
            "that responds and closes the connection",
        ),
        "commandTimeout": (
            "500 (ms)",
            "without it ioredis waits for a master that hangs; when that responds again, it "
            "acknowledges writes that are lost",
        ),
        "connectTimeout": ("250 (ms)", "without it ioredis waits 10 s for a machine that is lost"),
        "sentinelCommandTimeout": (
            "250 (ms)",
            "without it ioredis waits for a Sentinel that hangs, and does not ask the next one",
        ),
    },
    "redis-py": {
        "socket_timeout": (
            "0.5 (s)",
            "without a short timeout redis-py waits for a master that hangs: 5 s in version 8, and "
            "in earlier versions until the master resumes and closes the connection",
        ),
        "socket_connect_timeout": (
            "0.25 (s)",
            "without it redis-py waits 5 s for each connection to a master whose machine is lost",
        ),
        "sentinel_kwargs": (
            "with both timeouts at 0.25 (s) and retry=Retry(NoBackoff(), 0)",
            "without them redis-py waits 5 s for a Sentinel whose machine is lost, and version 8.1 "
            "asks it ten more times",
        ),
    },
    "phpredis": {
        "timeout": (
            "0.25 (s)",
            "without it each request waits 60 s while the machine of the first Sentinel is lost",
        ),
        "read_timeout": ("0.5 (s)", "without it phpredis waits 60 s for a server that hangs"),
    },
}
"""For each library the options that it needs when the master hangs or a machine is lost, each with
a value and the reason. docs/results.md has the measurements."""


def client_options(settings: Settings) -> Iterator[Finding]:
    """Check that the application's client recovers from a hang and from the loss of a machine."""
    if not settings.sentinels:
        return
    client = settings.topology.table(Client)
    for option, (value, why) in ADVISED_OPTIONS.get(client.library or "", {}).items():
        if option not in client.options:
            better = f"{option} {value}"
            yield Finding("client.options", Severity.RISKY, f"no {option}", better, why)


MEMORY_SHARE = 0.9
"""Memory is checked when this share of `maxmemory` is in use."""
EVICTABLE = 0.1
"""At least this share of `maxmemory` should then be evictable."""


def check_running(snapshot: Snapshot) -> list[Finding]:
    """Return the findings about the limits, buffers and users of the servers that answer."""
    findings = [
        replace(finding, node=node.name)
        for node in snapshot.nodes
        for rule in (memory_use, replication_buffers)
        for finding in rule(node)
    ]
    findings += sizing.check_running(snapshot)
    findings += hello_channel.publishers(snapshot)
    return [*findings, *map(_many_clients, health.crowded_servers(snapshot))]


SMALL_BACKLOG = MIB
"""The default of Redis."""
SMALL_BUFFER = 8 * MIB
REPLICA_LIMITS = re.compile(r"(?:slave|replica) (\d+) (\d+)")


def replication_buffers(node: RedisState) -> Iterator[Finding]:
    """Check that a replica can resume, that a full sync can finish, and that keys have room."""

    def finding(setting: str, size: int, better: str, why: str) -> Finding:
        return Finding(setting, Severity.RISKY, f"{size} bytes on {node.name}", better, why)

    backlog, memory = (int(node.info.get(name, 0)) for name in ("repl_backlog_size", "maxmemory"))
    if 0 < backlog < SMALL_BACKLOG and not 0 < memory < 32 * backlog:
        why = "a short interruption or a failover causes a full sync"
        yield finding("repl-backlog-size", backlog, "one minute of writes, at least 1mb", why)
    elif 0 < memory < 2 * backlog:
        why = "the backlog counts towards `maxmemory`: it evicts keys, or Redis refuses writes"
        yield finding("repl-backlog-size", backlog, "an eighth of `maxmemory`", why)
    limits = REPLICA_LIMITS.search(node.settings.get("client-output-buffer-limit", ""))
    smallest = min(filter(None, map(int, limits.groups() if limits else ())), default=SMALL_BUFFER)
    if smallest < SMALL_BUFFER:
        why = "the writes during a full sync exceed it, so the sync restarts forever"
        yield finding("client-output-buffer-limit", smallest, "replica 256mb 64mb 60", why)


def evictable_bytes(info: Mapping[str, Any]) -> float:
    """Estimate how many bytes Redis can evict: the share of evictable keys, applied to all data.

    INFO has the number of keys and of those that expire, but not their sizes. MEMORY USAGE for
    every key would be exact, but it would block a server that is already full.
    """
    keys = redis_replies.key_count(info, "keys")
    data = int(info.get("used_memory_dataset", 0))
    return data * redis_replies.evictable(info) / keys if keys else 0.0


def memory_use(node: RedisState) -> Iterator[Finding]:
    """Check that Redis can evict something when its memory is nearly full."""
    info = node.info
    limit, used = int(info.get("maxmemory", 0)), redis_replies.memory_counted(info)
    evictable = evictable_bytes(info)
    if limit and used >= MEMORY_SHARE * limit and evictable < EVICTABLE * limit:
        yield Finding(
            "maxmemory",
            Severity.RISKY,
            f"{used / MIB:.1f} of {limit / MIB:.1f} MiB in use on {node.name}",
            f"more memory; {redis_replies.room_for_cache(info)}",
            f"{info.get('maxmemory_policy')} can evict only about {evictable / MIB:.1f} MiB: Redis "
            "will soon refuse writes (OOM)",
        )


def _many_clients(server: RedisState | SentinelState) -> Finding:
    if isinstance(server, SentinelState):
        name, node = f"Sentinel {server.name}", server.node
        why = "at the limit Sentinel rejects applications, guards and the other Sentinels"
    else:
        name = node = server.name
        why = "at the limit Redis rejects applications, Sentinels and redis-ha"
    now = f"{server.clients} of {server.max_clients} in use on {name}"
    better = "a higher limit, or fewer connections"
    return Finding("maxclients", Severity.RISKY, now, better, why, node=node)
