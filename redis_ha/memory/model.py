"""The record of `memory`: its use, what can be evicted, and a recommended limit."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from redis_ha.cluster.reading import redis_replies
from redis_ha.doctor.eviction import serves_queue
from redis_ha.memory.scan import Key, PurposeMemory
from redis_ha.providers import EXISTING
from redis_ha.text import MIB, as_size, mib

ROOMY = 0.75
"""Share of `maxmemory` for today's data, which can then grow by a third."""
FIXED = 0.5
"""Share of `maxmemory` for data that cannot be evicted; caches use the rest."""
NOT_KEYS = 0.1
"""Share of `maxmemory` from which scripts or the buffers of clients get a finding."""


@dataclass(frozen=True)
class ServerMemory:
    """Memory of one Redis from INFO, in bytes.

    Args:
        counted: the size that Redis compares with `maxmemory`.
        resident: the memory that the operating system has given to Redis.
        overhead: internal structures and client buffers.
        data: keys and values.
        backlog: the replication backlog.
        copied: memory pages copied during the last snapshot or AOF rewrite.
        machine: all memory of the machine; 0 if unknown.
        free: available memory of the machine; None if unknown.
        evicted: number of keys since the start.
        scripts: functions, and the texts of `script_count` cached scripts.
        clients: the buffers of clients.
        serves_queue: it has run the commands of a queue.
    """

    node: str
    counted: int
    resident: int
    overhead: int
    data: int
    backlog: int
    peak: int
    maxmemory: int
    policy: str
    copied: int
    machine: int
    evicted: int
    expired: int
    free: int | None = None
    scripts: int = 0
    script_count: int = 0
    clients: int = 0
    serves_queue: bool = False

    @property
    def excess_scripts(self) -> int:
        """Return the bytes of scripts if there are so many that they take the room of keys."""
        return self.scripts if self.scripts > NOT_KEYS * (self.maxmemory or self.counted) else 0

    @property
    def fragmentation(self) -> float:
        """Return the ratio of resident memory to memory in use."""
        return self.resident / max(self.counted, 1)


def server_memory(node: str, info: Mapping[str, Any], free: int | None = None) -> ServerMemory:
    """Return the memory of a Redis from its INFO reply."""

    def number(key: str) -> int:
        return int(info.get(key, 0) or 0)

    return ServerMemory(
        node=node,
        counted=redis_replies.memory_counted(info),
        resident=number("used_memory_rss"),
        overhead=number("used_memory_overhead") - number("mem_not_counted_for_evict"),
        data=number("used_memory_dataset"),
        backlog=number("mem_replication_backlog"),
        peak=number("used_memory_peak"),
        maxmemory=number("maxmemory"),
        policy=str(info.get("maxmemory_policy", "noeviction")),
        copied=max(number("rdb_last_cow_size"), number("aof_last_cow_size")),
        machine=number("total_system_memory"),
        evicted=number("evicted_keys"),
        expired=number("expired_keys"),
        free=free,
        scripts=number("used_memory_scripts"),
        script_count=number("number_of_cached_scripts"),
        clients=number("mem_clients_normal"),
        serves_queue=serves_queue(info),
    )


@dataclass(frozen=True)
class Growth:
    """The change of a server during the measurement: bytes, and the number of evicted keys."""

    over_s: float
    bytes: int
    evicted: int


@dataclass(frozen=True, kw_only=True)
class Memory:
    """The measured keys of one Redis, and the memory limit that applies to them.

    `rules.memory_json` adds the values that follow from these fields.

    Args:
        seen_on: the node whose keys were measured.
        server: the memory of the master, or of the same server if there is no master.
        purposes: the largest first.
        took_s: the duration of the last measurement.
        busy_share: the share of the server's time that it used.
        read: the number of names that were read.
        measured: the number of measured keys.
    """

    provider: str
    inventory: str | None = None
    seen_on: str
    role: str
    server: ServerMemory
    growth: Growth
    purposes: tuple[PurposeMemory, ...]
    largest: tuple[Key, ...]
    took_s: float
    busy_share: float
    read: int
    measured: int

    def fixed_size(self, purpose: PurposeMemory) -> int:
        """Return the bytes of a purpose that Redis cannot evict under its policy."""
        if self.server.policy == "noeviction":
            return purpose.bytes
        return purpose.without_ttl_bytes if self.server.policy.startswith("volatile") else 0

    @property
    def size(self) -> int:
        """Return the bytes of all keys."""
        return sum(purpose.bytes for purpose in self.purposes)

    @property
    def without_ttl_size(self) -> int:
        """Return the bytes of keys that never expire."""
        return sum(purpose.without_ttl_bytes for purpose in self.purposes)

    @property
    def fixed(self) -> int:
        """Return the bytes that Redis cannot evict, including overhead."""
        return min(self.server.counted, sum(map(self.fixed_size, self.purposes)) + self.overhead)

    @property
    def overhead(self) -> int:
        """Return the memory in use that is not explained by keys."""
        return max(0, self.server.counted - self.size)


@dataclass(frozen=True)
class Recommendation:
    """A value for `maxmemory` in bytes, and the reason."""

    maxmemory: int
    why: str


def recommend(memory: Memory) -> Recommendation:
    """Return the largest of several values for `maxmemory`; never less than the current one.

    Scripts that pile up would fill any limit, so they and their evictions do not count.
    """
    server, scripts = memory.server, memory.server.excess_scripts
    for_data = Recommendation(
        int((server.counted - scripts) / ROOMY), f"today's data then take {ROOMY:.0%} of it"
    )
    for_fixed = Recommendation(
        int((memory.fixed - scripts) / FIXED),
        f"data that cannot be evicted then take {FIXED:.0%} of it",
    )
    options = [for_data, for_fixed]
    if server.policy == "noeviction":
        options = [for_data]
    elif server.evicted and server.maxmemory and not scripts:
        why = f"{server.evicted:,} keys were evicted: caches need 50% more"
        options = [for_fixed, Recommendation(int(server.maxmemory * 1.5), why)]
    largest = max(options, key=lambda option: option.maxmemory)
    if server.maxmemory >= largest.maxmemory:
        return Recommendation(server.maxmemory, "it is enough")
    return Recommendation(round_size(largest.maxmemory), largest.why)


def round_size(size: float) -> int:
    """Return the next of 64, 96, 128, 192, … MiB."""
    step = 64 * MIB
    while True:
        for rounded in (step, step * 3 // 2):
            if size <= rounded:
                return rounded
        step *= 2


def memory_verdict(memory: Memory) -> str:
    """Return a summary in one line."""
    server, share = memory.server, memory.fixed / max(memory.server.counted, 1)
    fixed = f"{share:.0%} of that cannot be evicted ({server.policy})"
    if memory.purposes and not any(map(memory.fixed_size, memory.purposes)):
        fixed = f"all keys can be evicted ({server.policy})"
    if server.excess_scripts:
        fixed += f"; {mib(server.scripts)} are cached scripts"
    if not server.maxmemory:
        return f"{mib(server.counted)} in use without a limit, {fixed}"
    used = f"{mib(server.counted)} of {mib(server.maxmemory)} in use, {fixed}"
    better = recommend(memory)
    setting = "maxmemory" if memory.provider == EXISTING else "redis.maxmemory"
    if better.maxmemory > server.maxmemory:
        return f"{used}; `{setting}` should be {as_size(better.maxmemory)}"
    return f"{used}; `{setting}` is enough"
