"""The real guard loses no confirmed write in the simulation, and takes writes again in time."""

import re
from collections import Counter
from datetime import date
from functools import cache

import pytest

from tests.unit.guard.simulation import __main__ as program
from tests.unit.guard.simulation import checks, faults, sentinel
from tests.unit.guard.simulation.sequences import SAVED, Sequence, play, play_random, play_saved

pytestmark = pytest.mark.slow

RANDOM_SEQUENCES = 40
saved_run = cache(play_saved)
"""A sequence replays exactly, so the tests can share its run."""


@pytest.mark.parametrize("name", sorted(path.stem for path in SAVED.glob("*.txt")))
def test_saved_sequence_loses_nothing_and_needs_no_operator(name):
    assert saved_run(name).outcomes.keys() <= {"hand-overs"}


@pytest.mark.parametrize("first", range(0, RANDOM_SEQUENCES, 10))
def test_random_sequences_violate_no_check(first):
    for seed in range(first, first + 10):
        play_random(seed)


def test_sequence_replays_exactly_from_its_seed_and_from_its_text():
    run = play_random(3)
    assert Sequence.parse(str(run.sequence)) == run.sequence
    assert play(str(run.sequence)).log == play_random(3).log == run.log


def test_replica_of_a_master_without_a_mark_keeps_its_files_when_the_previous_master_returns():
    run = play("""
        is_large=True syncs_always=True timing=63
        3 crash redis1
        4 cut_two_links redis2
        0.5 hang redis2
        3 wake redis1
        0 boot redis1
        0.1 cut_power redis2
        3 hang_guard redis3
        3 wake redis2
        4 cut_file redis3
    """)
    assert "redis1 saved the current data" in run.log.partition("redis2 taking over")[2]


def test_clients_of_the_sentinels_get_no_error_in_a_hand_over():
    run = saved_run("planned-hand-over")
    assert run.outcomes["hand-overs"] == 3
    assert not +run.errors


@pytest.mark.parametrize(
    ("name", "limit_s"),
    [
        ("freeze-of-three-seconds", 4),
        ("slow-machines", 12),
        ("sentinels-refuse-the-vote", 5),
        ("sentinels-ignore-the-announcement", 8),
        ("newest-replica-in-maintenance", 5),
    ],
)
def test_pause_is_short(name, limit_s):
    assert 1 < saved_run(name).longest_pause_s < limit_s


@pytest.mark.parametrize(("info_s", "gives_up"), [(sentinel.SHORT_INFO_S, False), (2, True)])
def test_leader_finds_a_replica_that_is_busy_for_a_moment(start, monkeypatch, info_s, gives_up):
    monkeypatch.setattr(sentinel, "SHORT_INFO_S", info_s)
    bench = start(hands_over=True, timing=1)
    master, *replicas = bench.nodes
    for nodes, fault, after_s in (
        ([master], faults.hang, 0.17),
        (replicas, faults.hang, 1.9),
        (replicas, faults.wake, 0.8),
    ):
        bench.run(after_s)
        for node in nodes:
            fault(node)
    assert (bench.pause_s() > 2) is gives_up


@pytest.mark.parametrize(
    ("name", "unwanted"),
    [("newest-replica-in-maintenance", "redis3"), ("one-newer-version", "redis2")],
)
def test_unsuitable_server_is_not_named(name, unwanted):
    before_repair = saved_run(name).log.partition(" up\n")[0]
    assert "names redis" in before_repair
    assert f"names {unwanted}" not in before_repair


@pytest.mark.parametrize("start", ["crash", "hand_over"])
@pytest.mark.parametrize("fault", ["restart_guard", "hang_guard"])
def test_guard_fails_at_each_step_of_a_hand_over(start, fault):
    logs = []
    for moment in range(1, 50, 2):
        steps = f"hands_over=True\n3.5 {start} redis1\n0 {fault} acting after={moment}"
        run = play(steps, is_short=True)
        assert run.outcomes.keys() <= {"hand-overs"}
        logs.append(run.log.partition(fault)[0])
    assert "redis2 is promoted" not in logs[0]
    assert "names redis2" in logs[-1]


def test_each_day_has_new_seeds_and_says_how_to_repeat_them(capsys):
    first, second = (program.first_seed(date(2030, 1, day)) for day in (1, 2))
    assert second - first >= program.SEEDS_A_DAY
    program.main(count=1)
    output = capsys.readouterr().out
    seed = int(re.findall(r"again: nox -s simulation -- (\d+) 1\n", output)[-1])
    assert seed > program.SEEDS_A_DAY
    program.main(seed, 1)
    assert capsys.readouterr().out == output


def test_series_fails_above_a_limit():
    outcomes = Counter({"sequences": 1000, "false alarm": 1, "lost: rewritten": 500})
    assert list(checks.exceeded_limits(outcomes)) == ["lost: rewritten"]
