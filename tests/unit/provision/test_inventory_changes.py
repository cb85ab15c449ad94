"""redis_ha/provision/inventory_changes.py: fewer databases, and another name of the master."""

from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import inventory, state
from redis_ha.cluster import config_file
from redis_ha.errors import ConfirmationNeeded, NotApplicable
from redis_ha.provision import data, inventory_changes
from redis_ha.provision import files as provision_files
from redis_ha.provision.plan import never_confirm
from redis_ha.provision.scripts import ScriptRun
from tests.unit import builders


@pytest.mark.parametrize(("databases", "refused"), [(16, True), (40, True), (41, False)])
def test_databases_with_keys_cannot_be_removed(databases: int, refused: bool) -> None:
    reason = inventory_changes.database_refusal(databases, {0, 40})
    assert (reason is not None) is refused
    assert reason is None or "removes databases with keys (40): set at least 41" in reason


def test_databases_of_all_nodes_are_checked() -> None:
    servers = [
        builders.redis_view("redis1", info={"db0": {"keys": 1}, "db_size": 3}),
        builders.redis_view("redis2", info={"db40": {"keys": 1}}),
    ]
    assert inventory_changes.used_databases(builders.snapshot(servers)) == {0, 40}


def test_sentinel_gets_the_new_master_name_before_the_old_one_is_removed(
    tmp_path: Path,
) -> None:
    environment = builders.folders(tmp_path)
    builders.make_folders(environment)
    node = environment.nodes["redis2"]
    files = provision_files.read_files(environment, node, "redis1")
    file = next(file for file in files if file.path.endswith("sentinel.conf"))
    renamed = inventory_changes.RenamedMaster(
        node, 26379, file, ("shop",), "mymaster", ("127.0.0.12", "6379")
    )
    first, *others = renamed.additions
    assert first == ("MONITOR", "mymaster", "127.0.0.12", "6379", "2")
    assert ("SET", "mymaster", "auth-pass", environment.secrets.redis) in others
    assert ("SET", "mymaster", "down-after-milliseconds", "2000") in others
    assert list(renamed.removals) == [("REMOVE", "shop"), ("FLUSHCONFIG",)]


def test_new_environment_beside_that_of_a_missing_inventory_needs_a_confirmation(
    tmp_path: Path,
) -> None:
    shop = tmp_path / "shop.toml"
    state.folder("shop", "local")
    state.claim("shop", shop)
    state.remember("shop", "local")
    topology = replace(inventory.load("default"), name="store", path=tmp_path / "store.toml")
    environment = builders.folders(tmp_path, topology)
    inventory_changes.confirm_new_environment(environment, lambda impact: True)
    with pytest.raises(ConfirmationNeeded, match=r"shop\.toml does not exist .* its nodes do"):
        inventory_changes.confirm_new_environment(environment, never_confirm)
    state.remember("store", "local")
    inventory_changes.confirm_new_environment(environment, never_confirm)


@pytest.mark.parametrize(("key", "is_stopped"), [("db0", False), ("db20", True)])
def test_redis_that_was_started_to_find_databases_stops_after_a_refusal(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, key: str, is_stopped: bool
) -> None:
    environment = builders.folders(tmp_path)
    builders.make_folders(environment)
    node = environment.nodes["redis2"]
    config = Path(node.path("/etc/redis/redis.conf"))
    config.write_text(f"{config_file.MANAGED}\ndatabases 64\n")
    files = {node.name: provision_files.read_files(environment, node, "redis1")}
    running = builders.snapshot([builders.redis_view("redis2", info={key: {"keys": 1}})])
    stopped: list[str] = []
    monkeypatch.setattr(inventory_changes, "_start_redis", lambda *_: running)
    monkeypatch.setattr(data, "stop_servers", lambda _, node: stopped.append(node.name))
    run = ScriptRun(environment, (), lambda _: None, lambda _: None)
    down = builders.snapshot([builders.redis_view("redis2", "down")])
    with pytest.raises(NotApplicable) if is_stopped else nullcontext():
        inventory_changes.require_databases(run, down, files)
    assert stopped == ["redis2"] * is_stopped
