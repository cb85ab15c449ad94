import re
from html.parser import HTMLParser
from pathlib import Path
from random import Random
from typing import Any

import pytest

from redis_ha.drill.record import parse_drill
from redis_ha.report import html, phrases
from redis_ha.report.load import DrillFile
from tests import drills
from tests.drills import SETTINGS, drill, not_applicable, one_round
from tests.unit import saved_round

MARKUP = "\"'><script>alert(1)</script>{{ 7 * 7 }}&amp;"
SAFETY_HEADING = "Effect of min-replicas-to-write"


class Page(HTMLParser):
    """The elements, ids, references and text of a page."""

    VOID = ("meta", "br", "rect", "line", "path", "circle")

    def __init__(self, page: str) -> None:
        super().__init__()
        self.tags: list[str] = []
        self.unclosed: list[str] = []
        self.ids: list[str] = []
        self.references: set[str] = set()
        self.text = ""
        self.feed(page)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.append(tag)
        attributes = dict(attrs)
        if element_id := attributes.get("id"):
            self.ids.append(element_id)
        self.references.update((attributes.get("aria-labelledby") or "").split())
        href = attributes.get("href") or ""
        if href.startswith("#"):
            self.references.add(href[1:])
        if tag not in self.VOID:
            self.unclosed.append(tag)

    def handle_startendtag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.handle_starttag(tag, attrs)
        if tag not in self.VOID:
            self.unclosed.pop()

    def handle_endtag(self, tag: str) -> None:
        if tag not in self.VOID:
            assert self.unclosed.pop() == tag

    def handle_data(self, data: str) -> None:
        self.text += data


def render(*records: dict[str, Any]) -> str:
    files = [DrillFile(Path("series/a b.json"), parse_drill(record)) for record in records]
    return html.render_drills(files, Path())


@pytest.fixture(scope="module")
def large_page() -> str:
    return render(*drills.twenty())


def test_elements_are_closed_and_references_exist(large_page: str) -> None:
    page = Page(large_page)
    assert page.unclosed == []
    assert len(page.ids) == len(set(page.ids))
    assert page.references <= set(page.ids)


def test_page_loads_no_other_file(large_page: str) -> None:
    assert large_page.startswith("<!DOCTYPE html>")
    assert not re.search(r"https?://|url\((?!#hatch)|@import|<script|<link|<img", large_page)


def test_page_has_a_section_for_each_drill_and_a_timeline_for_each_round(large_page: str) -> None:
    assert large_page.count('<section class="drill"') == 20
    assert large_page.count("Timeline of round") == 56
    assert len(re.findall(r"<details open>\s*<summary>Round 1:", large_page)) == 19


def test_page_does_not_depend_on_the_time(large_page: str) -> None:
    assert render(*drills.twenty()) == large_page


def test_text_of_records_is_escaped() -> None:
    loss = {"from_s": 0, "to_s": 1, "count": 1, "node": MARKUP, "client": MARKUP}
    event = {"at_s": 1, "source": MARKUP, "kind": MARKUP, "detail": MARKUP}
    result = one_round(
        Random(1),
        old_master=MARKUP,
        late_phase=MARKUP,
        targets=[MARKUP],
        problems=[MARKUP],
        losses=[loss],
        events=[event],
        clients={MARKUP: {}},
    )
    fields = {
        **dict.fromkeys(("fault", "provider", "expected"), MARKUP),
        **{name: {MARKUP: MARKUP} for name in ("environment", "settings")},
        "versions": [MARKUP],
    }
    page = Page(render(drill([result], **fields), not_applicable(reason=MARKUP)))
    assert "script" not in page.tags
    assert page.unclosed == []
    assert "{{ 7 * 7 }}" in page.text


def test_drill_that_is_not_applicable_has_a_reason_and_no_verdict() -> None:
    page = render(not_applicable(fault="partition"))
    assert "badge not-applicable" in page
    assert "badge valid" not in page
    assert "nothing to cut" in page


def test_comparison_shows_the_effect_of_min_replicas() -> None:
    unsafe = {**SETTINGS, "min_replicas_to_write": 0}
    lossy = drill([one_round(Random(1), lost=40)], settings=unsafe, comparison=True)
    page = render(drill([one_round(Random(2))]), lossy)
    assert page.count(SAFETY_HEADING) == 1
    assert "than the inventory's: <b>invalid</b>" in page
    assert '<span aria-hidden="true">✓</span> valid' in page.split("<h2")[0]
    assert SAFETY_HEADING not in render(drill([one_round(Random(2))]))


def test_only_third_party_clients_are_compared() -> None:
    clients = {"ioredis": "ioredis 5.6.0, Node.js 20.20.2"}
    page = render(
        drill([one_round(Random(1))], clients=clients), drill([one_round(Random(2))], fault="hang")
    )
    assert page.count("Clients by fault") == 1
    assert "ioredis: ioredis 5.6.0, Node.js 20.20.2." in page
    assert Page(page).unclosed == []
    assert "Clients by fault" not in render(drill([one_round(Random(2))]))


def test_incomplete_records_have_a_page() -> None:
    assert "no throughput and no latency" in render(drills.old_record())
    assert "badge unknown" in render(drill([]))


def test_no_dot_plot_without_interruption() -> None:
    page = render(drill([drills.uninterrupted(Random(1))], expected="stays"))
    assert "Writes were not interrupted" in page
    assert "Recovery times of" not in page


def test_drill_has_verdict_command_and_record() -> None:
    record = drill([one_round(Random(1))], inventory="my set")
    page = render(record)
    text = Page(page).text
    assert f"{phrases.verdict_text(parse_drill(record))}." in text
    assert "Repeat it: ./inv failover kill master --provider docker --inventory 'my set'" in text
    assert '<a href="series/a%20b.json">a b.json</a>' in page


def test_round_links_to_existing_evidence(tmp_path: Path) -> None:
    drill_file = DrillFile(
        tmp_path / "series" / "01-kill-master.json", saved_round.keep(tmp_path / "series")
    )
    page = html.render_drills([drill_file], tmp_path)
    (result,) = drill_file.drill.rounds
    for name in (result.history, result.evidence):
        assert f'<a href="series/{name}">{name}</a>' in page
        (tmp_path / "series" / str(name)).unlink()
    assert "Evidence:" not in html.render_drills([drill_file], tmp_path)
