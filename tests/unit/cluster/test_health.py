import json
from dataclasses import replace

import pytest
from pydantic import TypeAdapter

from redis_ha.cluster import health
from redis_ha.cluster.state import (
    IN_SYNC_BYTES,
    KnownServer,
    RedisState,
    SentinelState,
    Snapshot,
    UnexpectedServer,
)
from redis_ha.errors import Diagnosis
from tests.unit import builders
from tests.unit.builders import after_failover, redis_view, sentinel_view, snapshot

MASTER, TWO, THREE = redis_view("redis1", "master"), redis_view("redis2"), redis_view("redis3")
S1, S2, S3 = (sentinel_view(name) for name in builders.NAMES)
PEER = KnownServer("redis2", "10.0.0.2", 26379, ("sentinel",))
UNKNOWN_SERVER = KnownServer(None, "10.0.0.9", 6379, ("master",))
GHOST = UnexpectedServer("Sentinel", "10.0.0.9:26379", lives=False)
GHOST_COUNTS = (
    "Sentinel 10.0.0.9:26379 is not in the inventory, is gone and counts in the majority "
    "(a failover takes 3 votes, 3 Sentinels can vote); `./inv heal` makes the Sentinels forget it"
)


def test_healthy_cluster_has_no_problems() -> None:
    for healthy, master in ((snapshot(), "redis1"), (after_failover(), "redis2")):
        assert health.problems(healthy) == []
        assert health.is_healthy(healthy)
        assert healthy.master == master


NODES: dict[str, tuple[list[RedisState], list[str]]] = {
    "a node is down": (
        [MASTER, TWO, redis_view("redis3", "down", link=None, follows=None)],
        ["redis3 is down"],
    ),
    "no master": (
        [redis_view("redis1", "down", link=None, follows=None), TWO, THREE],
        ["redis1 is down", "there must be one master, there are 0 (none)"],
    ),
    "two masters": (
        [MASTER, redis_view("redis2", "master"), THREE],
        ["there must be one master, there are 2 (redis1, redis2)"],
    ),
    "a replica of another": (
        [MASTER, TWO, replace(THREE, follows="10.0.0.2")],
        ["redis3 replicates from 10.0.0.2, not redis1"],
    ),
    "a link that is down": (
        [MASTER, replace(TWO, link="down"), THREE],
        ["redis2: the link to its master is down"],
    ),
    "a replica that loads its data": (
        [MASTER, replace(TWO, link="down", refusal=Diagnosis("loads its data", "redis2")), THREE],
        ["redis2 loads its data"],
    ),
    "a copy under way": (
        [MASTER, replace(TWO, is_syncing=True, lag_bytes=7), THREE],
        ["redis2 is not in sync (7 bytes behind)"],
    ),
    "far behind": (
        [MASTER, replace(TWO, lag_bytes=IN_SYNC_BYTES + 1), THREE],
        [f"redis2 is not in sync ({IN_SYNC_BYTES + 1} bytes behind)"],
    ),
    "a master that takes no writes": (
        [replace(MASTER, refusal=Diagnosis("takes no writes", "redis1")), TWO, THREE],
        ["redis1 takes no writes"],
    ),
    "a node that refuses to say what it is": (
        [redis_view("redis1", "unknown", refusal=Diagnosis("is busy", "redis1")), TWO, THREE],
        ["redis1 is busy"],
    ),
    "no replica can be promoted": (
        [MASTER, replace(TWO, running_priority=0), replace(THREE, running_priority=0)],
        ["no replica can be promoted: redis2, redis3 must not run with `replica-priority` 0"],
    ),
    "the inventory excludes all replicas": (
        [MASTER, *(replace(view, priority=0, running_priority=0) for view in (TWO, THREE))],
        [],
    ),
    "one can still be promoted": (
        [MASTER, replace(TWO, running_priority=0), replace(THREE, running_priority=100)],
        [],
    ),
    "a moment behind": ([MASTER, replace(TWO, lag_bytes=IN_SYNC_BYTES), THREE], []),
}


@pytest.mark.parametrize(("nodes", "problems"), NODES.values(), ids=NODES)
def test_problem_of_a_node_is_found(nodes: list[RedisState], problems: list[str]) -> None:
    assert health.problems(snapshot(nodes)) == problems


SENTINELS: dict[str, tuple[list[SentinelState], list[str]]] = {
    "one does not answer": (
        [S1, S2, SentinelState("redis3", 26379, None, False, error=Diagnosis("it is off"))],
        ["it is off"],
    ),
    "one names another master": (
        [S1, S2, replace(S3, master="redis2")],
        ["Sentinel redis3:26379 names redis2 as master"],
    ),
    "one names no master": (
        [S1, S2, replace(S3, master=None)],
        ["Sentinel redis3:26379 names None as master"],
    ),
    "tilt": (
        [S1, S2, replace(S3, is_in_tilt=True)],
        ["Sentinel redis3:26379 is in TILT: it watches and does not act"],
    ),
    "no quorum": (
        [S1, S2, replace(S3, quorum_ok=False)],
        ["Sentinel redis3:26379 sees no quorum"],
    ),
    "a replica is not known": (
        [S1, S2, replace(S3, replicas=(("redis2", 75),))],
        ["Sentinel redis3:26379 does not know redis3"],
    ),
    "a Sentinel is not known": (
        [S1, S2, replace(S3, known_sentinels=2, peers_seen=(PEER,))],
        ["Sentinel redis3:26379 does not know Sentinel redis1:26379"],
    ),
    "an unexpected server in the place of a Sentinel": (
        [S1, S2, replace(S3, peers_seen=(PEER,), strangers=(GHOST,))],
        [
            "Sentinel redis3:26379 does not know Sentinel redis1:26379",
            "Sentinel 10.0.0.9:26379 is not in the inventory, is gone and counts in the majority "
            "(a failover takes 2 votes, 3 Sentinels can vote); `./inv heal` makes the Sentinels "
            "forget it",
        ],
    ),
    "a master outside the inventory": (
        [S1, S2, replace(S3, master=None, master_seen=UNKNOWN_SERVER)],
        ["Sentinel redis3:26379 names 10.0.0.9:6379, which is not in the inventory, as master"],
    ),
    "no quorum, even without a dead Sentinel": (
        [S1, S2, replace(S3, quorum_ok=False, known_sentinels=4, strangers=(GHOST,))],
        ["Sentinel redis3:26379 sees no quorum", GHOST_COUNTS],
    ),
}


@pytest.mark.parametrize(("sentinels", "problems"), SENTINELS.values(), ids=SENTINELS)
def test_problem_of_a_sentinel_is_found(
    sentinels: list[SentinelState], problems: list[str]
) -> None:
    state = replace(snapshot(sentinels=sentinels), watched={"quorum": 2})
    assert health.problems(state) == problems


def test_problems_have_their_kinds_and_nodes() -> None:
    nodes = [MASTER, replace(TWO, link="down"), redis_view("redis3", "down")]
    diagnoses = health.diagnose(snapshot(nodes, [replace(S1, is_in_tilt=True), S2, S3]))
    assert [(item.kind, item.node) for item in diagnoses] == [
        ("down", "redis3"),
        ("link", "redis2"),
        ("tilt", "redis1"),
    ]


def test_records_hold_a_refusal_as_its_sentence() -> None:
    refusal = Diagnosis("is full", "redis1", "redis1", fix="delete keys", kind="memory")
    state = snapshot([replace(MASTER, refusal=refusal), TWO, THREE])
    sentence, adapter = "redis1 is full; delete keys", TypeAdapter(Snapshot)
    saved = adapter.dump_json(state)
    assert json.loads(saved)["nodes"][0]["refusal"] == sentence
    assert health.as_json(state)["nodes"][0]["refusal"] == sentence
    assert health.problems(adapter.validate_json(saved)) == [sentence]


def test_record_has_no_password_or_hash() -> None:
    secret = "a-password"
    settings, users = {"requirepass": secret}, (f"user default on #{secret}",)
    nodes = [
        replace(view, settings=settings, users=users, info=settings)
        for view in (MASTER, TWO, THREE)
    ]
    sentinels = [replace(view, running=settings, users=users) for view in (S1, S2)]
    assert secret not in str(health.as_json(snapshot(nodes, sentinels)))


OLD = replace(TWO, version="6.2.14", server="Redis")


def test_old_version_is_a_problem_but_no_failure() -> None:
    old = snapshot([MASTER, OLD, THREE])
    message = "Redis 6.2.14 on redis2; this needs Redis 7.0 or Valkey 8 or newer"
    assert health.problems(old) == [message]
    assert not health.is_healthy(old)
    assert health.all_servers_up(old)
    assert health.priorities_known(old)
    broken = snapshot([MASTER, replace(OLD, link="down"), THREE])
    assert health.problems(broken)[0] == message
    assert not health.all_servers_up(broken)


def test_record_has_the_documented_keys() -> None:
    record = health.as_json(snapshot([MASTER, TWO, redis_view("redis3", "down", link=None)]))
    assert set(record) >= {"healthy", "problems", "master", "nodes", "sentinels"}
    assert (record["healthy"], record["master"]) == (False, "redis1")
    of_node = {"name", "address", "role", "port", "priority", "version", "server"}
    of_replica = {"link", "offset", "lag_bytes"}
    assert all(set(node) >= of_node | of_replica for node in record["nodes"])
    assert [node["role"] for node in record["nodes"]] == ["master", "replica", "down"]
    assert [node["link"] for node in record["nodes"]] == [None, "up", None]
    first = record["sentinels"][0]
    expected = {"node": "redis1", "port": 26379, "master": "redis1", "quorum_ok": True}
    assert first | expected == first


def test_cluster_without_an_answer_has_one_problem() -> None:
    nodes = [redis_view(name, "down", link=None) for name in builders.NAMES]
    silent = [
        SentinelState(name, 26379, None, False, error=Diagnosis("gone")) for name in builders.NAMES
    ]
    assert health.problems(snapshot(nodes, silent)) == ["no Redis and no Sentinel answers"]
    assert len(health.problems(snapshot(nodes))) == len(["down"] * 3) + len(["masters"])


def test_cluster_is_settled_when_sentinels_know_all_priorities() -> None:
    assert health.priorities_known(snapshot())
    unsettled = snapshot(sentinels=[S1, S2, replace(S3, replicas=(("redis2", 0), ("redis3", 100)))])
    assert health.is_healthy(unsettled)
    assert not health.priorities_known(unsettled)
    assert health.unsettled_servers(unsettled) == [
        "Sentinel redis3:26379 has read 0 as redis2's `replica-priority`, which is 100"
    ]


def test_cluster_with_a_replica_that_an_operator_excluded_is_settled() -> None:
    excluded = snapshot(
        [MASTER, replace(TWO, running_priority=0), THREE],
        [replace(view, replicas=(("redis2", 0), ("redis3", 100))) for view in (S1, S2, S3)],
    )
    assert health.priorities_known(excluded)


def test_cluster_with_excluded_replicas_is_settled() -> None:
    excluded = [replace(view, priority=0, running_priority=0) for view in (TWO, THREE)]
    read = [replace(view, replicas=(("redis2", 0), ("redis3", 0))) for view in (S1, S2, S3)]
    assert health.priorities_known(snapshot([MASTER, *excluded], read))


def test_cluster_with_an_unexpected_server_works_but_is_not_healthy() -> None:
    cluster = snapshot(sentinels=[replace(S1, known_sentinels=4, strangers=(GHOST,)), S2, S3])
    assert health.problems(cluster) == [GHOST_COUNTS]
    assert (health.all_servers_up(cluster), health.priorities_known(cluster)) == (True, True)
    (record,) = health.as_json(cluster)["strangers"]
    expected = {"kind": "Sentinel", "address": "10.0.0.9:26379", "lives": False, "priority": 0}
    assert record | expected == record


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
