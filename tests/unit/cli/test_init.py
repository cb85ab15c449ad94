from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.cli import environment
from redis_ha.errors import RedisHaError
from redis_ha.inventory import files


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the folder for inventories of an empty workspace."""
    monkeypatch.setattr(files, "INVENTORIES", tmp_path / "inventories")
    return tmp_path / "inventories"


def test_init_writes_the_default_settings(folder: Path) -> None:
    without = inventory.load("default")
    environment.init.body.__wrapped__()
    text = (folder / "default.toml").read_text()
    assert text.startswith("# An environment of redis-ha")
    assert "\n[redis]\n" in text
    assert inventory.load("default") == without
    assert [path.name for path in folder.iterdir()] == ["default.toml"]


def test_init_keeps_an_existing_inventory(folder: Path) -> None:
    folder.mkdir()
    (folder / "default.toml").write_text("mine")
    with pytest.raises(RedisHaError, match=r"default\.toml exists; edit it"):
        environment.init.body.__wrapped__()
    assert (folder / "default.toml").read_text() == "mine"


def test_init_writes_the_example_for_servers(folder: Path) -> None:
    environment.init.body.__wrapped__(production=True)
    text = (folder / "production.toml").read_text()
    assert "`./inv up --inventory production` applies changes" in text
    assert all(node.address for node in inventory.load("production").nodes)
