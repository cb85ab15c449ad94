"""The history that the nodes keep: the time that it covers, and its large deletions."""

import math
import re
import time
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any

from pydantic import TypeAdapter

from redis_ha.backup import trial
from redis_ha.backup.clock import Period
from redis_ha.concurrency import for_each, run_each
from redis_ha.errors import RedisHaError
from redis_ha.guard.history import FOLDER
from redis_ha.inventory.model import Backup
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.provision import stored_data
from redis_ha.provision.files import DATA
from redis_ha.text import MIB, last_line, printable, shorten

OFF = (
    "the history is off, so only the current append-only files are left, until Redis rewrites "
    f"them; `backup.history_hours` and `{CMD} up` keep them"
)
KILLED = "the process was killed; the node may have run out of memory"
ID = re.compile(r"[0-9a-f]{10}")
UNITS_S = {"seconds": 1, "secs": 1, "minutes": 60, "mins": 60, "hours": 3600, "days": 86400}
AGO = re.compile(r"(\d{1,6}(?:\.\d+)?) ?([a-z]+)(?: ago)?")
CLOCK = re.compile(r"(?:(today|yesterday) )?(\d\d?)(:\d\d.*)")


@dataclass(frozen=True)
class Deletion:
    """A flush, a large deletion, or a run of deletions. Its id is the same on all nodes.

    Args:
        end_s: the time of the last command of a run, None for a single command.
        database: None for all.
        keys: the number of keys in its commands, None for a flush.
        is_marked: a mark follows it. Until then its id is not final.
        is_uncertain: a clock jumped, so its time may be wrong.
        prefix: what its keys have in common, up to the last separator.
        ends: the ids of its first and its last command. A node may have only a part of a run.
        parts: the large commands of a run. Each can be undone alone.
    """

    id: str
    at_s: float
    command: str
    database: int | None
    keys: int | None
    is_marked: bool = True
    is_uncertain: bool = False
    prefix: str = ""
    ends: tuple[str, ...] = ()
    parts: tuple["Deletion", ...] = ()
    end_s: float | None = None

    @property
    def row(self) -> tuple[object, ...]:
        time_text = "uncertain" if self.is_uncertain else shown(self.at_s)
        prefix = printable(shorten(self.prefix))
        return self.id, time_text, self._end, self.command, self.database, self.keys, prefix

    @property
    def _end(self) -> str:
        """Return when a run ended, with the date only if it began on another day."""
        if self.end_s is None or self.is_uncertain:
            return ""
        day, time_of_day, _ = shown(self.end_s).split()
        return time_of_day if shown(self.at_s).startswith(day) else f"{day} {time_of_day}"

    def as_json(self) -> dict[str, Any]:
        fields = {"command": self.command, "database": self.database, "keys": self.keys}
        end = iso(self.end_s or self.at_s)
        when = {"time": iso(self.at_s), "end": end, "uncertain": self.is_uncertain}
        parts = [part.as_json() for part in self.parts]
        return {"id": self.id, **when, **fields, "prefix": self.prefix, "parts": parts}

    def dated(self, periods: Sequence[Period]) -> "Deletion":
        """Return a copy that is flagged as uncertain if it falls into one of the periods."""
        parts = tuple(part.dated(periods) for part in self.parts)
        return replace(self, is_uncertain=bool(period_of(self.at_s, periods)), parts=parts)

    def __str__(self) -> str:
        place = "" if self.database is None else f" in database {self.database}"
        if self._end:
            return f"{self.command}{place} from {shown(self.at_s)} to {self._end}"
        time_text = "" if self.is_uncertain else f" at {shown(self.at_s)}"
        return f"{self.command}{place}{time_text}"


@dataclass(frozen=True)
class Chain:
    """The writes of one node without a gap.

    Args:
        is_current: its Redis still appends to it.
        uncertain: the periods in which its times may be wrong.
        selected: the deletions with the ids that were requested.
        damage: a description of each hole in its files, and of other damage.
        size: the bytes of its files, including those that Redis still uses.
        is_shortened: its node has deleted a part of the history early, for lack of space.
    """

    name: str
    since_s: float
    until_s: float
    is_current: bool
    deletions: tuple[Deletion, ...]
    uncertain: tuple[Period, ...] = ()
    node: str = ""
    selected: tuple[Deletion, ...] = ()
    damage: tuple[str, ...] = ()
    size: int = 0
    is_shortened: bool = False

    @property
    def warnings(self) -> list[str]:
        return [f"the history of {self.node} {printable(damage)}" for damage in self.damage]

    @property
    def end_s(self) -> float:
        return time.time() if self.is_current else self.until_s

    def can_undo(self, ids: Collection[str]) -> bool:
        """Return True if it has these deletions, and all writes since then."""
        return self.is_current and {deletion.id for deletion in self.selected} >= {*ids}


def is_kept(environment: Environment) -> bool:
    """Return True if the nodes keep more than their current append-only files."""
    return bool(environment.topology.table(Backup).history_hours)


def require_files(environment: Environment) -> None:
    """Check that the nodes have append-only files.

    Raises:
        RedisHaError: they have none.
    """
    if not environment.topology.redis.is_append_only:
        raise RedisHaError(
            f"{environment.topology.name} keeps no history",
            fix=f"it needs `backup.history_hours`, append-only files, and then `{CMD} up`",
        )


def read(environment: Environment, ids: Collection[str] = ()) -> list[Chain]:
    """Return the chains of all nodes, with their deletions; raises like `require_files`."""
    require_files(environment)
    found = for_each(
        environment.redis_nodes,
        lambda node: read_on(environment, node, now_s=time.time(), ids=[*ids]),
    )
    return [chain for chains in found.values() for chain in chains]


def read_available(environment: Environment) -> list[Chain] | None:
    """Return the chains of the reachable nodes, None if the history is off."""
    if not is_kept(environment):
        return None
    found = run_each(environment.redis_nodes, lambda node: read_on(environment, node))
    return [chain for chains in found.values() if isinstance(chains, list) for chain in chains]


def read_on(environment: Environment, node: Node, **request: object) -> list[Chain]:
    """Return the chains of one node. The request has arguments of `history_files.main`."""
    reply = run_on(environment, node, **request)
    chains = TypeAdapter(list[Chain]).validate_json(reply)
    return [replace(chain, node=node.name) for chain in chains]


def paths_on(environment: Environment, node: Node) -> dict[str, str]:
    """Return the folder with the chains of a node, and the manifest of its current files."""
    settings = {**stored_data.FILE_SETTINGS, **environment.topology.redis.directives}
    manifest = (
        f"{node.path(DATA)}/{settings[stored_data.FOLDER]}/{settings[stored_data.FILE]}.manifest"
    )
    return {"history": f"{node.path(DATA)}/{FOLDER}", "manifest": manifest}


def run_on(environment: Environment, node: Node, **request: object) -> str:
    """Return the reply of `history_files` on a node."""
    result = trial.run_module(node, "history_files", {**paths_on(environment, node), **request})
    if not result.ok:
        reason = last_line(result.stderr).removeprefix("OSError: ") or KILLED
        raise RedisHaError(f"cannot use the history: {reason}", node=node.name)
    return last_line(result.stdout)


def deletions(chains: Sequence[Chain]) -> list[Deletion]:
    """Return each deletion once, the oldest first. For a run, take the node that has most of it."""
    listed = [deletion for chain in chains for deletion in chain.deletions]
    ends: set[str] = set()
    longest: set[str] = set()
    for deletion in sorted(listed, key=lambda deletion: -(deletion.keys or 0)):
        if ends.isdisjoint(deletion.ends):
            longest.add(deletion.id)
        ends.update(deletion.ends)
    found = {deletion.id: deletion for deletion in listed if deletion.id in longest}
    periods = uncertain(chains)
    return [one.dated(periods) for one in sorted(found.values(), key=lambda one: one.at_s)]


def uncertain(chains: Iterable[Chain]) -> list[Period]:
    """Return the periods in which a clock jumped, so that times may be wrong."""
    return _joined(
        (start_s, end_s or (None if chain.is_current else max(start_s, chain.until_s)))
        for chain in chains
        for start_s, end_s in chain.uncertain
    )


def period_of(at_s: float, periods: Iterable[Period]) -> Period | None:
    """Return the period that contains a time, excluding its start and end."""
    return next((period for period in periods if period[0] < at_s < (period[1] or math.inf)), None)


def doubt(period: Period) -> str:
    """Describe an uncertain period. The printed times are just outside it."""
    start_s, end_s = period
    end = shown(end_s + 1) if end_s else "now"
    return f"a clock jumped, so the times from {shown(start_s)} to {end} are uncertain"


def continued(chains: Iterable[Chain]) -> set[str]:
    """Return the ids of the deletions after which a node has all writes."""
    return {deletion.id for chain in chains if chain.is_current for deletion in chain.deletions}


def ranges(chains: Iterable[Chain]) -> list[Period]:
    """Return the periods that the chains cover together; the end is None for the present."""
    return _joined((chain.since_s, None if chain.is_current else chain.until_s) for chain in chains)


def _joined(periods: Iterable[Period]) -> list[Period]:
    joined: list[Period] = []
    for start_s, end_s in sorted(periods, key=lambda period: period[0]):
        if joined and start_s <= (joined[-1][1] or math.inf):
            first_s, last_s = joined.pop()
            joined.append((first_s, max(last_s, end_s) if last_s and end_s else None))
        else:
            joined.append((start_s, end_s))
    return joined


def reach(chains: Iterable[Chain]) -> str:
    """Describe the periods that the chains cover. The printed times are just inside them."""
    periods = [
        f"from {shown(since_s + 1)} to {shown(until_s) if until_s else 'now'}"
        for since_s, until_s in ranges(chains)
        if until_s is None or int(since_s) < int(until_s)
    ]
    return f"the history reaches {', and '.join(periods)}" if periods else "the history is empty"


def size_on_a_node(chains: Iterable[Chain]) -> int:
    """Return the bytes of the history on the node that has the most."""
    sizes: Counter[str] = Counter()
    for chain in chains:
        sizes[chain.node] += chain.size
    return max(sizes.values(), default=0)


def summary(chains: Sequence[Chain]) -> str:
    """Describe the reach and the size."""
    size_mib = math.ceil(size_on_a_node(chains) / MIB)
    return reach(chains) + (f", and takes up to {size_mib:,} MiB on a node" if size_mib else "")


def space_warnings(chains: Iterable[Chain]) -> list[str]:
    """Return a warning if nodes keep less than `backup.history_hours` for lack of space."""
    nodes = ", ".join(sorted({chain.node for chain in chains if chain.is_shortened}))
    warning = (
        f"a lack of disk space has shortened the history on {nodes}; enlarge the disk, lower "
        "`backup.history_hours`, or move a busy cache to a named set without a history"
    )
    return [warning] if nodes else []


def as_json(chains: Sequence[Chain]) -> dict[str, Any]:
    """Return the record of the task `history`."""
    ids = continued(chains)
    return {
        "history": reach_as_json(chains),
        "uncertain": periods_as_json(uncertain(chains)),
        "warnings": [warning for chain in chains for warning in chain.warnings],
        "deletions": [
            {**deletion.as_json(), "without": deletion.id in ids} for deletion in deletions(chains)
        ],
    }


def reach_as_json(chains: Iterable[Chain]) -> list[dict[str, str | None]]:
    """Return the periods that the chains cover, for a record."""
    return periods_as_json(ranges(chains))


def periods_as_json(periods: Iterable[Period]) -> list[dict[str, str | None]]:
    """Return periods for a record."""
    return [{"from": iso(start), "to": iso(end) if end else None} for start, end in periods]


def shown(at_s: float) -> str:
    """Return a time in the local time zone, in a form that `parse_time` accepts."""
    return f"{datetime.fromtimestamp(at_s).astimezone():%Y-%m-%d %H:%M:%S %z}"


def iso(at_s: float) -> str:
    """Return a time for a record."""
    return datetime.fromtimestamp(at_s).astimezone().isoformat(timespec="milliseconds")


def parse_time(text: str, now: datetime) -> float:
    """Parse a time as people type it. The default time zone is the local one.

    Raises:
        RedisHaError: the text cannot be parsed.
    """
    words = re.sub(r" ?(utc|z)$", "+00:00", " ".join(text.lower().split()))
    if ago := AGO.fullmatch(words):
        for unit, seconds in UNITS_S.items():
            if unit.startswith(ago[2]):
                return now.timestamp() - float(ago[1]) * seconds
    if clock := CLOCK.fullmatch(words):
        day = now.date() - timedelta(days=clock[1] == "yesterday")
        words = f"{day} {clock[2]:0>2}{clock[3]}"
    with suppress(ValueError, OverflowError):
        return datetime.fromisoformat(re.sub(r" (?=[+-])", "", words)).timestamp()
    raise RedisHaError(
        f"cannot parse `{printable(text)}` as a time",
        fix="write `14:05`, `yesterday 14:05:30`, `2026-03-01 14:05 +0100`, or `10 minutes ago`",
    )
