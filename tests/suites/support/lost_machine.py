"""The loss of a machine on local nodes: its packets are dropped, and no connection is closed.

The faults of drills stop processes. The kernel then still accepts or refuses connections, and so
hides how long a client waits for a machine that is gone. Tests with `lost` need root.
"""

import os
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from dataclasses import dataclass

import redis

from redis_ha import proc
from redis_ha.cluster.reading.client import redis_client
from redis_ha.cluster.reading.sentinel import sentinel_client
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until

NFT = ("/usr/sbin/nft",) if os.geteuid() == 0 else ("sudo", "-n", "nft")
RULES = """
set lost {{ type ipv4_addr; flags timeout; elements = {{ {address} timeout 10m }}; }}
chain input {{
    type filter hook input priority filter;
    ip saddr @lost drop
    ip daddr @lost drop
}}
"""
"""The address expires, so that a test that is killed does not block it for good."""


@dataclass(frozen=True)
class Loss:
    """A machine that is away.

    Args:
        start: the time of the loss, as `time.time` returns it.
        pause_s: the set's own pause: the time until a Sentinel names a master that takes a write.
    """

    start: float
    pause_s: float


@contextmanager
def lost(environment: Environment, name: str) -> Iterator[Loss]:
    """Lose a node until the end of the block, which begins when the set takes writes again."""
    node = environment.node(name)
    with dropped(node.address):
        start = time.time()
        with frozen(node):
            wait_for_write(environment, node)
            yield Loss(start, time.time() - start)


def dropped(address: str) -> AbstractContextManager[None]:
    """Drop all packets from and to an address of this machine."""
    return nftables("lost", address, RULES.format(address=address))


def table_name(purpose: str, address: str) -> str:
    return f"redis_ha_{purpose}_{address.replace('.', '_')}"


@contextmanager
def nftables(purpose: str, address: str, rules: str) -> Iterator[None]:
    """Add a table for the block. The address sets it apart from those of other tests."""
    name = table_name(purpose, address)
    proc.run(*NFT, "--file", "-", input_text=f"table ip {name} {{{rules}}}\n")
    try:
        yield
    finally:
        proc.run(*NFT, "delete", "table", "ip", name)


@contextmanager
def frozen(node: Node) -> Iterator[None]:
    """Stop all processes of a node, because their own connections come from 127.0.0.1."""
    units = node.processes.on_local_node().names
    with ExitStack() as stack:
        for unit in units:
            stack.callback(node.units.resume, unit)
        node.units.pause(*units)
        yield


def wait_for_write(environment: Environment, absent: Node) -> None:
    """Wait until a remaining Sentinel names a master that takes a write."""
    with ExitStack() as stack:
        sentinels = [
            stack.enter_context(sentinel_client(environment, node, port))
            for node in environment.sentinel_nodes
            for port in node.spec.sentinels
            if node is not absent
        ]
        servers = {
            (node.address, environment.redis_port(node)): stack.enter_context(
                redis_client(environment, node)
            )
            for node in environment.redis_nodes
            if node is not absent
        }

        def takes_write() -> bool:
            for address in {sentinel.address() for sentinel in sentinels} & servers.keys():
                with suppress(redis.RedisError):
                    return bool(servers[address].set("lost-machine", absent.name, ex=60))
            return False

        wait_until(takes_write, what="the set takes writes", timeout_s=60, interval_s=0.025)
