"""The guards set `appendfsync` so that a confirmed write is on a disk."""

import pytest

from tests.unit.guard.simulation import faults

pytestmark = pytest.mark.slow


@pytest.fixture
def bench(start):
    bench = start(syncs_replicas=True, hands_over=True)
    bench.run_until(lambda: values(bench) == ["everysec", "always", "always"])
    return bench


def values(bench):
    return [node.redis.settings["appendfsync"] for node in bench.nodes]


def test_former_master_syncs_each_write_before_it_joins(bench):
    old = bench.nodes[0]
    at_join = bench.before(old, "REPLICAOF 10", lambda: values(bench)[0])
    faults.hang(old)
    bench.run_until(lambda: len(bench.world.masters) == 2)
    bench.run(3)
    faults.wake(old)
    bench.run_until(lambda: old.redis.is_linked and sorted(values(bench))[-1] == "everysec")
    assert at_join == ["always"]
    assert [value == "everysec" for value in values(bench)] == [
        node.redis.is_master for node in bench.nodes
    ]


def test_master_syncs_each_write_until_a_replica_has_rewritten_its_file(bench):
    master, replica, _ = bench.nodes
    faults.crash(replica)
    bench.run(1)
    assert values(bench)[0] == "everysec"
    replica.start_redis()
    bench.run_until(lambda: replica.redis.is_rewriting)
    replica.redis.is_rewriting = True  # the model no longer ends this rewrite
    bench.run(10)
    assert values(bench) == ["always"] * 3
    replica.redis.is_rewriting = False
    assert bench.run_until(lambda: values(bench)[0] == "everysec") < 4
    replica.redis.is_rewriting = True  # an ordinary rewrite, during which the old files count
    bench.run(10)
    assert master.redis.settings["appendfsync"] == "everysec"


def test_master_with_a_full_disk_keeps_its_value(bench):
    master, replica, _ = bench.nodes
    faults.crash(replica)
    bench.run(0.5)
    master.is_disk_full = True
    replica.start_redis()
    bench.run_until(lambda: len(master.redis.links) == 2)
    bench.run(0.5)
    assert values(bench)[0] == "everysec"


def test_master_that_needs_no_replica_syncs_each_write(start):
    assert values(start(syncs_replicas=True, min_replicas=0)) == ["always"] * 3


def test_adopted_servers_keep_their_value(start):
    assert values(start()) == ["everysec"] * 3
