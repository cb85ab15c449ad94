"""The passwords of an environment: generated once, stored in a private file, never printed.

`python -m redis_ha.secrets FOLDER` copies its input and masks all passwords.
"""

import json
import os
import re
import secrets
from collections.abc import Iterable, Mapping
from functools import cache
from pathlib import Path

import bcrypt
from pydantic import TypeAdapter

from redis_ha import roles
from redis_ha.errors import RedisHaError
from redis_ha.places import CMD
from redis_ha.roles.users import SAVED_BY_SENTINEL
from redis_ha.state import write_private

ROUNDS = 10
"""The cost of bcrypt, the minimum by OWASP. Each provision checks the hash once."""


def reuse_hash(password: str, current: str, rounds: int | None = None) -> str:
    """Return a bcrypt hash of the password: the current one if it matches, and has any given cost.

    A new hash is different each time, so every provision would change the file.
    """
    if (rounds is None or f"${rounds:02}$" in current) and _matches(password, current):
        return current
    return bcrypt.hashpw(password.encode(), bcrypt.gensalt(rounds or ROUNDS)).decode()


@cache
def _matches(password: str, hashed: str) -> bool:
    try:
        return bcrypt.checkpw(password.encode(), hashed.encode())
    except ValueError:  # not a hash
        return False


FILE = "secrets.json"
MASK = "********"
SHORTEST = 8
KINDS = (r"[a-z]", r"[A-Z]", r"[0-9]", r"[^A-Za-z0-9]")
"""The character classes in a password: some programs require one of each."""
_PASSWORDS = TypeAdapter(dict[str, str])
HASHES = re.compile(r"\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}|#[0-9a-f]{64}")
"""Hashes of passwords: bcrypt, and SHA-256 for ACL users."""
_NAMES = (
    r"requirepass|masterauth|primaryauth|(?:sentinel )?(?:sentinel-pass|auth-pass [^\s']+)|"
    r"tls-(?:client-)?key-file-pass"
)
DIRECTIVES = re.compile(
    rf"""((?:^[-+ ]?|')(?:{_NAMES}) +)("[^"]*"|"?[^\s'"]+)""", re.MULTILINE | re.IGNORECASE
)
"""Settings with a password, also in quotes as in messages of a server."""
USERS = re.compile(r"(?:^[-+ ]?|')user .*", re.MULTILINE | re.IGNORECASE)
"""Lines with an ACL user."""
USER_PASSWORD = re.compile(r"(?<=\s)([<>#!])[^\s']+")
"""The rules of an ACL user that add or remove a password or its hash."""
QUOTED_RULE = re.compile(r"(?<=')([<>#!])[^\s'<>]+(?=')")
"""The same in an error message about one rule."""
EVENT = re.compile(r"(\+set .* (?:auth|sentinel)-pass )\S+")
"""The event that a Sentinel logs when a password is set."""


OLD = "old "
"""Prefix for a password that is being rotated out. Both stay valid until the rotation ends."""
NEXT = "next "
"""Prefix for a new password that nothing uses yet, because not all servers accept it."""
LOST = "lost "
"""Prefix for a password known only by its hashes, which count as old passwords."""


class Secrets:
    """The passwords of an environment.

    A variable such as REDIS_HA_REDIS_PASSWORD takes precedence.

    Args:
        values: the passwords by their names in the roles.
        unsaved: generated passwords that the file does not have yet.
    """

    def __init__(self, values: Mapping[str, str], unsaved: Mapping[str, str] | None = None) -> None:
        self._values, self.unsaved = dict(values), dict(unsaved or {})

    def __getitem__(self, name: str) -> str:
        return self._values[name]

    def __contains__(self, name: str) -> bool:
        return name in self._values

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Secrets) and self._values == other._values

    def __hash__(self) -> int:
        return hash(frozenset(self._values.items()))

    def old(self, name: str) -> str | None:
        """Return the password that a rotation replaces, None without a rotation."""
        return self._values.get(f"{OLD}{name}")

    def lost(self, name: str) -> list[str]:
        """Return the ACL rules for the unknown passwords that a rotation replaces."""
        return self._values.get(f"{LOST}{name}", "").split()

    def without_old(self) -> "Secrets":
        """Return the passwords without those that a rotation replaces."""
        return Secrets(_without(self._values, OLD, LOST))

    @property
    def rotating(self) -> tuple[str, ...]:
        """Return the names of the passwords that a rotation replaces."""
        return tuple(name for name in self._values if self.old(name) or self.lost(name))

    @property
    def redis(self) -> str:
        """Return the password of Redis, also for the replication."""
        return self["redis"]

    @property
    def sentinel(self) -> str:
        """Return the password of the Sentinels."""
        return self["sentinel"]

    def appear_in(self, text: str) -> bool:
        """Return True if a text contains any of the passwords."""
        return any(value in text for value in self._values.values() if value)

    def save(self, folder: Path) -> None:
        """Save the generated passwords, before any is sent to a node.

        Raises:
            RedisHaError: another command has saved other ones in the meantime.
        """
        if not self.unsaved:
            return
        saved = read_passwords(folder / FILE)
        if any(saved.get(name, value) != value for name, value in self.unsaved.items()):
            raise RedisHaError(f"{folder / FILE} has just changed; repeat the command")
        _write(folder, {**self.unsaved, **saved})
        self.unsaved = {}

    def masked(self, text: str) -> str:
        """Mask all passwords in a text.

        The passwords of the environment are masked everywhere, also in JSON strings, and so are
        hashes. Other passwords are masked in the settings of Redis and Sentinel.
        """
        for value in sorted(filter(None, self._values.values()), key=len, reverse=True):
            text = text.replace(value, MASK).replace(
                json.dumps(value, ensure_ascii=False)[1:-1], MASK
            )
        return without_passwords(HASHES.sub(MASK, text))


def _without(passwords: Mapping[str, str], *prefixes: str) -> dict[str, str]:
    return {name: value for name, value in passwords.items() if not name.startswith(prefixes)}


def _write(folder: Path, passwords: Mapping[str, str]) -> None:
    write_private(folder / FILE, json.dumps(passwords, indent=2) + "\n")


def without_passwords(text: str) -> str:
    """Mask the passwords in the settings of a configuration file, and in log lines."""
    for pattern in (DIRECTIVES, QUOTED_RULE, EVENT):
        text = pattern.sub(rf"\1{MASK}", text)
    return USERS.sub(lambda user: USER_PASSWORD.sub(rf"\1{MASK}", user[0]), text)


def names() -> list[str]:
    """Return the names of the passwords of all roles."""
    return [name for role in roles.registry().values() for name in role.secrets]


def load(folder: Path, more: Iterable[str] = ()) -> Secrets:
    """Return the passwords of an environment. Missing ones are generated, and not saved yet.

    Args:
        more: names of passwords that no role has.

    Raises:
        RedisHaError: the file is damaged, or a variable has an invalid password.
    """
    saved = read_passwords(folder / FILE)
    needed = [*names(), *more]
    unsaved = {name: generate_password() for name in needed if name not in saved}
    passwords = {**unsaved, **saved}
    # The password of adopted servers need not meet the rules for new ones.
    others = [name for name in needed if os.environ.get(_variable(name)) != passwords[name]]
    return Secrets({**passwords, **_from_variables(others)}, unsaved)


def restore(folder: Path, present: Secrets, found: Mapping[str, str]) -> None:
    """Save the passwords that were found on the servers. Skip those set by variables."""
    saved = _without({**present.unsaved, **read_passwords(folder / FILE)}, OLD, NEXT, LOST)
    new = {name: value for name, value in found.items() if os.environ.get(_variable(name)) != value}
    _write(folder, saved | new)


def prepare_rotation(folder: Path, names: Iterable[str]) -> dict[str, str]:
    """Save and return new passwords. The old ones stay in use until `begin_rotation`.

    Raises:
        RedisHaError: a variable sets one of them.
    """
    saved, prepared = read_passwords(folder / FILE), {}
    for name in names:
        variable = _variable(name)
        if os.environ.get(variable):
            raise RedisHaError(
                f"{variable} overrides this password: save it as `{name}` in {folder / FILE}, and "
                "unset the variable"
            )
        prepared[name] = saved.setdefault(f"{NEXT}{name}", generate_password())
    _write(folder, saved)
    return prepared


def begin_rotation(folder: Path, names: Iterable[str]) -> None:
    """Use the prepared passwords, and keep the old ones."""
    saved = read_passwords(folder / FILE)
    for name in names:
        saved[f"{OLD}{name}"], saved[name] = saved[name], saved.pop(f"{NEXT}{name}")
    _write(folder, saved)


def end_rotation(folder: Path, names: Iterable[str]) -> None:
    """Delete the old passwords."""
    saved = read_passwords(folder / FILE)
    for name in names:
        saved.pop(f"{OLD}{name}", None)
        saved.pop(f"{LOST}{name}", None)
    _write(folder, saved)


def _variable(name: str) -> str:
    return f"REDIS_HA_{name.upper()}_PASSWORD"


def generate_password() -> str:
    """Return a new password of 32 characters that meets TYPO3's password policy."""
    while True:
        password = secrets.token_urlsafe(24)
        if all(re.search(kind, password) for kind in KINDS):
            return password


def read_passwords(path: Path) -> dict[str, str]:
    """Return the saved passwords, which the running servers use."""
    if not path.exists():
        return {}
    try:
        saved = _PASSWORDS.validate_json(path.read_text(encoding="utf-8"))
        return {"redis": saved["redis"], "sentinel": saved["sentinel"], **saved}
    except (ValueError, KeyError):
        raise RedisHaError(
            f"{path}: damaged; restore it, get its passwords from the servers with `{CMD} "
            f"secrets.recover`, or remove the nodes with `{CMD} down --purge`"
        ) from None


def _from_variables(needed: Iterable[str]) -> dict[str, str]:
    """Return the passwords in environment variables."""
    passwords = {}
    for name in needed:
        variable = _variable(name)
        if value := os.environ.get(variable):
            is_plain = value.isascii() and value.isprintable() and value == value.strip()
            if len(value) < SHORTEST or not is_plain:
                raise RedisHaError(
                    f"{variable}: needs at least {SHORTEST} printable ASCII characters, and no "
                    "space at the beginning or end"
                )
            if name in SAVED_BY_SENTINEL and set(value) & set("\"'\\ "):
                raise RedisHaError(
                    f"{variable}: needs at least {SHORTEST} printable ASCII characters without "
                    "quotes, backslashes and spaces: Sentinel saves this password without quotes"
                )
            passwords[name] = value
    return passwords
