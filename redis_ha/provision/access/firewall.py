"""The firewall: only the networks of `access.allow_from` reach Redis, Sentinel and the console.

Each node has one nftables table, which matches no other port; firewalld gets a policy instead. New
rules are on trial: a timer on the node loads the previous ones again, unless this machine confirms
the new ones through a new SSH connection. Nodes are changed one at a time.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network, ip_network

from redis_ha import ports
from redis_ha.concurrency import for_each
from redis_ha.errors import NotApplicable, RedisHaError, Unreachable
from redis_ha.inventory.access import Access
from redis_ha.nodes import Node, Script
from redis_ha.nodes.environment import Environment
from redis_ha.providers import NO_FIREWALL, Log
from redis_ha.provision.scripts import OnStep, Step
from redis_ha.roles.connection import Outside
from redis_ha.roles.role import Role
from redis_ha.templates import read_source, render, scripts
from redis_ha.wait import now_s, poll

Network = IPv4Network | IPv6Network
SCRIPT = "provision/access/firewall.sh"
RULES = ("/etc/redis-ha/firewall.nft", "/etc/redis-ha/firewall.xml")
"""The installed rules: those for nftables, or those for firewalld."""
FILES = ("firewall.sh", "redis-firewall.service")
TEMPLATES = {"firewall.nft": "firewall.nft.j2", "firewall.xml": "firewalld.xml.j2"}
STEP = "firewall"
BACK_S = 20
"""After this time the node loads the previous rules again."""
MORE_S = 30
"""More time until a locked out machine gets in again: an attempt to connect takes 5 s."""


@dataclass(frozen=True)
class Rules:
    """The rules for a node.

    Args:
        closed: the ports that only allowed networks reach.
        allowed: all allowed networks, with the nodes and this machine.
    """

    closed: Sequence[int]
    allowed: Sequence[Network]

    def files(self) -> dict[str, str]:
        """Return the rules for nftables and for firewalld, by file name."""
        by_version = {
            version: [_short(network) for network in self.allowed if network.version == version]
            for version in (4, 6)
        }
        return {
            name: render(f"access/{template}", ports=self.closed, allowed=by_version)
            for name, template in TEMPLATES.items()
        }

    def __str__(self) -> str:
        numbers, networks = ", ".join(map(str, self.closed)), ", ".join(map(_short, self.allowed))
        return f"only {networks} reach the ports {numbers}"


def _short(network: Network) -> str:
    """Return a network as text, without the length of its prefix if it is one address."""
    return str(network[0] if network.num_addresses == 1 else network)


def concerns(selected: Iterable[Role], environment: Environment) -> bool:
    """Say whether one of the roles has ports that the firewall can close."""
    return any(
        connection.source is Outside.NETWORKS
        for role in selected
        for connection in role.connections(environment.topology)
    )


def apply(environment: Environment, on_step: OnStep, log: Log, *, is_check: bool) -> None:
    """Apply `access.allow_from` to all nodes, one at a time; without this key remove the firewall.

    Raises:
        NotApplicable: local nodes have no firewall.
        RedisHaError: new rules lock this machine out; the node has the previous ones again.
    """
    machines = [node for node in environment.nodes.values() if node.is_machine]
    if environment.topology.table(Access).allow_from and len(machines) < len(environment.nodes):
        raise NotApplicable(NO_FIREWALL)
    wanted = for_each(machines, lambda node: rules_for(environment, node))
    results = for_each(machines, lambda node: _result(node, wanted[node.name]))
    for node in machines:
        rules, result, start_s = wanted[node.name], results[node.name], now_s()
        if result == "due":
            log(f"{node.name}: {rules or 'the firewall is removed'}")
            if not is_check:
                _change(node, rules)
                result = "changed"
        if result:
            on_step(Step(node.name, STEP, result, now_s() - start_s))


def rules_for(environment: Environment, node: Node, *, by_hand: bool = False) -> Rules | None:
    """Return the rules for a node, None for no firewall.

    Args:
        by_hand: this machine does not contact the node, and needs no access.
    """
    allowed = environment.topology.table(Access).allow_from
    closed = ports.closed_ports(environment, node) if allowed else []
    if not closed:
        return None
    addresses = {other.address for other in environment.whole.nodes.values()}
    if not by_hand:
        addresses |= {_own_address(node)} - {ports.ANY_ADDRESS}
    return Rules(closed, _without_parts({*allowed, *map(ip_network, addresses)}))


def _without_parts(networks: Iterable[Network]) -> list[Network]:
    """Return the networks without those that are part of another: nftables refuses an overlap."""
    kept: list[Network] = []
    for network in sorted(networks, key=lambda network: network.prefixlen):
        if not any(
            network.version == other.version and network.subnet_of(other)  # type: ignore[arg-type]
            for other in kept
        ):
            kept.append(network)
    return sorted(kept, key=lambda network: (network.version, network))


def _connection(node: Node) -> str:
    """Return both ends of the present SSH connection: address and port of each."""
    return node.run("printenv", "SSH_CONNECTION").stdout.strip()


def _own_address(node: Node) -> str:
    """Return the address of this machine as the node sees it.

    If SSH goes through another address, such as a forwarded port, connections to Redis do not.
    """
    client, _, server, _ = _connection(node).split()
    return client if server == node.address else ports.own_address(node.address)


def _result(node: Node, rules: Rules | None) -> str:
    """Return `ok` or `due`; empty if the node has no firewall and needs none."""
    if rules is None:
        return "due" if any(text is not None for text in node.read(*RULES).values()) else ""
    with node.upload(installer(rules)) as folder:
        output = Script(node, SCRIPT, folder).run("check", "--files", f"{folder}/files").stdout
    return output.split()[-1]


def installer(rules: Rules | None) -> dict[str, bytes]:
    """Return the script, and the rules with their service in the folder `files`."""
    texts = {name: read_source(f"access/{name}") for name in FILES}
    if rules:
        texts |= rules.files()
    return {**scripts(SCRIPT), **{f"files/{name}": text.encode() for name, text in texts.items()}}


def _change(node: Node, rules: Rules | None) -> None:
    with node.journaled("provision", STEP), node.upload(installer(rules)) as folder:
        script = Script(node, SCRIPT, folder)
        if rules:
            _replace(node, script, rules)
        else:
            script.run("remove")


def _replace(node: Node, script: Script, rules: Rules) -> None:
    """Load new rules, and keep them if this machine still reaches the node."""
    files = ("--files", f"{script.folder}/files")
    before = _open_ports(node, rules)
    trial = ("--connection", _connection(node), "--seconds", str(BACK_S))
    try:
        script.run("try", *files, *trial)  # wrong rules may end this connection as well
        node.close()  # a connection that exists would prove nothing
        connection = _connection(node)
    except Unreachable:
        poll(lambda: _answers(node), timeout_s=BACK_S + MORE_S, interval_s=1)
        raise RedisHaError(
            "the new firewall locked this machine out",
            node=node.name,
            fix="the previous state is back",
        ) from None
    if lost := before - _open_ports(node, rules):
        raise RedisHaError(
            f"with the new firewall this machine does not reach the ports "
            f"{', '.join(map(str, sorted(lost)))}",
            node=node.name,
            fix=f"the previous state is back within {BACK_S} s",
        )
    script.run("keep", *files, "--connection", connection)


def _open_ports(node: Node, rules: Rules) -> set[int]:
    return {port for port in rules.closed if ports.connect(node.address, port) is ports.Result.OPEN}


def _answers(node: Node) -> bool:
    node.close()
    try:
        return node.run("true", check=False).ok
    except Unreachable:
        return False
