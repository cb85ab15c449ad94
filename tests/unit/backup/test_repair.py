"""The repair before a start removes what a power cut has left unfinished, and nothing else."""

import errno
import io
import os

import pytest

from redis_ha.backup import aof, repair
from redis_ha.backup.merge.protocol import encode
from redis_ha.roles import aof_repair
from tests.unit.backup.half_transactions import MARK, commands

BEFORE = commands("SELECT 0, MULTI, SET a 1, SET b 1, EXEC, SET c 1")
TORN = commands("MULTI, SET e 1, SET f 1")[:-3]
LATER = commands("SELECT 0, MARK, MULTI, SET d 1, EXEC")


class Folder:
    """The append-only files of a stopped Redis."""

    def __init__(self, path):
        self.path, self.lines = path, []

    def mend(self, *contents):
        """Return the files after a repair, and then the saved bytes."""
        files = [self.path / f"a.{number}.incr.aof" for number in range(len(contents))]
        entries = (f"file {file.name} seq 1 type i\n" for file in files)
        (self.path / "a.manifest").write_text("".join(entries))
        for file, content in zip(files, contents, strict=True):
            file.write_bytes(content)
        self.lines = [*repair.repair(str(self.path), "a")]
        copies = sorted(self.path.glob("*.cut"))
        saved = b"".join(copy.read_bytes() for copy in copies)
        for copy in copies:
            copy.unlink()
        return (*(file.read_bytes() for file in files), saved)

    def leave_notice(self):
        (notice := self.path / f"a{aof_repair.NOTICE}").touch()
        return notice


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "fsync", lambda _: None)  # hundreds of them are slow
    return Folder(tmp_path)


def test_file_ends_before_a_transaction_that_is_cut_at_any_byte(folder):
    last = commands("MULTI, SELECT 0, SET a 2, SELECT 1, SET b 2, EXEC")
    for size in range(len(aof.MULTI), len(last)):
        assert folder.mend(BEFORE + last[:size]) == (BEFORE, last[:size])
    assert folder.mend(BEFORE + last) == (BEFORE + last, b"")
    assert folder.lines == []


@pytest.mark.parametrize("ending", [b"", MARK, b"*3"], ids=["open", "mark", "torn"])
@pytest.mark.parametrize("has_notice", [False, True])
def test_recorded_traffic_in_a_value_changes_nothing(folder, ending, has_notice):
    traffic = commands("SET a 1") * 2000 + commands("MULTI, SET a 1") + ending
    for value in (traffic, traffic.removesuffix(b"\r\n")):
        content = BEFORE + encode([("SET", "traffic", value)]) + commands("SET b 1") * 100 + MARK
        if has_notice:
            folder.leave_notice()
        assert folder.mend(content) == (content, b"")


def test_value_that_is_cut_anywhere_does_not_hide_its_transaction(folder):
    plain = encode([("SET", "a", commands("MULTI, SET a 1"))])
    for size in range(len(plain) + 1):
        assert folder.mend(plain[:size]) == (plain[:size], b"")
    for count in (1, 8000):
        value = commands("SET a 1") * count + commands("EXEC, SET a 1")
        last = aof.MULTI + encode([("SET", "a", value)])
        for size in range(len(last) - 70, len(last)):
            assert folder.mend(plain + last[:size]) == (plain, last[:size])


def test_clean_stop_needs_no_parsing(folder, monkeypatch):
    monkeypatch.delattr(repair, "unfinished")
    content = (BEFORE + encode([("SET", "long", "x" * 5000)])) * 500 + MARK
    assert folder.mend(content) == (content, b"")


def test_damaged_file_is_left_to_the_operator(folder):
    content = commands("MULTI, SET a 1") + b"damage\r\n" + commands("SET b 1") + TORN
    assert folder.mend(content) == (content, b"")


@pytest.mark.parametrize("size", [1, 3000])
@pytest.mark.parametrize("later", [commands("SELECT 0, MARK"), LATER], ids=["plain", "with EXEC"])
def test_gap_is_overwritten_after_a_notice(folder, size, later):
    half, notice = encode([("MULTI",), ("SET", "a", "1" * size)]), folder.leave_notice()
    later += encode([("SET", "long", "x" * repair.WINDOW)])
    mended, saved = folder.mend(BEFORE + half + later)
    assert (len(mended), saved) == (len(BEFORE + half + later), half)
    assert max(len(line) for line in mended.splitlines() if line.startswith(b"#")) < 1000
    assert encode(aof.read_commands(io.BytesIO(mended))) == BEFORE + later
    assert not notice.exists()


def test_gap_and_torn_end_are_both_removed(folder):
    half = commands("MULTI, SET a 1")
    mended, saved = folder.mend(BEFORE + half + LATER + TORN)
    assert encode(aof.read_commands(io.BytesIO(mended))) == BEFORE + LATER
    assert saved in (half + TORN, TORN + half)


def test_unclear_gap_changes_nothing_and_keeps_its_notice(folder, capfd):
    content = BEFORE + commands("MULTI, SELECT 1, SET a 1") + LATER + TORN
    notice = folder.leave_notice()
    with pytest.raises(repair.UnclearGap):
        folder.mend(content)
    assert repair.mend(str(folder.path), ".", "a") == repair.REFUSED
    assert capfd.readouterr().out.startswith(aof_repair.REFUSAL)
    assert (folder.path / "a.0.incr.aof").read_bytes() == content
    assert notice.exists()
    assert not [*folder.path.glob("*.cut")]


ENDINGS = {
    "in a transaction": TORN,
    "between its commands": commands("MULTI, SET a 1"),
    "in a command": commands("SET a 1")[:-3],
    "zeros": bytes(3 * repair.WINDOW),
    "in a transaction and zeros": TORN + bytes(10),
}


@pytest.mark.parametrize("last", [b"", LATER, LATER + TORN], ids=["empty", "writes", "torn too"])
@pytest.mark.parametrize("ending", ENDINGS.values(), ids=ENDINGS)
def test_writes_after_a_torn_file_are_saved_and_removed(folder, ending, last):
    saved = ending.rstrip(b"\0") + LATER + last
    assert folder.mend(LATER, BEFORE + ending, LATER, last) == (LATER, BEFORE, b"", b"", saved)


def test_gap_in_an_earlier_file_keeps_the_later_writes(folder):
    half = commands("MULTI, SET a 1")
    first, last, saved = folder.mend(BEFORE + half + LATER, LATER)
    assert (encode(aof.read_commands(io.BytesIO(first))), last, saved) == (
        BEFORE + LATER,
        LATER,
        half,
    )


@pytest.fixture
def full_disk(folder, monkeypatch):
    def fsync(descriptor):
        if os.path.realpath(f"/proc/self/fd/{descriptor}").endswith(".cut"):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(os, "fsync", fsync)
    return folder


@pytest.mark.parametrize("ending", ENDINGS.values(), ids=ENDINGS)
def test_no_start_if_the_writes_after_a_torn_file_cannot_be_saved(full_disk, capfd, ending):
    with pytest.raises(repair.Refusal):
        full_disk.mend(BEFORE + ending, LATER)
    assert repair.mend(str(full_disk.path), ".", "a") == repair.REFUSED
    assert "cannot be saved: No space left on device" in capfd.readouterr().out
    files = sorted(full_disk.path.glob("*.aof*"))
    assert [file.read_bytes() for file in files] == [BEFORE + ending, LATER]


def test_repeated_start_keeps_one_copy_of_the_same_bytes(tmp_path, monkeypatch):
    (tmp_path / "a.manifest").write_text("file a seq 1 type i\n")
    for second, ending in enumerate((TORN, TORN, TORN[:-1])):
        monkeypatch.setattr(repair.time, "strftime", lambda _, second=second: str(second))
        (tmp_path / "a").write_bytes(BEFORE + ending)
        repair.mend(str(tmp_path), ".", "a")
    assert [path.read_bytes() for path in sorted(tmp_path.glob("*.cut"))] == [TORN, TORN[:-1]]


def test_full_disk_leaves_no_partial_copy(full_disk):
    assert full_disk.mend(BEFORE + TORN) == (BEFORE, b"")
    assert full_disk.lines[0].endswith("they could not be saved: No space left on device")


@pytest.mark.parametrize("name", ['"my files"', "'my files'", r'"my\x20files"'])
def test_local_node_starts_its_server_after_the_repair(tmp_path, monkeypatch, name):
    (files := tmp_path / "my files").mkdir()
    (files / "appendonly.aof.manifest").write_text("file a seq 1 type i\n")
    (files / "a").write_bytes(BEFORE + TORN)
    (config := tmp_path / "redis.conf").write_text(f"port 1\nappenddirname {name}\n")
    starts = []
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(os, "execv", lambda _, words: starts.append((files / "a").read_bytes()))
    repair.start("redis-server", str(config))
    assert starts == [BEFORE]
