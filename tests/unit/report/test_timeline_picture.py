"""The timeline at the top of the report, and as a file of its own."""

from pathlib import Path
from random import Random
from xml.etree import ElementTree

import pytest

from redis_ha import report
from redis_ha.drill.record import parse_drill
from redis_ha.errors import RedisHaError
from redis_ha.report import html, load, model, phrases
from redis_ha.report.load import DrillFile
from tests import drills
from tests.drills import drill, not_applicable, one_round

SVG = "{http://www.w3.org/2000/svg}"
KILL = drill([one_round(Random(1), rto_s=rto_s) for rto_s in (5.0, 3.25, 3.0)])
HANG = drill([one_round(Random(2), rto_s=4.0)], fault="hang", started="2020-01-01T10:00:00+00:00")


def files_of(*records: dict[str, object], name: str = "01-of-a-series.json") -> list[DrillFile]:
    return [DrillFile(Path(name), parse_drill(record)) for record in records]


def page_of(*records: dict[str, object]) -> str:
    return html.render_drills(files_of(*records), Path())


def test_report_begins_with_the_recovery_time_and_the_timeline_of_the_median_round() -> None:
    top = page_of(HANG, KILL).split('<h2 id="matrix">')[0]
    assert "<li><b>3.25 s</b> to recover in the drill “kill master”</li>" in top
    assert "Timeline of round 2, kill master" in top


def test_settings_that_are_switches_read_on_or_off() -> None:
    assert phrases.settings_text({"handover": False, "quorum": 0}) == "handover off, quorum 0"


def test_a_round_that_lost_writes_comes_first() -> None:
    lossy = drill([one_round(Random(1)), one_round(Random(1), lost=4)], fault="hang")
    lead = model.lead_drill(files_of(KILL, lossy))
    assert lead
    assert (lead.fault, model.typical_round(lead)) == ("hang", 2)


@pytest.mark.parametrize(("name", "fault"), [("failover-1.json", "hang"), ("01.json", "kill")])
def test_the_newest_drill_comes_first_except_in_a_series(name: str, fault: str) -> None:
    later = HANG | {"started": "2099-01-01T10:00:00+00:00"}
    lead = model.lead_drill(files_of(KILL, later, name=name))
    assert lead
    assert lead.fault == fault


def test_backticks_become_code_and_markup_stays_text() -> None:
    page = page_of(not_applicable(reason="use `<b>`"))
    assert "use <code>&lt;b&gt;</code>" in page
    assert "`" not in page


def test_picture_is_a_file_of_its_own_for_light_and_dark_pages(tmp_path: Path) -> None:
    records = load.record_files(drills.write(tmp_path, [HANG, {**KILL, "provider": "<&>"}]))
    root = ElementTree.parse(report.write_picture(records, None, None)).getroot()
    texts = [text.text or "" for text in root.iter(f"{SVG}text")]
    assert texts[0].startswith("kill master: writes again after 3.25 s, 0 of ")
    assert "provider <&>" in texts[1]
    assert "prefers-color-scheme: dark" in str(root.findtext(f"{SVG}style"))
    assert root.find(f".//{SVG}pattern[@id='hatch']") is not None


def test_another_round_can_be_drawn_unless_it_is_missing(tmp_path: Path) -> None:
    records, path = load.record_files(drills.write(tmp_path, [KILL])), tmp_path / "new" / "a.svg"
    assert "writes again after 5.00 s" in report.write_picture(records, 1, path).read_text()
    with pytest.raises(RedisHaError, match="no round 4; it has 3"):
        report.write_picture(records, 4, path)
