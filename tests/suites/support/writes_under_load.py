"""Run an action while clients write, and compare their writes with the remaining keys."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from redis_ha import archive, report
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.state import Snapshot
from redis_ha.drill import run as drill_run
from redis_ha.drill.checks import ENOUGH, Writes, account_for, availability
from redis_ha.drill.clients import CONFIRMED
from redis_ha.drill.history import History
from redis_ha.drill.load import Workload, load_share
from redis_ha.nodes.environment import Environment
from redis_ha.wait import now_s
from tests.skips import is_vagrant_emulated

LIGHT_LOAD = 0.2
"""A share of the full load, about 500 writes/s: visitors and other tests need the machine too."""
FULL_LOAD = 1.0
EMULATION_SLOWDOWN = 10


def slowdown(environment: Environment) -> int:
    """Return how many times longer the nodes need for the same writes: 1, unless emulated."""
    is_emulated = environment.choice.name == "vagrant" and is_vagrant_emulated()
    return EMULATION_SLOWDOWN if is_emulated else 1


def light_share(environment: Environment) -> float:
    """Return a share of the full load that is light for these nodes."""
    return LIGHT_LOAD / slowdown(environment)


def under_load(
    environment: Environment,
    action: Callable[[], object],
    name: str,
    confirmations: int | None = None,
    share: float = LIGHT_LOAD,
) -> Writes:
    """Run an action while clients write; return the result of the writes with WAIT.

    Args:
        name: the name of the file for the history.
        confirmations: as in `Workload`.
        share: the share of the full load; slow nodes get less.
    """
    master = str(wait.wait_healthy(environment).master)
    min_replicas = environment.topology.redis.min_replicas_to_write
    share = min(share, load_share(environment, environment.node(master), min_replicas))
    history = report.HISTORIES / f"{name}.csv"
    with Workload(environment, history, share=share, confirmations=confirmations) as load:
        load.wait_warm()
        action()
        end_s = now_s()
        assert load.wait_for(lambda history: history.acknowledged_after(end_s), "a write", 30)
    return _account_for(environment, wait.wait_healthy(environment), load)


@contextmanager
def confirmed_writes(
    environment: Environment, file: Path, *, may_lose: bool = False, share: float = 0.1
) -> Iterator[Workload]:
    """Write during the block; check afterwards that no confirmed write is lost.

    Args:
        may_lose: the block loses writes by design, because it promotes a replica that lacks some.
    """
    with Workload(environment, file, confirmations=1, share=share) as load:
        load.wait_warm()
        yield load
        end_s = now_s()
        next_write = load.wait_for(
            lambda history: history.acknowledged_after(end_s, {CONFIRMED}), "a write", 60
        )
    assert next_write
    environment = environment.with_secrets()  # the block may have changed them
    writes = _account_for(environment, query.read_snapshot(environment), load)
    assert writes.acknowledged >= ENOUGH
    assert writes.lost == 0 or may_lose, writes


def _account_for(environment: Environment, snapshot: Snapshot, load: Workload) -> Writes:
    remaining = drill_run.find_remaining(environment, snapshot, load)
    return account_for(load.history.writes(CONFIRMED), remaining.survivors[str(snapshot.master)])


def longest_pause_s(name: str) -> float:
    """Return the longest time without an acknowledged write in a history of `under_load`."""
    history = History()
    history.read(archive.read_packed(report.HISTORIES / f"{name}.csv.gz").decode().splitlines())
    return availability(history.writes(CONFIRMED), 0).longest_gap_s or 0.0
