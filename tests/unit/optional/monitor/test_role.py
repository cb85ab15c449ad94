"""The names of the role `monitor`."""

import pytest

from redis_ha import roles
from redis_ha.errors import RedisHaError
from redis_ha.optional.monitor.role import ROLE
from redis_ha.roles.layout import Layout


def test_named_set_has_files_of_its_own():
    assert all("/redis-cache-" in Layout.of("cache").path(file.path) for file in ROLE.files)


@pytest.mark.parametrize("name", ["monitor", "site", "redis"])
def test_custom_role_with_a_built_in_name_is_refused(tmp_path, monkeypatch, name):
    (tmp_path / "roles").mkdir()
    (tmp_path / f"roles/{name}.py").touch()
    monkeypatch.setenv("REDIS_HA_ROLES", str(tmp_path))
    with pytest.raises(RedisHaError, match=f"`{name}` is a built-in role; rename yours"):
        roles.registry()
