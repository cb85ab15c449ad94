"""Measure how long the everyday commands take, in seconds; nothing fails if they are slow.

The table has the median of several rounds and the goal on two cores. The benchmark creates its
environment and deletes it, so it refuses one that exists.

    nox -s speed -- --provider docker --rounds 5
"""

import argparse
import subprocess
import sys
import time
from dataclasses import dataclass
from statistics import median

from rich.console import Console
from rich.table import Table

from redis_ha import report
from redis_ha.nodes.environment import opened
from redis_ha.operations import lifecycle
from redis_ha.templates import PROJECT
from tests.runner.environments import borrowed


@dataclass(frozen=True)
class Case:
    """A measured command.

    Args:
        goal_s: the intended time on two cores.
        before: commands that run before each round.
    """

    name: str
    words: tuple[str, ...]
    goal_s: float
    before: tuple[tuple[str, ...], ...] = ()


CASES = {
    "local": (
        Case("the list of tasks", (), 0.4),
        Case("--list", ("--list",), 0.4),
        Case("up, from nothing", ("up",), 5, (("down", "--purge"),)),
        Case("up, after down", ("up",), 5, (("down",),)),
        Case("status, healthy", ("status",), 0.8),
        Case("provision, nothing to change", ("provision",), 3),
    ),
    "docker": (
        Case("up, image present", ("up",), 60, (("down", "--purge"),)),
        Case("up, after down", ("up",), 60, (("down",),)),
        Case("status, healthy", ("status",), 0.8),
        Case("provision, nothing to change", ("provision",), 3),
    ),
}


def main() -> None:
    """Measure all commands, print a table and save the record."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--provider", choices=list(CASES), default="local")
    parser.add_argument("--inventory", default="default")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    with opened(options.inventory, options.provider) as environment:
        if lifecycle.exists(environment):
            parser.error(f"this would delete `{options.inventory}`; name an unused --inventory")
    with borrowed(options.inventory, options.provider, check=True):
        rows = [_measure(case, options) for case in CASES[options.provider]]
    table = Table(title=f"seconds, median of {options.rounds} ({options.provider})", box=None)
    for column in ("command", "median", "slowest", "goal"):
        table.add_column(column)
    for row in rows:
        table.add_row(*(str(value) for value in row.values()))
    Console().print(table)
    Console().print(f"record: {report.keep_report('speed', options.provider, rows)}")


def _measure(case: Case, options: argparse.Namespace) -> dict[str, object]:
    times = []
    for _ in range(options.rounds):
        for words in case.before:
            _inv(options, *words)
        start_s = time.monotonic()
        _inv(options, *case.words)
        times.append(time.monotonic() - start_s)
    return {
        "command": case.name,
        "median_s": round(median(times), 2),
        "slowest_s": round(max(times), 2),
        "goal_s": case.goal_s,
    }


def _inv(options: argparse.Namespace, *words: str) -> None:
    flags = ("--provider", options.provider, "--inventory", options.inventory)
    command = [str(PROJECT / "inv"), *words, *(() if words in ((), ("--list",)) else flags)]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode:
        sys.exit(f"{' '.join(command)}: {result.stderr}")


if __name__ == "__main__":
    main()
