"""The report as JUnit XML: a suite for each drill, a case for each round.

Invalid and unknown rounds fail. A drill that is not applicable is skipped with its reason.
Comparisons always pass, and their output contains the verdict.
"""

import re
from collections.abc import Sequence
from xml.etree import ElementTree
from xml.etree.ElementTree import Element, SubElement

from redis_ha.drill.evidence import SEVERITY, worst
from redis_ha.drill.record import Drill, Round
from redis_ha.report import model, phrases

FORBIDDEN = re.compile("[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
"""Characters that XML cannot contain, not even escaped."""


def render(drills: Sequence[Drill]) -> str:
    """Return the document."""
    root = Element("testsuites", name="redis-ha")
    root.extend(map(_suite, drills, model.drill_titles(drills)))
    _set_totals(root)
    ElementTree.indent(root)
    text = ElementTree.tostring(root, encoding="unicode")
    return f'<?xml version="1.0" encoding="utf-8"?>\n{text}\n'


def _suite(drill: Drill, title: str) -> Element:
    suite = Element("testsuite", name=_clean(title))
    if drill.started:
        suite.set("timestamp", _clean(drill.started))
    properties = SubElement(suite, "properties")
    for name, value in drill.all_settings.items():
        SubElement(properties, "property", name=_clean(name), value=_clean(str(value)))
    for number, result in enumerate(drill.rounds, 1):
        time_s = result.rto_s or result.converged_s or result.healed_s or 0
        case = _case(suite, drill, f"round {number}", time_s)
        _set_result(case, drill, result.verdict, _round_text(result))
    verdicts = [result.verdict for result in drill.rounds]
    if not drill.is_applicable:
        reason = drill.reason or "not applicable"
        SubElement(_case(suite, drill, "drill"), "skipped", message=_clean(reason))
    elif not verdicts or SEVERITY.index(drill.verdict) > SEVERITY.index(worst(verdicts)):
        # Without this case, a drill without rounds or with a worse verdict than theirs would pass.
        reason = drill.reason or "the drill as a whole"
        _set_result(_case(suite, drill, "drill"), drill, drill.verdict, reason)
    _set_totals(suite)
    return suite


def _round_text(result: Round) -> str:
    return "; ".join(
        [
            phrases.lost_text(result.writes, result.lost_through_proxy),
            f"recovery {phrases.round_text(result)}{phrases.web_text(result)}",
            *result.problems,
        ]
    )


def _case(suite: Element, drill: Drill, name: str, time_s: float = 0) -> Element:
    group = _clean(f"{drill.provider}.{drill.fault}.{drill.target}")
    return SubElement(suite, "testcase", classname=group, name=name, time=f"{time_s:.3f}")


def _set_result(case: Element, drill: Drill, verdict: str, text: str) -> None:
    if drill.comparison:
        SubElement(case, "system-out").text = _clean(f"for comparison only: {verdict}; {text}")
    elif verdict == "not applicable":
        SubElement(case, "skipped", message=_clean(text))
    elif verdict != "valid":
        note = " (counts as failed)" if verdict == "unknown" else ""
        SubElement(case, "failure", type=verdict, message=_clean(f"{verdict}{note}: {text}"))


def _set_totals(element: Element) -> None:
    cases = list(element.iter("testcase"))
    element.set("tests", str(len(cases)))
    element.set("failures", str(sum(case.find("failure") is not None for case in cases)))
    element.set("errors", "0")
    element.set("skipped", str(sum(case.find("skipped") is not None for case in cases)))
    element.set("time", f"{sum(float(case.get('time', 0)) for case in cases):.3f}")


def _clean(text: str) -> str:
    return FORBIDDEN.sub("�", text)
