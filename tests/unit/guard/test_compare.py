"""The comparison of data, and the example in Design."""

import re

import pytest

from redis_ha.guard import compare
from redis_ha.guard.mark import Mark
from redis_ha.guard.risk import Risk, risk_of_copy
from redis_ha.guard.terms import next_mark
from redis_ha.guard.view import Report, Sentinel, ServerView, View
from tests.unit.docs.pages import page

MARK = Mark("set", 1, 2, 500, "master")


@pytest.mark.parametrize(("tail", "is_covered"), [(30, True), (60, True), (90, False)])
def test_rewritten_file_that_is_behind_by_offsets_loses_a_tie(tail, is_covered):
    """Both have been promoted in vain, so each has a replication history of its own."""

    def server(name, offset, report):
        offsets = (name, 200), ("shared", offset)
        return ServerView(
            name, stored_mark=MARK, offsets=offsets, has_replicated=True, report=report
        )

    ahead = server("ahead", 200, Report(tail=60, is_exact=True))
    behind = server("behind", 100, Report(tail=tail))
    assert compare.covers(ahead, behind) is is_covered
    assert not compare.covers(behind, ahead)


def example(step, name, master_id, *, is_complete):
    """Return a server as the table in Design shows it."""
    cell = page("docs/development/design.md").rows("step")[step - 1][int(name[-1]) + 1]
    epoch, term, time_ms, tail = map(int, re.findall(r"\d+", cell))
    report = Report(tail=tail, is_exact=True, is_complete=is_complete, is_recovering=False)
    return ServerView(
        name, name, stored_mark=Mark("set", epoch, term, time_ms, master_id), report=report
    )


@pytest.mark.parametrize(
    ("step", "returns_in", "old", "new", "other", "is_complete", "risk"),
    [
        (2, 3, "redis1", "redis2", "redis3", True, Risk.UNCONFIRMED),
        (7, 9, "redis2", "redis3", "redis1", False, Risk.CONFIRMED),
    ],
)
def test_example_in_design_is_true(step, returns_in, old, new, other, is_complete, risk):
    servers = tuple(example(step, name, old, is_complete=is_complete) for name in (other, new))
    assert compare.successor(View(servers, 3, 1)).address == new
    master = servers[1]._replace(is_master=True)
    sentinels = (Sentinel("sentinel", new, master.mark.epoch + 1),)
    view = View((servers[0], master), 3, 1, sentinels, 1)
    mark = next_mark(view, master)
    assert mark.order == example(step + 1, new, new, is_complete=True).mark.order
    returning = example(returns_in, old, old, is_complete=is_complete)
    assert risk_of_copy(view, master._replace(stored_mark=mark), returning) is risk
