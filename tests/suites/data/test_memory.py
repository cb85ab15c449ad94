"""`memory`: estimates are close to a full count, and only a replica is read."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from redis_ha import report
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.errors import RedisHaError
from redis_ha.memory import fill, rules, run
from redis_ha.memory.model import Memory
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until
from tests.suites.conftest import SaveRecord
from tests.suites.support.server_settings import query_all

SIZE = 24 << 20
SPECIAL_KEY = "strange\x1b[2J\n:\udcff"
READ_COMMANDS = ("cmdstat_scan", "cmdstat_memory|usage", "cmdstat_type")


@pytest.fixture(scope="module")
def filled(environment: Environment) -> Iterator[Environment]:
    set_policy = partial(query_all, environment, "CONFIG", "SET", "maxmemory-policy")
    fill.fill(environment, SIZE)
    try:
        set_policy("volatile-ttl")  # as for TYPO3, whose keys these imitate
        yield environment
    finally:
        set_policy(environment.topology.redis.maxmemory_policy)
        fill.fill(environment, 0)


@contextmanager
def connected(environment: Environment, name: str | None = None) -> Iterator[Any]:
    """Connect to the filled database of a node, by default the master."""
    node = environment.node(name or str(query.read_snapshot(environment).master))
    with redis_client(environment, node) as client:
        client.connection_pool.connection_kwargs["db"] = environment.topology.redis.databases - 1
        yield client


def read_counts(environment: Environment) -> dict[str, int]:
    """Return how often the master has executed the commands that `memory` uses."""
    with connected(environment) as client:
        stats = client.info("commandstats")
    return {name: stats.get(name, {}).get("calls", 0) for name in READ_COMMANDS}


def sizes(memory: Memory) -> dict[tuple[int, str, str], int]:
    return {(keys.database, keys.name, keys.kind): keys.bytes for keys in memory.purposes}


def wait_for_replicas(environment: Environment) -> None:
    """Wait until all nodes have the same number of keys."""

    def counts() -> set[int]:
        counts_ = set()
        for view in query.read_snapshot(environment).nodes:
            with connected(environment, view.name) as client:
                counts_.add(client.dbsize())
        return counts_

    wait_until(
        counts,
        accept=lambda counts_: len(counts_) == 1,
        what="the same number of keys",
        timeout_s=30,
    )


def test_estimates_are_close_to_a_full_count_and_the_master_is_not_read(
    filled: Environment, save_record: SaveRecord
) -> None:
    wait_for_replicas(filled)
    counts = read_counts(filled)
    sampled, counted = run.examine_memory(filled), run.examine_memory(filled, every=True)
    assert read_counts(filled) == counts
    assert sampled.role == counted.role == "replica"
    assert sampled.measured < counted.measured == counted.read
    estimates, exact = sizes(sampled), sizes(counted)
    assert estimates.keys() == exact.keys()
    assert sum(estimates.values()) == pytest.approx(sum(exact.values()), rel=0.05)
    for purpose, size in exact.items():
        assert estimates[purpose] == pytest.approx(size, rel=0.1), purpose
    kinds = {(purpose.name, purpose.kind) for purpose in sampled.purposes}
    caches = {(f"{fill.PREFIX}{name}", kind) for name, *_ in fill.CACHES for kind in ("entries",)}
    assert caches | {("TYPO3 sessions", "frontend")} <= kinds
    worst = max(abs(estimates[purpose] / size - 1) for purpose, size in exact.items())
    shares = f"{sampled.busy_share:.1%} of a replica's time, {sampled.took_s:.1f} s"
    summary = f"{sampled.read} keys: {shares}, {worst:.1%} off at most"
    save_record("memory", rules.memory_json(sampled), summary)


def test_memory_includes_all_data(filled: Environment) -> None:
    memory = run.examine_memory(filled)
    assert SIZE * 0.7 < memory.size < SIZE * 1.3
    assert 0 < memory.without_ttl_size < memory.fixed < memory.server.counted
    assert memory.largest
    assert all(key.kind for key in memory.largest)


def test_memory_counts_a_key_whose_name_is_not_text(filled: Environment, tmp_path: Path) -> None:
    with connected(filled) as client:
        client.set(SPECIAL_KEY, "x" * 200_000, ex=600)
        try:
            wait_for_replicas(filled)
            memory = run.examine_memory(filled)
        finally:
            client.unlink(SPECIAL_KEY)
    assert memory.largest[0].name == SPECIAL_KEY.replace("\udcff", "\\xff")
    report.save_report(record := tmp_path / "memory.json", rules.memory_json(memory))
    assert "\\xff" in record.read_text()
    assert "</html>" in report.write_memory_report(record).read_text()
    assert [keys.without_ttl for keys in memory.purposes if keys.name.startswith("str")] == [0]


def test_memory_with_an_interval_reports_growth(filled: Environment) -> None:
    memory = run.examine_memory(filled, over_s=1)
    assert all(keys.keys_a_minute is not None for keys in memory.purposes)
    assert memory.growth.over_s >= 1


def test_fill_refuses_more_than_maxmemory_and_deletes_nothing(
    filled: Environment,
) -> None:
    with connected(filled) as client:
        count = client.dbsize()
        with pytest.raises(RedisHaError, match="do not fit"):
            fill.fill(filled, 9999 << 30)
        assert client.dbsize() == count


def test_fill_with_0_deletes_only_its_own_keys(environment: Environment) -> None:
    with connected(environment) as client:
        client.set("somebody:else", "1", ex=600)
        try:
            fill.fill(environment, 1 << 20)
            assert client.dbsize() > 1
            fill.fill(environment, 0)
            assert client.keys("*") == ["somebody:else"]
        finally:
            client.unlink("somebody:else")
