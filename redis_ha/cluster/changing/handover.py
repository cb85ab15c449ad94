"""The guards' hand-over from outside: ask for one, or keep a master from starting one."""

import json
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress

from redis_ha.cluster.reading import logs
from redis_ha.cluster.reading.client import redis_client
from redis_ha.concurrency import for_each
from redis_ha.errors import CommandFailed, NotApplicable, RedisHaError, Unwritable
from redis_ha.guard.disk import STAY
from redis_ha.guard.handover import HandoverResult
from redis_ha.nodes import Node, write_file
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.handover_switch import is_configured
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.roles import guard
from redis_ha.version import Version
from redis_ha.wait import now_s

DRILLED = {
    "Redis": ((7, 0, 15), (7, 2, 11), (7, 4, 7), (8, 0, 2), (8, 6, 2), (8, 8, 0)),
    "Valkey": ((8, 1, 1), (9, 0, 3), (9, 1, 2)),
}
"""The newest release of each series that has passed the drills of the hand-over. A later patch may
restrict the messages that it sends to Sentinel. The guard tries it on all versions."""
LOG_LINES = 200
STAY_FILE = f"{guard.STATE}/{STAY}"


class Aborted(NotApplicable):
    """The guard gave up after it had paused the writes, at `at_s` by this machine's clock."""

    def __init__(self, reason: str, at_s: float) -> None:
        super().__init__(reason)
        self.at_s = at_s


def is_drilled(version: Version) -> bool:
    """Return True if the hand-over has been tested with this version of Redis or Valkey."""
    product, series = version.series
    return any(
        newest[:2] == series and version.numbers[:3] <= newest
        for newest in DRILLED.get(product, ())
    )


def request(master: Node, successor: str) -> HandoverResult:
    """Have a master's guard hand its role over to the replica with this address.

    Raises:
        NotApplicable: the guard leaves that to Sentinel.
        RedisHaError: its program cannot be run.
    """
    _require_installed(master)
    program = master.layout.as_redis if master.is_machine else guard.LOCAL_PYTHON
    files = map(master.path, (guard.PROGRAM, master.processes.named(guard.NAME).config))
    reply = json.loads(master.run(*program, *files, "hand-over", successor, sudo=True).stdout)
    if "paused_s" in reply:
        raise Aborted(reply["declined"], now_s() - reply["paused_s"])
    if "declined" in reply:
        raise NotApplicable(reply["declined"])
    return HandoverResult(**reply)


def _require_installed(node: Node) -> None:
    """Check that the node has the hand-over: the inventory may be ahead of it."""
    paths = (node.processes.named(guard.NAME).config, guard.PROGRAM, f"{guard.PACKAGE}/handover.py")
    texts = node.read(*map(node.path, paths))
    if not all(texts.values()) or not is_configured(texts[node.path(paths[0])]):
        raise NotApplicable(f"{node.name} does not have the hand-over yet; run `{CMD} provision`")


def declines(environment: Environment, node: Node) -> dict[str, str]:
    """Return why a node's guard recently left failovers to the Sentinels, by time."""
    source = logs.LogSource(node, node.processes.named(guard.NAME))
    try:
        lines = logs.merge_logs([source], LOG_LINES)
    except RedisHaError:  # the node is down
        return {}
    events = logs.read_events(environment, lines)
    return {
        event.at: event.detail.partition(": ")[2]
        for event in events
        if event.event == "guard-leaves"
    }


def keep_roles(environment: Environment, nodes: Iterable[Node], log: Log) -> None:
    """Turn the hand-over off for the nodes' current Redis processes, before all servers stop."""

    def keep(node: Node) -> None:
        try:
            _keep_role(environment, node)
        except (CommandFailed, Unwritable) as error:
            log(f"warning: {error.diagnosis.statement}; its guard may hand over during the stop")
        except RedisHaError:
            pass  # without its Redis, a guard hands nothing over

    if environment.topology.sentinel.handover:
        for_each([node for node in nodes if node in environment.redis_nodes], keep)


@contextmanager
def turned_off(environment: Environment, node: Node) -> Iterator[None]:
    """Leave failovers of a node's current Redis process to Sentinel during the block."""
    if environment.topology.sentinel.handover:
        _keep_role(environment, node)
    try:
        yield
    finally:
        with suppress(RedisHaError):  # the guard ignores an old file
            node.run("rm", "-f", node.path(STAY_FILE), sudo=True)


def _keep_role(environment: Environment, node: Node) -> None:
    with redis_client(environment, node) as client:
        run_id = str(client.info("server")["run_id"])
    write_file(node, STAY_FILE, run_id, "644")
