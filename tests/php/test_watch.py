"""The watcher, which flushes TYPO3's page caches after a change of master."""

import json
import os
import shutil
import sqlite3
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import redis

from redis_ha.optional.typo3 import settings as typo3_settings
from redis_ha.optional.typo3.role import PASSWORD_FILE
from redis_ha.optional.typo3.versions import VERSIONS
from redis_ha.wait import wait_until
from tests.php.servers import ADDRESS, PHP, TIMEOUT_S, Pair, Server, redis_pair
from tests.unit import builders

PROGRAMS = Path(__file__).with_name("watch")
A, B, C = "a" * 40, "b" * 40, "c" * 40
NONE = "0" * 40
PAGES = 5


def info(role: str, id_: str, offset: int, previous: str = NONE, end: int = -1) -> str:
    """Return a reply to `INFO replication`."""
    fields = {
        "role": role,
        "master_replid": id_,
        "master_replid2": previous,
        "master_repl_offset": offset,
        "second_repl_offset": end,
    }
    lines = "\r\n".join(f"{name}:{value}" for name, value in fields.items())
    return f"# Replication\r\n{lines}\r\n"


NEW = info("master", B, 2000, A, 1001)
"""The new master, which has everything of A before offset 1001."""
CASES: dict[str, tuple[str, str | None, tuple[bool, bool]]] = {
    "partial resync from its end": (NEW, info("slave", B, 2000, A, 1001), (True, True)),
    "partial resync from an earlier offset": (NEW, info("slave", B, 2000, A, 900), (True, True)),
    "full resync": (NEW, info("slave", B, 2000), (True, False)),
    "replica with more of A": (NEW, info("slave", B, 9, A, 1002), (True, False)),
    "still master, with more writes": (NEW, info("master", A, 1001), (True, False)),
    "still master, without more writes": (NEW, info("master", A, 1000), (False, False)),
    "no answer": (NEW, None, (False, False)),
    "replica of another server": (NEW, info("slave", C, 3000, A, 900), (False, False)),
    "another master in between": (
        info("master", C, 3000, B, 2500),
        info("slave", C, 3000, B, 2500),
        (True, False),
    ),
    "new master without data": (info("master", B, 10), info("slave", B, 10), (True, False)),
}


@pytest.fixture(scope="module")
def results() -> dict[str, list[Any]]:
    """Return for each case: is it final, are lost writes excluded, the reason."""
    cases = [[A, new, old] for new, old, _ in CASES.values()]
    result = subprocess.run(
        ["php", str(PROGRAMS / "compare.php")],
        input=json.dumps(cases),
        capture_output=True,
        text=True,
        check=True,
    )
    return dict(zip(CASES, json.loads(result.stdout), strict=True))


@pytest.mark.parametrize("name", CASES)
def test_lost_writes_are_excluded_only_with_proof(results: dict[str, list[Any]], name: str) -> None:
    is_final, is_excluded, reason = results[name]
    assert (is_final, is_excluded) == CASES[name][2], reason


@dataclass
class Site:
    """A folder that replaces a site, with the settings of its watcher."""

    folder: Path

    def set_master(self, server: Server) -> None:
        """Write the settings with this server as master."""
        redis = {"address": ADDRESS, "port": server.port, "password": server.password}
        self._write("sessions.json", redis | {"database": 1})
        self._write("page.json", {"status": "", "web": "web1", "nodes": {}})

    def set_flushed(self, server: Server | None) -> None:
        """Select the server that `typo3` flushes; None for none."""
        database = None if server is None else PAGES
        port, password = (server.port, server.password) if server else (0, "")
        self._write("redis.json", {"database": database, "port": port, "password": password})

    def edit(self, ago_s: float) -> None:
        with closing(sqlite3.connect(self.folder / "site.sqlite")) as database, database:
            row = (int(time.time() - ago_s),)
            database.execute("INSERT INTO sys_history (tstamp) VALUES (?)", row)
        database.close()

    @property
    def commands(self) -> list[str]:
        """Return the arguments of each run of `typo3`."""
        path = self.folder / "called"
        return path.read_text().splitlines() if path.exists() else []

    @property
    def log(self) -> str:
        return (self.folder / "watch.log").read_text()

    def _write(self, name: str, content: object) -> None:
        """Replace a file in one step, as `provision` does."""
        new = self.folder / f"{name}.new"
        new.write_text(json.dumps(content))
        new.replace(self.folder / name)


@pytest.fixture
def site(tmp_path: Path) -> Site:
    system = tmp_path / "config" / "system"
    system.mkdir(parents=True)
    path = tmp_path / "site.sqlite"
    connection = f"['driver' => 'pdo_sqlite', 'path' => '{path}']"
    (system / "settings.php").write_text(
        f"<?php\nreturn ['DB' => ['Connections' => ['Default' => {connection}]]];\n"
    )
    with closing(sqlite3.connect(path)) as database, database:
        database.execute("CREATE TABLE sys_history (tstamp INTEGER)")
    database.close()
    (tmp_path / "vendor" / "bin").mkdir(parents=True)
    shutil.copy(PROGRAMS / "typo3", tmp_path / "vendor" / "bin" / "typo3")
    settings = {"site": str(tmp_path), "php": "php", "database": PAGES}
    settings["mark"] = str(tmp_path / "master.json")
    (tmp_path / "watch.json").write_text(json.dumps(settings))
    return Site(tmp_path)


@pytest.fixture
def two(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    """Return a master and a replica, whose roles the test changes."""
    with redis_pair(tmp_path_factory.mktemp("two")) as pair:
        yield pair


@contextmanager
def watching(site: Site) -> Iterator[None]:
    """Run the watcher. It remembers the master of the last run."""
    command = ("php", str(PHP / "bin" / "typo3-watch.php"), str(site.folder / "watch.json"))
    env = {"REDIS_HA_SESSIONS": str(site.folder / "sessions.json"), "PATH": "/usr/bin:/bin"}
    with (
        (site.folder / "watch.log").open("w") as log,
        subprocess.Popen(command, stdout=log, stderr=log, env=env) as process,
    ):
        try:
            yield
        finally:
            process.terminate()


def wait_log(site: Site, text: str) -> None:
    wait_until(lambda: text in site.log, what=f"the log has `{text}`", timeout_s=TIMEOUT_S)


def wait_saved(site: Site, master: Server) -> None:
    """Wait until the watcher has stored its master, which it does after the line in its log."""
    path = site.folder / "master.json"
    wait_until(
        lambda: path.exists() and f"{ADDRESS}:{master.port}" in path.read_text(),
        what="the watcher stores the master",
        timeout_s=TIMEOUT_S,
    )


def assert_flushed_once(site: Site) -> None:
    """Assert one flush, besides those that the watcher repeats after a late reply of Redis."""
    assert set(site.commands) == {"cache:flush --group pages"}
    assert len(site.commands) <= 1 + site.log.count("flush failed")


def promote(two: Pair) -> None:
    """Make the replica a master, as a failover does."""
    with two.replica.client as client:
        client.execute_command("REPLICAOF", "NO", "ONE")


def demote(two: Pair) -> None:
    """Make the old master a replica of the new one, and wait until it is in sync."""
    with two.master.client as client, two.replica.client as new:
        client.execute_command("REPLICAOF", ADDRESS, str(two.replica.port))
        wait_until(
            lambda: (
                client.info("replication")["master_link_status"] == "up"
                and client.info("replication")["master_replid"]
                == new.info("replication")["master_replid"]
            ),
            what="the old master is in sync",
            timeout_s=TIMEOUT_S,
        )


def start_first(site: Site, two: Pair) -> None:
    """Run the watcher once before the change of master."""
    site.set_master(two.master)
    with watching(site):
        wait_log(site, "is master at the first start")
        wait_saved(site, two.master)
    site.set_master(two.replica)
    site.set_flushed(two.replica)


def test_change_without_lost_writes_keeps_the_caches(site: Site, two: Pair) -> None:
    start_first(site, two)
    site.edit(ago_s=3600)
    promote(two)
    demote(two)
    with watching(site):
        wait_log(site, "no writes were lost")
        wait_saved(site, two.replica)
    assert site.commands == []
    with watching(site):  # the change is handled
        time.sleep(1)
    assert site.log == ""


def test_recent_edit_flushes_the_caches(site: Site, two: Pair) -> None:
    start_first(site, two)
    site.edit(ago_s=1)
    promote(two)
    demote(two)
    with watching(site):
        wait_log(site, "page caches flushed")
    assert "1 recent edits" in site.log
    assert_flushed_once(site)


def test_lost_writes_flush_the_caches(site: Site, two: Pair) -> None:
    start_first(site, two)
    promote(two)
    with two.master.client as client:
        client.set("late", "1")
    with watching(site):
        wait_log(site, "page caches flushed")
    assert "bytes that the new one lacks" in site.log
    assert_flushed_once(site)


def test_stopped_master_flushes_the_caches(site: Site, two: Pair) -> None:
    start_first(site, two)
    two.master.stop()
    promote(two)
    with watching(site):
        wait_log(site, "page caches flushed")
    assert "the old master does not answer" in site.log
    assert_flushed_once(site)


def test_failed_flush_is_repeated(site: Site, two: Pair) -> None:
    start_first(site, two)
    site.set_flushed(None)
    two.master.stop()
    promote(two)
    with watching(site):
        for text in ("retry in 0.5 s", "retry in 1 s", "TYPO3 did not flush. Its output: done"):
            wait_log(site, text)
        site.set_flushed(two.replica)
        wait_log(site, "page caches flushed")
    assert len(site.commands) > 1


@pytest.mark.parametrize("edited_ago_s", [1, 3600])
def test_refused_writes_flush_the_caches_after_a_recent_edit(
    site: Site, two: Pair, edited_ago_s: int
) -> None:
    """The master stays the same, as after a `SENTINEL FAILOVER` that the guards revert."""
    site.set_master(two.master)
    site.set_flushed(two.master)
    site.edit(ago_s=edited_ago_s)
    with watching(site), two.master.client as client:
        wait_saved(site, two.master)
        time.sleep(1)
        assert site.commands == []
        client.config_set("min-replicas-to-write", 2)
        with pytest.raises(redis.ResponseError, match="NOREPLICAS"):
            client.delete("page")
        client.config_set("min-replicas-to-write", 0)
        if edited_ago_s == 1:
            wait_log(site, "has refused writes: 1 recent edits")
        time.sleep(3)
    if edited_ago_s == 1:
        assert_flushed_once(site)
    else:
        assert site.commands == []


def test_a_running_watcher_takes_a_new_password(site: Site, two: Pair) -> None:
    site.set_master(two.master)
    with watching(site), two.master.client as client:
        wait_saved(site, two.master)
        two.master.password = "a-new-password"
        client.execute_command("ACL", "SETUSER", "default", "resetpass", f">{two.master.password}")
        client.client_kill_filter(_type="normal", skipme=True)
        site.set_master(two.master)
        wait_until(
            lambda: "client|info" in {entry["cmd"] for entry in client.client_list()},
            what="the watcher logs in with the new password",
            timeout_s=TIMEOUT_S,
        )


def test_missing_settings_are_an_error(site: Site) -> None:
    command = ("php", str(PHP / "bin" / "typo3-watch.php"), str(site.folder / "none.json"))
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 1
    assert result.stderr.splitlines() == [
        f"the settings of the watcher cannot be read: {site.folder}/none.json"
    ]


def test_printed_script_installs_the_watcher(site: Site, two: Pair, tmp_path: Path) -> None:
    server = typo3_settings.external_address(ADDRESS, two.master.port)
    request = typo3_settings.SettingsRequest(VERSIONS["13.4"], "proxy", server=server)
    text = typo3_settings.watch_script(builders.folders(tmp_path / "nodes"), request)
    (tmp_path / "password").write_text(two.master.password)
    (tmp_path / "install.sh").write_text(text.replace(PASSWORD_FILE, str(tmp_path / "password")))
    root = tmp_path / "root"
    command = ("bash", tmp_path / "install.sh", site.folder, "anybody", root)
    subprocess.run(command, check=True, capture_output=True)
    second = ("env", "INSTANCE=blog", *command[:3], "blogger", root)
    subprocess.run(second, check=True, capture_output=True)
    for suffix, account in {"": "anybody", "-blog": "blogger"}.items():
        unit = (root / f"etc/systemd/system/redis-site-watch{suffix}.service").read_text()
        path = f"etc/redis-ha/typo3/watch{suffix}/watch.json"
        assert {f"User={account}", f"/{path}"} <= set(unit.split())
        assert f"/redis-site{suffix}/" in json.loads((root / path).read_text())["mark"]
    settings = root / "etc/redis-ha/typo3/watch"
    program = root / "usr/local/share/redis-ha/watch/bin/typo3-watch.php"
    with (tmp_path / "installed.log").open("w+") as log:
        environment = os.environ | {"REDIS_HA_SESSIONS": str(settings / "sessions.json")}
        watcher = ("php", program, settings / "watch.json")
        with subprocess.Popen(watcher, env=environment, stdout=log) as process:
            try:
                wait_until(
                    lambda: "is master" in (tmp_path / "installed.log").read_text(),
                    what="the watcher finds the master",
                    timeout_s=TIMEOUT_S,
                )
            finally:
                process.kill()
