"""The deadline of a wait for servers, which moves as long as they make progress."""

from redis_ha.cluster.reading import phases
from redis_ha.cluster.state import Snapshot
from redis_ha.progress import Progress
from redis_ha.wait import now_s

SPARE_SYNCS = 1
"""The number of full syncs that may begin during a wait, besides one for each replica."""


class Deadline:
    """Passes when no phase has advanced for `timeout_s`, or when full syncs keep starting again.

    Attributes:
        phases: those of the last snapshot.
        has_sync_loop: more full syncs have begun than the replicas need.
    """

    def __init__(self, timeout_s: float) -> None:
        self.phases: list[Progress] = []
        self.has_sync_loop = False
        self._timeout_s = timeout_s
        self._earliest_s = self._end_s = now_s() + timeout_s
        self._peaks: dict[tuple[object, ...], int] = {}
        self._earlier_syncs: dict[str, int] = {}

    def has_passed(self, snapshot: Snapshot) -> bool:
        """Record the progress in a snapshot, and return True if the wait should end."""
        self.phases = [*phases.of_set(snapshot)]
        syncs = self._new_syncs(snapshot)
        self.has_sync_loop = syncs > len(snapshot.nodes) - 1 + SPARE_SYNCS
        for item in self.phases:
            # The counters begin at zero again with each sync, and with each snapshot for one.
            key = item.node, item.phase, syncs, _waiting_replicas(snapshot)
            if key not in self._peaks or item.done > self._peaks[key]:
                self._peaks[key] = item.done
                extra_s = phases.uncounted_s(*(server.info for server in snapshot.nodes))
                self._end_s = max(self._end_s, now_s() + self._timeout_s + extra_s)
        return now_s() >= (self._earliest_s if self.has_sync_loop else self._end_s)

    def _new_syncs(self, snapshot: Snapshot) -> int:
        """Return the number of full syncs that the master has begun during this wait."""
        counts = {master.name: int(master.info.get("sync_full", 0)) for master in snapshot.masters}
        self._earlier_syncs = counts | self._earlier_syncs
        return sum(count - self._earlier_syncs[name] for name, count in counts.items())


def _waiting_replicas(snapshot: Snapshot) -> int:
    """Return the number of replicas whose snapshot the master has not finished."""
    syncs = (phases.full_syncs(master.info) for master in snapshot.masters)
    return sum(state == "wait_bgsave" for states in syncs for state in states.values())
