"""A new set evicts nothing and denies RESTORE. An existing one keeps what it has."""

from dataclasses import replace

import pytest

from redis_ha import inventory, state
from redis_ha.inventory.access import Access
from redis_ha.inventory.site import Site, SiteLogin
from redis_ha.nodes import kept_defaults
from redis_ha.nodes.kept_defaults import FORMER, POLICY, RESTORE
from redis_ha.operations import lifecycle
from redis_ha.provision.scripts import ScriptRun

NEW = {POLICY: "noeviction", RESTORE: False}


def up(fake, values=None):
    """Run `up` with an inventory that has only these of the keys; return what the servers have."""
    folder, values = fake.environment.folder, values or {}
    keys = frozenset(FORMER.keys() - values.keys())
    topology = kept_defaults.with_values(fake.topology, values, values)
    opened = fake.open(kept_defaults.assume(topology, folder, keys), folder)
    lifecycle.up(ScriptRun.for_servers(replace(opened, assumed_keys=keys), fake.on_step, fake.log))
    servers = [one for one in fake.world.servers() if one.process == "redis"]
    (policy,) = {one.settings["maxmemory-policy"] for one in servers}
    lines = [line for one in servers for line in one.user_lines() if line.startswith("user app ")]
    (may_restore,) = {"+restore" in line.split() for line in lines}
    return {POLICY: policy, RESTORE: may_restore}


def test_new_set_keeps_its_defaults_when_typo3_comes_later(empty):
    assert up(empty) == NEW
    empty.change(Site((SiteLogin(kind="typo3", folder="/etc/site", group="www-data"),)))
    assert up(empty) == NEW


def test_new_set_for_typo3_evicts(tmp_path):
    login = SiteLogin(kind="typo3", folder="/etc/site", group="www-data")
    for topology in (
        inventory.load("site"),
        inventory.load("two-nodes").with_tables(Site((login,))),
    ):
        assumed = kept_defaults.assume(topology, tmp_path, FORMER)
        assert assumed.redis.maxmemory_policy == "volatile-ttl"


def test_existing_set_keeps_its_values_until_the_inventory_has_others(empty):
    assert up(empty, FORMER) == FORMER
    (empty.environment.folder / kept_defaults.FILE).unlink()  # 0.11.0 wrote none
    assert up(empty) == FORMER
    assert up(empty, NEW) == NEW
    assert up(empty) == NEW


def test_nodes_overrule_an_outdated_state_folder(empty):
    up(empty, FORMER)
    files = [empty.environment.folder / name for name in (kept_defaults.FILE, state.APPLIED)]
    outdated = {file: file.read_text() for file in files}
    up(empty, NEW)
    for file, text in outdated.items():
        file.write_text(text)
    assert [up(empty), up(empty)] == [NEW, NEW]


@pytest.mark.parametrize("values", [FORMER, NEW, {POLICY: "allkeys-lfu", RESTORE: True}])
def test_state_folder_has_the_values_for_rebuilt_machines(empty, values):
    up(empty, values)
    (empty.environment.folder / state.APPLIED).unlink()  # `up` forgets the lost machines
    assumed = kept_defaults.assume(empty.topology, empty.environment.folder, FORMER)
    assert (assumed.redis.maxmemory_policy, assumed.table(Access).restore) == (*values.values(),)


def test_a_key_of_an_extended_inventory_is_not_omitted(tmp_path):
    (tmp_path / "base.toml").write_text('extends = "two-nodes"\n[access]\nrestore = false\n')
    (tmp_path / "own.toml").write_text('extends = "base.toml"\n')
    assert kept_defaults.omitted(inventory.load(str(tmp_path / "own.toml"))) == {POLICY}
