"""The rules of the verdict that need guards or logs. The suite `verdicts` has real servers."""

from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha.cluster.judging import health, replication
from redis_ha.cluster.judging.failover import Failover
from redis_ha.cluster.judging.guards import HANG_S, GuardedSet
from redis_ha.cluster.judging.processes import ProcessState
from redis_ha.cluster.reading import acl, redis_replies
from redis_ha.cluster.reading.redis_replies import RedisReplies
from redis_ha.cluster.state import KnownServer
from redis_ha.guard.view import Report, ServerView, View
from redis_ha.verdict import model
from redis_ha.verdict import read as verdict
from tests.unit.builders import NAMES, folders, kinds, redis_view, sentinel_view, snapshot

LIMITED = {"min_slaves_good_slaves": 0}
MASTER = redis_view("redis1", "master")
TWO, THREE = (redis_view(name, info=LIMITED, is_held=True) for name in NAMES[1:])


def judged(nodes=(MASTER, TWO, THREE), idle_s=0, **report) -> model.Verdict:
    """Return the verdict with another guard on redis3; without one for `idle_s=None`."""
    reports = [Report(), Report(), None if idle_s is None else Report(**report)]
    servers = tuple(
        ServerView(node.address, is_master=node is MASTER, replicas=2, report=one)
        for node, one in zip(nodes, reports, strict=True)
    )
    times_s = {"redis1": 0, "redis2": 0} | ({} if idle_s is None else {"redis3": idle_s})
    guarded = GuardedSet(snapshot(nodes), View(servers, 3, 1), times_s)
    return verdict.judge_guarded(folders(Path("/nonexistent")), guarded)


def test_sound_set_is_ready() -> None:
    found = judged(idle_s=HANG_S - 1, free=6)
    assert (found.problems, found.warnings) == ([], [])
    assert (found.is_ready, found.takes_writes) == (True, True)
    assert found.failover_text == "redis2 or redis3 would replace redis1"


@pytest.mark.parametrize("change", [{"running_priority": 101}, {"lag_bytes": 2**30}])
def test_replica_that_is_no_equal_candidate_is_not_named(change) -> None:
    found = judged((MASTER, replace(TWO, running_priority=100), replace(THREE, **change)))
    assert found.failover_text == "redis2 would replace redis1"


@pytest.mark.parametrize(
    ("idle_s", "text"), [(HANG_S, "guard is hung"), (None, "is not connected")]
)
def test_held_replica_without_a_working_guard_cannot_follow(idle_s, text: str) -> None:
    found = judged(idle_s=idle_s)
    assert kinds(found.problems) == [("unguarded", "redis3")]
    assert text in str(found.problems[0])
    assert found.failover_text == "redis2 may become master, but redis3 could not replicate from it"


def test_replica_that_its_guard_has_released_can_follow() -> None:
    assert judged((MASTER, TWO, replace(THREE, is_held=False)), idle_s=None).is_ready


@pytest.mark.parametrize(
    ("report", "kind", "text"),
    [
        ({"free": 4}, "low_disk", "96 % full"),
        ({"holds_undo_files": True}, "undo_files", "unfinished undo"),
        ({"is_eligible": False}, "excluded", "never"),
    ],
)
def test_warning_leaves_the_set_healthy(report, kind: str, text: str) -> None:
    found = judged(**report)
    assert (found.problems, kinds(found.warnings)) == ([], [(kind, "redis3")])
    assert text in str(found.warnings[0])


def test_replica_that_the_inventory_excludes_is_no_warning() -> None:
    assert judged((MASTER, TWO, replace(THREE, priority=0)), is_eligible=False).warnings == []


def test_replica_of_a_replica_is_a_warning_and_a_backup_is_not() -> None:
    (warning,) = judged((MASTER, replace(TWO, serves=("a:6379", "b:0")), THREE)).warnings
    assert (warning.kind, warning.server) == ("chained_replica", "replica a:6379")


@pytest.mark.parametrize(("unheard_s", "obstacles"), [(1, []), (60, [("no_majority", "")])])
def test_other_sentinel_votes_only_if_it_replies(unheard_s: int, obstacles) -> None:
    """While Sentinel tries to connect to a dead one, that has no flag for a moment."""
    others = (KnownServer(None, "10.0.0.9", 26379, ("sentinel",), unheard_s),) * 3
    sentinels = [sentinel_view(name, known_sentinels=6, peers_seen=others) for name in NAMES]
    assert kinds(Failover(snapshot(sentinels=sentinels)).obstacles()) == obstacles


def test_alarm_of_a_guard_is_a_problem() -> None:
    assert kinds(judged(alarms=1).problems) == [("replaced_data", "redis3")]


@pytest.mark.parametrize(
    ("state", "error", "kind"),
    [("stopped", None, "process_down"), ("running", "redis1: the proxy has no master", "process")],
)
def test_problem_of_a_process_has_its_kind(state: str, error, kind: str) -> None:
    process = ProcessState("redis1", "guard", "guard", state, "", error)
    assert kinds([process.diagnosis]) == [(kind, "redis1")]
    assert error in (None, process.problem)


@pytest.mark.parametrize(
    ("rules", "password", "is_accepted"),
    [
        ("on >right +@all", "right", True),
        ("on >right +@all", "wrong", False),
        ("off >right +@all", "right", False),
        ("on >right -@all +psync", "right", True),
        ("on >right +@all -@dangerous", "right", False),
        ("on >right +@all -@dangerous +psync", "right", True),
        ("on nopass +@all", "", True),
        ("on nopass +@all", "needless", False),
    ],
)
def test_login_of_a_replica(rules: str, password: str, is_accepted: bool) -> None:
    assert acl.accepts([f"user default {rules}"], {"masterauth": password}) is is_accepted


def test_wrong_masterauth_is_a_problem_that_holds_up_no_wait() -> None:
    login = {"users": ("user default on >right +@all",), "settings": {"masterauth": "right"}}
    nodes = [replace(node, **login) for node in (MASTER, TWO, THREE)]
    assert health.diagnose(snapshot(nodes)) == []
    nodes[2] = replace(nodes[2], settings={"masterauth": "wrong"})
    assert kinds(health.diagnose(snapshot(nodes))) == [("replica_login", "redis3")]
    assert health.all_servers_up(snapshot(nodes))


def test_protected_mode_is_not_the_network() -> None:
    two = replace(TWO, settings={"protected-mode": "yes"}, users=("user default on nopass",))
    lost = KnownServer("redis2", two.address, 6379, ("slave", "s_down"))
    state = snapshot([MASTER, two, THREE], [sentinel_view("redis1", replicas_seen=(lost,))])
    assert kinds(health.failures(state)) == [("protected", "redis1")]


@pytest.mark.parametrize(("unlinked_s", "is_stale"), [(25, False), (35, True)])
def test_sentinel_that_noticed_the_loss_late(unlinked_s: int, is_stale: bool) -> None:
    sentinel = sentinel_view(
        "redis2",
        settings={"down-after-milliseconds": 2000},
        master_seen=KnownServer("redis1", "10.0.0.1", 6379, ("s_down",), down_s=10),
        replicas_seen=(KnownServer("redis2", "10.0.0.2", 6379, (), unlinked_s=unlinked_s),),
    )
    state = snapshot([redis_view("redis1", "down"), TWO, THREE], [sentinel])
    assert (("stale_replicas", "redis2") in kinds(health.diagnose(state))) is is_stale


COPYING = {"connected_slaves": 1, "slave0": {"ip": "10.0.0.2", "port": 6379, "state": "send_bulk"}}


def test_writes_wait_for_the_copy() -> None:
    replies = RedisReplies({"role": "master", **LIMITED, **COPYING}, {"min-replicas-to-write": "1"})
    assert "writes resume after the full sync to 10.0.0.2" in str(
        redis_replies.write_refusal(replies, 1)
    )


@pytest.mark.parametrize(
    ("info", "text"),
    [
        ({"sync_full": 3}, "is down"),
        (
            {"sync_full": 9},
            "`client-output-buffer-limit replica`, a failing fork or `repl-timeout`",
        ),
        ({"sync_full": 9, "client_output_buffer_limit_disconnections": 8}, "on all nodes"),
        ({"rdb_last_bgsave_status": "err"}, "too little memory to fork"),
        (
            {
                "rdb_current_bgsave_time_sec": 70,
                "current_save_keys_processed": 0,
                "current_save_keys_total": 9,
            },
            "snapshot has been running for 70 s (0 of 9 keys)",
        ),
    ],
)
def test_link_has_its_cause_from_info(info, text: str) -> None:
    nodes = [replace(MASTER, info=COPYING | info), replace(TWO, link="down"), THREE]
    (problem,) = health.problems(snapshot(nodes))
    assert problem.endswith(text)


ASKS = "* Replica 10.0.0.2:6379 asks for synchronization"
NO_FORK = "# Can't save in background: fork: Cannot allocate memory"
DONE = "* Synchronization with replica 10.0.0.3:6379 succeeded"


@pytest.mark.parametrize(
    ("lines", "is_found"),
    [([ASKS, NO_FORK, ASKS], True), ([NO_FORK, DONE, ASKS], False), ([NO_FORK, ASKS, ASKS], False)],
)
def test_error_of_the_master_counts_if_the_replica_asks_again(lines, is_found: bool) -> None:
    assert ("cannot fork" in str(replication.master_log_cause(lines, TWO))) is is_found
