"""Zeros in the middle of an append-only file. The suite `full_disk` has real servers."""

import pytest

from redis_ha.backup import aof, repair
from redis_ha.backup.merge.protocol import encode

WRITE = encode([("SET", "key", "value")])
BAIT = encode([("SET", "key", WRITE + bytes(50) + WRITE)])
TRANSACTION = aof.MULTI + WRITE + aof.EXEC


@pytest.fixture
def file(tmp_path):
    (tmp_path / "a.manifest").write_text("file a.aof seq 1 type i\n")
    return tmp_path / "a.aof"


def holes(file, content):
    file.write_bytes(content)
    return [(hole.start, hole.end, hole.has_lost_writes) for hole in aof.find_holes(file)]


def test_zeros_in_a_value_are_data_wherever_the_file_ends(file):
    for size in range(len(BAIT) + 1):
        assert holes(file, BAIT + BAIT[:size]) == []


@pytest.mark.parametrize("before", [b"", BAIT, TRANSACTION])
@pytest.mark.parametrize("after", [BAIT, b"#TS:1\r\n" + TRANSACTION])
@pytest.mark.parametrize("zeros", [1, 5000])
def test_only_the_operator_skips_a_hole(file, before, after, zeros):
    content = before + bytes(zeros) + after
    assert holes(file, content) == [(len(before), len(before) + zeros, False)]
    assert [*repair.repair(str(file.parent), "a")] == []
    assert file.read_bytes() == content
    file.chmod(0o640)
    assert [repair.skip_holes(str(file)) for _ in range(2)] == [0, 0]
    assert (file.read_bytes(), file.stat().st_mode & 0o777) == (before + after, 0o640)
    assert [path.read_bytes() for path in file.parent.glob("a.aof.*")] == [content]


@pytest.mark.parametrize("torn", [WRITE, TRANSACTION])
def test_second_hole_includes_the_write_that_it_has_torn(file, torn):
    first = WRITE + bytes(9) + WRITE
    for size in range(len(torn)):
        _, second = holes(file, first + torn[:size].ljust(200, b"\0") + WRITE)
        assert second == (len(first), len(first) + 200, True)


def test_copy_that_fails_changes_nothing(file):
    file.write_bytes(content := WRITE + bytes(9) + WRITE)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(repair.os, "fsync", lambda _: repair.os.close(-1))
        assert repair.skip_holes(str(file)) == 1
    assert [path.read_bytes() for path in file.parent.glob("a.aof*")] == [content]
