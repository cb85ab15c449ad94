"""Delay between the machines of a set. A relay makes it, because a kernel may lack netem."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from redis_ha.concurrency import for_each
from redis_ha.nodes import Node, write_file
from tests import relay
from tests.comparison.sets import RunningSet
from tests.soak.nodes import REDIS_PORT, SENTINEL_PORT

DELAY_S = 0.15
"""In each direction."""
NAME, OFFSET = "redis_ha_delay", 10_000
RULES = """
table ip {name} {{
    chain prerouting {{
        type nat hook prerouting priority dstnat;
        ip saddr {{ {others} }} tcp dport {redis} redirect to :{redis_relay}
        ip saddr {{ {others} }} tcp dport {sentinel} redirect to :{sentinel_relay}
    }}
    chain input {{
        type filter hook input priority filter;
        ip saddr {{ {others} }} tcp dport {{ {redis}, {sentinel} }} reject with tcp reset
    }}
}}
"""
"""The second chain ends the connections that were open before."""


@contextmanager
def slow_network(running: RunningSet) -> Iterator[None]:
    """Delay all data between the machines. Clients keep their quick connections."""
    nodes = running.environment.server_nodes
    for_each(nodes, partial(_start, [node.address for node in nodes]))
    running.settle()
    yield
    for_each(nodes, _stop)


def _start(addresses: list[str], node: Node) -> None:
    rules = RULES.format(
        name=NAME,
        others=", ".join(address for address in addresses if address != node.address),
        redis=REDIS_PORT,
        redis_relay=REDIS_PORT + OFFSET,
        sentinel=SENTINEL_PORT,
        sentinel_relay=SENTINEL_PORT + OFFSET,
    )
    write_file(node, f"/run/{NAME}.nft", rules)
    write_file(node, f"/run/{NAME}.py", Path(relay.__file__).read_text())
    arguments = map(str, (node.address, DELAY_S, OFFSET, REDIS_PORT, SENTINEL_PORT))
    node.run("systemd-run", f"--unit={NAME}", "python3", f"/run/{NAME}.py", *arguments, sudo=True)
    node.run("nft", "--file", f"/run/{NAME}.nft", sudo=True)


def _stop(node: Node) -> None:
    node.run("nft", "delete", "table", "ip", NAME, sudo=True)
    node.run("systemctl", "stop", NAME, sudo=True)
