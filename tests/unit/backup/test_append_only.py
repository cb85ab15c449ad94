"""Append-only files from elsewhere: what is missing or damaged is named."""

import shlex
from pathlib import Path

import pytest

from redis_ha import proc
from redis_ha.backup import append_only
from redis_ha.errors import RedisHaError
from redis_ha.providers.local import find_tool

SET = b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\nb\r\n"
MANIFEST = """\
file appendonly.aof.3.base.aof seq 3 type b
file appendonly.aof.2.incr.aof seq 2 type h
file appendonly.aof.3.incr.aof seq 3 type i
"""


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """Return the data folder of a Redis 7."""
    files = tmp_path / "appendonlydir"
    files.mkdir()
    (files / "appendonly.aof.manifest").write_text(MANIFEST)
    (files / "appendonly.aof.3.base.aof").write_bytes(SET)
    (files / "appendonly.aof.3.incr.aof").write_bytes(SET)
    return tmp_path


def problem(path: Path) -> str:
    with pytest.raises(RedisHaError) as error:
        check(path)
    return str(error.value)


def check(path: Path) -> append_only.AppendOnlyFiles:
    files = append_only.read(path)
    assert files
    parent = files.files[0].parent

    def run(tool: str, name: str) -> proc.Result:
        return proc.run(*shlex.split(find_tool(tool)), str(parent / name), check=False)

    append_only.check(files, run)
    return files


@pytest.mark.parametrize("name", ["", "appendonlydir", "appendonlydir/appendonly.aof.manifest"])
def test_folder_and_manifest_name_the_same_files(folder: Path, name: str) -> None:
    files = check(folder / name)
    assert [path.name for path in files.files] == [
        "appendonly.aof.3.base.aof",
        "appendonly.aof.3.incr.aof",
    ]
    assert "type h" not in files.manifest


def test_file_of_redis_6_gets_a_manifest(tmp_path: Path) -> None:
    path = tmp_path / "append only.aof"
    path.write_bytes(SET)
    assert check(path).manifest == "file 'append only.aof' seq 1 type b\n"


def test_snapshot_is_no_append_only_file(tmp_path: Path) -> None:
    path = tmp_path / "dump.rdb"
    path.write_bytes(b"REDIS0009")
    assert append_only.read(path) is None


def test_one_of_several_files_is_refused(folder: Path) -> None:
    path = folder / "appendonlydir/appendonly.aof.3.base.aof"
    assert "is only a part of the data: pass the directory" in problem(path)


def test_incomplete_files_are_refused(folder: Path) -> None:
    path = folder / "appendonlydir/appendonly.aof.3.incr.aof"
    path.write_bytes(SET + SET[:-4])
    text = problem(folder)
    assert f"{path} is damaged or incomplete after 27 of 50 bytes" in text
    assert "`redis-check-aof --fix`" in text
    path.unlink()
    assert problem(folder).endswith(f"is missing {path.name}, which its manifest lists")


def test_other_folders_and_manifests_are_refused(tmp_path: Path) -> None:
    assert "has no manifests of append-only files" in problem(tmp_path)
    for text in ("file ../../etc/passwd seq 1 type b", "file 'a seq 1 type b", "#" * (2 << 20)):
        (tmp_path / "a.manifest").write_text(text)
        assert "is not a valid manifest" in problem(tmp_path)
