"""Scripts of the operator's that an inventory names."""

from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.errors import InventoryError
from redis_ha.inventory import Inventory
from redis_ha.roles import sentinel

SCRIPT = '#!/bin/sh\nlogger "$@"\n'


def naming(folder: Path, **named: str) -> Inventory:
    """Return the default inventory with scripts beside it."""
    default = inventory.load("default")
    changed = default.with_tables(replace(default.sentinel, **named))  # type: ignore[arg-type]
    return replace(changed, path=folder / "inventory.toml")


def test_script_path_is_relative_to_the_inventory(tmp_path: Path) -> None:
    (tmp_path / "told.sh").write_text(SCRIPT)
    topology = naming(tmp_path, notification_script="told.sh")
    assert sentinel.script_text("notification_script", topology) == SCRIPT
    assert sentinel.script_text("client_reconfig_script", topology) is None
    assert list(sentinel.script_contradictions(topology)) == []


@pytest.mark.parametrize(
    ("content", "says"),
    [
        (None, "told.sh: No such file or directory"),
        (b"echo", "told.sh: the first line must name a program, such as `#!/bin/sh`"),
        (b"\xff", "told.sh: line 1 is not valid UTF-8; save the file as UTF-8"),
    ],
    ids=["missing", "no interpreter", "no text"],
)
def test_invalid_script_is_refused(content: bytes | None, says: str, tmp_path: Path) -> None:
    if content is not None:
        (tmp_path / "told.sh").write_bytes(content)
    topology = naming(tmp_path, client_reconfig_script="told.sh")
    (problem,) = map(str, sentinel.script_contradictions(topology))
    assert problem.startswith("sentinel.client_reconfig_script: ")
    assert problem.endswith(says)


def test_missing_script_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "own.toml"
    path.write_text('extends = "default"\n[sentinel]\nnotification_script = "none.sh"\n')
    with pytest.raises(InventoryError, match=r"sentinel\.notification_script: .*none\.sh: No such"):
        inventory.load(str(path))
