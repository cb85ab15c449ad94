"""A server that is loading has lost nothing, and cannot be selected yet."""

from dataclasses import replace

import pytest

from redis_ha.cluster.judging.guards import GuardedSet, wait_reasons
from redis_ha.guard.mark import Mark
from redis_ha.guard.view import Report, ServerView, View
from tests.unit.builders import NAMES, redis_view, snapshot

MARK = Mark("set", 1, 1, 1000, "master")
LOADING = ServerView("", is_loading=True, report=Report(lost_mark=MARK, is_recovering=True))
LOADED = ServerView("", stored_mark=MARK, report=Report(tail=0, is_exact=True, is_recovering=True))
UNMEASURED = LOADED._replace(report=None)


def guarded_set(servers):
    nodes = [
        replace(redis_view(name), info={"loading_loaded_perc": 35.7} if server.is_loading else {})
        for name, server in zip(NAMES, servers, strict=True)
    ]
    addresses = tuple(node.address for node in nodes)
    views = (one._replace(address=address) for one, address in zip(servers, addresses, strict=True))
    view = View(tuple(views), 3, 1, addresses=addresses)
    return GuardedSet(snapshot(tuple(nodes)), view, dict.fromkeys(NAMES, 0))


@pytest.mark.parametrize(
    ("servers", "progress"),
    [
        ((LOADING, LOADING, LOADING), "redis1 (35 %), redis2 (35 %), redis3 (35 %)"),
        ((LOADED, LOADED, LOADING), "redis3 (35 %)"),
        ((LOADED, UNMEASURED, UNMEASURED), "redis2 (100 %), redis3 (100 %)"),
    ],
)
def test_loading_set_reports_its_progress_and_offers_no_choice(servers, progress):
    assert [*wait_reasons(guarded_set(servers))] == [
        f"the set is waiting for {progress} to finish loading, before it compares the data"
    ]


def test_loaded_set_does_not_wait():
    assert not [*wait_reasons(guarded_set([LOADED] * 3))]
