"""The logins of all programs: `default` with one password, or an ACL user for each program."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from hashlib import sha256
from pathlib import Path
from typing import TypeVar

from redis_ha import state
from redis_ha.errors import RedisHaError
from redis_ha.places import CMD
from redis_ha.roles import users
from redis_ha.secrets import Secrets

FILE = "users"
"""The file in the folder of an environment with the phase; it is missing with one password."""


class Phase(StrEnum):
    """The progress of a change between a single password and ACL users.

    ADDING: the users exist, and `default` still has all rights, because programs may use it.
    REMOVING: `default` has all rights again, and the users still exist.
    """

    ONE_PASSWORD = "one password"  # noqa: S105 - not a password
    ADDING = "adding"
    USERS = "users"
    REMOVING = "removing"


Kind = TypeVar("Kind", bound=StrEnum)


def read_phase(folder: Path) -> Phase:
    """Return the phase of an environment.

    Raises:
        RedisHaError: its file is damaged.
    """
    return read_step(folder / FILE, Phase)


def save_phase(folder: Path, phase: Phase) -> None:
    """Save the phase of an environment.

    Raises:
        Unwritable: the file cannot be written.
    """
    save_step(folder / FILE, phase)


def read_step(path: Path, steps: type[Kind]) -> Kind:
    """Return the saved step of a change, the first one without a file.

    Raises:
        RedisHaError: the file is damaged.
    """
    first, second, *_ = steps
    try:
        return steps(path.read_text(encoding="utf-8").strip())
    except FileNotFoundError:
        return first
    except ValueError:
        raise RedisHaError(
            f"{path}: damaged; write `{second}` into it, then run `{CMD} provision`"
        ) from None


def save_step(path: Path, step: StrEnum) -> None:
    """Save a step of a change; the first one needs no file.

    Raises:
        Unwritable: the file cannot be written.
    """
    if step is next(iter(type(step))):
        path.unlink(missing_ok=True)
    else:
        state.write_private(path, f"{step}\n")


@dataclass(frozen=True)
class Account:
    """A login. An empty user stands for `default`, for which the password is enough."""

    user: str
    password: str = field(repr=False)

    @property
    def auth(self) -> tuple[str, ...]:
        """Return the command AUTH."""
        return ("AUTH", *filter(None, (self.user,)), self.password)


@dataclass(frozen=True)
class Accounts:
    """The logins of an environment in one phase.

    Args:
        secrets: the passwords of the environment.
        adopted: the ACL users of adopted servers, by role.
    """

    secrets: Secrets
    phase: Phase = Phase.ONE_PASSWORD
    adopted: Mapping[str, str] = field(default_factory=dict)

    @property
    def has_users(self) -> bool:
        """Return True if each program has its own user."""
        return self.phase in (Phase.ADDING, Phase.USERS)

    @property
    def limits_default(self) -> bool:
        """Return True if `default` has only the rights of an application."""
        return self.phase is Phase.USERS

    def of(self, role: str, user: str) -> Account:
        """Return the login of a program at the servers of a role.

        Args:
            role: `redis` or `sentinel`.
            user: its name in `roles.users`.
        """
        if self.has_users:
            return Account(user, self.secrets[users.secret(user)])
        # An adopted server may have no password. It accepts AUTH only with a user.
        password = self.secrets[role]
        return Account(self.adopted.get(role, "") if password else users.DEFAULT, password)

    def rule(self, name: str) -> str:
        """Return the ACL rule for a password: its hash, and during a rotation also the old one.

        Args:
            name: the password's name in the environment's secrets.
        """
        return " ".join([hashed(self.secrets[name]), *self.old_rules(name)])

    def old_rules(self, name: str) -> list[str]:
        """Return the ACL rules for the passwords that a rotation replaces."""
        old = self.secrets.old(name)
        return [*([hashed(old)] if old else []), *self.secrets.lost(name)]

    def oldest(self, name: str) -> str:
        """Return the password that is valid longest, during a rotation the old one."""
        return self.secrets.old(name) or self.secrets[name]


def hashed(password: str) -> str:
    """Return the ACL rule for a password."""
    return f"#{sha256(password.encode()).hexdigest()}"
