"""Restore all data to a point in time. A node builds them from its history."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from redis_ha.backup import history, restore, source, transfer, trial
from redis_ha.backup.history import Chain, shown
from redis_ha.backup.history_files import BASE, COMMANDS, MANIFEST
from redis_ha.backup.plan import Done, Plan, count_keys
from redis_ha.backup.trial import Counts
from redis_ha.cluster.reading import query
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.provision.cold_start import ColdStart
from redis_ha.provision.scripts import OnStep


@contextmanager
def planned(environment: Environment, at_s: float, log: Log) -> Iterator[Plan]:
    """Build the data as of a point in time. They do not leave the nodes.

    Raises:
        RedisHaError: the time is outside the history or uncertain, or the data do not fit.
    """
    start = ColdStart.checked(environment, log)
    environment = start.run.environment
    name, description = environment.topology.name, f"the data of {shown(at_s)}"
    chain = _best(environment, fitting(history.read(environment), at_s))
    node = environment.node(chain.node)

    def apply(on_step: OnStep, log: Log) -> Done:
        reporting = start.reporting_to(on_step, log)
        load = restore.loader(reporting.run, node, manifest=MANIFEST)
        return Done(f"{name} has {description}", restore.replace_data(reporting, node, load))

    with restore.upload_folder(node) as folder:
        keys = _build(environment, node, (chain.name, at_s, folder), log)
        steps = restore.replacing_steps(start, node.name, description)
        question = f"this replaces all data of {name}"
        yield Plan(question, steps, apply, count_keys(environment, node), keys, chain.warnings)


def fitting(chains: Sequence[Chain], at_s: float) -> list[Chain]:
    """Return the chains that cover a point in time.

    Raises:
        RedisHaError: there is none, or the time is uncertain.
    """
    if period := history.period_of(at_s, history.uncertain(chains)):
        raise RedisHaError(
            history.doubt(period),
            fix=f"choose a time outside this period, or undo a deletion from `{CMD} history`",
        )
    if not (found := [chain for chain in chains if chain.since_s <= at_s <= chain.end_s]):
        raise RedisHaError(f"no node has the data of {shown(at_s)}: {history.reach(chains)}")
    return found


def _best(environment: Environment, chains: Sequence[Chain]) -> Chain:
    """Return the chain to build from. Its node becomes master."""
    master = query.read_snapshot(environment).master

    def rank(chain: Chain) -> tuple[bool, bool, bool, bool, float]:
        is_eligible = bool(environment.node(chain.node).spec.priority)
        is_master = chain.node == master
        return chain.is_current, not chain.damage, is_master, is_eligible, chain.until_s

    return max(chains, key=rank)


def _build(
    environment: Environment, node: Node, until: tuple[str, float, str], log: Log
) -> Counts | None:
    """Write the data to a folder, and return the keys that a temporary server loads from it."""
    size = int(history.run_on(environment, node, until=until))
    for server in environment.redis_nodes:
        transfer.require_room(server, size)
    files = [f"{until[-1]}/{name}" for name in (BASE, COMMANDS)]
    loaded = trial.load_on(node, files, environment.topology.redis.databases, MANIFEST, saves=True)
    source.judge(environment, node, loaded, log)
    return loaded.keys
