"""A network between local nodes, with round trips, outages and partitions. It needs root.

All local processes connect from 127.0.0.1. So each node's processes get a group ID of their own, by
which nftables gives their connections the node's address. The clients of a test keep 127.0.0.1, and
always reach all nodes.
"""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from itertools import count, product

from redis_ha import proc
from redis_ha.roles import PROXY
from tests.comparison.sets import RunningSet
from tests.soak.nodes import MACHINE, REDIS_PORT, Nodes
from tests.suites.support.lost_machine import NFT, nftables, table_name
from tests.suites.support.packet_delay import PacketDelay

FIRST_GROUP = 61_000
PROCESSES = (*MACHINE, PROXY)
CLIENT, SERVER = "ct reply ip daddr", "ct original ip daddr"
"""The addresses of the node that has opened a connection, and of the one that has accepted it."""
SETS = """
set links { type ipv4_addr . ipv4_addr; flags timeout; }
set redis_port { type ipv4_addr . ipv4_addr; flags timeout; }
set unless_spared { type ipv4_addr . ipv4_addr; flags timeout; }
set connections { type ipv4_addr . inet_service; }
set spared { type ipv4_addr . inet_service; }
"""
"""The first three hold the sender and the receiver of the packets to drop."""
HANDSHAKES = """
ct timeout handshakes { protocol tcp; l3proto ip; policy = { syn_sent: 1, syn_recv: 1 }; }
"""
"""By default, the kernel tracks a failed handshake for two minutes. A connection of another node
that got the same source port would inherit its address, and be cut with the wrong node."""
TO_REDIS = f"ct direction original meta l4proto tcp ct original proto-dst {REDIS_PORT}"
DROPS = (
    f"ct direction original {CLIENT} . {SERVER} @links drop",
    f"ct direction reply {SERVER} . {CLIENT} @links drop",
    f"{TO_REDIS} {CLIENT} . {SERVER} @redis_port drop",
    f"{TO_REDIS} ip saddr . tcp sport @connections drop",
    f"{TO_REDIS} ip saddr . tcp sport @spared accept",
    f"{TO_REDIS} {CLIENT} . {SERVER} @unless_spared drop",
)
MARKS = count(1)
"""Each reset of the firewall gives the connections that follow it another conntrack mark."""
DIRECTIONS = ("both", "in", "out", "port")
"""With `port`, the others cannot reach the node's Redis, and all other connections work."""


@dataclass(frozen=True)
class Network:
    """The links between the nodes.

    Cuts only change the elements of sets: removing a chain would drop all delayed packets.
    """

    addresses: Mapping[str, str]
    table: str
    delay: PacketDelay

    def cut(self, name: str, others: Sequence[str], direction: str) -> AbstractContextManager[None]:
        """Drop the packets between a node and some others during the block."""
        kind = "redis_port" if direction == "port" else "links"
        return self._holding(kind, self._links([name], others, direction))

    @contextmanager
    def cut_sparing(
        self, master: str, others: Sequence[str], links: Sequence[str]
    ) -> Iterator[None]:
        """Like the direction `port`, but the connections from these `ADDRESS:PORT` keep working."""
        with (
            self._holding("spared", _as_elements(links)),
            self._holding("unless_spared", self._links([master], others, "in")),
        ):
            yield

    def cut_connections(self, links: Sequence[str]) -> AbstractContextManager[None]:
        """Drop the packets of the connections from these `ADDRESS:PORT` to a Redis."""
        return self._holding("connections", _as_elements(links))

    def forget_connections(self, names: Sequence[str]) -> AbstractContextManager[None]:
        """Drop the packets of these nodes' open connections to their peers. New ones work."""
        links, mark = ", ".join(self._links(names, [*self.addresses], "both")), next(MARKS)
        between = f"{CLIENT} . {SERVER} {{ {links} }}"
        rules = (
            f"{between} tcp flags == syn ct mark set {mark}",
            f"{between} ct mark != {mark} drop",
        )
        return nftables("forgotten", self.addresses[names[0]], _chain("filter", "input", 0, rules))

    def forget_links(self, links: Sequence[str]) -> AbstractContextManager[None]:
        """Drop the packets of the connections from these `ADDRESS:PORT`, in both directions."""
        return self._filtering(links, "drop")

    def throttle(self, links: Sequence[str], bytes_per_s: int) -> AbstractContextManager[None]:
        """Limit what the connections from these `ADDRESS:PORT` receive."""
        limit = f"limit rate over {bytes_per_s} bytes/second"
        return self._filtering(links, f"ct direction reply {limit} drop")

    def _filtering(self, links: Sequence[str], action: str) -> AbstractContextManager[None]:
        elements = ", ".join(_as_elements(links))
        rule = f"meta l4proto tcp {CLIENT} . ct reply proto-dst {{ {elements} }} {action}"
        return nftables("links", links[0].partition(":")[0], _chain("filter", "input", 0, [rule]))

    def interrupt(self, names: Sequence[str], direction: str, seconds: float) -> None:
        """Cut these nodes off from all others. The kernel ends the outage, so it is never late."""
        links = self._links(names, [*self.addresses], direction)
        timeout = f"timeout {round(seconds * 1000)}ms"
        self._change("add", "links", [f"{link} {timeout}" for link in links])

    def _links(self, names: Sequence[str], others: Sequence[str], direction: str) -> list[str]:
        outbound = {(one, other) for one, other in product(names, others) if one != other}
        inbound = {(other, one) for one, other in outbound}
        pairs = {"both": inbound | outbound, "out": outbound}.get(direction, inbound)
        return [" . ".join(self.addresses[name] for name in pair) for pair in pairs]

    @contextmanager
    def _holding(self, kind: str, elements: Sequence[str]) -> Iterator[None]:
        self._change("add", kind, elements)
        try:
            yield
        finally:
            self._change("delete", kind, elements)

    def _change(self, verb: str, kind: str, elements: Sequence[str]) -> None:
        proc.run(*NFT, verb, "element", "ip", self.table, kind, f"{{ {', '.join(elements)} }}")


@contextmanager
def separate_machines(running: RunningSet) -> Iterator[Network]:
    """Restart all nodes with their own source addresses."""
    assert os.geteuid() == 0, "partitions of local nodes need root"
    nodes = running.nodes
    addresses = {name: node.address for name, node in running.environment.nodes.items()}
    sources = [
        f"meta skgid {group} ip daddr {nodes.network}.0/24 ip daddr != {own} snat to {own}"
        for group, own in enumerate(addresses.values(), FIRST_GROUP)
    ]
    expiry = f'ip daddr {nodes.network}.0/24 ct timeout set "handshakes"'
    chains = (
        _chain("filter", "output", 0, [expiry]),
        _chain("nat", "postrouting", 100, sources),
        _chain("filter", "input", 0, DROPS),
    )
    rules = "".join((SETS, HANDSHAKES, *chains))
    delay = PacketDelay(nodes.network)
    with nftables("machines", nodes.network, rules), delay.running():
        _restart_in_groups(nodes, [*addresses])
        yield Network(addresses, table_name("machines", nodes.network), delay)


def _restart_in_groups(nodes: Nodes, names: list[str]) -> None:
    path = nodes.folder / "supervisord.conf"
    text = path.read_text()
    for group, name in enumerate(names, FIRST_GROUP):
        start = rf"\[program:{name}-\w+\]\nprocess_name = \w+\ncommand = "
        text, changes = re.subn(start, rf"\g<0>setpriv --regid={group} --clear-groups ", text)
        assert changes
    path.write_text(text)
    nodes.kill(names, *PROCESSES)
    for name in names:
        nodes.change_command(name, "", "")  # supervisord reads the file again
    nodes.start(names, *PROCESSES)


def _as_elements(links: Sequence[str]) -> list[str]:
    return [link.replace(":", " . ") for link in links]


def _chain(kind: str, hook: str, priority: int, rules: Sequence[str]) -> str:
    lines = (f"chain {hook} {{", f"type {kind} hook {hook} priority {priority};", *rules, "}")
    return "\n" + "\n".join(lines) + "\n"
