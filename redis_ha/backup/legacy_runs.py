"""The rules by which earlier releases grouped deletions, so that their undos can be finished.

This module runs on nodes: Python 3.9, standard library only.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping

from redis_ha.backup import deletions
from redis_ha.backup.deletions import RUN_PAUSE_S, Command, Deletion, Part, Rules, Run, Sample

SEPARATOR, OPEN_RUNS = re.compile(rb"[0-9A-Za-z][^0-9A-Za-z]"), 100
RECORD_0_5 = "run-"
"""In the records of release 0.5.0, this precedes the id of the last command of a portion."""
Records = Mapping[str, tuple[str, int]]
"""The names in the records of undos, each with the file and the position of its first record."""


def _runs_of_0_5(parts: Iterable[tuple[Part, Sample]]) -> Iterator[Run]:
    recent: list[Run] = []
    for part, sample in parts:
        if part.command.is_batch:
            continue
        since_s = float("inf") if part.command.is_flush else part.at_s - RUN_PAUSE_S
        recent = [run for run in recent[-OPEN_RUNS:] if run.last.at_s >= since_s]
        run = next((run for run in recent if _joins(run, part.command)), None) or Run(part)
        run.add(part, sample)
        recent = [*(other for other in recent if other is not run), run]
        yield run


def _joins(run: Run, command: Command) -> bool:
    common = deletions.common_prefix((run.prefix, command.prefix))
    words = [prefix for prefix in (run.prefix, command.prefix) if not SEPARATOR.search(prefix)]
    is_shared = SEPARATOR.search(common) or common in words or words[1:]
    return bool(common and is_shared and command.database == run.last.command.database)


RELEASE_0_5 = Rules(0, "batch", _runs_of_0_5, "run {0}", RECORD_0_5 + "{1}", resumes_at_marks=False)
"""The commands of a run could have different namespaces, and its id named no end."""
RELEASE_0_6 = Rules(0, "batch", deletions.runs, "run {} {}", "{}..{}")
"""Every transaction with two deletions joined a run."""


def resumed_0_5(growing: Iterable[Run], ids: Collection[str], records: Records) -> list[Deletion]:
    """Return the runs of an undo that 0.5.0 has begun.

    Their ids name no end, so only the records of that undo show which commands it meant.
    """
    positions = [records[name] for name in ids if name in records]
    if not positions and not any(name.startswith(RECORD_0_5) for name in records):
        return []
    whole, begun = {}, {}
    for run in growing:
        if run.first is not run.last and (name := run.id(RELEASE_0_5)) in ids:
            whole[name] = run
            if RECORD_0_5 + run.last.id in records:
                begun[name] = run.deletion(RELEASE_0_5)
    positions += [records[RECORD_0_5 + one.last.id] for one in begun.values()]
    waiting = (
        run.deletion(RELEASE_0_5)
        for name, run in whole.items()
        if name not in begun
        and positions
        and (run.last.command.file, run.last.command.end) <= min(positions)
    )
    return [*begun.values(), *waiting]
