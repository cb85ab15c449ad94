"""Results of switchovers."""

from dataclasses import replace

from redis_ha.cluster.changing.switchover import Switchover, Timing
from redis_ha.drill import evidence, expected
from redis_ha.drill.analysis import analyze
from redis_ha.drill.history import History
from tests.unit.builders import operation
from tests.unit.saved_round import FAULT_S, failover_evidence, operations

SWITCHOVER = Switchover("redis1", "redis2", Timing(FAULT_S + 1, 0.2, 0.3, was_asked_early=True))


def test_switchover_has_first_write_of_each_client() -> None:
    reconnected = operation(FAULT_S + 1.5, "redis2", client="role-1")
    static = operation(FAULT_S + 1.6, "redis1", client="naive-1")
    recorded = replace(failover_evidence(), switchovers=(SWITCHOVER,))
    (result,) = expected.switchover_result(
        recorded, History([reconnected, static]), ["role", "naive"]
    )
    assert (result.old_master, result.new_master) == ("redis1", "redis2")
    assert (result.at_s, result.held_s, result.named_s) == (1.0, 0.2, 0.3)
    assert result.was_asked_early
    assert result.again_s == {"role": 0.5, "naive": None}


def test_switchover_is_saved_in_evidence() -> None:
    saved = evidence.from_bytes(
        evidence.to_bytes(replace(failover_evidence(), switchovers=(SWITCHOVER,)))
    )
    (result,) = analyze(saved, History(operations())).switchovers
    assert (result.new_master, result.was_asked_early) == ("redis2", True)
    assert analyze(failover_evidence(), History(operations())).switchovers == ()
