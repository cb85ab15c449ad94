"""`min-replicas-max-lag` has its long default only while all guards have the fence."""

from dataclasses import replace

import pytest

from redis_ha import inventory
from redis_ha.nodes import handover_switch
from redis_ha.roles import guard
from redis_ha.roles.adopted import Adopted

LAG = "min-replicas-max-lag"
NAMES = ("redis1", "redis2", "redis3")


def load(tmp_path, tables):
    (path := tmp_path / "own.toml").write_text(f'extends = "default"\n{tables}')
    return inventory.load(str(path))


@pytest.mark.parametrize(
    ("tables", "expected"),
    [
        ("[sentinel]\nhandover = true", 5),
        ("[sentinel]\nhandover = true\ndown_after_ms = 4500", 5),
        ("[sentinel]\nhandover = true\ndown_after_ms = 5000", 6),
        ("[sentinel]\nhandover = false", 1),
        ("[sentinel]\nhandover = true\ndown_after_ms = 1999", 1),
        ("[sentinel]\nhandover = true\n[redis]\nmin_replicas_max_lag = 1", 1),
    ],
)
def test_default_follows_the_hand_over_and_down_after(tmp_path, tables, expected):
    assert load(tmp_path, tables).redis.min_replicas_max_lag == expected


@pytest.mark.parametrize(
    ("tables", "expected"), [("", [5, 1]), ("[redis]\nmin_replicas_max_lag = 1", [1, 1])]
)
def test_default_follows_the_hand_over_that_the_nodes_have(tmp_path, tables, expected):
    on = handover_switch.with_value(load(tmp_path, tables), is_on=True)
    off = handover_switch.with_value(on, is_on=False)
    assert [one.redis.min_replicas_max_lag for one in (on, off)] == expected


def test_adopted_set_gets_no_longer_lag(tmp_path):
    adopted = load(tmp_path, "").with_tables(Adopted(redis_unit="redis.service"))
    assert handover_switch.with_value(adopted, is_on=True).redis.min_replicas_max_lag == 1


def lags(fake):
    return [int(fake.redis(name).settings[LAG]) for name in NAMES]


@pytest.fixture
def outdated(fake):
    """Return a set with a lag of 1 s, whose guards lack the fence that the inventory asks for."""
    fake.topology = handover_switch.with_value(fake.topology.with_default_lag(), is_on=True)
    assert lags(fake) == [1] * 3
    return fake


def test_lag_rises_after_all_guards_have_restarted(outdated):
    old = [outdated.machine(name).running[guard.NAME] for name in NAMES]
    on_step, states = outdated.on_step, []

    def watch(step):
        running = [outdated.machine(name).running.get(guard.NAME) for name in NAMES]
        states.append((any(one in old for one in running), max(lags(outdated))))
        on_step(step)

    outdated.on_step = watch
    outdated.provision()
    assert set(states) == {(True, 1), (False, 1), (False, 5)}
    assert (lags(outdated), outdated.restarts(), outdated.problems()) == ([5] * 3, [], [])
    outdated.forget_events()
    outdated.provision()
    assert not outdated.events


def test_check_announces_the_rise_and_changes_nothing(outdated):
    outdated.provision(is_check=True)
    assert f"{LAG} rises to 5 once all guards are up to date" in outdated.lines
    assert lags(outdated) == [1] * 3


def test_lag_falls_with_the_hand_over(outdated):
    outdated.provision()
    sentinel = replace(outdated.topology.sentinel, handover=False)
    outdated.topology = outdated.topology.with_tables(sentinel).with_default_lag()
    outdated.provision()
    assert lags(outdated) == [1] * 3


def test_lag_grows_with_down_after_and_does_not_fall_meanwhile(outdated):
    outdated.provision()
    sentinel = replace(outdated.topology.sentinel, down_after_ms=5000)
    outdated.topology = outdated.topology.with_tables(sentinel).with_default_lag()
    on_step, seen = outdated.on_step, []
    outdated.on_step = lambda step: seen.extend(lags(outdated)) or on_step(step)
    outdated.provision()
    assert (min(seen), lags(outdated)) == (5, [6] * 3)


def test_one_server_that_has_drifted_does_not_shorten_the_lag_of_the_others(outdated):
    outdated.provision()
    outdated.redis("redis2").settings[LAG] = "2"
    on_step, shortest = outdated.on_step, []

    def watch(step):
        shortest.append(min(lags(outdated)))
        on_step(step)

    outdated.on_step = watch
    outdated.provision()
    assert (min(shortest), lags(outdated)) == (2, [5] * 3)
