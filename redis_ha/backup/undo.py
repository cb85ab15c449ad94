"""Restore data that a node builds from its history. They do not leave the nodes."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial

from redis_ha.backup import history, restore, source, trial
from redis_ha.backup.history import Chain, shown
from redis_ha.backup.history_files import BASE, COMMANDS
from redis_ha.backup.source import UNCHANGED
from redis_ha.backup.trial import Counts
from redis_ha.cluster import query
from redis_ha.cluster.client import redis_client
from redis_ha.cluster.state import RedisState, Snapshot
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.provision import data, plan
from redis_ha.provision.capacity import databases_in_use
from redis_ha.provision.scripts import OnStep, ScriptRun
from redis_ha.text import printable
from redis_ha.wait import poll

MANIFEST = f"file {BASE} seq 1 type b\nfile {COMMANDS} seq 1 type i\n"
CATCH_UP_S = 30.0
BUSY = ("aof_buffer_length", "aof_rewrite_in_progress", "aof_rewrite_scheduled", "loading")
"""With one of these fields of INFO, the append-only files may lack writes."""


@dataclass(frozen=True)
class Undo:
    """The data to build.

    Args:
        action, words: what `history_files` does with the chain.
        description: ends the phrase "the data".
    """

    chain: Chain
    action: str
    words: tuple[str, ...]
    description: str


def until(environment: Environment, at_s: float) -> Undo:
    """Find the data of a time.

    Raises:
        RedisHaError: the time is outside the history.
    """
    chains = history.read(environment)
    if not (fitting := [chain for chain in chains if chain.since_s <= at_s <= chain.end_s]):
        raise RedisHaError(f"no node has the data of {shown(at_s)}: {history.reach(chains)}")
    return Undo(_best(environment, fitting), "until", (str(at_s),), f"of {shown(at_s)}")


def without(environment: Environment, ids: Sequence[str]) -> Undo:
    """Find the present data as they would be without some deletions.

    Raises:
        RedisHaError: an id is unknown, or no node has all writes since then.
    """
    chains, wanted = history.read(environment, lists=True), {*ids}
    found = [deletion for deletion in history.deletions(chains) if deletion.id in wanted]
    if unknown := wanted - {deletion.id for deletion in found}:
        raise RedisHaError(
            f"the history has no `{printable(min(unknown))}`", fix=f"`{CMD} history` lists the ids"
        )
    current = (chain for chain in chains if chain.is_current)
    if not (fitting := [one for one in current if wanted <= {each.id for each in one.deletions}]):
        raise RedisHaError(
            f"no node has all writes since the {found[0]}: each has got other data since then",
            fix=f"`{CMD} restore --until '{shown(found[0].at_s)}'` drops the later writes",
        )
    chain = _best(environment, fitting)
    first = min(deletion.file for deletion in chain.deletions if deletion.id in wanted)
    description = f"without the {' and the '.join(map(str, found))}"
    return Undo(chain, "without", (first, *sorted(wanted)), description)


def _best(environment: Environment, chains: Sequence[Chain]) -> Chain:
    """Return the chain to build from. Its node becomes master."""
    master = query.read_snapshot(environment).master

    def rank(chain: Chain) -> tuple[bool, bool, bool, float]:
        is_eligible = bool(environment.node(chain.node).spec.priority)
        return chain.is_current, chain.node == master, is_eligible, chain.until_s

    return max(chains, key=rank)


def planned_steps(undo: Undo) -> list[str]:
    """Return what `apply` will do, one sentence for each step."""
    return [
        "refuse all writes",
        f"build the data {undo.description} on {undo.chain.node}",
        *restore.replacing_steps(undo.chain.node, "these data"),
    ]


def preview(environment: Environment, undo: Undo, log: Log) -> tuple[Counts, Counts | None]:
    """Return the keys now and afterwards; the latter are None if no server can load them."""
    node = environment.node(undo.chain.node)
    try:
        after = _build(environment, undo, log)
    finally:
        restore.delete_upload(node)
    with redis_client(environment, node) as client:
        return databases_in_use(client.info("keyspace")), after


def apply(environment: Environment, undo: Undo, on_step: OnStep, log: Log) -> Snapshot:
    """Refuse writes, build the data, and start all nodes with them. It fails as `restore` does."""
    node = environment.node(undo.chain.node)
    run = ScriptRun(environment, plan.required_roles(), on_step, log, data_from=node.name)
    with ExitStack() as stack:
        for server in environment.redis_nodes:  # a failover may make any of them master
            stack.enter_context(restore.refusing_writes(environment, server))
        stack.callback(restore.delete_upload, node)
        with _at_the_end(environment, undo):
            _build(environment, undo, log)
        load = partial(data.load_append_only, run, node, restore.FOLDER, MANIFEST)
        return restore.replace_data(run, node, load)


def _build(environment: Environment, undo: Undo, log: Log) -> Counts | None:
    """Write the data to the node's folder for uploads, and load them into a temporary server."""
    node = environment.node(undo.chain.node)
    folder = restore.new_upload(node)
    chain = f"{history.folder_on(node)}/{undo.chain.name}"
    size = int(history.run_on(node, undo.action, chain, folder, *undo.words))
    for server in environment.redis_nodes:
        restore.require_room(server, size)
    files = [f"{folder}/{name}" for name in (BASE, COMMANDS)]
    loaded = trial.load_on(node, files, environment.topology.redis.databases, MANIFEST)
    source.judge(environment, node, loaded, log)
    return None if loaded.obstacle else loaded.counts


@contextmanager
def _at_the_end(environment: Environment, undo: Undo) -> Iterator[None]:
    """Check that the chain has all confirmed writes, before the block and after it.

    Raises:
        CheckFailed: it may lack some.
    """
    if undo.action == "until":
        yield
        return
    node, before = environment.node(undo.chain.node), query.read_snapshot(environment)
    master = next((server for server in before.nodes if server.name == before.master), None)
    if not master or not restore.all_follow(before, environment.node(master.name)):
        raise CheckFailed(
            "not all servers follow one master, so one of them may have newer writes",
            fix=f"{UNCHANGED}: run `{CMD} up`, and repeat the command",
        )
    if not poll(partial(_has_all, environment, node, undo.chain, master), timeout_s=CATCH_UP_S):
        raise CheckFailed("its history lacks the last writes", node=node.name, fix=UNCHANGED)
    yield
    if _processes(query.read_snapshot(environment)) != _processes(before):
        raise CheckFailed(
            "a server has restarted or changed its role, and may have accepted writes",
            fix=f"{UNCHANGED}: repeat the command",
        )


def _has_all(environment: Environment, node: Node, chain: Chain, master: RedisState) -> bool:
    """Say whether a chain has the writes that a master had."""
    with redis_client(environment, node) as client:
        info = client.info()
    has_writes = (
        info["master_replid"] == master.info["master_replid"]
        and info["master_repl_offset"] >= master.info["master_repl_offset"]
    )
    if not has_writes or not info["aof_enabled"] or any(map(info.get, BUSY)):
        return False
    return any(c.name == chain.name and c.is_current for c in history.read_on(environment, node))


def _processes(snapshot: Snapshot) -> list[tuple[object, ...]]:
    return [
        (server.role, server.info.get("run_id"), server.settings.get(restore.MIN_REPLICAS))
        for server in snapshot.nodes
    ]
