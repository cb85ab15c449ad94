"""Count the changes of master, and distinguish switchovers from failovers.

From outside both look the same. So a switchover first sends CLIENT UNPAUSE to the next master. The
command has no effect there, and INFO counts it.
"""

import math

from redis_ha.cluster.state import RedisState, Snapshot
from redis_ha.wait import now_s

FAILOVER, SWITCHOVER = "failover", "switchover"
ANNOUNCED_S = 60.0
"""A switchover that has not happened this long after its announcement has failed."""
PAUSED_S = 10.0
"""A CLIENT PAUSE that has had no CLIENT UNPAUSE for this long was renewed, or has expired."""


def calls(node: RedisState, command: str) -> int:
    """Return how often a Redis has run a command since its start."""
    return int(node.info.get(f"cmdstat_{command}", {}).get("calls", 0))


class NewStart:
    """Notices that a command has started the set anew, as from a backup."""

    def __init__(self) -> None:
        self._run_ids: set[object] = set()

    def observe(self, snapshot: Snapshot, *, has_command: bool) -> bool:
        """Return True if a command is at work, and the master did not run in the last snapshot."""
        known, self._run_ids = self._run_ids, {node.info.get("run_id") for node in snapshot.nodes}
        return has_command and snapshot.masters[0].info.get("run_id") not in known


class MasterChanges:
    """The changes of master between snapshots; `counts` has their number by kind."""

    def __init__(self) -> None:
        self.counts = {FAILOVER: 0, SWITCHOVER: 0}
        self.master: str | None = None
        self._traces: dict[str, tuple[str, int]] = {}
        self._announced_s: dict[str, float] = {}
        self._paused_s: dict[str, float] = {}
        self._new_start = NewStart()

    def observe(self, snapshot: Snapshot, *, has_command: bool = False) -> None:
        """Update the counts from the next snapshot."""
        for node in snapshot.nodes:
            if node.info:
                self._note_announcement(node)
        # An aborted hand-over promotes a server for a moment, but no client is sent to it.
        if not snapshot.master or snapshot.master != snapshot.named_master():
            return
        is_new_start = self._new_start.observe(snapshot, has_command=has_command)
        if snapshot.master == self.master:
            return
        if self.master and not is_new_start:
            age_s = now_s() - self._announced_s.get(str(snapshot.master), -math.inf)
            self.counts[SWITCHOVER if age_s < ANNOUNCED_S else FAILOVER] += 1
        self.master = snapshot.master
        self._announced_s.clear()

    def _note_announcement(self, node: RedisState) -> None:
        """Record a CLIENT UNPAUSE as an announcement, unless it only ended a CLIENT PAUSE."""
        run_id = str(node.info["run_id"])
        traces = calls(node, "client|unpause") - calls(node, "client|pause")
        known_id, known = self._traces.get(node.name, (run_id, traces))
        known = known if known_id == run_id else 0
        if traces > known:
            self._announced_s[node.name] = now_s()
        if traces >= known:
            self._paused_s.pop(node.name, None)
        elif now_s() - self._paused_s.setdefault(node.name, now_s()) > PAUSED_S:
            known = traces
        self._traces[node.name] = run_id, max(traces, known)
