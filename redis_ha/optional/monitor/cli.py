"""What `up` says about the monitors."""

from __future__ import annotations

from typing import TYPE_CHECKING

from redis_ha.cli import hooks
from redis_ha.roles import MONITOR

if TYPE_CHECKING:
    from collections.abc import Iterator

    from redis_ha.nodes.environment import Environment


@hooks.READY.offer
def ready(environment: Environment) -> Iterator[str]:
    """Yield a line for each monitor, and one if their alerts reach no one."""
    from redis_ha.inventory.model import Monitor
    from redis_ha.optional.monitor import service

    for node in environment.nodes_with(MONITOR):
        yield f"monitor on {node.name}: {service.detail(environment, node)}"
    if not environment.topology.table(Monitor).notify:
        yield "without `monitor.notify`, the monitor only serves metrics, and sends no alerts"
