"""A restarted server waits for the servers that may have its last writes, and no longer."""

import pytest

from redis_ha.guard.disk import CHOSEN, LOADED
from tests.unit.guard.simulation import faults

pytestmark = pytest.mark.slow


def crash_with_unwritten_data(bench):
    """Leave the last confirmed writes on the second node alone, without a mark after them."""
    master, complete, stale = bench.nodes
    bench.run_until(lambda: not any(node.redis.is_rewriting for node in bench.nodes))
    faults.lag(stale)
    faults.hang_guard(master)
    written = [*master.file.states]
    bench.run(0.5)
    faults.crash(master)
    master.file.states = written
    faults.wake(master)
    faults.wake(stale)
    assert bench.world.confirmed & complete.redis.data.writes & ~master.file.data.writes


def has_lost(bench):
    bench.pause_s()
    (master,) = bench.world.masters
    return bool(bench.world.confirmed & ~master.redis.data.writes)


@pytest.mark.parametrize("hands_over", [False, True])
@pytest.mark.parametrize("delay", [faults.hang, faults.hang_guard, faults.kill_guard])
@pytest.mark.parametrize("away_s", [1, 9])
def test_replica_that_returns_in_time_saves_the_writes(start, hands_over, delay, away_s):
    bench = start(hands_over=hands_over)
    master, complete, _ = bench.nodes
    crash_with_unwritten_data(bench)
    delay(complete)
    bench.run(0.2)
    master.start_redis()
    bench.run(away_s)
    faults.wake(complete)
    assert not has_lost(bench)
    assert not any(node.kept_files.alarms for node in bench.nodes)


def test_replica_that_returns_too_late_raises_the_alarm(start):
    bench = start()
    master, complete, _ = bench.nodes
    crash_with_unwritten_data(bench)
    faults.hang(complete)
    bench.run(0.2)
    master.start_redis()
    assert has_lost(bench)
    assert bench.sent(master, f"^waiting: {complete.address} may have writes")
    faults.wake(complete)
    bench.run(3)
    assert complete.kept_files.alarms


def start_two(bench, loading_s=0):
    """Stop all servers and start two again; return the third node."""
    bench.run_until(lambda: not any(node.redis.is_rewriting for node in bench.nodes))
    faults.crash_all(bench.nodes[0])
    for node in bench.nodes[:2]:
        node.start_redis(loading_s)
    return bench.nodes[2]


@pytest.mark.parametrize(
    ("down_after_s", "loading_s", "pause_s"), [(1, 0, 10), (4, 0, 20), (2, 12, 22)]
)
def test_wait_counts_from_the_end_of_loading(start, down_after_s, loading_s, pause_s):
    bench = start(down_after_s=down_after_s)
    start_two(bench, loading_s)
    assert pause_s < bench.pause_s() < pause_s + 1.5


@pytest.mark.parametrize(
    "fault", [faults.restart_guard, faults.set_clock_ahead, faults.set_clock_back]
)
def test_wait_ignores_the_clock_and_a_restart_of_the_guard(start, fault):
    bench = start()
    start_two(bench)
    for node in bench.nodes:
        bench.clock.after(5, fault, node)
    assert 10 < bench.pause_s() < 11.5


def test_damaged_state_file_does_not_change_the_wait(start):
    bench = start()
    bench.nodes[0].files[LOADED] = "\0\0\0"
    start_two(bench)
    assert 10 < bench.pause_s() < 11.5


@pytest.mark.parametrize("loading_s", [0, 25])
def test_wait_lasts_as_long_as_the_last_load(start, loading_s):
    bench = start()
    start_two(bench).start_redis(loading_s)
    assert loading_s < bench.pause_s() < loading_s + 1


@pytest.mark.parametrize("size", [3, 5])
def test_master_that_returns_last_is_not_replaced_while_sentinels_reconnect(start, size):
    bench = start(size=size)
    master, *replicas = bench.nodes
    bench.run_until(lambda: not any(node.redis.is_rewriting for node in bench.nodes))
    faults.crash_all(master)
    for node in replicas:
        node.start_redis()
        bench.run(0.03)  # their guards then survey the set at different times
    bench.run(6)
    for node in bench.nodes:  # a real Sentinel tries to connect only once in each ping period
        watched = node.sentinel.servers[master]
        watched.is_blocked = True
        bench.clock.after(1, setattr, watched, "is_blocked", False)
    master.start_redis()
    bench.run(3)
    assert bench.world.masters == [master]
    assert not any(bench.sent(node, "^taking over") for node in replicas)


def test_server_that_keeps_failing_to_load_does_not_prolong_the_wait(start):
    bench = start()
    third = start_two(bench)
    for at_s in range(0, 30, 3):
        bench.clock.after(at_s, third.start_redis, 60)
        bench.clock.after(at_s + (2 if at_s else 2.5), faults.crash, third)
    assert bench.pause_s() < 11.5


def test_selected_data_end_the_wait(start):
    bench = start()
    start_two(bench)
    bench.nodes[1].files[CHOSEN] = ""
    assert bench.pause_s() < 1.5
