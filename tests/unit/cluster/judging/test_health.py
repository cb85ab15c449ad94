import json
from dataclasses import replace

import pytest
from pydantic import TypeAdapter

from redis_ha.cluster.judging import health
from redis_ha.cluster.state import (
    IN_SYNC_BYTES,
    KnownServer,
    MissingPermission,
    RedisState,
    SentinelState,
    Snapshot,
    UnexpectedServer,
)
from redis_ha.errors import Diagnosis
from redis_ha.version import Version
from tests.unit import builders
from tests.unit.builders import after_failover, kinds, redis_view, sentinel_view, snapshot

MASTER, TWO, THREE = redis_view("redis1", "master"), redis_view("redis2"), redis_view("redis3")
S1, S2, S3 = (sentinel_view(name) for name in builders.NAMES)
PEER = KnownServer("redis2", "10.0.0.2", 26379, ("sentinel",))
UNKNOWN_SERVER = KnownServer(None, "10.0.0.9", 6379, ("master",))
GHOST = UnexpectedServer("Sentinel", "10.0.0.9:26379", lives=False)
SILENT = Diagnosis("does not answer", node="redis3", kind="down")
Kinds = list[tuple[str, str]]


def test_healthy_cluster_has_no_problems() -> None:
    for healthy, master in ((snapshot(), "redis1"), (after_failover(), "redis2")):
        assert health.diagnose(healthy) == []
        assert healthy.master == master


def refusal(kind: str, node: str) -> Diagnosis:
    return Diagnosis("refuses", node, node, kind=kind)


NODES: dict[str, tuple[list[RedisState], Kinds]] = {
    "a node is down": ([MASTER, TWO, redis_view("redis3", "down")], [("down", "redis3")]),
    "no master": (
        [redis_view("redis1", "down"), TWO, THREE],
        [("down", "redis1"), ("masters", "")],
    ),
    "two masters": ([MASTER, redis_view("redis2", "master"), THREE], [("masters", "")]),
    "a replica of another": (
        [MASTER, TWO, replace(THREE, follows="10.0.0.2")],
        [("other_master", "redis3")],
    ),
    "a link that is down": ([MASTER, replace(TWO, link="down"), THREE], [("link", "redis2")]),
    "a replica that loads its data": (
        [MASTER, replace(TWO, link="down", refusal=refusal("loading", "redis2")), THREE],
        [("loading", "redis2")],
    ),
    "a copy under way": ([MASTER, replace(TWO, is_syncing=True), THREE], [("lag", "redis2")]),
    "far behind": ([MASTER, replace(TWO, lag_bytes=IN_SYNC_BYTES + 1), THREE], [("lag", "redis2")]),
    "a master that takes no writes": (
        [replace(MASTER, refusal=refusal("memory", "redis1")), TWO, THREE],
        [("memory", "redis1")],
    ),
    "a node that refuses to say what it is": (
        [redis_view("redis1", "unknown", refusal=refusal("busy", "redis1")), TWO, THREE],
        [("busy", "redis1")],
    ),
    "no replica can be promoted": (
        [MASTER, replace(TWO, running_priority=0), replace(THREE, running_priority=0)],
        [("no_candidate", "")],
    ),
    "the inventory excludes all replicas": (
        [MASTER, *(replace(view, priority=0, running_priority=0) for view in (TWO, THREE))],
        [],
    ),
    "one can still be promoted": ([MASTER, replace(TWO, running_priority=0), THREE], []),
    "a moment behind": ([MASTER, replace(TWO, lag_bytes=IN_SYNC_BYTES), THREE], []),
}


@pytest.mark.parametrize(("nodes", "problems"), NODES.values(), ids=NODES)
def test_problem_of_a_node_is_found(nodes: list[RedisState], problems: Kinds) -> None:
    assert kinds(health.diagnose(snapshot(nodes))) == problems


SENTINELS: dict[str, tuple[SentinelState, list[str]]] = {
    "it does not answer": (SentinelState("redis3", 26379, None, False, error=SILENT), ["down"]),
    "another master": (replace(S3, master="redis2"), ["other_master"]),
    "no master": (replace(S3, master=None), ["other_master"]),
    "a master outside the inventory": (
        replace(S3, master=None, master_seen=UNKNOWN_SERVER),
        ["other_master"],
    ),
    "tilt": (replace(S3, is_in_tilt=True), ["tilt"]),
    "no quorum": (replace(S3, quorum_ok=False), ["no_quorum"]),
    "a replica is not known": (replace(S3, replicas=(("redis2", 75),)), ["unknown_servers"]),
    "a Sentinel is not known": (
        replace(S3, known_sentinels=2, peers_seen=(PEER,)),
        ["unknown_servers"],
    ),
    "an unexpected server in the place of a Sentinel": (
        replace(S3, peers_seen=(PEER,), strangers=(GHOST,)),
        ["unknown_servers", "unexpected_server"],
    ),
    "no quorum, even without a dead Sentinel": (
        replace(S3, quorum_ok=False, known_sentinels=4, strangers=(GHOST,)),
        ["no_quorum", "unexpected_server"],
    ),
}


@pytest.mark.parametrize(("sentinel", "expected"), SENTINELS.values(), ids=SENTINELS)
def test_problem_of_a_sentinel_is_found(sentinel: SentinelState, expected: list[str]) -> None:
    problems = health.diagnose(snapshot(sentinels=[S1, S2, sentinel]))
    assert ([one.kind for one in problems], problems[0].node) == (expected, "redis3")
    assert "None" not in str(problems[0])


@pytest.mark.parametrize(
    ("info", "count"),
    [
        ({"rdb_last_bgsave_status": "ok", "unexpected_error_replies": 0}, 0),
        ({"rdb_last_bgsave_status": "err"}, 1),
        ({"aof_last_bgrewrite_status": "err"}, 1),
        ({"unexpected_error_replies": 3}, 1),
    ],
)
def test_failure_in_info_is_a_warning(info: dict[str, object], count: int) -> None:
    state = snapshot([MASTER, replace(TWO, info=info), THREE])
    assert kinds(health.warnings(state)) == [("server_error", "redis2")] * count


def test_records_hold_a_refusal_as_its_sentence() -> None:
    refusal = Diagnosis("is full", "redis1", "redis1", fix="delete keys", kind="memory")
    state = snapshot([replace(MASTER, refusal=refusal), TWO, THREE])
    sentence, adapter = "redis1 is full; delete keys", TypeAdapter(Snapshot)
    saved = adapter.dump_json(state)
    assert json.loads(saved)["nodes"][0]["refusal"] == sentence
    assert health.problems(adapter.validate_json(saved)) == [sentence]


OLD = replace(TWO, version="6.2.14", server="Redis")


def test_old_version_is_a_problem_but_no_failure() -> None:
    old = snapshot([MASTER, OLD, THREE])
    assert kinds(health.diagnose(old)) == [("version", "")]
    assert health.all_servers_up(old)
    assert health.priorities_known(old)
    broken = snapshot([MASTER, replace(OLD, link="down"), THREE])
    assert not health.all_servers_up(broken)


def test_cluster_without_an_answer_has_one_problem() -> None:
    nodes = [redis_view(name, "down", link=None) for name in builders.NAMES]
    silent = [
        SentinelState(name, 26379, None, False, error=Diagnosis("gone")) for name in builders.NAMES
    ]
    assert kinds(health.diagnose(snapshot(nodes, silent))) == [("down", "")]
    assert [one.kind for one in health.diagnose(snapshot(nodes))] == [*["down"] * 3, "masters"]


def test_cluster_is_settled_when_sentinels_know_all_priorities() -> None:
    assert health.priorities_known(snapshot())
    unsettled = snapshot(sentinels=[S1, S2, replace(S3, replicas=(("redis2", 0), ("redis3", 100)))])
    assert health.diagnose(unsettled) == []
    assert not health.priorities_known(unsettled)
    assert health.unsettled_servers(unsettled) == [
        "Sentinel redis3:26379 still has 0 as redis2's `replica-priority`, not 100"
    ]


def test_cluster_with_a_replica_that_an_operator_excluded_is_settled() -> None:
    excluded = snapshot(
        [MASTER, replace(TWO, running_priority=0), THREE],
        [replace(view, replicas=(("redis2", 0), ("redis3", 100))) for view in (S1, S2, S3)],
    )
    assert health.priorities_known(excluded)


def test_cluster_is_not_settled_before_a_guard_raises_the_priority_of_its_synced_replica() -> None:
    synced = snapshot(
        [MASTER, replace(TWO, running_priority=0, is_priority_pending=True), THREE],
        [replace(view, replicas=(("redis2", 0), ("redis3", 100))) for view in (S1, S2, S3)],
    )
    assert not health.priorities_known(synced)
    assert health.unsettled_servers(synced) == [
        "the guard of redis2 has not yet raised its `replica-priority` from 0"
    ]


def test_cluster_with_excluded_replicas_is_settled() -> None:
    excluded = [replace(view, priority=0, running_priority=0) for view in (TWO, THREE)]
    read = [replace(view, replicas=(("redis2", 0), ("redis3", 0))) for view in (S1, S2, S3)]
    assert health.priorities_known(snapshot([MASTER, *excluded], read))


def test_cluster_with_an_unexpected_server_works_but_is_not_healthy() -> None:
    cluster = snapshot(sentinels=[replace(S1, known_sentinels=4, strangers=(GHOST,)), S2, S3])
    assert kinds(health.diagnose(cluster)) == [("unexpected_server", "")]
    assert (health.all_servers_up(cluster), health.priorities_known(cluster)) == (True, True)


AGREED: dict[str, tuple[list[SentinelState], bool]] = {
    "all name the master": ([S1, S2, S3], True),
    "a Sentinel without an answer does not count": (
        [S1, S2, replace(S3, master=None, error=Diagnosis("gone"))],
        True,
    ),
    "one names another": ([S1, S2, replace(S3, master="redis2")], False),
    "none answers": ([replace(S1, master=None, error=Diagnosis("gone"))], False),
}


@pytest.mark.parametrize(("sentinels", "is_agreed"), AGREED.values(), ids=AGREED)
def test_sentinels_agree_if_they_name_the_master(
    sentinels: list[SentinelState], is_agreed: bool
) -> None:
    assert health.sentinels_agree(snapshot(sentinels=sentinels)) is is_agreed


def test_sentinels_do_not_agree_without_a_master() -> None:
    assert not health.sentinels_agree(
        snapshot([redis_view("redis1", "down", link=None), TWO, THREE])
    )


@pytest.mark.parametrize(("unheard_s", "is_cut"), [(0.5, False), (30, True)])
def test_held_master_that_answers_pings_is_no_network_problem(unheard_s, is_cut) -> None:
    seen = KnownServer("redis1", "10.0.0.1", 6379, ("s_down", "master"), unheard_s)
    held = redis_view("redis1", follows=None, link="down")
    state = snapshot([held, TWO, THREE], [replace(S1, master_seen=seen), S2, S3])
    assert (("network", "redis1") in kinds(health.failures(state))) is is_cut


@pytest.mark.parametrize(("number", "count"), [("9.0.0", 1), ("9.0.1", 0)])
def test_only_one_sentinel_release_needs_the_right_to_abort(number: str, count: int) -> None:
    denial = MissingPermission("watcher", "FAILOVER ABORT", "+failover")
    state = replace(
        snapshot(),
        nodes=(MASTER, TWO, replace(THREE, denials=(denial,))),
        sentinels=(replace(S1, server_version=Version("Valkey", number)), S2, S3),
    )
    fixes = [finding.fix for finding in (*health.diagnose(state), *health.warnings(state))]
    assert fixes == ["run `ACL SETUSER watcher +failover` on it"] * count
