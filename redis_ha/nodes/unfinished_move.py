"""The record of a move from a running server. It decides how an interrupted move continues."""

import json
import shlex
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import Any, Self

from redis_ha import state
from redis_ha.errors import Diagnosis, RedisHaError
from redis_ha.kinds import Kind
from redis_ha.places import CMD

FILE = "move.json"
GATE = "/var/lib/redis-ha/moving"
"""While this file exists on a node, its guard and its Sentinels do not start. Its Redis then stays
a replica, also after a reboot. The file contains the address of the source."""


class Phase(StrEnum):
    """The progress of a move. Each phase is recorded before its first change."""

    COPYING = "copying"
    CLOSED = "closed"
    """The source may reject writes, and no node has taken one."""
    PROMOTED = "promoted"
    """The set may have taken writes."""
    DONE = "done"


@dataclass(frozen=True)
class MoveRecord:
    """A move. It contains no password.

    Args:
        url: the address of the source.
        password_file, ca: the files with which `down` connects to the source.
        inventory: a digest of the inventory that is installed on the nodes.
        run_id: the source process that the nodes copy; empty before the copy.
        min_replicas: the source's `min-replicas-to-write` before the switch.
    """

    url: str
    password_file: str = ""
    ca: str = ""
    phase: Phase = Phase.COPYING
    inventory: str = ""
    run_id: str = ""
    min_replicas: int = 0

    @property
    def is_promoted(self) -> bool:
        return self.phase in (Phase.PROMOTED, Phase.DONE)

    @property
    def command(self) -> str:
        """Return the command that continues the move."""
        files = {"--password-file": self.password_file, "--ca": self.ca}
        options = (word for option in files.items() if option[1] for word in option)
        return f"{CMD} up --from {shlex.join([self.url, *options])}"

    @property
    def diagnosis(self) -> Diagnosis:
        """Return the finding about this move while it is unfinished."""
        problem, fix = f"the move from {self.url} is unfinished", f"`{self.command}` finishes it"
        if not self.is_promoted:
            problem += ", so the set does not accept writes yet"
            fix += f", and `{CMD} down --purge` abandons it"
        return Diagnosis(problem, fix=fix, kind=Kind.MOVE)

    def save(self, folder: Path, **changes: Any) -> Self:
        """Write the record with these changes so that it survives a power cut, and return it."""
        record = replace(self, **changes)
        state.write_private(folder / FILE, json.dumps(asdict(record)), is_durable=True)
        return record


def read(folder: Path) -> MoveRecord | None:
    """Return the move of an environment, or None if it has had none.

    Raises:
        RedisHaError: the record is damaged.
    """
    try:
        fields = json.loads((folder / FILE).read_text(encoding="utf-8"))
        return MoveRecord(**{**fields, "phase": Phase(fields["phase"])})
    except FileNotFoundError:
        return None
    except (ValueError, TypeError, KeyError):
        raise RedisHaError(
            f"{folder / FILE} is damaged, so the state of the move is unknown",
            fix=f"delete it and run `{CMD} up`, which reports whether the move had finished",
        ) from None


def find(folder: Path) -> MoveRecord | None:
    """Return the move of an environment if it is unfinished."""
    record = read(folder)
    return record if record and record.phase is not Phase.DONE else None


def require_none(folder: Path) -> None:
    """Refuse to change a set during a move: it could accept writes while the source still does."""
    if record := find(folder):
        raise RedisHaError(record.diagnosis)
