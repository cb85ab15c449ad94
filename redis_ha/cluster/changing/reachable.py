"""The reachable part of an environment, for commands that do not need every node."""

from redis_ha.cluster.changing import switchover, wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.patience import patient
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import CheckFailed
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Log


def without_dead_nodes(environment: Environment, log: Log) -> Environment:
    """Return the environment without the nodes that do not run, and log their names.

    Raises:
        RedisHaError: no node with a Redis runs, or the servers belong to another state folder.
    """
    dead = environment.nodes.keys() - environment.provider.running()
    if dead >= {node.name for node in environment.redis_nodes}:
        environment.require_up()
    reachable = _without(environment, dead, log)
    reachable.require_own()
    return reachable


def without_application_servers(environment: Environment, log: Log) -> Environment:
    """Return the environment without the existing machines that do not answer, and log their names.

    If one of them has a Redis or a Sentinel, none is left out.
    """
    if not isinstance(environment.provider, ExistingMachines):
        return environment
    dead = environment.nodes.keys() - environment.provider.running()
    has_servers = any(environment.nodes[name].servers for name in dead)
    return environment if has_servers else _without(environment, dead, log)


def switch_over(reachable: Environment, to: str | None, log: Log) -> switchover.Switchover:
    """Make another node master, leaving out the nodes with a server that does not answer.

    Raises:
        CheckFailed: the master or the node `to` does not answer, or a failover came first.
    """
    snapshot = _wait_for_both(reachable, to)
    master = snapshot.named_master()
    dead = {*reachable.dead, *(server.name for server in snapshot.nodes if server.is_down)}
    if master and master in dead:
        fix = f"the Sentinels will replace it; `{CMD} status` shows their progress"
        raise CheckFailed("is master and does not answer", server=master, fix=fix)
    if to and to in dead:
        raise CheckFailed("does not answer, and cannot be made master", server=to)
    silent = {
        sentinel.node for sentinel in snapshot.sentinels if sentinel.error and not sentinel.refusal
    }
    if others := (dead | silent) - {*reachable.dead, master, to}:
        return switchover.switch_over(_without(reachable, others, log), to, log=log)
    return switchover.switch_over(reachable, to, snapshot=snapshot, log=log)


def _wait_for_both(reachable: Environment, to: str | None) -> Snapshot:
    """Return the state of the set. Wait first if the master or all its successors are silent."""
    snapshot = query.read_snapshot(reachable)
    master = snapshot.named_master()
    answering = {server.name for server in snapshot.nodes if not server.is_down}
    if master in answering and (to in answering if to else len(answering) > 1):
        return snapshot
    with patient():
        snapshot = wait.snapshot_after_stall(reachable)
    if master:
        wait.require_master(snapshot, master)
    return snapshot


def _without(environment: Environment, names: set[str], log: Log) -> Environment:
    for name in sorted(names):
        log(f"{name} does not answer; continuing without it")
    return environment.without(names)
