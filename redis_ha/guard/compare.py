"""Compare the data of servers: which one has all confirmed writes, and which one takes over."""

from __future__ import annotations

from .mark import NO_DOUBT, Mark, reaches
from .view import Report, Server, View

NO_REPORT = Report()


def covers(one: Server, other: Server) -> bool:
    """Say whether a server has all writes of another one, or is of a later reign."""
    if one.address == other.address or (other.is_linked and other.follows == one.address):
        return True
    mark, other_mark = one.mark, other.mark
    is_unmarked = not (mark and other_mark) or (mark, other_mark) != (one.loaded, other.loaded)
    if is_unmarked and (by_offsets := _covers_by_offsets(one, other)) is not None:
        return by_offsets
    if mark is None or other_mark is None:
        is_before_marks = mark is other_mark and not (one.note or other.note)
        return other.is_empty or (is_before_marks and one.has_keys)
    if mark.order != other_mark.order or mark.set_id != other_mark.set_id:
        return reaches(mark, other_mark)
    return _covers_tail(one, other)


def _covers_by_offsets(one: Server, other: Server) -> bool | None:
    """Compare within a replication history; None if that does not tell, as after a restart."""
    offsets = dict(one.offsets)
    for history, offset in other.offsets:
        if history in offsets:
            has_gone_on = offset < other.offsets[0][1] and offsets[history] >= offset
            return None if has_gone_on else offsets[history] >= offset
    return None


def _covers_tail(one: Server, other: Server) -> bool:
    """Compare the writes after the same mark. Offsets also count pings, and tails do not.

    A file that was rewritten since the mark may hide writes. The file that shows more wins, and
    the rewritten one if they show the same. `replaced_writes` allows for a wrong result.
    """
    by_offsets = _covers_by_offsets(one, other)
    own, theirs = one.report or NO_REPORT, other.report or NO_REPORT
    if by_offsets or (own.is_exact and theirs.is_exact):
        return by_offsets or own.tail >= theirs.tail
    if by_offsets is False:
        return False
    if theirs.tail < 0:  # if it has followed another master, only its file can tell
        return not other.is_running or (one.is_running and not (one.offsets and other.offsets))
    if own.is_exact:
        return own.tail > theirs.tail
    return max(0, own.tail) >= theirs.tail


def _are_unrelated(one: Server, other: Server) -> bool:
    """Say whether two servers have replication histories, and none in common."""
    histories, others = dict(one.offsets).keys(), dict(other.offsets).keys()
    return bool(histories and others) and histories.isdisjoint(others)


def enough(size: int, min_replicas: int) -> int:
    """Return how many intact servers have every confirmed write between them.

    If fewer than half the servers confirm a write, there is no guarantee, and a majority counts.
    """
    return min(size - min_replicas, size // 2 + 1) if min_replicas else size


def is_backed(view: View, server: Server) -> bool:
    """Say whether a server has every confirmed write that still exists."""
    if server.is_loading:
        return False
    if any(other.is_chosen for other in view.servers):
        return server.is_chosen
    covered = [other for other in view.servers if not other.is_loading and covers(server, other)]
    if sum(other.is_intact for other in covered) >= enough(view.size, view.min_replicas):
        return True
    if sum(other.report is not None or other.is_running for other in covered) < view.size:
        return False
    # If all data have vanished, the disks may only not be mounted.
    return not (view.is_durable and server.is_empty and any(other.note for other in covered))


def is_proven(view: View, server: Server) -> bool:
    """Say whether servers without a restart back a server: a power cut loses the last second."""
    has_resumed = server.is_master and not server.offsets[1:]
    running = [other for other in view.servers if other.is_running and other.is_intact]
    needed = enough(view.size, view.min_replicas)
    covered = sum(covers(server, other) and not _is_guess(server, other) for other in running)
    return covered >= needed and not (has_resumed or server.is_chosen)


def _is_guess(one: Server, other: Server) -> bool:
    """Say whether the other server may have writes that no mark, offset or file shows."""
    has_same_mark = one.mark is not None and one.mark == other.mark
    return has_same_mark and _are_unrelated(one, other) and not (other.report or NO_REPORT).is_exact


def has_newer(view: View, server: Server) -> bool:
    """Say whether another server has a newer mark, or has had one."""
    mark = server.mark
    return mark is not None and any(
        other.set_id == mark.set_id and other.order > mark.order
        for other in _marks(view, without=server.address)
    )


def _marks(view: View, without: str = "") -> list[Mark]:
    """Return the marks and notes of all servers but the linked replicas of one."""
    servers = [one for one in view.servers if not (one.is_linked and one.follows == without)]
    return [mark for server in servers for mark in (server.mark, server.note) if mark]


def successor(view: View) -> Server | None:
    """Return the server that takes over if there is no master; None if the set has to wait."""
    named = view.named
    candidates = [
        server
        for server in view.servers
        if server.report
        and (server.report.is_eligible or server.is_chosen or server.address == named)
        and is_backed(view, server)
    ]
    if any(is_proven(view, server) for server in candidates) and not is_patient(view):
        # The replicas of a restarted master need a full copy, which takes long with many data.
        candidates = [server for server in candidates if server.is_running or not server.is_large]

    def rank(server: Server) -> tuple[int, bool, bool, int]:
        covered = sum(covers(server, other) for other in view.servers if not other.is_loading)
        tail = (server.report or NO_REPORT).tail
        return covered, server.address == named, server.is_running, tail

    return max(candidates, key=rank, default=None)


def is_outdone(view: View, master: Server) -> bool:
    """Say whether a successor shows more data, and only restarted servers back the master."""
    best = successor(view)
    if best is None or covers(master, best) or is_proven(view, master):
        return False
    return best.mark != master.mark or (best.report or NO_REPORT).tail > 0


def is_patient(view: View) -> bool:
    """Say whether the master restarts in place."""
    return any(sentinel.is_patient for sentinel in view.sentinels)


def next_mark(view: View, master: Server) -> Mark:
    """Return the mark that follows a master's, without a new time. A new master begins a reign."""
    old = master.mark
    epoch = view.epoch if view.named == master.address else 0
    if old and _continues_reign(view, master, old, epoch):
        mark = old._replace(epoch=max(old.epoch, epoch), time_ms=old.time_ms + 1)
        return mark.with_doubt(NO_DOUBT) if master.replicas >= view.size - 1 else mark
    # After FUNCTION FLUSH, another guard may report the last mark before that of the master does.
    flushed = next(filter(None, ((one.report or NO_REPORT).had for one in view.servers)), None)
    base = old or master.note or flushed or Mark(master.author, 0, 0, 0, "")
    known = [base, *(mark for mark in _marks(view) if mark.set_id == base.set_id)]
    report = master.report or NO_REPORT
    if 0 < len(view.sentinels) < view.sentinel_count and epoch <= base.epoch:
        epoch += 1  # an absent Sentinel may have promoted a server that is absent too
    mark = Mark(
        set_id=base.set_id,
        epoch=max(epoch, *(mark.epoch for mark in known)),
        reign=max(mark.reign for mark in known) + 1,
        time_ms=base.time_ms + 1,
        author=master.author,
        parent_reign=old.reign if old else 0,
        parent_ms=old.time_ms if old else 0,
        parent_tail=max(report.tail, report.least),
        is_sure=int(is_proven(view, master)),
        parent_author=old.author if old else "",
    )
    if old and (old.doubt != NO_DOUBT or mark.is_sure):
        return mark.with_doubt(old.doubt)
    return mark.with_doubt((mark.parent_reign, mark.parent_ms, mark.parent_tail))


def _continues_reign(view: View, master: Server, mark: Mark, epoch: int) -> bool:
    if mark.author != master.author or master.note:
        return False
    if view.min_replicas:  # one that is promoted again gets a first mark from its replicas
        return epoch <= mark.epoch or master.replicas >= view.min_replicas
    # Two failovers may get the same epoch. Without a guarantee, the master that is named stays.
    return not (epoch and has_newer(view, master))


def replaced_writes(view: View, master: Server, server: Server) -> tuple[bool, bool]:
    """Say whether a copy of a master may replace writes that it lacks, and confirmed ones."""
    mark, own, report = master.mark, server.mark, server.report or NO_REPORT
    if server.is_empty or _covers_by_offsets(master, server):
        return False, False
    if mark is None:
        return True, False
    if own and (mark.set_id != own.set_id or own.author == master.author):
        return (mark.set_id != own.set_id,) * 2
    if mark.author != master.author:
        mark = next_mark(view, master)
    confirms = view.min_replicas >= max(1, view.size // 2)
    is_doubtful = confirms and not mark.is_sure
    if own is None:  # in the first reign, these are data from before the first mark
        return True, is_doubtful and view.is_durable and mark.parent_reign > 0
    position, start = (own.reign, own.time_ms), (mark.parent_reign, mark.parent_ms)
    is_lacking = (position, report.tail) > (start, mark.parent_tail)
    # A power cut may take all marks of a reign. Then the next master uses its number again.
    is_lacking |= own.reign == mark.parent_reign and own.author != mark.parent_author
    # A rewritten file may hide writes. That is likely if it shows fewer than the master had.
    is_hiding = position == start and not report.is_exact
    is_lacking |= is_hiding and 0 <= report.tail < mark.parent_tail
    # While a running server rewrites its file, that shows nothing.
    is_lacking |= is_hiding and report.tail < 0 and server.is_running and view.is_durable
    # It may also hide that a first mark has replaced a later one.
    is_first = own.is_first and not report.is_exact
    is_lacking |= is_first and own.reign == mark.parent_reign and position < start
    # The proof of a reign holds only for the writes of the reign that it follows.
    is_parent = (own.reign, own.author) == (mark.parent_reign, mark.parent_author)
    if not is_parent and confirms and NO_DOUBT < mark.doubt < (*position, report.tail):
        return True, True
    is_earlier = own.reign < mark.parent_reign
    return is_lacking or is_hiding or is_first or is_earlier, is_lacking and is_doubtful
