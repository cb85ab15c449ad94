"""Find out why a server has not answered, by asking its node."""

from enum import StrEnum

from redis_ha.cluster.reading.client import Server
from redis_ha.cluster.reading.patience import is_stopped
from redis_ha.errors import Unreachable
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD, PROJECT

SCRIPT = "provision/redis/ping.sh"
SCRIPT_S = 60
REPLY_S, QUICK_REPLY_S = 2, 0.3
"""The time for a reply on a server's own node: before a decision, and for a message."""
RESTARTS_HUNG = f"`{CMD} restart --rolling` restarts hung servers first"


class Liveness(StrEnum):
    """The state of a server that has not answered. The values follow its name in messages."""

    STOPPED = "is stopped"
    UNREACHABLE = "is on an unreachable machine"
    HUNG = "is hung"
    MISCONFIGURED = "does not listen as the inventory specifies"
    SLOW = "is too slow to answer"
    CUT_OFF = "answers on its own node, but not to this machine"


def examine(environment: Environment, server: Server) -> Liveness:
    """Return the state of a server. Only its service manager can say that it is stopped.

    Raises:
        CommandFailed: its node cannot ask it.
    """
    try:
        if is_stopped(server.node, server.port):
            return Liveness.STOPPED
        reaction = _ping_from_own_node(server, REPLY_S)
    except Unreachable:
        return Liveness.UNREACHABLE
    if reaction == "silent":
        return Liveness.HUNG if server.is_overdue else Liveness.SLOW
    tls = environment.tls
    if reaction == "refused" or not (tls.is_changing or tls.is_used == (reaction == "tls")):
        return Liveness.MISCONFIGURED
    return Liveness.CUT_OFF


def is_silent(server: Server) -> bool:
    """Return True if a server that has long been silent does not react on its own node either."""
    return _ping_from_own_node(server, QUICK_REPLY_S) == "silent"


def _ping_from_own_node(server: Server, timeout_s: float) -> str:
    """Run the script from standard input, which also works if the node's disk is full."""
    node, script = server.node, (PROJECT / SCRIPT).read_text(encoding="utf-8")
    arguments = node.address, str(server.port), str(timeout_s)
    result = node.feed(script, "bash", "-s", *arguments, timeout_s=SCRIPT_S)
    return result.checked(node.name).stdout.strip()
