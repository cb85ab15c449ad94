from dataclasses import replace

import pytest
from rich.console import Console
from rich.table import Table

from redis_ha.cli import drill_tables
from redis_ha.drill.expected import SwitchoverResult
from redis_ha.drill.record import Round
from redis_ha.report import phrases
from tests.unit.builders import WRITES, drill, drill_round, figures

LINES = {
    "a failover": (
        drill_round(),
        "redis1 -> redis2: writes again after 3.30 s (predicted 3.30 s), "
        "0 of 900 confirmed writes lost: valid",
    ),
    "a second election": (
        drill_round(rto_s=23.75, late_phase="elected", elections=2),
        "redis1 -> redis2: writes again after 23.75 s (predicted 3.30 s; outlier: "
        "elected, 2 elections), 0 of 900 confirmed writes lost: valid",
    ),
    "no recovery": (
        drill_round(rto_s=None, new_master="redis1", problems=("no failover",)),
        "redis1: no recovery (predicted 3.30 s), 0 of 900 confirmed writes lost: "
        "invalid (no failover)",
    ),
    "two masters in the end": (
        drill_round(rto_s=None, new_master=None, writes=replace(WRITES, unknown=20)),
        "redis1 -> no single master: no recovery (predicted 3.30 s), 0 of 900 confirmed writes "
        "lost, 20 unknown: unknown",
    ),
    "thousands of writes": (
        drill_round(writes=replace(WRITES, acknowledged=4740)),
        "redis1 -> redis2: writes again after 3.30 s (predicted 3.30 s), "
        "0 of 4,740 confirmed writes lost: valid",
    ),
    "nothing happened": (
        drill_round(rto_s=0.0, new_master="redis1", predicted_s=None, band_s=None),
        "redis1: writes never stopped, 0 of 900 confirmed writes lost: valid",
    ),
}


@pytest.mark.parametrize(("result", "line"), LINES.values(), ids=LINES)
def test_round_result_is_one_line(result: Round, line: str) -> None:
    assert drill_tables.round_line(result) == line


def text(table: Table) -> list[list[str]]:
    """Return the words of each row as they are shown."""
    console = Console(width=300)
    with console.capture() as shown:
        console.print(table)
    return [line.split() for line in shown.get().splitlines()]


def test_every_kind_of_client_has_a_row() -> None:
    clients = {"sentinel": figures(), "naive": figures(replace(WRITES, lost=7), None)}
    rows = text(drill_tables.clients(drill(*[drill_round(clients=clients)] * 2)))
    assert rows[3:] == [
        ["sentinel", "3.30", "3.30", "0.25", "1800", "200", "0"],
        ["naive", "never", "3.30", "0.25", "1800", "200", "14"],
    ]


SWITCHOVER = SwitchoverResult(
    old_master="redis1",
    new_master="redis2",
    at_s=0.0,
    held_s=0.21,
    named_s=0.35,
    was_asked_early=False,
    again_s={"sentinel": 0.36, "naive": None},
)


def test_switchover_line_has_stall_of_each_client() -> None:
    assert len([*drill_tables.drill_details(drill(drill_round()))]) == 4
    *_, table = drill_tables.drill_details(drill(drill_round(switchovers=(SWITCHOVER,))))
    row = " ".join(text(table)[2])
    assert row == "1 redis2 0.21 0.35 INFO in time sentinel 0.36, naive never"


@pytest.mark.parametrize(
    ("was_asked_early", "cause"),
    [
        (True, "INFO too early"),
        (False, "INFO in time"),
        (None, "COORDINATED"),
    ],
)
def test_early_info_is_reported(was_asked_early: bool | None, cause: str) -> None:
    switchover = replace(SWITCHOVER, was_asked_early=was_asked_early)
    line = drill_tables.round_line(drill_round(switchovers=(switchover,)))
    assert "to redis2: writes paused for 0.21 s, all Sentinels reported it after 0.35 s" in line
    assert line.endswith(cause)


def test_third_party_clients_are_compared_by_fault() -> None:
    plain = drill(drill_round())
    assert drill_tables.compared_clients([plain]) is None
    clients = {"ioredis": figures(replace(WRITES, lost=7), None)}
    versions = {"ioredis": "ioredis 5.6.0, Node.js 20.20.2"}
    table = drill_tables.compared_clients(
        [plain, drill(drill_round(clients=clients), clients=versions)]
    )
    assert table
    assert text(table)[2:] == [
        ["kill", "master", "on", "docker", "ioredis", "never", "again", "100", "900", "7"]
    ]


def test_comparison_fits_terminal() -> None:
    kinds = {"ioredis-detector": figures(replace(WRITES, lost=1234567), None)}
    rounds = [drill_round(clients=kinds)] * 3
    grid = drill_tables.compared_clients([drill(*rounds, clients=dict.fromkeys(kinds, ""))])
    assert grid
    console = Console(width=80)
    with console.capture() as shown:
        console.print(grid)
    assert "ioredis-detector" in shown.get()
    assert str(3 * 1234567) in shown.get()
    assert max(map(len, shown.get().splitlines())) <= 80


def test_recovery_has_prediction() -> None:
    late = drill_round(late_phase="elected", elections=2)
    rows = text(drill_tables.recovery(drill(drill_round(), late)))
    assert rows[2][-5:] == ["3.30", "2.10", "to", "3.60", "-"]
    assert rows[3][:2] == ["2", "valid"]
    assert rows[3][-3:] == ["elected,", "2", "elections"]


def test_every_phase_has_a_column() -> None:
    rows = text(drill_tables.phases(drill(drill_round())))
    assert rows[1] == ["round", *phrases.PHASES.values()]
    assert len(rows[2]) == len(rows[1])


def test_skipped_drill_has_reason() -> None:
    skipped = drill(applicable=False, reason="no power to cut")
    assert phrases.verdict_text(skipped) == "no power to cut"
    assert text(drill_tables.matrix([skipped]))[3][-2:] == ["not", "applicable"]


def test_comparisons_are_marked() -> None:
    compared = drill(drill_round(), comparison=True)
    rows = text(drill_tables.matrix([drill(drill_round()), compared]))
    assert rows[3] == ["kill", "master", "1", "3.30", "3.30", "3.30", "900", "0", "valid"]
    assert rows[4][:3] == ["kill", "master", "(min-replicas"]


def test_all_faults_are_listed() -> None:
    from redis_ha.faults import FAULTS

    assert [row[0] for row in text(drill_tables.catalogue())[2:]] == list(FAULTS)


def test_refused_writes_are_summed_over_the_rounds() -> None:
    client = replace(figures(), refusals={"NOREPLICAS": 4, "OOM": 9})
    result = drill(*[drill_round(clients={"sentinel": client})] * 2)
    assert text(drill_tables.clients(result))[3][-2:] == ["8", "NOREPLICAS"]
    assert "refused writes of clients with WAIT: 8 NOREPLICAS" in drill_tables.drill_notes(result)
