"""Lasting conditions that keep a configured hand-over from working."""

from collections.abc import Iterator

from redis_ha.cluster.judging import rights
from redis_ha.cluster.judging.failover import layout_warnings
from redis_ha.cluster.judging.guards import GuardedSet
from redis_ha.cluster.reading.acl import VOTE
from redis_ha.cluster.reading.client import all_sentinels
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import run_each
from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.handover_switch import is_configured
from redis_ha.places import CMD
from redis_ha.roles import guard, users
from redis_ha.roles.adopted import is_adopted

MIN_SENTINELS = 2
"""The guard announces the new master to one Sentinel on behalf of another."""
RIGHTS = {
    "redis": {"+client|pause": "CLIENT PAUSE 1 WRITE", "+client|unpause": "CLIENT UNPAUSE"},
    "sentinel": {
        f"+{VOTE}": "SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 0 0 *",
        "+sentinel|sentinels": "SENTINEL SENTINELS name",
        **rights.PUBLISH,
    },
}
"""By role, the rights that the guard needs in a hand-over, each with a command that needs it."""


def read_obstacles(environment: Environment, guarded: GuardedSet) -> list[Diagnosis]:
    """Return the obstacles as warnings; none without `sentinel.handover`."""
    topology = environment.topology
    if not topology.sentinel.handover or layout_warnings(topology):
        return []
    if len(all_sentinels(environment.whole)) < MIN_SENTINELS:
        fix = "add Sentinels, or set `sentinel.handover = false`"
        return [_obstacle("there is only one Sentinel", fix)]
    if unconfigured := _unconfigured(environment):  # they get their rights in the same step
        is_off = environment.assumes_handover and len(unconfigured) == len(environment.redis_nodes)
        return [] if is_off else unconfigured
    fix = f"`{CMD} up` starts it"
    unguarded = [_obstacle(f"{name} has no working guard", fix) for name in guarded.unguarded]
    return [*unguarded, *_refusals(environment, guarded.snapshot)]


def _unconfigured(environment: Environment) -> list[Diagnosis]:
    """Return an obstacle for each guard that is configured without the hand-over."""
    configs = run_each(environment.redis_nodes, _read_config)
    return [
        _obstacle(f"it is off in the guard of {name}", f"`{CMD} provision` turns it on")
        for name, config in configs.items()
        if isinstance(config, str) and not is_configured(config)
    ]


def _read_config(node: Node) -> str | None:
    path = node.path(node.processes.named(guard.NAME).config)
    return node.read(path)[path]


def _refusals(environment: Environment, snapshot: Snapshot) -> Iterator[Diagnosis]:
    """Yield the servers that would refuse commands of the guard."""
    accounts = environment.accounts
    names = {role: accounts.of(role, users.GUARD).user or users.DEFAULT for role in RIGHTS}
    for server, rules in rights.missing_rules(environment, snapshot, names, RIGHTS):
        fix = f"`{CMD} provision` grants the guard its permissions"
        if is_adopted(environment.topology):
            fix = f"run `ACL SETUSER {names[server.role]} {rules}` on it"
        yield _obstacle(f"{server.name} refuses the guard's commands", fix)


def _obstacle(problem: str, fix: str) -> Diagnosis:
    return Diagnosis(f"the hand-over is impaired: {problem}", fix=fix, kind=Kind.NO_HANDOVER)
