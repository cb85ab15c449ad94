"""Reports in Chromium: on phones and large screens, light and dark."""

import json
from pathlib import Path
from random import Random

import pytest

from redis_ha import report
from redis_ha.drill.record import parse_drill
from redis_ha.report import load
from redis_ha.report.load import DrillFile
from redis_ha.templates import PROJECT
from tests import drills, memories
from tests.pages.accessibility import problems
from tests.suites.support import browser

EVIDENCE = PROJECT / "docs" / "evidence"
MEMORY_RECORD = "memory-local-20260103T000000000.json"
WIDTHS = (390, 1280)
SCHEMES = ("light", "dark")
DEFECTS = {
    "wider": '<p style="width: 2000px">wide</p>',
    "small text: 10.0 px: tiny": '<p style="font-size: 10px">tiny</p>',
    "small text: 6.0 px: drawn": '<svg width="100" viewBox="0 0 200 20"><text>drawn</text></svg>',
    "low contrast in an image": '<svg><text style="fill: #888">faint</text></svg>',
    "color-contrast": '<p style="color: #888; background: #777">faint</p>',
    "image-alt": "<img>",
}


@pytest.fixture(scope="module")
def report_page(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a report with lost writes, third-party clients, a switchover and memory charts."""
    kills = (file for file in load.record_files(EVIDENCE) if file.drill.fault == "kill")
    files = [file for file in kills if file.drill.settings["handover"]]
    assert {file.drill.kind for file in files} == {"valid", "comparison"}
    folder = tmp_path_factory.mktemp("report")
    record = drills.with_others(Random(1))
    switchover = DrillFile(folder / "switchover.json", parse_drill(record))
    switchover.path.write_text(json.dumps(record), encoding="utf-8")
    memory = memories.record(provider=record["provider"], inventory=record["inventory"])
    (folder / MEMORY_RECORD).write_text(json.dumps(memory), encoding="utf-8")
    return report.write_report([*files, switchover], folder)[0]


@pytest.mark.parametrize("width", WIDTHS)
@pytest.mark.parametrize("scheme", SCHEMES)
def test_report_is_readable(report_page: Path, axe: str, width: int, scheme: str) -> None:
    with browser.page(report_page.as_uri(), width=width, scheme=scheme) as page:
        browser.picture(page, f"report-{width}-{scheme}")
        assert problems(page, axe) == []


def test_memory_charts_fit_on_a_phone(report_page: Path) -> None:
    with browser.page(report_page.as_uri(), width=WIDTHS[0]) as page:
        charts = page.locator(".memory svg[role=img]")
        right_edges = charts.evaluate_all(
            "charts => charts.map(chart => chart.getBoundingClientRect().right)"
        )
    assert len(right_edges) == 3
    assert max(right_edges) <= WIDTHS[0]


@pytest.mark.parametrize("scheme", SCHEMES)
def test_memory_page_is_readable(axe: str, tmp_path: Path, scheme: str) -> None:
    record = tmp_path / MEMORY_RECORD
    record.write_text(json.dumps(memories.record()), encoding="utf-8")
    path = report.write_memory_report(record)
    with browser.page(path.as_uri(), width=WIDTHS[0], scheme=scheme) as page:
        browser.picture(page, f"memory-{scheme}")
        assert problems(page, axe) == []


def test_links_have_targets(report_page: Path) -> None:
    with browser.page(report_page.as_uri()) as page:
        links = page.locator("a").evaluate_all(
            "links => links.map(link => link.getAttribute('href'))"
        )
        ids = page.locator("[id]").evaluate_all("elements => elements.map(element => element.id)")
    files = {link for link in links if not link.startswith("#")}
    assert len(files) == 8
    assert {link[1:] for link in links if link.startswith("#")} <= set(ids)
    assert [link for link in files if not (report_page.parent / link).resolve().is_file()] == []


@pytest.mark.parametrize("problem", DEFECTS)
def test_defects_are_found(problem: str, axe: str, tmp_path: Path) -> None:
    path = tmp_path / "defect.html"
    style = "<style>body { background: #fff } svg text { font: 12px sans-serif }</style>"
    path.write_text(f"<!DOCTYPE html><html lang=en><title>x</title>{style}{DEFECTS[problem]}")
    with browser.page(path.as_uri(), width=WIDTHS[0]) as page:
        assert any(text.startswith(problem) for text in problems(page, axe))
