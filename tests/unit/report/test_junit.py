from random import Random
from typing import Any
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

import pytest

from redis_ha.drill.record import parse_drill
from redis_ha.report import junit
from tests import drills
from tests.drills import drill, not_applicable, one_round

VALID = one_round(Random(1), rto_s=3.2)
LOSSY = one_round(Random(1), lost=12)
UNKNOWN = one_round(Random(1), verdict="unknown")


def render(*records: dict[str, Any]) -> Element:
    return ElementTree.fromstring(junit.render([parse_drill(record) for record in records]))


def totals(element: Element) -> tuple[str, ...]:
    return tuple(element.get(name, "") for name in ("tests", "failures", "errors", "skipped"))


@pytest.mark.parametrize(
    ("record", "expected"),
    [
        (drill([VALID, VALID]), ("2", "0", "0", "0")),
        (drill([VALID, LOSSY]), ("2", "1", "0", "0")),
        (drill([UNKNOWN]), ("1", "1", "0", "0")),
        (not_applicable(), ("1", "0", "0", "1")),
        (drill([LOSSY], comparison=True), ("1", "0", "0", "0")),
        (drill([]), ("1", "1", "0", "0")),
        (drill([VALID], verdict="invalid"), ("2", "1", "0", "0")),
        (drill([VALID], verdict="unknown"), ("2", "1", "0", "0")),
    ],
)
def test_invalid_and_unknown_drills_fail(record: dict[str, Any], expected: tuple[str, ...]) -> None:
    root = render(record)
    assert totals(root) == totals(root[0]) == expected


def test_report_has_a_suite_for_each_drill_and_a_case_for_each_round() -> None:
    root = render(*drills.twenty())
    assert len(root) == 20
    assert totals(root) == ("56", "4", "0", "1")
    (case,) = render(drill([VALID])).iter("testcase")
    assert case.attrib == {"classname": "docker.kill.master", "name": "round 1", "time": "3.200"}


def test_failure_has_a_reason() -> None:
    (failure,) = render(drill([LOSSY])).iter("failure")
    assert failure.get("type") == "invalid"
    assert "12 of 2,764 confirmed writes lost" in failure.get("message", "")
    (failure,) = render(drill([UNKNOWN])).iter("failure")
    assert failure.get("message", "").startswith("unknown (counts as failed):")


def test_skipped_drills_and_comparisons_have_a_reason() -> None:
    (skipped,) = render(not_applicable()).iter("skipped")
    assert "nothing to cut" in skipped.get("message", "")
    (output,) = render(drill([LOSSY], comparison=True)).iter("system-out")
    assert (output.text or "").startswith("for comparison only: invalid; 12 of")


def test_characters_that_xml_forbids_are_replaced() -> None:
    text = "]]> <b> \x00\x1b[31m \ufffe"
    (failure,) = render(drill([{**LOSSY, "problems": [text]}], fault=text)).iter("failure")
    assert "]]> <b> ��[31m" in failure.get("message", "")
