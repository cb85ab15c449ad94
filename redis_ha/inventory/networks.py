"""The tables of the providers, and the checks of their networks."""

from collections.abc import Iterable, Iterator
from ipaddress import IPv4Address, IPv4Network, IPv6Network, ip_network
from typing import Annotated, Any, Literal

from pydantic import (
    BeforeValidator,
    Field,
)

from redis_ha.inventory.hosts import Hosts, hosts_contradictions
from redis_ha.inventory.node import NodeSpec
from redis_ha.values import (
    Contradiction,
    Megabytes,
    Network4,
    TextPattern,
    table,
)

Network = IPv4Network | IPv6Network
PLACEHOLDERS = IPv4Address("198.18.0.0")
"""The start of 198.18.0.0/15, which is reserved for benchmarks of networks (RFC 2544)."""


def _check_ipv4(value: Any) -> Any:
    try:
        network = ip_network(str(value), strict=False)
    except ValueError:
        return value  # the next validator reports the error
    if isinstance(network, IPv6Network):
        raise ValueError("nodes of this provider have IPv4 addresses only")
    return value


NodeNetwork = Annotated[Network4, BeforeValidator(_check_ipv4)]
"""The network of a provider without IPv6."""


def not_private(key: str, network: Network) -> Iterator[Contradiction]:
    """Yield an error for a network that nodes cannot use.

    Docker accepts such a network, but its containers do not start or are unreachable.
    """
    if (
        network.is_loopback
        or network.is_multicast
        or network.is_reserved
        or network[0].is_unspecified
    ):
        yield Contradiction(
            key, f"{network} is reserved; use a private network such as 10.213.0.0/16"
        )


def without_address(
    key: str, network: Network, nodes: Iterable[NodeSpec]
) -> Iterator[Contradiction]:
    """Yield an error for each node whose host number is too high for the network."""
    # The last IPv4 address is the broadcast address.
    last = network.num_addresses - (2 if isinstance(network, IPv4Network) else 1)
    for node in nodes:
        if node.host > last:
            yield Contradiction(
                key, f"{network} has no host {node.host} for {node.name}, at most {last}"
            )


def placeholder_address(node: NodeSpec) -> str:
    """Return an unused address for a node that has no provider yet."""
    return str(PLACEHOLDERS + node.host)


@table
class Docker:
    """The containers."""

    subnet: NodeNetwork = IPv4Network("10.213.0.0/16")
    """The network of the nodes. One wider than /24 is a pool: each checkout uses a /24 of it, or a
    wider part if its host numbers need that."""
    system: Literal["trixie", "bookworm"] = "trixie"
    """The Debian release: 13 or 12."""


def docker_contradictions(topology: Any) -> Iterator[Contradiction]:
    """Check the network of Docker nodes."""
    network = topology.table(Docker).subnet
    yield from not_private("docker.subnet", network)
    yield from without_address("docker.subnet", network, topology.nodes)


LOOPBACK = IPv4Network("127.0.0.0/8")
"""IPv4 has this loopback network, IPv6 only the address `::1`."""


@table
class Local:
    """The local processes."""

    network: NodeNetwork = IPv4Network("127.0.0.0/24")
    """The network of the nodes, within 127.0.0.0/8."""


def local_contradictions(topology: Any) -> Iterator[Contradiction]:
    """Check the network of local nodes."""
    network = topology.table(Local).network
    if not network.subnet_of(LOOPBACK):
        yield Contradiction("local.network", f"needs to be within {LOOPBACK}, not `{network}`")
    yield from without_address("local.network", network, topology.nodes)


@table
class Vagrant:
    """The virtual machines."""

    provider: Literal["auto", "virtualbox", "libvirt"] = "auto"
    """The hypervisor; `auto` is VirtualBox, or libvirt if only that is installed.
    VAGRANT_DEFAULT_PROVIDER takes precedence."""
    system: Literal["debian-13", "enterprise-linux-9"] = "debian-13"
    """The distribution."""
    box: Annotated[
        str,
        Field(max_length=1000),
        TextPattern(
            r"^([A-Za-z0-9._-]+/[A-Za-z0-9._-]+|(https?|file)://[^ ]+|.+[.]box)?$",
            "a URL, a file that ends in `.box`, or a name such as `bento/debian-13`",
        ),
    ] = ""
    """A box to use instead of the distribution's default: its file, the URL of that file or of a
    catalogue, or the name of an installed box. A path is relative to the checkout or the
    project folder."""
    box_checksum: Annotated[
        str,
        TextPattern(r"^((sha256:|SHA256:)?[0-9a-fA-F]{64})?$", "the 64 digits of `sha256sum`"),
    ] = ""
    """The SHA-256 of the box's file. A file needs one; a catalogue has its own."""
    box_version: Annotated[
        str,
        Field(max_length=100),
        TextPattern(r"^[0-9A-Za-z.-]*$", "a version such as `202510.26.0`"),
    ] = ""
    """The version of a box with a name or a catalogue; by default the newest."""
    network: NodeNetwork = IPv4Network("192.168.56.0/21")
    """The network of the machines. One wider than /24 is a pool: each checkout uses a /24 of it, or
    a wider part if its host numbers need that. VirtualBox allows the default without
    configuration."""
    bridge: Annotated[
        str,
        Field(max_length=100),
        TextPattern(r"^[A-Za-z0-9 ._:-]*$", "an interface of this machine"),
    ] = ""
    """The interface of this machine that connects the machines to its network; `network` is then
    that network. Without a bridge only this machine can reach them."""
    memory_mb: Megabytes = 768
    """The memory of each machine in MB, unless its node has another value."""
    cpus: Annotated[int, Field(ge=1, le=64)] = 1
    """The number of CPUs per machine."""

    @property
    def has_url(self) -> bool:
        """Return True if `box` is a URL."""
        return "://" in self.box


def vagrant_contradictions(topology: Any) -> Iterator[Contradiction]:
    """Check the network and the box of Vagrant nodes."""
    settings = topology.table(Vagrant)
    yield from not_private("vagrant.network", settings.network)
    yield from without_address("vagrant.network", settings.network, topology.nodes)
    yield from _box_contradictions(settings)


def _box_contradictions(settings: Vagrant) -> Iterator[Contradiction]:
    is_file = settings.box.partition("?")[0].endswith(".box")
    if not settings.box_checksum:
        if is_file:
            problem = "is a file, so it needs vagrant.box_checksum; `sha256sum FILE` prints it"
            yield Contradiction("vagrant.box", problem)
    elif not (is_file or settings.has_url):
        yield Contradiction("vagrant.box_checksum", "needs a file or a URL in vagrant.box")
    elif settings.box_version:
        yield Contradiction("vagrant.box_version", "does not apply to a file; remove it")


PROVIDERS = {
    "docker": (Docker, docker_contradictions),
    "hosts": (Hosts, hosts_contradictions),
    "local": (Local, local_contradictions),
    "vagrant": (Vagrant, vagrant_contradictions),
}
"""The table of each provider, and its check."""
