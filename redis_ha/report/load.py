"""Read recorded drills, and find the files that belong to them."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass
from pathlib import Path
from textwrap import shorten
from typing import Any
from urllib.parse import quote

from pydantic import ValidationError
from pydantic_core import from_json

from redis_ha import archive, input_files
from redis_ha.drill.record import Drill, Round, parse_drill
from redis_ha.errors import RedisHaError
from redis_ha.places import CMD
from redis_ha.text import MIB, printable, problem_text

RECORDS = "failover-*.json"
SERIES = "drill-*/*.json"
EVIDENCE_FOLDERS = ("", "histories")
"""Where histories and evidence are, relative to the record."""
INVALID_BYTE = re.compile(r"\\\\|\\ud[89ab]..\\ud...|\\udc([89a-f].)")
"""Its group is a byte of a key's name, as earlier releases of `memory` wrote it. The other
alternatives skip a backslash and a pair of surrogates."""
MAX_MESSAGE = 300
"""Longest error message in characters: in a file of another kind, every field is missing."""


@dataclass(frozen=True)
class Link:
    """A link from a page to a file."""

    text: str
    href: str

    @classmethod
    def to(cls, path: Path, folder: Path) -> Link:
        """Return the link for a page in a folder."""
        return cls(path.name, quote(os.path.relpath(path, folder)))


@dataclass(frozen=True)
class DrillFile:
    """A recorded drill and its file."""

    path: Path
    drill: Drill

    def evidence_links(self, result: Round, folder: Path) -> list[Link]:
        """Return the links from a page to a round's history and evidence, if they exist."""
        names = filter(None, (result.history, result.evidence))
        paths = (find_evidence(self.path.parent, name) for name in names)
        return [Link.to(path, folder) for path in paths if path]


def find_evidence(folder: Path, name: str) -> Path | None:
    """Return a file that a record in this folder refers to; None if it does not exist."""
    paths = (archive.find_packed(folder / part, Path(name).name) for part in EVIDENCE_FOLDERS)
    return next(filter(None, paths), None)


def read_drills(source: Path) -> list[Drill]:
    """Read the drills of a folder or a file, sorted by fault and target.

    Raises:
        RedisHaError: there are none, or one is damaged.
    """
    return [record.drill for record in record_files(source)]


def record_files(source: Path) -> list[DrillFile]:
    """Read the records of a folder or a file, sorted by fault and target.

    Raises:
        RedisHaError: there are none, or one is damaged.
    """
    if source.is_file():
        return [_parse_record(source, read_json(source))]
    if not source.is_dir():
        raise RedisHaError(f"{source}: no such file or folder; `{CMD} failover` writes a record")
    records = [_parse_record(path, read_json(path)) for path in sorted(source.glob(RECORDS))]
    if not records:  # in the folder of a series, records may have any name
        paths = filter(_may_be_record, sorted(source.glob("*.json")))
        contents = ((path, read_json(path)) for path in paths)
        records = [
            _parse_record(path, data)
            for path, data in contents
            if isinstance(data, dict) and "fault" in data
        ]
    if not records:
        raise RedisHaError(f"{source}: no recorded drills; `{CMD} failover` writes a record")
    return sorted(records, key=lambda record: _sort_key(record.drill))


def _may_be_record(path: Path) -> bool:
    """Return True if a file has to be read. A record has its fault near the start."""
    if path.stat().st_size <= input_files.RECORD.limit:
        return True
    with path.open("rb") as file:
        return b'"fault"' in file.read(MIB)


def _sort_key(drill: Drill) -> tuple[object, ...]:
    settings = sorted((name, str(value)) for name, value in drill.all_settings.items())
    return (
        drill.fault,
        drill.target,
        drill.provider,
        drill.comparison,
        settings,
        drill.started or "",
    )


def newest_series(folder: Path) -> Path:
    """Return the newest folder that `drill` has written; without one, the folder itself."""
    records = folder.glob(SERIES)
    newest = max(records, key=lambda path: path.stat().st_mtime, default=None)
    return newest.parent if newest else folder


def read_json(path: Path) -> Any:
    """Return the content of a record, with control characters escaped.

    Raises:
        RedisHaError: it is too large, or not valid JSON.
    """
    try:
        text = input_files.read_text(path, input_files.RECORD)
        text = INVALID_BYTE.sub(lambda match: rf"\\x{match[1]}" if match[1] else match[0], text)
        return _escaped(from_json(text, allow_inf_nan=False))
    except ValueError as error:
        raise damaged_file(path, str(error)) from None


def _escaped(value: Any) -> Any:
    if isinstance(value, dict):
        return {_escaped(key): _escaped(item) for key, item in value.items()}
    if isinstance(value, list):
        return [*map(_escaped, value)]
    return printable(value, allowed="\n\t") if isinstance(value, str) else value


def damaged_file(path: Path, reason: str) -> RedisHaError:
    """Return the error for a file that cannot be read, in one line."""
    return RedisHaError(f"{path}: damaged: {shorten(reason, MAX_MESSAGE, placeholder=' …')}")


def _parse_record(path: Path, data: Any) -> DrillFile:
    if not isinstance(data, dict):
        raise damaged_file(path, "not the record of a drill")
    try:
        return DrillFile(path, parse_drill(data))
    except ValidationError as error:
        raise damaged_file(path, problem_text(error, lambda _: [])) from None
