"""Divide deletions into the portions that one temporary server can give back."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from redis_ha.backup import deletions, history_files
from redis_ha.backup.deletions import LEGACY_RECORD, Command, Deletion, Part
from redis_ha.backup.history_files import Content, Files

TO = ".."
"""Stands between the ids of the first and the last command in the name of a portion."""


class Portion(NamedTuple):
    """Commands of a deletion that name no key twice, except within one batch.

    Args:
        name: stands in the records of its undo.
        names: those of all portions that share commands with it, such as a run and a part of it.
        is_wanted: otherwise it only counts as undone, because an earlier undo has begun it.
    """

    name: str
    commands: Sequence[Command]
    names: frozenset[str]
    is_wanted: bool


def places(portions: Iterable[Portion]) -> set[tuple[str, int]]:
    """Return the file and the end of each command."""
    return {(command.file, command.end) for portion in portions for command in portion.commands}


def portions(files: Files, content: Content, wanted: Sequence[Deletion]) -> list[Portion]:
    """Return the portions that are wanted or begun, the latest first."""
    new = {
        _name(deletion, parts): parts
        for deletion in _without_overlaps(wanted)
        for parts in _without_repeats(files, deletion)
    }
    named = {**dict(_begun(files, content)), **new}
    names: dict[str, set[str]] = {}
    for name, parts in named.items():
        for part in parts:
            names.setdefault(part.id, set()).add(name)
    found = []
    for name, parts in named.items():
        commands = history_files.with_keys(files, (part.command for part in parts))
        sharing = frozenset(other for part in parts for other in names[part.id])
        found.append(Portion(name, sorted(one for one, _ in commands), sharing, name in new))
    # A portion that only counts as undone matters to all that begin before its end.
    return sorted(found, key=lambda one: one.commands[0 if one.is_wanted else -1], reverse=True)


def _name(deletion: Deletion, parts: Sequence[Part]) -> str:
    if deletion.is_legacy:
        return LEGACY_RECORD + parts[-1].id
    return parts[0].id + TO + parts[-1].id if parts[1:] else parts[0].id


def _begun(files: Files, content: Content) -> Iterator[tuple[str, Sequence[Part]]]:
    """Yield the names in the records of earlier undos, each with its commands."""
    positions = {
        part.id: (run, number)
        for run in (deletions.runs(content.parts) if content.records else ())
        for number, part in enumerate(run)
    }
    for name in content.records:
        ids = name.split(TO)
        if ids[-1] in positions:
            run, last = positions[ids[-1]]
            _, first = positions.get(ids[0], (run, 0))  # the history may have lost the beginning
            yield name, run[first : last + 1]
    if any(name.startswith(LEGACY_RECORD) for name in content.records):
        yield from _begun_by_legacy(files, content)


def _begun_by_legacy(files: Files, content: Content) -> Iterator[tuple[str, Sequence[Part]]]:
    for run in deletions.legacy_runs(content.parts):
        if any(LEGACY_RECORD + part.id in content.records for part in run.parts):
            for parts in _without_repeats(files, run):
                for end, part in enumerate(parts, 1):
                    if LEGACY_RECORD + part.id in content.records:
                        yield LEGACY_RECORD + part.id, parts[:end]


def _without_overlaps(wanted: Sequence[Deletion]) -> Iterator[Deletion]:
    """Leave out each deletion whose commands are all in a larger one."""
    covered: set[str] = set()
    for deletion in sorted(wanted, key=lambda deletion: len(deletion.parts), reverse=True):
        if not covered.issuperset(ids := [part.id for part in deletion.parts]):
            covered.update(ids)
            yield deletion


def _without_repeats(files: Files, deletion: Deletion) -> Iterator[Sequence[Part]]:
    """A key that a run deletes twice may have had two values."""
    parts, first = deletion.parts, 0
    named: set[bytes] = set()
    for number, part in enumerate(parts if parts[1:] else ()):
        keys = [key for _, keys in history_files.with_keys(files, [part.command]) for key in keys]
        if not named.isdisjoint(keys):
            yield parts[first:number]
            first, named = number, set()
        named.update(keys)
    yield parts[first:]
