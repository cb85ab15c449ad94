from dataclasses import replace

import pytest

from redis_ha.cluster.judging import health
from redis_ha.cluster.judging.existing import by_hand
from redis_ha.cluster.state import (
    SHARED_SETTINGS,
    KnownServer,
    MissingPermission,
    RedisState,
    SentinelState,
    Snapshot,
)
from redis_ha.errors import Diagnosis
from tests.unit import builders
from tests.unit.builders import kinds, redis_view, sentinel_view, snapshot

CONNECTED, LOST = ("slave",), ("s_down", "slave", "disconnected")
SET = dict(zip(SHARED_SETTINGS, (2, 2000, 10000), strict=True))


def known_server(node: str, *flags: str, port: int = 6379, unheard_s: float = 0.1) -> KnownServer:
    return KnownServer(node, f"10.0.0.{node[-1]}", port, flags, unheard_s)


def peers(*nodes: str, flags: tuple[str, ...] = ("sentinel",)) -> tuple[KnownServer, ...]:
    return tuple(known_server(name, *flags, port=26379, unheard_s=9) for name in nodes)


S1, S2, S3 = (
    sentinel_view(
        name,
        myid=f"id-of-{name}",
        settings=SET,
        master_seen=known_server("redis1", "master"),
        replicas_seen=(known_server("redis2", *CONNECTED), known_server("redis3", *CONNECTED)),
        peers_seen=peers(*(other for other in builders.NAMES if other != name)),
    )
    for name in builders.NAMES
)
MASTER, TWO, THREE = redis_view("redis1", "master"), redis_view("redis2"), redis_view("redis3")
LOST_REPLICAS = (
    known_server("redis2", *LOST, unheard_s=9),
    known_server("redis3", *LOST, unheard_s=9),
)
WITHOUT_REPLICAS = replace(S3, replicas_seen=LOST_REPLICAS)
WITHOUT_REDIS2 = replace(S3, replicas_seen=(LOST_REPLICAS[0], known_server("redis3", *CONNECTED)))
WITHOUT_PEERS = replace(
    S3, quorum_ok=False, peers_seen=peers("redis1", "redis2", flags=("s_down",))
)


def cluster(
    nodes: list[RedisState] | None = None, sentinels: list[SentinelState] | None = None
) -> Snapshot:
    return replace(snapshot(nodes, sentinels or [S1, S2, S3]), watched=SET)


def refusing_login(view: RedisState, age_s: float) -> RedisState:
    return replace(view, refused_login_s=age_s)


SLAVEOF = MissingPermission("default", "SLAVEOF NO ONE", "+slaveof")
KILL = MissingPermission("default", "CLIENT KILL TYPE normal", "+client|kill")


def denials_of(user: str) -> tuple[MissingPermission, ...]:
    return replace(SLAVEOF, user=user), replace(KILL, user=user)


BLOCKERS: dict[str, tuple[Snapshot, list[tuple[str, str]], bool]] = {
    "nothing": (cluster(), [], False),
    "a right is missing": (
        cluster([MASTER, replace(TWO, denials=(SLAVEOF, KILL)), THREE]),
        [("sentinel_rights", "redis2")],
        True,
    ),
    "another user lacks one": (
        cluster([replace(MASTER, denials=denials_of("sentinel")), TWO, THREE]),
        [("user_rights", "redis1")],
        True,
    ),
    "a command is renamed": (
        cluster([MASTER, TWO, replace(THREE, denials=(replace(SLAVEOF, is_unknown=True),))]),
        [("missing_command", "redis3")],
        True,
    ),
    "two share a name": (
        cluster(sentinels=[S1, S2, replace(S3, myid=S2.myid)]),
        [("same_myid", "")],
        True,
    ),
    "two share a name, and a third loses one of them": (
        cluster(
            sentinels=[
                replace(S1, peers_seen=peers("redis2", "redis3", flags=("s_down",))),
                S2,
                replace(S3, myid=S2.myid),
            ]
        ),
        [("same_myid", "")],
        True,
    ),
    "a Redis that was started a moment ago": (
        cluster(
            [MASTER, replace(TWO, info={"uptime_in_seconds": 4}), THREE], [S1, S2, WITHOUT_REDIS2]
        ),
        [("reconnecting", "redis3")],
        False,
    ),
    "one of two that are lost was started": (
        cluster(
            [MASTER, replace(TWO, info={"uptime_in_seconds": 4}), THREE], [S1, S2, WITHOUT_REPLICAS]
        ),
        [("network", "redis3")],
        False,
    ),
    "a Sentinel that was started a moment ago": (
        cluster(sentinels=[S1, S2, replace(WITHOUT_PEERS, uptime_s=4)]),
        [("reconnecting", "redis3")],
        False,
    ),
    "another quorum": (
        cluster(sentinels=[S1, replace(S2, settings=SET | {"quorum": 3}), S3]),
        [("sentinel_setting", "redis2")],
        True,
    ),
    "another time": (
        cluster(
            sentinels=[S1, replace(S2, settings=SET | {"down-after-milliseconds": 30_000}), S3]
        ),
        [("sentinel_setting", "redis2")],
        True,
    ),
    "another password for Redis": (
        cluster(
            [MASTER, refusing_login(TWO, 0.5), refusing_login(THREE, 0.9)],
            [S1, S2, WITHOUT_REPLICAS],
        ),
        [("sentinel_login", "redis3")],
        True,
    ),
    "a link that is cut": (
        cluster([MASTER, refusing_login(TWO, 100), THREE], [S1, S2, WITHOUT_REPLICAS]),
        [("network", "redis3")],
        False,
    ),
    "one denies what makes the link unusable": (
        cluster(
            [MASTER, replace(TWO, denials=denials_of("x")), THREE],
            [S1, S2, WITHOUT_REDIS2],
        ),
        [("user_rights", "redis2")],
        True,
    ),
    "a link to what is down": (
        cluster([MASTER, TWO, redis_view("redis3", "down", link=None)], [S1, S2, WITHOUT_REPLICAS]),
        [("down", "redis3"), ("network", "redis3")],
        False,
    ),
    "another password for its peers": (
        cluster(
            sentinels=[
                replace(S1, refused_login_s=8),
                replace(S2, refused_login_s=8),
                WITHOUT_PEERS,
            ]
        ),
        [("sentinel_login", "redis3")],
        True,
    ),
    "a clock that was set back by an hour": (
        cluster(
            sentinels=[
                S1,
                S2,
                replace(
                    S3,
                    uptime_s=-3500,
                    master_seen=known_server("redis1", "disconnected", unheard_s=-3560),
                ),
            ]
        ),
        [("clock_set_back", "redis3")],
        True,
    ),
    "peers that it cannot reach": (
        cluster(sentinels=[S1, S2, WITHOUT_PEERS]),
        [("network", "redis3")],
        False,
    ),
}


@pytest.mark.parametrize(("state", "expected", "needs_action"), BLOCKERS.values(), ids=BLOCKERS)
def test_blocker_of_a_failover_is_a_problem(
    state: Snapshot, expected: list[tuple[str, str]], needs_action: bool
) -> None:
    assert kinds(health.diagnose(state)) == expected
    assert health.needs_intervention(state) == needs_action


@pytest.mark.parametrize("state", [state for state, *_ in BLOCKERS.values()], ids=BLOCKERS)
def test_fix_for_existing_servers_names_no_task(state: Snapshot) -> None:
    for diagnosis in health.diagnose(replace(state, watched={})):
        assert "./inv" not in str(by_hand(diagnosis))


def test_server_that_is_down_is_one_problem() -> None:
    down = redis_view("redis3", "down", link=None)
    gone = known_server("redis3", *LOST)
    sentinels = [replace(sentinel, replicas_seen=(LOST_REPLICAS[0], gone)) for sentinel in (S1, S2)]
    usable = [
        replace(sentinel, replicas_seen=(known_server("redis2", *CONNECTED), gone))
        for sentinel in sentinels
    ]
    silent = SentinelState(
        "redis3", 26379, None, False, error=Diagnosis("is off", node="redis3", kind="down")
    )
    problems = health.diagnose(cluster([MASTER, TWO, down], [*usable, silent]))
    assert kinds(problems) == [("down", "redis3")] * 2
