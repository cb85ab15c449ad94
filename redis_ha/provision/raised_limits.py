"""Raise `min-replicas-to-write` and the quorum only after new nodes have joined.

Until then, the old nodes would have to meet the limits of the larger set, and none could fail.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Self

from redis_ha.cluster.changing import wait
from redis_ha.cluster.judging import spare
from redis_ha.cluster.reading.client import all_servers
from redis_ha.cluster.state import Snapshot
from redis_ha.inventory import Inventory
from redis_ha.nodes.environment import Environment
from redis_ha.provision.plan import required_roles
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles.role import Role


@dataclass(frozen=True)
class Limits:
    """The two settings that follow the size of a set."""

    min_replicas: int
    quorum: int

    @classmethod
    def of(cls, topology: Inventory) -> Self:
        return cls(topology.redis.min_replicas_to_write, topology.sentinel.quorum)

    def set_in(self, run: ScriptRun) -> ScriptRun:
        """Return a run that applies these limits."""
        topology = run.environment.topology
        if self == self.of(topology):
            return run
        redis = replace(topology.redis, min_replicas_to_write=self.min_replicas)
        sentinel = replace(topology.sentinel, quorum=self.quorum)
        return replace(run, environment=run.environment.with_tables(redis, sentinel))


def until_joined(run: ScriptRun, snapshot: Snapshot) -> Limits:
    """Return the running limits where they are lower, as long as a server has yet to join."""
    wanted = Limits.of(run.environment.topology)
    is_complete = {*required_roles()} <= {*run.roles}  # otherwise it starts only some servers
    if run.is_check or not (is_complete and snapshot.master):
        return wanted
    if _have_joined(run.environment, snapshot):
        return wanted
    # 0 was not the limit of a smaller set: it gives up the promise, and must not last.
    replicas = int(snapshot.masters[0].settings.get("min-replicas-to-write", 0))
    quorum = max((one.settings.get("quorum", 0) for one in snapshot.sentinels), default=0)
    return Limits(
        min(wanted.min_replicas, replicas or wanted.min_replicas),
        min(wanted.quorum, quorum or wanted.quorum),
    )


def finish(
    run: ScriptRun, wanted: Limits, install: Callable[[ScriptRun, Sequence[Role]], None]
) -> ScriptRun:
    """Wait for the new servers, raise the limits, and return the run with them.

    Args:
        install: provisions the changed files of roles.

    Raises:
        TimedOut: a server has not joined; the limits are unchanged.
    """
    environment = run.environment
    if wanted == Limits.of(environment.topology):
        return run
    wait.require(environment, lambda now: _have_joined(environment, now), "all servers have joined")
    run.log(
        f"all servers have joined: min-replicas-to-write is now {wanted.min_replicas}, and the "
        f"quorum {wanted.quorum}"
    )
    run = wanted.set_in(run)
    install(run, run.roles)
    return run


def _have_joined(environment: Environment, snapshot: Snapshot) -> bool:
    return all(spare.works(snapshot, server) for server in all_servers(environment))
