"""Run each fault on a set with guards and a proxy, and on one with Sentinel alone."""

import argparse
import signal
import sys
from collections import defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import suppress
from dataclasses import replace
from itertools import product

from redis_ha.cli.output import say
from redis_ha.report import REPORTS
from tests.comparison import verdict
from tests.comparison.rounds import Row, measure_with_ordinary
from tests.comparison.rows import BY_DAY, ROWS
from tests.comparison.sets import running
from tests.comparison.verdict import NEVER, Comparison, Result
from tests.runner.workflows import slack
from tests.soak.nodes import Setup
from tests.soak.sequence import SERVERS_BY_NAME

TABLE = REPORTS / "comparison.md"
ORDINARY_TABLE = REPORTS / "ordinary.md"
SETS = {"local": 3, "docker": 1}
"""How many sets of each kind run side by side. They wait most of the time."""
SLOW_FACTOR = 3
"""Slow rows get so many times the rounds. On either set, their pauses differ by seconds: each lost
turn of a server costs 0.5 s, and the Sentinels often split their votes."""
Jobs = deque[tuple[Row, int]]
"""The rounds that are left for one kind of set, each with its number."""
Results = dict[tuple[str, bool], list[Result]]
"""The results of all rounds, by the name of the row and by whether the set is plain."""


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("nox -s comparison --", description=__doc__)
    add = parser.add_argument
    add("--night", action="store_true", help="all rows, three rounds, and the limits on pauses")
    add("--all", action="store_true", help="all rows, without the limits on pauses")
    add("--rounds", type=int, help="the number of rounds of each row")
    add("--row", action="append", choices=[row.name for row in ROWS], help="run only these")
    add("--provider", choices=SETS, help="run only the rows of this provider")
    add("--server", choices=SERVERS_BY_NAME, help="on Docker, Debian's package of that series")
    add("--tls", action="store_true", help="turn `access.tls` on")
    return parser.parse_args()


def compare(rows: Sequence[Row], rounds: int) -> list[Comparison]:
    """Measure all rounds of the rows on both kinds of sets.

    Rows with other nodes than the shipped ones follow those. A row whose time depends on the other
    sets gets the machine for itself.
    """
    results: Results = {}
    alone = [row for row in rows if row.is_slow or row.runs_alone]
    together = [row for row in rows if row not in alone]
    for setup in dict.fromkeys(row.setup for row in together):
        results |= measure_all([row for row in together if row.setup == setup], rounds, SETS)
    for row in alone:
        factor = SLOW_FACTOR if row.is_slow else 1
        results |= measure_all([row], factor * rounds, {row.provider: 1})
    return [
        Comparison(
            row.title,
            row.terms,
            guarded=verdict.combined(results[row.name, False]),
            plain=verdict.combined(results[row.name, True]),
            rounds=len(results[row.name, False]),
        )
        for row in rows
    ]


def measure_all(rows: Sequence[Row], rounds: int, sets: Mapping[str, int]) -> Results:
    """Run rows of one setup on this many sets of each provider and kind, side by side."""
    results: Results = defaultdict(list)
    queues = {
        (provider, is_plain): Jobs(
            (row, number) for number in range(rounds) for row in rows if row.provider == provider
        )
        for provider, is_plain in product(sets, (False, True))
    }

    def work(provider: str, *, is_plain: bool) -> None:
        jobs = queues[provider, is_plain]
        while jobs:
            for name, result in run_on_new_set(jobs, provider, rows[0].setup, is_plain=is_plain):
                results[name, is_plain].append(result)

    with ThreadPoolExecutor(2 * sum(sets.values())) as pool:
        workers = [
            pool.submit(work, provider, is_plain=is_plain)
            for (provider, is_plain), jobs in queues.items()
            for _ in range(min(sets[provider], len(jobs)))
        ]
        try:
            for worker in as_completed(workers):
                worker.result()
        finally:
            for jobs in queues.values():  # after an error, each set ends with its present round
                jobs.clear()
    return results


def taken_from(jobs: Jobs) -> Iterator[tuple[Row, int]]:
    """Yield rounds until none is left. Other threads take from the same queue."""
    with suppress(IndexError):
        while True:
            yield jobs.popleft()


def run_on_new_set(
    jobs: Jobs, provider: str, setup: Setup, *, is_plain: bool
) -> Iterator[tuple[str, Result]]:
    """Yield the results of rounds until none is left, or the set does not recover."""
    kind = "plain" if is_plain else "guards"
    variables = SERVERS_BY_NAME[setup.package].variables if setup.package else {}
    with running(provider, setup, is_plain=is_plain, variables=variables) as one:
        for row, number in taken_from(jobs):
            result = replace(measure_with_ordinary(one, row, number), server=one.server)
            say(f"{row.name}, {kind}, round {number + 1}: {verdict.cells(result)}")
            say(f"  ordinary clients: {verdict.ordinary_cells(result.ordinary)}")
            one.nodes.log(f"{row.name}: {result}")
            yield row.name, result
            if result.pause_s == NEVER:
                return


def main() -> int:
    options = parse_options()
    names = options.row or ([row.name for row in ROWS] if options.night or options.all else BY_DAY)
    rows = [row for row in ROWS if row.name in names and options.provider in (None, row.provider)]
    if not rows:
        sys.exit("the options leave no row")
    if options.server:
        SERVERS_BY_NAME[options.server].provide()
    changes = {"proxy": True, "tls": options.tls, "package": options.server or ""}
    rows = [replace(row, setup=replace(row.setup, **changes)) for row in rows]
    comparisons = compare(rows, options.rounds or (3 if options.night else 1))
    for path, table in ((TABLE, verdict.table), (ORDINARY_TABLE, verdict.ordinary_table)):
        path.write_text(table(comparisons))
        say(f"{table(comparisons)}\ntable: {path}")
    problems = [f"{row.name}: {one}" for row in comparisons for one in verdict.harms(row)]
    for row in comparisons:
        for delay in verdict.delays(row):
            say(f"over its limit: {row.name}: {delay}")
        if options.night:
            problems += [f"{row.name}: {one}" for one in verdict.delays(row, slack())]
    for problem in problems:
        say(f"FAILED {problem}")
    return int(bool(problems))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # remove the nodes
    sys.exit(main())
