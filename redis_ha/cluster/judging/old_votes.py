"""Valkey Sentinels that keep the votes of the last failover.

Such a Sentinel still counts the others as considering the master down. So it reaches the quorum
alone if it loses its own connection to the next master. A reset or a restart clears the votes.
"""

from collections.abc import Iterator

from redis_ha.cluster.state import SentinelState, Snapshot
from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind
from redis_ha.places import CMD

SINCE_VALKEY = (9, 1)
"""Redis and earlier versions of Valkey forget a vote after 5 s."""


def sentinels_with_old_votes(snapshot: Snapshot) -> list[SentinelState]:
    """Return the Sentinels that count votes against a master that answers them."""
    return [
        sentinel
        for sentinel in snapshot.sentinels
        if _keeps_votes(sentinel)
        and (sentinel.master_seen and sentinel.master_seen.is_usable)
        and any("master_down" in peer.flags for peer in sentinel.peers_seen)
    ]


def _keeps_votes(sentinel: SentinelState) -> bool:
    version = sentinel.server_version
    return version is not None and version.product == "Valkey" and version.numbers >= SINCE_VALKEY


def warnings(snapshot: Snapshot) -> Iterator[Diagnosis]:
    """Yield one warning for all such Sentinels."""
    if names := [sentinel.name for sentinel in sentinels_with_old_votes(snapshot)]:
        problem = (
            f"Sentinel {', '.join(names)}: Valkey has kept the votes of the last failover, so a "
            "single Sentinel that loses its connection can replace a healthy master"
        )
        yield Diagnosis(problem, fix=f"`{CMD} heal` clears them", kind=Kind.OLD_VOTES)
