from pathlib import Path

import pytest

from redis_ha.cluster.state import Snapshot
from redis_ha.errors import Diagnosis
from redis_ha.nodes.environment import Environment
from redis_ha.provision.current_master import find_master
from tests.unit.builders import (
    NAMES,
    folders,
    make_folders,
    redis_view,
    sentinel_view,
    snapshot,
)

SILENT = [sentinel_view(name, master=None, error=Diagnosis("down")) for name in NAMES]
DOWN = [redis_view(name, "down", link=None, follows=None) for name in NAMES]


@pytest.fixture
def environment(tmp_path: Path) -> Environment:
    """Return an environment on whose disks redis3 is master, by the newest of three files."""
    built = folders(tmp_path)
    make_folders(built)
    for name, host, epoch in (("redis1", 12, 4), ("redis2", 13, 12), ("redis3", 11, 5)):
        path = Path(built.node(name).path("/etc/redis/sentinel.conf"))
        path.write_text(
            f"sentinel monitor mymaster 127.0.0.{host} 6379 2\n"
            f"sentinel config-epoch mymaster {epoch}\n"
        )
    return built


def test_sentinels_name_the_master(environment: Environment) -> None:
    sentinels = [sentinel_view(name, master="redis2") for name in NAMES]
    assert find_master(environment, snapshot(sentinels=sentinels)) == "redis2"


FOLLOW_2 = [
    redis_view("redis1", "master"),
    redis_view("redis2", "master"),
    redis_view("redis3", follows="127.0.0.12"),
]


@pytest.mark.parametrize(
    ("nodes", "master"),
    [
        (FOLLOW_2, "redis2"),
        ([redis_view("redis1", "master"), *DOWN[1:]], "redis1"),
        ([redis_view("redis1", follows="192.0.2.9"), *DOWN[1:2], FOLLOW_2[2]], "redis2"),
    ],
    ids=["one that is followed", "the only master", "nobody's address does not count"],
)
def test_running_redis_name_the_master_without_sentinels(
    nodes: list[object], master: str, environment: Environment
) -> None:
    state = Snapshot(tuple(nodes), tuple(SILENT), 2)  # type: ignore[arg-type]
    assert find_master(environment, state) == master


def test_newest_sentinel_file_names_the_master_if_nothing_runs(environment: Environment) -> None:
    assert find_master(environment, snapshot(DOWN, SILENT)) == "redis3"


def test_master_outside_the_environment_is_ignored(environment: Environment) -> None:
    for node in environment.sentinel_nodes:
        path = Path(node.path("/etc/redis/sentinel.conf"))
        path.write_text("sentinel monitor mymaster 127.0.0.1 6379 2\n")
    assert find_master(environment, snapshot(DOWN, SILENT)) == "redis1"


def test_first_node_is_master_without_data(tmp_path: Path) -> None:
    bare = folders(tmp_path)
    make_folders(bare)
    assert find_master(bare, snapshot(DOWN, SILENT)) == "redis1"
