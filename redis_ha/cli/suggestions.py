"""Add the options that selected the current environment to the commands that messages suggest.

Without them, a suggested `down --purge` would delete another environment.
"""

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager

from redis_ha.places import CMD

COMMAND = re.compile(rf"(?:(?<=`)|^)({re.escape(CMD)} ([\w.-]+)[^`\n]*?)(?= -- |`|$)")
"""A command between backticks, or a text that is only a command; up to the words after `--`."""
INSTEAD_OF_INVENTORY = {"--sentinels", "--credentials"}
_selection: dict[str, str] = {}
_environment_tasks: set[str] = set()


def register(tasks: Iterable[str]) -> None:
    """Register the tasks that take `--inventory` and `--provider`."""
    _environment_tasks.update(tasks)


@contextmanager
def selecting(options: Mapping[str, str]) -> Iterator[None]:
    """Add these options with their values to all commands that the block suggests."""
    _selection.update(options)
    try:
        yield
    finally:
        _selection.clear()


def completed(text: str) -> str:
    """Return a text whose commands select the current environment."""
    return COMMAND.sub(_with_selection, text) if _selection else text


def _with_selection(match: re.Match[str]) -> str:
    command, task = match.groups()
    words = {*command.split()}
    if task not in _environment_tasks or words & INSTEAD_OF_INVENTORY:
        return command
    missing = (
        f" {name} {shlex.quote(value)}" for name, value in _selection.items() if name not in words
    )
    return command + "".join(missing)
