"""Another name of the master or of the inventory."""

from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import inventory, state
from redis_ha.errors import ConfirmationNeeded
from redis_ha.provision import files as provision_files
from redis_ha.provision import inventory_changes
from redis_ha.provision.plan import never_confirm
from tests.unit import builders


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
    with pytest.raises(ConfirmationNeeded, match=r"shop\.toml no longer exists, but its nodes do"):
        inventory_changes.confirm_new_environment(environment, never_confirm)
    state.remember("store", "local")
    inventory_changes.confirm_new_environment(environment, never_confirm)
