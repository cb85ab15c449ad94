"""Restarts of servers, and resets of Sentinels. test_lifecycle.py has the rolling restart."""

from contextlib import suppress
from dataclasses import replace

import pytest

from redis_ha.cluster.changing import reboot_period, restart, switchover
from redis_ha.cluster.reading import query
from redis_ha.errors import CheckFailed
from redis_ha.operations import checks

NAMES = ("redis1", "redis2", "redis3")
GONE = ("192.0.2.9", 6379)


def sentinel(fake, name):
    return fake.machine(name).running["sentinel"]


def periods(fake):
    """Return how long the Sentinels wait after a reboot, and without an answer."""
    options = (sentinel(fake, name).options for name in NAMES)
    return {
        (int(values[reboot_period.PERIOD]), int(values[reboot_period.DOWN_AFTER]))
        for values in options
    }


def test_log_names_a_killed_process(fake):
    fake.machine("redis2").stubborn.add("redis")
    restart.restart_all(fake.environment, fake.log)
    assert fake.lines == ["redis2: redis did not stop within 30 s: killed"]


@pytest.mark.parametrize("command", [restart.restart_rolling, checks.reset_master])
def test_wait_for_a_rewrite_is_logged(fake, monkeypatch, command):
    switchover.switch_over(fake.environment, "redis2")
    fake.add_application("app", fake.environment.secrets["user_app"])
    info, rewrite = fake.master.info, {"redis_version": "7.0.15", "aof_rewrite_in_progress": 1}
    monkeypatch.setattr(fake.master, "info", lambda: info() | rewrite)
    command(fake.environment, fake.log)
    assert "redis2: waiting up to 60 s for a rewrite" in "\n".join(fake.lines)


def test_rolling_restart_logs_each_node_and_the_switchover(fake):
    fake.restart_rolling()
    assert [line.partition(";")[0] for line in fake.lines] == [
        "redis2 is back",
        "redis3 is back",
        "switched the master from redis1 to redis2",
        "redis1 is back",
    ]


def test_change_of_a_replica_needs_no_switchover(fake):
    environment = fake.environment
    nodes = [environment.node("redis3")]
    restart.change_rolling(environment, nodes, lambda node: node.units.restart("redis"), fake.log)
    assert fake.restarts() == ["redis3"]


def test_failure_at_the_last_node_names_no_others(fake):
    fake.after("redis1 start sentinel", fake.machine("redis1").stop, "redis")
    with pytest.raises(CheckFailed, match=r"^stopped at redis1: ") as caught:
        fake.restart_rolling()
    assert "left unchanged" not in str(caught.value)


@pytest.mark.parametrize(("in_place", "down_after_ms"), [(False, 2000), (True, 60_000)])
def test_sentinels_wait_during_a_planned_restart(fake, in_place, down_after_ms):
    environment = fake.environment
    with suppress(KeyboardInterrupt), reboot_period.reboot_period(environment, in_place=in_place):
        assert periods(fake) == {(0, down_after_ms)}
        assert reboot_period.reboot_period_changed(environment, environment.node("redis1"))
        assert len(environment.journal.every()) == 3
        raise KeyboardInterrupt
    assert periods(fake) == {(2000, 2000)}
    assert not reboot_period.reboot_period_changed(environment, environment.node("redis1"))
    assert not environment.journal.every()


def test_journal_keeps_a_sentinel_that_does_not_answer(fake):
    with reboot_period.reboot_period(fake.environment):
        fake.machine("redis2").stop("sentinel")
    assert [change.node for change in fake.environment.journal.every().values()] == ["redis2"]


def test_period_stays_if_the_inventory_has_none(fake):
    off = {f"sentinel {reboot_period.PERIOD}": "mymaster 0"}
    fake.change(replace(fake.topology.sentinel, directives=off))
    with reboot_period.reboot_period(fake.environment):
        assert fake.events == []


def reset(fake):
    restart.reset_sentinels(fake.environment, query.read_snapshot(fake.environment), fake.log)


def resets(fake):
    return [event.split()[0] for event in fake.events if event.endswith("RESET")]


@pytest.fixture
def remembering(fake):
    """The Sentinels know a replica that is gone."""
    for name in NAMES:
        sentinel(fake, name).replicas[GONE] = 100
    return fake


def test_sentinels_forget_a_server_one_by_one(remembering):
    reset(remembering)
    assert resets(remembering) == [*NAMES]
    assert remembering.lines[0] == "resetting Sentinel redis1:26379 to forget 192.0.2.9:6379"
    assert remembering.problems() == []


def test_sentinels_are_not_reset_if_no_server_is_gone(fake):
    reset(fake)
    assert fake.events == []


def test_sentinels_are_not_reset_if_an_unexpected_server_runs(fake):
    fake.topology = replace(fake.topology, nodes=fake.topology.nodes[:2])
    with suppress(CheckFailed):
        reset(fake)
    assert resets(fake) == []


@pytest.mark.parametrize(("name", "process"), [("redis1", "redis"), ("redis3", "sentinel")])
def test_sentinels_are_not_reset_while_a_server_is_down(remembering, name, process):
    remembering.machine(name).stop(process)
    with pytest.raises(CheckFailed, match=name):
        reset(remembering)
    assert resets(remembering) == []
