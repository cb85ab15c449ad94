"""The task that takes a node out of the failover, or pauses it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from redis_ha.cli import options, output
from redis_ha.cli.options import Choices, Option
from redis_ha.cli.task import TaskGroup, environment_task
from redis_ha.errors import RedisHaError
from redis_ha.places import CMD

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment

STATES = ("on", "off")
TARGETS = Choices(lambda inventory: (*options.REDIS_NODES.names(inventory), "all"))


@environment_task(
    TaskGroup.CHANGE,
    help={
        "node": Option("the node; `all` pauses automatic failover", TARGETS, "none"),
        "state": Option("begin or end maintenance", Choices(lambda _: STATES), "none"),
    },
    words=("node", "state"),
)
def maintenance(environment: Environment, node: str = "", state: str = "") -> None:
    """Prepare a node for a stop, or pause automatic failover.

    `on` checks that the other nodes can accept writes without this one, and
    moves the master away. No failover promotes the node, even after a reboot.
    `off` waits until the node is in sync.
    """
    from redis_ha.cluster.changing import reachable
    from redis_ha.operations.maintenance import begin, end

    if not node or state not in STATES:
        words = [word.lower() for word in (node, state) if word]
        node = next((word for word in words if word not in STATES), "NODE")
        state = next((word for word in words if word in STATES), "on")
        raise RedisHaError(
            f"specify a node or `all`, then `on` or `off`: `{CMD} maintenance {node} {state}`"
        )
    environment = reachable.without_dead_nodes(environment, output.note)
    with environment.changing(), output.spinner(f"maintenance {state}"):
        result = begin(environment, node, output.say) if state == "on" else end(environment, node)
    output.say(result)
