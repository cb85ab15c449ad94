"""The data to restore: files as people have them, and what a real server makes of them."""

import bz2
import gzip
import lzma
import os
import shutil
from pathlib import Path

import pytest

from redis_ha.backup import source, temporary_server, trial
from redis_ha.encryption import Key
from redis_ha.errors import RedisHaError
from redis_ha.providers import local
from tests.unit import builders

EMPTY = b"REDIS0009\xff" + bytes(8)
OLD = b"REDIS0003\xfe\0\0\1a\1b\xff"
"""A snapshot with one key. Its format has no checksum."""


def commands(*lines):
    """Return an append-only file."""
    parts = (
        [f"*{len(words)}", *(f"${len(w)}\r\n{w}" for w in words)] for words in map(str.split, lines)
    )
    return "".join(f"{line}\r\n" for part in parts for line in part).encode()


@pytest.fixture
def upload(tmp_path):
    """Return a function that gives data to a local node, and returns what it logs."""
    environment = builders.folders(tmp_path)
    builders.make_folders(environment)
    node = environment.nodes["redis1"]

    def run(content, config=""):
        Path(node.path("/etc/redis/redis.conf")).write_text(config)
        (path := tmp_path / "data").write_bytes(content)
        lines = []
        with source.opened(path, Key()) as data, node.upload({}) as folder:
            source.upload(environment, node, data, folder, lines.append)
        return "\n".join(lines)

    return run


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (b"", "is neither a Redis snapshot"),
        (b"# a text", "is neither a Redis snapshot"),
        (gzip.compress(bytes(1 << 22)), "is neither a Redis snapshot"),
        (gzip.compress(EMPTY)[:-5], "cannot be unpacked"),
        (b"BZh and a text", "cannot be unpacked"),
        (EMPTY + EMPTY, "has several snapshots"),
        (b"REDIS0004\xff" + OLD, "has several snapshots"),
    ],
    ids=["empty", "text", "packed zeros", "cut gzip", "no bzip2", "joined", "joined old"],
)
def test_wrong_file_is_an_error_of_the_user(tmp_path, content, reason):
    (path := tmp_path / "dump.rdb").write_bytes(content)
    with pytest.raises(RedisHaError, match=f"^{path} {reason}") as error:
        source.opened(path, Key()).__enter__()
    assert error.value.exit_status == 2


def test_pipe_is_not_read(tmp_path):
    os.mkfifo(path := tmp_path / "pipe")
    with pytest.raises(RedisHaError, match="is neither a file"):
        source.opened(path, Key()).__enter__()


@pytest.mark.parametrize("packer", [gzip, bz2, lzma])
@pytest.mark.parametrize("content", [EMPTY, commands("SET a b")], ids=["snapshot", "append-only"])
def test_packed_file_is_unpacked_for_a_time(tmp_path, packer, content):
    (path := tmp_path / "dump.rdb.gz").write_bytes(packer.compress(content))
    with source.opened(path, Key()) as data:
        assert data.path.read_bytes() == content
    assert not data.path.exists()


def test_keys_are_counted_in_all_databases(upload, write_snapshot):
    assert "has loaded 3 keys" in upload(write_snapshot("MSET a 1 b 2", "SELECT 15", "SET c 3"))
    assert "has loaded 1 keys" in upload(commands("SET a 1", "SET b 2", "DEL a"))


@pytest.mark.parametrize(
    "content",
    [
        OLD,
        OLD + b"\n",
        OLD.replace(b"0003", b"0009") + bytes(8) + b"f" * 40,
        EMPTY + commands("SET a b"),
    ],
    ids=["no checksum", "newline", "mark of a transfer", "Redis 6"],
)
def test_files_that_redis_loads_are_accepted(upload, content):
    assert "has loaded 1 keys" in upload(content)


def test_snapshot_of_the_trial_replaces_the_files(upload, tmp_path):
    node = builders.folders(tmp_path).nodes["redis1"]
    (folder := tmp_path / "upload").mkdir()
    (path := folder / "a.aof").write_bytes(
        commands("SET a 1", "MULTI", "FLUSHALL", "SET b 1", "EXEC")
    )
    assert trial.load_on(node, [str(path)], 16, "file a.aof seq 1 type b\n", saves=True).is_saved
    assert [file.name for file in folder.iterdir()] == [trial.SNAPSHOT]
    assert "has loaded 1 keys" in upload((folder / trial.SNAPSHOT).read_bytes())


def test_expired_keys_are_named_and_take_no_room(upload):
    large = "SETRANGE large 30000000 x", "PEXPIREAT large 1"
    text = upload(commands("SET a 1", "SELECT 3", "SET b 1 PXAT 1", *large), "maxmemory 20mb\n")
    assert "has loaded 1 keys" in text
    assert "2 more have expired" in text


def test_server_gets_the_settings_that_decide_whether_data_load(tmp_path):
    lines = ["rdb-version-check relaxed", "search.threads 2", "loadmodule a.so"]
    (path := tmp_path / "redis.conf").write_text("\n".join([*lines, "logfile a.log"]))
    assert [*temporary_server.data_settings(path)] == lines


def test_newer_snapshot_beside_append_only_files_is_named(tmp_path):
    (folder := tmp_path / "appendonlydir").mkdir()
    (folder / "a.manifest").write_text("file a.aof seq 1 type i\n")
    (folder / "a.aof").touch()
    (tmp_path / "dump.rdb").write_bytes(EMPTY)
    with source.opened(tmp_path, Key()) as data:
        (chosen,) = source.notes(data)
        os.utime(folder / "a.aof", (0, 0))
        _, warning = source.notes(data)
    assert f"the append-only files in {folder}" in chosen
    assert f"{tmp_path}/dump.rdb is newer" in warning


def test_server_touches_nothing_that_the_configuration_names(upload, write_snapshot, tmp_path):
    config = f"dir {tmp_path}/missing\nlogfile {tmp_path}/log\nrequirepass secret\nappendonly yes\n"
    assert "has loaded 1 keys" in upload(write_snapshot("SET a 1"), config)
    assert not (tmp_path / "log").exists()


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (lambda write: write("SELECT 20", "SET a 1"), "more than 16 databases.*`redis.databases`"),
        (lambda write: write("SET a before").replace(b"before", b"BEFORE"), "Wrong RDB checksum"),
        (lambda write: write("SET a before")[:-3], "cannot load the data.*(Short read|EOF)"),
        (lambda _: b"REDIS0079\xff" + bytes(8), "format version 79.*rdb-version-check"),
        (lambda _: b"REDIS0009\x07\x01a\x81" + bytes(8) + b"\0\xff" + bytes(8), "loadmodule"),
        (lambda _: commands("SET a 1", "SELECT 20", "FLUSHDB"), "more databases than"),
        (lambda _: commands("JSON.SET a $ 1"), "JSON.SET.*loadmodule"),
        (lambda _: commands("SET a b", "SET a b")[:-4], "incomplete after 27 of 50 bytes"),
        (lambda write: write("SET a 1", "SETRANGE large 30000000 x"), "`maxmemory` is 20.0 MiB"),
    ],
    ids=["database", "checksum", "short", "format", "module", "flush", "command", "cut", "memory"],
)
def test_data_that_the_node_cannot_take_are_refused(upload, write_snapshot, content, reason):
    with pytest.raises(RedisHaError, match=reason) as error:
        upload(content(write_snapshot), "maxmemory 20mb\n")
    assert error.value.exit_status == 2


def test_included_settings_and_the_inventory_both_count(upload, write_snapshot, tmp_path):
    (tmp_path / "more.conf").write_text("databases 64\n")
    with pytest.raises(RedisHaError, match=r"removes databases with keys \(20\)"):
        upload(write_snapshot("SELECT 20", "SET a 1"), f"include {tmp_path}/*.conf\n")


def test_checker_judges_where_no_server_can_start(upload, write_snapshot, monkeypatch):
    monkeypatch.setattr(trial, "load_on", lambda *_, **__: trial.Trial(obstacle="no Python"))
    content = write_snapshot("SET a before")
    assert upload(content).endswith("checked, but not loaded: no Python")
    with pytest.raises(RedisHaError, match="cannot load the data"):
        upload(content.replace(b"before", b"BEFORE"))


def test_server_ends_before_the_machine_has_no_memory(tmp_path):
    (path := tmp_path / "dump.rdb").write_bytes(EMPTY)
    options = (f"--server={local.locate_server()}", "--databases=1", "--memory=1")
    assert "too little free memory" in temporary_server.main([*options, str(path)])["obstacle"]


@pytest.mark.parametrize("name", ["appendonlydir", "appendonly.aof"])
@pytest.mark.parametrize("kind", ["tar", "gztar", "zip"])
def test_archive_is_refused_with_the_accepted_formats(tmp_path, name, kind):
    (tmp_path / "data").mkdir()
    (tmp_path / "data/dump.rdb").write_bytes(EMPTY)
    path = Path(shutil.make_archive(str(tmp_path / name), kind, tmp_path / "data"))
    with pytest.raises(RedisHaError, match=r"gzip, bzip2 or xz, .*; unpack any other"):
        source.opened(path, Key()).__enter__()


@pytest.mark.parametrize("name", ["dump.rdb.zst", "appendonly.aof"])
@pytest.mark.parametrize("start", ["28b52ffd0458", "04224d186440"], ids=["zstd", "lz4"])
def test_other_compression_is_refused_with_the_accepted_formats(tmp_path, name, start):
    (path := tmp_path / name).write_bytes(bytes.fromhex(start) + EMPTY)
    with pytest.raises(RedisHaError, match=r"gzip, bzip2 or xz, .*; unpack any other"):
        source.opened(path, Key()).__enter__()
