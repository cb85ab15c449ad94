"""The firewall: only the networks of `access.allow_from` reach Redis, Sentinel and the console.

Each node has one nftables table, which matches no other port; firewalld gets a policy instead. New
rules are on trial: a timer on the node loads the previous ones again, unless this machine confirms
the new ones through a new SSH connection. Nodes are changed one at a time.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network

from redis_ha import ports
from redis_ha.concurrency import for_each
from redis_ha.errors import NotApplicable, RedisHaError, Unreachable
from redis_ha.inventory.access import Access
from redis_ha.nodes import Node, Script, identity, read_from_all, uploaded, write_file
from redis_ha.nodes.environment import Environment
from redis_ha.providers import NO_FIREWALL, ExistingMachines, Log
from redis_ha.provision import records
from redis_ha.provision.scripts import OnStep, StepResult
from redis_ha.roles.connection import Outside
from redis_ha.roles.role import Role
from redis_ha.templates import read_source, render, scripts
from redis_ha.wait import now_s, poll

Network = IPv4Network | IPv6Network
SCRIPT = "provision/access/firewall.sh"
RULES = ("/etc/redis-ha/firewall.nft", "/etc/redis-ha/firewall.xml")
"""The installed rules: those for nftables, or those for firewalld."""
INSTALLED = re.compile(r'(?:flags interval\s+elements = \{ |<source address=")([^"}]*[^"} ])')
"""The allowed networks in both kinds of rules."""
CLOSED = re.compile(r'(?:inet_service\s+elements = \{ |<port port=")([\d, ]+)')
"""The closed ports in both kinds of rules."""
LISTENING = re.compile(r"^ *\d+: \w+:(\w+) \S+ 0A ", re.MULTILINE)
"""The port of a listening socket in /proc/net/tcp, in hexadecimal digits."""
OPERATORS = "/etc/redis-ha/firewall-operators"
"""The operators who have applied the inventory, in lines of the form `ADDRESS NAME`."""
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
        allowed: all allowed networks, with the nodes and the machines of operators.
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


def apply(
    environment: Environment, on_step: OnStep, log: Log, *, is_check: bool, is_planned: bool = False
) -> bool:
    """Apply `access.allow_from` to all nodes, one at a time; without this key remove the firewall.

    Args:
        is_planned: the address of this machine alone is no reason for a change, because a saved
            plan has to be the same on every machine.

    Returns:
        Whether it also closes ports that have left the inventory, because servers still have them.

    Raises:
        NotApplicable: local nodes have no firewall.
        RedisHaError: new rules lock this machine out; the node has the previous ones again.
    """
    machines = [node for node in environment.nodes.values() if node.is_machine]
    if environment.topology.table(Access).allow_from and len(machines) < len(environment.nodes):
        raise NotApplicable(NO_FIREWALL)
    known = _read_operators(environment, machines)
    found = for_each(
        machines, lambda node: _examine(environment, node, known[node.name], is_planned=is_planned)
    )
    if not is_check and any(wanted.result == "due" for wanted in found.values()):
        records.begin_firewall(environment)
    for node in machines:
        wanted, start_s = found[node.name], now_s()
        result = wanted.result
        if wanted.new_operators and not is_check:
            write_file(node, OPERATORS, wanted.new_operators)
        if result == "due":
            log(f"{node.name}: {_describe(node, wanted.rules)}")
            if not is_check:
                _change(node, wanted.rules)
                result = "changed"
        if result:
            on_step(StepResult(node.name, STEP, result, now_s() - start_s))
    return any(wanted.has_old_ports for wanted in found.values())


@dataclass(frozen=True)
class _Wanted:
    """The firewall that a node should have.

    Args:
        result: `ok` or `due`; empty if the node has no firewall and needs none.
        new_operators: the text of `OPERATORS` if it changes, else empty.
    """

    rules: Rules | None
    result: str
    new_operators: str = ""
    has_old_ports: bool = False


def _examine(
    environment: Environment, node: Node, recorded: Mapping[str, str], *, is_planned: bool
) -> _Wanted:
    old_ports = _old_ports(environment, node)
    if not (present := rules_for(environment, node, recorded.values(), old_ports)):
        return _Wanted(None, "due" if _installed(node) is not None else "")
    is_shared = isinstance(environment.provider, ExistingMachines)
    if is_planned and is_shared and _result(node, present) == "ok":
        return _Wanted(present, "ok", has_old_ports=bool(old_ports))
    operators = {**recorded, records.operator(environment): _own_address(node)}
    rules = rules_for(environment, node, operators.values(), old_ports)
    lines = "".join(f"{address} {name}\n" for name, address in operators.items())
    is_new = is_shared and lines != node.read(OPERATORS)[OPERATORS]
    return _Wanted(rules, _result(node, rules), lines if is_new else "", bool(old_ports))


def _installed(node: Node) -> str | None:
    """Return the text of the rules of a node, None if it has none."""
    texts = [text for text in node.read(*RULES).values() if text is not None]
    return " ".join(texts) if texts else None


def _old_ports(environment: Environment, node: Node) -> set[int]:
    """Return the ports that have left the inventory, and that a server has or may open again."""
    if not environment.topology.table(Access).allow_from:
        return set()
    wanted = ports.closed_ports(environment, node)
    numbers = " ".join(CLOSED.findall(_installed(node) or "")).replace(",", " ")
    old = {*map(int, numbers.split())}.difference(wanted)
    if old:
        sockets = node.run("cat", "/proc/net/tcp", "/proc/net/tcp6", check=False).stdout
        old &= {int(port, 16) for port in LISTENING.findall(sockets)}
    return old.union(identity.read(node).ports.values()).difference(wanted)


def _read_operators(environment: Environment, nodes: Sequence[Node]) -> dict[str, dict[str, str]]:
    """Return the operators of each node. A new node gets those of the others."""
    # Only existing machines have more than one operator.
    is_shared = isinstance(environment.provider, ExistingMachines)
    has_firewall = bool(environment.topology.table(Access).allow_from)
    texts = read_from_all(nodes, OPERATORS) if is_shared and has_firewall else {}
    of_all = "\n".join(texts.values())
    return {node.name: _parse_operators(texts.get(node.name) or of_all) for node in nodes}


def _parse_operators(text: str) -> dict[str, str]:
    """Return the address of each operator by name; a damaged line is left out."""
    operators = {}
    for line in text.splitlines():
        address, _, name = line.partition(" ")
        with suppress(ValueError):
            operators[name] = str(ip_address(address))
    return operators


def rules_for(
    environment: Environment,
    node: Node,
    operators: Iterable[str] = (),
    old_ports: Iterable[int] = (),
) -> Rules | None:
    """Return the rules for a node, None for no firewall. No machine is contacted.

    Args:
        operators: the addresses of their machines.
        old_ports: more ports to close.
    """
    allowed = environment.topology.table(Access).allow_from
    closed = sorted({*ports.closed_ports(environment, node), *old_ports}) if allowed else []
    if not closed:
        return None
    nodes = (other.address for other in environment.whole.nodes.values())
    addresses = {*nodes, *operators} - {ports.ANY_ADDRESS}
    return Rules(closed, _without_parts({*allowed, *map(ip_network, addresses)}))


def _describe(node: Node, rules: Rules | None) -> str:
    """Return what new rules allow, and which networks of the installed ones they shut out."""
    if rules is None:
        return "the firewall is removed"
    installed = _installed(node) or ""
    names = (name for entry in INSTALLED.findall(installed) for name in entry.split(", "))
    with suppress(ValueError):  # the file is damaged
        networks = {*map(ip_network, names)}
        if lost := [
            network for network in _without_parts(networks) if not _is_part(network, rules.allowed)
        ]:
            return f"{rules}; no longer allowed: {', '.join(map(_short, lost))}"
    return str(rules)


def _is_part(network: Network, others: Iterable[Network]) -> bool:
    return any(
        network.version == other.version and network.subnet_of(other)  # type: ignore[arg-type]
        for other in others
    )


def _without_parts(networks: Iterable[Network]) -> list[Network]:
    """Return the networks without those that are part of another: nftables refuses an overlap."""
    kept: list[Network] = []
    for network in sorted(networks, key=lambda network: network.prefixlen):
        if not _is_part(network, kept):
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
    """Return `ok` if the node has these rules, else `due`."""
    with uploaded(node, SCRIPT, installer(rules)) as script:
        output = script.run("check", "--files", f"{script.folder}/files").stdout
    return output.split()[-1]


def installer(rules: Rules | None) -> dict[str, bytes]:
    """Return the script, and the rules with their service in the folder `files`."""
    texts = {name: read_source(f"access/{name}") for name in FILES}
    if rules:
        texts |= rules.files()
    return {**scripts(SCRIPT), **{f"files/{name}": text.encode() for name, text in texts.items()}}


def _change(node: Node, rules: Rules | None) -> None:
    with node.journaled("provision", STEP), uploaded(node, SCRIPT, installer(rules)) as script:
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
    return {
        port
        for port in rules.closed
        if ports.connect(node.address, port) is ports.Reachability.OPEN
    }


def _answers(node: Node) -> bool:
    node.close()
    try:
        return node.run("true", check=False).ok
    except Unreachable:
        return False
