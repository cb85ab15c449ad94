"""A server that joins raises the alarm if the copy may replace confirmed writes, and only then."""

import pytest

from redis_ha.guard.compare import next_mark, replaced_writes
from redis_ha.guard.mark import NO_DOUBT, Mark
from redis_ha.guard.view import Report, Server, View

LAST = Mark("set", 0, 1, 1000, "first")


def restarted(address, mark, tail):
    return Server(address, address, loaded=mark, report=Report(tail=tail, is_exact=True))


def resumed(author, mark, tail, replicas=1):
    """Return a master that has its replicas, and no mark of its own yet."""
    report = Report(tail=tail, is_exact=True, least=tail).at(changes=5)
    return Server("a", author, True, loaded=mark, replicas=replicas, is_running=True, report=report)


def marked(master):
    return master._replace(loaded=next_mark(View((master,), 3, 1), master))


def alarms(master, server):
    return replaced_writes(View((master, server), 3, 1), master, server)[1]


@pytest.mark.parametrize("change", [lambda master: master, marked], ids=["unmarked", "marked"])
@pytest.mark.parametrize(("tail", "expected"), [(400, False), (500, False), (600, True)])
def test_only_more_writes_than_the_master_began_with_raise_it(change, tail, expected):
    assert alarms(change(resumed("second", LAST, 500)), restarted("c", LAST, tail)) is expected


@pytest.mark.parametrize(("tail", "expected"), [(500, False), (600, True)])
def test_server_that_has_missed_two_masters_is_compared_with_the_first(tail, expected):
    second = marked(resumed("second", LAST, 500))
    third = marked(resumed("third", second.loaded, 0))
    assert alarms(third, restarted("c", LAST, tail)) is expected


@pytest.mark.parametrize("reign", [2, 3])
def test_proof_of_a_later_master_does_not_cover_a_rival_reign(reign):
    second = marked(resumed("second", LAST, 500))
    third = marked(resumed("third", second.loaded, 0))
    third = third._replace(loaded=third.loaded._replace(is_sure=1))
    rival = Mark("set", 0, reign, 2000, "rival")
    assert alarms(third, restarted("c", rival, 0))
    assert not alarms(third, restarted("c", second.loaded, 100))


def test_doubt_ends_when_all_replicas_are_linked():
    master = marked(resumed("second", LAST, 500))
    assert marked(master).loaded.doubt == (1, 1000, 500)
    assert marked(master._replace(replicas=2)).loaded.doubt == NO_DOUBT


@pytest.mark.parametrize("text", [None, "", "None", "a.1.2", "a.b.c.d.e"])
def test_other_text_is_no_mark(text):
    assert Mark.parse(text) is None


def test_mark_survives_as_text():
    mark = marked(resumed("123", LAST, 500)).loaded
    assert Mark.parse(f"{mark}\n") == mark
