"""Pure functions that decide whether a master may hand over, and to which replica."""

from __future__ import annotations

from . import compare
from .view import ServerView, View

YOUNG_S = 3.0
"""A master that crashes this soon is left to Sentinel: the cause may hit the next one too."""


class Declined(Exception):
    """The guard leaves the change of master to Sentinel. The message is the reason."""


class NotYet(Declined):
    """The hand-over is not possible yet, but may be within milliseconds."""


def after_crash(view: View, history: str, master_s: float) -> str:
    """Return the replica that replaces a master whose process has exited.

    Args:
        view: its `waited_s` is the time since the master's last reply.
        history: the master's replication ID.
        master_s: how long it was master.

    Raises:
        Declined: a condition is not met.
    """
    if master_s < YOUNG_S:
        raise Declined(f"the server was master for less than {YOUNG_S:g} s")
    if view.waited_s > view.down_after_s / 2:
        raise Declined("the guard reacted too late, and left the failover to the Sentinels")
    _check_sentinels(view)
    replicas = _replicas(view, history)
    if len(replicas) < view.size - 1:
        raise Declined("a replica is unreachable, has no guard, or was not in sync")
    if len(replicas) <= view.min_replicas:
        raise Declined("a new master would have too few replicas")
    if any(replica.is_linked for replica in replicas):
        raise NotYet("a replica is still connected to the old master")
    return _select_replica(view, replicas, max(map(_offset, replicas)))


def before_stop(view: View, own: ServerView, wanted: str = "") -> str:
    """Return a replica with all writes of a running master: `wanted` if given, or the best one.

    Raises:
        Declined: a condition is not met.
    """
    _check_sentinels(view)
    replicas = _replicas(view, own.offsets[0][0] if own.offsets else "")
    backing = compare.enough(view.size, view.min_replicas) if view.min_replicas else 0
    if len(replicas) < max(view.min_replicas, backing - 1, 1):
        raise Declined("too few replicas are reachable and in sync, with a running guard")
    return _select_replica(
        view, [replica for replica in replicas if wanted in ("", replica.address)], _offset(own)
    )


def votes_needed(view: View) -> int:
    """Return the number of votes that a Sentinel would need to become leader."""
    return max(view.majority, *(sentinel.quorum for sentinel in view.sentinels))


def _check_sentinels(view: View) -> None:
    """Raise `Declined` unless enough Sentinels respond, agree on this master, and are idle."""
    if not view.has_majority or len(view.sentinels) < max(2, votes_needed(view)):
        raise Declined("too few Sentinels are reachable")
    if any(
        (sentinel.master, sentinel.epoch) != (view.address, view.epoch)
        for sentinel in view.sentinels
    ):
        raise Declined("the Sentinels do not agree on this master")
    if any(sentinel.replaces or sentinel.is_down for sentinel in view.sentinels):
        raise Declined("a failover is already in progress")
    if view.expects_restart:
        raise Declined("the master is being restarted in place")


def _replicas(view: View, history: str) -> list[ServerView]:
    """Return the intact, guarded replicas that have followed this master without a restart."""
    others = [server for server in view.servers if server.address != view.address]
    if any(server.is_master for server in others):
        raise Declined("another server is already a master")
    return [
        server
        for server in others
        if server.report
        and server.follows == view.address
        and (server.has_replicated and server.is_intact and not server.is_copying)
        and (server.offsets and server.offsets[0][0] == history)
    ]


def _select_replica(view: View, replicas: list[ServerView], offset: int) -> str:
    """Return the address of the best eligible, reachable replica that has reached `offset`."""
    eligible = [server for server in replicas if server.is_eligible]
    if not eligible:
        raise Declined("no replica is eligible to become master")
    reachable = [server for server in eligible if view.failures(server.address) < view.veto]
    if not reachable:
        raise NotYet("a quorum of Sentinels cannot reach the next master")
    complete = [server for server in reachable if _offset(server) >= offset]
    if not complete:
        raise NotYet("no eligible replica has all writes")
    # An older version cannot load a full sync from a newer one.
    return min(complete, key=lambda heir: (heir.version, view.failures(heir.address))).address


def _offset(server: ServerView) -> int:
    return server.offsets[0][1]
