"""Read the names of all keys of a server, and measure a sample of them.

Measuring every key takes too much of the server's time, and one sample of all keys misses the rare
large ones. So the keys of each purpose are sampled until their sum is known within 3 %. TYPO3's tag
sets are all measured, because one may be larger than all others together.
"""

from __future__ import annotations

import re
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from heapq import heappush, heappushpop
from math import sqrt
from statistics import median
from typing import Any

import redis

from redis_ha.memory.key_patterns import Naming, Purpose, as_text, without_ids
from redis_ha.progress import Progress, showing
from redis_ha.wait import now_s, pause_until

MIN_SAMPLE = 500
"""Keys to measure before the sample can be precise."""
MIN_INDEX_SAMPLE = 50_000
"""The same for keys of which a few may be larger than all others together."""
PRECISION = 0.03
"""The accepted error of a total size, as a share of it, with a confidence of 95 %."""
CONFIDENCE = 1.96
"""Standard errors for 95 %."""
MAX_TTLS = 1000
"""TTLs to keep for the median."""


@dataclass(frozen=True, kw_only=True)
class PurposeMemory(Purpose):
    """The keys of a purpose.

    Args:
        keys: their number; an estimate if not all names were read.
        error: the error of `bytes` as a share of it, with a confidence of 95 %.
        measured: the number of measured keys.
        without_ttl, without_ttl_bytes: number and size of the keys that never expire.
        ttl_median_s: the median TTL of the others; None without any.
        keys_a_minute, bytes_a_minute: the growth; None after one measurement.
    """

    keys: int
    bytes: int
    error: float
    measured: int
    without_ttl: int
    without_ttl_bytes: int
    ttl_median_s: float | None
    keys_a_minute: float | None = None
    bytes_a_minute: int | None = None


@dataclass
class Sample:
    """The measured keys of a purpose.

    SCAN returns keys in the order of the hash table, which is random, so the first ones are a
    random sample.

    Args:
        keys: the number of names that were read.
        size, squares: the sum of the sizes, and of their squares.
    """

    purpose: Purpose
    keys: int = 0
    measured: int = 0
    size: float = 0.0
    squares: float = 0.0
    without_ttl: int = 0
    without_ttl_size: float = 0.0
    ttls_ms: list[int] = field(default_factory=list)

    def add(self, size: int, ttl_ms: int) -> None:
        """Add a key with its size in bytes and its TTL; -1 means none."""
        self.measured += 1
        self.size += size
        self.squares += size * size
        if ttl_ms < 0:
            self.without_ttl += 1
            self.without_ttl_size += size
        elif len(self.ttls_ms) < MAX_TTLS:
            self.ttls_ms.append(ttl_ms)

    @property
    def is_precise(self) -> bool:
        """Return True if no more keys need to be measured."""
        if self.measured < (MIN_INDEX_SAMPLE if self.purpose.is_index else MIN_SAMPLE):
            return False
        return CONFIDENCE * self.deviation / sqrt(self.measured) <= PRECISION

    @property
    def deviation(self) -> float:
        """Return the standard deviation of the sizes as a share of their mean."""
        if self.measured < 2 or not self.size:  # noqa: PLR2004 - one key has no deviation
            return 0.0
        mean = self.size / self.measured
        variance = max(0.0, self.squares / self.measured - mean * mean)
        return sqrt(variance * self.measured / (self.measured - 1)) / mean

    def estimate(self, share: float = 1.0) -> PurposeMemory:
        """Return the estimate for all keys.

        Args:
            share: the share of the database's names that were read.
        """
        keys = self.keys / share
        factor = keys / max(self.measured, 1)
        error = 0.0
        if self.measured:
            unmeasured = max(0.0, 1 - self.measured / keys)
            error_of_size = self.deviation**2 / self.measured * unmeasured
            error_of_number = (1 - share) / self.keys
            error = CONFIDENCE * sqrt(error_of_size + error_of_number)
        return PurposeMemory(
            **vars(self.purpose),
            keys=round(keys),
            bytes=round(self.size * factor),
            error=round(error, 4),
            measured=self.measured,
            without_ttl=round(self.without_ttl * factor),
            without_ttl_bytes=round(self.without_ttl_size * factor),
            ttl_median_s=round(median(self.ttls_ms) / 1000, 1) if self.ttls_ms else None,
        )


MAX_LOAD = 0.08
"""The share of the server's time that all commands may use."""
TIMEOUT_S = 30
"""The longest wait for a reply. A large server stalls for seconds, for example while it forks."""
PINGS = 10
RECENT = 25
"""Earlier batches of the same command that the duration of a batch is compared with."""
CHECK_EVERY = 50
"""Batches between two readings of the server's CPU time."""
CPU_TIME = re.compile(r"used_cpu_(?:sys|user):([\d.]+)")
Command = tuple[str | int, ...]


class ThrottledConnection:
    """A connection that pauses after each batch of commands, so that it uses little server time.

    The time that a batch uses is estimated from the time until its reply begins:

    - The network's share is subtracted: the time of the fastest PING.
    - Other clients of a busy server delay the reply. That makes the pauses longer.
    - Slow machines delay it as well, although the server is idle. So the time of a batch is the
      lower quartile of the recent ones.
    - All batches together use at most the CPU time that the server reports.

    Args:
        share: the share of the server's time to use.
    """

    def __init__(self, client: redis.Redis, share: float = MAX_LOAD) -> None:
        self.busy_s = 0.0
        self._recent_s: dict[str, deque[float]] = defaultdict(lambda: deque(maxlen=RECENT))
        self._connection = client.connection_pool.get_connection()
        self._pause_factor = 1 / share - 1
        self._next_s = self._reply_s = 0.0
        self._batches, self._estimated_s, self._correction = 0, 0.0, 1.0
        self._ping_s = 0.0
        self._cpu_s = self._read_cpu_s()
        self._ping_s = min(self._send([("PING",)])[0] for _ in range(PINGS))

    def execute(self, *commands: Command) -> list[Any]:
        """Send a batch of commands after the pause for the last one; return the replies.

        Raises:
            redis.RedisError: the server does not reply, or refuses a command.
        """
        pause_until(self._next_s)
        duration_s, replies = self._send(commands)
        recent_s = self._recent_s[str(commands[0][0])]
        recent_s.append(duration_s)
        estimated_s = sorted(recent_s)[len(recent_s) // 4]
        self._estimated_s += estimated_s
        busy_s = estimated_s * self._correction
        self.busy_s += busy_s
        self._next_s = self._reply_s + busy_s * self._pause_factor
        self._batches += 1
        if self._batches % CHECK_EVERY == 0:
            self._check_cpu_time()
        return replies

    def _check_cpu_time(self) -> None:
        """Correct the estimates if the server used less CPU time for all its clients."""
        before_s, self._cpu_s = self._cpu_s, self._read_cpu_s()
        if self._estimated_s:
            self._correction = min(1.0, (self._cpu_s - before_s) / self._estimated_s)
        self._estimated_s = 0.0

    def _read_cpu_s(self) -> float:
        (reply,) = self._send([("INFO", "cpu")])[1]
        return sum(map(float, CPU_TIME.findall(str(reply))))

    def _send(self, commands: Sequence[Command]) -> tuple[float, list[Any]]:
        """Return the time until the reply without the network's share, and the replies."""
        connection = self._connection
        packed = connection.pack_commands(commands)  # type: ignore[no-untyped-call]
        sent_s = now_s()
        connection.send_packed_command(packed)  # type: ignore[no-untyped-call]
        if not connection.can_read(TIMEOUT_S):
            raise redis.TimeoutError("Timeout reading from socket")
        self._reply_s = now_s()
        duration_s = max(0.0, self._reply_s - sent_s - self._ping_s)
        return duration_s, [connection.read_response() for _ in commands]


MAX_NAMES = 2_000_000
"""Names to read from all databases together."""
SCAN_COUNT = 1000
BATCH_KEYS = 64
"""Keys to measure in a batch. Redis reads 16 KiB at once and replies to them together."""
BATCH_BYTES = 5_000
"""The length of their names, each of which is sent twice."""
LARGEST = 10
"""The number of keys in the table of the largest."""


@dataclass(frozen=True, order=True)
class Key:
    """A key, its type and its size in bytes."""

    size: int
    database: int
    name: str
    kind: str = ""


@dataclass
class ScannedKeys:
    """The samples of all purposes, and the largest keys.

    Args:
        shares: for each database, the share of names that were read.
    """

    samples: dict[Purpose, Sample] = field(default_factory=dict)
    shares: dict[int, float] = field(default_factory=dict)
    largest: list[Key] = field(default_factory=list)

    @property
    def read(self) -> int:
        """Return the number of names that were read. Another thread may ask during the scan."""
        return sum(sample.keys for sample in [*self.samples.values()])

    @property
    def measured(self) -> int:
        """Return the number of measured keys."""
        return sum(sample.measured for sample in self.samples.values())

    def estimates(self) -> list[PurposeMemory]:
        """Return an estimate for each purpose, the largest first."""
        estimates = (
            sample.estimate(self.shares[purpose.database])
            for purpose, sample in self.samples.items()
        )
        return sorted(estimates, key=lambda estimate: -estimate.bytes)

    def add(self, purpose: Purpose, key: Key, ttl_ms: int) -> None:
        """Add a measured key."""
        self.samples[purpose].add(key.size, ttl_ms)
        if len(self.largest) < LARGEST:
            heappush(self.largest, key)
        else:
            heappushpop(self.largest, key)


def scan_keys(
    server: ThrottledConnection,
    sizes: Mapping[int, int],
    naming: Callable[[int], Naming],
    *,
    every: bool = False,
    max_names: int = MAX_NAMES,
    node: str = "",
) -> ScannedKeys:
    """Read the names of keys in all databases, and measure as many as a precise estimate needs.

    Args:
        sizes: the number of keys in each database.
        naming: returns the function that finds the purpose of a database's keys.
        every: read all names and measure all keys.
        node: the name of the server in the display of progress.
    """
    keys, total = ScannedKeys(), sum(sizes.values())
    share = 1.0 if every else min(1.0, max_names / max(total, 1))
    planned = round(total * share)
    with showing(lambda: [Progress(node, "reading keys", keys.read, planned)]):
        for database, size in sizes.items():
            server.execute(("SELECT", database))
            limit = None if every else size * share
            read = _scan_database(server, database, naming(database), keys, limit)
            keys.shares[database] = min(1.0, read / size) if share < 1 else 1.0
    keys.largest = [_with_type(server, key) for key in sorted(keys.largest, reverse=True)]
    return keys


def _scan_database(
    server: ThrottledConnection,
    database: int,
    purpose_of: Naming,
    keys: ScannedKeys,
    limit: float | None,
) -> int:
    """Scan the selected database; return the number of names that were read.

    Args:
        limit: stop after this number of names; None measures every key.
    """
    read = 0
    pending: list[tuple[Purpose, str]] = []
    for names in _scan_names(server):
        for purpose, group in _group_by_purpose(purpose_of, names):
            sample = keys.samples.setdefault(purpose, Sample(purpose))
            sample.keys += len(group)
            if limit is None or not sample.is_precise:
                pending += [(purpose, name) for name in group]
        while len(pending) >= BATCH_KEYS:
            _measure_batch(server, database, pending, keys)
        read += len(names)
        if limit is not None and read >= limit:
            break
    while pending:
        _measure_batch(server, database, pending, keys)
    return read


def _group_by_purpose(
    purpose_of: Naming, names: Iterable[str]
) -> Iterable[tuple[Purpose, list[str]]]:
    groups: dict[int, tuple[Purpose, list[str]]] = {}  # hashing an id is faster than a purpose
    for name in names:
        purpose = purpose_of(name)
        groups.setdefault(id(purpose), (purpose, []))[1].append(name)
    return groups.values()


def _scan_names(server: ThrottledConnection) -> Iterator[list[str]]:
    cursor = "0"
    while True:
        ((cursor, names),) = server.execute(("SCAN", cursor, "COUNT", SCAN_COUNT))
        yield names
        if cursor == "0":
            return


def _measure_batch(
    server: ThrottledConnection,
    database: int,
    pending: list[tuple[Purpose, str]],
    keys: ScannedKeys,
) -> None:
    """Measure the first pending keys, and remove them from the list."""
    count = length = 0
    for _, name in pending[:BATCH_KEYS]:
        count, length = count + 1, length + len(name)
        if length > BATCH_BYTES:
            break
    batch = pending[:count]
    del pending[:count]
    commands = (
        command for _, name in batch for command in (("MEMORY", "USAGE", name), ("PTTL", name))
    )
    replies = server.execute(*commands)
    for (purpose, name), size, ttl_ms in zip(batch, replies[::2], replies[1::2], strict=True):
        if size is not None:  # None: the key was deleted meanwhile
            keys.add(purpose, Key(size, database, name), ttl_ms)


def _with_type(server: ThrottledConnection, key: Key) -> Key:
    """Return a key with its type, and without session ids in its name."""
    _, kind = server.execute(("SELECT", key.database), ("TYPE", key.name))
    return Key(key.size, key.database, as_text(without_ids(key.name)), kind)
