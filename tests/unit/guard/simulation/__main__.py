"""Run the real guard against random sequences of faults.

`python -m tests.unit.guard.simulation FIRST COUNT` runs the sequences with these seeds, for one
hour at most. Each seed also draws a day of short disturbances for the fence.
It prints the first violation with its steps and its log, and the others in one line.
Without FIRST, each day has other seeds, so that the guard is not fitted to a few.
"""

import sys
import time
from collections import Counter, defaultdict
from datetime import UTC, datetime

from tests.unit.guard.simulation import ordinary_day
from tests.unit.guard.simulation.checks import LIMITS, exceeded_limits
from tests.unit.guard.simulation.sequences import play_random
from tests.unit.guard.simulation.world import Violation

LONGEST_S = 3600
PROGRESS = 500
SEEDS_A_DAY = 100_000


def first_seed(day):
    """Return a number that begins with the date."""
    return int(f"{day:%Y%m%d}") * SEEDS_A_DAY


def main(first=None, count=SEEDS_A_DAY):
    first = first_seed(datetime.now(UTC)) if first is None else first
    say(f"the first seed is {first}")
    outcomes, seeds = Counter(sequences=0, violations=0), defaultdict(list)
    deadline_s = time.monotonic() + LONGEST_S
    for seed in range(first, first + count):
        result = play(seed, is_verbose=not outcomes["violations"])
        outcomes.update(result, sequences=1)
        for name in result.keys() & LIMITS.keys():
            seeds[name].append(str(seed))
        if outcomes["sequences"] % PROGRESS == 0:
            say(f"{outcomes['sequences']} sequences, {outcomes['violations']} violations")
        if time.monotonic() > deadline_s:
            break
    for name, number in outcomes.items():
        examples = f", as in seed {', '.join(seeds[name][:5])}" if seeds[name] else ""
        say(f"{number:7} {name}{examples}")
    say(f"again: nox -s simulation -- {first} {outcomes['sequences']}")
    exceeded = list(exceeded_limits(outcomes))
    for name in exceeded:
        say(f"too frequent: {name}")
    return bool(outcomes["violations"] or exceeded)


def play(seed, *, is_verbose):
    try:
        return play_random(seed).outcomes + ordinary_day.play_random(seed)
    except Violation as violation:
        say(f"seed {seed}: {violation if is_verbose else str(violation).splitlines()[0]}")
        say(f"again: nox -s simulation -- {seed} 1")
        return Counter(violations=1)


def say(text):
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
