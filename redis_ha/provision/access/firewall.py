"""The firewall: only the networks in `access.allow_from` reach Redis, Sentinel and the console.

Each node has one nftables table, which matches no other port; firewalld gets a policy instead. New
rules are provisional: a timer on the node restores the previous ones, unless this machine confirms
the new ones over a new SSH connection. It does so only if this machine and the other nodes can open
their connections again. Nodes are changed one at a time.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network

from redis_ha import ports
from redis_ha.concurrency import for_each, for_reachable, run_each
from redis_ha.errors import ConfirmationNeeded, Diagnosis, NotApplicable, RedisHaError, Unreachable
from redis_ha.inventory.access import Access
from redis_ha.kinds import Kind
from redis_ha.nodes import (
    Node,
    Script,
    identity,
    neighbours,
    read_file,
    read_from_all,
    uploaded,
    write_file,
)
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import NO_FIREWALL, ExistingMachines, Log
from redis_ha.provision import records
from redis_ha.provision.access.source_addresses import Sources, read_sources
from redis_ha.provision.plan import Confirm, always_confirm
from redis_ha.provision.scripts import OnStep, StepResult
from redis_ha.roles.adopted import is_adopted
from redis_ha.roles.connection import Outside
from redis_ha.roles.layout import DEFAULT_LAYOUT, Layout
from redis_ha.roles.role import Role
from redis_ha.templates import read_source, render, scripts
from redis_ha.wait import now_s, poll

Network = IPv4Network | IPv6Network
SCRIPT = "provision/access/firewall.sh"
RULES = (f"{DEFAULT_LAYOUT.tool_config}/firewall.nft", f"{DEFAULT_LAYOUT.tool_config}/firewall.xml")
"""The files with the installed rules, for nftables and for firewalld."""
INSTALLED = re.compile(r'(?:flags interval\s+elements = \{ |<source address=")([^"}]*[^"} ])')
"""Matches the allowed networks in either format."""
CLOSED = re.compile(r'(?:inet_service\s+elements = \{ |<port port=")([\d, ]+)')
"""Matches the closed ports in either format."""
OPERATORS = f"{DEFAULT_LAYOUT.tool_config}/firewall-operators"
"""Lists the operators who have applied the inventory, one `ADDRESS NAME` per line."""
PEER = "node at "
"""With a node's address, the name under which `OPERATORS` lists a different source address."""
TEMPLATES = {"firewall.nft": "firewall.nft.j2", "firewall.xml": "firewalld.xml.j2"}
STEP = "firewall"
ROLLBACK_S = 20
"""Delay after which the node restores the previous rules."""
RECONNECT_S = 30
"""Extra time for a locked-out machine to get back in: a connection attempt takes 5 s."""


@dataclass(frozen=True)
class Rules:
    """The rules for a node.

    Args:
        closed: the ports that only the allowed networks can reach.
        allowed: all allowed networks, including the nodes and the operators' machines.
    """

    closed: Sequence[int]
    allowed: Sequence[Network]

    def files(self, layout: Layout) -> dict[str, str]:
        """Return the rules for nftables and for firewalld, by file name."""
        by_version = {
            version: [
                _format_network(network) for network in self.allowed if network.version == version
            ]
            for version in (4, 6)
        }
        return {
            name: render(f"access/{template}", layout=layout, ports=self.closed, allowed=by_version)
            for name, template in TEMPLATES.items()
        }

    def __str__(self) -> str:
        numbers, networks = (
            ", ".join(map(str, self.closed)),
            ", ".join(map(_format_network, self.allowed)),
        )
        return f"only {networks} reach the ports {numbers}"


def _format_network(network: Network) -> str:
    """Format a network, omitting the prefix length for a single address."""
    return str(network[0] if network.num_addresses == 1 else network)


def concerns(selected: Iterable[Role], environment: Environment) -> bool:
    """Return True if one of the roles has ports that the firewall can close."""
    return any(
        connection.source is Outside.NETWORKS
        for role in selected
        for connection in role.connections(environment.topology)
    )


def apply(
    environment: Environment,
    on_step: OnStep,
    log: Log,
    *,
    is_check: bool,
    is_planned: bool = False,
    confirm: Confirm = always_confirm,
) -> bool:
    """Apply `access.allow_from` to one node at a time; if it is unset, remove the firewall.

    Args:
        is_planned: do not change the rules only to add this machine's address, because a saved
            plan has to be the same on every machine.
        confirm: asks before the clients of adopted servers are locked out.

    Returns:
        True if the rules also cover ports that left the inventory but that servers still use.

    Raises:
        NotApplicable: local nodes have no firewall.
        ConfirmationNeeded: the operator has declined; nothing was changed.
        RedisHaError: the new rules lock out this machine or a node; the previous ones are back.
    """
    machines = [node for node in environment.nodes.values() if node.is_machine]
    if environment.topology.table(Access).allow_from and len(machines) < len(environment.nodes):
        raise NotApplicable(NO_FIREWALL)
    known = _read_operators(environment, machines)
    found = for_each(
        machines, lambda node: _examine(environment, node, known[node.name], is_planned=is_planned)
    )
    if not is_check and any(wanted.result == "due" for wanted in found.values()):
        confirm_lockout(_cut_off(environment, found), confirm)
        records.begin_firewall(environment)
    for node in machines:
        wanted, start_s = found[node.name], now_s()
        result = wanted.result
        if wanted.new_operators and not is_check:
            write_file(node, OPERATORS, wanted.new_operators)
        if result == "due":
            log(f"{node.name}: {_describe(node, wanted.rules)}")
            if not is_check:
                _change(environment, node, wanted.rules)
                result = "changed"
        if result:
            on_step(StepResult(node.name, STEP, result, now_s() - start_s))
    return any(wanted.has_old_ports for wanted in found.values())


def confirm_lockout(clients: Collection[str], confirm: Confirm) -> None:
    """Ask whether the firewall may lock out the clients at these addresses.

    Raises:
        ConfirmationNeeded: it may not.
    """
    impact = f"the firewall will lock out the clients at {', '.join(sorted(clients))}"
    if clients and not confirm(impact):
        fix = "add them to `access.allow_from`, or confirm with `--yes`"
        raise ConfirmationNeeded(impact, fix=fix)


def not_admitted(addresses: Iterable[str], allowed: Collection[Network]) -> set[str]:
    """Return the addresses outside these networks. A name may stand for any address."""

    def is_admitted(text: str) -> bool:
        try:
            address = ip_address(text.strip("[]").removeprefix("::ffff:"))
        except ValueError:
            return False
        return address.is_loopback or _is_covered(ip_network(address), allowed)

    return {address for address in addresses if not is_admitted(address)}


def _cut_off(environment: Environment, found: Mapping[str, "_Wanted"]) -> set[str]:
    """Return the addresses of the connections that new rules would end on adopted servers."""
    clients: set[str] = set()
    for name, wanted in found.items():
        if is_adopted(environment.topology) and wanted.result == "due" and (new := wanted.rules):
            clients |= not_admitted(_connected(environment.node(name), new.closed), new.allowed)
    return clients


def _connected(node: Node, numbers: Collection[int]) -> Iterator[str]:
    listing = node.run("ss", "--tcp", "--numeric", "--no-header", "state", "established", sudo=True)
    for *_, own, peer in map(str.split, listing.stdout.splitlines()):
        if int(own.rpartition(":")[2]) in numbers:
            yield peer.rpartition(":")[0]


@dataclass(frozen=True)
class _Wanted:
    """The firewall that a node should have.

    Args:
        result: `ok` or `due`; empty if the node has no firewall and needs none.
        new_operators: the new content of `OPERATORS`, empty if it is unchanged.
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
        return _Wanted(None, "due" if installed_rules(node) is not None else "")
    is_shared = isinstance(environment.provider, ExistingMachines)
    if is_planned and is_shared and _result(node, present) == "ok":
        return _Wanted(present, "ok", has_old_ports=bool(old_ports))
    operators = {**recorded, records.operator(environment): _own_address(node)}
    rules = rules_for(environment, node, operators.values(), old_ports)
    lines = "".join(f"{address} {name}\n" for name, address in operators.items())
    is_new = is_shared and lines != read_file(node, OPERATORS)
    return _Wanted(rules, _result(node, rules), lines if is_new else "", bool(old_ports))


def installed_rules(node: Node) -> str | None:
    """Return the rules that are installed on a node, or None if there are none."""
    texts = [text for text in node.read(*map(node.path, RULES)).values() if text is not None]
    return " ".join(texts) if texts else None


def _old_ports(environment: Environment, node: Node) -> set[int]:
    """Return the ports that left the inventory, but that a server still uses or may reopen."""
    if not environment.topology.table(Access).allow_from:
        return set()
    wanted = ports.closed_ports(environment, node)
    numbers = " ".join(CLOSED.findall(installed_rules(node) or "")).replace(",", " ")
    old = {*map(int, numbers.split())}.difference(wanted)
    if old:
        old &= neighbours.listening_ports(node)
    return old.union(identity.read(node).ports.values()).difference(wanted)


def _read_operators(environment: Environment, nodes: Sequence[Node]) -> dict[str, dict[str, str]]:
    """Return the operators and peers that each node admits. A new node inherits the operators."""
    # Only existing machines have more than one operator.
    is_shared = isinstance(environment.provider, ExistingMachines)
    has_firewall = bool(environment.topology.table(Access).allow_from)
    texts = read_from_all(nodes, OPERATORS) if is_shared and has_firewall else {}
    combined = "\n".join(texts.values())
    sources = read_sources(environment) if has_firewall else {}
    return {
        node.name: _with_peers(
            environment,
            _parse_operators(texts.get(node.name) or combined),
            sources.get(node.name, {}),
        )
        for node in nodes
    }


def _with_peers(
    environment: Environment, recorded: Mapping[str, str], sources: Sources
) -> dict[str, str]:
    """Return the record with the peers' current source addresses. A silent peer keeps its entry."""
    addresses = {name: address for name, address in recorded.items() if not name.startswith(PEER)}
    peers = {}
    for peer in environment.whole.nodes.values():
        name = f"{PEER}{peer.address}"
        source = sources.get(peer.address) or recorded.get(name, peer.address)
        if source != peer.address:
            peers[name] = source
    return peers | addresses


def _parse_operators(text: str) -> dict[str, str]:
    """Return each operator's address by name, skipping malformed lines."""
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
    """Return the rules for a node, or None if it needs no firewall. Contacts no machine.

    Args:
        operators: the addresses of the operators' machines, and the peers' other addresses.
        old_ports: additional ports to close.
    """
    allowed = environment.topology.table(Access).allow_from
    closed = sorted({*ports.closed_ports(environment, node), *old_ports}) if allowed else []
    if not closed:
        return None
    nodes = (other.address for other in environment.whole.nodes.values())
    addresses = {*nodes, *operators} - {ports.ANY_ADDRESS}
    return Rules(closed, _without_subnets({*allowed, *map(ip_network, addresses)}))


def _describe(node: Node, rules: Rules | None) -> str:
    """Describe what the new rules allow, and which networks lose their access."""
    if rules is None:
        return "the firewall is removed"
    installed = _installed_networks(node)
    if lost := [network for network in installed if not _is_covered(network, rules.allowed)]:
        return f"{rules}; no longer allowed: {', '.join(map(_format_network, lost))}"
    return str(rules)


def _installed_networks(node: Node) -> list[Network]:
    """Return the networks that a node's rules allow; none if the file is missing or damaged."""
    entries = INSTALLED.findall(installed_rules(node) or "")
    with suppress(ValueError):
        return _without_subnets(ip_network(name) for entry in entries for name in entry.split(", "))
    return []


def diagnose(environment: Environment) -> list[Diagnosis]:
    """Return the peers that a firewall would reject. Their open connections hide that."""
    if not environment.topology.table(Access).allow_from:
        return []
    sources = read_sources(environment)
    targets = [node for node in environment.server_nodes if node.name in sources]
    results = run_each(targets, lambda node: [*_rejected(environment, node, sources[node.name])])
    return [item for result in results.values() if isinstance(result, list) for item in result]


def _rejected(environment: Environment, node: Node, sources: Sources) -> Iterator[Diagnosis]:
    other_sources = {
        peer.name: source
        for peer in environment.nodes.values()
        if (source := sources.get(peer.address, peer.address)) != peer.address
    }
    if not other_sources or not (allowed := _installed_networks(node)):
        return
    for name, source in other_sources.items():
        if not _is_covered(ip_network(source), allowed):
            yield Diagnosis(
                f"the firewall rejects new connections of {name}, which come from {source}",
                node=node.name,
                fix=f"`{CMD} up` admits that address",
                kind=Kind.FIREWALL,
            )


def _is_covered(network: Network, others: Iterable[Network]) -> bool:
    return any(
        network.version == other.version and network.subnet_of(other)  # type: ignore[arg-type]
        for other in others
    )


def _without_subnets(networks: Iterable[Network]) -> list[Network]:
    """Drop networks that are contained in another one, because nftables rejects overlaps."""
    kept: list[Network] = []
    for network in sorted(networks, key=lambda network: network.prefixlen):
        if not _is_covered(network, kept):
            kept.append(network)
    return sorted(kept, key=lambda network: (network.version, network))


def _connection(node: Node) -> str:
    """Return the address and port of both ends of the current SSH connection."""
    return node.run("printenv", "SSH_CONNECTION").stdout.strip()


def _own_address(node: Node) -> str:
    """Return the address of this machine as the node sees it.

    SSH may use another address, such as a forwarded port, but connections to Redis never do.
    """
    client, _, server, _ = _connection(node).split()
    return client if server == node.address else ports.own_address(node.address)


def _result(node: Node, rules: Rules | None) -> str:
    """Return `ok` if the node has these rules, else `due`."""
    with uploaded(node, SCRIPT, installer(node, rules)) as script:
        output = script.run("check", "--files", f"{script.folder}/files").stdout
    return output.split()[-1]


def installer(node: Node, rules: Rules | None) -> dict[str, bytes]:
    """Return the files to upload: the script, and the rules and their service under `files/`."""
    layout = node.layout
    texts = {
        "firewall.sh": read_source("access/firewall.sh").replace(
            DEFAULT_LAYOUT.firewall, layout.firewall
        ),
        "redis-firewall.service": render("access/redis-firewall.service.j2", layout=layout),
    }
    if rules:
        texts |= rules.files(layout)
    return {**scripts(SCRIPT), **{f"files/{name}": text.encode() for name, text in texts.items()}}


def _change(environment: Environment, node: Node, rules: Rules | None) -> None:
    with (
        node.journaled("provision", STEP),
        uploaded(node, SCRIPT, installer(node, rules)) as script,
    ):
        if rules:
            _replace(environment, node, script, rules)
        else:
            script.run("remove")


def _replace(environment: Environment, node: Node, script: Script, rules: Rules) -> None:
    """Load new rules, and keep them only if this machine and the peers can still connect."""
    files = ("--files", f"{script.folder}/files")
    needed = (route for route in ports.role_routes(environment) if route.target == node.name)
    routes = _open_routes(environment, [route for route in needed if route.port in rules.closed])
    before = _open_ports(node, rules)
    trial = ("--connection", _connection(node), "--seconds", str(ROLLBACK_S))
    try:
        script.run("try", *files, *trial)  # bad rules may cut this connection too
        node.close()  # an established connection would prove nothing
        connection = _connection(node)
    except Unreachable:
        poll(lambda: _answers(node), timeout_s=ROLLBACK_S + RECONNECT_S, interval_s=1)
        raise RedisHaError(
            "the new firewall locked this machine out",
            node=node.name,
            fix="the previous rules were restored",
        ) from None
    if lost := before - _open_ports(node, rules):
        raise RedisHaError(
            f"the new firewall blocks this machine from the ports "
            f"{', '.join(map(str, sorted(lost)))}",
            node=node.name,
            fix=f"the previous rules will be restored within {ROLLBACK_S} s",
        )
    if blocked := routes - _open_routes(environment, routes):
        script.run("revert")
        names = ", ".join(sorted({route.source for route in blocked}))
        raise RedisHaError(
            f"{names} could not connect through the new firewall, so the previous rules are back",
            node=node.name,
            fix="if those connections pass through NAT, add its address to `access.allow_from`",
        )
    script.run("keep", *files, "--connection", connection)


def _open_routes(environment: Environment, routes: Collection[ports.Route]) -> set[ports.Route]:
    """Return the routes on which a node can open a new connection."""

    def try_from(peer: Node) -> list[ports.Route]:
        own = {route.endpoint: route for route in routes if route.source == peer.name}
        results = ports.try_from(peer, own) if own else {}
        return [own[target] for target in results if results[target] is ports.Reachability.OPEN]

    by_peer = for_reachable(environment.nodes.values(), try_from)
    return {route for open_routes in by_peer.values() for route in open_routes}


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
