"""What only a series of readings shows: failovers, restart loops, and the loss of precious keys.

Prometheus finds these with range queries. The limits here are those of its rules.
"""

from collections import defaultdict, deque
from collections.abc import Iterator
from typing import Any

from redis_ha.cluster.judging.memory import eviction_warnings
from redis_ha.cluster.state import RedisState
from redis_ha.errors import Diagnosis
from redis_ha.guard.storage import Info
from redis_ha.kinds import Kind
from redis_ha.monitor.changes import FAILOVER, MasterChanges, NewStart, calls
from redis_ha.monitor.reading import Reading
from redis_ha.monitor.rules import rules
from redis_ha.monitor.symptoms import Symptom, uptimes
from redis_ha.places import CMD
from redis_ha.wait import now_s

RESTART_WINDOW_S, REDIS_RESTARTS, SENTINEL_RESTARTS = 900, 4, 8
KEY_WINDOW_S, MANY_KEYS = 300, 1000
FAILOVER_WINDOW_S, MOST_FAILOVERS = 3600, 5
"""More failovers than this are one lasting problem, instead of a message for each."""
YOUNG_S = 3
"""A server with less uptime has started since the previous reading."""
SEE_EVENTS = f"`{CMD} events` and `{CMD} logs.redis` show the cause"
UNDO = (
    f"`{CMD} history` lists flushes, and `{CMD} restore --without ID` undoes one and keeps the "
    "later writes"
)
WITHOUT_HISTORY = (
    "; but all servers have just started: if they were rebuilt, they have no history, and only "
    f"`{CMD} restore BACKUP` brings the keys back"
)


class Window:
    """The values of the last `length_s` seconds."""

    def __init__(self, length_s: float) -> None:
        self._length_s = length_s
        self._entries: deque[tuple[float, int]] = deque()

    def add(self, value: int = 1) -> None:
        self._entries.append((now_s(), value))

    def values(self) -> list[int]:
        while self._entries and now_s() - self._entries[0][0] > self._length_s:
            self._entries.popleft()
        return [value for _, value in self._entries]


class Trends:
    """Follows the readings of one set."""

    def __init__(self) -> None:
        self._changes, self._failovers = MasterChanges(), Window(FAILOVER_WINDOW_S)
        self._uptimes_s: dict[str, float] = {}
        self._restarts: dict[str, Window] = defaultdict(lambda: Window(RESTART_WINDOW_S))
        self._keys: dict[int, Window] = defaultdict(lambda: Window(KEY_WINDOW_S))
        self._flushes: dict[str, int] = {}
        self._new_start = NewStart()
        self._evicted: dict[str, Window] = defaultdict(lambda: Window(KEY_WINDOW_S))
        self._precious_entries: dict[str, Any] = {}
        self._eviction_warnings: list[Diagnosis] = []

    def observe(self, reading: Reading) -> list[Symptom]:
        """Take the next reading, and return the events since the previous one."""
        for master in reading.verdict.snapshot.masters:
            self._check_eviction_order(master.info, reading.settings.precious)
        self._count_restarts(reading)
        events = {
            "RedisHaFailover": self._failover(reading),
            "RedisHaPreciousKeysLost": self._lost_keys(reading),
        }
        return [Symptom(rules()[name], event) for name in events for event in events[name]]

    def symptoms(self) -> Iterator[Symptom]:
        """Yield what keeps happening."""
        if sum(self._failovers.values()) > MOST_FAILOVERS:
            finding = Diagnosis("the master keeps failing over", fix=SEE_EVENTS)
            yield Symptom(rules()["RedisHaFailover"], finding)
        for name, restarts in self._restarts.items():
            role, limit = (
                ("sentinel", SENTINEL_RESTARTS) if ":" in name else ("redis", REDIS_RESTARTS)
            )
            if sum(restarts.values()) >= limit:
                finding = Diagnosis("keeps restarting", name, fix=f"`{CMD} logs.{role}` shows why")
                yield Symptom(rules()["RedisHaRestarting"], finding)
        for finding in self._eviction_warnings:
            yield Symptom(rules()["RedisHaEvictsPrecious"], finding)

    def _check_eviction_order(self, info: Info, precious: tuple[int, ...]) -> None:
        """Judge an empty database by the keys that it last had: they may all have been evicted."""
        names = {f"db{number}" for number in precious} & info.keys()
        self._precious_entries |= {name: info[name] for name in names}
        self._eviction_warnings = [*eviction_warnings({**info, **self._precious_entries}, precious)]

    def _count_restarts(self, reading: Reading) -> None:
        verdict = reading.verdict
        in_maintenance = any(warning.kind == Kind.MAINTENANCE for warning in verdict.warnings)
        is_planned = in_maintenance or reading.has_command
        for name, uptime_s in uptimes(verdict.snapshot).items():
            if uptime_s < max(self._uptimes_s.get(name, 0), YOUNG_S) and not is_planned:
                self._restarts[name].add()
            self._uptimes_s[name] = uptime_s

    def _failover(self, reading: Reading) -> Iterator[Diagnosis]:
        old, count = self._changes.master, self._changes.counts[FAILOVER]
        self._changes.observe(reading.verdict.snapshot, has_command=reading.has_command)
        if self._changes.counts[FAILOVER] > count:
            self._failovers.add()
            if sum(self._failovers.values()) <= MOST_FAILOVERS:
                problem = f"has replaced {old} as master in a failover"
                yield Diagnosis(problem, str(self._changes.master), fix=SEE_EVENTS)

    def _lost_keys(self, reading: Reading) -> Iterator[Diagnosis]:
        snapshot = reading.verdict.snapshot
        if not snapshot.master or (info := snapshot.masters[0].info).get("loading"):
            return
        if self._new_start.observe(snapshot, has_command=reading.has_command):
            self._keys.clear()
        has_flushed = self._has_flushed(snapshot.nodes, snapshot.master)
        evicted = self._recent_evictions(snapshot.masters[0])
        for number in reading.settings.precious:
            earlier = self._keys[number].values() or [0]
            self._keys[number].add(keys := info.get(f"db{number}", {}).get("keys", 0))
            # Redis counts the flushes of all databases together, so the keys must go with one.
            is_flushed, most = has_flushed and keys < earlier[-1] / 2, max(earlier)
            if not (is_flushed or (keys < most / 2 and most >= MANY_KEYS)):
                continue
            del self._keys[number]
            if not is_flushed and evicted >= most - keys:
                yield Diagnosis(
                    f"database {number} has lost {most - keys:,} of its {most:,} keys while Redis "
                    f"evicted {evicted:,} keys",
                    fix=f"`{CMD} memory` shows what fills the set, and `{CMD} history` whether a "
                    "client deleted them instead",
                )
            else:
                is_new = all((node.uptime_s or 0) < KEY_WINDOW_S for node in snapshot.nodes)
                yield Diagnosis(
                    f"database {number} has lost {most - keys:,} of its {most:,} keys",
                    fix=UNDO + (WITHOUT_HISTORY if is_new and not is_flushed else ""),
                )

    def _recent_evictions(self, master: RedisState) -> int:
        counts = self._evicted[master.name]
        counts.add(count := int(master.info.get("evicted_keys", 0)))
        return count - min(counts.values())

    def _has_flushed(self, nodes: tuple[RedisState, ...], master: str) -> bool:
        """Return True if the master has flushed any database since the previous reading."""
        before = self._flushes.get(master, 0)
        self._flushes = {
            node.name: calls(node, "flushdb") + calls(node, "flushall") for node in nodes
        }
        return self._flushes[master] > before
