"""The history that the nodes keep: how far it reaches, and what has deleted many keys."""

import re
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter

from redis_ha.backup import trial
from redis_ha.concurrency import for_each, run_each
from redis_ha.errors import RedisHaError
from redis_ha.guard.history import FOLDER
from redis_ha.inventory.model import Backup
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.provision import data
from redis_ha.provision.files import DATA
from redis_ha.text import last_line, printable

PROGRAM = Path(__file__).with_name("history_files.py")
UNITS_S = {"seconds": 1, "secs": 1, "minutes": 60, "mins": 60, "hours": 3600, "days": 86400}
AGO = re.compile(r"(\d{1,6}(?:\.\d+)?) ?([a-z]+)(?: ago)?")
CLOCK = re.compile(r"(?:(today|yesterday) )?(\d\d?)(:\d\d.*)")


@dataclass(frozen=True)
class Deletion:
    """A flush or a large deletion. Its id is the same on all nodes.

    Args:
        database: None for all.
        keys: how many it names, None for a flush.
        file: the file of its chain.
    """

    id: str
    at_s: float
    command: str
    database: int | None
    keys: int | None
    file: str

    @property
    def row(self) -> tuple[object, ...]:
        return self.id, shown(self.at_s), self.command, self.database, self.keys

    def as_json(self) -> dict[str, Any]:
        fields = {"command": self.command, "database": self.database, "keys": self.keys}
        return {"id": self.id, "time": iso(self.at_s), **fields}

    def __str__(self) -> str:
        place = "" if self.database is None else f" in database {self.database}"
        return f"{self.command}{place} of {shown(self.at_s)}"


@dataclass(frozen=True)
class Chain:
    """The writes of one node without a gap.

    Args:
        is_current: its Redis still appends to it.
    """

    name: str
    since_s: float
    until_s: float
    is_current: bool
    deletions: tuple[Deletion, ...]
    node: str = ""

    @property
    def end_s(self) -> float:
        return time.time() if self.is_current else self.until_s


def _is_kept(environment: Environment) -> bool:
    return bool(environment.topology.table(Backup).history_hours)


def read(environment: Environment, *, lists: bool = False) -> list[Chain]:
    """Return the chains of all nodes.

    Args:
        lists: read all their commands, to find the deletions.

    Raises:
        RedisHaError: the nodes keep no history.
    """
    if not _is_kept(environment) or not environment.topology.redis.is_append_only:
        raise RedisHaError(
            f"{environment.topology.name} keeps no history",
            fix=f"it needs `backup.history_hours`, append-only files, and then `{CMD} up`",
        )
    found = for_each(environment.redis_nodes, lambda node: read_on(environment, node, lists=lists))
    return [chain for chains in found.values() for chain in chains]


def read_available(environment: Environment) -> list[Chain] | None:
    """Return the chains of the nodes that take commands, None if the inventory asks for none."""
    if not _is_kept(environment):
        return None
    found = run_each(environment.redis_nodes, lambda node: read_on(environment, node))
    return [chain for chains in found.values() if isinstance(chains, list) for chain in chains]


def read_on(environment: Environment, node: Node, *, lists: bool = False) -> list[Chain]:
    """Return the chains of one node."""
    settings = {**data.FILE_SETTINGS, **environment.topology.redis.directives}
    manifest = f"{node.path(DATA)}/{settings[data.FOLDER]}/{settings[data.FILE]}.manifest"
    reply = run_on(node, "list" if lists else "chains", folder_on(node), manifest)
    chains = TypeAdapter(list[Chain]).validate_json(reply)
    return [replace(chain, node=node.name) for chain in chains]


def folder_on(node: Node) -> str:
    """Return the folder with the chains of a node."""
    return f"{node.path(DATA)}/{FOLDER}"


def run_on(node: Node, *words: str) -> str:
    """Return the reply of `history_files` on a node."""
    result = trial.run_program(node, PROGRAM, *words)
    if not result.ok:
        raise RedisHaError(f"cannot use the history: {last_line(result.stderr)}", node=node.name)
    return last_line(result.stdout)


def deletions(chains: Iterable[Chain]) -> list[Deletion]:
    """Return each deletion once, the oldest first."""
    found = {deletion.id: deletion for chain in chains for deletion in chain.deletions}
    return sorted(found.values(), key=lambda deletion: deletion.at_s)


def continued(chains: Iterable[Chain]) -> set[str]:
    """Return the ids of the deletions after which a node has all writes."""
    return {deletion.id for chain in chains if chain.is_current for deletion in chain.deletions}


def ranges(chains: Iterable[Chain]) -> Iterator[tuple[float, float | None]]:
    """Yield the periods that the chains cover together; the end is None for the present."""
    rest = sorted(chains, key=lambda chain: chain.since_s)
    while rest:
        joined = [rest.pop(0)]
        while rest and rest[0].since_s <= max(chain.end_s for chain in joined):
            joined.append(rest.pop(0))
        is_open = any(chain.is_current for chain in joined)
        yield joined[0].since_s, None if is_open else max(chain.until_s for chain in joined)


def reach(chains: Iterable[Chain]) -> str:
    """Return these periods in words. Their printed times are inside them."""
    periods = [
        f"from {shown(since_s + 1)} to {shown(until_s) if until_s else 'now'}"
        for since_s, until_s in ranges(chains)
        if until_s is None or int(since_s) < int(until_s)
    ]
    return f"the history reaches {', and '.join(periods)}" if periods else "the history is empty"


def reach_as_json(chains: Iterable[Chain]) -> list[dict[str, str | None]]:
    """Return these periods for a record."""
    return [{"from": iso(start), "to": iso(end) if end else None} for start, end in ranges(chains)]


def shown(at_s: float) -> str:
    """Return a time in the zone of this machine, as `parse_time` takes it."""
    return f"{datetime.fromtimestamp(at_s).astimezone():%Y-%m-%d %H:%M:%S %z}"


def iso(at_s: float) -> str:
    """Return a time for a record."""
    return datetime.fromtimestamp(at_s).astimezone().isoformat(timespec="milliseconds")


def parse_time(text: str, now: datetime) -> float:
    """Return the time that a person means. Without a zone it is that of this machine.

    Raises:
        RedisHaError: it is no time.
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
        f"`{printable(text)}` is no time",
        fix="write `14:05`, `yesterday 14:05:30`, `2026-03-01 14:05 +0100`, or `10 minutes ago`",
    )
