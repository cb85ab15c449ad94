"""Records and reports below `reports/`."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from redis_ha.errors import RedisHaError
from redis_ha.places import WORKSPACE, ignore_in_git
from redis_ha.state import write_private

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from redis_ha.report.load import DrillFile

REPORTS = WORKSPACE / "reports"
HISTORIES = REPORTS / "histories"
OWN_FILES = ("/histories/", "/report.*", "/*-????????T?????????*")
"""What git ignores below `reports/`; a project may have files of its own there."""


def report_folder(suite: str, provider: str) -> Path:
    """Return the path of a new folder; `save_report` creates it with its first file."""
    time = datetime.now(UTC).strftime("%Y%m%dT%H%M%S%f")[:-3]
    return REPORTS / f"{suite}-{provider}-{time}"


def _write(path: Path, text: str, *, is_private: bool) -> None:
    """Write a file. It is private if it has key names, which may reveal users or tokens."""
    if is_private:
        write_private(path, text)
    else:
        path.write_text(text, encoding="utf-8")


def save_report(path: Path, data: Any, *, is_private: bool = False) -> None:
    """Write a record, and create its folder if necessary."""
    path.parent.mkdir(parents=True, exist_ok=True)
    if path.is_relative_to(REPORTS):
        ignore_in_git(REPORTS, *OWN_FILES)
    _write(path, json.dumps(data, indent=2) + "\n", is_private=is_private)


def keep_report(suite: str, provider: str, data: Any, *, is_private: bool = False) -> Path:
    """Write a record to a new file below `reports/`; return its path."""
    path = report_folder(suite, provider).with_suffix(".json")
    save_report(path, data, is_private=is_private)
    return path


def report_texts(records: Sequence[DrillFile], folder: Path) -> dict[Path, str]:
    """Return the text of each file of a report in this folder."""
    from redis_ha.report import html, junit, markdown, memory

    drills = [record.drill for record in records]
    return {
        folder / "report.html": html.render_drills(records, folder, memory.newest_records(records)),
        folder / "report.md": markdown.render(drills),
        folder / "report.junit.xml": junit.render(drills),
    }


def write_report(records: Sequence[DrillFile], folder: Path) -> list[Path]:
    """Write the report of some drills; return its files. An error leaves no partial report."""
    from redis_ha.report import memory

    texts, has_key_names = report_texts(records, folder), bool(memory.newest_records(records))
    folder.mkdir(parents=True, exist_ok=True)
    for path, text in texts.items():
        _write(path, text, is_private=has_key_names and path.suffix == ".html")
    return list(texts)


def write_picture(records: Sequence[DrillFile], number: int | None, path: Path | None) -> Path:
    """Write the timeline with which the report of some drills begins; return its path.

    Args:
        number: the round to draw; None for a typical one.
        path: None for a file beside the record.

    Raises:
        RedisHaError: there is no such round.
    """
    from redis_ha.report import html, model

    lead = model.lead_drill(records)
    record = next((record for record in records if record.drill is lead), records[0])
    rounds = len(record.drill.rounds)
    if (number or 1) > rounds:
        raise RedisHaError(f"{record.path}: there is no round {number or 1}; it has {rounds}")
    path = path or record.path.with_suffix(".svg")
    picture = html.render_picture(record.drill, number or model.typical_round(record.drill))
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(picture, encoding="utf-8")
    return path


def write_memory_report(record: Path) -> Path:
    """Write a page next to a record of `memory`; return its path.

    Raises:
        RedisHaError: the file is not such a record.
    """
    from redis_ha.report import html, memory

    page = record.with_suffix(".html")
    write_private(page, html.render_memory(memory.read(record), record.parent))
    return page
