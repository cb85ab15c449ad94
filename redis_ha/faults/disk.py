"""A full disk under a running Redis: it refuses every write (MISCONF).

A small file system is mounted over the folder of the append-only file, visible to Redis alone. A
rewrite makes Redis open its next file there; then the file system is filled. A Redis that refuses
writes does not reply to PING either, so that the Sentinels start a failover. If Redis exits, it
stays down until the fault heals.
"""

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from functools import partial

from redis_ha.cluster.changing import data_files
from redis_ha.cluster.reading.client import redis_client
from redis_ha.concurrency import for_each
from redis_ha.errors import ServerRefused, Unreachable
from redis_ha.faults.target import REDIS, Target, TargetNode
from redis_ha.nodes import Node, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.roles.adopted import is_adopted
from redis_ha.wait import wait_until

SCRIPT = "provision/faults/disk.sh"
IDLE = {"loading": 0, "aof_rewrite_in_progress": 0}
STARTED = {**IDLE, "aof_rewrite_scheduled": 0}
FLUSHED = {**IDLE, "aof_buffer_length": 0}
REWRITTEN = {**STARTED, "aof_last_bgrewrite_status": "ok"}
HEALTHY = {**REWRITTEN, "aof_last_write_status": "ok"}
REWRITE_S = 60
"""Time limit for loading the data, and for a rewrite."""
CHANGED = ":: disk changed"


def obstacle(target: Target) -> str | None:
    """Return why the disks cannot be filled."""
    if is_adopted(target.environment.topology):
        return (
            "it needs redis-ha's own systemd units and directories, but these servers are adopted"
        )
    if all(item.node.is_machine for item in target.nodes):
        return None
    return "local nodes share the disk of this machine; use containers (`--provider docker`)"


@contextmanager
def full(target: Target) -> Iterator[float]:
    """Fill the disk of Redis on the target."""
    environment = target.environment

    def prepare(item: TargetNode) -> None:
        item.node.units.hold(REDIS)
        _run(item.node, "mount")
        _rewrite(environment, item.node)

    def fill(item: TargetNode) -> float:
        with uploaded(item.node, SCRIPT) as script:
            return script.cause_fault("fill")

    undo = partial(for_each, target.nodes, lambda item: heal(environment, item.node))
    places = ((name, "") for name in target.names)
    with environment.journal.reverting(undo, "disk", *places):
        for_each(target.nodes, prepare)
        yield target.apply(fill)


def is_mounted(node: Node) -> bool:
    """Return True if the small file system is mounted."""
    return node.is_machine and _run(node, "look")


def heal(environment: Environment, node: Node) -> bool:
    """Restore the real disk of a Redis; return whether the small one was mounted.

    Raises:
        RedisHaError: a step failed; the other steps still ran.
    """
    changed = []
    with ExitStack() as steps:  # the last one first
        steps.callback(lambda: changed.append(_restore_disk(environment, node)))
        steps.callback(node.units.start, REDIS)
        steps.callback(_run, node, "empty")
    return any(changed)


def _restore_disk(environment: Environment, node: Node) -> bool:
    if node.units.is_active(REDIS) and is_mounted(node):
        _wait(environment, node, FLUSHED)  # pending writes go to the small disk
    if not _run(node, "unmount"):
        return False
    _rewrite(environment, node)
    _wait(environment, node, REWRITTEN)
    # If the rewrite after a full sync fails, Redis drops its pending writes but keeps their error.
    # Only a successful write would clear it, and Redis refuses all of them.
    if _persistence(environment, node).get("aof_last_write_status") == "err":
        node.units.restart(REDIS)
    _wait(environment, node, HEALTHY)
    return True


def _rewrite(environment: Environment, node: Node) -> None:
    """Make Redis rewrite its append-only file, in the folder that it sees now."""

    def start() -> bool:
        # After several failures a scheduled rewrite may wait for minutes; this one starts at once.
        _wait(environment, node, IDLE)
        # A former master closes all connections when it becomes a replica.
        with suppress(Unreachable), redis_client(environment, node) as client:
            data_files.start(client, data_files.REWRITE)
            return True
        return False

    wait_until(start, what=f"{node.name} accepts BGREWRITEAOF", timeout_s=REWRITE_S)
    _wait(environment, node, STARTED)


def _wait(environment: Environment, node: Node, expected: Mapping[str, object]) -> None:
    """Wait for these values of INFO persistence."""
    wait_until(
        lambda: _persistence(environment, node),
        accept=lambda info: expected.items() <= info.items(),
        show=lambda info: {key: info.get(key) for key in expected},
        what=f"{node.name} writes its append-only file",
        timeout_s=REWRITE_S,
    )


def _persistence(environment: Environment, node: Node) -> dict[str, object]:
    """Return INFO persistence; empty while Redis does not reply."""
    with suppress(Unreachable, ServerRefused), redis_client(environment, node) as client:
        return dict(client.info("persistence"))
    return {}


def _run(node: Node, command: str) -> bool:
    """Run one command of the script; return whether it changed anything."""
    with uploaded(node, SCRIPT) as script:
        return CHANGED in script.run(command).stdout
