"""A node must not have a name that commands use as a keyword."""

import json
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.cli import namespace, program
from redis_ha.errors import InventoryError
from redis_ha.inventory.node import RESERVED, TASKS
from tests import released
from tests.unit.inventory.files import FINE, written


def test_only_tasks_of_the_first_version_are_reserved() -> None:
    assert sorted(RESERVED) == json.loads(released.FILE.read_text())["reserved names"]
    assert set(TASKS) <= program.by_name(namespace()).keys()


@pytest.mark.parametrize("name", RESERVED)
def test_reserved_word_is_refused_as_a_name(name: str, tmp_path: Path) -> None:
    with pytest.raises(
        InventoryError, match=f"needs a name that is not reserved for commands, not `{name}`"
    ):
        inventory.load(written(tmp_path, FINE.replace('"redis2"', f'"{name}"')))
