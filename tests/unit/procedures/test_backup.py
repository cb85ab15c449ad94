"""Backups and their restoration: where data come from, and which data stay."""

import pytest

from redis_ha import encryption
from redis_ha.backup import rdb, restore
from redis_ha.backup.append_only import AppendOnlyFiles
from redis_ha.cluster import switchover
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.inventory.model import Backup
from tests.unit.procedures import sets
from tests.unit.procedures.fake import rdb as snapshots
from tests.unit.procedures.sets import KEYS

OLDER = {"cart": "1 book", "user": "ada"}


@pytest.fixture
def backup(tmp_path):
    path = tmp_path / "backup.rdb"
    path.write_bytes(snapshots.dump(OLDER))
    return rdb.BackupFile(path, path.stat().st_size, len(OLDER))


def restore_from(fake, source):
    return restore.restore(fake.environment, source, fake.on_step, fake.log)


def kept_data(fake):
    """Return the old keys that each machine has kept."""
    return [
        [snapshots.load(content) for path, content in machine.files.items() if ".replaced-" in path]
        for machine in fake.world.machines.values()
    ]


def test_backup_has_the_keys_of_a_replica(fake):
    file = rdb.take(fake.environment)
    assert (snapshots.load(file.path.read_bytes()), file.keys) == (KEYS, 1)
    assert fake.events == ["redis2 redis SYNC"]


def test_no_backup_from_a_replica_without_its_master(fake):
    fake.machine("redis1").stop("redis")
    with pytest.raises(CheckFailed, match="no replica is in sync"):
        rdb.take(fake.environment)


def test_only_the_oldest_backups_are_deleted(fake, tmp_path):
    old = [tmp_path / f"default-2020010{day}-000000.rdb" for day in (1, 2, 3)]
    for path in old:
        path.touch()
    fake.change(Backup(keep=2))
    file = rdb.take(fake.environment, tmp_path)
    assert rdb.backups(tmp_path, "default") == [old[-1], file.path]


def test_restore_of_a_backup_that_was_taken(fake):
    path = rdb.take(fake.environment).path
    fake.write(later="lost on purpose")
    with restore.opened(path, encryption.Key()) as source:
        restore_from(fake, source)
    assert fake.keys() == [KEYS] * 3


def test_every_node_keeps_its_old_data(fake, backup):
    assert restore_from(fake, backup).master == "redis1"
    assert (fake.keys(), kept_data(fake), fake.problems()) == ([OLDER] * 3, [[KEYS]] * 3, [])
    assert not fake.machine("redis1").below("/var/lib/redis/restore")


def test_sentinels_stop_before_their_redis(fake, backup):
    restore_from(fake, backup)
    assert fake.events.index("redis1 stop sentinel") < fake.events.index("redis1 stop redis")


def test_present_master_gets_the_backup(fake, backup):
    switchover.switch_over(fake.environment, "redis3")
    assert "start redis3 as master" in "".join(restore.planned_steps(fake.environment, backup))
    assert (restore_from(fake, backup).master, fake.keys()) == ("redis3", [OLDER] * 3)


def test_stopped_old_master_does_not_return_with_its_data(fake, backup):
    fake.machine("redis1").stop("redis")
    fake.sleep(5)
    assert restore_from(fake, backup).master == "redis2"
    assert (fake.keys(), kept_data(fake)) == ([OLDER] * 3, [[KEYS]] * 3)


def test_restore_of_append_only_files(fake, backup):
    files = AppendOnlyFiles(backup.path.parent, (backup.path,), "file backup.rdb seq 1 type b\n")
    restore_from(fake, files)
    assert (fake.keys(), kept_data(fake)) == ([OLDER] * 3, [[KEYS]] * 3)


def test_servers_without_append_only_files_get_a_snapshot(empty, backup):
    fake = sets.adopted(empty)
    with pytest.raises(RedisHaError, match="need `appendonly = true`"):
        restore.planned_steps(fake.environment, AppendOnlyFiles(backup.path, (), ""))
    restore_from(fake, backup)
    assert (fake.keys(), kept_data(fake)) == ([OLDER] * 3, [[KEYS]] * 3)


def fill_disk(fake, backup):
    fake.machine("redis3").free_mib = 1


def change_format(fake, backup):
    backup.path.write_bytes(backup.path.read_bytes().replace(b"0009", b"0099"))


@pytest.mark.parametrize(
    ("spoil", "reason"), [(fill_disk, "has 1 MiB free"), (change_format, "cannot load")]
)
def test_refused_restore_stops_no_server(fake, backup, spoil, reason):
    spoil(fake, backup)
    with pytest.raises(CheckFailed, match=reason):
        restore_from(fake, backup)
    assert fake.events == ["redis1 upload", "redis1 remove /var/lib/redis/restore"]
