"""The names of the role `monitor`."""

import pytest

from redis_ha import roles
from redis_ha.optional.monitor.role import ROLE
from redis_ha.roles.layout import Layout


def test_named_set_has_files_of_its_own():
    assert all("/redis-cache-" in Layout.of("cache").path(file.path) for file in ROLE.files)


@pytest.mark.parametrize("name", ["monitor", "site"])
def test_custom_role_keeps_the_name_of_a_newer_role(tmp_path, monkeypatch, name):
    (tmp_path / "roles").mkdir()
    text = f'from redis_ha.roles.role import Role\nROLE = Role(name="{name}", optional="agent")\n'
    (tmp_path / f"roles/{name}.py").write_text(text)
    monkeypatch.setenv("REDIS_HA_ROLES", str(tmp_path))
    assert roles.registry()[name].optional == "agent"
    assert roles.module("provision", name) is None
    assert roles.names().count(name) == 1
