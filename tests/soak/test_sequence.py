"""How sequences are drawn, shortened, reported and resumed, without nodes."""

from pathlib import Path

import pytest

from tests.soak import __main__ as program
from tests.soak.sequence import SERVERS_BY_NAME, Plan, shortest
from tests.soak.steps import HANDOVER, STEPS
from tests.soak.trial import Violation

SERVERS = list(SERVERS_BY_NAME)
LONG = Plan.parse("redis-7.0 wait up hang:redis2 write heal wait write restart up")


def hangs_before_restart(plan: Plan) -> bool:
    return {"hang:redis2", "restart"} <= set(plan.steps)


def test_sixty_sequences_have_every_step_and_server_and_can_be_replayed() -> None:
    plans = [Plan.draw(str(seed), SERVERS, 15) for seed in range(60)]
    assert plans[0] == Plan.draw("0", SERVERS, 15)
    assert {
        step.partition(":")[0] for plan in plans for step in plan.steps
    } == STEPS.keys() - HANDOVER
    assert {plan.server for plan in plans} == set(SERVERS)
    assert [Plan.parse(str(plan)) for plan in plans] == plans


def test_sequences_with_the_handover_have_its_steps() -> None:
    plans = [Plan.draw(str(seed), SERVERS, 15, handover=True) for seed in range(20)]
    assert {step.partition(":")[0] for plan in plans for step in plan.steps} >= set(HANDOVER)
    assert all(Plan.parse(str(plan)).setup.handover for plan in plans)


def test_shortest_plan_has_only_the_steps_that_matter() -> None:
    assert shortest(LONG, hangs_before_restart, 60).steps == ("hang:redis2", "restart")
    assert shortest(LONG, hangs_before_restart, 0) == LONG


def test_failure_prints_its_seed_and_runs_again_after_resume(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    plans = {"7/1": Plan.parse("redis-7.0 write"), "7/2": LONG}

    def run(plan: Plan, *_: object) -> Violation | None:
        return Violation("lost", "all") if hangs_before_restart(plan) else None

    monkeypatch.setattr(program, "RECORDS", tmp_path)
    monkeypatch.setattr(program, "available", list)
    monkeypatch.setattr(Plan, "draw", lambda seed, *_, **__: plans[seed])
    monkeypatch.setattr(Plan, "run", run)
    for words, has_first in (([], True), (["--resume"], False)):
        assert program.main(["--seed=7", "--sequences=2", *words]) == 1
        output = capsys.readouterr().out
        assert "FAILED seed-7-sequence-2: lost: all" in output
        assert "handover=false hang:redis2 restart'" in output
        assert ("seed-7-sequence-1" in output) is has_first
