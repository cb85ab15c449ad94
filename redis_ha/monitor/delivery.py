"""How the last message and the last heartbeat have fared. `status` reads that on the node."""

from collections.abc import Iterable
from typing import NamedTuple

from redis_ha.monitor.store import Store
from redis_ha.nodes.accounts import hashed

SUBJECT = "delivery"
NOTIFY, HEARTBEAT = "monitor.notify", "monitor.heartbeat"


class Attempt(NamedTuple):
    """The last run of a command. `error` is empty if it has succeeded."""

    command_hash: str
    error: str


def parse(lines: Iterable[str]) -> dict[str, Attempt]:
    """Return the attempts by the key of their command. Damaged lines are left out."""
    rows = (line.split("\t", len(Attempt._fields)) for line in lines)
    return {key: Attempt(*rest) for key, *rest in rows if len(rest) == len(Attempt._fields)}


class Deliveries:
    """Keeps the last attempts in a file."""

    def __init__(self, store: Store) -> None:
        self._store, self._attempts = store, parse(store.load())

    def record(self, key: str, command: str, error: str) -> None:
        """Note a run of the command that this key of the inventory has."""
        self._attempts[key] = Attempt(hashed(command), error)
        self._store.save("\t".join((name, *one)) for name, one in self._attempts.items())
