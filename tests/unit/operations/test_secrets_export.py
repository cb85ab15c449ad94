"""The state of an environment reaches a colleague, and never replaces that of other nodes."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from redis_ha import encryption
from redis_ha.encryption import Key
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.nodes.environment import Environment
from redis_ha.operations import secrets_export
from tests.unit import builders


@pytest.fixture(autouse=True)
def _plain(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Copy files instead of running `age`."""

    def copy(source: Path, target: Path, _: object) -> None:
        shutil.copy(source, target)

    monkeypatch.setattr(encryption, "encrypt", copy)
    monkeypatch.setattr(encryption, "decrypt", copy)
    return


def environment(folder: Path, provider: str = "docker", **passwords: str) -> Environment:
    """Return an environment with these passwords, an SSH key and running nodes."""
    folder.mkdir()
    built = builders.folders(folder)
    built = builders.changed(built, choice=builders.changed(built.choice, name=provider))
    if passwords:
        (folder / "secrets.json").write_text(json.dumps(passwords))
        (folder / "applied.json").write_text("{}")
        (folder / "id_ed25519").write_text("a key")
        (folder / "lock").touch()
        (folder / "secrets.json.replaced-2026-01-01-000000").write_text("{}")
        (folder / "certificates").mkdir()
        (folder / "certificates" / "redis1.pem").write_text("a certificate")
    return built


def test_colleague_gets_passwords_and_keys(tmp_path: Path) -> None:
    own, other = environment(tmp_path / "own", redis="1", web="2"), environment(tmp_path / "other")
    names = secrets_export.export(own, tmp_path / "file", "age1")
    assert names == ["applied.json", "certificates/redis1.pem", "id_ed25519", "secrets.json"]
    assert secrets_export.take_over(other, tmp_path / "file", Key()) == names
    for name in names:
        assert (other.folder / name).read_text() == (own.folder / name).read_text()
        assert (other.folder / name).stat().st_mode & 0o777 == 0o600


def test_passwords_of_other_nodes_stay(tmp_path: Path) -> None:
    secrets_export.export(
        environment(tmp_path / "own", redis="1", web="2"), tmp_path / "file", "age1"
    )
    other = environment(tmp_path / "other", redis="3", web="4")
    with pytest.raises(RedisHaError, match="has the passwords of other nodes"):
        secrets_export.take_over(other, tmp_path / "file", Key())
    assert json.loads((other.folder / "secrets.json").read_text()) == {"redis": "3", "web": "4"}
    rotated = environment(tmp_path / "rotated", redis="0", web="2")
    secrets_export.take_over(rotated, tmp_path / "file", Key())
    assert json.loads((rotated.folder / "secrets.json").read_text())["redis"] == "1"


def test_local_nodes_and_existing_files_are_refused(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(NotApplicable, match="on this machine only"):
        secrets_export.export(
            environment(tmp_path / "a", "local", redis="1"), tmp_path / "b", "age1"
        )
    with pytest.raises(RedisHaError, match="exists: choose another name"):
        secrets_export.export(environment(tmp_path / "c", redis="1"), tmp_path / "file", "age1")


@pytest.mark.parametrize(
    "record",
    [
        "a text",
        "[]",
        {"files": {}},
        {"inventory": "default", "provider": "docker", "files": {"secrets.json": "{}", "../a": ""}},
    ],
)
def test_other_files_are_refused(tmp_path: Path, record: object) -> None:
    (tmp_path / "file").write_text(json.dumps(record))
    with pytest.raises(RedisHaError, match="was not created by"):
        secrets_export.take_over(environment(tmp_path / "own"), tmp_path / "file", Key())


def test_file_of_another_inventory_is_refused(tmp_path: Path) -> None:
    secrets_export.export(environment(tmp_path / "own", redis="1"), tmp_path / "file", "age1")
    other = environment(tmp_path / "other", "vagrant")
    with pytest.raises(RedisHaError, match="belongs to the inventory default with the provider"):
        secrets_export.take_over(other, tmp_path / "file", Key())
