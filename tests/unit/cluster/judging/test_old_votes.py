"""redis_ha/cluster/judging/old_votes.py. The suite `hard_cases` has real servers."""

import pytest

from redis_ha.cluster.judging import old_votes
from redis_ha.cluster.state import KnownServer
from redis_ha.version import Version
from tests.unit.builders import sentinel_view, snapshot

VALKEY = Version("Valkey", "9.1.2")


@pytest.mark.parametrize(
    ("version", "master_flag", "peer_flag", "warns"),
    [
        pytest.param(VALKEY, "master", "master_down", True, id="old votes"),
        pytest.param(VALKEY, "master", "sentinel", False, id="no votes"),
        pytest.param(VALKEY, "s_down", "master_down", False, id="the master is down"),
        pytest.param(Version("Valkey", "9.0.3"), "master", "master_down", False, id="Valkey 9.0"),
        pytest.param(Version("Redis", "9.2.0"), "master", "master_down", False, id="Redis"),
    ],
)
def test_warning(version: Version, master_flag: str, peer_flag: str, *, warns: bool) -> None:
    sentinel = sentinel_view(
        "redis2",
        server_version=version,
        master_seen=KnownServer("redis1", "192.0.2.11", 6379, (master_flag,)),
        peers_seen=(KnownServer("redis3", "192.0.2.13", 26379, (peer_flag,)),),
    )
    found = old_votes.warnings(snapshot(sentinels=[sentinel_view("redis1"), sentinel]))
    assert [one.problem.partition(": ")[0] for one in found] == ["Sentinel redis2:26379"] * warns
