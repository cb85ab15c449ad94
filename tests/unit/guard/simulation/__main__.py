"""Run the real guard against random sequences of faults.

`python -m tests.unit.guard.simulation FIRST COUNT` runs the sequences with these seeds. It prints
the first violation with its steps and its log, and the others in one line.
"""

import sys
from collections import Counter, defaultdict

from tests.unit.guard.simulation.checks import LIMITS, exceeded_limits
from tests.unit.guard.simulation.sequences import play_random
from tests.unit.guard.simulation.world import Violation

PROGRESS = 1000


def main(first, count):
    outcomes = Counter(sequences=count, violations=0)
    seeds = defaultdict(list)
    for seed in range(first, first + count):
        try:
            result = play_random(seed).outcomes
            outcomes += result
            for name in result.keys() & LIMITS.keys():
                seeds[name].append(seed)
        except Violation as violation:
            text = str(violation)
            say(f"seed {seed}: {text.splitlines()[0] if outcomes['violations'] else text}")
            outcomes["violations"] += 1
        if (done := seed - first + 1) % PROGRESS == 0:
            say(f"{done} of {count} sequences, {outcomes['violations']} violations")
    for name, number in outcomes.items():
        examples = f", as in seed {', '.join(map(str, seeds[name][:5]))}" if seeds[name] else ""
        say(f"{number:7} {name}{examples}")
    exceeded = list(exceeded_limits(outcomes))
    for name in exceeded:
        say(f"too frequent: {name}")
    return bool(outcomes["violations"] or exceeded)


def say(text):
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
