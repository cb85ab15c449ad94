"""Commands print their result once; details need --verbose."""

from random import Random

import pytest

from redis_ha.cli import drill_tables, provision, status
from redis_ha.cluster.judging.processes import ProcessState
from redis_ha.drill.record import parse_drill
from redis_ha.operations.drift import Drift, FileDrift
from tests.drills import drill, one_round


@pytest.mark.parametrize("verbose", [False, True])
def test_a_failover_has_tables_only_on_request(
    verbose: bool, capsys: pytest.CaptureFixture[str]
) -> None:
    drill_tables.show_drill(parse_drill(drill([one_round(Random(1))])), verbose=verbose)
    first, *others = capsys.readouterr().out.splitlines()
    assert first.startswith("master: redis1 → redis2")
    assert any(line.startswith("Phases") for line in others) is verbose


def test_problems_and_losses_of_other_clients_are_never_hidden() -> None:
    clients = {"sentinel": {}, "naive": {"lost": 7, "acknowledged": 90}, "ioredis": {"lost": 2}}
    result = one_round(Random(1), problems=["two masters"], clients=clients)
    _, problem, unconfirmed, losses = drill_tables.drill_notes(parse_drill(drill([result])))
    assert (problem, losses.rpartition(": ")[2]) == ("two masters", "ioredis 2")
    assert unconfirmed.startswith("without WAIT: 7 of 90 unconfirmed writes lost")


def test_diff_shows_only_files_that_differ() -> None:
    same = FileDrift("redis1", "/same", (), (), "+vendor")
    other = FileDrift("redis2", "/other", ("port",), (), "+vendor")
    lines = provision._findings(Drift((same, other), {}, ())).lines()
    assert [line for line, _ in lines] == ["redis2: /other", "drift: port"]


def test_status_names_optional_processes_that_do_not_run() -> None:
    states = [
        ProcessState("web1", "web", "nginx", "stopped", ""),
        ProcessState("web1", "web", "php", "running", ""),
        ProcessState("redis1", "guard", "guard", "stopped", ""),
    ]
    (line,) = status.explain_stopped(states)
    assert line.startswith("optional, and not running: nginx on web1; ")
