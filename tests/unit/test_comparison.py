"""tests/comparison: its verdict can say no, and it has the faults of all drills."""

import pytest

from redis_ha.drill.history import Operation, Outcome
from redis_ha.faults import FAULTS
from tests.comparison import verdict
from tests.comparison.rounds import count_unanswered
from tests.comparison.rows import NOT_COMPARED, ROWS
from tests.comparison.verdict import NEVER, Comparison, Ordinary, Result, Terms
from tests.unit.docs.pages import page


def losing(*unconfirmed_s: float) -> Result:
    return Result(3, changes=len(unconfirmed_s), unconfirmed_s=unconfirmed_s)


def proxied(**figures: float) -> Result:
    return Result(3, ordinary=Ordinary(**figures))


STRANDED = Result(3, is_stranded=True)
CASES = {
    "slower within the margin": (Terms(), Result(4.5), Result(3), None),
    "slower": (Terms(), Result(4.6), Result(3), "with Sentinel alone for 3.0 s"),
    "slower where Sentinel loses writes": (Terms(), Result(20), Result(3, lost=1), None),
    "slower while a node is absent": (Terms(may_wait=True), Result(20), Result(3), None),
    "over the limit": (Terms(limit_s=6), Result(6.1), Result(3, lost=1), "the limit is 6 s"),
    "faster as demanded": (Terms(gain_s=0.5), Result(3), Result(3.5), None),
    "not faster": (Terms(gain_s=0.5), Result(3.1), Result(3.5), "with Sentinel alone for 3.5 s"),
    "a failover is given up": (Terms(gain_s=0.5), Result(3, given_up=1), Result(4), "good replica"),
    "a few more unconfirmed writes": (Terms(), losing(2.5), losing(1, 2), None),
    "more unconfirmed writes": (Terms(), losing(0, 2.6, 3), losing(2), "writes of 2.6 s are lost"),
    "unconfirmed writes where Sentinel keeps its master": (Terms(), losing(2), Result(3), None),
    "cut off, within the guarantee": (Terms(cuts_off=True), losing(1.6), losing(0.3), None),
    "cut off for too long": (Terms(cuts_off=True), losing(3.1), losing(4), "and the limit is"),
    "cut off, and slower": (Terms(cuts_off=True), Result(4.6), Result(3), "alone for 3.0 s"),
    "no recovery": (Terms(may_wait=True), Result(NEVER), Result(3, lost=1), "does not recover"),
    "a loss": (Terms(), Result(3, lost=2), Result(3, lost=9), "2 confirmed writes are lost"),
    "a loss by force": (Terms(may_lose=True), Result(3, lost=2), Result(3, lost=9), None),
    "no reply in a failure": (Terms(), Result(3, unanswered=1), Result(3), None),
    "no reply in a planned change": (
        Terms(is_planned=True),
        Result(3, unanswered=2),
        Result(3, unanswered=2),
        "2 writes ran without a reply",
    ),
    "a stranded client": (Terms(), STRANDED, Result(3), "never writes again"),
    "a client that Sentinel strands too": (Terms(), STRANDED, STRANDED, None),
    "a loss through the proxy": (Terms(), proxied(lost=2), proxied(lost=9), "proxy, 2 ackn"),
    "a loss without the proxy": (Terms(), Result(3), proxied(lost=9, shared_locks=9), None),
    "a lock with two owners": (Terms(), proxied(shared_locks=1), Result(3), "two owners"),
    "both by force": (Terms(may_lose=True), proxied(lost=2, shared_locks=2), Result(3), None),
    "a write runs twice": (Terms(may_lose=True), proxied(repeated=1), Result(3), "ran twice"),
    "a false refusal": (Terms(), proxied(denied=1), Result(3), "refused, but have run"),
    "the proxy closes in a failure": (Terms(), proxied(unanswered=1), Result(3), None),
    "the proxy closes in a planned change": (
        Terms(is_planned=True),
        proxied(unanswered=1),
        Result(3),
        "proxy, 1 writes ran without a reply",
    ),
    "the proxy does not return": (Terms(), proxied(pause_s=NEVER), Result(3), "proxy never write"),
}


@pytest.mark.parametrize(("terms", "guarded", "plain", "problem"), CASES.values(), ids=CASES)
def test_verdict(terms: Terms, guarded: Result, plain: Result, problem: str | None) -> None:
    row = Comparison("fault", terms, guarded, plain)
    found = [*verdict.harms(row), *verdict.delays(row)]
    assert [problem in line for line in found] == ([True] if problem else [])


def test_a_master_that_is_cut_off_has_the_time_of_guarantees() -> None:
    (row,) = (
        row
        for row in page("docs/guarantees.md").text.splitlines()
        if "| the master is cut off" in row
    )
    assert f"up to {verdict.CUT_OFF_S:g} s" in row


def test_shared_runner_fails_at_a_multiple_of_the_limits() -> None:
    rows = [
        Comparison("fault", Terms(limit_s=4), Result(pause_s), Result(3)) for pause_s in (20, 23)
    ]
    assert [len([*verdict.delays(row, slack=5)]) for row in rows] == [0, 2]


def test_median_hides_no_harm() -> None:
    rounds = [Result(1), Result(9, 2, frozenset({"closed"}), is_stranded=True), Result(2, 1)]
    assert verdict.combined(rounds) == Result(2, 3, frozenset({"closed"}), is_stranded=True)
    rounds = [proxied(pause_s=1, lost=2), proxied(pause_s=9, lost=1), proxied(pause_s=2)]
    assert verdict.combined(rounds) == proxied(pause_s=2, lost=3)
    assert verdict.combined([losing(1), Result(3), losing(2)]) == losing(1, 2)
    assert verdict.combined([Result(1), Result(NEVER), Result(2)]).pause_s == NEVER


def test_write_is_unanswered_if_it_has_failed_and_the_master_has_it() -> None:
    outcomes = {"answered": Outcome.ACKNOWLEDGED, "ran": Outcome.FAILED, "dropped": Outcome.FAILED}
    writes = [Operation("keeper", key, 0, 1, outcomes[key], "redis1", None) for key in outcomes]
    assert count_unanswered(writes, ["answered", "ran"]) == 1


def test_table_has_a_line_for_each_set() -> None:
    plain = Result(NEVER, 40, frozenset({"closed", "READONLY"}), is_stranded=True)
    assert verdict.table([Comparison("`kill`", Terms(), losing(1.24), plain)]).splitlines()[2:] == [
        "| `kill` | guards | 3.0 | 0 | 1.2 | 0 | 1 | none | yes |",
        "| | plain | no end | 40 | 0.0 | 0 | 0 | `READONLY`, closed | no |",
    ]


def test_every_fault_of_the_drills_is_compared_or_excused() -> None:
    assert FAULTS.keys() - {row.name for row in ROWS} == {*NOT_COMPARED}
