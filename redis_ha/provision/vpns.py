"""The VPN units after which Redis starts, so that it stops and hands over before they do."""

import re
from functools import cache
from ipaddress import ip_address

from redis_ha.nodes import Node, facts
from redis_ha.nodes.environment import Environment
from redis_ha.provision.access.source_addresses import IP_BATCH, TIMEOUT_S
from redis_ha.roles.file import UNITS

TEMPLATES = r"(wg-quick|openvpn|openvpn-client|openvpn-server|tinc|nebula|innernet)@.+\.service"
"""`After=` takes no patterns, so each instance has to be named."""
GENERATED_UNITS = "/run/systemd/generator"
"""Debian enables an instance of OpenVPN here for each /etc/openvpn/NAME.conf."""
COMMON_UNITS = frozenset(
    f"{name}.service"
    for name in (
        *("wg-quick@wg0", "tailscaled", "zerotier-one", "netbird", "nebula"),
        *("strongswan", "strongswan-starter", "ipsec"),
    )
)
WIREGUARD = re.compile(r"wg-quick@(?P<interface>.+)\.service")


def units(environment: Environment, node: Node) -> frozenset[str]:
    """Return the units of the VPNs that a machine's Redis may need."""
    peers = tuple(peer.address for peer in environment.nodes.values() if peer.name != node.name)
    return _units(node, peers)  # type: ignore[arg-type]


@cache
def _units(node: Node, peers: tuple[str, ...]) -> frozenset[str]:
    pattern = ("-regextype", "posix-extended", "-regex", rf".*\.wants/{TEMPLATES}")
    enabled = facts.listing(node, "find", UNITS, GENERATED_UNITS, *pattern, "-printf", r"%f\n")
    # At boot, WireGuard waits without a limit for the host name of a peer.
    tunnels = filter(None, map(WIREGUARD.fullmatch, enabled))
    unused = {tunnel.string for tunnel in tunnels if _is_unused(node, tunnel["interface"], peers)}
    return COMMON_UNITS.union(enabled) - unused


def _is_unused(node: Node, interface: str, peers: tuple[str, ...]) -> bool:
    """Return True if an interface is up, and has neither the node's address nor a peer's route."""
    commands = [f"address show up dev {interface}"]
    for peer in peers:  # a rule may select another route for replies
        commands += [f"route get {peer}", f"route get {peer} from {node.address}"]
    result = node.feed("\n".join([*commands, ""]), *IP_BATCH, timeout_s=TIMEOUT_S)
    addresses = re.findall(r"\binet6? ([\da-f.:]+)", result.stdout)
    devices = re.findall(r"\bdev (\S+)", result.stdout)
    is_used = str(ip_address(node.address)) in addresses or interface in devices
    return result.ok and bool(addresses) and not is_used
