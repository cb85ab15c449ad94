"""Divide deletions into the portions that one temporary server can give back."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from redis_ha.backup import history_files
from redis_ha.backup.deletions import Command, Deletion, Part
from redis_ha.backup.history_files import Files

RUN = "run-"
"""Precedes the id of the last command in the name of a run's portion."""


class Portion(NamedTuple):
    """Commands of a deletion that name no key twice.

    Args:
        name: stands in the records of its undo.
        names: all that such records may have. A large command of a run has an id of its own.
        is_wanted: otherwise it only counts as undone, because an earlier undo has begun it.
    """

    name: str
    commands: Sequence[Command]
    names: frozenset[str]
    is_wanted: bool


def portions(
    files: Files, deletions: Sequence[Deletion], wanted: Collection[str], begun: Collection[str]
) -> list[Portion]:
    """Return the portions that are wanted or begun, the latest first.

    Raises:
        FileNotFoundError: a wanted id is unknown.
    """
    known = {
        name
        for deletion in deletions
        for name in (deletion.id, *(part.id for part in deletion.parts))
    }
    if not known.issuperset(wanted):
        raise FileNotFoundError("the history no longer has these commands")
    undone = {*wanted, *(name.removeprefix(RUN) for name in begun)}
    found = [
        portion
        for deletion in deletions
        if deletion.id in undone or any(part.id in undone for part in deletion.parts)
        for portion in _portions_of(files, deletion, wanted, begun)
    ]
    return sorted(found, key=lambda portion: portion.commands[0], reverse=True)


def _portions_of(
    files: Files, deletion: Deletion, wanted: Collection[str], begun: Collection[str]
) -> Iterator[Portion]:
    for parts in _without_repeats(files, deletion.parts):
        names = frozenset(prefix + part.id for part in parts for prefix in ("", RUN))
        if deletion.id in wanted and deletion.parts[1:]:
            yield Portion(RUN + parts[-1].id, [part.command for part in parts], names, True)
            continue
        is_begun = any(RUN + part.id in begun for part in parts)
        for part in parts:
            if is_begun or part.id in wanted or part.id in begun:
                yield Portion(part.id, [part.command], names, part.id in wanted)


def _without_repeats(files: Files, parts: Sequence[Part]) -> Iterator[Sequence[Part]]:
    """A key that a run deletes twice may have had two values."""
    first = 0
    named: set[bytes] = set()
    for number, part in enumerate(parts if parts[1:] else ()):
        keys = history_files.keys_of(files, part.command)
        if not named.isdisjoint(keys):
            yield parts[first:number]
            first, named = number, set()
        named.update(keys)
    yield parts[first:]
