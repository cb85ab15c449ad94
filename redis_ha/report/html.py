"""The report as an HTML page and its timeline as a picture, without scripts and external files."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from markupsafe import Markup, escape

from redis_ha.drill.record import Drill
from redis_ha.memory import model as advice
from redis_ha.report import drill_charts, memory, model, phrases
from redis_ha.report.load import DrillFile, Link
from redis_ha.report.memory import MemoryFile


def render_drills(
    files: Sequence[DrillFile], folder: Path, memory_files: Sequence[MemoryFile] = ()
) -> str:
    """Return a page about drills.

    Args:
        folder: the folder of the page; links are relative to it.
        memory_files: memory records of the same environments.
    """
    drills = tuple(file.drill for file in files)
    page = _templates().get_template("report.html.j2")
    return page.render(files=files, drills=drills, folder=folder, memory_files=memory_files)


def render_memory(file: MemoryFile, folder: Path) -> str:
    """Return a page about one memory record."""
    return (
        _templates().get_template("memory-page.html.j2").render(memory_files=[file], folder=folder)
    )


def render_picture(drill: Drill, number: int) -> str:
    """Return the timeline of a round as an SVG file; the first round has the number 1."""
    result = drill.rounds[number - 1]
    picture = _templates().get_template("picture.svg.j2")
    return picture.render(drill=drill, round=result, timeline=drill_charts.timeline(result)) + "\n"


def _with_code(text: str) -> Markup:
    """Return a message as HTML, with its words in backticks as code."""
    page = re.sub("`([^`]+)`", r"<code>\1</code>", str(escape(text)))
    return Markup(page)  # noqa: S704 - the text is escaped


@cache
def _templates() -> Environment:
    templates = Environment(
        loader=FileSystemLoader(Path(__file__).with_name("templates")),
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        autoescape=True,
    )
    templates.globals |= {"drill_charts": drill_charts, "memory": memory, "model": model}
    templates.globals |= {"phrases": phrases, "advice": advice, "link": Link.to}
    templates.filters["with_code"] = _with_code
    return templates
