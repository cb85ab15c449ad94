"""Write test data that resemble a TYPO3 site's, for memory measurements."""

import random
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, cast

import redis

from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.cluster.reading.redis_replies import memory_counted
from redis_ha.errors import RedisHaError
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log, no_log
from redis_ha.text import MIB, parse_size
from redis_ha.values import TextPattern
from redis_ha.wait import DAY_S

PREFIX = "redis-ha-fill-"
"""The beginning of every key."""
SIZE = TextPattern(
    r"^(0|[1-9][0-9]{0,5}mb|[1-9][0-9]{0,2}gb)$",
    "a size such as `100mb` or `2gb`, or `0` to remove the test data",
)
FULL = 0.9
"""The share of `maxmemory` that may be in use afterwards."""
BATCH_PAGES = 100
SCAN_COUNT = 500
WAIT_MS = 500
"""The timeout for a replica to confirm a batch."""
CACHES = (
    # name, entries per page, tags per entry, median size, deviation of its logarithm, TTL
    ("pages", 2, 6, 6000, 0.8, DAY_S),
    ("rootline", 1, 2, 1200, 0.3, 30 * DAY_S),
    ("hash", 3, 1, 800, 1.0, DAY_S),
)
"""The cache entries of a page, modelled on TYPO3 13.4 with compression."""
VISITORS = 3
"""Frontend sessions per page."""
PAGES_PER_EDITOR = 50


@dataclass(frozen=True)
class FillResult:
    """The record of `memory --fill`.

    Args:
        removed: the number of keys from an earlier run that were removed.
        made: the number of new keys.
        bytes: their size.
    """

    node: str
    database: int
    removed: int
    made: int
    bytes: int


def chosen_size(size: str) -> int:
    """Return the bytes of the option `--fill`.

    Raises:
        RedisHaError: it is not a size.
    """
    if not re.fullmatch(SIZE.pattern, size):
        raise RedisHaError(f"--fill: takes {SIZE.words}, not `{size}`")
    return parse_size(size) or 0


def fill(environment: Environment, size: int, tell: Log = no_log) -> FillResult:
    """Replace the test data of an earlier run; size 0 only removes them.

    Raises:
        CheckFailed: there is no master.
        RedisHaError: `maxmemory` is too low.
    """
    snapshot = query.read_snapshot(environment)
    master = health.require_master(snapshot)
    database = environment.topology.redis.databases - 1
    with redis_client(environment, environment.node(master), database=database) as client:
        require_room(client, size, _test_data_size(client))
        removed = sum(client.unlink(*names) for names in _key_names(client) if names)
        if not size:
            return FillResult(master, database, int(removed), 0, 0)
        before = _data_size(client)
        for pipeline in _page_batches(client):
            pipeline.execute()
            if snapshot.replicas:
                send(client, "WAIT", "1", str(WAIT_MS))
            written_size = _data_size(client) - before
            if written_size >= size:
                break
            tell(f"{written_size / MIB:,.0f} of {size / MIB:,.0f} MiB")
        written = sum(len(names) for names in _key_names(client))
        return FillResult(
            master, database, int(removed), written, max(0, _data_size(client) - before)
        )


def require_room(client: redis.Redis, size: int, removable: int) -> None:
    """Check that the test data fit into `maxmemory`, or into half of the machine without a limit.

    Args:
        removable: bytes of an earlier run, which will be removed.

    Raises:
        RedisHaError: they do not.
    """
    info = client.info("memory")
    limit = int(info["maxmemory"]) or int(info.get("total_system_memory", 0)) // 2
    room = int(FULL * limit) - memory_counted(info) + removable
    if size > room:
        raise RedisHaError(
            f"--fill: {size / MIB:,.0f} MiB do not fit: {memory_counted(info) / MIB:,.0f} of "
            f"{limit / MIB:,.0f} MiB are in use, there is room for {max(0, room) / MIB:,.0f} MiB; "
            "raise `redis.maxmemory` or write less"
        )


def _data_size(client: redis.Redis) -> int:
    """Return the used memory without the buffers of replicas and clients."""
    info = client.info("memory")
    buffers = ("mem_total_replication_buffers", "mem_clients_normal")
    return memory_counted(info) - sum(int(info.get(name, 0)) for name in buffers)


def _test_data_size(client: redis.Redis) -> int:
    """Estimate the size of an earlier run's data, which are alone in their database."""
    sizes = [client.memory_usage(key) or 0 for key in next(_key_names(client), [])]
    return sum(sizes) * int(client.dbsize()) // len(sizes) if sizes else 0


def _key_names(client: redis.Redis) -> Iterator[list[str]]:
    cursor = 0
    while True:
        cursor, names = cast(Any, client).scan(cursor, match=f"{PREFIX}*", count=SCAN_COUNT)
        yield names
        if not cursor:
            return


def _page_batches(client: redis.Redis) -> Iterator[Any]:
    """Yield pipelines with the keys of some pages, without end."""
    rng, page = random.Random(13), 0  # noqa: S311 - the same data every time, no secret
    while True:
        pipeline = client.pipeline(transaction=False)
        for _ in range(BATCH_PAGES):
            page += 1
            _write_page(pipeline, page, rng)
        yield pipeline


def _write_page(pipeline: Any, page: int, rng: random.Random) -> None:
    """Write the cache entries and sessions of a page."""
    for cache, entries, tags, size, deviation, ttl_s in CACHES:
        for _ in range(entries):
            identifier = f"{page}_{rng.getrandbits(64):016x}"
            content = _content(rng, size, deviation)
            pipeline.set(f"{PREFIX}{cache}-identData:{identifier}", content, ex=ttl_s)
            names = [f"pageId_{page}", *(_tag(rng, page) for _ in range(tags - 1))]
            pipeline.sadd(f"{PREFIX}{cache}-identTags:{identifier}", *names)
            for name in names:
                pipeline.sadd(f"{PREFIX}{cache}-tagIdents:{name}", identifier)
    sessions = ["FE"] * VISITORS
    if page % PAGES_PER_EDITOR == 0:
        sessions.append("BE")
    for kind in sessions:
        name = f"{PREFIX}typo3_ses_{kind}_{'0' * 40}_{rng.getrandbits(256):064x}"
        pipeline.set(name, _content(rng, 400, 0.4))


def _tag(rng: random.Random, page: int) -> str:
    """Return a record's tag, or one time in ten a template's."""
    if rng.random() < 0.1:  # noqa: PLR2004 - one in ten
        return f"template_{int(rng.paretovariate(1)) % 100}"
    return f"tt_content_{page * 10 + rng.randrange(10)}"


def _content(rng: random.Random, size: int, deviation: float) -> str:
    return "x" * int(min(size * 20, size * rng.lognormvariate(0, deviation)) + 1)
