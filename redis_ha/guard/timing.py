"""Timeouts derived from `down-after-milliseconds` (D) and `min-replicas-max-lag`.

They are shared by the guard, the proxy, predictions, `doctor` and the verdict of drills.
"""

from __future__ import annotations

import math
from typing import NamedTuple

SHORTEST_DOWN_AFTER_S = 2
"""A shorter D makes the fence no faster, because replicas acknowledge only once a second."""
SHORTEST_SILENCE_S = 1.6
"""How long the fence waits if D is shorter than that."""
MARGIN_S = 0.5
"""A short disturbance ends this long before D, and the fence acts at most this long after D."""
LAG_ROUNDING_S = 2
"""Redis rejects writes up to this much later than `min-replicas-max-lag`, because it checks the lag
once a second, in whole seconds."""
ACK_S = 1
"""The interval between a replica's acknowledgements."""
FENCED_LAG_S, LONGEST_LAG_S = 5, 3600
"""The bounds for the default `min-replicas-max-lag` of a set with a fence."""
SHORTEST_PROXY_PATIENCE_S = 1.0
TURNS_PER_CHECK = 3
"""A health check of the proxy waits for the command that is running. It then needs one turn of
Redis's event loop to be accepted, and one for its reply."""
SHORTEST_RECOVERY_S = 10


def recovery_s(down_after_s: float) -> float:
    """Return for how long after loading its data a restarted server does not count as intact."""
    return max(SHORTEST_RECOVERY_S, 5 * down_after_s)


def silent_s(down_after_s: float) -> float:
    """Return how long the fence waits for a silent peer: as long as a Sentinel waits for a master.

    The failover that follows takes several ticks of Sentinel's timer, so the fence comes first.
    """
    return down_after_s if down_after_s >= SHORTEST_DOWN_AFTER_S else SHORTEST_SILENCE_S


def fenced_lag_s(down_after_s: float) -> int:
    """Return the default lag limit of a set with a fence, which tolerates a short replica stall."""
    return min(max(FENCED_LAG_S, math.ceil(down_after_s - MARGIN_S + ACK_S)), LONGEST_LAG_S)


class Timing(NamedTuple):
    """The timeouts of a set, in seconds."""

    down_after_s: float
    max_lag_s: int

    @property
    def is_tolerant(self) -> bool:
        """True if D is long enough for the fence to ride out short disturbances."""
        return self.down_after_s >= SHORTEST_DOWN_AFTER_S

    @property
    def short_stall_s(self) -> float:
        """The longest stall, pause or command that causes no client errors."""
        return min(self.down_after_s - MARGIN_S, self.max_lag_s - ACK_S) if self.is_tolerant else 0

    @property
    def proxy_silence_s(self) -> float:
        """How long the proxy trusts a silent Sentinel, or a master that a quorum considers down."""
        return max(SHORTEST_PROXY_PATIENCE_S, self.down_after_s)

    @property
    def proxy_patience_s(self) -> float:
        """How long the proxy keeps a silent master that no quorum considers down."""
        return max(self.proxy_silence_s, TURNS_PER_CHECK * self.short_stall_s)

    def stop_s(self, *, is_fenced: bool) -> float:
        """Return how long a master that is cut off may go on accepting writes."""
        by_redis_s = self.max_lag_s + LAG_ROUNDING_S
        by_fence_s = max(self.down_after_s, SHORTEST_DOWN_AFTER_S) + MARGIN_S
        return min(by_redis_s, by_fence_s) if is_fenced else by_redis_s
