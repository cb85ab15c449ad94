from random import Random
from typing import Any

from redis_ha.drill.record import parse_drill
from redis_ha.report import markdown
from tests import drills
from tests.drills import drill, not_applicable, one_round


def render(*records: dict[str, Any]) -> str:
    return markdown.render([parse_drill(record) for record in records])


def test_report_has_summary_matrix_and_a_table_for_each_drill() -> None:
    text = render(*drills.twenty())
    assert text.startswith("# redis-ha drills\n\n**✗ invalid** · 20 drills: 2 invalid")
    assert "| partition master | ✗ invalid, 3.25 s, 3 rounds, **1,352 lost** |" in text
    assert text.count("<details") == 20
    assert text.count("| round | verdict |") == 19


def test_only_third_party_clients_are_compared() -> None:
    clients = {"ioredis": "ioredis 5.6.0, Node.js 20.20.2"}
    headings = "| drill | client | longest gap, median | errors | succeeded | lost |"
    assert headings in render(drill([one_round(Random(1))], clients=clients))
    assert headings not in render(drill([one_round(Random(1))]))


def test_only_failed_drills_are_expanded() -> None:
    text = render(drill([one_round(Random(1))]), drill([one_round(Random(1), lost=1)]))
    assert [part.startswith(" open>") for part in text.split("<details")[1:]] == [False, True]


def test_special_characters_are_escaped() -> None:
    special = "a|b\n| c <i> `d` *e*"
    text = render(
        drill([one_round(Random(1), problems=[special], old_master=special)], fault=special),
        not_applicable(reason=special),
    )
    rows = [line for line in text.splitlines() if line.startswith("|")]
    assert len({row.replace("\\|", "").count("|") for row in rows}) == 2  # matrix and rounds
    assert "<i>" not in text
    assert r"\`d\` \*e\*" in text


def test_drill_that_is_not_applicable_has_a_reason_and_no_verdict() -> None:
    text = render(not_applicable(fault="partition"))
    assert "– not applicable: local processes share one loopback network" in text
    assert "✓" not in text
