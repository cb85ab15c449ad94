"""How the clients of a drill reach a proxy, which listens on the loopback address of its node."""

from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace

import redis

from redis_ha.drill import hooks
from redis_ha.drill.clients import ClientSettings, ProxyClient, client_settings
from redis_ha.drill.evidence import ProxyUse
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node, loopback
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.roles import PROXY


@dataclass(frozen=True)
class ProxyAccess:
    """The proxy of a round.

    Args:
        use: its record; None if the set has no proxy.
        settings: those of its clients; None also if it is out of reach.
    """

    use: ProxyUse | None = None
    settings: ClientSettings | None = None


@contextmanager
def tunnel(environment: Environment, node: Node) -> Iterator[ClientSettings]:
    """Yield the settings of a client on this machine that uses the proxy of a node.

    Raises:
        RedisHaError: there is no tunnel, or the proxy does not answer.
    """
    port = hooks.PROXY_SETTINGS.required_of(PROXY)(environment.topology).port
    with node.forwarded(loopback(node), port) as (host, local_port):
        direct = client_settings(environment)
        settings = replace(direct, nodes={node.name: host}, port=local_port, trusted="")
        try:
            with ProxyClient(settings).get() as client:
                client.ping()
        except redis.RedisError:
            fix = f"`{CMD} status` shows its state"
            raise RedisHaError("the proxy does not answer", node=node.name, fix=fix) from None
        yield settings


@contextmanager
def for_round(
    environment: Environment, min_replicas: int, powered_off: Collection[str]
) -> Iterator[ProxyAccess]:
    """Yield the first proxy that keeps its power.

    Args:
        min_replicas: `min-replicas-to-write` during the round.
        powered_off: the nodes that will lose power, which would end the tunnel.
    """
    nodes, read_settings = environment.nodes_with(PROXY), hooks.PROXY_SETTINGS.of(PROXY)
    if not (nodes and read_settings):
        yield ProxyAccess()
        return
    node = min(nodes, key=lambda node: node.name in powered_off)
    use = ProxyUse(node.name, read_settings(environment.topology).confirms and min_replicas > 0)
    settings = None
    with ExitStack() as stack:
        try:
            if node.name in powered_off:
                raise RedisHaError("this fault cuts its power", node=node.name)
            settings = stack.enter_context(tunnel(environment, node))
        except RedisHaError as error:
            use = replace(use, obstacle=str(error))
        yield ProxyAccess(use, settings)
