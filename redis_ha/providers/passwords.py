"""The passwords of an operator: from a prompt, a variable, a file or a command."""

import getpass
import os
import shlex
import sys
from collections.abc import Callable, Mapping
from functools import cache
from pathlib import Path
from threading import Lock

from redis_ha import input_files, proc
from redis_ha.errors import RedisHaError
from redis_ha.inventory.hosts import PROMPT, Hosts, read_source
from redis_ha.text import last_line

COMMAND_S = 120
"""The time limit of a command. It may ask for the passphrase of a password store."""
entered: dict[str, str] = {}
"""Passwords that the operator has entered in advance, by key. They override the inventory."""


class Passwords:
    """The passwords for existing machines. Each is read once, when it is needed."""

    def __init__(self, settings: Hosts) -> None:
        self._settings, self._lock = settings, Lock()
        self._known: dict[str, str] = {}

    def get(self, key: str, purpose: str) -> str:
        """Return a password exactly as its source provides it.

        Args:
            key: its key in the table `hosts`.
            purpose: for the prompt, such as `sudo on redis1`.

        Raises:
            RedisHaError: its source provides no password.
        """
        name = purpose if key == "passphrase" else key  # each key file may have its own
        with self._lock:  # several nodes need it at the same time
            if name not in self._known:
                self._known[name] = self._read(key, purpose)
            return self._known[name]

    def _read(self, key: str, purpose: str) -> str:
        if password := entered.get(key):
            return password
        kind, value = read_source(getattr(self._settings, key)) or (PROMPT, "")
        if kind == PROMPT:
            return _ask(key, purpose)
        try:
            password = SOURCES[kind](value)
        except RedisHaError as error:
            raise RedisHaError(f"hosts.{key}: {error}") from None
        if not password:
            raise RedisHaError(f"hosts.{key}: `{kind}:{value}` has no password")
        return password


@cache
def passwords(settings: Hosts) -> Passwords:
    """Return the passwords for a table `hosts`; each is requested only once per command."""
    return Passwords(settings)


def _ask(key: str, purpose: str) -> str:
    if sys.stdin is None or not sys.stdin.isatty():
        raise RedisHaError(f"{purpose} asks for a password: set `hosts.{key}` in the inventory")
    return getpass.getpass(f"Password for {purpose}: ")


def _from_file(name: str) -> str:
    """Return the first line of a file that only this user can read."""
    return input_files.read_passwords(Path(name).expanduser(), 1)[0]


def _from_command(command: str) -> str:
    """Return the first line that a command prints."""
    try:
        args = shlex.split(command)
    except ValueError as error:
        raise RedisHaError(f"`{command}`: {error}") from None
    result = proc.run(*args, check=False, timeout_s=COMMAND_S, may_prompt=True)
    if not result.ok:
        raise RedisHaError(f"`{command}` failed: {last_line(result.stderr)}")
    return result.stdout.partition("\n")[0].rstrip("\r")


def _from_variable(name: str) -> str:
    return os.environ.get(name, "")


SOURCES: Mapping[str, Callable[[str], str]] = {
    "env": _from_variable,
    "file": _from_file,
    "command": _from_command,
}
"""How to read a password by the kind of its source."""
