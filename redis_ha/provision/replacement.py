"""Machines that have left the inventory: their servers stop, and the Sentinels forget them.

Their services are disabled, so that they do not join again when they boot. Their data remain. The
provider of local nodes stops the processes itself.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from ipaddress import ip_address

from redis_ha.cluster import peers, query, restart, wait
from redis_ha.cluster.client import redis_client, send
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.inventory.access import Access
from redis_ha.nodes import Node, identity
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Log, NodeLister, change_of
from redis_ha.provision import inventory_changes, machines


@dataclass(frozen=True)
class Removal:
    """The machines with servers that have left the inventory.

    Args:
        needed: those that still run, because the master takes no writes without them.
    """

    addresses: Collection[str] = ()
    needed: Sequence[Node] = ()


def begin(environment: Environment, log: Log) -> Removal:
    """Move the master away from machines that have left the inventory, and stop them.

    They stop first if possible: with the new files, no guard knows of their confirmations.

    Raises:
        ProviderError: the provider cannot make the change; nothing was changed.
        NotApplicable: one is master, and no other node can take over; nothing was changed.
    """
    provider = environment.provider
    if isinstance(provider, NodeLister):
        change_of(provider)
        addresses = {node.address for node in provider.existing_nodes()}
        addresses -= {node.address for node in environment.nodes.values()}
        if not addresses or not environment.server_nodes[0].is_machine:
            return Removal(addresses)
    elif not isinstance(provider, ExistingMachines):
        return Removal()
    applied = inventory_changes.last_applied(environment)
    if not applied or applied.nodes == environment.topology.nodes:
        return Removal()
    previous = environment.with_inventory(applied)
    try:
        return _take_out(environment, previous, log)
    finally:
        for node in previous.nodes.values():
            node.close()


def _take_out(environment: Environment, previous: Environment, log: Log) -> Removal:
    removed = [node for node in previous.server_nodes if not environment.node_at(node.address)]
    running = [node for node in removed if _is_own(previous, node)]
    silent = [node for node in removed if node not in running]
    previous = previous.without([node.name for node in silent])
    kept = {node.address for node in environment.redis_nodes}
    leaving = {node.name for node in previous.redis_nodes if node.address not in kept}
    needed: Sequence[Node] = ()
    if leaving:
        snapshot = query.read_snapshot(previous, requires_password=False)
        needed = running if _must_wait(environment, snapshot, leaving) else ()
        _require_new_names(environment, needed)
        inventory_changes.move_master(previous, snapshot, leaving, log)
    for node in silent:
        log(f"{_label(node)} and cannot be stopped: {_fence(environment, node)}")
    _stop([node for node in running if node not in needed], log)
    return Removal({node.address for node in removed}, needed)


def finish(environment: Environment, removal: Removal, snapshot: Snapshot, log: Log) -> Snapshot:
    """Stop the last removed machines, and make the Sentinels forget all; return the new state."""

    def are_gone(snapshot: Snapshot) -> bool:
        known = (server for server in peers.unexpected_servers(snapshot) if server.lives)
        return not any(_host(server.address) in removal.addresses for server in known)

    if not removal.addresses:
        return snapshot
    _stop(removal.needed, log)
    _drop_links(environment, snapshot, removal.addresses)
    snapshot = wait.wait_for(environment, are_gone, wait.failover_limit_s(environment))
    return restart.reset_sentinels(environment, snapshot, log)


def _is_own(previous: Environment, node: Node) -> bool:
    """Say whether a machine answers, and has not gone to another environment."""
    try:
        return bool(identity.require_own(previous.without(previous.nodes.keys() - {node.name})))
    except RedisHaError:
        return False


def _must_wait(environment: Environment, snapshot: Snapshot, leaving: Collection[str]) -> bool:
    """Say whether existing machines need the leaving ones until the new ones are in sync.

    Other providers forget the login of a removed node when they start the new one.
    """
    in_sync = {one.name for one in snapshot.nodes if one.is_in_sync or one.name == snapshot.master}
    replicas = max(1, environment.topology.redis.min_replicas_to_write)
    is_existing = isinstance(environment.provider, ExistingMachines)
    return is_existing and len(in_sync.difference(leaving)) <= replicas


def _require_new_names(environment: Environment, needed: Sequence[Node]) -> None:
    """The ID of a Sentinel comes from the name of its node, and two must not share one."""
    if names := ", ".join(node.name for node in needed if node.name in environment.nodes):
        raise NotApplicable(
            f"{names} has to run until its replacement is in sync; nothing was changed",
            fix="give the new machine another name",
        )


def _label(node: Node) -> str:
    return f"{node.name} at {node.address} has left the inventory"


def _fence(environment: Environment, node: Node) -> str:
    """Return what keeps a machine out that may return with its passwords."""
    allowed = environment.topology.table(Access).allow_from
    if allowed and not any(ip_address(node.address) in network for network in allowed):
        return "the firewall keeps it out"
    return f"if it may return, keep it out with `{CMD} secrets.rotate`"


def _stop(nodes: Sequence[Node], log: Log) -> None:
    for node in nodes:
        log(f"{_label(node)}: its services stop and stay down; its data remain")
    machines.stop_services(nodes, "stop", log)
    for node in nodes:
        node.close()


def _drop_links(environment: Environment, snapshot: Snapshot, addresses: Collection[str]) -> None:
    """The master lists a replica without power until `repl-timeout`, and Sentinels read that."""
    for master in snapshot.masters:
        with redis_client(environment, environment.node(master.name)) as client:
            for link in client.client_list(_type="replica"):
                if _host(link["addr"]) in addresses:
                    send(client, "CLIENT", "KILL", "ID", link["id"])


def _host(address: str) -> str:
    return address.rpartition(":")[0].strip("[]")
