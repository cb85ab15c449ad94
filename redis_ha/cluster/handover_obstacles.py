"""The lasting reasons for which a hand-over that the inventory asks for does not work."""

from collections.abc import Iterator
from functools import partial

from redis_ha.cluster import handover
from redis_ha.cluster.acl import HELLO, VOTE
from redis_ha.cluster.client import Server, all_servers, send, server_connection
from redis_ha.cluster.guards import GuardedSet
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import run_each
from redis_ha.errors import Diagnosis
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.roles import guard, users
from redis_ha.roles.adopted import is_adopted

KIND = "no_handover"
MIN_SENTINELS = 2
"""The guard announces the new master to a Sentinel in the name of another one."""
RIGHTS = {
    "redis": {"+client|pause": "CLIENT PAUSE 1 WRITE", "+client|unpause": "CLIENT UNPAUSE"},
    "sentinel": {
        f"+{VOTE}": "SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 0 0 *",
        "+sentinel|sentinels": "SENTINEL SENTINELS name",
        f"+publish &{HELLO}": f"PUBLISH {HELLO} message",
    },
}
"""By role, the rights that the guard needs in a hand-over, each with a command that needs it."""


def read_obstacles(environment: Environment, guarded: GuardedSet) -> list[Diagnosis]:
    """Return the obstacles as warnings; none without `sentinel.handover`."""
    if not environment.topology.sentinel.handover:
        return []
    if layout := [*layout_obstacles(environment.topology)]:
        return layout
    if unconfigured := _unconfigured(environment):  # they get their rights in the same step
        return [] if environment.assumes_handover else unconfigured
    unguarded = [
        _obstacle(f"{name} has no working guard", f"`{CMD} up` starts it")
        for name in guarded.unguarded
    ]
    return [*unguarded, *_refusals(environment, guarded.snapshot)]


def layout_obstacles(topology: Inventory) -> Iterator[Diagnosis]:
    """Yield what the inventory lacks for a hand-over."""
    turn_off = "or set `sentinel.handover = false`"
    if sum(len(node.sentinels) for node in topology.nodes) < MIN_SENTINELS:
        yield _obstacle("there is only one Sentinel", f"add Sentinels, {turn_off}")
    if sum(node.priority > 0 for node in topology.redis_nodes) <= 1:
        yield _obstacle("no replica may become master", f"add one with a priority, {turn_off}")
    elif len(topology.redis_nodes) - 1 <= topology.redis.min_replicas_to_write:
        problem = "after a crash, a new master has fewer replicas than `min_replicas_to_write`"
        yield _obstacle(problem, f"add a Redis node, {turn_off}")


def _unconfigured(environment: Environment) -> list[Diagnosis]:
    """Return the guards whose configuration lacks the hand-over."""
    configs = run_each(environment.redis_nodes, _read_config)
    return [
        _obstacle(f"the guard of {name} lacks it", f"`{CMD} provision` turns it on")
        for name, config in configs.items()
        if isinstance(config, str) and not handover.is_configured(config)
    ]


def _read_config(node: Node) -> str | None:
    path = node.path(node.processes.named(guard.NAME).config)
    return node.read(path)[path]


def _refusals(environment: Environment, snapshot: Snapshot) -> Iterator[Diagnosis]:
    """Yield the servers that would refuse commands of the guard."""
    servers = [
        one for one in all_servers(environment) if snapshot.version_at(one.node.name, one.port)
    ]
    missing = run_each(servers, partial(_missing_rights, environment))
    for server in servers:
        rules = missing[server.name]
        if isinstance(rules, str) and rules:
            fix = f"`{CMD} provision` gives the guard its rights"
            if is_adopted(environment.topology):
                fix = f"send it `ACL SETUSER {_user(environment, server)} {rules}`"
            yield _obstacle(f"{server.name} refuses commands of the guard", fix)


def _missing_rights(environment: Environment, server: Server) -> str:
    """Return the ACL rules that the guard lacks on a server.

    Raises:
        RedisHaError: the server does not tell.
    """
    user = _user(environment, server)
    with server_connection(environment, server) as client:
        return " ".join(
            rule
            for rule, command in RIGHTS[server.role].items()
            if send(client, "ACL", "DRYRUN", user, *command.split()) != "OK"
        )


def _user(environment: Environment, server: Server) -> str:
    return environment.accounts.of(server.role, users.GUARD).user or users.DEFAULT


def _obstacle(problem: str, fix: str) -> Diagnosis:
    return Diagnosis(f"the hand-over is impaired: {problem}", fix=fix, kind=KIND)
