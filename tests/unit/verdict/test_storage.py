"""From the files and INFO of a server to the findings. The suite `data_files` has real servers."""

import os
from dataclasses import replace
from types import SimpleNamespace

import pytest

from redis_ha.cluster.judging import storage
from redis_ha.guard.storage import SAMPLES, Storage
from redis_ha.guard.view import Report
from redis_ha.text import MIB
from tests.unit.builders import kinds, redis_view, snapshot

MANIFEST = "file a.1.base.rdb seq 1 type b\nfile a.1.incr.aof seq 1 type i\n"
INFO = {
    "run_id": "one",
    "loading": 0,
    "repl_backlog_active": 1,
    "aof_current_size": 200,
    "aof_rewrites": 3,
    "aof_rewrite_in_progress": 0,
    "aof_rewrite_scheduled": 0,
    "aof_last_bgrewrite_status": "ok",
    "rdb_bgsave_in_progress": 0,
}


class Directory:
    """A data directory with complete files, which a guard has seen once."""

    def __init__(self, path):
        (folder := path / "files").mkdir()
        self.manifest, self.incr = folder / "a.manifest", folder / "a.1.incr.aof"
        self.manifest.write_text(MANIFEST)
        self.incr.write_bytes(b"*" * 100)
        (folder / "a.1.base.rdb").write_bytes(b"R" * 90 + bytes(10))
        self.settings = {"dir": str(path), "appenddirname": "files", "appendfilename": "a"}
        self.settings["dbfilename"], self.storage = "dump.rdb", Storage()
        self.check()

    def check(self, **info):
        return self.storage.check(INFO | info, self.settings)

    def damage(self, **info):
        self.check(**info)
        return self.check(**info).damage

    def leave_hole(self, start):
        os.truncate(self.incr, start)
        with self.incr.open("r+b") as file:
            os.pwrite(file.fileno(), b"*" * 50, 100)


@pytest.fixture
def directory(tmp_path):
    return Directory(tmp_path)


DAMAGES = {
    "none": (lambda _: None, ""),
    "later writes": (lambda one: one.incr.write_bytes(b"*" * 150), ""),
    "no manifest": (lambda one: one.manifest.unlink(), "missing"),
    "no file": (lambda one: one.incr.unlink(), "missing"),
    "no directory": (lambda one: one.settings.update(dir=""), "missing"),
    "hidden directory": (lambda one: one.settings.update(dir="/nonexistent"), ""),
    "short manifest": (lambda one: one.manifest.write_text(MANIFEST[:-1]), "short"),
    "short file": (lambda one: os.truncate(one.incr, 99), "short"),
    "emptied, then written": (lambda one: one.leave_hole(0), "short"),
    "cut, then written": (lambda one: one.leave_hole(60), "short"),
}


@pytest.mark.parametrize(("cause", "expected"), DAMAGES.values(), ids=DAMAGES)
def test_guard_finds_damage(directory, cause, expected):
    cause(directory)
    assert directory.damage() == expected


@pytest.mark.parametrize("state", ["aof_rewrite_in_progress", "loading"])
def test_files_are_not_judged_while_redis_replaces_them(directory, state):
    directory.incr.unlink()
    assert directory.damage(**{state: 1}) == ""


def test_rewrite_between_info_and_the_check_is_no_damage(directory):
    directory.incr.unlink()
    assert [directory.check(aof_rewrites=number).damage for number in (3, 4, 5)] == [""] * 3


def test_files_of_a_new_process_are_not_compared_with_the_old_ones(directory):
    directory.incr.write_bytes(b"*" + b"x" * 99)
    assert directory.damage(run_id="two") == ""


def test_torn_command_that_redis_removed_at_its_start_is_no_damage(directory):
    started = {"run_id": "two", "aof_rewrites": 0, "aof_current_size": 230}
    assert directory.check(**started, repl_backlog_active=0).trimmed == 30
    assert directory.damage(**started) == ""
    os.truncate(directory.incr, 99)
    assert directory.damage(**started) == "short"


def test_torn_command_does_not_count_for_the_files_of_a_full_sync(directory):
    """Valkey takes the master's snapshot as its base file, and counts no rewrite."""
    info = {"run_id": "two", "aof_rewrites": 0, "aof_base_size": 100, "aof_last_write_status": "ok"}
    directory.check(**info, aof_current_size=230, repl_backlog_active=0)
    for path in [*directory.incr.parent.glob("a.1.*")]:
        path.rename(path.with_name(path.name.replace("1", "2")))
    directory.manifest.write_text(MANIFEST.replace("1", "2"))
    assert directory.damage(**info) == ""


def test_guard_that_starts_late_excuses_no_shortfall(directory):
    assert directory.damage(run_id="two", aof_rewrites=0, aof_current_size=230) == "short"


def test_failed_rewrite_after_a_full_sync_leaves_stale_files(directory):
    assert directory.damage(aof_last_bgrewrite_status="err") == ""
    assert directory.damage(aof_last_bgrewrite_status="err", aof_rewrite_scheduled=1) == "stale"


WRITE = b"*2\r\n$3\r\nDEL\r\n$3\r\nkey\r\n"


def append(directory, content, writes, **info):
    """Return the damage of a file in which INFO counts this number of writes."""
    directory.incr.write_bytes(content)
    info = {"run_id": "two", "aof_last_write_status": "ok", "aof_base_size": 100} | info
    size = info["aof_base_size"] + writes * len(WRITE)
    return directory.check(aof_current_size=size, **info).damage


@pytest.mark.parametrize("base", [100, 0], ids=["rewritten", "INFO omits the base file"])
@pytest.mark.parametrize(("zeros", "rate"), [(0, 0), (0, 50), (1, 0), (1, 50), (len(WRITE), 0)])
def test_hole_is_found_on_an_idle_and_on_a_busy_server(directory, base, zeros, rate):
    for writes in (5, 5 + 2 * rate):
        content = WRITE + bytes(zeros) + WRITE * (writes - 1 + rate)
        damage = append(directory, content, writes, aof_base_size=base)
    assert damage == ("hole" if zeros else "")


def test_hole_is_reported_until_a_rewrite_replaces_its_file(directory):
    content = WRITE + bytes(9) + WRITE
    assert [append(directory, content, 2) for _ in range(2)] == ["", "hole"]
    assert append(directory, content, 2, aof_last_write_status="err") == "hole"
    directory.manifest.write_text(MANIFEST.replace("1.incr", "2.incr"))
    directory.incr = directory.incr.with_name("a.2.incr.aof")
    assert [append(directory, WRITE * 3, writes) for writes in (2, 3)] == ["", ""]


def test_free_space_includes_a_running_rewrite_and_no_abandoned_file(directory, monkeypatch):
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_bavail=10, f_frsize=MIB))
    folder = directory.incr.parents[1]
    for name, size in {"temp-rewriteaof-1.aof": 2, "temp-2.rdb": 4, "dump.rdb": 3}.items():
        (folder / name).write_bytes(bytes(size * MIB))
    os.utime(folder / "temp-2.rdb", (0, 0))
    *_, report = (directory.check() for _ in range(SAMPLES))
    assert (report.free_mib, report.dump_mib) == (12, 3)
    directory.settings["repl-diskless-load"] = "swapdb"
    assert directory.check().dump_mib == -1


def test_full_disk_is_measured_before_the_report_shows_it(directory, monkeypatch):
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_bavail=0, f_frsize=MIB))
    assert directory.check().free_mib > 0
    assert directory.storage.free_mib_now(directory.settings) == 0


LARGE = {"used_memory_dataset": 100 * MIB, "aof_current_size": 150 * MIB, "aof_rewrites": 3}
MASTER = redis_view("redis1", "master", info=LARGE)
REPLICA = redis_view("redis2", info=LARGE, follows=MASTER.address)


def diagnose(replica=REPLICA, **report):
    reports = {"redis2": Report.parse(str(Report(**report)))}
    return [*storage.diagnose(snapshot([MASTER, replica]), reports)]


def test_damage_is_a_problem_until_the_next_rewrite():
    assert kinds(diagnose(damage="missing", rewrites=3)) == [("damaged_files", "redis2")]
    assert diagnose(damage="missing", rewrites=2) == []


@pytest.mark.parametrize(
    ("report", "text"),
    [
        ({}, None),  # an older guard
        ({"free_mib": 200, "dump_mib": 0}, None),
        ({"free_mib": 199, "dump_mib": 0}, "199 MiB are free, and a full sync needs up to 200 MiB"),
        ({"free_mib": 110, "dump_mib": 90}, None),
        ({"free_mib": 100, "dump_mib": -1}, None),
        ({"free_mib": 99, "dump_mib": 500}, "99 MiB are free, and a rewrite needs up to 100 MiB"),
    ],
)
def test_warning_has_the_free_and_the_required_space(report, text):
    found = diagnose(**report)
    assert kinds(found) == ([("low_disk", "redis2")] if text else [])
    assert all(text in str(one) for one in found)


def test_stale_files_do_not_tell_the_size_of_a_rewrite():
    info = LARGE | {"aof_current_size": 88, "aof_last_bgrewrite_status": "err"}
    assert "100 MiB" in storage.rewrite_shortage(info, Report(free_mib=6))


def test_replica_without_data_needs_space_for_those_of_the_master():
    empty = replace(REPLICA, link="down", info={"aof_current_size": 88})
    first, second = diagnose(empty, free_mib=50, dump_mib=0)
    assert (first.kind, second.kind) == ("disk_full", "low_disk")
    assert "50 MiB are free, and a full sync needs up to 100 MiB" in str(first)


@pytest.mark.parametrize(
    "replica",
    [
        replace(REPLICA, info=LARGE | {"aof_last_bgrewrite_status": "err"}),
        replace(REPLICA, link="down", follows="10.9.9.9"),
    ],
    ids=["only a rewrite has failed", "its master is gone"],
)
def test_disk_is_not_blamed_for_an_outage_that_it_does_not_explain(replica):
    assert kinds(diagnose(replica, free_mib=50, dump_mib=0)) == [("low_disk", "redis2")]
