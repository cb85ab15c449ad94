"""Find the changes of master in the events of Sentinels and guards, each with its cause."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from redis_ha.cluster.reading.logs import SentinelEvent, ServerName

BEFORE_S = 60
"""An older event is not the cause of a change."""
AFTER_S = 2
"""A guard logs its hand-over after the Sentinels have logged the new master."""
CAUSES = {
    "guard-hands": "its Redis exited, and its guard handed over",
    "guard-takes": "it was unreachable, and the guard of the new master took over",
    "+sdown": "it did not answer, and the Sentinels replaced it",
    "+try-failover": "a Sentinel was asked for a failover",
    "guard-announces": "a guard corrected the Sentinels",
    "+vote-for-leader": "a planned hand-over, for a switchover or a stop",
}
"""The causes, by the event that shows each. The first entry whose event occurred wins."""
DETAILS = ("slow-command", "guard-leaves")
"""The events of the old master that add to the cause."""


@dataclass(frozen=True)
class MasterChange:
    """A change of master, at the time at which the first Sentinel logged it."""

    at: str
    old: str
    new: str
    cause: str


def find_changes(events: Sequence[SentinelEvent], name: ServerName) -> Iterator[MasterChange]:
    """Yield each change once, although every Sentinel logs it. The events are sorted by time."""
    master, start = "", 0
    for index, event in enumerate(events):
        match event.event, event.detail.split():
            case "+switch-master", [_, old_address, old_port, new_address, new_port]:
                old, new = name(old_address, old_port), name(new_address, new_port)
                if new != master:
                    before = _near(event, events[start:index], BEFORE_S)
                    after = _near(event, events[index:], AFTER_S)
                    yield MasterChange(event.at, old, new, _cause(old, before, after))
                    master, start = new, index


def _cause(old: str, before: list[SentinelEvent], after: list[SentinelEvent]) -> str:
    of_old = [event for event in (*before, *after) if event.sentinel == old]
    names = {event.event for event in before} - {"+sdown", "guard-hands"}
    names |= {event.event for event in of_old if event.event == "guard-hands"}
    if _was_down(_before_failover(before)):
        names.add("+sdown")
    causes = (cause for name, cause in CAUSES.items() if name in names)
    details = (event.says for event in of_old if event.event in DETAILS)
    return "; ".join([next(causes, "the logs do not show the cause"), *details])


def _before_failover(events: list[SentinelEvent]) -> list[SentinelEvent]:
    """Return what a Sentinel logged before it began the last failover, or else all events.

    A failover continues if the master answers again during the election.
    """
    for index, start in reversed(list(enumerate(events))):
        if start.event == "+try-failover":
            return [event for event in events[:index] if event.sentinel == start.sentinel]
    return events


def _was_down(events: list[SentinelEvent]) -> bool:
    """Return True if the Sentinels' last report on the master was that it does not answer."""
    of_master = (event.event for event in events if event.detail.startswith("master "))
    return [name for name in of_master if name in ("+sdown", "-sdown")][-1:] == ["+sdown"]


def _near(
    change: SentinelEvent, events: Sequence[SentinelEvent], within_s: float
) -> list[SentinelEvent]:
    at, limit = datetime.fromisoformat(change.at), timedelta(seconds=within_s)
    return [event for event in events if abs(datetime.fromisoformat(event.at) - at) < limit]
