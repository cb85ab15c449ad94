"""Template variables of the proxy's configuration (HAProxy)."""

from collections.abc import Mapping
from dataclasses import replace
from math import ceil

from redis_ha.cluster.judging.guards import FULL_PROXY
from redis_ha.errors import CommandFailed, NotStarted, RedisHaError
from redis_ha.guard import drain
from redis_ha.guard.drain import TICK_MS
from redis_ha.guard.timing import Timing, fenced_lag_s
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.role import CONFIG, FORMER_CONFIG, NAME, Proxy
from redis_ha.providers import ExistingMachines
from redis_ha.provision import hooks
from redis_ha.tool import locate
from redis_ha.wait import wait_until

CHECK_MS, TLS_CHECK_MS = 100, 400
"""The interval at which the proxy asks each server. With TLS each check needs a handshake."""
MASTER_MS, TLS_MASTER_MS = 50, 1000
"""The same for the master. After a switchover, new connections get `READONLY` until its next check.
HAProxy also uses this interval as the connect timeout of a check. With TLS it has to be long,
because a busy master completes a handshake slowly."""
SLOW_CHECK_MS, TLS_SLOW_CHECK_MS = 250, 1000
"""The interval and the connect timeout of each server's second check."""
CHOICE_MS = 50
"""The interval at which the proxy decides from the last replies. After a failover it takes the
clients from the old master, and then gives them to the new one."""
RETRY_MS = 50
"""The interval at which a connection that waits for a master retries."""
LATE_MS = 200
"""New connections wait while the master's reply is overdue by more than this. If it hangs, they
are then not closed with the others."""
LISTENER_CHECKS = (70, 110)
"""The lifetimes of the two subscriptions to a guard's messages, in check intervals. Renewing
them replaces a dead connection, and takes one interval."""
CONNECT_MS, TLS_CONNECT_MS = 500, 15_000
"""The connect timeout. Without TLS, a connection to a lost machine soon gives up, and waits for the
next master. With TLS it includes the handshake: if a busy proxy abandoned and repeated many
handshakes, none would finish."""
PAUSE_SLOTS, TLS_PAUSE_SLOTS = 250, 25
"""The waiting connections that retry at the same time. It limits their processor time, and the
rate of handshakes after a failover."""
OWN_SLOTS = 50
"""Connections for the status page, and for the proxy's checks of itself."""
MAX_IDLE_S = 24 * 24 * 3600
"""HAProxy's longest timeout. Without a timeout, it warns at each start."""
OLD_WORKER_MS = 1000
"""How long connections remain open after a reload."""
SOCKETS = "unix@/run/{}-proxy/"
SOCKETS_IN_FOLDER = "unix@"
"""Relative to the folder of the process: an absolute path may be too long for a socket."""
IS_FULL = "-ERR max number of clients"
"""The answer of a server that has reached its `maxclients`."""


@hooks.IS_ESSENTIAL.offer
def is_essential(environment: Environment) -> bool:
    """Return True if `up` must fail without this role: production applications need it."""
    return isinstance(environment.provider, ExistingMachines)


@hooks.MISSING_PACKAGES.offer
def missing_packages(environment: Environment) -> list[str]:
    """Return the Debian packages that this machine lacks for the proxy."""
    runs_here = not all(node.is_machine for node in environment.nodes_with(NAME))
    return ["haproxy"] if runs_here and not locate("haproxy") else []


@hooks.OBSTACLE.offer
def obstacle(environment: Environment) -> str | None:
    """Return why the proxy cannot run here, None if it can."""
    if missing_packages(environment):
        return "HAProxy is not installed on this machine (Debian: `apt-get install haproxy`)"
    return None


@hooks.VARIABLES.offer
def variables(
    environment: Environment, node: Node, files: Mapping[str, str | None]
) -> Mapping[str, object]:
    """Return the template variables of the proxy."""
    del files
    topology = environment.topology
    return {
        "listen": proxy_service.address(node),
        "sockets": SOCKETS.format(node.layout.prefix) if node.is_machine else SOCKETS_IN_FOLDER,
        "servers": _servers(environment),
        "sentinels": _sentinels(environment),
        "kinds": proxy_service.kinds(environment.tls),
        "slow_suffix": proxy_service.SLOW_SUFFIX,
        "majority": proxy_service.majority(topology),
        "fatal": proxy_service.critical_nodes(topology),
        "way_out": "a third machine with a Sentinel is the way out",
        "takes_writes": takes_writes(topology.redis.min_replicas_to_write),
        "drain": drain,
        "is_full": IS_FULL,
        "full_name": f"{FULL_PROXY}{node.name}",
        "pause_slots": TLS_PAUSE_SLOTS if environment.tls.is_used else PAUSE_SLOTS,
        "own_slots": OWN_SLOTS,
        **times(topology, has_tls=environment.tls.is_used),
    }


def times(topology: Inventory, *, has_tls: bool) -> Mapping[str, object]:
    """Return the intervals and timeouts of checks and connections."""
    check_ms, master_ms = (TLS_CHECK_MS, TLS_MASTER_MS) if has_tls else (CHECK_MS, MASTER_MS)
    # Not the set's own lag: a change of that setting would reload the proxy, and close connections.
    timing = Timing(topology.sentinel.down_after_s, fenced_lag_s(topology.sentinel.down_after_s))
    silence_ms, patience_ms = (
        round(timing.proxy_silence_s * 1000),
        round(timing.proxy_patience_s * 1000),
    )
    slow_check_ms = TLS_SLOW_CHECK_MS if has_tls else SLOW_CHECK_MS
    # A TLS handshake waits for the command that the master is running.
    slow_master_ms = silence_ms if has_tls else SLOW_CHECK_MS
    # With TLS, a stall also aborts the check that is under way, and the next one starts over.
    lost_check_ms = slow_check_ms if has_tls else 0
    grace_s = proxy_service.grace_s(topology)
    return {
        "check_ms": check_ms,
        "master_ms": master_ms,
        "slow_check_ms": slow_check_ms,
        # A stalled Sentinel lets TLS handshakes time out. They repeat at once until it is down.
        "slow_fall": ceil(silence_ms / slow_check_ms) + 1,
        "slow_master_ms": slow_master_ms,
        "choice_ms": CHOICE_MS,
        "tick_ms": TICK_MS,
        # A reply is up to one interval old when the server falls silent.
        "late_ticks": ceil((master_ms + LATE_MS) / TICK_MS),
        "master_ticks": ceil((master_ms + silence_ms) / TICK_MS),
        "busy_ticks": ceil((slow_master_ms + patience_ms) / TICK_MS),
        "sentinel_ticks": ceil((slow_check_ms + lost_check_ms + silence_ms) / TICK_MS),
        "hold_ticks": ceil((topology.table(Proxy).drain_ms + drain.HOLD_MARGIN_MS) / TICK_MS),
        "close_ticks": drain.CLOSE_MS // TICK_MS,
        "listeners_ms": [count * check_ms for count in LISTENER_CHECKS],
        # After an outage, a new check is answered sooner than one that TCP has to retransmit.
        "reply_ms": round(timing.short_stall_s * 1000) or silence_ms,
        "busy_reply_ms": patience_ms,
        "connect_ms": TLS_CONNECT_MS if has_tls else CONNECT_MS,
        "start_ms": 1000 if has_tls else 500,
        "retry_ms": RETRY_MS,
        # Every other attempt may go to a master that has just crashed, and fail at once.
        "retries": 2 * ceil((grace_s + 1) * 1000 / RETRY_MS),
        "grace_s": f"{grace_s:g}",
        "grace_ticks": ceil(grace_s * 1000 / TICK_MS),
        "idle_s": topology.table(Proxy).idle_timeout_s or MAX_IDLE_S,
        "old_worker_ms": OLD_WORKER_MS,
    }


@hooks.SETTLE.offer
def settle(environment: Environment, node: Node) -> None:
    """Wait until the new worker has found the master, or found that there is none.

    Raises:
        NotStarted: HAProxy refuses its configuration; the previous one has been restored.
        TimedOut: it runs, but has no result.
    """
    former = node.path(FORMER_CONFIG)
    try:
        proxy_service.wait_ready(environment, node)
    except NotStarted as error:
        # A proxy that was not running has no previous file.
        if node.run("mv", "-f", former, node.path(CONFIG), sudo=True, check=False).ok:
            error.revise(
                lambda it: replace(it, problem=f"{it.problem}; restored the previous file")
            )
        raise
    node.run("rm", "-f", former, sudo=True)


@hooks.RUNS_OLD_PROGRAM.offer
def runs_old_program(environment: Environment, node: Node) -> bool:
    """Return True if HAProxy was replaced after the running proxy last loaded it."""
    try:
        return proxy_service.read_status(environment, node).runs_old_program
    except CommandFailed:
        if node.units.is_active(NAME):
            raise
        return False


@hooks.RELOAD.offer
def reload(environment: Environment, node: Node) -> None:
    """Make the proxy run the installed HAProxy, and wait until it has checked all servers.

    Raises:
        RedisHaError: the new program refuses the configuration, or does not take over.
    """
    if node.is_machine:
        node.run("systemctl", "reload", node.processes.named(NAME).unit, sudo=True)
    elif pid := node.units.pid(NAME):
        node.run("kill", "-USR2", str(pid))

    def has_taken_over() -> bool:
        try:
            return not runs_old_program(environment, node)
        except RedisHaError:  # the workers are changing over
            return False

    what = f"{node.name}: the proxy runs its new program"
    wait_until(has_taken_over, what=what, timeout_s=proxy_service.STATUS_TIMEOUT_S)
    proxy_service.wait_ready(environment, node)


def takes_writes(replicas: int) -> str:
    """Return a regular expression for the answer of a master with enough replicas.

    The answer has the replies to DBSIZE and INFO. A server that loads its data refuses DBSIZE.
    """
    role = r"\r\n:[0-9]+\r\n(.*\r\n)*role:master\r\n"
    if not replicas:
        return role
    digits = len(str(replicas))
    enough = "|".join([*map(str, range(replicas, 10**digits)), f"[1-9][0-9]{{{digits},}}"])
    return rf"{role}(.*\r\n)*min_slaves_good_slaves:({enough})\r"


def _servers(environment: Environment) -> list[Mapping[str, object]]:
    """Return an entry for each Redis and each kind of connection. `key` names its variables."""
    return [
        {
            "name": f"{node.name}{kind['suffix']}",
            "key": f"redis{number}{kind['suffix']}",
            "node": node.name,
            "address": node.address,
            "tls": kind["tls"],
        }
        for number, node in enumerate(environment.redis_nodes, 1)
        for kind in proxy_service.kinds(environment.tls)
    ]


def _sentinels(environment: Environment) -> list[Mapping[str, object]]:
    """Return the Sentinels. The first one of a node has its name, others also have their port."""
    return [
        {
            "name": f"{node.name}-{process.port}" if position else node.name,
            "key": f"sentinel{number}_{process.port}",
            "address": node.address,
            "port": process.port,
        }
        for number, node in enumerate(environment.sentinel_nodes, 1)
        for position, process in enumerate(node.processes.of("sentinel"))
    ]
