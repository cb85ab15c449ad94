"""Partitions between local nodes, with nftables. They need root.

All local processes connect from 127.0.0.1. So each node's processes get a group ID of their own, by
which nftables gives their connections the node's address.
"""

import os
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager

from tests.relay import relays
from tests.soak.nodes import MACHINE, REDIS_PORT, SENTINEL_PORT, Nodes
from tests.suites.support.lost_machine import nftables
from tests.suites.support.slow_network import OFFSET

FIRST_GROUP = 61_000
TO_SERVER = "ct direction original ct reply ip daddr {source} ct original ip daddr {target}"
TO_CLIENT = "ct direction reply ct original ip daddr {source} ct reply ip daddr {target}"
"""These match the packets from one node to another, by the node that has connected."""
DIRECTIONS = ("both", "in", "out", "port")
"""With `port`, the others cannot reach the node's Redis, and all other connections work."""


@contextmanager
def separate_machines(nodes: Nodes, round_trip_s: float) -> Iterator[None]:
    """Restart all nodes with their own source addresses, and with a delay between them."""
    assert os.geteuid() == 0, "partitions of local nodes need root"
    addresses = [*map(nodes.address, nodes.setup.machines)]
    groups = dict(enumerate(addresses, FIRST_GROUP))
    ports = (REDIS_PORT, SENTINEL_PORT) if round_trip_s else ()
    network = f"ip daddr {nodes.network}.0/24"
    delays = [
        f"meta skgid {group} {network} ip daddr != {own} tcp dport {port} dnat to :{port + OFFSET}"
        for group, own in groups.items()
        for port in ports
    ]
    sources = [f"meta skgid {group} {network} snat to {own}" for group, own in groups.items()]
    rules = _chain("nat", "output", -100, delays) + _chain("nat", "postrouting", 100, sources)
    targets = {(host, port + OFFSET): (host, port) for host in addresses for port in ports}
    with relays(targets, round_trip_s / 2), nftables("machines", addresses[0], rules):
        _restart_in_groups(nodes)
        yield


def _restart_in_groups(nodes: Nodes) -> None:
    path, names = nodes.folder / "supervisord.conf", nodes.setup.machines
    text = path.read_text()
    for group, name in enumerate(names, FIRST_GROUP):
        for role in MACHINE:
            start = f"[program:{name}-{role}]\nprocess_name = {role}\ncommand = "
            assert start in text
            text = text.replace(start, f"{start}setpriv --regid={group} --clear-groups ")
    path.write_text(text)
    nodes.kill(names, *MACHINE)
    for name in names:
        nodes.change_command(name, "", "")  # supervisord reads the file again
    nodes.start(names, *MACHINE)


def cut(
    nodes: Nodes, name: str, others: Sequence[str], direction: str
) -> AbstractContextManager[None]:
    """Drop the packets between a node and some others. The clients of a test reach all nodes."""
    own, far = nodes.address(name), f"{{ {', '.join(map(nodes.address, others))} }}"
    inbound = [match.format(source=far, target=own) for match in (TO_SERVER, TO_CLIENT)]
    outbound = [match.format(source=own, target=far) for match in (TO_SERVER, TO_CLIENT)]
    to_redis = [f"{inbound[0]} meta l4proto tcp ct original proto-dst {REDIS_PORT}"]
    matches = dict(zip(DIRECTIONS, (inbound + outbound, inbound, outbound, to_redis), strict=True))
    drops = [f"{match} drop" for match in matches[direction]]
    return nftables("cut", own, _chain("filter", "input", 0, drops))


def _chain(kind: str, hook: str, priority: int, rules: Sequence[str]) -> str:
    lines = (f"chain {hook} {{", f"type {kind} hook {hook} priority {priority};", *rules, "}")
    return "\n" + "\n".join(lines) + "\n"
