"""What a form of `restore` will do. The operator sees it before the confirmation."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from redis_ha.backup.history import Deletion
from redis_ha.backup.trial import Counts
from redis_ha.cluster.reading.client import redis_client
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log
from redis_ha.provision.capacity import databases_in_use
from redis_ha.provision.scripts import OnStep

SESSIONS = (
    "sessions that were ended since then come back, also after a logout; "
    "for `--end-sessions` of `restore`, see docs/backup.md#sessions-and-caches-come-back"
)


@dataclass(frozen=True)
class Group:
    """Keys with the same result of an undo."""

    meaning: str
    count: int
    examples: Sequence[str]


@dataclass(frozen=True)
class Done:
    """The result of a plan."""

    verdict: str
    snapshot: Snapshot
    notes: Sequence[str] = ()


@dataclass(frozen=True)
class Plan:
    """A restore that has passed all checks.

    Args:
        question: the consequence that the operator confirms.
        keys_now, keys_afterwards: None if no server can tell.
        groups: what an undo does with the deleted keys.
        deletions: what an undo reverts.
    """

    question: str
    steps: Sequence[str]
    apply: Callable[[OnStep, Log], Done]
    keys_now: Counts | None
    keys_afterwards: Counts | None
    warnings: Sequence[str] = (SESSIONS,)
    groups: Sequence[Group] = ()
    deletions: Sequence[Deletion] = ()

    @property
    def databases(self) -> list[tuple[int, int | None, int | None]]:
        """Return each database with its keys now and afterwards."""

        def count(counts: Counts | None, database: int) -> int | None:
            return None if counts is None else counts.get(database, 0)

        numbers = sorted({*(self.keys_now or ()), *(self.keys_afterwards or ())})
        return [(n, count(self.keys_now, n), count(self.keys_afterwards, n)) for n in numbers]


def count_keys(environment: Environment, node: Node) -> Counts | None:
    """Return the keys of a node's Redis, None if it does not answer."""
    try:
        with redis_client(environment, node) as client:
            return databases_in_use(client.info("keyspace"))
    except RedisHaError:
        return None
