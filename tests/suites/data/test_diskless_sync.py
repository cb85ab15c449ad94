"""The snapshot of a server without its data folder, on the oldest and the newest servers."""

import shutil
from types import SimpleNamespace

import pytest

from redis_ha.provision import diskless_sync
from tests import servers
from tests.suites.support import move
from tests.suites.support.move import PASSWORD, SourceServer, running

HOST = f"{move.network(186)}.98"
SERVER = {"address": HOST, "port": move.PORT, "login": ["default", PASSWORD], "ca": ""}


@pytest.mark.parametrize("server", servers.SERVERS, ids=lambda server: str(server.version))
def test_snapshot_has_all_data(tmp_path, server):
    has_field_expiry = server is not servers.SERVERS[0]
    (saved := tmp_path / "saved").mkdir()
    with running(SourceServer(tmp_path / "lost", HOST, (), PASSWORD, server)) as source:
        source("HSET", "cart", "books", "x" * 3_000_000)
        if has_field_expiry:
            source("HEXPIRE", "cart", 600, "FIELDS", 1, "books")
        shutil.rmtree(source.folder)
        diskless_sync.save(saved / "dump.rdb", SERVER)
    assert (saved / "dump.rdb").stat().st_mode & 0o777 == 0o600
    with running(SourceServer(saved, HOST, server=server)) as loaded:
        assert loaded("HSTRLEN", "cart", "books") == 3_000_000
        assert not has_field_expiry or loaded("HTTL", "cart", "FIELDS", 1, "books")[0] > 0


def test_failure_names_its_cause_and_leaves_no_file(tmp_path, monkeypatch):
    with running(SourceServer(tmp_path / "lost", HOST, password=PASSWORD)):
        with pytest.raises(diskless_sync.Failure, match="WRONGPASS"):
            diskless_sync.save(tmp_path / "dump.rdb", SERVER | {"login": ["default", "other"]})
        monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=10))
        with pytest.raises(diskless_sync.Failure, match="half of the free space"):
            diskless_sync.save(tmp_path / "dump.rdb", SERVER)
    assert [path.name for path in tmp_path.iterdir()] == ["lost"]
