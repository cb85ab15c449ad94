"""Each condition of the rules decides a case. A case changes one thing in a state that acts."""

import pytest

from redis_ha.guard import compare, rules
from redis_ha.guard.mark import Mark
from redis_ha.guard.rules import CANDIDATE, NEVER, PREFERRED, Step
from redis_ha.guard.view import JOINING, PASSING, Report, Sentinel, ServerView, View

EPOCH = 4
OLD, MARK, NEW = (Mark("set", EPOCH, 2, time_ms, "a") for time_ms in (900, 1000, 1100))
LONG_S = 5


def replica(address, mark=MARK, *, report=None, **changes):
    """Return one that has lost its link. `report` has the changes to its guard's report."""
    details = Report(tail=0, is_exact=True, is_complete=True, is_recovering=False)
    details = details._replace(**report or {})
    server = ServerView(address, address, stored_mark=mark, has_replicated=True, report=details)
    return server._replace(**{"has_keys": True, "follows": "a"} | changes)


def linked(address, follows="a", mark=MARK, **changes):
    return replica(address, mark, is_linked=True, follows=follows, **changes)


def master(address="a", mark=MARK, replicas=0, **changes):
    return replica(address, mark, is_master=True, follows="", replicas=replicas, **changes)


def started(address, mark=MARK, **report):
    report = {"is_complete": False} | report
    return replica(address, mark, report=report, has_replicated=False, follows="", run_id="new")


def recovering(address, mark=MARK, **report):
    return started(address, mark, is_recovering=True, **report)


def loading(address):
    return ServerView(address, is_loading=True, report=Report())


def unguarded(server):
    return server._replace(report=None)


def naming(*masters, **changes):
    """Return Sentinels. One name stands for three that agree."""
    masters = masters * 3 if len(masters) == 1 else masters
    return tuple(
        Sentinel(f"s{number}", name, EPOCH)._replace(**changes)
        for number, name in enumerate(masters)
    )


def first(sentinels, count=1, **changes):
    """Change the first Sentinels."""
    return (*(one._replace(**changes) for one in sentinels[:count]), *sentinels[count:])


AGREED = naming("a")


def view(own, *servers, sentinels=AGREED, **changes):
    everything = tuple(sorted((own, *servers), key=lambda server: server.address))
    state = View(everything, 3, 1, sentinels, 3, own.address, waited_s=LONG_S, steady_s=LONG_S)
    return state._replace(**changes)


def cases(*rows):
    return pytest.mark.parametrize(
        ("state", "expected"), [pytest.param(*row, id=name) for name, *row in rows]
    )


A, B, C = master(replicas=2), replica("b"), replica("c")
LINKED_B, LINKED_C = linked("b"), linked("c")
UNMEASURED = {"tail": -1, "is_exact": False}
SILENT_LINK = linked("c", silence_s=LONG_S, offsets=(("history", 90),), report=UNMEASURED)
DOWN = naming("a", is_down=True, down_s=LONG_S, unreachable=("a",))
JUST_DOWN = naming("a", is_down=True, down_s=1, unreachable=("a",))
SPLIT = naming("a", "a", "c")
PROMOTING = first(DOWN, replaces="a", promoted="b")
UNFINISHED = first(AGREED, replaces="c", promoted="a")
NEXT_EPOCH = naming("a", epoch=EPOCH + 1)
FIVE = {"size": 5, "min_replicas": 2, "sentinel_count": 5}
PASSES = {"state": PASSING, "is_eligible": False}


def with_replicas(sentinels, *servers, **changes):
    return view(A, *(servers or (LINKED_B, LINKED_C)), sentinels=sentinels, **changes)


@cases(
    ("all is well", with_replicas(naming("a")), Step.LEAD),
    ("a Sentinel names another", with_replicas(SPLIT), Step.ANNOUNCE),
    ("but only for a moment", with_replicas(SPLIT, steady_s=1), Step.LEAD),
    ("a leader lists the old master", with_replicas(UNFINISHED, hands_over=True), Step.ANNOUNCE),
    ("without the hand-over it may finish", with_replicas(UNFINISHED), Step.LEAD),
    ("a former master is named", with_replicas(NEXT_EPOCH, replica("b", NEW)), Step.STEP_DOWN),
    ("but a replica follows it", with_replicas(NEXT_EPOCH, replica("b", NEW), LINKED_C), Step.LEAD),
    ("but it has begun its term", with_replicas(AGREED, replica("b", NEW)), Step.LEAD),
    ("but no server is newer", with_replicas(NEXT_EPOCH, B), Step.LEAD),
    ("in an earlier epoch", with_replicas(first(naming("c", "a", "a"), epoch=3)), Step.LEAD),
    ("no replica follows", with_replicas(SPLIT, B, C), Step.LEAD),
    ("announcements are ignored", with_replicas(SPLIT, may_announce=False), Step.LEAD),
    ("and it is not named", with_replicas(naming("c"), may_announce=False), Step.STEP_DOWN),
    ("most do not reach it", with_replicas(naming("c", unreachable=("a",))), Step.STEP_DOWN),
    ("a quorum is absent", with_replicas(naming("c"), sentinel_count=5), Step.STEP_DOWN),
    ("none is", with_replicas(naming("c", quorum=3), sentinel_count=5), Step.ANNOUNCE),
    ("most are absent", with_replicas(naming("c", quorum=3)[:1]), Step.LEAD),
    ("it only lists replicas", with_replicas(naming("c"), B, master("c")), Step.STEP_DOWN),
    (
        "without a guarantee, the named master may take writes",
        with_replicas(naming("c"), LINKED_B, master("c"), size=5),
        Step.LEAD,
    ),
    ("this one is named", with_replicas(SPLIT, size=5), Step.ANNOUNCE),
    ("that one is a replica", with_replicas(naming("c"), size=5), Step.ANNOUNCE),
    ("it does not answer", with_replicas(naming("d"), size=5), Step.LEAD),
    ("it is down", with_replicas(naming("d", is_down=True), size=5), Step.ANNOUNCE),
    (
        "and has left newer data",
        with_replicas(naming("d", is_down=True), LINKED_B, replica("c", NEW), size=5),
        Step.LEAD,
    ),
)
def test_master_with_replicas(state, expected):
    assert rules.decide(state).step is expected


def alone(*servers, **changes):
    return view(master(), *servers, **changes)


NEWER = replica("b", NEW), replica("c", NEW)
OLDER = replica("b", OLD), replica("c", OLD)


@cases(
    ("it is named", alone(B, C), Step.WAIT),
    ("others are newer", alone(*NEWER), Step.STEP_DOWN),
    ("their reports may be old", alone(*NEWER, waited_s=0.1), Step.WAIT),
    ("it is backed all the same", alone(NEWER[0], C), Step.WAIT),
    ("another one loads", view(started("a")._replace(is_master=True), loading("b")), Step.WAIT),
    ("another is chosen", alone(replica("b", OLD, report={"is_chosen": True})), Step.STEP_DOWN),
    ("it needs no replicas", view(master(mark=None), min_replicas=0), Step.LEAD),
    ("and has its term", alone(min_replicas=0, sentinels=()), Step.LEAD),
    (
        "or is the only node",
        view(master(mark=None), min_replicas=0, size=1, sentinels=()),
        Step.LEAD,
    ),
    (
        "and has neither name nor term",
        view(master(mark=None), min_replicas=0, sentinels=()),
        Step.WAIT,
    ),
    ("the named one may lead", alone(master("b"), C, sentinels=naming("b")), Step.STEP_DOWN),
    ("a hand-over may come", alone(master("b"), C, sentinels=naming("b"), waited_s=0.7), Step.WAIT),
    ("the named one is a replica", alone(*OLDER, sentinels=naming("b")), Step.ANNOUNCE),
    ("and is the successor", alone(*NEWER, sentinels=naming("b")), Step.STEP_DOWN),
    ("or may still answer", alone(OLDER[1], sentinels=naming("b")), Step.STEP_DOWN),
    ("or is ignored", alone(*OLDER, sentinels=naming("b"), may_announce=False), Step.STEP_DOWN),
    (
        "or a quorum is absent",
        alone(*OLDER, sentinels=naming("b"), sentinel_count=5),
        Step.STEP_DOWN,
    ),
    ("too few Sentinels name another", alone(B, C, sentinels=naming("b")[:1]), Step.WAIT),
    (
        "it passes its data on",
        view(master(report=PASSES), OLDER[0], sentinels=naming("d")),
        Step.SHARE_DATA,
    ),
    (
        "it has passed them on",
        view(master(report=PASSES, replicas=1), LINKED_B, sentinels=naming("d")),
        Step.STEP_DOWN,
    ),
)
def test_master_without_replicas(state, expected):
    assert rules.decide(state).step is expected


def isolated(own, **changes):
    return view(own, **{"sentinels": AGREED[:1], "isolated_s": LONG_S} | changes)


@cases(
    ("most Sentinels are away", isolated(master()), True),
    ("it still lists its replicas", isolated(master(replicas=2)), True),
    ("it has its replicas", isolated(master(replicas=1, good_replicas=1)), False),
    ("only for a moment", isolated(master(), isolated_s=1.9), False),
    ("for less than `down_after_ms`", isolated(master(), down_after_s=10), False),
    ("it needs no replicas", isolated(master(), min_replicas=0), False),
)
def test_master_that_is_cut_off_steps_down(state, expected):
    assert (rules.decide(state).step is Step.STEP_DOWN) is expected


@pytest.mark.parametrize(
    ("count", "answers", "expected"), [(3, 1, True), (3, 2, False), (4, 2, False), (5, 2, True)]
)
def test_guard_is_isolated_if_the_other_sentinels_are_a_majority(count, answers, expected):
    assert view(A, sentinels=AGREED[:answers], sentinel_count=count).is_isolated is expected


STEPPED_DOWN, BLANK = replica("a", follows=""), started("b", None)


@cases(
    ("only a blank peer returns", view(STEPPED_DOWN, BLANK), Step.RESUME),
    ("it has restarted", view(started("a"), BLANK), Step.WAIT),
    ("a failover has happened", view(STEPPED_DOWN, BLANK, sentinels=NEXT_EPOCH), Step.WAIT),
    ("that peer had more", view(STEPPED_DOWN, started("b", None, lost_mark=NEW)), Step.WAIT),
    ("too few Sentinels return", view(STEPPED_DOWN, BLANK, sentinels=AGREED[:1]), Step.WAIT),
)
def test_master_that_has_stepped_down_resumes_in_its_term(state, expected):
    assert rules.decide(state).step is expected


def joined_by(mark=MARK, follows="a", **report):
    """Return the view of a master whose only intact replica needs a full sync."""
    report = UNMEASURED | {"state": JOINING} | report
    other = replica("b", mark, follows=follows, offsets=(("old", 90),), report=report)
    return view(master(offsets=(("new", 90),)), other, sentinels=NEXT_EPOCH)


@cases(
    ("a replica is in its handshake", joined_by(), Step.WAIT),
    ("its guard has not released it", joined_by(state="waiting"), Step.STEP_DOWN),
    ("it joins another master", joined_by(follows="c"), Step.STEP_DOWN),
    ("it has a newer mark", joined_by(NEW), Step.STEP_DOWN),
    ("it has a longer tail", joined_by(tail=30, is_exact=True), Step.STEP_DOWN),
    ("it is chosen", joined_by(is_chosen=True), Step.STEP_DOWN),
)
def test_master_with_a_joining_replica(state, expected):
    assert rules.decide(state).step is expected


def promoted(*servers, sentinels=PROMOTING, **changes):
    state = view(master("b"), *(servers or (LINKED_C,)), sentinels=sentinels, hands_over=True)
    return state._replace(**{"waited_s": 0, "steady_s": 0} | changes)


@cases(
    ("it is backed", promoted(), True),
    ("the hand-over is off", promoted(hands_over=False), False),
    ("announcements are ignored", promoted(may_announce=False), False),
    ("the leader has another", promoted(sentinels=first(PROMOTING, promoted="c")), False),
    ("it is no leader", promoted(sentinels=first(PROMOTING, is_candidate=True)), False),
    ("others know a later master", promoted(sentinels=(PROMOTING[0], *naming("d", "d"))), False),
    ("the old master answers", promoted(LINKED_C, A), False),
    ("a replica has no guard", promoted(unguarded(LINKED_C)), False),
    ("a replica is newer", promoted(linked("c", mark=NEW)), False),
    ("a quorum is absent", promoted(sentinel_count=5), False),
)
def test_promoted_server_is_announced_at_once(state, expected):
    assert (rules.decide(state).step is Step.END_FAILOVER) is expected


def following(*servers, **changes):
    return view(LINKED_B, *servers, **changes)


def not_eligible(server):
    return server._replace(report=server.report._replace(is_eligible=False))


@cases(
    ("all is well", following(A, LINKED_C), Step.FOLLOW),
    ("its master is silent", following(LINKED_C, sentinels=JUST_DOWN), Step.FOLLOW),
    ("and has been down", following(LINKED_C, sentinels=DOWN), Step.DROP_LINK),
    ("for too few", following(sentinels=first(naming("a"), is_down=True, down_s=9)), Step.FOLLOW),
    ("no server may take over", view(not_eligible(LINKED_B), sentinels=DOWN), Step.FOLLOW),
    ("it is cut off", isolated(SILENT_LINK), Step.DROP_LINK),
    ("for a moment", isolated(SILENT_LINK, isolated_s=1), Step.FOLLOW),
    ("together with its master", isolated(LINKED_C), Step.FOLLOW),
    ("another is named", following(sentinels=naming("c")), Step.DROP_LINK),
    ("by too few", following(sentinels=naming("c")[:1]), Step.FOLLOW),
    ("only guards reach its master", following(A, LINKED_C, sentinels=DOWN), Step.DROP_LINK),
    ("not for long", following(A, LINKED_C, sentinels=JUST_DOWN), Step.FOLLOW),
    ("no other is backed", following(A, sentinels=DOWN, size=5), Step.FOLLOW),
    ("its master has rebooted", view(SILENT_LINK, started("a")), Step.DROP_LINK),
    ("or that reply is old", view(SILENT_LINK._replace(silence_s=0), started("a")), Step.FOLLOW),
    ("it has only stalled", view(SILENT_LINK, master(offsets=SILENT_LINK.offsets)), Step.FOLLOW),
    (
        "most Sentinels reach it too",
        following(A, LINKED_C, sentinels=(DOWN[0]._replace(quorum=1), *naming("a")[1:])),
        Step.FOLLOW,
    ),
    (
        "a quorum has replaced it",
        following(A, LINKED_C, sentinels=first(naming("c"), 2, unreachable=("a",))),
        Step.DROP_LINK,
    ),
    (
        "just now",
        following(A, LINKED_C, sentinels=naming("c", unreachable=("a",)), steady_s=1),
        Step.FOLLOW,
    ),
    (
        "it passes its data on",
        following(master(report=PASSES), LINKED_C, sentinels=naming("c", unreachable=("a",))),
        Step.FOLLOW,
    ),
)
def test_replica_with_a_link(state, expected):
    assert rules.decide(state).step is expected


def cut_off(*servers, down_s=LONG_S):
    """Return the view of a set that needs two replicas, in which one Sentinel misses the master."""
    cut = Sentinel("c:26379", "a", EPOCH, is_down=True, down_s=down_s, unreachable=("a",))
    return view(*servers, A, sentinels=(*AGREED[:2], cut), min_replicas=2)


@cases(
    ("a replica hears nothing", cut_off(LINKED_B, linked("c", silence_s=4)), Step.DROP_LINK),
    ("not for long", cut_off(LINKED_B, linked("c", silence_s=4), down_s=1), Step.FOLLOW),
    ("only its Sentinel is cut off", cut_off(LINKED_B, LINKED_C), Step.FOLLOW),
    ("so its own guard joins", cut_off(C, LINKED_B), Step.JOIN),
    ("no other master would have more", cut_off(LINKED_B), Step.FOLLOW),
)
def test_master_that_too_few_nodes_reach(state, expected):
    assert rules.decide(state).step is expected


@cases(
    ("a tie", following(A, LINKED_C, sentinels=SPLIT), True),
    ("without the master", following(sentinels=SPLIT), True),
    ("by a guard without a link", view(C, LINKED_B, sentinels=SPLIT), True),
    ("although a quorum is absent", following(A, sentinels=SPLIT, sentinel_count=5), True),
    ("all name a replica", following(A, sentinels=naming("c")), True),
    ("and a quorum is absent", following(A, sentinels=naming("c"), sentinel_count=5), False),
    ("for a moment", following(A, sentinels=SPLIT, steady_s=1), False),
    ("announcements are ignored", following(A, sentinels=SPLIT, may_announce=False), False),
    ("replicas follow two masters", following(A, linked("c", "d"), sentinels=SPLIT), False),
    ("too few follow", following(sentinels=SPLIT, **FIVE), False),
    ("they follow a replica", following(replica("a"), sentinels=SPLIT), False),
    ("it passes its data on", following(master(report=PASSES), sentinels=SPLIT), False),
    ("without a guarantee, unseen", following(sentinels=SPLIT, size=5), False),
    ("or with a rival", following(A, master("c"), sentinels=naming("c"), size=5), False),
)
def test_any_guard_corrects_a_sentinel(state, expected):
    action = rules.decide(state)
    assert ((action.step, action.target) == (Step.CORRECT, "a")) is expected


STALE = master(mark=OLD._replace(master_id="earlier"))
ELECTED = master("c", is_elected=True)


@cases(
    ("the master is backed", view(B, master()), Step.JOIN),
    ("it is older", view(B, STALE), Step.WAIT),
    ("but backed and proven", view(B, STALE, OLDER[1]), Step.JOIN),
    ("but not proven", view(B, STALE, started("c", OLD)), Step.WAIT),
    ("it has its term", view(started("b", None), master()), Step.JOIN),
    ("it has its replicas", view(started("b", None), STALE._replace(replicas=1)), Step.JOIN),
    ("it has neither", view(started("b", None), STALE), Step.WAIT),
    ("too few name it", view(started("b", None), master(), sentinels=naming("a")[:1]), Step.WAIT),
    ("this one is chosen", view(started("b", None, is_chosen=True), master()), Step.WAIT),
    ("this one has lost more", view(started("b", None, lost_mark=NEW), master()), Step.WAIT),
    ("no Sentinel answers", view(B, master(), sentinels=()), Step.JOIN),
    ("it is not named", view(B, master("c")), Step.WAIT),
    ("but elected", view(B, ELECTED), Step.JOIN),
    ("and not backed", view(started("b", None), ELECTED._replace(replicas=1)), Step.WAIT),
    ("but passes its data on", view(B, master("c", report=PASSES)), Step.JOIN),
    ("it copies already", view(replica("b", is_copying=True), master()), Step.COPY),
    ("it has left that copy", view(replica("b", follows=""), master(syncing=("b",))), Step.JOIN),
    ("it waits for its copy", view(B, master(syncing=("b",))), Step.COPY),
    ("of another", view(replica("b", is_copying=True, follows="c"), master()), Step.STEP_DOWN),
    (
        "for which it still waits",
        view(replica("b", follows="c"), master(), replica("c", syncing=("b",))),
        Step.STEP_DOWN,
    ),
    ("it loads", view(loading("b"), master()), Step.WAIT),
)
def test_replica_without_a_link(state, expected):
    assert rules.decide(state).step is expected


def resumed(**changes):
    return master(**changes)._replace(run_id="new")


@cases(
    ("a new master", view(B, resumed()), True),
    ("it has its term", view(B, master()), False),
    ("it has its replicas", view(B, resumed(replicas=1)), False),
    ("it only passes its data on", view(B, resumed(report=PASSES)), False),
    ("without a proof", view(started("b"), resumed(report=PASSES)), True),
)
def test_replica_writes_the_first_mark(state, expected):
    assert bool(rules.decide(state).mark) is expected


def successor(*servers, sentinels=DOWN, **changes):
    return view(B, *(servers or (C,)), sentinels=sentinels, **changes)


TIED = first(DOWN[:2], master="b", is_down=False)
PREFERS_B = first(DOWN, 3, preferred=("b",))
COLD = started("a"), started("b")
JUST_STARTED = recovering("a"), recovering("b")
CRASHED = recovering("a", tail=30)
OF_OLDER_GUARD = started("a", is_complete=True, is_recovering=None)
REWRITTEN = C.report._replace(is_exact=False)
BEHIND = replica("b", offsets=(("history", 30),), report={"tail": 30})
AHEAD = replica("c", offsets=(("history", 90),), report=UNMEASURED)


def rebooted(running):
    """Return the view of a master after a power cut, beside a stale server and one that ran on."""
    return view(CRASHED, recovering("b", OLD), running)


def crashed(running, **changes):
    return view(CRASHED, OLDER[0], running, **changes)


@cases(
    ("the master has been down", successor(), Step.TAKE_OVER),
    ("not for long", successor(sentinels=JUST_DOWN), Step.WAIT),
    ("it is alone", view(B, sentinels=DOWN), Step.WAIT),
    ("reports may be old", successor(waited_s=0.1), Step.WAIT),
    ("a leader is at work", successor(sentinels=PROMOTING, steady_s=1), Step.WAIT),
    ("no leader is", successor(steady_s=1), Step.TAKE_OVER),
    ("too few answer", successor(sentinels=first(DOWN, quorum=1)[:1]), Step.WAIT),
    (
        "they mean another",
        successor(sentinels=(*AGREED[:1], *naming("d", "d", epoch=3, is_down=True, down_s=9))),
        Step.WAIT,
    ),
    ("a tie leaves no quorum to find it down", successor(sentinels=TIED), Step.TAKE_OVER),
    ("the tie is new", successor(sentinels=TIED, steady_s=1), Step.WAIT),
    ("one of them reaches it", successor(sentinels=first(TIED, unreachable=())), Step.WAIT),
    ("none has waited for it", successor(sentinels=first(TIED, 2, down_s=0)), Step.WAIT),
    ("a leader is stuck", successor(sentinels=PROMOTING), Step.TAKE_OVER),
    ("a quorum is absent", successor(sentinel_count=5), Step.WAIT),
    ("for long", successor(sentinel_count=5, waited_s=10), Step.TAKE_OVER),
    (
        "a majority must still reach it",
        successor(sentinels=first(DOWN, unreachable=("b",)), sentinel_count=5, waited_s=10),
        Step.WAIT,
    ),
    (
        "half of four Sentinels are no majority",
        successor(sentinels=first(DOWN, unreachable=("b",)), sentinel_count=4, waited_s=10),
        Step.WAIT,
    ),
    ("only guards reach the master", successor(C, master(), sentinels=DOWN), Step.TAKE_OVER),
    ("but it has just restarted", successor(C, master(has_just_started=True)), Step.JOIN),
    ("the named one is older", successor(started("a", OLD), sentinels=naming("a")), Step.TAKE_OVER),
    ("and this one has started", view(started("b"), started("a", OLD)), Step.TAKE_OVER),
    (
        "which has no guard yet",
        view(started("b"), unguarded(started("a", OLD)), started("c")),
        Step.WAIT,
    ),
    ("it loads", successor(loading("a"), C, sentinels=naming("a")), Step.TAKE_OVER),
    ("not for long", successor(loading("a"), C, sentinels=naming("a"), waited_s=0.7), Step.WAIT),
    (
        "in place",
        successor(loading("a"), C, sentinels=naming("a", expects_restart=True)),
        Step.WAIT,
    ),
    ("it is chosen", view(started("b", is_chosen=True), waited_s=1), Step.TAKE_OVER),
    ("announcements are ignored", successor(may_announce=False), Step.WAIT),
    ("a Sentinel prefers it", successor(sentinels=PREFERS_B, may_announce=False), Step.ASK),
    (
        "which runs a failover",
        successor(sentinels=first(PREFERS_B, 3, replaces="a"), may_announce=False),
        Step.WAIT,
    ),
    (
        "which is behind",
        successor(sentinels=first(DOWN, epoch=3, preferred=("b",)), may_announce=False),
        Step.WAIT,
    ),
    (
        "another still replaces it",
        successor(sentinels=first(PREFERS_B, replaces="b", is_down=False), may_announce=False),
        Step.WAIT,
    ),
    (
        "but considers it down",
        successor(sentinels=first(PREFERS_B, replaces="b"), may_announce=False),
        Step.ASK,
    ),
    (
        "another only reaches the master",
        successor(sentinels=first(PREFERS_B, is_down=False), may_announce=False),
        Step.ASK,
    ),
    ("it is named", view(*COLD), Step.RESUME),
    ("it is handing over", view(replica("a"), B, is_handing_over=True, waited_s=1), Step.WAIT),
    ("and that hangs", view(replica("a"), B, is_handing_over=True), Step.RESUME),
    ("by too few", view(*COLD, sentinels=naming("a")[:1]), Step.WAIT),
    ("a leader replaces it", view(*COLD, sentinels=PROMOTING, steady_s=1), Step.WAIT),
    ("others may start", view(*JUST_STARTED), Step.WAIT),
    ("all have", view(*JUST_STARTED, recovering("c"), waited_s=0), Step.RESUME),
    ("one has no guard yet", view(*JUST_STARTED, unguarded(started("c"))), Step.WAIT),
    ("an operator has chosen it", view(recovering("a", is_chosen=True)), Step.RESUME),
    ("a stale one has kept running", view(CRASHED, OLDER[0]), Step.WAIT),
    ("and the recovery is over", view(COLD[0], OLDER[0], waited_s=1), Step.RESUME),
    ("a tail is not measured", rebooted(SILENT_LINK), Step.WAIT),
    ("and never will be", view(started("a", tail=30), COLD[1], SILENT_LINK), Step.RESUME),
    ("it follows an older mark", rebooted(SILENT_LINK._replace(stored_mark=OLD)), Step.RESUME),
    ("it is measured", rebooted(C), Step.RESUME),
    ("a crash may have lost writes too", crashed(AHEAD), Step.WAIT),
    ("that replica's guard reconnects", crashed(unguarded(AHEAD), waited_s=1), Step.WAIT),
    (
        "an ineligible replica has more data",
        crashed(not_eligible(replica("c", report={"tail": 90}))),
        Step.WAIT,
    ),
    (
        "a stale replica waits too",
        view(BEHIND, recovering("a"), not_eligible(AHEAD)),
        Step.WAIT,
    ),
    (
        "offsets show that the unmeasured replica is behind",
        view(BEHIND, recovering("a", tail=60), AHEAD._replace(offsets=(("history", 20),))),
        Step.TAKE_OVER,
    ),
    (
        "only a running server can prove its term to a replica that has rewritten its file",
        view(CRASHED, BEHIND._replace(report=B.report), AHEAD._replace(report=REWRITTEN)),
        Step.WAIT,
    ),
    ("one loads", view(*JUST_STARTED, loading("c")), Step.WAIT),
    ("without progress", view(*COLD, loading("c")), Step.RESUME),
    ("an older guard vouches for its server", view(NEWER[0], OF_OLDER_GUARD), Step.WAIT),
    ("after the same time", view(NEWER[0], OF_OLDER_GUARD, waited_s=10), Step.TAKE_OVER),
    ("it is the only node", view(COLD[0], size=1, min_replicas=0, sentinels=()), Step.RESUME),
    ("it is not eligible", view(not_eligible(B), OLDER[1]), Step.SHARE_DATA),
    ("reports may be old", view(not_eligible(B), OLDER[1], waited_s=0.1), Step.WAIT),
    ("too few Sentinels", view(not_eligible(B), OLDER[1], sentinels=()), Step.WAIT),
)
def test_successor(state, expected):
    assert rules.decide(state).step is expected


@cases(
    ("it has kept running", OF_OLDER_GUARD._replace(has_replicated=True), True),
    ("it has restarted", OF_OLDER_GUARD, False),
    ("and resumed", OF_OLDER_GUARD._replace(is_master=True, has_replicated=True), False),
)
def test_restarted_server_is_no_witness_whatever_an_older_guard_reports(state, expected):
    assert ("a" in compare.witnesses(view(B, state), B)) is expected


@pytest.mark.parametrize(("is_copying", "step"), [(True, Step.JOIN), (False, Step.WAIT)])
def test_cold_start_does_not_wait_for_a_replica_that_loads_its_full_sync(is_copying, step):
    resumed = master(run_id="new", attached=("c",))
    other = loading("c")._replace(follows="a", is_copying=is_copying)
    assert rules.decide(view(recovering("b"), resumed, other)).step is step


def second(*servers, **changes):
    return view(*(servers or (C, B)), sentinels=DOWN, overdue_s=LONG_S)._replace(**changes)


@cases(
    ("it is overdue", second(), Step.TAKE_OVER),
    ("not by this one's turn", second(overdue_s=1.7), Step.WAIT),
    (
        "this one is named",
        second(C, NEWER[0], replica("a", OLD), sentinels=naming("c")),
        Step.RESUME,
    ),
    (
        "before its turn",
        second(C, NEWER[0], replica("a", OLD), sentinels=naming("c"), overdue_s=1),
        Step.WAIT,
    ),
    (
        "it could only ask",
        second(sentinels=first(DOWN, 3, preferred=("c",)), may_announce=False),
        Step.WAIT,
    ),
    ("the named one is slow to resume", second(C, B, replica("a")), Step.TAKE_OVER),
    ("and would need no replica", second(C, B, replica("a"), min_replicas=0), Step.WAIT),
    ("this one is not backed", second(OLDER[1], B), Step.WAIT),
    ("this one is not eligible", second(not_eligible(C), B), Step.WAIT),
    ("it has more, which is unconfirmed", second(C, NEWER[0], replica("a", OLD)), Step.TAKE_OVER),
    ("or may be confirmed", second(C, NEWER[0], started("a", OLD)), Step.WAIT),
    (
        "the master restarts in place",
        second(sentinels=first(DOWN, expects_restart=True)),
        Step.WAIT,
    ),
    ("others may start", second(recovering("c"), recovering("b")), Step.WAIT),
)
def test_another_server_stands_in_for_the_successor(state, expected):
    assert rules.decide(state).step is expected


@cases(
    ("the master has been down", second(), True),
    ("not for long", second(sentinels=JUST_DOWN), False),
    ("a leader is at work", second(sentinels=PROMOTING, steady_s=1), False),
    ("no server is backed", view(C, sentinels=DOWN), False),
    ("there is a master", second(C, B, master(), sentinels=naming("a")), False),
    ("too few Sentinels answer", second(C, B, replica("a"), sentinels=AGREED[:1]), False),
)
def test_time_of_the_successor_runs_only_while_it_may_act(state, expected):
    assert rules.is_takeover_due(state, C) is expected


@cases(
    ("it is as new as the others", view(C, B), CANDIDATE),
    ("it is the successor", view(B, C), PREFERRED),
    ("it is behind", view(OLDER[1], B), NEVER),
    ("but backed", view(C, NEWER[0], replica("a", OLD)), CANDIDATE),
    ("too few answer", view(C), CANDIDATE),
    ("another one loads", view(C, loading("b")), CANDIDATE),
    ("only a master is newer", view(OLDER[1], master("b")), CANDIDATE),
    ("it has only started", view(started("c"), B), NEVER),
    ("it has lost data", view(replica("c", report={"lost_mark": NEW}), B), NEVER),
    ("it copies", view(replica("c", is_copying=True), B), NEVER),
    ("it waits for others to start", view(*JUST_STARTED), NEVER),
    ("it waits for Sentinels", view(B, C, sentinels=()), CANDIDATE),
)
def test_priority_without_a_master(state, expected):
    assert rules.decide(state).priority == expected


@cases(
    ("all name it", with_replicas(naming("a")), True),
    ("one names another", with_replicas(SPLIT), False),
    ("one replaces it", with_replicas(first(naming("a"), replaces="a")), False),
    ("it has a rival", with_replicas(naming("a"), LINKED_B, master("c")), False),
    ("its mark is of an earlier epoch", with_replicas(naming("a", epoch=5)), False),
)
def test_master_surveys_less_only_if_all_agree(state, expected):
    assert rules.is_agreed(state, A) is expected
