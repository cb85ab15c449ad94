"""Search for lost writes: random steps on real local nodes, under writers with WAIT and without."""

import argparse
import json
import math
import signal
import sys
from itertools import count, islice
from pathlib import Path

from redis_ha.places import PROJECT
from redis_ha.wait import now_s
from tests import servers
from tests.soak.nodes import RECORDS
from tests.soak.sequence import SERVERS_BY_NAME, Plan, shortest
from tests.soak.trial import Violation


def parse_options(words: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser("nox -s soak --", description=__doc__)
    add = parser.add_argument
    add("--seed", type=int, default=0, help="the same seed draws the same sequences")
    add("--minutes", type=float, help="begin no sequence after this time")
    add("--sequences", type=int, help="their number; one without this option and --minutes")
    add("--steps", type=int, default=15, help="the length of a sequence")
    add("--handover", action="store_true", help="turn `sentinel.handover` on, and add its steps")
    add("--resume", action="store_true", help="leave out the sequences that this seed has passed")
    add("--server", action="append", choices=SERVERS_BY_NAME, help="draw only from these")
    add("--checkout", type=Path, default=PROJECT, help="the folder with the ./inv to test")
    add("--shrink-minutes", type=float, default=10, help="the time to shorten a failed sequence")
    add(
        "--replay", type=Plan.parse, metavar="SEQUENCE", help="run this one, as a failure prints it"
    )
    return parser.parse_args(words)


def available(names: list[str]) -> list[str]:
    """Return the servers that this machine can run, and name the others."""
    found = []
    for name in names:
        try:
            SERVERS_BY_NAME[name].provide()
            found.append(name)
        except servers.Unavailable as error:
            if servers.is_required():
                sys.exit(str(error))
            say(f"left out: {error}")
    return found or sys.exit("no server")


def say(line: str) -> None:
    print(line, flush=True)  # noqa: T201


def report(plan: Plan, violation: Violation, title: str, options: argparse.Namespace) -> None:
    """Print a failure with the shortest list of steps that fails the same check."""
    say(f"FAILED {title}: {violation}\n  logs: {RECORDS / title}")

    def fails(shorter: Plan) -> bool:
        result = shorter.run(options.checkout.resolve(), f"{title}-shorter")
        return result is not None and result.check == violation.check

    plan = shortest(plan, fails, options.shrink_minutes * 60)
    say(f"  again: nox -s soak -- --replay '{plan}'")


def passes(plan: Plan, title: str, options: argparse.Namespace) -> bool:
    say(f"{title}: {plan}")
    start_s = now_s()
    if violation := plan.run(options.checkout.resolve(), title):
        report(plan, violation, title, options)
    else:
        say(f"passed {title} in {now_s() - start_s:.0f} s")
    return not violation


def main(words: list[str] | None = None) -> int:
    options = parse_options(words)
    if options.replay:
        available([options.replay.server])
        return int(not passes(options.replay, f"replay-{options.seed}", options))
    names = available(options.server or list(SERVERS_BY_NAME))
    journal = RECORDS / f"seed-{options.seed}.json"
    passed = json.loads(journal.read_text()) if options.resume and journal.exists() else []
    deadline_s = now_s() + 60 * (options.minutes or math.inf)
    failures = 0
    has_proxy = (options.checkout / "redis_ha/proxy").is_dir()  # HAProxy confirmed no write
    for number in islice(count(1), options.sequences or (None if options.minutes else 1)):
        seed = f"{options.seed}/{number}"
        plan = Plan.draw(seed, names, options.steps, handover=options.handover, proxy=has_proxy)
        if now_s() >= deadline_s:
            break
        if str(plan) in passed:
            continue
        if passes(plan, f"seed-{options.seed}-sequence-{number}", options):
            passed.append(str(plan))
            journal.write_text(json.dumps(passed, indent=1))
        else:
            failures += 1
    say(f"seed {options.seed}: {len(passed)} sequences passed, {failures} failed")
    return int(failures > 0)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # remove the nodes
    sys.exit(main())
