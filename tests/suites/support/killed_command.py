"""Kills commands in the middle of a change, while clients write and count."""

import json
import subprocess
from collections.abc import Callable
from contextlib import suppress

from redis_ha.journal import FOLDER, Change
from redis_ha.nodes.environment import Environment
from redis_ha.recover import KINDS, Place
from redis_ha.wait import wait_until

TIMEOUT_S = 60.0
TEMPORARY = {"restart"}
"""Changes that usually end by themselves: a restarted service comes back."""

Condition = Callable[[], bool]


def journal_entries(environment: Environment) -> list[Change]:
    """Return all entries of the journal, also those of running commands."""
    entries = []
    for path in (environment.folder / FOLDER).glob("*.json"):
        with suppress(FileNotFoundError):  # deleted in the meantime
            entries.append(Change(**json.loads(path.read_text())))
    return entries


def is_changed(environment: Environment, kind: str) -> bool:
    """Return whether the journal has a change of this kind that has taken effect."""
    entries = [entry for entry in journal_entries(environment) if entry.kind == kind]
    if kind in TEMPORARY:
        return bool(entries)
    is_there = KINDS[kind].is_there
    places = (Place(environment, environment.node(entry.node), entry) for entry in entries)
    return any(map(is_there, places))


def has_entries(environment: Environment, number: int) -> Condition:
    """Return a condition: the journal has had this many entries since this call."""
    names: set[str] = set()

    def condition() -> bool:
        names.update(path.name for path in (environment.folder / FOLDER).glob("*.json"))
        return len(names) >= number

    return condition


def kill_when(process: subprocess.Popen[str], condition: Condition) -> bool:
    """Kill a command once a condition is true; return False if it ended before."""
    wait_until(
        lambda: condition() or process.poll() is not None,
        what="the change at which the command is killed",
        timeout_s=TIMEOUT_S,
        interval_s=0.001,
    )
    process.kill()
    process.communicate()
    return process.returncode < 0
