"""Read the last applied inventory, and handle a renamed inventory or a new master name.

The Sentinels get a new master name without a restart. During a rolling restart they would monitor
different names, and have no quorum. So all of them learn the new name before any of them forgets
the old one.
"""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

import redis

from redis_ha import state
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import own_master
from redis_ha.cluster.reading.client import send, sentinel_connection
from redis_ha.cluster.state import SentinelState, Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import ConfirmationNeeded, NotApplicable, RedisHaError
from redis_ha.guard.connection import pairs
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision import records
from redis_ha.provision.files import NodeFile, own_servers
from redis_ha.provision.live_settings import SCRIPTS, LiveFiles, preview
from redis_ha.provision.plan import Confirm
from redis_ha.provision.scripts import ScriptRun, skipped_in_check

RENAME_STEP = "master name"


def last_applied(environment: Environment) -> Inventory | None:
    """Return the inventory that was applied last, or None if no reachable node has one."""
    return records.read(environment).applied.restored(environment.topology)


def confirm_new_environment(environment: Environment, confirm: Confirm) -> None:
    """Ask for confirmation if an apparently new inventory may only have been renamed.

    Raises:
        ConfirmationNeeded: it was not confirmed.
    """
    file = environment.topology.path
    if state.last_used(environment.topology.name) or not (old := state.abandoned(file)):
        return
    names = ", ".join(path.name for path in old)
    impact = (
        f"{names} no longer exists, but its nodes do: if {file.name} is the same inventory, "
        "give it the old name, or it will get new nodes without data"
    )
    if not confirm(impact):
        raise ConfirmationNeeded(f"{impact}; confirm with `--yes`")


@dataclass(frozen=True)
class RenamedMaster:
    """A Sentinel that monitors the environment's master under an old name.

    Args:
        file: the Sentinel's configuration file.
        old: the names under which it monitors a Redis of this environment.
        address: the master's address and port according to this Sentinel.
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
    """Make every Sentinel monitor the master under the name in the inventory.

    Returns:
        The snapshot and the files after the change; with `--check`, the files as they would be.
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
    for_each(renamed, lambda sentinel: _send_commands(run, sentinel, sentinel.additions))
    for_each(renamed, lambda sentinel: _send_commands(run, sentinel, sentinel.removals))
    for sentinel in renamed:
        run.step(sentinel.node, RENAME_STEP, lambda: None)
    if renamed and not run.is_check:
        snapshot = wait.wait_for(run.environment, partial(_have_discovered_servers, renamed))
    rewritten = {(sentinel.node.name, sentinel.file.path) for sentinel in renamed}
    return snapshot, preview(run, files, rewritten, master, deleting=())


def _have_discovered_servers(renamed: Sequence[RenamedMaster], snapshot: Snapshot) -> bool:
    """Return True once the renamed Sentinels are connected to each other and to the replicas.

    The set may not be healthy yet: a new node, or a Sentinel with a new port, starts later.
    """
    sentinels = {(sentinel.node.name, sentinel.port) for sentinel in renamed}
    replicas = {(node.name, node.port) for node in snapshot.replicas if node.link == "up"}

    def has_discovered(sentinel: SentinelState) -> bool:
        entries = *sentinel.replicas_seen, *sentinel.peers_seen
        connected = {(entry.node, entry.port) for entry in entries if entry.is_usable}
        return sentinels | replicas <= {(sentinel.node, sentinel.port), *connected}

    return all(
        has_discovered(sentinel)
        for sentinel in snapshot.sentinels
        if (sentinel.node, sentinel.port) in sentinels
    )


def _old_names(
    run: ScriptRun, sentinel: SentinelState, files: Sequence[NodeFile]
) -> RenamedMaster | None:
    """Return the Sentinel with its old names for the master, or None if it has none."""
    node, port = run.environment.nodes[sentinel.node], sentinel.port
    file = next((file for file in files if file.is_config_of(port)), None)
    try:
        with sentinel_connection(run.environment, node, port) as client:
            masters = [pairs(entry) for entry in send(client, "SENTINEL", "MASTERS")]
    except RedisHaError:  # it is not running, and will read the new name from its file
        return None
    own = own_servers(run.environment, node)
    addresses = {master["name"]: (master["ip"], master["port"]) for master in masters}
    if file is None or own.name in addresses:
        return None
    found = own_master.identify(own, {name: [address] for name, address in addresses.items()})
    if found.doubt:
        raise _uncertain(node.name, file, found.doubt)
    if not (old := found.former_names):
        return None
    return RenamedMaster(node, port, file, old, own.name, addresses[old[0]])


def require_known_master(files: LiveFiles) -> None:
    """Check that our master can be identified among the masters of each Sentinel.

    Raises:
        NotApplicable: it is ambiguous.
    """
    for name in sorted(files):
        for file in files[name]:
            if file.doubt:
                raise _uncertain(name, file, file.doubt)


def _uncertain(node: str, file: NodeFile, doubt: str) -> NotApplicable:
    return NotApplicable(
        f"cannot tell which master in {file.path} belongs to this set: {doubt}",
        node=node,
        fix="keep the old `sentinel.master_name` or choose an unused one, and change `redis.port` "
        "in a separate step; or remove the entry that is out of date (SENTINEL REMOVE)",
    )


@skipped_in_check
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
