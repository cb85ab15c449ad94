"""Raise `min-replicas-max-lag` to its default only after the guards are up to date.

The longer lag is safe only if the guards stop a master that is cut off. Guards of earlier releases
do not, nor do guards without the hand-over. Normally, however, running servers get their settings
before the guards get their files.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Self

from redis_ha.cluster.state import Snapshot
from redis_ha.guard.timing import FENCED_LAG_S
from redis_ha.provision.live_settings import STEP
from redis_ha.provision.scripts import ScriptRun, StepResult
from redis_ha.roles import redis
from redis_ha.roles.role import Role

SETTING = "min-replicas-max-lag"


@dataclass(frozen=True)
class PostponedRaise:
    """The settings of the inventory, and the servers whose lag rises last."""

    wanted: redis.Redis
    names: Sequence[str]

    @classmethod
    def of(cls, run: ScriptRun, snapshot: Snapshot) -> Self:
        return cls(run.environment.topology.redis, _servers_to_raise(run, snapshot))

    def begin(self, run: ScriptRun) -> ScriptRun:
        """Return the run that installs the guards. It keeps the shortest lag."""
        if not self.names:
            return run
        shortest = replace(self.wanted, min_replicas_max_lag=redis.SHORTEST_LAG_S)
        return replace(run, environment=run.environment.with_tables(shortest))

    def finish(
        self, run: ScriptRun, install: Callable[[ScriptRun, Sequence[Role]], None]
    ) -> ScriptRun:
        """Raise the lag, and return the run with the settings of the inventory.

        Args:
            install: provisions the changed files of roles.
        """
        if not self.names:
            return run
        run = replace(run, environment=run.environment.with_tables(self.wanted))
        lag_s = self.wanted.min_replicas_max_lag
        run.log(f"{SETTING} rises to {lag_s} once all guards are up to date")
        if run.is_check:
            for name in self.names:
                run.on_step(StepResult(name, STEP, "due", 0.0))
        else:
            install(run, [redis.ROLE])
        return run


def _servers_to_raise(run: ScriptRun, snapshot: Snapshot) -> list[str]:
    """Return the running servers with a shorter lag. A stopped one starts with its new guard."""
    topology = run.environment.topology
    if not (run.has_servers and topology.has_default_lag):
        return []
    lag_s = topology.redis.min_replicas_max_lag
    lags = {
        one.name: int(one.settings[SETTING]) for one in snapshot.nodes if SETTING in one.settings
    }
    if [*lags.values()].count(lag_s) > len(snapshot.nodes) // 2:
        return []  # it was already raised, and the others have drifted
    # A lag that is already long needs no such order when it grows further with `down_after_ms`.
    return [name for name, running_s in lags.items() if 0 < running_s < min(lag_s, FENCED_LAG_S)]
