"""Providers start and stop nodes, and describe how to connect to them."""

import json
from abc import abstractmethod
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from importlib import import_module
from ipaddress import IPv4Network
from pathlib import Path
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from redis_ha import inventory, migrations, proc, state
from redis_ha.errors import CheckFailed, ProviderError
from redis_ha.places import CMD
from redis_ha.providers import docker_engine
from redis_ha.text import endpoint, unknown_name

if TYPE_CHECKING:
    from redis_ha.providers.passwords import Passwords
    from redis_ha.providers.ssh_config import HostConfig

Log = Callable[[str], None]
"""A function that shows one line of progress."""


def no_log(line: str) -> None:
    """Ignore a line of progress."""
    del line


PROVIDERS = {
    "docker": "redis_ha.providers.docker:DockerProvider",
    "hosts": "redis_ha.providers.hosts:HostsProvider",
    "local": "redis_ha.providers.local:LocalProvider",
    "vagrant": "redis_ha.providers.vagrant:VagrantProvider",
}
AUTO = "auto"
HOSTS = "hosts"
"""The provider of existing machines."""
NO_FIREWALL = (
    "access.allow_from: local nodes share the network of this machine and have no firewall; "
    "use `--provider docker`, or remove the key"
)


@dataclass(frozen=True)
class Ssh:
    """The SSH login of a node.

    Args:
        key: the private key; None for all keys of the user.
        known_hosts: the host keys of the environment.
        jump: the host through which the connection goes, None for a direct one.
        passwords: the operator's passwords for an existing machine. None for a node that a
            provider has created, which accepts only `key`.
        config: the user's SSH configuration for an existing machine, None for other nodes.
    """

    address: str
    user: str
    key: Path | None
    known_hosts: Path
    port: int = 22
    jump: "Ssh | None" = None
    passwords: "Passwords | None" = None
    config: "HostConfig | None" = None

    @property
    def place(self) -> str:
        """Return user, address and port as text."""
        return f"{self.user}@{endpoint(self.address, self.port)}"


@dataclass(frozen=True)
class LocalHost:
    """A node that is a folder on this machine.

    Args:
        root: the folder that has the node's files; it corresponds to `/` of a machine.
        supervisor: the configuration file of supervisord, which runs the processes.
        socket: the socket of supervisord.
        binaries: the folder of redis-server.
    """

    root: Path
    supervisor: Path
    socket: Path
    binaries: Path


@dataclass(frozen=True)
class Host:
    """A node as its provider describes it, with its address and access.

    Args:
        variables: `NAME=VALUE` for all commands of root.
    """

    spec: inventory.NodeSpec
    address: str
    access: Ssh | LocalHost
    variables: tuple[str, ...] = ()


@dataclass(frozen=True)
class ExistingNode:
    """An existing node, or a node of an inventory.

    Args:
        has_redis: whether it runs Redis, and so has a copy of the data.
    """

    name: str
    address: str
    has_redis: bool = True


@dataclass(frozen=True)
class Restarts:
    """The nodes that `up` restarts because their processes have changed.

    Args:
        before: those that gain or lose a process. They restart before they are provisioned.
        after: those with only a new command line, which may need the new files.
        all_at_once: they cannot restart one at a time, so `Provider.up` stops all processes.
    """

    before: tuple[str, ...] = ()
    after: tuple[str, ...] = ()
    all_at_once: bool = False


class Provider(Protocol):
    """Starts and stops the nodes of one inventory. Steps that few providers need have defaults."""

    name: str

    def hosts(self) -> tuple[Host, ...]:
        """Return all nodes, whether they run or not."""

    def running(self) -> frozenset[str]:
        """Return the names of the running nodes, without a connection to them."""

    def is_up(self) -> bool:
        """Return True if all nodes are running."""

    def log_in(self) -> None:
        """Log in to the nodes ahead of the work, if that may ask for passwords."""
        return

    def relocation_note(self) -> str:
        """Return what is left to do after the project was moved or copied; usually nothing."""
        return ""

    def check(self) -> None:
        """Refuse an inventory that `up` could not start; change nothing.

        Raises:
            ProviderError: the nodes cannot be started with this inventory.
        """
        change_of(self)

    def up(self, log: Log) -> None:
        """Start all nodes and wait until they accept commands; skip running ones."""

    def pending_restarts(self) -> Restarts:
        """Return the nodes that need `restart_node`. Machines never do: they have systemd."""
        return Restarts()

    def restart_node(self, name: str, log: Log) -> None:
        """Restart a node with the processes that `up` has defined."""
        del name, log

    def down(self, *, purge: bool, log: Log = no_log) -> None:
        """Stop all nodes; `purge` also removes them and their data.

        Processes that do not stop in time are killed and logged.
        """


@runtime_checkable
class PowerControl(Protocol):
    """A provider that can simulate a power loss.

    Args:
        loses_cache: whether a node loses unflushed writes, as a machine does. A container does
            not: its page cache belongs to the host.
    """

    loses_cache: bool

    def cut_power(self, names: Sequence[str]) -> None:
        """Stop nodes at once, without a shutdown."""

    def restore_power(self, names: Sequence[str]) -> None:
        """Start the nodes that do not run, in this order; wait until all accept commands."""


class ExistingMachines(Provider):
    """The base class of providers for production servers, which they neither create nor stop.

    Such machines have real clients and more than one operator.

    Attributes:
        problems: why the last login failed, by machine. The task prints them at its end.
    """

    def __init__(self) -> None:
        self.problems: dict[str, str] = {}

    @abstractmethod
    def log_in(self) -> None:
        """Log in to all machines, which may ask for passwords; set `problems`."""

    def running(self) -> frozenset[str]:
        """Return the machines that accept the login."""
        self.log_in()
        return frozenset(host.spec.name for host in self.hosts()).difference(self.problems)

    def is_up(self) -> bool:
        """Return True if all machines accept the login."""
        return len(self.running()) == len(self.hosts())

    def take_problems(self) -> dict[str, str]:
        """Return and clear the problems, for a caller that reports them itself."""
        problems, self.problems = self.problems, {}
        return problems

    def require_logins(self) -> None:
        """Check that all machines accept the login.

        Raises:
            CheckFailed: some do not; the message has the reason for each.
        """
        self.log_in()
        problems = [*self.take_problems().values()]
        if len(problems) > 1:
            raise CheckFailed(f"{len(problems)} machines cannot be used", details=problems)
        if problems:
            raise CheckFailed(*problems)

    def up(self, log: Log) -> None:
        """Do nothing: the machines exist."""


@runtime_checkable
class NodeLister(Protocol):
    """A provider that can list existing nodes, including those removed from the inventory.

    Args:
        keeps_names: whether an existing node cannot be renamed.
    """

    keeps_names: bool

    def existing_nodes(self) -> tuple[ExistingNode, ...]:
        """Return all existing nodes, whether they run or not."""


def with_applied_roles(
    nodes: Iterable[ExistingNode], folder: Path, network: IPv4Network
) -> tuple[ExistingNode, ...]:
    """Return the nodes, with `has_redis` cleared where the last applied inventory has no Redis.

    Such a node may still have old data. Nodes are matched by address, because a renamed one has
    its new name before the inventory counts as applied.

    Args:
        folder: the state folder of the environment.
    """
    try:
        applied = migrations.INVENTORY.parse((folder / state.APPLIED).read_bytes())["nodes"]
        hosts = [spec["host"] for spec in applied if "redis" not in spec["roles"]]
    except (OSError, *migrations.UNREADABLE):  # then each node may have current data
        return tuple(nodes)
    others = {str(network.network_address + host) for host in hosts}
    return tuple(
        replace(node, has_redis=False) if node.address in others else node for node in nodes
    )


@dataclass(frozen=True)
class InventoryChange:
    """The differences between the existing nodes and an inventory.

    Args:
        renamed: the new names of nodes by their old ones.
        leaving: the nodes whose Redis is no longer in the inventory, with their old names.
        refusals: why the change is impossible, with the fixes.
    """

    renamed: Mapping[str, str]
    leaving: tuple[ExistingNode, ...]
    refusals: tuple[str, ...]

    @property
    def lines(self) -> Iterator[str]:
        """Yield a line for each change that `up` makes."""
        for old, new in self.renamed.items():
            yield f"rename {old} to {new}, with its data"


def change_of(provider: Provider) -> InventoryChange:
    """Return the differences between the existing nodes and the inventory.

    Raises:
        ProviderError: a change is impossible or would lose all data.
    """
    if not isinstance(provider, NodeLister):
        return InventoryChange({}, (), ())
    nodes = [
        ExistingNode(host.spec.name, host.address, "redis" in host.spec.roles)
        for host in provider.hosts()
    ]
    change = plan_change(provider.existing_nodes(), nodes, keeps_names=provider.keeps_names)
    if len(change.refusals) > 1:
        raise ProviderError(
            "the inventory does not fit the existing nodes", details=change.refusals
        )
    if change.refusals:
        raise ProviderError(*change.refusals)
    return change


def loses_cache(provider: Provider) -> bool:
    """Return True if a simulated power loss discards unflushed writes."""
    return isinstance(provider, PowerControl) and provider.loses_cache


EXISTING = "existing"
"""The provider in records of existing servers."""


@dataclass(frozen=True)
class Choice:
    """The selected provider and the reason."""

    name: str
    why: str


def choose(name: str, inventory_name: str, topology: inventory.Inventory | None = None) -> Choice:
    """Select the provider with this name; `auto` is the last used one or the best available.

    Args:
        topology: the inventory, which may list existing machines.

    Raises:
        ProviderError: there is no such provider.
    """
    if name != AUTO:
        if name not in PROVIDERS:
            raise ProviderError(unknown_name("provider", name, [AUTO, *PROVIDERS]))
        return Choice(name, "as asked")
    if (last := state.last_used(inventory_name)) in PROVIDERS:
        return Choice(str(last), "last used for this inventory")
    return best_available(topology)


def best_available(topology: inventory.Inventory | None) -> Choice:
    """Select the provider for an inventory that has no nodes yet."""
    if topology and all(node.address for node in topology.nodes):
        return Choice(HOSTS, "the inventory has their addresses")
    engine = docker_engine.find_engine()
    if not engine.answers:
        return Choice("local", engine.refusal)
    if problem := docker_engine.compose_problem():
        return Choice("local", f"{problem}: {docker_engine.INSTALL}")
    return Choice("docker", f"a Docker engine answers on {engine.socket}")


def make_provider(name: str, topology: inventory.Inventory) -> Provider:
    """Return the provider called `name` for one inventory."""
    module, _, kind = PROVIDERS[name].partition(":")
    provider: Provider = getattr(import_module(module), kind)(topology)
    return provider


PREFIX_LENGTH = 24
"""The usual size of an environment's subnet."""


def subnet_of(pool: IPv4Network, number: int, last_host: int = 1) -> IPv4Network:
    """Return the subnet number `number` of a pool, or the whole pool if it is small.

    Args:
        last_host: the highest host number; the subnet is wider than a /24 if it needs to be.
    """
    prefix = min(PREFIX_LENGTH, pool.max_prefixlen - (last_host + 1).bit_length())
    if pool.prefixlen >= prefix:
        return pool
    index = number % 2 ** (prefix - pool.prefixlen)
    return IPv4Network((int(pool.network_address) + index * 2 ** (32 - prefix), prefix))


def overlap(subnet: IPv4Network, bridge: str) -> str | None:
    """Return the interface of this machine that overlaps a subnet, or None.

    The machines share VirtualBox's host-only interfaces and the bridge, so these do not count.
    """
    for interface in json.loads(proc.run("ip", "-json", "-4", "address").stdout):
        name = interface["ifname"]
        if name == bridge or name.startswith("vboxnet"):
            continue
        for address in interface["addr_info"]:
            other = IPv4Network(f"{address['local']}/{address['prefixlen']}", strict=False)
            if other.overlaps(subnet):
                return f"{name} ({other})"
    return None


PURGE = f"`{CMD} down --purge` removes the nodes with their data"


def plan_change(
    existing: Collection[ExistingNode], planned: Collection[ExistingNode], *, keeps_names: bool
) -> InventoryChange:
    """Compare the existing nodes with those of the inventory.

    Args:
        keeps_names: whether an existing node cannot be renamed.
    """
    old_nodes = {node.address: node for node in existing}
    new_nodes = {node.address: node for node in planned}
    renamed = {
        old.name: new_nodes[address].name
        for address, old in old_nodes.items()
        if address in new_nodes and old.name != new_nodes[address].name
    }
    with_data = [node for node in existing if node.has_redis]
    leaving = tuple(
        node
        for node in with_data
        if node.address not in new_nodes or not new_nodes[node.address].has_redis
    )
    refusals = [*_moved_nodes(old_nodes, new_nodes)]
    if keeps_names:
        refusals += [
            f"{new} has the address of {old}, which cannot be renamed: keep {old}, or give {new} "
            f"another `host` and remove {old} after the next `{CMD} up`"
            for old, new in renamed.items()
        ]
    if with_data and len(leaving) == len(with_data):
        names = ", ".join(node.name for node in with_data)
        refusals.append(
            f"the inventory removes all nodes that hold the data ({names}): keep one until "
            f"`{CMD} up` has copied the data to the others, or {PURGE}"
        )
    return InventoryChange(renamed, leaving, tuple(refusals))


def _moved_nodes(
    old_nodes: Mapping[str, ExistingNode], new_nodes: Mapping[str, ExistingNode]
) -> Iterator[str]:
    """Refuse a new address for a node: the Sentinels would still use the old one."""
    addresses = {node.name: node.address for node in new_nodes.values()}
    for node in old_nodes.values():
        address = addresses.get(node.name, node.address)
        if address not in old_nodes and node.address not in new_nodes:
            yield (
                f"{node.name} was created with the address {node.address}, the inventory says "
                f"{address}; add a node with another name for this address, or {PURGE}"
            )
