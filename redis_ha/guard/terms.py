"""Compute a master's next mark: the next one in its current term, or the first of a new term."""

from __future__ import annotations

from . import compare
from .compare import Offsets
from .mark import NOWHERE, Mark
from .view import ServerView, View


def has_term(view: View, master: ServerView) -> bool:
    """Return True if the master has a mark of its own from the current epoch or later."""
    mark = master.mark
    return mark is not None and mark.master_id == master.run_id and mark.epoch >= view.epoch


def next_mark(view: View, master: ServerView) -> Mark:
    """Return the master's next mark. The caller may advance its time to the current time."""
    old = master.mark
    if old is None or not _continues_term(view, master, old):
        return _first_mark(view, master)
    mark = old._replace(epoch=max(old.epoch, _epoch(view, master)), time_ms=old.time_ms + 1)
    has_all_replicas = master.replicas >= view.size - 1  # so all data have been compared
    return mark.with_unproven(NOWHERE) if has_all_replicas else mark


def is_due(mark: Mark, stored: Mark | None) -> bool:
    """Return True if `mark` must be written even without new data: more than its time differs."""
    return stored is None or stored._replace(time_ms=mark.time_ms) != mark


def _epoch(view: View, master: ServerView) -> int:
    """Return the current epoch if the Sentinels name this master, otherwise 0."""
    return view.epoch if view.named == master.address else 0


def _continues_term(view: View, master: ServerView, mark: Mark) -> bool:
    """Return True if the master stays in the term of `mark` instead of starting a new one."""
    if mark.master_id != master.run_id or master.lost_mark:
        return False
    epoch = _epoch(view, master)
    if view.min_replicas:  # after a second promotion, the joining replicas write a first mark
        return epoch <= mark.epoch or master.replicas >= view.min_replicas
    # Two failovers may get the same epoch. Without a guarantee, the named master wins.
    return not (epoch and compare.has_newer(view, master))


def _first_mark(view: View, master: ServerView) -> Mark:
    """Return the first mark of a new term, which outranks all known marks of the set."""
    remembered, parent = _remembered_mark(view, master), master.mark
    if parent and remembered and parent.set_id != remembered.set_id:
        parent = None  # a client has restored the functions of another set
    base = parent or remembered or Mark(master.run_id, 0, 0, 0, "")
    marks = compare.marks_of(list(view.servers))
    known = [base, *(mark for mark in marks if mark.set_id == base.set_id)]
    mark = Mark(
        set_id=base.set_id,
        epoch=max(_first_epoch(view, master, base), *(mark.epoch for mark in known)),
        term=max(mark.term for mark in known) + 1,
        time_ms=base.time_ms + 1,
        master_id=master.run_id,
        parent_term=parent.term if parent else 0,
        parent_ms=parent.time_ms if parent else 0,
        parent_tail=_tail(view, master),
        is_proven=int(compare.is_proven(view, master)),
        parent_master_id=parent.master_id if parent else "",
    )
    if parent and (parent.unproven != NOWHERE or mark.is_proven):
        return mark.with_unproven(parent.unproven)
    return mark.with_unproven(mark.start)


def _remembered_mark(view: View, master: ServerView) -> Mark | None:
    """Return a mark that is no longer in the data, but that a guard still reports.

    A promotion disconnects the master's own guard, so another guard may report the mark first.
    """
    last_marks = (server.details.last_mark for server in view.servers)
    return master.lost_mark or next(filter(None, last_marks), None)


def _first_epoch(view: View, master: ServerView, base: Mark) -> int:
    """Return the lowest epoch that the first mark of a new term may have."""
    if view.named != master.address:
        # It may never be named, so a later master in this epoch must be able to outrank it.
        return view.epoch
    if len(view.sentinels) < view.sentinel_count and view.epoch <= base.epoch:
        return view.epoch + 1  # an absent Sentinel may have promoted a server that is absent too
    return view.epoch


def _tail(view: View, master: ServerView) -> int:
    """Return a lower bound for the master's tail, which its own guard may not have measured yet.

    Linked replicas are skipped: their tail is not measured, so a reported one predates their sync.
    """
    tails = (
        other.details.tail
        for other in view.servers
        if not other.is_linked
        if other.mark == master.mark and compare.by_offsets(master, other) is Offsets.COVERS
    )
    return max(master.details.tail, master.details.min_tail, *tails)
