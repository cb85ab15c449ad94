"""The record of sessions: a CSV file with the commit, the duration and the result of each run.

`python -m tests.runner.record` writes the durations of pull requests into the table of sessions.
"""

import csv
import re
import subprocess
import sys
import tomllib
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from statistics import median
from threading import Lock
from typing import Any

from redis_ha.report import REPORTS
from redis_ha.templates import PROJECT
from tests.runner.sessions import TABLE
from tests.runner.summary import INCOMPLETE, PASSED, Outcome

RELEASE_RUN = PROJECT / "tests/release-run.csv"
"""It is in git, so that a release run can continue on another machine."""
WITHOUT_RECORD = ("--", ".", f":!{RELEASE_RUN.relative_to(PROJECT)}")
MINUTES = re.compile(r"^\[minutes\]\n.*", re.MULTILINE | re.DOTALL)
"""The last section of the table."""
_writing = Lock()


def _now() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%d %H:%M")


@dataclass(frozen=True)
class Entry:
    """A row of the record.

    Args:
        tests: the number of tests that have passed.
        note: why the session has not passed.
    """

    session: str
    result: str
    commit: str
    seconds: int = 0
    tests: int = 0
    ended: str = field(default_factory=_now)
    note: str = ""

    @classmethod
    def of(cls, outcome: Outcome, commit: str) -> "Entry":
        result, note = outcome.result()
        note = note.replace(f"{PROJECT}/", "")  # other machines read the record too
        seconds, tests = round(outcome.seconds), outcome.tests.passed
        return cls(outcome.session, result, commit, seconds, tests, note=note)


def file_name(tiers: Sequence[str] = ()) -> str:
    """Return the name of a record in `reports`. In each tier, a session has another duration."""
    return f"{'-'.join(('sessions', *tiers))}.csv"


def append(path: Path, entry: Entry) -> None:
    """Add a row. No row is ever changed or removed."""
    row = asdict(entry)
    with _writing, path.open("a", encoding="utf-8", newline="") as file:
        writer = csv.DictWriter(file, row, lineterminator="\n")
        if not file.tell():
            writer.writeheader()
        writer.writerow(row)


def read(path: Path) -> dict[str, list[Entry]]:
    """Return the rows of each session, the oldest first."""
    lines = path.read_text(encoding="utf-8").splitlines() if path.exists() else []
    entries = defaultdict(list)
    for row in sorted(csv.DictReader(lines), key=lambda row: row["ended"]):  # git may merge rows
        values: dict[str, Any] = {**row, "seconds": int(row["seconds"]), "tests": int(row["tests"])}
        entries[row["session"]].append(Entry(**values))
    return entries


def _git(*args: str) -> str:
    return subprocess.run(
        ("git", *args), cwd=PROJECT, capture_output=True, text=True, check=False
    ).stdout.strip()


def current_commit() -> str:
    """Return the last commit that has changed more than the record; empty without a history."""
    return _git("log", "-1", "--format=%H", *WITHOUT_RECORD)[:8]


def uncommitted_files() -> list[str]:
    """Return the files that differ from the last commit, except for the record."""
    return _git("diff", "--name-only", "HEAD", *WITHOUT_RECORD).splitlines()


def with_minutes(table: str, entries: dict[str, list[Entry]]) -> str:
    """Return the text of the table with the median duration of each session that has not failed."""
    minutes = tomllib.loads(table)["minutes"]
    for name, of_session in entries.items():
        finished = (entry for entry in of_session if entry.result in (PASSED, INCOMPLETE))
        if seconds := [entry.seconds for entry in finished]:
            minutes[name] = median(seconds) / 60
    lines = "".join(f'"{name}" = {minutes[name]:.1f}\n' for name in sorted(minutes))
    return MINUTES.sub(f"[minutes]\n{lines}", table)


def main() -> int:
    if not (entries := read(REPORTS / file_name())):
        sys.stderr.write("no session has been measured in this checkout; run `./inv test --all`\n")
        return 1
    TABLE.write_text(with_minutes(TABLE.read_text(encoding="utf-8"), entries), encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main())
