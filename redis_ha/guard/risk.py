"""What a server may lose if it copies a master."""

from __future__ import annotations

from enum import Enum, auto

from .compare import Offsets, by_offsets
from .mark import NOWHERE, Mark
from .terms import next_mark
from .view import ServerView, View


class Risk(Enum):
    """The worst that a copy of the master may replace."""

    NOTHING = auto()
    UNCONFIRMED = auto()  # the guard keeps the files
    CONFIRMED = auto()  # it also raises the alarm


def risk_of_copy(view: View, master: ServerView, server: ServerView) -> Risk:
    """Return the worst that a server can lose if it copies the master."""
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
    """Compare a server with the position at which the master's term began."""
    own = server.mark
    # If the term is proven, it began with all confirmed writes. So other writes are not confirmed.
    is_certain = term.is_proven or not view.has_guarantee
    extra_writes = Risk.UNCONFIRMED if is_certain else Risk.CONFIRMED
    if own is None:  # in the first term, these are data from before the first mark
        return extra_writes if view.is_durable and term.parent_term > 0 else Risk.UNCONFIRMED
    if view.has_guarantee and _is_outside_the_proof(own, server, term):
        return Risk.CONFIRMED
    if _is_ahead(own, server, term) or _is_probably_ahead(view, own, server, term):
        return extra_writes
    may_hide_writes = not server.details.is_exact and (_is_parent_mark(own, term) or own.is_first)
    return Risk.UNCONFIRMED if may_hide_writes or own.term < term.parent_term else Risk.NOTHING


def _is_parent_mark(own: Mark, term: Mark) -> bool:
    return (own.term, own.time_ms) == (term.parent_term, term.parent_ms)


def _is_outside_the_proof(own: Mark, server: ServerView, term: Mark) -> bool:
    """A proof covers only the term before it. An earlier term may have begun without one."""
    is_of_parent = (own.term, own.master_id) == (term.parent_term, term.parent_master_id)
    position = own.term, own.time_ms, server.details.tail
    return not is_of_parent and NOWHERE < term.unproven < position


def _is_ahead(own: Mark, server: ServerView, term: Mark) -> bool:
    """Return whether the server has writes from after the start of the term, or of a rival."""
    # A power cut may take all marks of a term. Then the next master uses its number again.
    is_rival = own.term == term.parent_term and own.master_id != term.parent_master_id
    return is_rival or (own.term, own.time_ms, server.details.tail) > term.start


def _is_probably_ahead(view: View, own: Mark, server: ServerView, term: Mark) -> bool:
    """Return whether a rewrite of the server's file is likely to hide such writes."""
    file = server.details
    if file.is_exact:
        return False
    if not _is_parent_mark(own, term):  # a first mark that came late may have replaced a later one
        return own.is_first and own.term == term.parent_term and own.time_ms < term.parent_ms
    if file.tail < 0:  # the rewrite still runs, and the file shows nothing
        return server.has_replicated and view.is_durable
    return file.tail < term.parent_tail
