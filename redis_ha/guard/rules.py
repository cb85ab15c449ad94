"""The decision of a guard: a pure function from what it sees to what it does."""

from __future__ import annotations

from enum import Enum
from typing import NamedTuple

from . import compare
from .compare import covers, enough, is_backed, successor
from .mark import Mark
from .view import Server, View

__all__ = ["Action", "Step", "covers", "decide", "enough", "is_backed", "successor"]

NEVER, PREFERRED, CANDIDATE = 0, 1, 100
"""Values of `replica-priority`. Among candidates, Sentinel selects the highest offset."""
SETTLE_S = 0.5
"""After a change of role, guards need this time to publish their reports again."""
BOOT_S = 3.0
"""After a stop of all servers, late ones get this time: they may have the last second."""
LOAD_S = 10.0
"""The same for servers that already load their data."""
SENTINEL_S = 2.5
"""The time for the Sentinels' own failover, after `down-after-milliseconds`."""


class Step(Enum):
    """What a guard does. The values are for its log."""

    LEAD = "is master"
    FOLLOW = "is a replica"
    JOIN = "joins"
    COPY = "copies"
    RESUME = "resumes as master"
    ASK = "asks for a failover"
    RESET = "ends the failover of a Sentinel"
    ANNOUNCE = "corrects the master of a Sentinel"
    STEP_DOWN = "steps down"
    WAIT = "waits"


class Action(NamedTuple):
    """A step with its details.

    Args:
        priority: the `replica-priority` of the server, if it may become master.
        target: the master to join, the Sentinel to ask, or the reason.
        mark: the mark to write to the master, as soon as it has its replicas.
        keeps: the copy may replace data that the master lacks.
        alarms: confirmed writes may be among them.
        epoch: the one to announce.
    """

    step: Step
    priority: int = CANDIDATE
    target: str = ""
    mark: Mark | None = None
    keeps: bool = False
    alarms: bool = False
    epoch: int = 0


def decide(view: View) -> Action:
    """Return what the guard of `view.address` does next."""
    own = view.server(view.address)
    if own is None or own.is_loading:
        return Action(Step.WAIT, NEVER, "its Redis loads its data")
    if own.is_master:
        return _correct_sentinel(view, own) or _as_master(view, own)
    if own.is_linked:
        return Action(Step.FOLLOW)
    masters = [server for server in view.servers if server.is_master]
    if not masters:
        return _without_master(view, own)
    master = view.server(view.named or masters[0].address)
    if master and master.is_master and may_lead(view, master):
        return _join(view, own, master)
    return _wait(view, own, "too few intact servers back the master")


def may_lead(view: View, master: Server) -> bool:
    """Say whether replicas may copy a master: enough servers back it, or have done so before."""
    if is_backed(view, master) and not compare.is_outdone(view, master):
        return True
    if compare.has_newer(view, master) or any(server.is_chosen for server in view.servers):
        return False
    is_named = view.has_majority and view.named == master.address
    has_replicas = master.replicas >= max(1, view.min_replicas)
    return is_named and (has_replicas or _has_reign(view, master))


def _has_reign(view: View, master: Server) -> bool:
    """Say whether a master has written a mark since the Sentinels named it."""
    mark = master.mark
    return mark is not None and mark.author == master.author and mark.epoch >= view.epoch


def is_due(mark: Mark, loaded: Mark | None) -> bool:
    """Say whether a master needs a new mark although its data have not changed."""
    return loaded is None or loaded._replace(time_ms=mark.time_ms) != mark


def _correct_sentinel(view: View, own: Server) -> Action | None:
    """A Sentinel keeps another master of the same epoch for ever.

    Two failovers that overlap lead there. It also never ends one while the new master is down.
    """
    if own.replicas < max(1, view.min_replicas) or not _has_no_rival(view, own):
        return None
    is_busy = any(one.is_promoting or (one.replaces and not one.is_down) for one in view.sentinels)
    for one in view.sentinels:
        if one.epoch == view.epoch and one.master != own.address:
            if one.replaces == own.address and view.named == own.address:
                return Action(Step.RESET, target=one.name)
            if not is_busy and one.replaces != own.address:
                return Action(Step.ANNOUNCE, target=one.name, epoch=view.epoch + 1)
    return None


def _has_no_rival(view: View, own: Server) -> bool:
    """Say whether the Sentinels name this master, one of its replicas, or a server that is down."""
    if named := view.server(view.named):
        return named is own or (named.is_linked and named.follows == own.address)
    is_down = all(one.is_down for one in view.sentinels if one.master == view.named)
    return is_down and view.has_majority and not compare.has_newer(view, own)


def is_agreed(view: View, master: Server) -> bool:
    """Say whether a master needs no further look at the Sentinels."""
    names = {sentinel.master for sentinel in view.sentinels}
    return names == {master.address} and _has_reign(view, master)


def _as_master(view: View, own: Server) -> Action:
    """A master with its replicas never steps down: they may have confirmed its writes."""
    is_named = view.named == own.address
    if own.replicas >= max(1, view.min_replicas):
        return _lead(view, own)
    may_step_down = view.waited_s >= SETTLE_S and not _is_promoting(view)
    if may_step_down and view.has_majority and not is_named:
        return Action(Step.STEP_DOWN, NEVER, "the Sentinels name another master")
    if not view.min_replicas and (is_named or view.size == 1 or _has_reign(view, own)):
        return _lead(view, own)
    loaded = [server for server in view.servers if not server.is_loading]
    lacks = not all(covers(own, other) and not other.is_chosen for other in loaded)
    if may_step_down and lacks and not may_lead(view, own):
        return Action(Step.STEP_DOWN, NEVER, "another server has newer data")
    return Action(Step.WAIT, CANDIDATE, "this master has too few replicas")


def _lead(view: View, own: Server) -> Action:
    mark = compare.next_mark(view, own)
    return Action(Step.LEAD, mark=mark._replace(time_ms=max(mark.time_ms, view.now_ms)))


def _join(view: View, own: Server, master: Server) -> Action:
    """The replica begins the master's reign: its first confirmation must not precede the mark."""
    is_copying = own.is_copying or any(own.address in one.syncing for one in view.servers)
    if is_copying and own.follows not in ("", master.address):
        # That copy may end at any moment, and confirm writes that this view does not show.
        return Action(Step.STEP_DOWN, NEVER, "it copies a former master")
    is_new = master.replicas < view.min_replicas and not _has_reign(view, master)
    mark = compare.next_mark(view, master) if is_new and master.is_running else None
    if own.follows == master.address and (own.is_copying or own.address in master.syncing):
        return Action(Step.COPY, NEVER, master.address, mark)
    keeps, alarms = compare.replaced_writes(view, master, own)
    return Action(Step.JOIN, _priority(view, own), master.address, mark, keeps, alarms)


def _without_master(view: View, own: Server) -> Action:
    best = successor(view)
    if best is None:
        return _wait(view, own, "too few intact servers answer")
    if best.address != own.address:
        return _wait(view, own, f"{best.address} takes over")
    return _take_over(view, own)


def _take_over(view: View, own: Server) -> Action:
    if view.size == 1:
        return Action(Step.RESUME)
    if obstacle := _obstacle(view, own):
        return Action(Step.WAIT, CANDIDATE if own.is_running else NEVER, obstacle)
    if view.named == own.address and not _is_promoting(view):
        return Action(Step.RESUME)
    if sentinel := _sentinel_to_ask(view, own):
        return Action(Step.ASK, PREFERRED, sentinel)
    return Action(Step.WAIT, PREFERRED, "it is the next master")


def _obstacle(view: View, own: Server) -> str:
    """Return why the successor does not take over yet."""
    if not view.has_majority:
        return "too few Sentinels answer"
    if own.is_chosen or any(server.is_running for server in view.servers):
        return ""
    if view.waited_s < BOOT_S and sum(bool(server.report) for server in view.servers) < view.size:
        return "other servers may start"
    if view.waited_s < LOAD_S and any(server.is_loading for server in view.servers):
        return "other servers load their data"
    return ""


def _is_promoting(view: View) -> bool:
    return any(sentinel.is_promoting for sentinel in view.sentinels)


def _sentinel_to_ask(view: View, own: Server) -> str:
    """Return a Sentinel that would promote this server, if it is time for a failover.

    Two failovers at the same time may get the same epoch.
    """
    if _is_promoting(view) or not _is_master_gone(view, own):
        return ""
    if any(one.replaces == own.address and not one.is_down for one in view.sentinels):
        return ""  # that Sentinel would take the new epoch for its own failover
    ready = (
        sentinel.name
        for sentinel in view.sentinels
        if (sentinel.epoch, sentinel.master) == (view.epoch, view.named)
        and own.address in sentinel.preferred
        and not sentinel.replaces
    )
    return next(ready, "")


def _is_master_gone(view: View, own: Server) -> bool:
    """Say whether the master of the Sentinels will not resume soon."""
    named = view.server(view.named)
    if own.is_chosen or (named and named.report and not named.is_loading):
        return True
    if named and own.is_running and not compare.is_patient(view):
        return view.waited_s >= view.down_after_s / 2
    votes = sum(sentinel.is_down for sentinel in view.sentinels if sentinel.epoch == view.epoch)
    is_down = votes >= view.sentinels[0].quorum
    return is_down and view.waited_s >= view.down_after_s + SENTINEL_S


def _wait(view: View, own: Server, reason: str) -> Action:
    return Action(Step.WAIT, _priority(view, own), reason)


def _priority(view: View, own: Server) -> int:
    """A replica that has lost its link remains a candidate, unless others would not join it."""
    if not own.is_running or not own.is_intact or own.is_copying:
        return NEVER
    others = [server for server in view.servers if not server.is_master and not server.is_loading]
    is_behind = not all(covers(own, other) for other in others)
    return NEVER if is_behind and not is_backed(view, own) else CANDIDATE
