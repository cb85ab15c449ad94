"""What the guard reads of the files of Redis, and what it keeps of them."""

import os
import time

import pytest

from redis_ha.guard import disk
from redis_ha.guard.mark import Mark, Tail, tail_after
from redis_ha.guard.replaced import KEPT_COUNT, KEPT_S, Replaced
from tests.unit import resp

MARK = Mark("set", 1, 2, 3, "author")


def command(*words):
    return resp.array(*map(resp.bulk, words))


WRITE, SELECT = command("SET", "key", "value"), command("SELECT", "12")


@pytest.fixture
def settings(tmp_path):
    (tmp_path / "aof").mkdir()
    return {
        "dir": str(tmp_path),
        "appendonly": "yes",
        "appenddirname": "aof",
        "appendfilename": "a",
        "dbfilename": "dump.rdb",
    }


def measure_tail(settings, mark):
    return tail_after(mark, disk.Disk(None).marks(settings))


def append_only(folder, *files):
    lines = ["file a.1.base.rdb seq 1 type b"]
    for number, content in enumerate(files):
        (folder / "aof" / f"a.{number}.incr.aof").write_bytes(content)
        lines.append(f"file a.{number}.incr.aof seq {number} type i")
    (folder / "aof" / "a.manifest").write_text("\n".join(lines))


@pytest.mark.parametrize("chunk_bytes", [1, 7, 50, 1000])
def test_long_tail_is_read_in_chunks_with_heartbeats(tmp_path, settings, monkeypatch, chunk_bytes):
    monkeypatch.setattr(disk, "CHUNK_BYTES", chunk_bytes)
    tail = (SELECT + WRITE + bytes(9) + b"#TS:17\r\n") * 100
    append_only(tmp_path, WRITE + command(*MARK.command) + tail)
    beats = []
    marks = disk.Disk(None, lambda: beats.append(1)).marks(settings)
    assert next(marks) == (MARK, 100 * len(WRITE))
    assert len(beats) > len(tail) / chunk_bytes


@pytest.mark.parametrize(
    ("files", "tail"),
    [
        ([WRITE + command(*MARK.command)], (0, True)),
        ([command(*MARK.command) + SELECT + WRITE], (len(WRITE), True)),
        ([command(*MARK.command) + WRITE, SELECT + WRITE], (2 * len(WRITE), True)),
        ([command(*MARK.command) + b"#TS:1798000000\r\n" + WRITE], (len(WRITE), True)),
        ([SELECT + WRITE], (len(WRITE), False)),
        ([b""], (0, False)),
        ([command(*MARK.command) + bytes(500) + WRITE], (len(WRITE), True)),
    ],
    ids=["idle", "a write", "during a rewrite", "timestamp", "after a rewrite", "empty", "hole"],
)
def test_tail_is_the_writes_after_the_mark(files, tail, settings, tmp_path):
    append_only(tmp_path, *files)
    assert measure_tail(settings, MARK)[:2] == tail


FIRST = Mark("set", 2, 3, 4, "next", parent_term=2, parent_ms=3, parent_tail=-1)
LATER = FIRST._replace(time_ms=9)


@pytest.mark.parametrize(
    ("marks", "tail"),
    [
        ([MARK, FIRST], Tail(len(WRITE), True, FIRST)),
        ([MARK, FIRST, FIRST], Tail(2 * len(WRITE), True, FIRST)),
        ([FIRST, LATER, FIRST], Tail(2 * len(WRITE), True, LATER)),
        ([FIRST], Tail(len(WRITE), False, FIRST)),
    ],
    ids=["once", "twice", "after a later mark", "after a rewrite"],
)
def test_late_first_mark_hides_no_write(marks, tail, settings, tmp_path):
    append_only(tmp_path, b"".join(command(*mark.command) + WRITE for mark in marks))
    assert measure_tail(settings, FIRST) == tail


def test_file_shows_the_mark_that_a_client_has_removed(settings, tmp_path):
    flush = command("FUNCTION", "FLUSH")
    append_only(tmp_path, command(*FIRST.command) + command(*LATER.command) + flush + WRITE)
    assert measure_tail(settings, None) == Tail(len(flush + WRITE), True, LATER)


@pytest.fixture
def keep(settings, tmp_path, monkeypatch):
    append_only(tmp_path, WRITE)
    dates = iter("123456789")
    monkeypatch.setattr(time, "strftime", lambda _: next(dates))
    return lambda alarms=False: Replaced(tmp_path).keep(settings, alarms=alarms)


def test_kept_files_are_hard_links(keep, tmp_path):
    assert (keep() / "a.0.incr.aof").samefile(tmp_path / "aof" / "a.0.incr.aof")


def test_snapshot_is_kept_without_an_append_only_file(settings, tmp_path):
    replaced, settings["appendonly"] = Replaced(tmp_path), "no"
    assert replaced.keep(settings, alarms=True) is None
    (tmp_path / "dump.rdb").write_bytes(b"data")
    assert replaced.keep(settings, alarms=True).read_bytes() == b"data"


def test_only_the_newest_stay_and_those_with_an_alarm(keep, tmp_path):
    alarm, oldest, *newest = keep(alarms=True), *(keep() for _ in range(KEPT_COUNT + 1))
    assert list(Replaced(tmp_path).prune()) == [oldest]
    assert sorted(tmp_path.glob("*.replaced-*")) == [alarm, *newest]
    assert Replaced(tmp_path).counts() == (KEPT_COUNT + 1, 1)


def test_old_files_are_removed(keep, tmp_path):
    old, _ = keep(), keep()
    os.utime(tmp_path / disk.REPLACED / old.name, (0, time.time() - KEPT_S - 1))
    assert list(Replaced(tmp_path).prune()) == [old]


def test_files_are_removed_if_they_exceed_the_free_space(keep, tmp_path, monkeypatch):
    kept = keep()
    monkeypatch.setattr(os, "statvfs", lambda _: os.statvfs_result((1,) * 10))
    assert list(Replaced(tmp_path).prune()) == [kept]


def test_manifest_has_quoted_names_and_files_that_redis_no_longer_loads():
    text = r"""file old.1.incr.aof seq 1 type h
file "shop \"100%\".2.base.rdb" seq 2 type b
file "k\xc3\xa4se.2.incr.aof" seq 2 type i startoffset 10
"""
    assert disk.parse_manifest(text) == [
        ('shop "100%".2.base.rdb', 2, "b"),
        ("käse.2.incr.aof", 2, "i"),
    ]


@pytest.mark.parametrize(
    ("entry", "names"),
    [
        (r'"a\u12\x4\t" seq 1', ["au12x4\t"]),
        (f"a seq {'9' * 5000}", []),
        (r'"a\x00" seq 1', []),
        ("a\0 seq 1", []),
    ],
    ids=["escapes", "long number", "escaped zero", "zero"],
)
def test_manifest_has_only_the_entries_that_redis_can_load(entry, names):
    assert [name for name, _, _ in disk.parse_manifest(f"file {entry} type i\n")] == names
