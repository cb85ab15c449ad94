"""Problems of a round."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from redis_ha.drill import analysis
from redis_ha.drill.analysis import Analysis
from redis_ha.drill.evidence import Evidence
from redis_ha.drill.expected import MOVES, Expected, expected_result
from redis_ha.drill.history import NO_MASTER, History, Operation, Outcome
from redis_ha.drill.record import Round
from redis_ha.drill.timeline import Event
from redis_ha.drill.web_history import LOGGED_OUT, OLD_TEXT, WENT_BACK, EditedPage
from tests.unit.builders import NAMES, operation, snapshot
from tests.unit.saved_round import (
    FAULT_S,
    HEALED_S,
    INJECTION,
    failover_evidence,
    lacking,
    operations,
)

Spoil = Callable[[list[Operation]], list[Operation]]


def problems(evidence: Evidence, history: list[Operation]) -> list[str]:
    return list(analysis.problems_of(Analysis(evidence, History(history))))


def test_normal_failover_has_no_problem() -> None:
    assert problems(failover_evidence(), operations()) == []


def test_late_reply_to_third_party_client_is_no_problem() -> None:
    late = operation(103.5, "redis1", client="ioredis-1")
    assert problems(failover_evidence(), [*operations(), late]) == []


def test_a_site_must_come_back() -> None:
    failed = operation(HEALED_S + 1, None, Outcome.FAILED, client="site-page-1")
    served = operation(HEALED_S + 2, None, client="site-page-1")
    assert problems(failover_evidence(), [*operations(), failed, served]) == []
    assert problems(failover_evidence(), [*operations(), failed]) == [
        "the site served no page after the fault had healed"
    ]


def test_a_site_is_back_with_its_first_page_after_the_last_error() -> None:
    pages = [operation(FAULT_S + at_s, None, client="site-page-1") for at_s in (1, 3, 9)]
    failed = operation(FAULT_S + 2, None, Outcome.FAILED, client="site-page-1")
    assert Analysis(failover_evidence(), History([*pages, failed])).first_write_s("site-page") == 3


def of_redis1(history: list[Operation]) -> list[Operation]:
    return [op for op in history if op.node == "redis1"]


def until_healed(history: list[Operation]) -> list[Operation]:
    return [op for op in history if op.ended_s < HEALED_S]


def with_an_answer_of_redis1(history: list[Operation]) -> list[Operation]:
    return [*history, operation(103.5, "redis1", client="unconfirmed-1")]


def as_it_is(history: list[Operation]) -> list[Operation]:
    return history


def refused(ended_s: float, reply: str) -> Operation:
    return replace(operation(ended_s, "redis2", Outcome.FAILED), error=reply)


ALONE = replace(INJECTION, targets=("redis2", "redis3"))
DARK = replace(INJECTION, targets=NAMES, loses_cache=True)
WRONG: dict[str, tuple[Evidence, Spoil, str]] = {
    "nobody takes over": (
        failover_evidence(),
        of_redis1,
        "no other node took a write while the fault lasted",
    ),
    "a split vote": (
        replace(
            failover_evidence(),
            events=(Event(102.0, "redis2:26379", "-failover-abort-not-elected"),),
        ),
        of_redis1,
        "split vote: no Sentinel got a majority; the next election follows after 2 x "
        "failover-timeout",
    ),
    "no failover": (
        failover_evidence(after=snapshot()),
        as_it_is,
        "redis1 is still master: there was no failover",
    ),
    "silence in the end": (
        failover_evidence(),
        until_healed,
        "no write was confirmed after the fault had healed",
    ),
    "nobody takes over, and a node said why": (
        failover_evidence(),
        lambda history: [*of_redis1(history), refused(104.0, "OOM"), refused(103.0, "MISCONF")],
        "no other node took a write while the fault lasted: redis2 replied OOM",
    ),
    "silence in the end, and a node said why": (
        failover_evidence(),
        lambda history: [*until_healed(history), refused(107.0, "OOM"), refused(108.0, NO_MASTER)],
        "no write was confirmed after the fault had healed: redis2 replied OOM",
    ),
    "two masters": (
        failover_evidence(),
        with_an_answer_of_redis1,
        "redis1 acknowledged 1 writes after redis2 had begun to",
    ),
    "a replica lacks writes": (
        failover_evidence(survivors=lacking("before:7", nodes=["redis3"])),
        as_it_is,
        "redis3 lacks 1 writes that redis2 has",
    ),
    "writes that had to be refused": (
        failover_evidence(strike=ALONE, after=snapshot()),
        lambda history: [*of_redis1(history), operation(104.0), operation(107.0)],
        "1 writes were acknowledged that redis1 should have refused",
    ),
    "no disk had them": (
        failover_evidence(strike=DARK, after=snapshot(), survivors=lacking("before:7")),
        lambda history: [*of_redis1(history), operation(107.0)],
        "all nodes lost power before the last 0.07 s were on disk (appendfsync)",
    ),
    "no disk had a write from just after the fault": (
        failover_evidence(strike=DARK, after=snapshot()),
        lambda history: [*of_redis1(history), operation(FAULT_S + 0.1, "redis1")],
        "all nodes lost power before the last writes were on disk (appendfsync)",
    ),
}


@pytest.mark.parametrize(("evidence", "spoil", "problem"), WRONG.values(), ids=WRONG)
def test_problem_is_reported(evidence: Evidence, spoil: Spoil, problem: str) -> None:
    assert problem in problems(evidence, spoil(operations()))


ONE_REPLICA = replace(INJECTION, targets=("redis3",))
PLANNED = replace(INJECTION, leads_to="switchover")
NO_FAILOVER = "no other node took a write while the fault lasted"
NOT_REFUSED = "1 writes were acknowledged that redis1 should have refused"
DURING, AFTER = 104.5, HEALED_S + 1
VERDICTS = {  # the fault, the nodes that confirm writes during and after it: right, and wrong
    Expected.FAILOVER: (INJECTION, ("redis2", "redis2"), (None, "redis2"), NO_FAILOVER),
    Expected.SWITCHOVER: (PLANNED, ("redis2", "redis2"), (None, "redis2"), NO_FAILOVER),
    Expected.STAYS: (
        *(ONE_REPLICA, ("redis1", "redis1"), (None, "redis1")),
        "no write was confirmed while the fault lasted",
    ),
    Expected.REFUSES: (ALONE, (None, "redis1"), ("redis1", "redis1"), NOT_REFUSED),
    Expected.OUTAGE: (DARK, (None, "redis1"), ("redis1", "redis1"), NOT_REFUSED),
    Expected.EITHER: (
        *(replace(INJECTION, leads_to="either"), (None, "redis1"), ("redis1", None)),
        "no write was confirmed after the fault had healed",
    ),
}


def judged(evidence: Evidence, during: str | None, after: str | None) -> Round:
    """Judge a round in which these nodes confirm a write during and after the fault."""
    later = [operation(at_s, node) for at_s, node in ((DURING, during), (AFTER, after)) if node]
    history = [*of_redis1(operations()), *later]
    survivors = dict.fromkeys(NAMES, frozenset(write.key for write in history))
    return analysis.analyze(replace(evidence, survivors=survivors), History(history))


@pytest.mark.parametrize("expected", Expected)
def test_each_expected_result_has_a_history_that_misses_only_it(expected: Expected) -> None:
    injection, right, wrong, problem = VERDICTS[expected]
    assert expected_result(injection) is expected
    evidence = failover_evidence(strike=injection)
    if expected not in MOVES:
        evidence = replace(evidence, after=snapshot())
    assert judged(evidence, *right).verdict == "valid"
    result = judged(evidence, *wrong)
    assert (result.verdict, result.problems, result.writes.lost) == ("invalid", (problem,), 0)


def test_a_restore_confirms_no_write_while_it_lasts() -> None:
    planned = replace(INJECTION, leads_to="stays")
    evidence = failover_evidence(strike=planned, after=snapshot())
    assert judged(replace(evidence, name="restore-0a1b"), None, "redis1").verdict == "valid"
    assert judged(replace(evidence, name="setting-0a1b"), None, "redis1").verdict == "invalid"


def test_isolated_master_may_write_until_max_lag() -> None:
    history = [*of_redis1(operations()), operation(FAULT_S + 2.9), operation(107.0)]
    assert problems(failover_evidence(strike=ALONE, after=snapshot()), history) == []


def test_static_client_on_old_master_is_no_problem() -> None:
    assert (
        problems(failover_evidence(), [*operations(), operation(103.5, "redis1", client="naive-1")])
        == []
    )


# --- visitors of the web node

KEY = "drill:php-session-1:1"


def page(error: str | None = None, key: str = KEY) -> Operation:
    """Return a page that was served, on redis2 after the fault."""
    return replace(operation(104.0, "redis2", client="php-session-1", key=key), error=error)


def held(from_s: float, holder: str) -> Operation:
    return Operation(holder, f"drill:lock-1:{holder}.1", from_s, from_s + 1, Outcome.HELD, "redis2")


def with_session(sessions: str | None = "redis-ha", **changes: Any) -> Evidence:
    """Return evidence in which every node has the visitor's write."""
    evidence = failover_evidence(sessions=sessions, strike=replace(INJECTION, **changes))
    keys_by_node = {name: frozenset({*keys, KEY}) for name, keys in evidence.survivors.items()}
    return replace(evidence, survivors=keys_by_node)


DOUBLED = [held(104.0, "php-lock-1"), held(104.5, "php-lock-2")]
POWER: dict[str, Any] = {"takes_sentinels": True, "is_silent": True}
VISITED: dict[str, tuple[Evidence, list[Operation], list[str]]] = {
    "nothing": (with_session(), [page(), *DOUBLED[:1]], []),
    "logged out": (with_session(), [page(LOGGED_OUT)], ["visitors were logged out 1 times"]),
    "older": (with_session(), [page(WENT_BACK)], ["sessions were rolled back 1 times"]),
    "older, where nobody promised": (with_session("php-redis"), [page(WENT_BACK)], []),
    "lost": (
        with_session(),
        [page(key="drill:php-session-1:2")],
        ["1 confirmed session writes are lost"],
    ),
    "two with a lock": (
        with_session(),
        DOUBLED,
        ["two requests held the same session lock 1 times"],
    ),
    "two with a lock, the power gone": (with_session(**POWER), DOUBLED, []),
    "two with a lock, cut off": (with_session(takes_sentinels=True, cuts=True), DOUBLED, []),
}


@pytest.mark.parametrize(("evidence", "more", "expected"), VISITED.values(), ids=VISITED)
def test_problems_of_visitors(
    evidence: Evidence, more: list[Operation], expected: list[str]
) -> None:
    assert problems(evidence, [*operations(), *more]) == expected


def failed_page(fault: str, deadline_s: float | None, **changes: Any) -> list[str]:
    """Return the problems with HTTP errors of a round in which one page failed."""
    evidence = replace(
        with_session(),
        name=f"{fault}-ab12",
        deadlines_s={} if deadline_s is None else {"php-session": deadline_s},
        **changes,
    )
    failed = replace(page("503", "drill:php-session-1:2"), outcome=Outcome.FAILED)
    return [text for text in problems(evidence, [*operations(), page(), failed]) if "pages" in text]


@pytest.mark.parametrize(
    "fault", ["kill", "switchover", "hang", "power", "partition", "partition-web"]
)
def test_an_http_error_in_a_short_outage_is_a_problem(fault: str) -> None:
    (problem,) = failed_page(fault, 30.0)
    assert problem.startswith("1 pages of php-session failed (503), although the outage of ")


def test_an_http_error_is_allowed_if_the_page_cannot_wait_long_enough() -> None:
    assert failed_page("kill", None) == []
    assert failed_page("kill", 2.0) == []
    assert failed_page("restore", 30.0) == []
    assert failed_page("kill", 30.0, strike=ALONE) == []


def test_the_outage_of_a_web_node_that_is_cut_off_lasts_until_the_partition_heals() -> None:
    assert failed_page("partition-web", 30.0, healed_s=FAULT_S + 40) == []
    assert failed_page("partition", 30.0, healed_s=FAULT_S + 40)


# --- a TYPO3 site

EDIT = "redis-ha:drill:ab12:typo3-editor-1:4.1"
LATER = "redis-ha:drill:ab12:typo3-editor-1:4.2"


def of_site(client: str, error: str | None = None, key: str = "drill:page:1") -> Operation:
    return replace(operation(104.0, None, client=client, key=key), error=error)


def edited(record: str | None, page: str | None, *, served: bool = True) -> Evidence:
    """Return evidence with the texts of a page and of its record long after the drill."""
    return failover_evidence(stories={"/story-4": EditedPage(record, page, served)})


SAVED = [of_site("typo3-editor-1", key=EDIT)]
SITE: dict[str, tuple[Evidence, list[Operation], list[str]]] = {
    "nothing": (edited(EDIT, EDIT), [*SAVED, of_site("typo3-page-1")], []),
    "a page that was old for a moment": (
        edited(EDIT, EDIT),
        [*SAVED, of_site("typo3-page-1", OLD_TEXT)],
        [],
    ),
    "a page that stays old": (
        edited(LATER, EDIT),
        [*SAVED, replace(of_site("typo3-editor-1", key=LATER), outcome=Outcome.INDETERMINATE)],
        ["pages with an old text 30 s after the last edit: /story-4"],
    ),
    "a page that is gone": (
        edited(EDIT, None, served=False),
        SAVED,
        ["pages not served 30 s after the last edit: /story-4"],
    ),
    "a lost edit": (edited(None, None), SAVED, ["1 acknowledged edits are lost"]),
    "a visitor logged out": (
        failover_evidence(),
        [of_site("typo3-visitor-1", LOGGED_OUT)],
        ["visitors were logged out 1 times"],
    ),
    "the editor logged out": (
        failover_evidence(),
        [of_site("typo3-backend-1", LOGGED_OUT)],
        ["the editor was logged out 1 times"],
    ),
}


@pytest.mark.parametrize(("evidence", "more", "expected"), SITE.values(), ids=SITE)
def test_problems_of_typo3_site(
    evidence: Evidence, more: list[Operation], expected: list[str]
) -> None:
    assert problems(evidence, [*operations(), *more]) == expected


READONLY = "READONLY You can't write against a read only replica."
DISCONNECTING = failover_evidence(strike=replace(INJECTION, guards_disconnect=True))


def failing(client: str, error: str, seconds: int = 11) -> list[Operation]:
    """Return a failed write for each second after the fault has healed."""
    failed = (
        operation(HEALED_S + at_s, "redis1", Outcome.FAILED, client=client)
        for at_s in range(seconds)
    )
    return [replace(write, error=error) for write in failed]


def test_client_that_stays_on_the_former_master_is_a_problem() -> None:
    history = [*operations(), *failing("ioredis-1", READONLY)]
    (problem,) = problems(DISCONNECTING, history)
    assert problem.startswith("ioredis never wrote again: it got READONLY for 10 s")
    assert problems(failover_evidence(), history) == [], "older evidence keeps its verdict"


@pytest.mark.parametrize(
    "writes",
    [
        failing("naive-1", READONLY),
        failing("ioredis-detector-1", "Connection is closed."),
        failing("ioredis-1", READONLY, seconds=3),
        [*failing("ioredis-1", READONLY), operation(HEALED_S + 12, "redis2", client="ioredis-1")],
    ],
    ids=["asks no Sentinel", "stops by itself", "Sentinel takes longer", "writes again"],
)
def test_client_that_sentinel_would_not_help_is_no_problem(writes: list[Operation]) -> None:
    assert problems(DISCONNECTING, [*operations(), *writes]) == []


def test_refused_writes_are_counted_by_their_reply() -> None:
    replies = (READONLY, "NOREPLICAS Not enough good replicas to write.", READONLY, NO_MASTER)
    history = History([*operations(), *(refused(102.0, reply) for reply in replies)])
    result = analysis.analyze(failover_evidence(), history)
    assert result.clients["sentinel"].refusals == {"NOREPLICAS": 1, "READONLY": 2}


def test_power_cut_explains_no_loss_with_appendfsync_always() -> None:
    evidence, spoil, explanation = WRONG["no disk had them"]
    synced = replace(evidence, strike=replace(DARK, syncs_always=True))
    result = analysis.analyze(synced, History(spoil(operations())))
    assert explanation not in result.problems
    assert (result.writes.lost > 0, result.verdict) == (True, "invalid")
