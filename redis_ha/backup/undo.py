"""Undo deletions while clients write. The package `merge` does the work on a node."""

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from pydantic import TypeAdapter

from redis_ha.backup import history, hold, restore, trial
from redis_ha.backup.history import Chain, Deletion, shown
from redis_ha.backup.merge.rules import Outcome
from redis_ha.backup.plan import Done, Group, Plan, count_keys
from redis_ha.backup.source import UNCHANGED
from redis_ha.backup.trial import Counts
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.provision.scripts import OnStep
from redis_ha.roles.layout import DEFAULT_LAYOUT
from redis_ha.text import MIB, last_line, printable, shorten
from redis_ha.wait import now_s

CONFLICTS = f"{DEFAULT_LAYOUT.state}/conflicts"
"""The folder on a node with the old values that may be only partly restored."""
SAVED = (Outcome.MERGED, Outcome.REPLACED, Outcome.CONFLICT)
"""The results with such a value."""
PROGRESS_S = 5
MEANINGS = {
    Outcome.BACK: "not written since: restored",
    Outcome.MERGED: "modified since: merged; old value is saved",
    Outcome.REPLACED: "replaced or deleted: left as is; old value is saved",
    Outcome.EXPIRED: "old value has expired: left as is",
    Outcome.CONFLICT: "in conflict: left as is; old value is saved",
    Outcome.EARLIER: "done by an earlier run",
}
WARNINGS = (
    "Redis does not log a removal that found nothing (DEL, HDEL, SREM, ZREM, LREM and others), so "
    "sessions, cache entries and members that were removed since the deletion come back; "
    "to end such sessions, see docs/backup.md#sessions-and-caches-come-back",
    "jobs that ran during the deletion may run again; stop the workers of a queue first if a job "
    "must not run twice, or if keys of that queue are replaced or in conflict",
    "an application whose counter started over may have reused an id",
)
CONTINUE = "repeat the command: it continues, and adds nothing twice"


@dataclass(frozen=True)
class Report:
    """What a run on the node has found or done.

    Args:
        examples: the database and the name of some keys.
        created: the keys that a database would gain.
        left: for each prefix, how many keys other commands have deleted at about the same time.
        needed_bytes, free_bytes: the memory of the old keys, and what the master has left.
        error, is_full: why it has stopped early.
        least_done: the keys that it was known to have done, if it exited without its counts.
    """

    counts: Mapping[Outcome, int] = field(default_factory=dict)
    examples: Mapping[Outcome, Sequence[tuple[int, str]]] = field(default_factory=dict)
    created: Counts = field(default_factory=dict)
    left: Mapping[str, int] = field(default_factory=dict)
    needed_bytes: int = 0
    free_bytes: int = 0
    error: str = ""
    is_full: bool = False
    least_done: int | None = None

    def count(self, *outcomes: Outcome) -> int:
        return sum(self.counts.get(outcome, 0) for outcome in outcomes)

    @property
    def done(self) -> str:
        """Return the number of keys that it has done, in words."""
        if self.least_done is None:
            return f"{self.count(*Outcome):,}"
        return f"at least {self.least_done:,}"

    def names(self, outcome: Outcome) -> list[str]:
        """Return the examples of a result, with their databases if there are several."""
        databases = {database for keys in self.examples.values() for database, _ in keys}
        return [
            printable(shorten(name)) + (f" (database {database})" if len(databases) > 1 else "")
            for database, name in self.examples.get(outcome, ())
        ]

    @property
    def groups(self) -> list[Group]:
        return [
            Group(meaning, self.count(outcome), self.names(outcome)[:3])
            for outcome, meaning in MEANINGS.items()
            if outcome is not Outcome.EARLIER or self.count(outcome)
        ]


class Progress:
    """The number of keys that a run on the node has done."""

    def __init__(self, log: Log, files: hold.Hold) -> None:
        self._log, self._files, self._logged_s, self.done = log, files, now_s(), 0

    def read(self, line: str) -> None:
        """Process a line of its output."""
        if line == "writing":
            self._files.is_needed = True
        elif line.startswith("done "):
            self.done = int(line.removeprefix("done "))
            if now_s() - self._logged_s > PROGRESS_S:
                self._logged_s = now_s()
                self._log(f"{self.done:,} keys are done")


@dataclass(frozen=True)
class Undo:
    """Deletions, and the chain that has all writes since then."""

    environment: Environment
    deletions: Sequence[Deletion]
    chain: Chain
    master: Node
    files: hold.Hold

    @property
    def node(self) -> Node:
        return self.environment.node(self.chain.node)

    def __str__(self) -> str:
        first, *others = self.deletions
        return f"the {first}" + (f" and {len(others)} more" if others else "")

    def run(self, log: Log, conflicts: str = "") -> Report:
        """Return the report of the node.

        Args:
            conflicts: the file for old values. Without it nothing is written.
        """
        progress = Progress(log, self.files)
        with restore.upload_folder(self.node) as folder:
            request = {
                **history.paths_on(self.environment, self.node),
                "chain": self.chain.name,
                "ids": [deletion.id for deletion in self.deletions],
                "folder": folder,
                "server": trial.server_options(
                    self.node, self.environment.topology.redis.databases
                ),
                "master": trial.access_to(self.environment, self.master)._asdict(),
                "conflicts": conflicts,
                "is_on_replica": self.node is not self.master,
            }
            try:
                result = trial.run_module(self.node, "merge.main", request, progress.read)
            except RedisHaError as error:
                self.files.is_needed = bool(conflicts)  # it may have written without a report
                return Report(error=str(error), least_done=progress.done)
            except KeyboardInterrupt:
                log(f"at least {progress.done:,} keys are done")
                raise
        if not result.ok:
            reason = last_line(result.stderr) or history.KILLED
            return Report(error=reason, least_done=progress.done)
        return TypeAdapter(Report).validate_json(last_line(result.stdout))

    def apply(self, _: OnStep, log: Log) -> Done:
        """Copy the old keys to the master.

        Raises:
            CheckFailed: it has stopped early; the next run continues.
        """
        file = f"{self.deletions[0].id}-{time.strftime('%Y%m%d-%H%M%S')}.aof"
        path = self.node.path(f"{CONFLICTS}/{file}")
        report = self.run(log, path)
        stopped = f"the undo stopped after {report.done} keys"
        if report.is_full:
            raise CheckFailed(
                f"{stopped}, because more would not fit into `maxmemory`",
                fix=f"raise `redis.maxmemory`, run `{CMD} up`, and {CONTINUE}",
            )
        if report.error:
            raise CheckFailed(f"{stopped}: {report.error}", fix=CONTINUE)
        self.files.finish([part.id for whole in self.deletions for part in (whole, *whole.parts)])
        back, merged = report.count(Outcome.BACK), report.count(Outcome.MERGED)
        verdict = (
            f"{self.environment.topology.name} has the data without {self}: {back:,} keys are "
            f"back, and {merged:,} are merged"
        )
        notes = [*_left(report), *_saved(report, f"{path} on {self.node.name}")]
        return Done(verdict, query.read_snapshot(self.environment), notes)


@contextmanager
def planned(environment: Environment, ids: Sequence[str], log: Log) -> Iterator[Plan]:
    """Find out what an undo does with each deleted key.

    Raises:
        RedisHaError: an id is unknown, or no node has all writes since then.
        CheckFailed: the set has no master.
    """
    history.require_files(environment)
    with hold.holding(environment, ids, log) as files:
        chains = history.read(environment, ids)
        deletions = _find(chains, {*ids})
        master = environment.node(health.require_master(query.read_snapshot(environment)))
        chain = _chain(chains, deletions, master)
        files.keep_only_on({one.node for one in chains if one.can_undo(ids)})
        log(f"{chain.node}: loading the data into a temporary server")
        yield _plan(Undo(environment, deletions, chain, master, files), log)


def _plan(undo: Undo, log: Log) -> Plan:
    environment, master = undo.environment, undo.master
    report = undo.run(log)
    if report.error:
        raise RedisHaError(report.error, node=undo.node.name, fix=UNCHANGED)
    now = count_keys(environment, master) or {}
    numbers = {*now, *report.created}
    afterwards = {number: now.get(number, 0) + report.created.get(number, 0) for number in numbers}
    steps = (
        f"load the data from before {undo} into a temporary server on {undo.node.name}",
        f"copy the deleted keys to the master {master.name}; servers and clients keep running",
        f"save old values that may be only partly restored, in "
        f"{undo.node.layout.path(CONFLICTS)} on {undo.node.name}",
    )
    warnings = [*WARNINGS, *undo.chain.warnings, *_warnings(environment, report), *_left(report)]
    question = f"this adds the deleted keys to the data of {environment.topology.name}"
    notes = warnings, report.groups, undo.deletions
    return Plan(question, steps, undo.apply, now, afterwards, *notes)


def _find(chains: Sequence[Chain], ids: set[str]) -> list[Deletion]:
    known = {deletion.id: deletion for chain in chains for deletion in chain.selected}
    periods = history.uncertain(chains)
    found = sorted((one.dated(periods) for one in known.values()), key=lambda one: one.at_s)
    if unknown := ids - known.keys():
        raise RedisHaError(
            f"the history has no `{printable(min(unknown))}`",
            fix=f"`{CMD} history` lists the ids",
            details=[warning for chain in chains for warning in chain.warnings],
        )
    if unmarked := [deletion for deletion in found if not deletion.is_marked]:
        raise RedisHaError(
            f"the master's guard has not marked the {unmarked[0]} yet, so its id will change",
            fix=f"`{CMD} up` starts a stopped guard, and `{CMD} history` then lists the new id",
        )
    return found


def _chain(chains: Sequence[Chain], deletions: Sequence[Deletion], master: Node) -> Chain:
    """Return a chain with all writes since the deletions: if possible intact, and the master's."""
    ids, first = {deletion.id for deletion in deletions}, deletions[0]
    if not (fitting := [chain for chain in chains if chain.can_undo(ids)]):
        until = "TIME" if first.is_uncertain else f"'{shown(first.at_s)}'"
        raise RedisHaError(
            f"no node has all writes since the {first}: each has had its data replaced",
            fix=f"`{CMD} restore --until {until}` drops the later writes",
        )
    return max(fitting, key=lambda chain: (not chain.damage, chain.node == master.name))


def _warnings(environment: Environment, report: Report) -> Iterator[str]:
    if report.needed_bytes > report.free_bytes:
        needed, free = report.needed_bytes / MIB, max(0, report.free_bytes) / MIB
        yield (
            f"the keys take about {needed:,.1f} MiB, and the master has {free:,.1f} MiB left; the "
            "undo stops before Redis evicts a key, so raise `redis.maxmemory` first"
        )
    if not history.is_kept(environment):
        yield f"{history.OFF}; this undo holds its files until it is finished"


def _left(report: Report) -> Iterator[str]:
    for prefix, count in report.left.items():
        yield (
            f"{count:,} other keys with the prefix `{printable(shorten(prefix))}` stay deleted: "
            "other commands deleted them at about the same time, or they expired; "
            f"`{CMD} restore --until TIME` brings back all keys, but drops the later writes"
        )


def _saved(report: Report, place: str) -> Iterator[str]:
    if count := report.count(Outcome.CONFLICT):
        names = report.names(Outcome.CONFLICT)
        more = f", and {count - len(names):,} more" if count > len(names) else ""
        yield f"{count:,} keys are in conflict, and stay as they are: {', '.join(names)}{more}"
    if count := report.count(*SAVED):
        yield (
            f"the old values of {count:,} keys are in {place}; `redis-cli --pipe` loads it into a "
            "spare Redis"
        )
