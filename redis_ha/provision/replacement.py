"""Stop the servers of machines that have left the inventory, and make the Sentinels forget them.

Their services are disabled, so that they do not rejoin after a reboot. Their data are kept. For
local nodes, the provider stops the processes itself.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from ipaddress import IPv4Address, ip_address

from redis_ha import state
from redis_ha.cluster.changing import gate, reachable, restart, switchover, wait
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.judging import spare
from redis_ha.cluster.reading import peers, query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import (
    CommandFailed,
    ConfirmationNeeded,
    NotApplicable,
    RedisHaError,
    SeveralFailed,
    WrongPassword,
)
from redis_ha.inventory import Inventory, NodeSpec
from redis_ha.inventory.access import Access
from redis_ha.nodes import Node, identity, neighbours
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Log, NodeLister, change_of
from redis_ha.provision import inventory_changes, leaving_nodes, machines, records
from redis_ha.provision.plan import Confirm


@dataclass(frozen=True)
class PreviousSet:
    """The set before a change of its nodes.

    Args:
        environment: has the set's current nodes, ports and master name.
        removed: the server nodes that have left the inventory.
        running: the running nodes. The address of any other node may now belong to another program.
    """

    environment: Environment
    removed: Sequence[Node]
    running: frozenset[str]

    def read_snapshot(self) -> Snapshot:
        """Query the servers of the running nodes."""
        environment = self.environment.accepting_expired()
        return query.read_snapshot(environment, self.running, requires_password=False)


@dataclass(frozen=True)
class Removal:
    """The machines with servers that have left the inventory.

    Args:
        needed: the ones that still run, because the master accepts no writes without them.
        changes: what has been done so far, for the message of a later error.
        remaining: what the operator still has to do before they can be switched off.
    """

    addresses: Collection[str] = ()
    needed: Sequence[Node] = ()
    changes: Sequence[str] = ()
    remaining: Sequence[str] = ()


def require_known_machines(environment: Environment, confirm: Confirm) -> None:
    """Refuse an inventory that lists none of the existing machines that hold the data.

    Args:
        confirm: asks whether the old machines are gone for good.

    Raises:
        NotApplicable: one of them still responds; nothing was changed.
        ConfirmationNeeded: it was not confirmed; nothing was changed.
        UnreadableRecord: it is unknown which machines hold the data.
    """
    applied = records.applied_here(environment)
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


@contextmanager
def previous_set(environment: Environment) -> Iterator[PreviousSet | None]:
    """Yield the set as it is now, or None if it is new or already has the inventory's nodes.

    Raises:
        ProviderError: the provider cannot make the change.
    """
    if not _may_have_other_nodes(environment):
        yield None
        return
    applied = _applied(environment)
    topology = replace(applied, nodes=tuple(_existing_nodes(environment, applied)))
    if topology.nodes == environment.topology.nodes and not _needs_restart(environment):
        yield None
        return
    with _opened(environment, _with_current_ports(environment, topology)) as previous:
        # A container that was removed in an earlier run still exists, with its services disabled.
        names = {spec.name for spec in applied.nodes}
        removed = [
            node
            for node in previous.server_nodes
            if not environment.node_at(node.address) and (node.name in names or not node.is_machine)
        ]
        lost = [node.name for node in removed if node.is_machine and not _is_own(previous, node)]
        is_lister = isinstance(previous.provider, NodeLister)
        running = previous.provider.running() if is_lister else frozenset(previous.nodes)
        yield PreviousSet(previous.without(lost), removed, running.difference(lost))


def _applied(environment: Environment) -> Inventory:
    if change_of(environment.provider).renamed:  # their records are still under the old names
        return records.applied_here(environment) or environment.topology
    running = environment.provider.running()
    absent = [n.name for n in environment.nodes.values() if n.is_machine and n.name not in running]
    return _recorded(environment.without(absent))


def _with_current_ports(environment: Environment, recorded: Inventory) -> Inventory:
    """Return the recorded inventory, with the new ports and master name if the servers have them.

    `provision` can apply both, but records them only on existing machines.
    """
    wanted = environment.topology
    ports = {spec.host: spec.sentinels for spec in wanted.nodes}
    nodes = (
        replace(spec, sentinels=ports.get(spec.host, spec.sentinels)) for spec in recorded.nodes
    )
    provisioned = replace(recorded, nodes=tuple(nodes)).with_tables(
        replace(recorded.redis, port=wanted.redis.port),
        replace(recorded.sentinel, master_name=wanted.sentinel.master_name),
    )
    if provisioned == recorded or isinstance(environment.provider, ExistingMachines):
        return recorded

    def silent_servers(topology: Inventory) -> int:
        with _opened(environment, topology) as candidate:
            running = candidate.provider.running()
            return len(query.read_snapshot(candidate, running, requires_password=False).silent)

    return min(recorded, provisioned, key=silent_servers)


def still_to_remove(environment: Environment) -> list[str]:
    """Return the names of the recorded machines with servers that are not in the inventory."""
    places = {*map(records.place, environment.topology.nodes)}
    specs = records.servers(_recorded(environment)).values()
    return sorted({spec.name for spec in specs if records.place(spec) not in places})


def _recorded(environment: Environment) -> Inventory:
    """Return the applied inventory, plus the machines of unfinished changes."""
    topology, recorded = environment.topology, records.read(environment)
    specs: dict[str, NodeSpec] = {}
    for spec in recorded.nodes(topology):
        name = f"{spec.name}-{len(specs)}" if spec.name in specs else spec.name
        specs[name] = replace(spec, name=name)
    first = next(recorded.inventories(topology), topology)
    return replace(first, nodes=tuple(specs.values()) or topology.nodes)


def _may_have_other_nodes(environment: Environment) -> bool:
    provider = environment.provider
    if not isinstance(provider, NodeLister):
        return isinstance(provider, ExistingMachines)
    existing = {(node.name, node.address) for node in provider.existing_nodes()}
    wanted = {(node.name, node.address) for node in environment.whole.nodes.values()}
    has_changed = change_of(provider).leaving or existing != wanted or _needs_restart(environment)
    return bool(existing and has_changed)


def _needs_restart(environment: Environment) -> bool:
    return bool(environment.provider.pending_restarts().before)


def _existing_nodes(environment: Environment, applied: Inventory) -> Iterator[NodeSpec]:
    """Yield the nodes before the change. An unrecorded node is assumed to be a Redis node."""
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


def begin(environment: Environment, current: PreviousSet, log: Log) -> Removal:
    """Move the master away from nodes that have left the inventory, and stop their machines.

    They stop first if possible: with the new files, no guard knows which writes they confirm.

    Raises:
        NotApplicable: one of them is master, and no other node can take over; nothing was changed.
        Superseded: a failover has made one of them master meanwhile; none was stopped.
    """
    previous, removed = current.environment, current.removed
    silent = [node for node in removed if node.name in previous.dead]
    running = [node for node in removed if node.is_machine and node not in silent]
    kept = {node.address for node in environment.redis_nodes}
    leaving = {node.name for node in previous.redis_nodes if node.address not in kept}
    needed: Sequence[Node] = ()
    changes = []
    if leaving:
        snapshot = current.read_snapshot()
        if _needs_leaving_nodes(environment, snapshot, leaving):
            down = {server.name for server in snapshot.nodes if server.is_down}
            needed = [node for node in running if node.name not in down]
        _require_new_names(environment, needed)
        if snapshot.master in leaving:
            _move_master(previous, snapshot, leaving, log)
            changes.append(f"moved the master away from {snapshot.master}")
    remaining = [
        line
        for node in removed
        for line in _other_users(environment, node, is_silent=node in silent)
    ]
    if removed:
        records.begin(environment, running)
    if leaving:
        leaving_nodes.exclude(previous, needed)
        _require_remaining_master(current, leaving)
    for node in silent:
        log(f"{_label(node)} and cannot be stopped: {_rejoin_advice(environment, node)}")
    _stop([node for node in running if node not in needed], log)
    if stopped := [node.name for node in removed if node not in (*silent, *needed)]:
        changes.append(f"stopped {', '.join(stopped)}")
    return Removal({node.address for node in removed}, needed, changes, remaining)


def _other_users(environment: Environment, node: Node, *, is_silent: bool) -> Iterator[str]:
    """Yield a line for each set and each other Redis that still uses a removed machine."""
    machine = f"the old machine {node.address}"
    try:
        if is_silent:
            sets, servers = neighbours.using(environment, node.address), []
        else:
            sets = neighbours.on_node(environment, node)
            servers = neighbours.foreign_servers(environment, node)
    except RedisHaError as error:  # a broken machine must not prevent its own replacement
        yield f"other sets may still use {machine}: {error}"
        return
    for other in sets:
        yield (
            f"{other} still uses {machine}: change its inventory too, unless it extends this one, "
            f"and run {other.command('up', environment)}"
        )
    for server in servers:
        yield f"{server} still runs on {machine}: redis-ha does not manage it"


def _move_master(
    previous: Environment, snapshot: Snapshot, removed: Collection[str], log: Log
) -> None:
    """Make one of the remaining nodes master.

    Raises:
        NotApplicable: none can become master; nothing was changed.
        Superseded: a failover followed, so a removed node may be master again.
    """
    log(f"{snapshot.master} is master and will be removed: another node takes over")
    try:
        log(str(reachable.switch_over(previous, _choose_successor(snapshot, removed), log)))
    except switchover.Superseded:
        raise  # the inventory can stay as it is
    except RedisHaError as error:
        raise NotApplicable(
            f"{', '.join(sorted(removed))} cannot be removed: {error}; put it back into the "
            f"inventory, then run `{CMD} up`"
        ) from None


def _require_remaining_master(current: PreviousSet, leaving: Collection[str]) -> None:
    """Check the master again just before the stop: Sentinel may promote a leaving replica."""
    master = current.read_snapshot().master
    if master in leaving:
        raise switchover.Superseded(
            f"a failover has made {master} master, so it was not removed",
            fix=f"`{CMD} events` shows the cause; repeat `{CMD} up` when the set is calm",
        )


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
    """Stop the remaining removed machines, make the Sentinels forget all, and return a snapshot."""

    def are_gone(snapshot: Snapshot) -> bool:
        known = (server for server in peers.unexpected_servers(snapshot) if server.lives)
        return not any(_host(server.address) in removal.addresses for server in known)

    if not removal.addresses:
        return snapshot
    stop = partial(_stop, removal.needed, log)
    gate.at_once(environment, Intent.REMOVAL, log, map(Stop, removal.needed), stop)
    _drop_links(environment, snapshot, removal.addresses)
    snapshot = wait.wait_at_most(environment, are_gone, wait.failover_limit_s(environment))
    return restart.reset_sentinels(environment, snapshot, log)


def _is_own(previous: Environment, node: Node) -> bool:
    """Return True if a machine responds and still belongs to this environment.

    One that does not is forgotten without being stopped, so a failed command gets a second try.

    Raises:
        NotApplicable: its commands keep failing, but its servers run, and would stay in the set.
    """
    alone = previous.without(previous.nodes.keys() - {node.name})
    try:
        with suppress(CommandFailed):
            return bool(identity.require_own(alone))
        return bool(identity.require_own(alone))
    except CommandFailed as error:
        if _has_running_server(previous, node):
            raise NotApplicable(
                f"{_label(node)}, and its servers run, but cannot be stopped ({error})",
                fix=f"nothing was changed: repair it or switch it off, and repeat `{CMD} up`",
            ) from None
        return False
    except RedisHaError:
        return False


def _has_running_server(previous: Environment, node: Node) -> bool:
    """Return True if a Redis or a Sentinel of a machine accepts this environment's login."""
    with suppress(WrongPassword, SeveralFailed):
        environment = previous.accepting_expired()
        snapshot = query.read_snapshot(environment, {node.name}, requires_password=False)
        return any(spare.answers(snapshot, server) for server in Stop(node).servers)
    return False


def _needs_leaving_nodes(
    environment: Environment, snapshot: Snapshot, leaving: Collection[str]
) -> bool:
    """Return True if leaving machines must keep running until the new ones are in sync.

    This applies only to existing machines. Other providers forget the login of a removed node when
    they start the new one.
    """
    in_sync = {
        node.name for node in snapshot.nodes if node.is_in_sync or node.name == snapshot.master
    }
    replicas = max(1, environment.topology.redis.min_replicas_to_write)
    is_existing = isinstance(environment.provider, ExistingMachines)
    return is_existing and not spare.are_enough(in_sync, leaving, replicas)


def _require_new_names(environment: Environment, needed: Sequence[Node]) -> None:
    """Refuse to reuse the name of a node that still runs: its Sentinel's ID is derived from it."""
    if names := ", ".join(node.name for node in needed if node.name in environment.nodes):
        raise NotApplicable(
            f"{names} has to run until its replacement is in sync; nothing was changed",
            fix="give the new machine another name",
        )


def _label(node: Node) -> str:
    return f"{node.name} at {node.address} has left the inventory"


def _rejoin_advice(environment: Environment, node: Node) -> str:
    """Return advice on keeping out a machine that may come back with valid passwords."""
    allowed = environment.topology.table(Access).allow_from
    if allowed and not any(ip_address(node.address) in network for network in allowed):
        return "the firewall keeps it out"
    return f"if it may come back, lock it out with `{CMD} secrets.rotate`"


def _stop(nodes: Sequence[Node], log: Log) -> None:
    for node in nodes:
        log(f"{_label(node)}: this set's services stop and stay down; its data remain")
    machines.stop_services(nodes, log)
    for node in nodes:
        neighbours.deregister(node)
        node.close()


def _drop_links(environment: Environment, snapshot: Snapshot, addresses: Collection[str]) -> None:
    """Disconnect removed replicas, or Sentinel would see them listed until `repl-timeout`."""
    for master in snapshot.masters:
        with redis_client(environment, environment.node(master.name)) as client:
            for link in client.client_list(_type="replica"):
                if _host(link["addr"]) in addresses:
                    send(client, "CLIENT", "KILL", "ID", link["id"])


def _host(address: str) -> str:
    return address.rpartition(":")[0].strip("[]")
