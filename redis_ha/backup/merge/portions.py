"""Divide deletions into portions that delete no key twice."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from redis_ha.backup import history_files
from redis_ha.backup.deletions import CURRENT, Command, Part, Rules
from redis_ha.backup.history_files import Content
from redis_ha.backup.history_reader import Files
from redis_ha.backup.legacy_runs import RELEASE_0_5, RELEASE_0_6

Named = Iterator[tuple[str, Sequence[Part]]]
"""The names of portions, each with its commands."""


class Portion(NamedTuple):
    """Commands of a deletion that delete no key twice, except within one batch.

    Args:
        name: identifies it in the records of its undo.
        names: of all portions that share commands with it, such as a run and one of its parts.
        run: the first command of its deletion. None if it only counts as undone, because an earlier
            undo has begun it.
    """

    name: str
    commands: Sequence[Command]
    names: frozenset[str]
    run: Command | None

    @property
    def is_wanted(self) -> bool:
        return self.run is not None


def places(portions: Iterable[Portion]) -> set[tuple[str, int]]:
    """Return the file and the end of each command."""
    return {(command.file, command.end) for portion in portions for command in portion.commands}


def portions(content: Content) -> list[Portion]:
    """Return the portions that are selected or begun, the latest first."""
    files = content.files
    new, runs = {}, {}
    for rules, run in _without_overlaps(content):
        for parts in _without_repeats(files, run):
            name = _name(rules, parts)
            new[name], runs[name] = parts, run[0].command
    named = {**dict(_begun(content, {*content.records} - {*new})), **new}
    names: dict[Command, set[str]] = {}
    for name, parts in named.items():
        for part in parts:
            names.setdefault(part.command, set()).add(name)
    found = []
    for name, parts in named.items():
        singly = history_files.with_keys(files, (part.command for part in parts))
        commands = sorted(command for command, _ in singly)
        sharing = frozenset(other for part in parts for other in names[part.command])
        found.append(Portion(name, commands, sharing, runs.get(name)))
    # A portion that only counts as undone matters to all that begin before its end.
    return sorted(found, key=lambda one: one.commands[0 if one.is_wanted else -1], reverse=True)


def _name(rules: Rules, parts: Sequence[Part]) -> str:
    if parts[1:] or rules is RELEASE_0_5:
        return rules.portion.format(parts[0].id, parts[-1].id)
    return parts[0].id


def _begun(content: Content, names: set[str]) -> Named:
    """Yield names from the records of earlier undos, which any release may have written."""
    for rules in (CURRENT, RELEASE_0_6, RELEASE_0_5):
        found = dict(_recorded(content, rules, names))
        names = names - {*found}
        yield from found.items()


def _recorded(content: Content, rules: Rules, names: Iterable[str]) -> Named:
    """Yield the names that some rules have made, if the history still has their commands."""
    form = re.compile(rules.portion.replace(".", r"\.").format(*["([0-9a-f]+)"] * 2))
    ranges = {name: match.groups() for name in names if (match := form.fullmatch(name))}
    singles = {name for name in names if name.isalnum() and rules is not RELEASE_0_5}
    ends, longest = {ids[-1] for ids in ranges.values()}, {}
    for run in content.runs(rules) if ranges or singles else ():
        if run.last.id in singles:
            yield run.last.id, [run.last]
        if run.last.id in ends:
            longest[run.first.id] = run.deletion(rules)
    for whole in map(content.parts_of, longest.values()):
        # The names of 0.5.0 omit the first command, so use the start of their portion.
        for parts in _without_repeats(content.files, whole) if rules is RELEASE_0_5 else [whole]:
            numbers = {part.id: number for number, part in enumerate(parts)}
            for name, ids in ranges.items():
                if ids[-1] in numbers:
                    # The history may have lost the beginning.
                    first = numbers.get(ids[0], 0) if ids[1:] else 0
                    yield name, parts[first : numbers[ids[-1]] + 1]


def _without_overlaps(content: Content) -> Iterator[tuple[Rules, Sequence[Part]]]:
    """Yield the selected deletions, except those whose commands are all in a larger one."""
    covered: set[Command] = set()
    runs = [(deletion.rules, content.parts_of(deletion)) for deletion in content.selected]
    for rules, parts in sorted(runs, key=lambda run: len(run[1]), reverse=True):
        if not covered.issuperset(commands := [part.command for part in parts]):
            covered.update(commands)
            yield rules, parts


def _without_repeats(files: Files, parts: Sequence[Part]) -> Iterator[Sequence[Part]]:
    """Split a run where it deletes a key again, because that key may have had two values."""
    first = 0
    named: set[bytes] = set()
    for number, part in enumerate(parts if parts[1:] else ()):
        keys = [key for _, keys in history_files.with_keys(files, [part.command]) for key in keys]
        if not named.isdisjoint(keys):
            yield parts[first:number]
            first, named = number, set()
        named.update(keys)
    yield parts[first:]
