"""redis_ha/provision/data.py: the choice of data by the notes and files of stopped nodes."""

from pathlib import Path
from time import time

import pytest

from redis_ha.errors import DataUnclear, Diagnosis, RedisHaError
from redis_ha.nodes.environment import Environment
from redis_ha.provision import data, plan
from redis_ha.provision.data import DataChoice
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles.redis import NOTES
from tests.unit.builders import NAMES, folders, make_folders, redis_view, sentinel_view, snapshot

SILENT = [sentinel_view(name, master=None, error=Diagnosis("down")) for name in NAMES]
STOPPED = snapshot([redis_view(name, "down", link=None, follows=None) for name in NAMES], SILENT)
A, B = "a" * 40, "b" * 40


@pytest.fixture
def environment(tmp_path: Path) -> Environment:
    built = folders(tmp_path)
    make_folders(built)
    return built


def _write_data(
    environment: Environment, name: str, history: str, offset: int, role: str = "master"
) -> None:
    """Let a stopped node have data, and a note of them."""
    node = environment.node(name)
    note = Path(node.path(NOTES))
    note.parent.mkdir(exist_ok=True)
    note.write_text(
        f"time={int(time())} role={role} synced=yes history={history} offset={offset} keys=3"
    )
    file = Path(node.path("/var/lib/redis/appendonlydir/appendonly.aof.1.incr.aof"))
    file.parent.mkdir()
    file.write_text("*1")


def _choose(environment: Environment, data_from: str | None = None) -> DataChoice:
    steps: list[object] = []
    run = ScriptRun(environment, plan.required_roles(), steps.append, print, data_from=data_from)
    return data.choose_data(run, STOPPED)


def test_new_nodes_use_the_first_master(environment: Environment) -> None:
    assert _choose(environment) == DataChoice("redis1")


def test_node_with_the_newest_data_becomes_master(environment: Environment) -> None:
    _write_data(environment, "redis3", A, 11, "replica")
    _write_data(environment, "redis1", A, 10, "replica")
    assert _choose(environment).master == "redis3"


def test_unclear_data_error_lists_all_choices(environment: Environment) -> None:
    _write_data(environment, "redis1", A, 10)
    _write_data(environment, "redis2", B, 99)
    with pytest.raises(DataUnclear) as caught:
        _choose(environment)
    for name in ("redis1", "redis2"):
        assert f"`./inv up --data-from {name}` ({name} has 3 keys" in str(caught.value)


def test_selected_data_are_used_and_others_are_saved(environment: Environment) -> None:
    _write_data(environment, "redis1", A, 10)
    _write_data(environment, "redis2", B, 99)
    assert _choose(environment, "redis1") == DataChoice("redis1", replaced=("redis2",))


def test_node_without_data_cannot_be_selected(environment: Environment) -> None:
    _write_data(environment, "redis1", A, 10)
    with pytest.raises(RedisHaError, match="redis2 has no data"):
        _choose(environment, "redis2")
