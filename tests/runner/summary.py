"""The results of sessions, from their JUnit files and their output."""

import re
import shlex
import signal
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from textwrap import shorten
from xml.etree import ElementTree

from tests.runner.sessions import SELECTED, selected_tiers

PASSED, FAILED, STOPPED, INCOMPLETE = "passed", "failed", "stopped", "incomplete"
INTERRUPTED = (128 + signal.SIGINT, -signal.SIGINT)
"""The exit statuses of Nox after Ctrl-C, and while it is still starting."""
LACKING = "left out for lack of"
"""A property of a skipped test that would run on a better equipped machine."""
CAUSES = (
    r"^E +(\w+Error: .+)",  # pytest cannot import a conftest.py
    r"nox > Command (.+ failed with exit code -?\d+)",
    r"(\S.*)",
)
"""Where the output of a session says why it failed, the most precise pattern first."""
CAUSE_LENGTH = 160
LISTED_SKIPS = 5
"""For each reason. The output of a session names all of its skipped tests."""


@dataclass(frozen=True)
class Case:
    """A test that failed or was skipped."""

    name: str
    message: str

    @property
    def selection(self) -> tuple[str, ...]:
        """Return the options of pytest that select it; none for a bats test or a whole file."""
        function = self.name.partition("[")[0]
        return ("-k", function) if re.fullmatch(r"test_\w+", function) else ()


@dataclass
class Results:
    """The tests of one session.

    Args:
        lacking: what this machine lacks for some of the skipped tests.
    """

    passed: int = 0
    failed: list[Case] = field(default_factory=list)
    skipped: list[Case] = field(default_factory=list)
    lacking: set[str] = field(default_factory=set)

    @property
    def all_skipped(self) -> bool:
        """Return whether it has tests, and none of them ran."""
        return bool(self.skipped) and not (self.passed or self.failed)

    def add(self, case: ElementTree.Element) -> None:
        """Count a test."""
        name = case.attrib["name"]
        if errors := [*case.iter("failure"), *case.iter("error")]:
            self.failed.append(Case(name, _message(errors[0])))
        elif (skip := case.find("skipped")) is not None:
            self.skipped.append(Case(name, _message(skip)))
            properties = case.iterfind(f".//property[@name='{LACKING}']")
            self.lacking |= {element.attrib["value"] for element in properties}
        else:
            self.passed += 1


@dataclass(frozen=True)
class Outcome:
    """A session that has ended.

    Args:
        options: the options of pytest that it needs to run in the same way again.
    """

    session: str
    status: int = 0
    output: str = ""
    tests: Results = field(default_factory=Results)
    options: Sequence[str] = ()
    seconds: float = 0

    @classmethod
    def skipped(cls, session: str, reason: str) -> "Outcome":
        """Return the outcome of a session that cannot run here."""
        return cls(session, tests=Results(skipped=[Case(session, reason)]))

    def result(self) -> tuple[str, str]:
        """Return its result, and the reason unless it has passed."""
        if failed := self.tests.failed:
            others = f" (and {len(failed) - 1} more)" if failed[1:] else ""
            return FAILED, f"{failed[0].name}: {_short(failed[0].message)}{others}"
        if self.status in INTERRUPTED:
            return STOPPED, ""
        if self.status:
            return FAILED, _short(self._cause())
        if lacking := self.tests.lacking:
            return INCOMPLETE, f"tests were {LACKING} {', '.join(sorted(lacking))}"
        return (INCOMPLETE, "all tests were skipped") if self.tests.all_skipped else (PASSED, "")

    def failures(self) -> Iterator[str]:
        """Yield a line for each failed test, or else for the session if it has failed."""
        for test in self.tests.failed:
            line = nox_line(self.session, *self.options, *test.selection)
            yield f"{self.session}: {test.name}: {_short(test.message)}; repeat with: {line}"
        if self.status and not self.tests.failed:
            line = nox_line(self.session, *self.options)
            yield f"{self.session}: {_short(self._cause())}; repeat with: {line}"

    def _cause(self) -> str:
        matches = (re.findall(pattern, self.output, re.MULTILINE) for pattern in CAUSES)
        return next((found[-1] for found in matches if found), f"exit status {self.status}")


def nox_line(session: str, *options: str) -> str:
    """Return the command that runs a session, as one types it in the checkout."""
    line = shlex.join((".venv/bin/nox", "-s", session, *(("--", *options) if options else ())))
    return f"{SELECTED}={','.join(tiers)} {line}" if (tiers := selected_tiers()) else line


def summary_lines(outcomes: Sequence[Outcome]) -> Iterator[str]:
    """Yield the summary; failures come last, where a reader looks first."""
    skipped = defaultdict(list)
    for outcome in outcomes:
        for test in outcome.tests.skipped:
            what = "the whole session" if outcome.tests.all_skipped else test.name
            skipped[test.message].append(f"{outcome.session}: {what}")
    for reason, names in skipped.items():
        yield f"skipped: {reason}"
        distinct = [*dict.fromkeys(names)]
        yield from (f"  {name}" for name in distinct[:LISTED_SKIPS])
        if others := distinct[LISTED_SKIPS:]:
            yield f"  and {len(others)} more"
    passed = sum(outcome.tests.passed for outcome in outcomes)
    failures = [line for outcome in outcomes for line in outcome.failures()]
    yield f"{passed} passed, {len(failures)} failed, {sum(map(len, skipped.values()))} skipped"
    yield from (f"failed: {line}" for line in failures)


def junit_stem(session: str) -> str:
    """Return the name of a session's JUnit files, up to a dot."""
    return "-".join(("junit", *re.findall(r"[\w.]+", session)))


def file_time_s() -> float:
    """Return a time before that of any future file, which gets the time of the last clock tick."""
    return time.time() - 0.01


def read_results(reports: Path, session: str, since_s: float) -> Results:
    """Read the JUnit files that a session has written since a `file_time_s`."""
    results = Results()
    for path in sorted(reports.glob(f"{junit_stem(session)}.*")):
        if path.stat().st_mtime < since_s:
            continue
        try:
            for case in ElementTree.parse(path).iterfind(".//testcase[@name]"):
                results.add(case)
        except ElementTree.ParseError as error:
            results.failed.append(Case(path.name, f"unreadable: {error}"))
    return results


def _message(element: ElementTree.Element) -> str:
    """Return the first line: pytest writes it as an attribute, bats as text."""
    text = element.get("message") or element.text or ""
    return text.strip().partition("\n")[0]


def _short(text: str) -> str:
    return shorten(text, CAUSE_LENGTH, placeholder=" …")
