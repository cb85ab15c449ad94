"""`NODE:FILE` names a backup on a node."""

import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from redis_ha import inventory
from redis_ha.backup import result, scheduled, source
from redis_ha.encryption import Key
from redis_ha.errors import ConfirmationNeeded, RedisHaError
from redis_ha.inventory.model import Backup
from redis_ha.proc import Result

OLD, NEW = "default-20270101-030000.rdb", "default-20270102-030000.rdb"


class ThisMachine:
    name = "app1"

    def run(self, *argv, **_):
        process = subprocess.run(argv, capture_output=True, text=True, check=False)
        return Result(argv, process.returncode, process.stdout, process.stderr)

    def download(self, path):
        return Path(path).open("rb")


@pytest.fixture
def opened(tmp_path):
    for name in (OLD, NEW, "default-20270103-030000.part", "other-20270104-030000.rdb"):
        (tmp_path / name).write_bytes(b"REDIS0010" + name.encode() + b"\xff" + bytes(8))
    environment = SimpleNamespace(
        topology=inventory.load("default").with_tables(Backup(folder=str(tmp_path))),
        whole=SimpleNamespace(nodes={"app1": ThisMachine()}),
    )
    return lambda text, confirm=pytest.fail: scheduled.opened(
        environment, Path(text), Key("", ""), confirm
    )


def record(folder, counts, losses):
    result.write(result.path(folder, "default"), result.BackupResult(counts=counts, losses=losses))


@pytest.mark.parametrize(("typed", "name"), [("latest", NEW), (OLD, OLD)])
def test_backup_is_fetched_and_its_printed_name_works_too(opened, tmp_path, typed, name):
    with opened(f"app1:{typed}") as data, opened(source.name(data)) as again:
        assert data.path.read_bytes() == again.path.read_bytes() == (tmp_path / name).read_bytes()
        assert f"app1:{tmp_path / name}, written" in next(source.notes(data))
    assert not data.path.exists()


@pytest.mark.parametrize("typed", ["", "newest"])
def test_other_name_lists_the_backups(opened, typed):
    with pytest.raises(RedisHaError) as refusal, opened(f"app1:{typed}"):
        pass
    assert [*refusal.value.details] == [f"app1:{OLD}", f"app1:{NEW}"]


def test_list_shows_the_keys(opened, tmp_path):
    record(tmp_path, {OLD: {0: 1000, 1: 500}, NEW: {0: 1}}, {})
    with pytest.raises(RedisHaError) as refusal, opened("app1:"):
        pass
    assert [*refusal.value.details] == [f"app1:{OLD} (1,500 keys)", f"app1:{NEW} (1 key)"]


def test_latest_needs_an_answer_as_long_as_it_shows_a_sudden_loss(opened, tmp_path):
    newest, questions = "default-20270105-030000.rdb", []
    (tmp_path / newest).write_bytes((tmp_path / NEW).read_bytes())
    record(tmp_path, {OLD: {0: 900}, NEW: {}, newest: {0: 7}}, {OLD: [0]})
    with pytest.raises(ConfirmationNeeded) as refusal, opened("app1:latest", questions.append):
        pass
    lines = [f"app1:{OLD} (900 keys), the last before it", f"app1:{newest} (7 keys), latest"]
    assert [*refusal.value.details] == lines
    assert all(line in questions[0] for line in lines)
    with opened("app1:latest", bool) as confirmed, opened(f"app1:{newest}") as named:
        assert source.name(confirmed) == source.name(named)
    record(tmp_path, {OLD: {0: 900}, NEW: {}, newest: {0: 800}}, {OLD: [0]})
    with opened("app1:latest") as recovered:
        assert source.name(recovered).name == newest


def test_missing_folder_is_named(opened, tmp_path):
    with (
        pytest.raises(RedisHaError, match=r"no backup of default in .*gone"),
        opened(f"app1:{tmp_path}/gone/a"),
    ):
        pass
