"""The names of backups, and which of them stay."""

import os

import pytest

from redis_ha.backup import result, retention
from redis_ha.backup.result import BackupResult


def test_only_backups_of_this_environment_are_found(tmp_path):
    names = ["site-20261224-120000.rdb", "site-20261225-120000.rdb.age"]
    others = ["site-two-20261224-120000.rdb", "site-old.rdb", "site-20261224-120000.part"]
    for name in [*names, *others]:
        (tmp_path / name).touch()
    assert [path.name for path in retention.backups(tmp_path, "site")] == names


def test_only_old_files_of_killed_commands_are_abandoned(tmp_path):
    old, new = tmp_path / "site-20261224-120000.part", tmp_path / "site-20261225-120000.part"
    for path in (old, new):
        path.touch()
    os.utime(old, (0, 0))
    assert retention.abandoned(tmp_path, "site") == [old]


@pytest.mark.parametrize("name", ["../../x", "a/b", "/x", "..", "[a]*", "\udcff\x1b\0", "ä" * 300])
def test_name_of_a_master_is_never_a_path(tmp_path, name):
    paths = []
    for _ in range(2):
        paths.append(retention.new_path(tmp_path, name))
        paths[-1].touch()
    assert sorted(tmp_path.glob("*.rdb")) == retention.backups(tmp_path, name) == paths
    assert result.path(tmp_path, name).parent == tmp_path
    assert paths[0].name.isprintable()


def test_usual_names_stay():
    assert result.file_name("my-shop_2.live:a") == "my-shop_2.live:a"


@pytest.mark.parametrize(
    ("counts", "kept"),
    [
        ([{0: 100}, {0: 90}, {0: 60}, {0: 50}], [2, 3]),
        ([{0: 90}, {0: 100}, {}, {}, {0: 200}, {0: 200}], [1, 4, 5]),
        ([{0: 100}, {}, {0: 80}, {}, {}], [2, 3, 4]),
        ([{0: 100}, {}, {0: 3}, {}, {}], [0, 2, 3, 4]),
        ([{0: 9, 3: 900}, {3: 900}, {3: 10}, {3: 900}, {3: 10}, {3: 900}], [0, 3, 4, 5]),
    ],
    ids=["slow", "flush", "second flush", "small second flush", "sessions and a cache"],
)
def test_last_backup_before_a_sudden_loss_stays(tmp_path, counts, kept):
    last, lines = BackupResult(), []
    for number, keys in enumerate(counts):
        older = sorted(tmp_path.glob("[0-9]"))
        (path := tmp_path / str(number)).touch()
        last.counts[path.name] = keys
        last = retention.with_losses(last, str(number - 1), path.name)
        lines.clear()
        last = retention.rotate([*older, path], last, 2, lines.append)
    assert [int(path.name) for path in sorted(tmp_path.glob("[0-9]"))] == kept
    assert [int(line.split()[0]) for line in lines] == kept[:-2]
    assert [*map(int, last.counts)] == kept


@pytest.mark.parametrize("content", [b"", b"\xff", b"[]", b'{"size": "large"}'])
def test_damaged_result_is_empty(tmp_path, content):
    (path := tmp_path / "site.result.json").write_bytes(content)
    assert result.read(path) == BackupResult()
