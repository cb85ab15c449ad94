"""Inventory changes that need more than new files.

These are removed nodes, and another name of the master.

The Sentinels get a new master name without a restart. If they restarted one after the other, they
would watch different names meanwhile, without a quorum. So all of them learn the new name before
the first one forgets the old one.
"""

import shlex
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Address

import redis

from redis_ha import providers, state
from redis_ha.cluster import living, query, wait
from redis_ha.cluster.client import send, sentinel_connection
from redis_ha.cluster.health import all_servers_up
from redis_ha.cluster.sentinel import pairs
from redis_ha.cluster.state import SentinelState, Snapshot
from redis_ha.concurrency import for_each, run_each
from redis_ha.errors import ConfirmationNeeded, NotApplicable, RedisHaError
from redis_ha.inventory import Inventory, NodeSpec
from redis_ha.inventory.load import applied_text, restore_inventory
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log, NodeLister
from redis_ha.provision.files import NodeFile
from redis_ha.provision.live_settings import SCRIPTS, LiveFiles, preview
from redis_ha.provision.plan import Confirm
from redis_ha.provision.scripts import ScriptRun

APPLIED_ON_NODE = "/var/lib/redis-ha/inventory.json"
RENAME_STEP = "master name"


def save_applied(environment: Environment) -> None:
    """Save the applied inventory on the nodes, if it has changed."""
    text, file = applied_text(environment.topology), environment.folder / state.APPLIED
    if file.exists() and file.read_text(encoding="utf-8") == text:
        return

    def save(node: Node) -> None:
        with node.upload({"inventory.json": text.encode()}) as folder:
            options = ("-D", "-m", "600")
            source, target = f"{folder}/inventory.json", node.path(APPLIED_ON_NODE)
            node.run("install", *options, source, target, sudo=True)

    for_each(environment.redis_nodes, save)
    state.write_private(file, text)


def last_applied(environment: Environment) -> Inventory | None:
    """Return the inventory that was applied last, None if no reachable node has one.

    A machine that returns to the inventory has an old one. So the most frequent one counts, and
    then the one of this state folder.
    """
    results = run_each(environment.redis_nodes, _read_applied).values()
    texts = [result for result in results if isinstance(result, str)]
    file = environment.folder / state.APPLIED
    own = file.read_text(encoding="utf-8") if file.exists() else None
    for text in sorted(texts, key=lambda text: (texts.count(text), text == own), reverse=True):
        if inventory := restore_inventory(environment.topology, text):
            return inventory
    return None


def _read_applied(node: Node) -> str | None:
    path = node.path(APPLIED_ON_NODE)
    try:
        return node.read(path)[path]
    except OSError as error:
        raise RedisHaError(f"{path}: {error.strerror}", node=node.name) from None


def confirm_new_environment(environment: Environment, confirm: Confirm) -> None:
    """Ask for confirmation if a new environment may be that of a renamed inventory.

    Raises:
        ConfirmationNeeded: it was not confirmed.
    """
    file = environment.topology.path
    if state.last_used(environment.topology.name) or not (old := state.abandoned(file)):
        return
    names = ", ".join(path.name for path in old)
    impact = (
        f"{names} does not exist any more, but its nodes do: if {file.name} is the same inventory, "
        "give it the old name, or else it gets new nodes without data"
    )
    if not confirm(impact):
        raise ConfirmationNeeded(f"{impact}; confirm with `--yes`")


def hand_over_master(environment: Environment, log: Log) -> None:
    """Make another node master if the current master is no longer in the inventory.

    Raises:
        ProviderError: the change would lose data; nothing was changed.
        NotApplicable: no remaining node can become master; nothing was changed.
    """
    removed = {node.name for node in providers.change_of(environment.provider).leaving}
    if not removed:
        return
    previous = previous_environment(environment)
    try:
        move_master(previous, query.read_snapshot(previous), removed, log)
    finally:
        for node in previous.nodes.values():
            node.close()


def move_master(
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


def previous_environment(environment: Environment) -> Environment:
    """Return the environment with the existing nodes and the configuration applied last."""
    topology = last_applied(environment) or environment.topology
    specs = replace(topology, nodes=tuple(_existing_nodes(environment, topology)))
    return environment.with_inventory(specs)


def _existing_nodes(environment: Environment, topology: Inventory) -> Iterator[NodeSpec]:
    """Yield the nodes that the provider has created; an unknown one is taken for a Redis node."""
    if not isinstance(environment.provider, NodeLister):
        return
    specs = {spec.host: spec for spec in (*environment.topology.nodes, *topology.nodes)}
    first = environment.provider.hosts()[0]
    for node in environment.provider.existing_nodes():
        offset = int(IPv4Address(node.address)) - int(IPv4Address(first.address))
        host = first.spec.host + offset
        spec = specs.get(host, NodeSpec(name=node.name, host=host, roles=("redis",)))
        yield replace(spec, name=node.name)


@dataclass(frozen=True)
class RenamedMaster:
    """A Sentinel that watches the environment's master by an old name.

    Args:
        file: the Sentinel's configuration file.
        old: the names by which it watches a Redis of this environment.
        address: address and port of the master in this Sentinel.
    """

    node: Node
    port: int
    file: NodeFile
    old: tuple[str, ...]
    new: str
    address: tuple[str, str]

    @property
    def name(self) -> str:
        return f"{self.node.name}:{self.port}"

    def __str__(self) -> str:
        old = ", ".join(self.old)
        return f"Sentinel {self.name}: master renamed from {old} to {self.new}; nothing restarts"

    @property
    def additions(self) -> Iterator[tuple[str, ...]]:
        """Yield the commands that add the new name with its settings."""
        lines = [shlex.split(line, comments=True) for line in self.file.text.splitlines()]
        settings = [line for line in lines if line[:1] == ["sentinel"] and line[2:3] == [self.new]]
        for _, setting, _, *values in sorted(settings, key=lambda words: words[1] != "monitor"):
            if setting == "monitor":
                yield "MONITOR", self.new, *self.address, values[-1]
            elif setting not in SCRIPTS:  # these come with its file
                yield "SET", self.new, setting, *values

    @property
    def removals(self) -> Iterator[tuple[str, ...]]:
        """Yield the commands that remove the old names."""
        yield from (("REMOVE", name) for name in self.old)
        yield ("FLUSHCONFIG",)


def rename_master(
    run: ScriptRun, snapshot: Snapshot, files: LiveFiles, master: str
) -> tuple[Snapshot, LiveFiles]:
    """Let every Sentinel watch the master by its name in the inventory.

    Returns:
        The state of the cluster, and the files after the change; with `--check` the files as they
        would be.
    """
    # A Sentinel that does not know the new name answers with an error.
    names = {node.name for node in run.nodes}
    unsure = [
        sentinel
        for sentinel in snapshot.sentinels
        if sentinel.error and not sentinel.refusal and sentinel.node in names
    ]
    results = for_each(
        unsure, lambda sentinel: _old_names(run, sentinel, files[sentinel.node])
    ).values()
    renamed = [result for result in results if result]
    for sentinel in renamed:
        run.log(str(sentinel))
    if not run.is_check:
        for_each(renamed, lambda sentinel: _send_commands(run, sentinel, sentinel.additions))
        for_each(renamed, lambda sentinel: _send_commands(run, sentinel, sentinel.removals))
    for sentinel in renamed:
        run.step(sentinel.node, RENAME_STEP, lambda: None)
    if renamed and not run.is_check:
        snapshot = wait.wait_for(run.environment, all_servers_up)
    rewritten = {(sentinel.node.name, sentinel.file.path) for sentinel in renamed}
    return snapshot, preview(run, files, rewritten, master, deleting=())


def _old_names(
    run: ScriptRun, sentinel: SentinelState, files: Sequence[NodeFile]
) -> RenamedMaster | None:
    """Return the Sentinel with the old names of the master, None if it has no old name."""
    node, port = run.environment.nodes[sentinel.node], sentinel.port
    file = next((file for file in files if file.is_config_of(port)), None)
    try:
        with sentinel_connection(run.environment, node, port) as client:
            masters = [pairs(entry) for entry in send(client, "SENTINEL", "MASTERS")]
    except RedisHaError:  # it is not running, and will read the new name from its file
        return None
    new = run.environment.topology.sentinel.master_name
    own = [master for master in masters if run.environment.node_at(master["ip"])]
    if not own or file is None or any(master["name"] == new for master in masters):
        return None
    old = tuple(master["name"] for master in own)
    return RenamedMaster(node, port, file, old, new, (own[0]["ip"], own[0]["port"]))


def _send_commands(
    run: ScriptRun, sentinel: RenamedMaster, commands: Iterable[tuple[str, ...]]
) -> None:
    with sentinel_connection(run.environment, sentinel.node, sentinel.port) as client:
        for command in commands:
            try:
                send(client, "SENTINEL", *command)
            except redis.ResponseError as error:
                reason = run.environment.secrets.masked(str(error))
                raise RedisHaError(
                    f"refuses SENTINEL {command[0]}: {reason}", server=f"Sentinel {sentinel.name}"
                ) from None
