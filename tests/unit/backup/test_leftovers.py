"""Which temporary files the repair deletes before Redis starts."""

import subprocess

import pytest

from redis_ha.backup import leftovers, repair
from redis_ha.cluster.judging import stray_files

DEAD = {"temp-rewriteaof-7.aof", "temp-rewriteaof-bg-7.aof", "temp-7.rdb", "temp-17.7.rdb"}


@pytest.fixture
def data(tmp_path, monkeypatch):
    monkeypatch.setattr(leftovers, "CONFIG_FOLDERS", (str(tmp_path),))
    data = tmp_path / "data"
    (data / "files").mkdir(parents=True)
    for name in (*DEAD, "temp-notes.aof", "files/a.manifest", "files/temp-8.rdb"):
        (data / name).touch()
    (data / "temp-9.aof").symlink_to("temp-notes.aof")
    (tmp_path / "redis.conf").write_text(f"dir {data}\n")
    (tmp_path / "sentinel.conf").write_text(f"dir {data}\nsentinel myid 1\n")
    return data


def deleted(data, status=0):
    before = {*data.rglob("*")}
    assert repair.mend(str(data), "files", "a") == status
    return {path.name for path in before - {*data.rglob("*")}}


def test_only_closed_files_that_status_reports_are_deleted(data):
    assert leftovers.TEMPORARY == stray_files.TEMPORARY
    with (data / "temp-7.rdb").open():
        assert deleted(data) == DEAD - {"temp-7.rdb"}


def test_last_copy_stays(data):
    (data / "files/a.manifest").unlink()
    assert not deleted(data)
    (data / "dump.rdb").touch()
    assert deleted(data) == DEAD


def test_files_stay_beside_a_stopped_instance(data):
    (data.parent / "redis-other.conf").write_text(f'dir "{data}/"\n')
    assert not deleted(data)


def test_files_stay_if_a_configuration_gives_a_read_error(data):
    (data.parent / "redis-other.conf").symlink_to("redis-other.conf")
    assert not deleted(data)


@pytest.mark.parametrize(
    ("title", "is_shared"),
    [
        ("/usr/bin/redis-server *:6380", True),
        ("valkey-server *:6380", True),
        ("/usr/bin/redis-server *:26379 [sentinel]", False),
        ("redis-aof-rewrite *:6379", False),
    ],
)
def test_files_stay_beside_a_running_instance(data, title, is_shared):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
    argv = [title, "-s", "/usr/bin/redis-server"]  # a local node's repair has such an argument
    with subprocess.Popen(argv, executable="sh", cwd=data, **pipes) as process:
        process.stdin.write(b"echo\n")
        process.stdout.readline()
        assert deleted(data) == (set() if is_shared else DEAD)


@pytest.mark.parametrize(
    ("step", "error", "status"),
    [
        ("redis_ha.backup.repair.repair", repair.Refusal, repair.REFUSED),
        ("redis_ha.backup.repair.repair", OSError, 0),
        ("fcntl.fcntl", OSError, 0),
    ],
)
def test_files_stay_after_a_failure(data, monkeypatch, step, error, status):
    def fail(*_):
        raise error

    monkeypatch.setattr(step, fail)
    assert not deleted(data, status)
