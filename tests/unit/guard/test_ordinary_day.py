"""Short disturbances do not make the fence act."""

import pytest

from redis_ha.guard import fence, link, probe, support
from tests.unit.guard.simulation import faults, ordinary_day
from tests.unit.guard.simulation.ordinary_day import AFTERMATH_S, Day
from tests.unit.guard.simulation.world import Violation

pytestmark = pytest.mark.slow


@pytest.fixture
def start_day():
    days = []
    yield lambda **setup: days.append(Day(**setup)) or days[-1]
    for day in days:
        day.world.stop()


def is_disturbed(day):
    day.wait(AFTERMATH_S)
    return day.is_disturbed


@pytest.mark.parametrize("is_pause", [False, True])
@pytest.mark.parametrize(
    ("seconds", "setup"),
    [
        (1.2, {}),
        (1.2, {"round_trip_s": 0.05, "has_tls": True}),
        (1.2, {"size": 5, "min_replicas": 2, "quorum": 2}),
        (1.5, {"down_after_s": 2.5}),
        (2.5, {"down_after_s": 5}),
    ],
    ids=str,
)
def test_outage_of_the_master(start_day, seconds, setup, is_pause):
    day = start_day(**setup)
    day.outage([day.master], seconds, is_pause=is_pause)
    assert not is_disturbed(day)


@pytest.mark.parametrize("idle_s", [2.3, 2.6, 2.9])
def test_first_writes_of_an_idle_set_during_an_outage(start_day, idle_s):
    day = start_day()
    day.world.is_idle = True
    day.wait(idle_s)
    day.world.is_idle = False
    day.outage(day.nodes[1:], 1.49, is_pause=True)
    assert not is_disturbed(day)


def test_pings_get_time_for_their_retransmission_after_an_outage(monkeypatch):
    seed = 2026123102498  # an outage of 1.2 s on a slow network delays two pings by 1.8 s
    assert ordinary_day.play_random(seed)["short disturbances"]
    monkeypatch.setattr(support, "last_return", lambda *_: float("-inf"))
    with pytest.raises(Violation, match="a short disturbance stops the master"):
        ordinary_day.play_random(seed)


def test_idle_links_get_time_for_their_retransmission_after_an_outage(monkeypatch):
    seed = 960286  # both replicas pause for 1.9 s, long after the last hello message
    assert ordinary_day.play_random(seed)["short disturbances"]
    monkeypatch.setattr(link, "BACKOFF_S", 2)
    with pytest.raises(Violation, match="costs it a replica"):
        ordinary_day.play_random(seed)


@pytest.mark.parametrize(
    ("seconds", "count", "setup"),
    [
        (2, 3, {"round_trip_s": 0.02, "down_after_s": 5}),
        (1.5, 4, {"round_trip_s": 0.02}),
        (1.75, 1, {"round_trip_s": 0.15}),
    ],
    ids=str,
)
def test_slow_commands(start_day, seconds, count, setup):
    day = start_day(**setup)
    day.slow_commands(seconds, count, gap_s=0.05)
    assert not is_disturbed(day)


@pytest.mark.parametrize("down_after_s", [2, 5, 10])
def test_stall_of_all_replicas_stays_below_the_default_lag(start_day, down_after_s):
    day = start_day(down_after_s=down_after_s)
    day.stall([one for node in day.nodes[1:] for one in node.processes], down_after_s - 0.5)
    assert not is_disturbed(day)


@pytest.mark.parametrize("phase_s", [0.01, 0.5, 0.99])
def test_idle_replica_stays_although_most_sentinels_are_down(start_day, phase_s):
    day = start_day()
    day.world.is_idle = True
    redis, acknowledge = day.master.redis, day.master.redis.acknowledge
    redis.acknowledge = lambda *ack: day.clock.after(
        (phase_s - day.clock.now) % 1, acknowledge, *ack
    )
    faults.cut_power(day.nodes[2])
    day.nodes[1].sentinel.kill()
    day.run(20)
    assert [link.replica.node for link in redis.links] == [day.nodes[1]]
    assert len(day.sent(day.master, ordinary_day.DROP)) == 1


@pytest.mark.parametrize("has_power", [True, False])
def test_dropped_replica_is_a_disturbance_unless_its_machine_is_off(start_day, has_power):
    day = start_day()
    (faults.hang_machine if has_power else faults.cut_power)(day.nodes[2])
    day.nodes[1].sentinel.kill()
    day.run(5)
    assert day.sent(day.master, ordinary_day.DROP)
    assert not +day.world.errors
    assert day.is_disturbed is has_power


@pytest.mark.parametrize(("later_s", "stops"), [(0.3, False), (0.55, True)])
def test_all_machines_pause_and_the_master_resumes_first(start_day, later_s, stops):
    day = start_day()
    for node in day.nodes:
        faults.hang_machine(node)
    day.run(3)
    faults.wake(day.master)
    day.run(later_s)
    assert bool(day.master.redis.refusal()) is stops
    for node in day.nodes:
        faults.wake(node)
    assert is_disturbed(day) is stops


def test_stall_of_the_guard_alone(start_day):
    day = start_day(round_trip_s=0.05)
    day.stall([day.master.guard], 10)
    assert not is_disturbed(day)


@pytest.mark.parametrize("after_s", [1, 2, 3, 6])
def test_replicas_stall_after_a_low_quorum_of_sentinels_has_ended(start_day, after_s):
    day = start_day(size=5, min_replicas=2, quorum=2)
    for node in day.nodes[3:]:
        node.sentinel.kill()
    day.run(after_s)
    day.stall([node.redis for node in day.nodes[1:]], 1.5)
    assert not is_disturbed(day)


def test_fence_reads_a_healthy_master_less_than_ten_times_a_second(start_day):
    day = start_day()
    day.run(10)
    looks = day.sent(day.master, "^INFO replication; CONFIG")
    assert 50 < len(looks) < 70


@pytest.mark.night
def test_drawn_days_violate_no_check():
    outcomes = [ordinary_day.play_random(seed) for seed in range(12)]
    assert sum(one["short disturbances"] for one in outcomes) >= 20


def never_hurries(patch):
    poll = probe.Probe.poll
    patch(probe.Probe, "poll", lambda self, is_hurried: poll(self, is_hurried=False))


def ignores_down_after(patch):
    patch(fence, "silent_s", lambda _: 2)


def waits_too_long(patch):
    patch(fence, "silent_s", lambda down_after_s: down_after_s + 1)


@pytest.mark.parametrize(
    ("plant", "seed", "violation"),
    [
        (never_hurries, 1, "a short disturbance stops"),
        (ignores_down_after, 7, "a short disturbance stops"),
        (waits_too_long, 1, "still takes writes"),
    ],
)
def test_drawn_day_finds_a_planted_bug(plant, seed, violation, monkeypatch):
    plant(monkeypatch.setattr)
    with pytest.raises(Violation, match=violation):
        ordinary_day.play_random(seed)
