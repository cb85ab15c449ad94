"""A Sentinel does the switchover while only the inventory has `sentinel.handover`."""

from dataclasses import replace

import pytest

from redis_ha.cluster import handover, switchover
from redis_ha.roles import guard
from tests.unit.procedures.sets import KEYS


@pytest.mark.parametrize("has_program", [True, False])
def test_node_without_the_handover_leaves_it_to_sentinel(fake, monkeypatch, has_program):
    monkeypatch.setattr(handover, "is_drilled", lambda *_: True)
    fake.change(replace(fake.topology.sentinel, handover=True))
    if not has_program:
        fake.machine("redis1").files[guard.CONFIG] += b"handover yes\n"
        fake.machine("redis1").remove(guard.PROGRAM)
    result = switchover.switch_over(fake.environment)
    assert (result.new_master, fake.keys()) == ("redis2", [KEYS] * 3)
    assert "redis1 gets the hand-over with" in result.timing.declined
