"""Protect the data of a Redis that does not run on its data disk. A restart would not load them."""

from dataclasses import replace
from pathlib import PurePosixPath

from redis_ha.cluster.judging.data_disks import DiskFault, find_fault
from redis_ha.cluster.reading import query
from redis_ha.concurrency import for_reachable
from redis_ha.errors import CheckFailed
from redis_ha.nodes import TRANSFER_S, Node, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log
from redis_ha.roles.redis import NAME as REDIS

KEEP_SCRIPT = "provision/redis/keep-data.sh"


def prepare_stop(environment: Environment, nodes: list[Node], log: Log, *, restarts: bool) -> None:
    """Let such a Redis stop only as the replica of a master, and keep the files on its disk.

    Args:
        restarts: the servers are meant to start again.

    Raises:
        CheckFailed: one has to keep running.
    """
    results = for_reachable(nodes, find_fault)
    faults = [
        fault for node in nodes if (fault := results.get(node.name)) and node.units.is_active(REDIS)
    ]
    if not faults:
        return
    snapshot = query.read_snapshot(environment, requires_password=False)
    # A hung server can report no link, but the master has all writes that it has confirmed.
    unlinked = {state.name for state in snapshot.nodes if state.link != "up" and not state.is_down}
    for fault in faults:
        is_safe = snapshot.master is not None and fault.node not in unlinked
        if not is_safe or (restarts and not fault.is_mounted):
            raise _refusal(fault, "Redis was left running")
    if restarts:
        for fault in faults:
            _clear_disk(environment, environment.node(fault.node), log)


def _clear_disk(environment: Environment, node: Node, log: Log) -> None:
    """Set aside the files that the mount shows: the full sync would replace them."""
    settings, layout = environment.topology.redis, node.layout
    name = (settings.dump or settings.aof_names[0]).strip("\"'")
    node.run("mkdir", "-p", layout.data, sudo=True)  # a new disk is empty, and belongs to root
    node.run("chown", layout.owner, layout.data, sudo=True)
    with uploaded(node, KEEP_SCRIPT) as script:
        saved = script.run("--name", name, "--without-room", "fail", timeout_s=TRANSFER_S).stdout
    log(f"{node.name}: Redis moves to its disk; its present files stay below the mount")
    if saved:
        log(f"{node.name}: {saved.strip()}")


def require_state_disk(environment: Environment) -> None:
    """Refuse to provision a named set if a missing disk also holds the state of its guard.

    systemd would mount that disk when the guard starts, over the files of a running Redis.

    Raises:
        CheckFailed: such a disk is missing.
    """
    layout = environment.topology.layout
    nodes = environment.redis_nodes if layout.instance else ()
    for fault in filter(None, for_reachable(nodes, find_fault).values()):
        if PurePosixPath(layout.state).is_relative_to(fault.path):
            raise _refusal(fault, "no server was changed")


def _refusal(fault: DiskFault, outcome: str) -> CheckFailed:
    return CheckFailed(replace(fault.diagnosis, problem=f"{fault.diagnosis.problem}; {outcome}"))
