"""Decide the tiers of each test from its markers and fixtures.

`nox -s tiers` collects all tests, and compares the result with `tests/tiers.txt`. Nox and GitHub
Actions read that file, because they list the sessions before pytest is installed.
"""

import difflib
import os
import sys
from collections import defaultdict
from collections.abc import Iterable

import pytest

from redis_ha.templates import PROJECT
from tests import earlier_releases
from tests.runner.sessions import (
    COLLECTED,
    NIGHTLY,
    ON_MACHINE,
    PULL_REQUEST,
    RELEASE,
    TIMED,
    WEEKLY,
)
from tests.skips import FROM_REGISTRY, needs_machine

MARKERS = {NIGHTLY: "night", WEEKLY: "week", RELEASE: "release"}
"""The markers that postpone a test, the earliest tier first. Each has an option of its name."""
ORDER = (PULL_REQUEST, *MARKERS)
HEADER = """\
# The tiers of each test file, unless all of its tests run only in a pull request.
# `GOLDEN=write nox -s tiers` writes this file.
"""


def first_tier(node: pytest.Item | pytest.Module) -> str:
    """Return the tier to which the markers postpone a test or a whole file."""
    marked = [tier for tier, marker in MARKERS.items() if node.get_closest_marker(marker)]
    return marked[-1] if marked else PULL_REQUEST


def is_timed(item: pytest.Item) -> bool:
    """Return whether a test checks more with `--night`, as all tests with a time limit do."""
    return "is_night" in getattr(item, "fixturenames", ())


def tiers_of(item: pytest.Item) -> set[str]:
    """Return the tiers in which a test runs.

    A pull request enforces no time limit, and may leave out a test for lack of packages. So the
    schedule repeats these two kinds of its tests, and no others.
    """
    tiers = {first_tier(item)}
    if PULL_REQUEST not in tiers:
        return tiers
    if is_timed(item):
        tiers.add(NIGHTLY)
    elif any(marker.args[0] in FROM_REGISTRY for marker in item.iter_markers("needs")):
        tiers.add(WEEKLY)
    return tiers


def listing(items: Iterable[pytest.Item]) -> str:
    """Return the text of `tests/tiers.txt` for these tests."""
    words = defaultdict(set)
    for item in items:
        path = item.nodeid.partition("::")[0]
        prefix = ON_MACHINE if needs_machine(item) else ""
        words[path] |= {prefix + tier for tier in tiers_of(item)}
        if is_timed(item):
            words[path].add(TIMED)
    paths = sorted(path for path in words if words[path] != {PULL_REQUEST})
    return HEADER + "".join(f"{path} {' '.join(sorted(words[path]))}\n" for path in paths)


class Collector:
    """A plugin of pytest that keeps the listing of the collected tests."""

    text = ""

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        self.text = listing(session.items)


def compare(text: str) -> int:
    """Print how a listing differs from the file, or write the file; return the exit status."""
    if os.environ.get("GOLDEN") == "write":
        COLLECTED.write_text(text, encoding="utf-8")
    recorded = COLLECTED.read_text(encoding="utf-8")
    if recorded == text:
        return 0
    lines = (recorded.splitlines(keepends=True), text.splitlines(keepends=True))
    sys.stdout.writelines(difflib.unified_diff(*lines, COLLECTED.name, "collected", n=0))
    sys.stdout.write("the tiers of tests have changed; run `GOLDEN=write nox -s tiers`\n")
    return 1


def main() -> int:
    # pytest takes options only from the conftest.py of a folder that its command line names.
    folders = [str(folder) for folder in (PROJECT / "tests").glob("[!_]*/") if folder.is_dir()]
    options = ("--collect-only", "-qqq", "--release", "--provider=docker")
    earlier_releases.DAY = 0  # the listing must be the same on every day
    collector = Collector()
    return pytest.main([*options, *folders], plugins=[collector]) or compare(collector.text)


if __name__ == "__main__":
    sys.exit(main())
