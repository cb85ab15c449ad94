"""Backups of the fake set."""

from pathlib import Path

import pytest

from redis_ha import encryption
from redis_ha.inventory.hosts import Hosts
from redis_ha.inventory.model import Backup
from tests.options.checklist import covers
from tests.unit.procedures.fake import rdb
from tests.unit.procedures.sets import KEYS
from tests.unit.procedures.state_folders import lose_folder

SAVED = {"cart": "1 book"}
LOAD = {"up": "up --from", "restore": "restore --yes"}


@pytest.fixture(autouse=True)
def _backup(_empty_folder):
    Path("saved.rdb").write_bytes(rdb.dump(SAVED))


@pytest.fixture
def target(request, task, recipient):
    """Encrypt the backup; return new machines for `up`, and a running set for `restore`."""
    encryption.encrypt(Path("saved.rdb"), Path("saved.rdb.age"), recipient)
    return request.getfixturevalue("machines" if task == "up" else "fake")


@covers("backup --to --json")
def test_backup_saves_the_keys_to_a_folder(inv, fake):
    record = inv("backup --to saved --json").record
    (file,) = Path("saved").glob("*.rdb")
    assert file.samefile(record["path"])
    assert rdb.load(file.read_bytes()) == KEYS


@covers("restore --file --check --yes")
def test_restore_replaces_the_keys_only_when_confirmed(inv, fake):
    assert "--yes" in inv("restore --file saved.rdb", status=2).error
    inv("restore --file saved.rdb --check --yes")
    assert fake.keys() == [KEYS] * 3
    inv("restore --file saved.rdb --yes")
    assert fake.keys() == [SAVED] * 3


@covers("restore --end-sessions")
def test_restore_ends_sessions_only_on_request(inv, fake):
    with_session = SAVED | {f"typo3_ses_BE_{'0' * 40}_id": "editor"}
    Path("saved.rdb").write_bytes(rdb.dump(with_session))
    assert "`--end-sessions`" in inv("restore saved.rdb --yes").err
    assert fake.keys() == [with_session] * 3
    assert "sessions ended: 1" in inv("restore saved.rdb --yes --end-sessions").out
    fake.sleep(1)
    assert fake.keys() == [SAVED] * 3


@covers("restore --confirm")
def test_restore_of_production_servers(inv, production):
    assert "add it to `allow`" in inv("restore saved.rdb --check").err
    assert "add it to `allow`" in inv("restore saved.rdb --yes", status=2).error
    production.change(Hosts(allow=("restore",)))
    assert "`allow`" not in inv("restore saved.rdb --check").err
    assert "--confirm default" in inv("restore saved.rdb", status=2).error
    inv("restore saved.rdb --confirm default")
    assert production.keys() == [SAVED] * 3


@covers("up --from")
def test_new_set_starts_with_a_backup(inv, machines):
    inv("up --from saved.rdb")
    assert machines.keys() == [SAVED] * 3


@covers("up restore --key")
def test_key_from_a_file_decrypts_a_backup(inv, target, task):
    inv(f"{LOAD[task]} saved.rdb.age --key key")
    assert target.keys() == [SAVED] * 3


@covers("up restore --key-command")
def test_key_from_a_command_decrypts_a_backup(inv, target, task):
    inv(f"{LOAD[task]} saved.rdb.age --key-command 'cat key'")
    assert target.keys() == [SAVED] * 3


@covers("backup monitor --credentials")
def test_credentials_replace_the_state_folder(inv, fake, task, tmp_path, monkeypatch):
    monkeypatch.setattr("redis_ha.monitor.services.UNFIT_FOLDERS", {})  # no unit runs here
    fake.change(Backup(folder=str(tmp_path)))
    inv("monitor.services --to units")
    lose_folder(fake)
    args, result = {"backup": ("--json", ".rdb"), "monitor": ("--textfile -", "redis3")}[task]
    assert result in inv(f"{task} {args} --credentials units/redis-ha-default.json").out
