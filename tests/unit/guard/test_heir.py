"""The conditions of a hand-over, and the replica that it selects."""

import pytest

from redis_ha.guard import heir
from redis_ha.guard.heir import Declined, NotYet
from redis_ha.guard.view import Report, Sentinel, ServerView, View

HISTORY, MASTER_S = "history", 60
SENTINELS = tuple(Sentinel(name, "a", 4) for name in "xyz")
MASTER = ServerView("a", is_master=True, offsets=((HISTORY, 100),))


def replica(address, offset=100, **changes):
    offsets = ((HISTORY, offset),)
    server = ServerView(address, follows="a", offsets=offsets, has_replicated=True, report=Report())
    return server._replace(**changes)


def view(*replicas, **changes):
    replicas = replicas or (replica("b"), replica("c"))
    return View(replicas, 3, 1, SENTINELS, 3, "a")._replace(**changes)


def one_sentinel(**changes):
    return view(sentinels=(*SENTINELS[:2], SENTINELS[2]._replace(**changes)))


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        (view(), "b"),
        (view(replica("b", 99), replica("c")), "c"),
        (view(replica("b", report=Report(is_eligible=False)), replica("c")), "c"),
        (view(sentinels=SENTINELS[:2]), "b"),
        (one_sentinel(unreachable=("b",)), "c"),
    ],
)
def test_first_replica_with_all_data_takes_over(state, expected):
    assert heir.after_crash(state, HISTORY, MASTER_S) == expected
    assert heir.before_stop(state, MASTER) == expected


@pytest.mark.parametrize(
    ("state", "reason"),
    [
        (view(sentinels=SENTINELS[:1]), "too few Sentinels"),
        (view(sentinels=SENTINELS[:1], sentinel_count=1), "too few Sentinels"),
        (view(sentinels=tuple(one._replace(quorum=3) for one in SENTINELS[:2])), "too few Sent"),
        (one_sentinel(master="b"), "do not agree"),
        (one_sentinel(quorum=1, unreachable=("b", "c")), "cannot reach the next master"),
        (one_sentinel(epoch=5), "do not agree"),
        (one_sentinel(replaces="a"), "in progress"),
        (one_sentinel(is_down=True), "in progress"),
        (one_sentinel(expects_restart=True), "in place"),
        (view(replica("b"), replica("c", is_master=True)), "already a master"),
        (view(*(replica(name, report=Report(is_eligible=False)) for name in "bc")), "no replica"),
    ],
)
def test_both_kinds_leave_an_unclear_state_to_sentinel(state, reason):
    with pytest.raises(Declined, match=reason):
        heir.after_crash(state, HISTORY, MASTER_S)
    with pytest.raises(Declined, match=reason):
        heir.before_stop(state, MASTER)


@pytest.mark.parametrize(
    "others",
    [
        (),
        (replica("c", report=None),),
        (replica("c", has_replicated=False),),
        (replica("c", is_copying=True),),
        (replica("c", follows="b"),),
        (replica("c", offsets=(("another", 100),)),),
    ],
)
def test_crash_needs_every_replica_and_a_stop_only_one(others):
    state = view(replica("b"), *others)
    with pytest.raises(Declined, match="a replica is unreachable"):
        heir.after_crash(state, HISTORY, MASTER_S)
    assert heir.before_stop(state, MASTER) == "b"


@pytest.mark.parametrize(
    ("state", "master_s", "reason"),
    [
        (view(), 1, "master for less than"),
        (view(waited_s=1.1), MASTER_S, "reacted too late"),
        (view(min_replicas=2), MASTER_S, "too few replicas"),
        (view(replica("b"), replica("c", is_linked=True)), MASTER_S, "still connected"),
        (
            view(replica("b", 99), replica("c", report=Report(is_eligible=False))),
            MASTER_S,
            "has all writes",
        ),
    ],
)
def test_crash_has_more_conditions(state, master_s, reason):
    with pytest.raises(Declined, match=reason):
        heir.after_crash(state, HISTORY, master_s)


def test_stop_waits_for_the_wanted_replica():
    assert heir.before_stop(view(), MASTER, "c") == "c"
    with pytest.raises(NotYet):
        heir.before_stop(view(replica("b"), replica("c", 99)), MASTER, "c")


def test_stop_needs_the_servers_that_back_a_new_master():
    with pytest.raises(Declined, match="too few replicas"):
        heir.before_stop(view(replica("b"), size=5), MASTER)


def test_older_version_takes_over_if_it_has_all_data():
    """It could never load a full copy from the newer one."""
    newer = replica("b", version=(8, 8))
    assert heir.after_crash(view(newer, replica("c", version=(7, 0))), HISTORY, MASTER_S) == "c"
    assert heir.after_crash(view(newer, replica("c", 99, version=(7, 0))), HISTORY, MASTER_S) == "b"
