"""redis_ha/cli/permission.py: commands that disturb clients on existing machines."""

from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.cli.permission import require_permission
from redis_ha.errors import RedisHaError
from redis_ha.inventory.hosts import Hosts
from redis_ha.nodes.environment import Environment
from tests.unit import builders


def machines(*allowed: str) -> Environment:
    topology = inventory.load("default").with_tables(Hosts(allow=allowed))  # type: ignore[arg-type]
    return builders.on_machines(builders.environment((), topology, Path()))


def test_command_needs_the_inventory_and_the_name() -> None:
    with pytest.raises(RedisHaError, match=r"^`drill` .* is not allowed on the machines"):
        require_permission(machines("failover"), "drill", "default")
    for typed in ("", "other"):
        with pytest.raises(RedisHaError, match=r"add `--confirm default`$"):
            require_permission(machines("drill"), "drill", typed)
    require_permission(machines("drill"), "drill", "default")


def test_own_nodes_need_no_permission() -> None:
    require_permission(builders.folders(Path()), "down --purge", "")
