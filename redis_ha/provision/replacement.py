"""Machines that have left the inventory: their servers stop, and the Sentinels forget them.

Their services are disabled, so that they do not join again when they boot. Their data remain. The
provider of local nodes stops the processes itself.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, ip_address

from redis_ha import state
from redis_ha.cluster.changing import living, restart, wait
from redis_ha.cluster.reading import peers, query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import ConfirmationNeeded, NotApplicable, RedisHaError
from redis_ha.inventory import Inventory, NodeSpec
from redis_ha.inventory.access import Access
from redis_ha.inventory.load import restore_inventory
from redis_ha.nodes import Node, identity
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Log, NodeLister, change_of
from redis_ha.provision import inventory_changes, machines, records
from redis_ha.provision.plan import Confirm


@dataclass(frozen=True)
class Removal:
    """The machines with servers that have left the inventory.

    Args:
        needed: those that still run, because the master takes no writes without them.
    """

    addresses: Collection[str] = ()
    needed: Sequence[Node] = ()


def require_known_machines(environment: Environment, confirm: Confirm) -> None:
    """Refuse an inventory with none of the existing machines that have the data.

    Args:
        confirm: asks whether the old machines are gone for good.

    Raises:
        NotApplicable: one of them still answers; nothing was changed.
        ConfirmationNeeded: it was not confirmed; nothing was changed.
    """
    applied = restore_inventory(environment.topology, records.applied_here(environment))
    if not applied or not isinstance(environment.provider, ExistingMachines):
        return
    old = [*map(records.place, applied.redis_nodes)]
    is_kept = any(records.place(spec) in old for spec in environment.topology.nodes)
    # If the new machines have a record, a colleague has moved the set to them.
    if is_kept or inventory_changes.last_applied(environment):
        return
    problem = f"the inventory has none of the machines with the data ({', '.join(old)})"
    with _opened(environment, applied) as previous:
        is_running = any(_is_own(previous, node) for node in previous.redis_nodes)
    if is_running:
        raise NotApplicable(
            f"{problem}, and they still answer; nothing was changed",
            fix=f"replace one machine at a time, or first remove the old set with its inventory "
            f"and `{CMD} down --purge`",
        )
    if not confirm(f"{problem}; if they are gone for good, the new ones start without these data"):
        raise ConfirmationNeeded(
            f"{problem}; nothing was changed",
            fix=f"if they are gone for good, `{CMD} up --from BACKUP` starts the new ones with a "
            f"backup, and `{CMD} up --yes` without data",
        )
    (environment.folder / state.APPLIED).unlink()


def begin(environment: Environment, log: Log) -> Removal:
    """Move the master away from nodes that have left the inventory, and stop their machines.

    They stop first if possible: with the new files, no guard knows of their confirmations.

    Raises:
        ProviderError: the provider cannot make the change; nothing was changed.
        NotApplicable: one is master, and no other node can take over; nothing was changed.
    """
    if not _may_have_lost_nodes(environment):
        return Removal()
    applied = _recorded(environment)
    nodes = tuple(_existing_nodes(environment, applied))
    if nodes == environment.topology.nodes:
        return Removal()
    with _opened(environment, replace(applied, nodes=nodes)) as previous:
        # A container that left in an earlier run still exists, and its services are disabled.
        names = {spec.name for spec in applied.nodes}
        removed = [
            node
            for node in previous.server_nodes
            if not environment.node_at(node.address) and (node.name in names or not node.is_machine)
        ]
        return _take_out(environment, previous, removed, log)


def as_running(environment: Environment) -> AbstractContextManager[Environment]:
    """Return the environment with the nodes, names and ports that local nodes have now."""

    def with_existing_nodes(topology: Inventory) -> AbstractContextManager[Environment]:
        nodes = tuple(_existing_nodes(environment, topology))
        return _opened(environment, replace(topology, nodes=nodes))

    def silent_servers(topology: Inventory) -> int:
        with with_existing_nodes(topology) as candidate:
            return len(query.read_snapshot(candidate, requires_password=False).silent)

    # The records of the nodes are out of reach if all of them are renamed.
    applied = records.restored_here(environment) or environment.topology
    # `provision` may have changed the ports since, because only `up` records them.
    return with_existing_nodes(min(applied, environment.topology, key=silent_servers))


def still_to_remove(environment: Environment) -> list[str]:
    """Return the names of the recorded machines with servers that are not in the inventory."""
    places = {*map(records.place, environment.topology.nodes)}
    specs = records.servers(_recorded(environment)).values()
    return sorted({spec.name for spec in specs if records.place(spec) not in places})


def _recorded(environment: Environment) -> Inventory:
    """Return the applied inventory, with the machines of changes that have not ended."""
    topology, recorded = environment.topology, records.read(environment)
    specs: dict[str, NodeSpec] = {}
    for spec in recorded.nodes(topology):
        name = f"{spec.name}-{len(specs)}" if spec.name in specs else spec.name
        specs[name] = replace(spec, name=name)
    first = next(recorded.inventories(topology), topology)
    return replace(first, nodes=tuple(specs.values()) or topology.nodes)


def _may_have_lost_nodes(environment: Environment) -> bool:
    provider = environment.provider
    if not isinstance(provider, NodeLister):
        return isinstance(provider, ExistingMachines)
    has_other_nodes = any(
        not environment.node_at(node.address) for node in provider.existing_nodes()
    )
    return bool(change_of(provider).leaving) or has_other_nodes


def _existing_nodes(environment: Environment, applied: Inventory) -> Iterator[NodeSpec]:
    """Yield the nodes before the change. An unknown one of the provider counts as a Redis node."""
    if not isinstance(environment.provider, NodeLister):
        yield from applied.nodes
        return
    specs = {spec.host: spec for spec in (*environment.topology.nodes, *applied.nodes)}
    first = environment.provider.hosts()[0]
    for node in environment.provider.existing_nodes():
        offset = int(IPv4Address(node.address)) - int(IPv4Address(first.address))
        host = first.spec.host + offset
        spec = specs.get(host, NodeSpec(name=node.name, host=host, roles=("redis",)))
        yield replace(spec, name=node.name)


@contextmanager
def _opened(environment: Environment, topology: Inventory) -> Iterator[Environment]:
    """Yield the environment with an earlier inventory, and close the connections of its nodes."""
    previous = environment.with_inventory(topology)
    try:
        yield previous
    finally:
        for node in previous.nodes.values():
            node.close()


def _take_out(
    environment: Environment, previous: Environment, removed: Sequence[Node], log: Log
) -> Removal:
    removed_machines = [node for node in removed if node.is_machine]
    running = [node for node in removed_machines if _is_own(previous, node)]
    silent = [node for node in removed_machines if node not in running]
    previous = previous.without([node.name for node in silent])
    kept = {node.address for node in environment.redis_nodes}
    leaving = {node.name for node in previous.redis_nodes if node.address not in kept}
    needed: Sequence[Node] = ()
    if leaving:
        snapshot = query.read_snapshot(previous, requires_password=False)
        if _must_wait(environment, snapshot, leaving):
            down = {server.name for server in snapshot.nodes if server.is_down}
            needed = [node for node in running if node.name not in down]
        _require_new_names(environment, needed)
        _move_master(previous, snapshot, leaving, log)
    if removed:
        records.begin(environment, running)
    for node in silent:
        log(f"{_label(node)} and cannot be stopped: {_fence(environment, node)}")
    _stop([node for node in running if node not in needed], log)
    return Removal({node.address for node in removed}, needed)


def _move_master(
    previous: Environment, snapshot: Snapshot, removed: Collection[str], log: Log
) -> None:
    """Make a remaining node master if the master is one of the removed nodes.

    Raises:
        NotApplicable: none can become master; nothing was changed.
    """
    if snapshot.master not in removed:
        return
    log(f"{snapshot.master} is master and will be removed: another node takes over")
    try:
        log(str(living.switch_over(previous, _choose_successor(snapshot, removed), log)))
    except RedisHaError as error:
        raise NotApplicable(
            f"{', '.join(sorted(removed))} cannot be removed: {error}; put it back into the "
            f"inventory, then `{CMD} up`"
        ) from None


def _choose_successor(snapshot: Snapshot, removed: Collection[str]) -> str:
    candidates = [
        replica
        for replica in snapshot.replicas
        if replica.priority > 0 and not replica.is_in_maintenance and replica.name not in removed
    ]
    if not candidates:
        raise NotApplicable("it is the master, and no remaining replica can replace it")
    return min(
        candidates, key=lambda replica: (not replica.is_in_sync, replica.priority, replica.name)
    ).name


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
    in_sync = {
        node.name for node in snapshot.nodes if node.is_in_sync or node.name == snapshot.master
    }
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
    machines.stop_services(nodes, log)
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
