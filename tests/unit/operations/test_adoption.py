"""The inventory and the files of adopted servers. The suite `adopt` has real ones."""

from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.cluster.reading.config_file import (
    PARTIAL,
    merge_config,
    restore_lines,
    setting_differences,
)
from redis_ha.errors import InventoryError

INVENTORY = """\
nodes = [
  {name = "first", address = "192.0.2.1", roles = ["redis"], sentinels = [26379]},
  {name = "second", address = "192.0.2.2", roles = ["redis"], sentinels = [26379]},
  {name = "third", address = "192.0.2.3", roles = ["sentinel"], sentinels = [26380]},
]
adopted.redis_unit = "redis_6379.service"
redis.directives.appendonly = false
#
"""


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("#", "access.users = true", "access.users: not for adopted"),
        ("#", "access.tls = true", "access.tls: not for adopted"),
        ("#", 'hosts.allow = ["down --purge"]', "`down --purge` is not for adopted"),
        ("#", 'redis.directives.dir = "/srv"', "is set by adopted.data"),
        ("#", 'adopted.data = "/my data"', "an absolute path without spaces"),
        ("appendonly", "activedefrag", "appendonly: adopted servers need it"),
        ("redis_unit", "account", "adopted.redis_unit: is needed"),
        ("26380", "26380, 26381", "sentinel_units: needs 2 values"),
        ("26380", "", "third has the role sentinel, and needs a port"),
    ],
)
def test_contradictions_are_refused(old: str, new: str, message: str, tmp_path: Path) -> None:
    path = tmp_path / "shop.toml"
    path.write_text(INVENTORY)
    assert inventory.load(str(path)).redis.dump == "dump.rdb"
    path.write_text(INVENTORY.replace(old, new))
    with pytest.raises(InventoryError, match=message):
        inventory.load(str(path))


@pytest.mark.parametrize(
    ("wanted", "before", "after"),
    [
        ("databases 16", "# mine;timeout 5", "# mine;timeout 5"),
        ("maxmemory 2mb", "maxmemory 1;maxmemory 2048kb", "maxmemory 1;maxmemory 2048kb"),
        (
            "save 9 1 3 2",
            'save 1 1;save "";save 9 1;save 3 2',
            'save 1 1;save "";save 9 1;save 3 2',
        ),
        ("maxmemory 3", "maxmemory 1;# mine;maxmemory 2", "maxmemory 3;# mine"),
        ("databases 32", "timeout 5", "timeout 5;databases 32"),
        ("databases 16", "slaveof a 1;timeout 5", "slaveof a 1;timeout 5"),
        (
            "sentinel monitor m b 1 2",
            "sentinel monitor m a 1 2;sentinel known-replica m b 1;sentinel myid x",
            "sentinel monitor m b 1 2;sentinel known-replica m a 1;sentinel myid x",
        ),
    ],
)
def test_only_lines_that_differ_are_replaced(wanted: str, before: str, after: str) -> None:
    expected, current = f"{PARTIAL}\n{wanted}\n", before.replace(";", "\n")
    merged = merge_config(expected, current, "sentinel myid y\nsentinel known-replica m a 1\n")
    assert merged.splitlines() == after.split(";")
    assert bool(setting_differences(expected, current)) == (before != after)
    assert not setting_differences(expected, merged)


def test_obsolete_directive_does_not_multiply() -> None:
    text = "list-max-ziplist-entries 512\nport 1\n"
    assert restore_lines(text, f"# ??? {text}") == text
