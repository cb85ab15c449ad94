"""The inventory, the state folder and the nodes may differ in `sentinel.handover`."""

from dataclasses import replace

import pytest

from redis_ha.cluster.changing import handover, switchover
from redis_ha.errors import NotApplicable
from redis_ha.provision import records
from redis_ha.roles import guard
from tests.unit.procedures.sets import KEYS


@pytest.mark.parametrize("has_program", [True, False])
def test_node_without_the_handover_leaves_it_to_sentinel(fake, has_program):
    fake.change(replace(fake.topology.sentinel, handover=True))
    if not has_program:
        fake.machine("redis1").files[guard.CONFIG] += b"handover yes\n"
        fake.machine("redis1").remove(guard.PROGRAM)
    result = switchover.switch_over(fake.environment)
    assert (result.new_master, fake.keys()) == ("redis2", [KEYS] * 3)
    assert "redis1 does not have the hand-over yet" in result.timing.declined


def assumed(fake, *, is_on):
    return replace(fake.environment.with_handover(is_on=is_on), assumes_handover=True)


@pytest.mark.parametrize("has_it", [False, True])
def test_handover_setting_of_the_nodes_overrides_the_state_folder(fake, has_it):
    if has_it:
        fake.machine("redis1").files[guard.CONFIG] += b"handover yes\n"
    records.finish(assumed(fake, is_on=not has_it))
    decided = assumed(fake, is_on=not has_it).with_handover_of_nodes()
    assert bool(decided.topology.sentinel.handover) is has_it
    assert decided.with_handover_of_nodes() is decided


def test_new_nodes_get_the_handover_also_after_an_interruption(empty):
    assert assumed(empty, is_on=False).with_handover_of_nodes().topology.sentinel.handover


def test_switchover_succeeds_if_the_guard_declines_after_the_promotion(fake, monkeypatch):
    by_sentinel = fake.environment

    def promote_and_decline(*_):
        switchover.switch_over(by_sentinel, "redis3")
        raise NotApplicable("the Sentinels ignored the announcement")

    monkeypatch.setattr(handover, "request", promote_and_decline)
    result = switchover.switch_over(by_sentinel.with_handover(is_on=True), "redis3")
    assert (result.old_master, result.new_master) == ("redis1", "redis3")
    assert "ignored the announcement" in str(result)
    assert fake.restarts() == ["promotes redis3"]
