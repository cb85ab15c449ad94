"""The sum of all test results, from the JUnit files of the sessions."""

import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from xml.etree import ElementTree

from redis_ha.text import shorten

LOST = re.compile(r"(\b|_)lost(\b|_)")
"""The text of a failure about lost data."""
TEST_NAME = re.compile(r"\btest_\w+")
"""A traceback has the name of its test, whichever assertion has failed."""


@dataclass
class TestSummary:
    """The tests of all sessions; skipped ones by reason.

    Args:
        unstable: the failures of sessions that ran a second time.
        has_lost_data: whether a test failed because of lost writes or keys.
    """

    passed: int = 0
    failed: list[str] = field(default_factory=list)
    unstable: list[str] = field(default_factory=list)
    has_lost_data: bool = False
    skipped: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))

    def add(self, case: ElementTree.Element, session: str) -> None:
        """Count a test."""
        name = f"{session}: {case.get('name')}"
        if (skip := case.find("skipped")) is not None:
            self.skipped[_message(skip)].append(name)
        elif (error := case.find("failure")) is not None or (
            error := case.find("error")
        ) is not None:
            self.failed.append(f"{name}: {shorten(_message(error))}")
            text = f"{error.get('message')} {error.text}"
            self.has_lost_data |= bool(LOST.search(TEST_NAME.sub("", text)))
        else:
            self.passed += 1

    def lines(self) -> Iterator[str]:
        """Yield the summary; failures come last, where a reader looks first."""
        for reason, names in self.skipped.items():
            yield f"skipped: {reason}"
            yield from (f"  {name}" for name in names)
        skipped = sum(map(len, self.skipped.values()))
        yield f"{self.passed} passed, {len(self.failed)} failed, {skipped} skipped"
        yield from (f"failed in the first run: {name}" for name in self.unstable)
        yield from (f"failed: {name}" for name in self.failed)


def _message(element: ElementTree.Element) -> str:
    """Return the first line: pytest writes it as an attribute, bats as text."""
    text = element.get("message") or element.text or ""
    return text.strip().partition("\n")[0]


def read_summary(reports: Path, since_s: float) -> TestSummary:
    """Read the JUnit files that were written since a time (seconds since the epoch)."""
    summary = TestSummary()
    for path in sorted(reports.glob("junit-*.xml")):
        if path.stat().st_mtime >= since_s:
            for case in ElementTree.parse(path).iter("testcase"):
                summary.add(case, path.stem.removeprefix("junit-"))
    return summary
