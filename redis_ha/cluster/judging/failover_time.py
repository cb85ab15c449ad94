"""Estimate the duration of a failover, phase by phase, from the settings and the kind of fault.

Sentinel pings once in each period, and counts from the first ping without a reply. If
connections break (a killed process), every Sentinel counts from that moment. If they stay open (a
hang, a cut cable, a machine without power), each counts from its own last ping, anywhere within
one ping interval P: of m remaining Sentinels the k-th agrees after P·k/(m+1) on average. A master
that restarts at once still answers while it loads: each Sentinel detects the restart with its first
INFO after reconnecting, and counts `master-reboot-down-after-period` from then on. The other
values are medians of loopback sets of three Redis 7.0.15 and 8.0.2 with three Sentinels.
"""

from dataclasses import dataclass

from redis_ha.cluster.reading.sentinel import INFO_S, PING_S
from redis_ha.inventory import Inventory

TICK_S = 0.10
"""Sentinel's timer runs about every 100 ms."""
AGREE_S = 0.08
ELECT_S = 0.07
PROMOTE_S = 0.13
NAMED_S = 0.2
"""The time until Sentinels announce a promotion that began just before an INFO."""
VISIBLE_S = 0.82
"""From the promotion to the INFO that shows it to the leading Sentinel. From o-down on, Sentinel
sends INFO every second. An INFO just before o-down (usually every 2 s) makes this shorter."""
ANNOUNCED_S = 0.15
"""The same if the guard of the promoted server announces it."""
REPLICA_S = 0.07
"""From there until the new master has a replica and accepts writes."""
TIMEOUT_S = 0.10
"""The average delay of a client with WAIT on open connections: it waits for a timeout."""
TRIPS = 20
"""Round trips in sequence until the first write. Sentinels (7): the state of the peers, the vote,
the promotion, INFO, the new master of the other replica, the hello message to the others. The
replica (5): connection, PING, AUTH, REPLCONF, PSYNC. The client (8): a Sentinel, the connection,
AUTH, twice CLIENT SETINFO, ROLE, the write, its confirmation."""
COPY_TRIPS = 50
"""The duration of a full sync in round trips. The other replica needs one if it was ahead of the
new master: a fork, then writing, sending and loading the snapshot (0.7 s at 14 ms a round trip)."""
SLACK_S = 0.35
"""The tolerance for each phase around its median, for the timers of a busy machine."""
TAKE_OVER_S = 0.2
"""From half of `down-after` until a guard promotes its server: the detection delay and a tick."""
JOIN_S = 0.1
"""From there until the guard of another replica has joined."""
REQUEST_S = 0.3
"""From half of `down-after` until a Sentinel begins the failover that a guard requests."""
SHOWN_S = 0.4
"""From the promotion in such a failover to the INFO that shows it."""
HANDOVER_S = {"elected_s": 0.02, "promoted_s": 0.04, "visible_s": 0.05, "first_write_s": 0.1}
"""When each phase of a hand-over is reached, in seconds after the crash or the pause."""
HANDOVER_TRIPS = 30
"""The sequential round trips of a hand-over, among two guards, a replica and a client."""


@dataclass(frozen=True, kw_only=True)
class FailoverInputs:
    """The inputs of an estimate.

    Args:
        down_after_s, quorum: the Sentinels' settings.
        is_silent: connections stay open, but servers do not answer.
        sentinels_left: the number of Sentinels that can still see each other.
        min_replicas: the number of replicas that the new master needs to accept writes.
        ping_s: the time in which every Redis answers 90 % of its commands under the load.
        reboot_s: the time that Sentinels give a restarted master to load its data; None if it
            stays down.
        ping_period_s: the interval of Sentinel's PING.
        guard_announces: the guard of the promoted server does not wait for the leader's INFO.
    """

    down_after_s: float
    quorum: int
    is_silent: bool
    sentinels_left: int
    min_replicas: int
    ping_s: float = 0.0
    reboot_s: float | None = None
    ping_period_s: float = PING_S
    guard_announces: bool = False

    @property
    def count_s(self) -> float:
        """Return how long a Sentinel counts before it considers the master down."""
        return self.down_after_s if self.reboot_s is None else self.reboot_s

    @property
    def apart_s(self) -> float:
        """Return the time after the fault within which all Sentinels begin to count."""
        if self.reboot_s is not None:
            return self.ping_period_s + INFO_S  # it reconnects once in a ping period
        return min(self.down_after_s, self.ping_period_s) if self.is_silent else 0.0


@dataclass(frozen=True)
class PhaseTimes:
    """The duration of each phase, in seconds (medians)."""

    sdown_s: float
    odown_s: float
    elected_s: float
    promoted_s: float
    visible_s: float
    first_write_s: float


@dataclass(frozen=True)
class Estimate:
    """The estimated duration of a failover.

    Args:
        median_s, low_s, high_s: the first write and its range, in seconds after the fault.
    """

    steps: PhaseTimes
    median_s: float
    low_s: float
    high_s: float


def estimate(inputs: FailoverInputs) -> Estimate:
    """Estimate the recovery from a failure of the master."""
    apart_s = inputs.apart_s
    count = max(inputs.sentinels_left, 1)
    quorum = min(inputs.quorum, count)
    steps = PhaseTimes(
        sdown_s=inputs.count_s + TICK_S + apart_s / (count + 1),
        odown_s=AGREE_S + apart_s * (quorum - 1) / (count + 1),
        elected_s=ELECT_S,
        promoted_s=PROMOTE_S,
        visible_s=ANNOUNCED_S if inputs.guard_announces else VISIBLE_S,
        first_write_s=(REPLICA_S if inputs.min_replicas else 0.0)
        + (TIMEOUT_S if inputs.is_silent else 0.0),
    )
    median_s: float = sum(vars(steps).values())
    spread_s = apart_s * quorum / (count + 1)
    return Estimate(
        steps,
        median_s,
        median_s - spread_s - steps.visible_s - SLACK_S,
        median_s + (apart_s - spread_s) + SLACK_S + (TRIPS + COPY_TRIPS) * inputs.ping_s,
    )


def estimate_lost_machine(topology: Inventory) -> Estimate:
    """Estimate the slowest case: the master's machine fails, with the most Sentinels on a node.

    The Sentinels have their own periods, and no guard helps them.
    """
    counts = [len(node.sentinels) for node in topology.nodes]
    return estimate(
        FailoverInputs(
            down_after_s=topology.sentinel.down_after_s,
            quorum=topology.sentinel.quorum,
            is_silent=True,
            sentinels_left=sum(counts) - max(counts),
            min_replicas=topology.redis.min_replicas_to_write,
        )
    )
