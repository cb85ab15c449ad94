"""A server that joins raises the alarm if the copy may replace confirmed writes, and only then."""

import pytest

from redis_ha.guard.mark import NOWHERE, Mark
from redis_ha.guard.risk import Risk, risk_of_copy, setback
from redis_ha.guard.terms import next_mark
from redis_ha.guard.view import Report, ServerView, View

LAST = Mark("set", 0, 1, 1000, "first")


def restarted(address, mark, tail):
    return ServerView(address, address, stored_mark=mark, report=Report(tail=tail, is_exact=True))


def resumed(run_id, mark, tail, replicas=1):
    """Return a master that has its replicas, and no mark of its own yet."""
    report = Report(tail=tail, is_exact=True, min_tail=tail).at(changes=5)
    return ServerView(
        "a", run_id, True, stored_mark=mark, replicas=replicas, has_replicated=True, report=report
    )


def marked(master):
    return master._replace(stored_mark=next_mark(View((master,), 3, 1), master))


def risk(master, server):
    return risk_of_copy(View((master, server), 3, 1), master, server)


def alarms(master, server):
    return risk(master, server) is Risk.CONFIRMED


@pytest.mark.parametrize("change", [lambda master: master, marked], ids=["unmarked", "marked"])
@pytest.mark.parametrize(("tail", "expected"), [(400, False), (500, False), (600, True)])
def test_only_more_writes_than_the_master_began_with_raise_it(change, tail, expected):
    assert alarms(change(resumed("second", LAST, 500)), restarted("c", LAST, tail)) is expected


@pytest.mark.parametrize(("tail", "expected"), [(500, False), (600, True)])
def test_server_that_has_missed_two_masters_is_compared_with_the_first(tail, expected):
    second = marked(resumed("second", LAST, 500))
    third = marked(resumed("third", second.stored_mark, 0))
    assert alarms(third, restarted("c", LAST, tail)) is expected


@pytest.mark.parametrize("term", [2, 3])
def test_proof_of_a_later_master_does_not_cover_a_rival_term(term):
    second = marked(resumed("second", LAST, 500))
    third = marked(resumed("third", second.stored_mark, 0))
    third = third._replace(stored_mark=third.stored_mark._replace(is_proven=1))
    rival = Mark("set", 0, term, 2000, "rival")
    assert alarms(third, restarted("c", rival, 0))
    assert not alarms(third, restarted("c", second.stored_mark, 100))


def in_term(**fields):
    """Return a master whose unproven term began 500 bytes after the mark (5, 1000) of `first`."""
    start = {"parent_term": 5, "parent_ms": 1000, "parent_tail": 500, "parent_master_id": "first"}
    mark = Mark("set", 0, 6, 2000, "second", is_proven=0, **start)._replace(**fields)
    return ServerView("a", "second", True, stored_mark=mark, replicas=1, has_replicated=True)


PARENT = Mark("set", 0, 5, 1000, "first")
REWRITTEN, REWRITING = Report(tail=100), Report(tail=-1)
FIRST_OF_PARENT = PARENT._replace(time_ms=901, parent_ms=900)


@pytest.mark.parametrize(
    ("mark", "report", "has_replicated", "expected"),
    [
        pytest.param(PARENT, Report(tail=500, is_exact=True), False, Risk.NOTHING, id="the same"),
        pytest.param(
            PARENT._replace(master_id="rival", time_ms=900),
            Report(tail=0, is_exact=True),
            False,
            Risk.CONFIRMED,
            id="two terms have the same number",
        ),
        pytest.param(PARENT, REWRITTEN, False, Risk.CONFIRMED, id="a rewritten file shows less"),
        pytest.param(PARENT, Report(tail=500), False, Risk.UNCONFIRMED, id="it shows as much"),
        pytest.param(PARENT, REWRITING, True, Risk.CONFIRMED, id="the rewrite still runs"),
        pytest.param(FIRST_OF_PARENT, REWRITTEN, False, Risk.CONFIRMED, id="a late first mark"),
        pytest.param(
            PARENT._replace(term=4),
            Report(tail=0, is_exact=True),
            False,
            Risk.UNCONFIRMED,
            id="an earlier term",
        ),
        pytest.param(
            PARENT._replace(set_id="x"), Report(), False, Risk.CONFIRMED, id="another set"
        ),
    ],
)
def test_each_rule_decides_a_case(mark, report, has_replicated, expected):
    server = ServerView("c", stored_mark=mark, report=report, has_replicated=has_replicated)
    assert risk(in_term(), server) is expected


@pytest.mark.parametrize(
    ("epoch", "time_ms", "tail", "expected"),
    [
        pytest.param(2, 900, 30, Risk.UNCONFIRMED, id="an epoch has no mark"),
        pytest.param(1, 900, 30, Risk.NOTHING, id="the next epoch"),
        pytest.param(2, 900, 0, Risk.NOTHING, id="no writes after the mark"),
        pytest.param(2, 1000, 500, Risk.NOTHING, id="the master began with the same data"),
    ],
)
def test_files_are_kept_if_a_master_may_have_left_no_mark(epoch, time_ms, tail, expected):
    server = restarted("c", PARENT._replace(time_ms=time_ms), tail)
    assert risk(in_term(epoch=epoch), server) is expected


def test_extra_writes_are_unconfirmed_if_the_term_is_proven():
    assert risk(in_term(is_proven=1), restarted("c", PARENT, 600)) is Risk.UNCONFIRMED


@pytest.mark.parametrize(
    ("witness", "replica", "expected"), [("b", "b", True), ("a", "b", False), ("b", "c", False)]
)
def test_copy_proves_a_term_only_if_its_server_was_a_witness(witness, replica, expected):
    master = resumed("second", LAST, 500)._replace(attached=(replica,))
    master = master._replace(report=master.report._replace(is_complete=True, is_recovering=False))
    servers = master, ServerView(replica, is_loading=True)
    view = View(servers, 3, 1, address="a", last_witnesses=frozenset({witness}))
    assert next_mark(view, master).is_proven == expected


def test_unproven_position_ends_when_all_replicas_are_linked():
    master = marked(resumed("second", LAST, 500))
    assert marked(master).stored_mark.unproven == (1, 1000, 500)
    assert marked(master._replace(replicas=2)).stored_mark.unproven == NOWHERE


@pytest.mark.parametrize("text", [None, "", "None", "a.1.2", "a.b.c.d.e"])
def test_other_text_is_no_mark(text):
    assert Mark.parse(text) is None


def test_mark_survives_as_text():
    mark = marked(resumed("123", LAST, 500)).stored_mark
    assert Mark.parse(f"{mark}\n") == mark


def set_back(*lost_s, **report):
    """Return three restarted servers, whose guards have noted data that are so much newer."""
    notes = (LAST._replace(time_ms=1000 + 1000 * age_s) if age_s else None for age_s in lost_s)
    servers = (
        ServerView(
            name,
            name,
            stored_mark=LAST,
            has_keys=True,
            report=Report(lost_mark=note, tail=0, is_exact=True, **report),
        )
        for name, note in zip("abc", notes, strict=False)
    )
    return View(tuple(servers), 3, 1)


@pytest.mark.parametrize(
    ("view", "count"),
    [
        pytest.param(set_back(60, 60, 60), 1, id="all disks"),
        pytest.param(set_back(0, 60, 60), 1, id="the only intact node was away"),
        pytest.param(set_back(0, 0, 60), 0, id="unconfirmed writes"),
        pytest.param(set_back(60, 60), 0, id="the third node may have them"),
        pytest.param(set_back(2, 3, 4), 0, id="power cut"),
        pytest.param(set_back(60, 60, 60, is_chosen=True), 0, id="restore"),
        pytest.param(set_back(60, 60, 60)._replace(is_durable=False), 0, id="only snapshots"),
    ],
)
def test_next_master_raises_the_alarm_for_clearly_older_data(view, count):
    assert sum(setback(view, server) is not None for server in view.servers) == count
