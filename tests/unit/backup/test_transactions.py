"""Unfinished transactions in append-only files: at the end, and before the writes of a start."""

import pytest

from redis_ha.backup import transactions
from redis_ha.backup.merge.protocol import encode, read_commands
from redis_ha.guard.mark import Mark

MARK = encode([Mark("abc", 1, 1, 1, "def").command])


def commands(text):
    """Return the bytes of commands with commas between."""
    parts = (MARK if line == "MARK" else encode([line.split()]) for line in text.split(", "))
    return b"".join(parts) if text else b""


@pytest.fixture
def path(tmp_path):
    return tmp_path / "a.aof"


def mend(path, content):
    """Return the file after that, and the saved bytes."""
    path.write_bytes(content)
    lines = [*transactions.mend(str(path))]
    copies = [*path.parent.glob("*.cut")]
    assert len(lines) == len(copies)
    saved = b"".join(copy.read_bytes() for copy in copies)
    for copy in copies:
        copy.unlink()
    return path.read_bytes(), saved


@pytest.mark.parametrize("window", [1 << 15, 10], ids=["from the start", "from near the end"])
def test_file_ends_before_a_transaction_that_is_cut_at_any_byte(path, monkeypatch, window):
    monkeypatch.setattr(transactions, "WINDOW", window)
    before = commands("SELECT 0, MULTI, SET a 1, SET b 1, EXEC, SET c 1")
    last = commands("MULTI, SELECT 0, SET a 2, SELECT 1, SET b 2, EXEC")
    for size in range(len(transactions.MULTI), len(last)):
        # Redis itself removes a long transaction that ends with a whole command.
        if window > len(last) or not last.startswith(b"*", size):
            assert mend(path, before + last[:size]) == (before, last[:size])
    assert mend(path, before + last) == (before + last, b"")


def test_values_that_look_like_commands_are_none(path):
    plain = encode([("SET", "a", commands("MULTI, SET a 1"))])
    for size in range(len(plain) + 1):
        assert mend(path, plain[:size]) == (plain[:size], b"")
    last = transactions.MULTI + encode([("SET", "a", commands("EXEC, MULTI, SET a 1, EXEC"))])
    for size in range(len(transactions.MULTI), len(last)):
        assert mend(path, plain + last[:size]) == (plain, last[:size])


def test_damaged_file_is_left_to_the_operator(path):
    content = commands("MULTI, SET a 1") + b"damage\r\n" + commands("EXEC, SET b 1")
    assert mend(path, content) == (content, b"")


GAPS = pytest.mark.parametrize(
    ("half", "later"),
    [
        ("MULTI, SET a 1", "SELECT 0, SET b 1"),
        ("MULTI, SET a 1, SELECT 1, SET c 1", "SELECT 1, SET b 1"),
        ("MULTI, SELECT 1, SET a 1", "SELECT 0, MARK, SELECT 1, SET b 1"),
        ("MULTI, SELECT 1", "SELECT 2, SET b 1"),
        ("MULTI", "SELECT 0, SET b 1, SELECT 1, SET c 1, MARK"),
        ("MULTI, SET a " + "1" * 3000, "SELECT 0, MARK"),
    ],
    ids=["same database", "two databases", "mark", "only SELECT", "only MULTI", "long"],
)


@GAPS
def test_gap_before_a_whole_transaction_is_found_and_never_cut(path, half, later):
    content = commands(f"SELECT 0, {half}, {later}, MULTI, SET d 1, EXEC")
    torn = commands("MULTI, SET e 1, SET f 1")[:-3]
    assert mend(path, content + torn) == (content, torn)
    (gap,) = transactions.unfinished(path)
    assert content[gap.start : gap.end] == commands(half)
    assert [*transactions.with_gaps(str(path), "missing")] == [str(path)]


@GAPS
def test_gap_at_which_redis_would_cut_is_overwritten(path, half, later):
    content = commands(f"SELECT 0, {half}, {later}")
    mended, saved = mend(path, content)
    assert (len(mended), saved) == (len(content), commands(half))
    assert max(map(len, mended.splitlines())) < 1000
    with path.open("rb") as file:
        assert encode(read_commands(file)) == commands(f"SELECT 0, {later}")


def test_start_may_begin_with_a_transaction(path):
    half = commands("MULTI, SELECT 1, SET a 1")
    path.write_bytes(half + commands("MULTI, SELECT 1, SET b 1, EXEC"))
    assert [(gap.start, gap.end) for gap in transactions.unfinished(path)] == [(0, len(half))]


def test_transaction_that_redis_is_writing_is_no_gap(path):
    path.write_bytes(commands("MULTI, SET a 1, EXEC, MULTI, SET a 1"))
    assert [*transactions.with_gaps(str(path))] == []
