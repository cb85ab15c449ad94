"""Commands wait for a state of the set, and say why it does not come."""

from dataclasses import replace

import pytest

from redis_ha import progress
from redis_ha.cluster.changing import wait
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.errors import CheckFailed, TimedOut


def snapshot(fake):
    return query.read_snapshot(fake.environment)


def duration_s(fake, action):
    start_s = fake.world.now_s
    action()
    return fake.world.now_s - start_s


def test_timeout_has_the_last_problem_and_its_reason(fake):
    fake.machine("redis3").stop("redis")
    message = r"the set is healthy; last seen: redis3 is down; .*redis3: redis is not running"
    with pytest.raises(TimedOut, match=message):
        wait.wait_healthy(fake.environment)


def test_lasting_problem_ends_the_wait_early(fake):
    fake.master.set("min-replicas-to-write", "3")
    start_s = fake.world.now_s
    with pytest.raises(
        CheckFailed, match=r"will not become healthy by itself: redis1 .*min-replicas"
    ):
        wait.wait_healthy(fake.environment, timeout_s=600)
    assert fake.world.now_s - start_s < 2 * wait.STUCK_S


@pytest.mark.parametrize("goal", [wait.wait_healthy, wait.wait_settled])
def test_good_snapshot_needs_no_query_even_with_an_old_version(fake, goal):
    """An upgrade waits for each node while others still have the old version."""
    fake.machine("redis2").version = "6.2.14"
    before = snapshot(fake)
    fake.machine("redis3").stop("redis")
    assert goal(fake.environment, snapshot=before) is before


@pytest.fixture
def unsettled(fake):
    """A snapshot in which a Sentinel has an old priority of a replica."""
    fake.machine("redis1").running["sentinel"].replicas["192.0.2.12", 6379] = 0
    return snapshot(fake)


def test_old_priority_is_healthy_but_not_settled(fake, unsettled):
    assert wait.wait_healthy(fake.environment, snapshot=unsettled) is unsettled
    with pytest.raises(TimedOut, match=r"is settled; last seen: Sentinel redis1:26379 still has 0"):
        wait.wait_settled(fake.environment, timeout_s=0, snapshot=unsettled)
    assert health.priorities_known(wait.wait_settled(fake.environment, snapshot=unsettled))


def test_last_snapshot_is_returned_after_a_timeout(fake, unsettled):
    last = wait.wait_at_most(fake.environment, health.priorities_known, 0, snapshot=unsettled)
    assert last is unsettled


def is_finished(fake, age_s, unsure_s=0):
    return wait.failover_finished(fake.environment, "redis1", fake.world.now_s - age_s, unsure_s)


@pytest.mark.parametrize(
    ("age_s", "unsure_s", "may_return"),
    [(0.1, 0, True), (1.5, 0, False), (60, 0, True), (0.1, 3, False)],
    ids=["not noticed yet", "about to be noticed", "never noticed", "perhaps earlier"],
)
def test_master_that_no_sentinel_misses_may_return(fake, age_s, unsure_s, may_return):
    assert is_finished(fake, age_s, unsure_s) is may_return


def test_lost_master_may_return_after_its_failover(fake):
    fake.machine("redis1").stop("guard")
    fake.machine("redis1").stop("redis")
    assert not is_finished(fake, 0.1)
    assert not is_finished(fake, 60)
    fake.sleep(10)
    assert is_finished(fake, 5)


def test_lost_master_may_return_if_no_sentinel_answers(fake):
    for machine in fake.world.machines.values():
        machine.stop("sentinel")
    assert is_finished(fake, 1.5)


def after_failover(fake):
    return wait.snapshot_after_failover(fake.environment, None)


def test_provisioning_waits_until_a_failed_master_is_replaced(fake):
    """A master that starts without its data would empty the replicas as well."""
    fake.machine("redis1").stop("guard")
    fake.machine("redis1").stop("redis")
    assert snapshot(fake).master is None
    assert after_failover(fake).master in ("redis2", "redis3")


def test_provisioning_waits_until_a_second_master_is_a_replica(fake):
    fake.redis("redis3").follow(None)
    assert len(snapshot(fake).masters) == 2
    assert after_failover(fake).master == "redis1"


def test_wait_for_a_failover_has_a_timeout(fake):
    fake.change(replace(fake.topology.sentinel, down_after_ms=600_000))
    fake.provision()
    fake.machine("redis1").stop("guard")
    fake.machine("redis1").stop("redis")
    assert wait.FAILOVER_END_S <= duration_s(fake, lambda: after_failover(fake)) < 60


@pytest.mark.parametrize(
    "stopped",
    [(), (("redis3", "redis"),), tuple((f"redis{n}", "sentinel") for n in (1, 2, 3))],
    ids=["healthy", "a replica is down", "no Sentinel runs"],
)
def test_provisioning_does_not_wait_without_a_failover(fake, stopped):
    for name, process in stopped:
        fake.machine(name).stop(process)
    assert duration_s(fake, lambda: after_failover(fake)) < 1


def sync_slowly(fake, monkeypatch, received_bytes, duration_s):
    """Let redis3 report a full sync; `received_bytes` gets the seconds since its start."""
    replica, start_s = fake.redis("redis3"), fake.world.now_s
    synced_info = replica.info

    def info():
        if (age_s := fake.world.now_s - start_s) >= duration_s:
            return synced_info()
        return synced_info() | {
            "master_link_status": "down",
            "master_sync_in_progress": 1,
            "master_sync_read_bytes": received_bytes(int(age_s)),
        }

    monkeypatch.setattr(replica, "info", info)


def test_wait_lasts_while_a_full_sync_advances(fake, monkeypatch):
    sync_slowly(fake, monkeypatch, lambda age_s: age_s << 20, 1.5 * wait.SETTLE_S)
    assert duration_s(fake, lambda: wait.wait_healthy(fake.environment)) > wait.SETTLE_S


def test_wait_lasts_while_a_restarted_server_loads_for_the_second_time(fake, monkeypatch):
    """Its own files are larger than the master's snapshot, so the counter stays below its peak."""
    replica, start_s = fake.redis("redis3"), fake.world.now_s
    synced_info = replica.info

    def info():
        age_s = int(fake.world.now_s - start_s)
        if age_s >= 2 * wait.SETTLE_S:
            return synced_info()
        is_syncing = age_s >= 10
        return synced_info() | {
            "master_link_status": "down",
            "master_sync_in_progress": int(is_syncing),
            "loading": 1,
            "loading_loaded_bytes": age_s if is_syncing else age_s << 20,
        }

    monkeypatch.setattr(replica, "info", info)
    assert duration_s(fake, lambda: wait.wait_healthy(fake.environment)) > wait.SETTLE_S


@pytest.mark.parametrize(
    "received_bytes", [lambda _: 1000, lambda age_s: age_s % 5], ids=["hangs", "starts again"]
)
def test_sync_that_does_not_advance_ends_the_wait(fake, monkeypatch, received_bytes):
    sync_slowly(fake, monkeypatch, received_bytes, 2 * wait.SETTLE_S)
    with pytest.raises(TimedOut, match=r"logs\.redis` shows the sync; repeat the command"):
        wait.wait_healthy(fake.environment)


def report(fake, monkeypatch, name, fields):
    """Add fields to the INFO of a Redis; `fields` gets the seconds since now."""
    server, start_s = fake.redis(name), fake.world.now_s
    info = server.info
    monkeypatch.setattr(server, "info", lambda: info() | fields(int(fake.world.now_s - start_s)))


def until(end_s, fields):
    return lambda age_s: fields(age_s) if age_s < end_s else {}


SYNCING = {"master_link_status": "down", "master_sync_in_progress": 1}


def loading(age_s):
    return SYNCING | {"loading": 1, "loading_loaded_bytes": age_s, "loading_total_bytes": 1200}


def test_wait_outlasts_a_load_of_twenty_minutes_and_shows_it(fake, monkeypatch):
    report(fake, monkeypatch, "redis3", until(1200, loading))
    lines = set()

    def sleep(_):
        lines.update(map(str, progress.current()))
        fake.world.sleep(30)

    monkeypatch.setattr(fake, "sleep", sleep)
    assert duration_s(fake, lambda: wait.wait_healthy(fake.environment)) >= 1200
    assert "redis3: loading the master's snapshot, 50%" in lines
    assert progress.current() == []


def test_wait_lasts_while_the_master_rewrites_before_its_snapshot(fake, monkeypatch):
    def rewriting(age_s):
        return {"aof_rewrite_in_progress": 1, "current_save_keys_processed": age_s}

    report(fake, monkeypatch, "redis1", until(100, rewriting))
    report(fake, monkeypatch, "redis3", until(100, lambda _: {"master_link_status": "down"}))
    assert duration_s(fake, lambda: wait.wait_healthy(fake.environment)) >= 100


@pytest.mark.parametrize(("change", "succeeds"), [(-1, True), (0, False), (1, False)])
def test_catching_up_counts_only_while_the_gap_shrinks(fake, monkeypatch, change, succeeds):
    def behind(age_s):
        return {"slave_repl_offset": fake.master.offset - ((200 + change * age_s) << 20)}

    fake.machine("redis3").stop("guard")
    report(fake, monkeypatch, "redis3", until(100, behind))
    last = wait.wait_for(fake.environment, lambda now: now.nodes[2].is_in_sync)
    assert last.nodes[2].is_in_sync is succeeds


@pytest.mark.parametrize(("size", "succeeds"), [(10 << 30, True), (10 << 20, False)])
def test_limit_of_a_phase_without_a_counter_grows_with_the_data(fake, monkeypatch, size, succeeds):
    report(fake, monkeypatch, "redis3", until(100, lambda _: SYNCING | {"used_memory": size}))
    last = wait.wait_for(fake.environment, health.all_servers_up)
    assert health.all_servers_up(last) is succeeds


def test_full_sync_that_keeps_starting_again_ends_the_wait_with_its_cause(fake, monkeypatch):
    report(fake, monkeypatch, "redis1", lambda age_s: {"sync_full": age_s // 20})
    sync_slowly(fake, monkeypatch, lambda age_s: age_s % 20, 300)
    with pytest.raises(TimedOut, match=r"keeps starting again.*client-output-buffer-limit"):
        wait.wait_healthy(fake.environment)
