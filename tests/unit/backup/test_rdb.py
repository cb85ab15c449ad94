"""Files of backups: damaged ones are refused, and old ones deleted."""

import os
from pathlib import Path

import pytest

from redis_ha.backup import rdb
from redis_ha.errors import CheckFailed

EMPTY = b"REDIS0009\xff\x0a\xb5\x56\x9b\xd1\xa4\x6c\x52"


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (b"", "is no snapshot"),
        (b"# a text", "is no snapshot"),
        (EMPTY[:-3], "is not complete"),
        (b"REDIS0009\xfb\x01\x00\xff" + 8 * b"\x01", "is damaged"),
    ],
)
def test_a_damaged_file_is_refused(tmp_path: Path, content: bytes, reason: str) -> None:
    path = tmp_path / "dump.rdb"
    path.write_bytes(content)
    with pytest.raises(CheckFailed, match=reason):
        rdb.check(path)


def test_only_backups_of_this_environment_are_found(tmp_path: Path) -> None:
    names = ["site-20261224-120000.rdb", "site-20261225-120000.rdb.age"]
    others = ["site-two-20261224-120000.rdb", "site-old.rdb", "site-20261224-120000.part"]
    for name in [*names, *others]:
        (tmp_path / name).touch()
    assert [path.name for path in rdb.backups(tmp_path, "site")] == names


def test_only_old_files_of_killed_commands_are_abandoned(tmp_path: Path) -> None:
    old, new = tmp_path / "site-20261224-120000.part", tmp_path / "site-20261225-120000.part"
    for path in (old, new):
        path.touch()
    os.utime(old, (0, 0))
    assert rdb._abandoned(tmp_path, "site") == [old]
