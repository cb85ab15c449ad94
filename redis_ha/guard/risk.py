"""Assess what a server may lose by syncing from a master, and what the whole set has lost."""

from __future__ import annotations

from enum import Enum, auto

from .compare import Offsets, by_offsets, source, successor
from .mark import NOWHERE, Mark
from .terms import next_mark
from .view import ServerView, View

SETBACK_MS = 5000
"""Data that are this much older than a note have lost more than a power cut takes."""


class Risk(Enum):
    """The most valuable writes that a sync from the master may destroy."""

    NOTHING = auto()
    UNCONFIRMED = auto()  # the guard keeps the files
    CONFIRMED = auto()  # it also raises the alarm


def setback(view: View, server: ServerView) -> Mark | None:
    """Return the newest lost mark if the set is about to resume with this server's older data.

    As many guards must have noted newer data as it takes servers to confirm a write.
    """
    mark = server.mark
    if mark is None or not view.is_durable or any(other.is_chosen for other in view.servers):
        return None
    notes = [
        note
        for note in (other.lost_mark for other in view.servers)
        if note and note.set_id == mark.set_id and note.order > mark.order
        if note.time_ms - mark.time_ms > SETBACK_MS
    ]
    if len(notes) <= view.min_replicas or (successor(view) or source(view)) is not server:
        return None
    return max(notes, key=lambda note: note.order)


def risk_of_copy(view: View, master: ServerView, server: ServerView) -> Risk:
    """Return the worst loss that the server risks by syncing from the master."""
    if server.is_empty or by_offsets(master, server) is Offsets.COVERS:
        return Risk.NOTHING
    if master.mark is None:
        return Risk.UNCONFIRMED
    own = server.mark
    if own and own.set_id != master.mark.set_id:
        return Risk.CONFIRMED
    if own and own.master_id == master.run_id:  # this master has written the server's mark
        return Risk.NOTHING
    term = master.mark if master.mark.master_id == master.run_id else next_mark(view, master)
    return _risk_in_term(view, server, term)


def _risk_in_term(view: View, server: ServerView, term: Mark) -> Risk:
    """Return the risk by comparing the server with the start of the master's term."""
    own = server.mark
    # A proven term began with all confirmed writes, so any extra writes are unconfirmed.
    is_certain = term.is_proven or not view.has_guarantee
    extra_writes = Risk.UNCONFIRMED if is_certain else Risk.CONFIRMED
    if own is None:  # in the first term, these are data from before the first mark
        return extra_writes if view.is_durable and term.parent_term > 0 else Risk.UNCONFIRMED
    if view.has_guarantee and _is_outside_the_proof(own, server, term):
        return Risk.CONFIRMED
    if _is_ahead(own, server, term) or _is_probably_ahead(view, own, server, term):
        return extra_writes
    if _may_have_unmarked_writes(own, server, term):
        return Risk.UNCONFIRMED
    may_hide_writes = not server.details.is_exact and (_is_parent_mark(own, term) or own.is_first)
    return Risk.UNCONFIRMED if may_hide_writes or own.term < term.parent_term else Risk.NOTHING


def _is_parent_mark(own: Mark, term: Mark) -> bool:
    """Return True if the term began at this mark."""
    return (own.term, own.time_ms) == (term.parent_term, term.parent_ms)


def _is_outside_the_proof(own: Mark, server: ServerView, term: Mark) -> bool:
    """Return True if the server has writes from after the start of an earlier, unproven term.

    A proof covers only the term directly before it, so such writes may have been confirmed.
    """
    is_of_parent = (own.term, own.master_id) == (term.parent_term, term.parent_master_id)
    position = own.term, own.time_ms, server.details.tail
    return not is_of_parent and NOWHERE < term.unproven < position


def _is_ahead(own: Mark, server: ServerView, term: Mark) -> bool:
    """Return True if the server has writes past the start of the term, or from a rival master."""
    # A power cut may erase all marks of a term. The next master then reuses its number.
    is_rival = own.term == term.parent_term and own.master_id != term.parent_master_id
    return is_rival or (own.term, own.time_ms, server.details.tail) > term.start


def _may_have_unmarked_writes(own: Mark, server: ServerView, term: Mark) -> bool:
    """Return True if the server's tail may come from a master that never wrote a mark.

    Such a master leaves only a gap in the epochs. So does a failed election, hence no alarm.
    """
    tail = server.details.tail
    return term.epoch > own.epoch + 1 and tail != 0 and (own.term, own.time_ms, tail) != term.start


def _is_probably_ahead(view: View, own: Mark, server: ServerView, term: Mark) -> bool:
    """Return True if a rewrite of the server's file probably hides writes past the term's start."""
    file = server.details
    if file.is_exact:
        return False
    if not _is_parent_mark(own, term):  # a first mark that came late may have replaced a later one
        return own.is_first and own.term == term.parent_term and own.time_ms < term.parent_ms
    if file.tail < 0:  # the rewrite is still running, and the file shows nothing
        return server.has_replicated and view.is_durable
    return file.tail < term.parent_tail
