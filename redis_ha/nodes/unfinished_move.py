"""The record of a move from a running server. It decides how an interrupted move continues."""

import json
import shlex
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import Any, Literal, Self
from urllib.parse import unquote, urlsplit

from redis_ha import state
from redis_ha.errors import Diagnosis, RedisHaError
from redis_ha.kinds import Kind
from redis_ha.places import CMD
from redis_ha.roles.layout import DEFAULT_LAYOUT

FILE = "move.json"
GATE = f"{DEFAULT_LAYOUT.state}/moving"
"""While this file exists on a node, its guard and its Sentinels do not start. Its Redis then stays
a replica, also after a reboot. The file contains the address of the source."""
PURGE = f"`{CMD} down --purge`"
PasswordInput = Literal["none", "prompt", "file"]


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
        password_input: how redis-cli gets the source's password.
        seal: `Source.seal` at the switch; empty in the records of 0.7.0.
    """

    url: str
    password_file: str = ""
    ca: str = ""
    phase: Phase = Phase.COPYING
    inventory: str = ""
    run_id: str = ""
    min_replicas: int = 0
    password_input: PasswordInput = "prompt"  # noqa: S105 - not a password
    seal: str = ""

    @property
    def is_promoted(self) -> bool:
        return self.phase in (Phase.PROMOTED, Phase.DONE)

    @property
    def command(self) -> str:
        """Return the command that continues the move."""
        files = {"--password-file": self.password_file, "--ca": self.ca}
        options = (arg for option in files.items() if option[1] for arg in option)
        return f"{CMD} up --from {shlex.join([self.url, *options])}"

    @property
    def reopen_command(self) -> str:
        """Return the shell command with which an operator lets the source take writes again."""
        url = urlsplit(self.url)
        user = unquote(url.username or "")
        args = ["redis-cli", "-h", str(url.hostname), "-p", str(url.port)]
        args += ["--tls"] if url.scheme == "rediss" else []
        args += ["--cacert", self.ca] if self.ca else []
        # Without a password redis-cli ignores the user. A user who has none accepts any.
        login = shlex.join(["--user", user or "default"])
        options = {
            "none": f" {login} --pass none --no-auth-warning" if user else "",
            "prompt": f" {login} --askpass",
            "file": f" {login} --askpass <{shlex.quote(self.password_file)}",
        }[self.password_input]
        return f"{shlex.join(args)}{options} CONFIG SET min-replicas-to-write {self.min_replicas}"

    @property
    def reopen_advice(self) -> str:
        advice = f"`{self.reopen_command}` lets it take writes again"
        if not self.is_promoted:
            return advice
        return f"{advice}, without those that the set has taken; CONFIG REWRITE then saves that"

    @property
    def diagnosis(self) -> Diagnosis:
        """Return the finding about this move while it is unfinished."""
        problem, fix = f"the move from {self.url} is unfinished", f"`{self.command}` finishes it"
        if not self.is_promoted:
            problem += ", so the set does not accept writes yet"
            fix += f", and {PURGE} abandons it"
        if self.phase is not Phase.COPYING:
            fix += f". The source rejects writes, unless it was reopened; {self.reopen_advice}"
        return Diagnosis(problem, fix=fix, kind=Kind.MOVE)

    def with_login_of(self, other: "MoveRecord") -> Self:
        """Return this progress with the address and the login of another record."""
        login = ("url", "password_file", "ca", "password_input")
        return replace(self, **{name: getattr(other, name) for name in login})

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
        raise RedisHaError(with_permission(folder, record.diagnosis))


def with_permission(folder: Path, diagnosis: Diagnosis) -> Diagnosis:
    """Add what existing machines require to the advice of a purge."""
    name, provider = folder.parts[-2:]
    purge = f"`{CMD} down --purge --confirm {shlex.quote(name)}` (list it in `hosts.allow`)"
    return (
        replace(diagnosis, fix=diagnosis.fix.replace(PURGE, purge))
        if provider == "hosts"
        else diagnosis
    )
