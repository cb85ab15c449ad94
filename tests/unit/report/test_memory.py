"""Memory records in reports, and their charts."""

import json
from itertools import pairwise
from pathlib import Path
from random import Random
from typing import Any

import pytest

from redis_ha import report
from redis_ha.drill.record import parse_drill
from redis_ha.errors import RedisHaError
from redis_ha.memory import model, rules
from redis_ha.memory.model import Memory
from redis_ha.report import html, memory
from redis_ha.report.charts import CHARACTER, INDENT
from redis_ha.report.load import DrillFile
from redis_ha.report.memory import NAME_LENGTH, Bar
from tests import drills, memories
from tests.drills import one_round
from tests.memories import MIB, part
from tests.unit.memory.samples import memory as measured_memory


def write(folder: Path, time: str, **changes: Any) -> Path:
    path = folder / f"memory-local-{time}.json"
    path.write_text(json.dumps(memories.record(**changes)))
    return path


def drill_file(folder: Path) -> DrillFile:
    record = drills.drill([one_round(Random(1))], provider="local", inventory="default")
    return DrillFile(folder / "failover.json", parse_drill(record))


def test_report_has_the_newest_record_of_the_same_environment(tmp_path: Path) -> None:
    write(tmp_path, "20260102T000000000", seen_on="older")
    newest = write(tmp_path, "20260103T000000000")
    write(tmp_path, "20260104T000000000", inventory="another")
    write(tmp_path, "20260105T000000000", provider="docker")
    for folder in (tmp_path, tmp_path / "drill-local-20260103T000000000"):
        files = memory.newest_records([drill_file(folder)])
        assert [file.path for file in files] == [newest]


def test_report_has_a_section_about_memory(tmp_path: Path) -> None:
    page, *_ = report.write_report([drill_file(tmp_path)], tmp_path)
    assert 'class="memory"' not in page.read_text(encoding="utf-8")
    record = write(tmp_path, "20260103T000000000")
    report.write_report([drill_file(tmp_path)], tmp_path)
    assert page.stat().st_mode & 0o777 == 0o600
    text = page.read_text(encoding="utf-8")
    expected = (
        *("db 3 TYPO3 cache tags by entry", "maxmemory 128.0 MiB", "recommended 192.0 MiB"),
        *("500.0 KiB/min", record.name),
    )
    assert [part for part in expected if part not in text] == []


def test_page_without_keys_has_no_table(tmp_path: Path) -> None:
    record = write(tmp_path, "20260103T000000000", purposes=[])
    page = report.write_memory_report(record)
    assert page == record.with_suffix(".html")
    assert "Memory by purpose" not in page.read_text(encoding="utf-8")


def test_names_of_keys_are_escaped(tmp_path: Path) -> None:
    name = "<script>alert(1)</script>\x1b"
    record = write(tmp_path, "2026", purposes=[part(0, name, name, 1)])
    page = html.render_memory(memory.read(record), tmp_path)
    assert "<script" not in page
    assert "\x1b" not in page


@pytest.mark.parametrize("content", ["[]", "{", '{"provider": "local"}'])
def test_damaged_record_is_named(tmp_path: Path, content: str) -> None:
    path = tmp_path / "memory-local-2026.json"
    path.write_text(content)
    with pytest.raises(RedisHaError, match=r"memory-local-2026\.json: damaged"):
        memory.read(path)


def test_record_of_the_command_can_be_read(tmp_path: Path) -> None:
    path = tmp_path / "memory.json"
    path.write_text(json.dumps(rules.memory_json(measured_memory())))
    record = memory.read(path).record
    assert (record.provider, record.inventory) == ("local", "default")
    assert model.memory_verdict(record) == model.memory_verdict(measured_memory())
    assert [purpose.bytes for purpose in record.purposes] == [
        purpose.bytes for purpose in measured_memory().purposes
    ]


# Charts


def record(**changes: Any) -> Memory:
    return memory.RECORD.validate_python(memories.record(**changes))


def with_limit(current: int, **changes: Any) -> Memory:
    """Return a record with this value of `maxmemory` in MiB."""
    server = memories.record()["server"] | {"maxmemory": current * MIB} | changes
    return record(server=server)


def fixed_share(bar: Bar) -> float:
    return (bar.fixed - bar.left) / (bar.right - bar.left)


def test_usage_chart_has_both_limits() -> None:
    chart = memory.usage_chart(record())
    recommended, current = chart.limits
    assert (current.text, recommended.text) == ("maxmemory 128.0 MiB", "recommended 192.0 MiB")
    assert chart.bars[0].right < current.x < recommended.x == chart.right
    assert current.y != recommended.y
    assert fixed_share(chart.bars[0]) == pytest.approx(0.3, abs=0.01)


@pytest.mark.parametrize(
    ("limited", "kinds"),
    [
        (with_limit(256), ["maxmemory"]),
        (with_limit(0), ["recommended"]),
        (record(), ["recommended", "maxmemory"]),
    ],
    ids=["enough", "no limit", "too low"],
)
def test_usage_chart_has_a_line_for_each_limit(limited: Memory, kinds: list[str]) -> None:
    assert [limit.kind for limit in memory.usage_chart(limited).limits] == kinds


@pytest.mark.parametrize("current", [64, 500, 4000])
def test_texts_of_limits_fit_into_the_chart(current: int) -> None:
    chart = memory.usage_chart(with_limit(current, counted=3050 * MIB))
    for limit in chart.limits:
        width = INDENT + CHARACTER * len(limit.text)
        end = limit.x - width if limit.is_left else limit.x + width
        assert 0 <= end <= chart.width


def test_purposes_chart_has_a_bar_for_each_purpose() -> None:
    chart = memory.purposes_chart(record())
    assert chart is not None
    names = [bar.name for bar in chart.bars]
    assert names[:2] == ["db 3 TYPO3 cache entries", "db 3 TYPO3 cache tags by entry"]
    assert [bar.figure for bar in chart.bars[:2]] == ["60.0 MiB", "20.0 MiB"]
    assert all(bar.right > smaller.right for bar, smaller in pairwise(chart.bars))
    assert all(len(name) <= NAME_LENGTH for name in names)
    assert "wide: 0.1 MiB" in chart.bars[-1].title


@pytest.mark.parametrize(
    ("policy", "shares"),
    [("volatile-ttl", [0, 1, 0]), ("allkeys-lru", [0, 0, 0]), ("noeviction", [1, 1, 1])],
)
def test_policy_decides_which_keys_are_fixed(policy: str, shares: list[int]) -> None:
    chart = memory.purposes_chart(with_limit(128, policy=policy))
    assert chart is not None
    assert [fixed_share(bar) for bar in chart.bars[:3]] == shares


def test_bars_of_shrinking_purposes_go_left() -> None:
    chart = memory.growth_chart(record())
    assert chart is not None
    growing, _, shrinking, unchanged = chart.bars
    assert growing.left == chart.zero == shrinking.right
    assert shrinking.left < chart.zero < growing.right
    assert unchanged.left == unchanged.right == chart.zero
    assert (growing.figure, shrinking.figure) == ("+500.0 KiB/min", "-78.1 KiB/min")


def test_charts_without_growth_or_keys() -> None:
    assert memory.growth_chart(record(purposes=[part(0, "a", "", 1)])) is None
    assert memory.purposes_chart(record(purposes=[])) is None
    assert memory.usage_chart(with_limit(0, counted=0)).bars[0].name == "used 0.0 MiB"
    unchanged = part(0, "a", "", 1, **memories.grown(0, 0))
    chart = memory.growth_chart(record(purposes=[unchanged]))
    assert chart is not None
    assert chart.bars[0].figure == "+0.0 KiB/min"
