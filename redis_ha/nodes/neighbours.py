"""The sets that share an existing machine.

Each set registers on each of its machines, also on application servers. So a command knows its
neighbours and their ports without their inventories, even while they are stopped.
"""

import re
import shlex
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from pydantic import TypeAdapter, ValidationError

from redis_ha.concurrency import for_each, for_reachable
from redis_ha.errors import RedisHaError
from redis_ha.inventory.files import INVENTORIES, SUFFIX
from redis_ha.nodes import Node, facts, identity, read_file, release, write_file
from redis_ha.nodes.identity import Owner
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines
from redis_ha.roles import guard, redis
from redis_ha.roles.layout import (
    DEFAULT_LAYOUT,
    HAPROXY_CONFIG,
    INSTANCE,
    INSTANCES,
    PROXY_CONFIG,
    Layout,
)
from redis_ha.text import bracketed, printable

FILE = f"{DEFAULT_LAYOUT.state}/set.json"
"""The registration. It is empty if the set has given up the machine, and left files there."""
TRACES = (
    identity.ON_NODE,
    PROXY_CONFIG,
    HAPROXY_CONFIG,
    *(f"{DEFAULT_LAYOUT.scripts}/{name}" for name in ("mend-aof.sh", "info-period.sh")),
)
"""Each of these files shows a set, also one of a release that did not register."""
FIRST_RELEASE = "0.8.0"
"""Earlier releases assume that they have the machine to themselves."""
LISTENING = re.compile(r"^ *\d+: \w+:(\w+) \S+ 0A ", re.MULTILINE)
"""Matches the hexadecimal port of a listening socket in /proc/net/tcp."""
SERVER_NAMES = "redis-server,redis-sentinel,valkey-server,valkey-sentinel"
TITLE_PORT = re.compile(r"^\S+ \S*:(\d+)", re.MULTILINE)
"""Matches the port in the process title of a server."""


@dataclass(frozen=True)
class Registration:
    """A set on one machine. Of a set that has not registered, only the instance is known.

    Args:
        origin: the part of the set's identity that never changes.
        node, address: the machine, as the set's inventory has it.
        ports: the inventory key of each of its ports.
        data: the directory of its Redis; empty if it has no Redis here.
    """

    instance: str
    inventory: str = ""
    origin: str = ""
    node: str = ""
    address: str = ""
    ports: Mapping[int, str] = field(default_factory=dict)
    data: str = ""
    maxmemory_bytes: int = 0

    def command(self, task: str, beside: Owner) -> str:
        """Return the command that runs a task on this set; its inventory may be beside ours."""
        path = beside.topology.path.parent / f"{self.inventory}{SUFFIX}"
        needs_path = path.parent != INVENTORIES and path.is_file()
        inventory = str(path) if needs_path else self.inventory or "NAME"
        return printable(f"`{CMD} {task} --inventory {shlex.quote(inventory)}`")

    @property
    def removal_advice(self) -> str:
        """Return how to deregister it by hand. Removing an application server does not do that."""
        command = f"sudo install -D /dev/null {Layout.of(self.instance).path(FILE)}"
        return f"if that set no longer uses the machine, run `{command}` there"

    def __str__(self) -> str:
        name = printable(self.inventory or self.instance)
        return f"the set `{name}`" if name else "the set without a name"


_JSON = TypeAdapter(Registration)


def read_sets(node: Node, *, with_own: bool = True) -> dict[str, Registration]:
    """Return the sets of a machine by their instance."""
    names = facts.listing(node, "ls", INSTANCES)
    instances = ("", *filter(INSTANCE.fullmatch, names))
    layouts = [Layout.of(name) for name in instances if with_own or name != node.layout.instance]
    if not layouts:
        return {}
    paths = (FILE, guard.RELEASE, *TRACES)
    texts = node.read(*(layout.path(path) for layout in layouts for path in paths))
    sets = (
        _parse(layout.instance, {path: texts[layout.path(path)] for path in paths})
        for layout in layouts
    )
    return {entry.instance: entry for entry in sets if entry}


def _parse(instance: str, texts: Mapping[str, str | None]) -> Registration | None:
    if texts[FILE] == "" or not any(texts.values()):
        return None
    # A downgrade leaves the registration behind.
    if not release.is_before(texts[guard.RELEASE] or FIRST_RELEASE, FIRST_RELEASE):
        with suppress(ValidationError):  # it is missing or damaged
            return _JSON.validate_json(texts[FILE] or "")
    return Registration(instance)


def on_node(environment: Owner, node: Node) -> list[Registration]:
    """Return the other sets of a node. Only existing machines can have any."""
    if not isinstance(environment.provider, ExistingMachines):
        return []
    return [*read_sets(node, with_own=False).values()]


def using(environment: Owner, address: str) -> list[Registration]:
    """Return the neighbours whose applied inventory has a machine, without asking that machine."""

    def find(node: Node) -> list[Registration]:
        others = on_node(environment, node)
        paths = {Layout.of(entry.instance).path(identity.INVENTORY): entry for entry in others}
        texts = node.read(*paths) if paths else {}
        return [paths[path] for path, text in texts.items() if f'"{address}"' in (text or "")]

    found = for_reachable(_machines(environment), find).values()
    return [*{entry.instance: entry for entries in found for entry in entries}.values()]


def foreign_servers(environment: Owner, node: Node) -> list[str]:
    """Describe the running servers of a node that belong to no set, as after `leave`."""
    if not isinstance(environment.provider, ExistingMachines):
        return []
    result = node.run("ps", "-C", SERVER_NAMES, "-o", "args=", sudo=True, check=False)
    has_none = (result.status, result.stderr) == (1, "")
    titles = "" if has_none else result.checked(node.name).stdout
    registered = (entry.ports for entry in read_sets(node).values())
    ports = {*map(int, TITLE_PORT.findall(titles))}.difference(node.processes.ports, *registered)
    return [f"the Redis with port {port}" for port in sorted(ports) if port]


def describe(environment: Owner, nodes: Iterable[Node], *, only_sets: bool = False) -> str:
    """Return the neighbours on these nodes, each with its nodes; empty if there are none."""

    def find(node: Node) -> list[str]:
        sets = [*map(str, on_node(environment, node))]
        return sets if only_sets else sets + foreign_servers(environment, node)

    names: dict[str, list[str]] = {}
    for name, found in for_each(nodes, find).items():
        for neighbour in found:
            names.setdefault(neighbour, []).append(name)
    return " and ".join(f"{neighbour} on {', '.join(on)}" for neighbour, on in names.items())


def _machines(environment: Owner) -> list[Node]:
    """Return the existing machines that have accepted the login."""
    provider = environment.provider
    if not isinstance(provider, ExistingMachines):
        return []
    return [node for node in environment.nodes.values() if node.name not in provider.problems]


def _read_machines(environment: Owner) -> list[tuple[Node, dict[str, Registration]]]:
    """Return the sets of each machine that answers.

    Raises:
        CommandFailed: a machine answers, but its sets cannot be read.
    """
    results = for_reachable(_machines(environment), read_sets)
    return [(environment.nodes[name], sets) for name, sets in results.items()]


def require_own_name(environment: Owner) -> None:
    """Check that the inventory and its instance belong together on each machine.

    Raises:
        RedisHaError: the set is installed under another instance, or another set has this one.
    """
    topology = environment.topology
    for node, sets in _read_machines(environment):
        own = sets.pop(topology.instance, None)
        for entry in sets.values():
            if entry.inventory == topology.name:
                raise identity.changed_instance(topology, entry.instance)
        if own and _is_foreign(environment, node, own):
            advice = f"; {own.removal_advice}"
            raise identity.second_set(topology, [node.name], f" ({own})", advice)


def _is_foreign(environment: Owner, node: Node, entry: Registration) -> bool:
    """Return True if an application server belongs to another set. `identity` checks servers."""
    if entry.origin in identity.origins(environment.folder) or read_file(node, identity.ON_NODE):
        return False
    if not (proxy := read_file(node, PROXY_CONFIG) or read_file(node, HAPROXY_CONFIG)):
        return bool(entry.origin)
    addresses = (server.address for server in environment.server_nodes)
    return not any(f'"{it}"' in proxy or f" {bracketed(it)}:" in proxy for it in addresses)


def require_room(environment: Owner) -> None:
    """Check that the set can run beside whatever else its machines have.

    Raises:
        RedisHaError: a neighbour is of an earlier release, or a port is taken.
    """
    clashes: dict[str, list[str]] = {}
    for node, sets in _read_machines(environment):
        own = sets.pop(node.layout.instance, None)
        for entry in sets.values():
            if not (own or entry.inventory):
                raise RedisHaError(
                    f"{entry} was installed by hand or by a release before {FIRST_RELEASE}, and "
                    "cannot share the machine yet; nothing was changed",
                    node=node.name,
                    fix=f"first run {entry.command('up', environment)} for that set; "
                    f"{entry.removal_advice}",
                )
        taken = _taken_ports(node, own, sets.values()) if sets or node.layout.instance else {}
        for port, key in node.processes.ports.items():
            if port in taken:
                clashes.setdefault(f"`{key}`: {taken[port]} has port {port}", []).append(node.name)
    if clashes:
        raise RedisHaError(
            "ports of this set are taken; nothing was changed",
            fix="set these keys to free ports:",
            details=[f"{clash} on {', '.join(names)}" for clash, names in clashes.items()],
        )


def _taken_ports(
    node: Node, own: Registration | None, others: Iterable[Registration]
) -> dict[int, str]:
    """Return the owner of each port that is not the node's own."""
    registered = {port: str(entry) for entry in others for port in entry.ports}
    if own and not own.inventory:  # any listening port may be its own
        return registered
    foreign = listening_ports(node).difference(own.ports if own else ())
    return dict.fromkeys(foreign, "another program") | registered


def listening_ports(node: Node) -> set[int]:
    """Return the TCP ports on which any program of a machine listens."""
    result = node.run("cat", "/proc/net/tcp", "/proc/net/tcp6", check=False)
    lacks_ipv6 = result.stdout and "tcp6: No such file" in result.stderr
    sockets = (result if lacks_ipv6 else result.checked(node.name)).stdout
    return {int(port, 16) for port in LISTENING.findall(sockets)}


def register(environment: Owner) -> None:
    """Bring the registration up to date on all existing machines."""
    for_each(_machines(environment), lambda node: _register(environment, node))


def _register(environment: Owner, node: Node) -> None:
    topology, current = environment.topology, read_file(node, FILE) or ""
    has_redis = bool(node.processes.of(redis.NAME))
    entry = Registration(
        topology.instance,
        topology.name,
        ["", *identity.origins(environment.folder)][-1],
        node.name,
        node.address,
        node.processes.ports | _old_ports(node, current),
        node.layout.data if has_redis else "",
        topology.redis.maxmemory_bytes if has_redis else 0,
    )
    if (text := f"{_JSON.dump_json(entry, indent=2).decode()}\n") != current:
        write_file(node, FILE, text)


def _old_ports(node: Node, registration: str) -> dict[int, str]:
    """Return the ports that have left the inventory, and are still in use."""
    try:
        ports = _JSON.validate_json(registration).ports
    except ValidationError:
        return {}
    old = ports.keys() - node.processes.ports.keys()
    return {port: ports[port] for port in sorted(old & listening_ports(node))} if old else {}


def deregister(node: Node) -> None:
    """Give up a machine, so that other sets can have the name and the ports."""
    if any(node.read(*map(node.path, TRACES)).values()):
        write_file(node, FILE, "")
    else:
        node.run("rm", "-f", node.path(FILE), sudo=True)
