"""The names of the role `monitor`."""

from redis_ha import roles
from redis_ha.optional.monitor.role import ROLE
from redis_ha.roles.layout import Layout


def test_named_set_has_files_of_its_own():
    assert all("/redis-cache-" in Layout.of("cache").path(file.path) for file in ROLE.files)


def test_custom_role_with_this_name_is_not_replaced(tmp_path, monkeypatch):
    (tmp_path / "roles").mkdir()
    text = 'from redis_ha.roles.role import Role\nROLE = Role(name="monitor", optional="agent")\n'
    (tmp_path / "roles/monitor.py").write_text(text)
    monkeypatch.setenv("REDIS_HA_ROLES", str(tmp_path))
    assert roles.registry()["monitor"].optional == "agent"
    assert roles.module("provision", "monitor") is None
    assert roles.names().count("monitor") == 1
