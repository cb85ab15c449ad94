"""The template variables of the guard."""

from collections.abc import Mapping

from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.roles.guard import STATE


def variables(
    environment: Environment, node: Node, files: Mapping[str, str | None]
) -> Mapping[str, object]:
    """Return the servers, the preferred master first, the Sentinels, and the guard's folder."""
    del files
    servers = sorted(environment.redis_nodes, key=lambda one: one.spec.priority)
    return {
        "servers": [server.address for server in servers],
        "sentinels": [
            f"{one.address}:{port}"
            for one in environment.sentinel_nodes
            for port in one.spec.sentinels
        ],
        "state": node.path(STATE),
    }
