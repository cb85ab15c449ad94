"""Make the Sentinels wait for a master that restarts as planned.

With `master-reboot-down-after-period` Sentinels replace a master that was restarted after a crash
and still loads its data. A planned restart sets the period to 0 on every Sentinel first.
"""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from redis_ha.cluster.reading import config_file
from redis_ha.cluster.reading.sentinel import send_to_all
from redis_ha.concurrency import run_each
from redis_ha.errors import RedisHaError
from redis_ha.journal import ActiveChange
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment

REBOOT_KIND = "reboot-period"
PERIOD = "master-reboot-down-after-period"
REBOOT_WAITS = 0
"""The period with which Sentinels wait until a master has loaded its data."""
DOWN_AFTER = "down-after-milliseconds"
IN_PLACE_MS = 60_000
"""How long a master may be down during an in-place restart. Redis has 30 s to stop."""


@contextmanager
def reboot_period(environment: Environment, *, in_place: bool = False) -> Iterator[None]:
    """Make Sentinels wait for a master that restarts; restore their periods afterwards.

    A Sentinel that does not answer has no vote. If its periods cannot be restored, the entry stays
    in the journal, and the next `up` does it.

    Args:
        in_place: the master must stay master, even if its restart takes longer than
            `down-after-milliseconds`.
    """
    sentinel = environment.topology.sentinel
    if not sentinel.reboot_ms and not in_place:
        yield
        return
    nodes = environment.sentinel_nodes
    down_after_ms = max(IN_PLACE_MS, sentinel.down_after_ms) if in_place else sentinel.down_after_ms
    with ExitStack() as stack:
        changes = {node.name: environment.journal.begin(REBOOT_KIND, node.name) for node in nodes}
        stack.callback(_restore_periods, environment, changes)
        run_each(nodes, lambda node: set_periods(environment, node, REBOOT_WAITS, down_after_ms))
        yield


def _restore_periods(environment: Environment, changes: dict[str, ActiveChange]) -> None:
    results = run_each(environment.sentinel_nodes, lambda node: restore_period(environment, node))
    for name, change in changes.items():
        if not isinstance(results[name], RedisHaError):
            change.end()


def restore_period(environment: Environment, node: Node) -> None:
    """Set the Sentinels of a node to the inventory's periods again.

    Raises:
        RedisHaError: one does not answer, or refuses.
    """
    sentinel = environment.topology.sentinel
    set_periods(environment, node, sentinel.reboot_ms, sentinel.down_after_ms)


def set_periods(environment: Environment, node: Node, reboot_ms: int, down_after_ms: int) -> None:
    """Set the periods on every Sentinel of a node, which saves them to its file.

    Raises:
        RedisHaError: one does not answer, or refuses.
    """
    periods = (PERIOD, str(reboot_ms), DOWN_AFTER, str(down_after_ms))
    send_to_all(environment, node, "SET", environment.topology.sentinel.master_name, *periods)


def reboot_period_changed(environment: Environment, node: Node) -> bool:
    """Return True if a Sentinel's file on a node has a different period than the inventory.

    No Sentinel command shows the period.
    """
    expected = str(environment.topology.sentinel.reboot_ms)
    key = ("sentinel", PERIOD, environment.topology.sentinel.master_name)
    paths = [node.path(process.config) for process in node.processes.of("sentinel")]
    files = [config_file.parse_config(text or "") for text in node.read(*paths).values()]
    return any(" ".join(file.get(key, (("0",),))[-1]) != expected for file in files)
