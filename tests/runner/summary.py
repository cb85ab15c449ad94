"""The sum of all test results, from the JUnit files of the sessions."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from xml.etree import ElementTree

from redis_ha.text import shorten


@dataclass
class TestSummary:
    """The tests of all sessions; skipped ones by reason."""

    passed: int = 0
    failed: list[str] = field(default_factory=list)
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
        else:
            self.passed += 1

    def lines(self) -> Iterator[str]:
        """Yield the summary; failures come last, where a reader looks first."""
        for reason, names in self.skipped.items():
            yield f"skipped: {reason}"
            yield from (f"  {name}" for name in names)
        skipped = sum(map(len, self.skipped.values()))
        yield f"{self.passed} passed, {len(self.failed)} failed, {skipped} skipped"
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
