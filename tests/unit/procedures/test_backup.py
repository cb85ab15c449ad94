"""Backups and their restoration: where data come from, and which data stay."""

import errno
import os
import re
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from redis_ha import encryption
from redis_ha.backup import (
    private_tmp,
    rdb,
    restore,
    result,
    retention,
    source,
    trial,
    unfinished_restore,
)
from redis_ha.backup.append_only import AppendOnlyFiles
from redis_ha.cluster.changing import switchover
from redis_ha.errors import CheckFailed, RedisHaError, Unreachable, Unwritable
from redis_ha.inventory.model import Backup
from redis_ha.monitor import reading
from redis_ha.operations import lifecycle
from redis_ha.provision import stored_data
from redis_ha.provision.scripts import ScriptRun
from tests.unit.procedures import sets
from tests.unit.procedures.fake import rdb as snapshots
from tests.unit.procedures.fake.node import FakeNode
from tests.unit.procedures.fake.world import Refused
from tests.unit.procedures.sets import KEYS
from tests.unit.procedures.steps import up

OLDER = {"cart": "1 book", "user": "ada"}


@pytest.fixture
def backup(tmp_path):
    path = tmp_path / "backup.rdb"
    path.write_bytes(snapshots.dump(OLDER))
    return rdb.BackupFile(path, path.stat().st_size, len(OLDER))


def restore_from(fake, data):
    return restore.restore(fake.environment, data, fake.on_step, fake.log)


def check(fake, data):
    with restore.planned(fake.environment, data, fake.log, is_check=True) as plan:
        return plan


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
    assert retention.backups(tmp_path, "default") == [old[-1], file.path]


def test_backup_is_on_the_disk_before_an_older_one_is_deleted(fake, tmp_path, monkeypatch):
    old, synced = tmp_path / "default-20200101-000000.rdb", {}
    old.touch()
    fake.change(Backup(keep=1))
    monkeypatch.setattr(os, "fsync", lambda fd: synced.update({os.fstat(fd).st_ino: old.exists()}))
    file = rdb.take(fake.environment, tmp_path)
    assert synced[file.path.stat().st_ino]
    assert synced[tmp_path.stat().st_ino]
    assert not old.exists()


def test_backup_that_the_disk_refuses_replaces_no_older_one(fake, tmp_path, monkeypatch):
    old = tmp_path / "default-20200101-000000.rdb"
    old.touch()
    fake.change(Backup(keep=1))
    monkeypatch.setattr(os, "fsync", Mock(side_effect=OSError(errno.EIO, "Input/output error")))
    with pytest.raises(Unwritable, match="Input/output error"):
        rdb.take(fake.environment, tmp_path)
    assert retention.backups(tmp_path, "default") == [old]


def last_result(folder):
    return result.read(result.path(folder, "default"))


@pytest.mark.parametrize("has_result", [True, False])
def test_backup_from_before_a_flush_stays(fake, tmp_path, has_result):
    fake.change(Backup(keep=1))
    good = rdb.take(fake.environment, tmp_path).path
    if not has_result:
        result.path(tmp_path, "default").unlink()
    fake.redis("redis2").keys.clear()
    empty = [rdb.take(fake.environment, tmp_path, fake.log).path for _ in range(2)]
    assert retention.backups(tmp_path, "default") == [good, empty[-1]]
    assert fake.lines[-1].startswith(f"{good.name} is kept")


@pytest.mark.parametrize("lose", [Path.unlink, lambda path: path.write_text("")])
@pytest.mark.parametrize("later", [1, 2])
def test_lost_result_file_costs_no_protected_backup(fake, tmp_path, monkeypatch, lose, later):
    def take(times):
        return [rdb.take(fake.environment, tmp_path, fake.log).path for _ in range(times)]

    daily = (tmp_path / f"default-2020010{day}-000000.rdb" for day in range(1, 10))
    monkeypatch.setattr(retention, "new_path", lambda *_: next(daily))
    fake.change(Backup(keep=2))
    (good,) = take(1)
    fake.redis("redis2").keys.clear()
    take(later)
    lose(result.path(tmp_path, "default"))
    newest = take(2)
    assert retention.backups(tmp_path, "default") == [good, *newest]
    assert good.name in fake.lines[-1]


def test_backups_that_cannot_be_counted_stay_while_later_ones_rotate(fake, tmp_path):
    (encrypted := tmp_path / "default-20200101-000000.rdb.age").write_text("age-encryption.org")
    fake.change(Backup(keep=1))
    newest = [rdb.take(fake.environment, tmp_path, fake.log).path for _ in range(3)][-1]
    assert retention.backups(tmp_path, "default") == [encrypted, newest]
    assert re.search(f"kept until you delete them.*{encrypted.name}", fake.lines[-1])


def test_backup_stays_in_its_folder_whatever_the_name_of_the_master(fake, tmp_path):
    environment, folder = fake.environment, tmp_path / "a/b/backups"
    topology = replace(environment.topology, name="../../x")
    file = rdb.take(replace(environment, topology=topology), folder)
    written = {path for path in (tmp_path / "a").rglob("*") if path.is_file()}
    assert written == {file.path, result.path(folder, "../../x")} == {*folder.iterdir()}


def test_result_keeps_the_last_good_backup_after_a_failure(fake, tmp_path):
    file = rdb.take(fake.environment, tmp_path)
    good = last_result(tmp_path)
    assert (good.file, good.size, good.keys, good.error) == (file.path.name, file.size, 1, "")
    fake.machine("redis1").stop("redis")
    with pytest.raises(CheckFailed):
        rdb.take(fake.environment, tmp_path)
    failed = last_result(tmp_path)
    assert (failed.good_s, failed.file) == (good.good_s, good.file)
    assert "no replica is in sync" in failed.error


def test_command_after_a_backup_gets_its_path(fake, tmp_path):
    folder = tmp_path / "a $(folder)"
    fake.change(Backup(after=f'cp "$1" {tmp_path}/copy && echo no network >&2 && exit 3'))
    file = rdb.take(fake.environment, folder)
    with pytest.raises(CheckFailed, match="ended with status 3: no network"):
        rdb.run_after(fake.environment, file)
    assert (tmp_path / "copy").read_bytes() == file.path.read_bytes()
    assert "no network" in last_result(folder).after_error
    fake.change(Backup(after="true"))
    rdb.run_after(fake.environment, rdb.take(fake.environment, folder))
    assert last_result(folder).after_error == ""


def test_copy_into_a_folder_that_systemd_deletes_fails(fake, tmp_path, monkeypatch):
    (private := tmp_path / "tmp").mkdir()
    (private / "older").write_text("not of this command")
    (mounts := tmp_path / "mountinfo").write_text(
        f"1 0 8:1 / / rw - ext4 /dev/sda1 rw\n2 1 8:1 /tmp/systemd-private-1-a/tmp {private} rw\n"
    )
    monkeypatch.setattr(private_tmp, "MOUNTS", mounts)
    fake.change(Backup(after=f'cp -p "$1" {private}/copy'))
    with pytest.raises(CheckFailed, match="tmp/copy, which systemd deletes"):
        rdb.run_after(fake.environment, rdb.take(fake.environment, tmp_path))
    assert problems_after(0, tmp_path, monkeypatch) == ["backup_not_copied"]
    fake.change(Backup(after=f'cd {private}; touch lock; cp "$1" draft; mv draft {tmp_path}/copy'))
    rdb.run_after(fake.environment, rdb.take(fake.environment, tmp_path))
    assert problems_after(0, tmp_path, monkeypatch) == []


def problems_after(seconds, folder, monkeypatch):
    later_s = last_result(folder).good_s + seconds
    monkeypatch.setattr(reading, "time", SimpleNamespace(time=lambda: later_s))
    return [warning.kind for warning in reading.backup_warnings(last_result(folder), 24)]


def test_backup_is_not_copied_until_the_command_has_succeeded(fake, tmp_path, monkeypatch):
    fake.change(Backup(after="true"))
    rdb.take(fake.environment, tmp_path)  # and killed
    since_s = last_result(tmp_path).uncopied_s
    assert problems_after(60, tmp_path, monkeypatch) == []
    assert problems_after(3700, tmp_path, monkeypatch) == ["backup_not_copied"]
    file = rdb.take(fake.environment, tmp_path)
    assert last_result(tmp_path).uncopied_s == since_s
    rdb.run_after(fake.environment, file)
    assert problems_after(3700, tmp_path, monkeypatch) == []


@pytest.mark.parametrize(
    ("step", "kind"), [("_fetch", "backup_failed"), ("proc", "backup_not_copied")]
)
def test_stopped_run_counts_as_failed_at_once(fake, tmp_path, monkeypatch, step, kind):
    fake.change(Backup(after="true"))
    rdb.run_after(fake.environment, rdb.take(fake.environment, tmp_path))
    stopped = Mock(side_effect=KeyboardInterrupt)
    stopped.run = stopped
    monkeypatch.setattr(rdb, step, stopped)
    with pytest.raises(KeyboardInterrupt):
        rdb.run_after(fake.environment, rdb.take(fake.environment, tmp_path))
    assert problems_after(0, tmp_path, monkeypatch) == [kind]


@pytest.fixture
def refused_here(monkeypatch):
    """The server of this machine does not load the backup."""
    return lambda error: monkeypatch.setattr(trial, "load_here", lambda *_: trial.Trial(error))


def test_node_judges_what_this_machine_cannot_read(fake, tmp_path, refused_here):
    refused_here("The RDB file contains module data I can't load")
    assert rdb.take(fake.environment, tmp_path).keys == 1
    fake.machine("redis2").is_reachable = False
    assert rdb.take(fake.environment, tmp_path, fake.log).keys is None
    assert "the backup could not be test-loaded" in fake.lines[-1]
    assert len(retention.backups(tmp_path, "default")) == 2


def test_damaged_backup_replaces_no_file(fake, tmp_path, refused_here, monkeypatch):
    fake.change(Backup(keep=1))
    good = rdb.take(fake.environment, tmp_path).path
    refused_here("Wrong RDB checksum")
    monkeypatch.setattr(trial, "load_on", trial.load_here)
    with pytest.raises(CheckFailed, match="redis2 sent a damaged snapshot"):
        rdb.take(fake.environment, tmp_path)
    assert [*tmp_path.glob("default-*")] == [good]


def test_restore_of_a_backup_that_was_taken(fake):
    path = rdb.take(fake.environment).path
    fake.write(later="lost on purpose")
    with source.opened(path, encryption.Key()) as data:
        restore_from(fake, data)
    assert fake.keys() == [KEYS] * 3


@pytest.mark.parametrize(
    ("name", "is_other"),
    [("cache-20260301-120000.rdb", True), ("default-20260301-120000.rdb", False), ("a.rdb", False)],
)
def test_plan_and_question_name_the_other_set_of_a_backup(fake, backup, name, is_other):
    backup = replace(backup, path=backup.path.rename(backup.path.with_name(name)))
    plan, warning = check(fake, backup), "the backup is of the set cache, not of default"
    assert (warning in plan.question, warning in plan.warnings) == (is_other, is_other)
    restore_from(fake, backup)
    assert fake.keys() == [OLDER] * 3


def test_check_never_fills_the_disk_of_the_master(fake, backup):
    fake.machine("redis1").free_mib = 1
    with pytest.raises(CheckFailed, match="has 1 MiB free"):
        check(fake, backup)
    assert fake.events == []


def test_every_node_keeps_its_old_data(fake, backup):
    assert restore_from(fake, backup).master == "redis1"
    assert (fake.keys(), kept_data(fake), fake.problems()) == ([OLDER] * 3, [[KEYS]] * 3, [])
    assert not fake.machine("redis1").below("/var/lib/redis/restore")


def test_sentinels_stop_before_their_redis(fake, backup):
    restore_from(fake, backup)
    assert fake.events.index("redis1 stop sentinel") < fake.events.index("redis1 stop redis")


def test_present_master_gets_the_backup(fake, backup):
    switchover.switch_over(fake.environment, "redis3")
    assert "start redis3 as master" in "".join(check(fake, backup).steps)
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
        check(fake, AppendOnlyFiles(backup.path, (), ""))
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
    with pytest.raises(RedisHaError, match=reason):
        check(fake, backup)
    fake.forget_events()
    with pytest.raises(RedisHaError, match=reason):
        restore_from(fake, backup)
    assert fake.events == ["redis1 upload", "redis1 remove /var/lib/redis/restore"]


def damage_data(machine):
    path = "/var/lib/redis/appendonlydir/appendonly.aof.1.base.rdb"
    machine.files[path] = machine.files[path].replace(b"0009", b"0099")


@pytest.mark.parametrize("master", ["redis1", "redis3"])
def test_old_data_come_back_if_the_set_does_not_come_up(fake, backup, master):
    if master != "redis1":
        switchover.switch_over(fake.environment, master)
    fake.after(f"{master} load 2 keys", damage_data, fake.machine(master))
    with pytest.raises(RedisHaError, match=r"format version.*it runs with its old data again$"):
        restore_from(fake, backup)
    assert (fake.keys(), fake.problems(), fake.master.machine.name) == ([KEYS] * 3, [], master)
    assert not fake.machine(master).below("/var/lib/redis/restore")


def test_set_that_takes_writes_keeps_the_restored_data(fake, backup):
    fake.after(
        "redis1 remove /var/lib/redis/restore",
        setattr,
        fake.machine("redis3"),
        "is_reachable",
        False,
    )
    with pytest.raises(CheckFailed, match="the set has the restored data, but"):
        restore_from(fake, backup)
    assert fake.keys() == [OLDER] * 3


def up_from(fake, backup):
    return lifecycle.up(
        ScriptRun.for_servers(fake.environment, fake.on_step, fake.log),
        backup=(backup.path, encryption.Key()),
    )


def test_new_set_starts_no_server_before_it_has_the_data(empty, backup):
    up_from(empty, backup)
    assert (empty.keys(), empty.problems()) == ([OLDER] * 3, [])
    earlier = empty.events[: empty.events.index("redis1 load 2 keys")]
    assert not [event for event in earlier if "start" in event]
    with pytest.raises(RedisHaError, match="is for new nodes"):
        up_from(empty, backup)


def test_up_from_refuses_nodes_with_data(fake, backup):
    with pytest.raises(RedisHaError, match="there are data on redis1, redis2, redis3"):
        up_from(fake, backup)
    assert (fake.keys(), fake.events) == ([KEYS] * 3, [])


def test_up_from_changes_nothing_if_it_cannot_list_the_data(fake, backup, monkeypatch):
    def fail(*_):
        raise Refused("find: '/var/lib/redis': Input/output error")

    monkeypatch.setattr(FakeNode, "_data_files", fail)
    with pytest.raises(RedisHaError, match="Input/output error"):
        up_from(fake, backup)
    assert (fake.keys(), fake.events) == ([KEYS] * 3, [])


def test_new_nodes_stay_closed_if_they_cannot_load_the_backup(empty, backup):
    change_format(empty, backup)
    with pytest.raises(RedisHaError, match=r"cannot load.*rdb-version-check"):
        up_from(empty, backup)
    assert not [machine for machine in empty.world.machines.values() if machine.running]


@pytest.mark.parametrize("event", ["redis1 upload", "redis1 load 2 keys"])
def test_plain_up_stops_after_an_interrupted_up_from(empty, backup, event):
    empty.after(event, interrupt)
    with pytest.raises(KeyboardInterrupt):
        up_from(empty, backup)
    with pytest.raises(RedisHaError, match=rf"up --from {backup.path}` finishes it.*`rm "):
        lifecycle.up(ScriptRun.for_servers(empty.environment, empty.on_step, empty.log))
    assert not [machine for machine in empty.world.machines.values() if machine.running]
    up_from(empty, backup)
    lifecycle.up(ScriptRun.for_servers(empty.environment, empty.on_step, empty.log))
    assert empty.keys() == [OLDER] * 3


def test_second_way_after_an_unfinished_up_from_starts_an_empty_set(empty, backup):
    change_format(empty, backup)
    with pytest.raises(RedisHaError, match="cannot load"):
        up_from(empty, backup)
    with pytest.raises(RedisHaError, match="has not finished") as error:
        lifecycle.up(ScriptRun.for_servers(empty.environment, empty.on_step, empty.log))
    Path(re.findall("`rm (.*?)`", str(error.value))[0]).unlink()
    lifecycle.up(ScriptRun.for_servers(empty.environment, empty.on_step, empty.log))
    assert (empty.keys(), empty.problems()) == ([{}] * 3, [])


def interrupt():
    raise KeyboardInterrupt


@pytest.mark.parametrize("is_repeated", [False, True])
def test_connection_is_lost_after_the_master_has_moved_its_data(fake, backup, is_repeated):
    save_data = stored_data.save_data

    def lose_the_reply(*args, **options):
        save_data(*args, **options)
        raise Unreachable("the connection was lost")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(stored_data, "save_data", lose_the_reply)
        with pytest.raises(Unreachable, match="repeat the restore"):
            restore_from(fake, backup)
    if is_repeated:
        restore_from(fake, backup)
    up(fake)
    up(fake)
    assert fake.keys() == [OLDER if is_repeated else KEYS] * 3
    assert fake.lines.count(unfinished_restore.WARNING) == (not is_repeated)
