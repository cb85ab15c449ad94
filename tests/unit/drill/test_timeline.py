"""Recorded events, phases, and the progress of a round."""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import astuple, replace
from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest

from redis_ha import inventory
from redis_ha.drill import timeline
from redis_ha.drill.history import History, Operation, Outcome
from redis_ha.drill.load import Workload
from redis_ha.drill.timeline import (
    RESPONSES,
    Event,
    Phases,
    RoundMonitor,
    Timeline,
    election_events,
    phase_times,
)
from redis_ha.errors import Unreachable
from redis_ha.providers import routes
from redis_ha.wait import now_s, wait_until
from tests.unit import builders, resp
from tests.unit.builders import operation, writes

SWITCH = "mymaster 10.0.0.1 6379 10.0.0.2 6379"


def test_timeline_records_sentinels_and_roles(tmp_path: Path) -> None:
    def message(*words: str) -> bytes:
        return resp.array(*(resp.bulk(word) for word in words))

    def sentinel(words: list[str]) -> bytes:
        if words[0] != "PSUBSCRIBE":
            return resp.OK
        confirmed = resp.array(resp.bulk("psubscribe"), resp.bulk("*"), b":1\r\n")
        return confirmed + message("pmessage", "*", "+switch-master", SWITCH)

    roles = iter(["slave", "slave"])

    def node(words: list[str]) -> bytes:
        return message(next(roles, "master")) if words[0] == "ROLE" else resp.OK

    with resp.served(sentinel) as sentinel_port, resp.served(node) as port:
        default = inventory.load("default")
        spec = builders.changed(default.node("redis2"), sentinels=(sentinel_port,))
        topology = builders.changed(
            default, nodes=(spec,), redis=builders.changed(default.redis, port=port)
        )
        hosts = [builders.folder_host(spec, tmp_path, "127.0.0.1")]
        start_s = now_s()
        with Timeline(builders.environment(hosts, topology, tmp_path)) as recorder:
            wait_until(lambda: len(recorder.events) == 3, what="three events", timeout_s=5)
    assert {(event.source, event.kind, event.detail) for event in recorder.events} == {
        (f"redis2:{sentinel_port}", "+switch-master", SWITCH),
        ("redis2", "role", "slave"),
        ("redis2", "role", "master"),
    }
    assert [start_s < event.at_s < now_s() for event in recorder.events] == [True] * 3
    assert 0 < recorder.ping_s() < 5


def test_ping_time_is_that_of_slowest_node(tmp_path: Path) -> None:
    recorder = Timeline(builders.folders(tmp_path))
    assert recorder.ping_s() == 0.0
    recorder._response_s["redis1"].extend([0.01] * 100)
    recorder._response_s["redis2"].extend([9.0] * RESPONSES + [0.03] * RESPONSES)
    assert recorder.ping_s() == pytest.approx(0.03)


EVENTS = [
    Event(10.0, "redis1", "role", "down"),
    Event(12.0, "redis2:26379", "+sdown", "master mymaster 10.0.0.1 6379"),
    Event(12.1, "redis3:26379", "+sdown", "master mymaster 10.0.0.1 6379"),
    Event(12.2, "redis2:26379", "+odown", "master mymaster 10.0.0.1 6379 #quorum 2/2"),
    Event(12.3, "redis2:26379", "+elected-leader", "master mymaster 10.0.0.1 6379"),
    Event(12.5, "redis2", "role", "master"),
    Event(13.0, "redis2:26379", "+switch-master", SWITCH),
    Event(13.1, "redis3:26379", "+switch-master", SWITCH),
]


def split(events: list[Event], first_write_s: float | None = 13.2) -> list[float | None]:
    times = phase_times(events, 10.0, "redis1", first_write_s)
    return [None if value is None else round(value, 3) for value in astuple(times)]


def test_each_phase_counts_from_the_fault_to_its_first_event() -> None:
    assert split(EVENTS) == [2.0, 2.2, 2.3, 2.5, 3.0, 3.2]


def test_a_phase_that_did_not_happen_is_none() -> None:
    assert split(EVENTS[:3], None) == [2.0, None, None, None, None, None]
    assert phase_times([], 10.0, "redis1", None) == Phases()


def test_new_master_is_visible_as_soon_as_the_leader_names_it() -> None:
    events = [
        Event(13.0, "redis2:26379", "+promoted-slave"),
        Event(14.0, "redis2:26379", "+switch-master"),
    ]
    assert phase_times(events, 10.0, "redis1", 13.1).visible_s == 3.0


NO_PHASES = {
    "before the fault": [replace(event, at_s=event.at_s - 5) for event in EVENTS],
    "of replicas and Sentinels": [
        Event(11, "redis2:26379", "+sdown", "slave 10.0.0.3:6379 @ mymaster 10.0.0.1 6379"),
        Event(11, "redis2:26379", "+sdown", "sentinel 5b6e 10.0.0.1 26379 @ mymaster"),
        Event(11, "redis2:26379", "-sdown", "master mymaster 10.0.0.1 6379"),
    ],
    "the old master's own word": [
        Event(11, "redis1", "role", "down"),
        Event(12, "redis1", "role", "master"),
    ],
    "another role": [Event(11, "redis3", "role", "slave")],
}


@pytest.mark.parametrize("events", NO_PHASES.values(), ids=NO_PHASES)
def test_unrelated_events_are_no_phase(events: list[Event]) -> None:
    assert split(events, None) == [None] * 6


def vote(at_s: float, node: str, leader: str, epoch: int) -> Event:
    return Event(at_s, f"{node}:26379", "+vote-for-leader", f"{leader} {epoch}")


def test_votes_of_one_epoch_count_as_one_election() -> None:
    before = vote(9.0, "redis1", "aa01", 4)
    split_vote = [vote(12.2, "redis2", "aa02", 5), vote(12.2, "redis3", "aa03", 5)]
    again = [vote(32.8, "redis2", "aa02", 6), vote(32.9, "redis3", "aa02", 6)]
    assert election_events([*EVENTS, before], 10.0) == 0
    assert election_events([before, *split_vote], 10.0) == 1
    assert election_events([before, *split_vote, *again], 10.0) == 2


RIVAL = vote(12.2, "redis3", "aa03", 5)
OTHER_VOTES = {
    "another candidate": ([RIVAL], True),
    "another candidate, and a leader": ([RIVAL, *EVENTS], False),
    "none": ([], False),
    "the same candidate": ([vote(12.2, "redis3", "aa02", 5)], False),
    "another epoch": ([vote(32.8, "redis3", "aa03", 6)], False),
    "before the fault": ([vote(9.0, "redis3", "aa03", 5)], False),
}


@pytest.mark.parametrize(("others", "is_split"), OTHER_VOTES.values(), ids=OTHER_VOTES)
def test_a_split_vote_has_rivals_and_no_leader(others: list[Event], *, is_split: bool) -> None:
    assert timeline.has_split_vote([vote(12.2, "redis2", "aa02", 5), *others], 10.0) is is_split


FAULT_S = 100.0
ROUND_EVENTS = [
    Event(102.1, "redis2:26379", "+sdown", "master mymaster"),
    Event(102.4, "redis2", "role", "master"),
]


class GrowingLoad:
    """A load with further operations at each call."""

    def __init__(self, *parts: list[Operation]) -> None:
        self.parts = list(parts)
        self.operations: list[Operation] = []

    def read_history(self) -> History:
        self.operations += self.parts.pop(0) if self.parts else []
        return History(self.operations)


def monitor(load: GrowingLoad) -> RoundMonitor:
    events = SimpleNamespace(events=ROUND_EVENTS)
    return RoundMonitor("kill master", "redis1", cast(Timeline, events), cast(Workload, load))


def test_status_before_fault_has_no_phases() -> None:
    status = monitor(
        GrowingLoad(writes(3), writes(2, Outcome.FAILED), writes(1, Outcome.INDETERMINATE))
    ).status()
    assert (status.since_s, status.phases.sdown_s) == (None, None)
    assert (status.confirmed, status.failed, status.indeterminate) == (3, 0, 0)
    assert status.stage == "waiting until every client writes"


def test_status_counts_the_same_writes_as_the_verdict() -> None:
    others = [
        operation(1.0, client="unconfirmed-1"),
        operation(1.0, client="naive-1", outcome=Outcome.FAILED),
        operation(1.0, client="reader-1", outcome=Outcome.FAILED),
        operation(1.0, client="typo3-page-1"),
    ]
    status = monitor(GrowingLoad([*writes(3), *writes(1, Outcome.INDETERMINATE), *others])).status()
    assert (status.confirmed, status.failed, status.indeterminate) == (3, 0, 1)


def test_status_during_fault_has_phases_and_new_writes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(timeline, "now_s", lambda: FAULT_S + 3)
    old = [operation(FAULT_S + 0.5, "redis1")]
    new = [operation(FAULT_S + 3.3, "redis2"), operation(FAULT_S + 3.4, "redis2")]
    load = GrowingLoad(writes(2), [*old, *writes(2, Outcome.FAILED)], new)
    round_ = monitor(load)
    round_.status()
    round_.fault_started(FAULT_S)
    status = round_.status()
    assert status.since_s == pytest.approx(3)
    assert status.phases.sdown_s == pytest.approx(2.1)
    assert status.phases.promoted_s == pytest.approx(2.4)
    assert (status.confirmed, status.failed, status.phases.first_write_s) == (3, 2, None)
    status = round_.status()
    assert status.confirmed == 5
    assert status.phases.first_write_s == pytest.approx(3.3)


def test_interrupt_is_reported_and_raised() -> None:
    round_, lines = monitor(GrowingLoad()), list[str]()
    round_.log = lines.append
    with pytest.raises(KeyboardInterrupt), round_.announce_interrupt():
        raise KeyboardInterrupt
    assert round_.status().stage == "interrupted, healing"
    assert lines == [f"healing kill master …; {timeline.SECOND_INTERRUPT}"]


@pytest.mark.parametrize(("presses", "expected"), [(1, "was reverted"), (2, "heal`")])
def test_fault_counts_as_reverted_unless_its_healing_was_interrupted(
    presses: int, expected: str
) -> None:
    @contextmanager
    def fault() -> Iterator[None]:
        try:
            yield
        finally:
            if presses == 2:
                raise KeyboardInterrupt

    round_, lines = monitor(GrowingLoad()), list[str]()
    round_.log = lines.append
    with (
        pytest.raises(KeyboardInterrupt),
        round_.report_healing(),
        fault(),
        round_.announce_interrupt(),
    ):
        raise KeyboardInterrupt
    assert expected in lines[-1]


def test_recording_continues_after_a_lost_ssh_connection(tmp_path, monkeypatch):
    attempts = Counter()

    def connect(address, port, _):
        attempts[address, port] += 1
        raise Unreachable("no SSH")

    monkeypatch.setattr(routes, "connect", connect)
    with Timeline(builders.folders(tmp_path)) as recorder:
        wait_until(
            lambda: len(attempts) == 6 and min(attempts.copy().values()) > 1,
            what="each server is tried again",
            timeout_s=30,
        )
    assert {event.detail for event in recorder.events} == {"unknown"}
