"""Run the scheduled sessions that have not passed yet, and print what is left."""

import argparse
import signal
import sys
from collections import defaultdict
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from threading import Event, Timer

from redis_ha.errors import RedisHaError
from redis_ha.text import did_you_mean
from redis_ha.wait import now_s
from tests.runner import record
from tests.runner.record import Entry
from tests.runner.run import build_images, inventory_of, run_session
from tests.runner.sessions import RELEASE, Run, runs_of, select_tiers
from tests.runner.summary import FAILED, INCOMPLETE, PASSED, STOPPED

RESET = "reset"
"""The result in a row that makes an earlier pass count no longer."""


@dataclass(frozen=True)
class History:
    """A session of the release run, with its rows in the record."""

    run: Run
    entries: Sequence[Entry]

    @property
    def result(self) -> str:
        """Return its last result; empty if it has never started."""
        return self.entries[-1].result if self.entries else ""

    @property
    def seconds(self) -> int:
        """Return how long it is known to take; 0 if it has never started."""
        passes = [entry.seconds for entry in self.entries if entry.result == PASSED]
        return passes[-1] if passes else max((entry.seconds for entry in self.entries), default=0)

    def obstacle(self, commit: str) -> str | None:
        """Return why it must not or cannot start now, None if it may."""
        of_commit = [entry for entry in self.entries if entry.commit == commit]
        if any(entry.result == FAILED for entry in of_commit):
            return "failed; it runs again on a later commit"
        if self.result == INCOMPLETE:
            return f"{self.entries[-1].note}; --reset runs it again"
        return self.run.blocker()


@dataclass(frozen=True)
class Sitting:
    """One part of a release run. It ends at a deadline, or with Ctrl-C."""

    commit: str
    deadline_s: float
    stopped: Event = field(default_factory=Event)

    def run_in_turn(self, sessions: Sequence[History]) -> None:
        """Run each session that is not known to need more time than is left."""
        for session in sessions:
            if not self.stopped.is_set() and now_s() + session.seconds < self.deadline_s:
                run = session.run
                # By itself, a session that can share nodes would start the default ones.
                flags = [f"--inventory={inventory_of(run)}"] if run.session.shares else []
                outcome = run_session(run.name, *flags, stopped=self.stopped)
                record.append(record.RELEASE_RUN, Entry.of(outcome, self.commit))


def histories(runs: Sequence[Run]) -> list[History]:
    entries = record.read(record.RELEASE_RUN)
    return [History(run, entries[run.name]) for run in runs]


def reset(runs: Sequence[Run], commit: str) -> None:
    """Let sessions run again that have passed, or have left out tests."""
    for session in histories(runs):
        if session.result in (PASSED, INCOMPLETE):
            record.append(record.RELEASE_RUN, Entry(session.run.name, RESET, commit))


def run_due(runs: Sequence[Run], commit: str, minutes: float, parallel: int) -> None:
    """Run the sessions that are due. Those that measure no time come first, several at once."""
    due = [
        session
        for session in histories(runs)
        if session.result != PASSED and not session.obstacle(commit)
    ]
    alone = [session for session in due if session.run.needs_idle_machine]
    by_nodes = defaultdict(list)  # sessions with the same nodes have to take turns
    for session in (session for session in due if session not in alone):
        by_nodes[session.run.provider, inventory_of(session.run)].append(session)
    sitting = Sitting(commit, now_s() + 60 * minutes)
    timer = Timer(60 * minutes, sitting.stopped.set)
    timer.start()
    with ThreadPoolExecutor(parallel) as pool:
        try:
            build_images([session.run for session in due])
            list(pool.map(sitting.run_in_turn, by_nodes.values()))
            pool.submit(sitting.run_in_turn, alone).result()
        except KeyboardInterrupt:
            sitting.stopped.set()  # the sessions remove their nodes, and are recorded
        finally:
            timer.cancel()


def report_lines(sessions: Sequence[History], commit: str) -> Iterator[str]:
    """Yield the sessions that are left by reason, each failure on the record, and the totals."""
    left = defaultdict(list)
    for session in sessions:
        if session.result != PASSED:
            left[session.obstacle(commit) or "due"].append(session)
    for reason, of_reason in left.items():
        yield f"{reason}:"
        yield from (f"  {session.run.name}{_duration(session)}" for session in of_reason)
    entries = [entry for session in sessions for entry in session.entries]
    for entry in (entry for entry in entries if entry.result == FAILED):
        yield f"failed at {entry.commit}: {entry.session}: {entry.note}"
    passed = sum(session.result == PASSED for session in sessions)
    hours = sum(entry.seconds for entry in entries) / 3600
    yield f"{passed} of {len(sessions)} sessions have passed; all runs took {hours:.1f} hours"


def _duration(session: History) -> str:
    bound = "more than " if session.result == STOPPED else ""
    return f" ({bound}{session.seconds / 60:.1f} min)" if session.seconds else ""


def parse_options(args: Sequence[str] | None) -> tuple[argparse.Namespace, list[Run]]:
    """Return the options, and the runs that they select."""
    parser = argparse.ArgumentParser("nox -s release_run --", description=__doc__)
    add = parser.add_argument
    add("names", nargs="*", metavar="SESSION", help="only these sessions, in this order")
    add("--minutes", type=int, default=0, help="run for so long; by default nothing runs")
    add("--parallel", type=int, default=1, help="how many sessions may run that measure no time")
    add("--reset", action="store_true", help="first let the passes of the sessions count no longer")
    options = parser.parse_intermixed_args(args)
    if options.minutes < 0 or options.parallel < 1:
        parser.error("--minutes and --parallel take positive numbers")
    if options.minutes and (files := record.uncommitted_files()):
        parser.error(f"the record names a commit, so first commit {', '.join(files)}")
    runs = runs_of(RELEASE)
    named = [run for name in options.names for run in _named(parser, name, runs)]
    return options, list({run.name: run for run in named or runs}.values())


def _named(parser: argparse.ArgumentParser, name: str, runs: Sequence[Run]) -> list[Run]:
    """Return the runs of a name such as `failover` or `failover(local)`."""
    named = [run for run in runs if name in (run.name, run.session.name)]
    if not named:
        hint = did_you_mean(name, [run.session.name for run in runs])
        parser.error(f"a release run has no session `{name}`{hint}")
    return named


def main(args: Sequence[str] | None = None) -> int:
    """Return 0 if all selected sessions have passed."""
    options, runs = parse_options(args)
    commit = record.current_commit()
    if options.reset:
        reset(runs, commit)
    if options.minutes:
        select_tiers([RELEASE])
        run_due(runs, commit, options.minutes, options.parallel)
    sessions = histories(runs)
    sys.stdout.writelines(f"{line}\n" for line in report_lines(sessions, commit))
    return 0 if all(session.result == PASSED for session in sessions) else 1


if __name__ == "__main__":
    # A background job ignores SIGINT, and so would the sessions that it starts.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        sys.exit(main())
    except RedisHaError as error:  # an image cannot be built
        sys.exit(str(error))
