"""The check reads the scheduler's tasks from MariaDB with the driver that the site's PHP has."""

import getpass
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from redis_ha import tool
from redis_ha.optional.typo3.check import php
from redis_ha.optional.typo3.check.site import Garbage
from redis_ha.wait import wait_until
from tests.php.servers import PHP, TIMEOUT_S

pytestmark = pytest.mark.needs("MariaDB")

BACKEND = "TYPO3\\CMS\\Core\\Cache\\Backend\\RedisBackend"
TASKS = f"""
CREATE DATABASE site;
CREATE DATABASE without_scheduler;
CREATE TABLE site.sys_history AS SELECT 100 AS tstamp UNION SELECT 200;
CREATE TABLE site.tx_scheduler_task AS SELECT 0 AS disable, 0 AS deleted,
    UNIX_TIMESTAMP() - 3600 AS lastexecution_time,
    {f"CachingFrameworkGarbageCollectionTask {BACKEND}"!r} AS serialized_task_object;
"""
SETTINGS = """<?php return [
    'DB' => ['Connections' => ['Default' => ['driver' => 'mysqli', 'host' => 'localhost',
        'unix_socket' => '{socket}', 'dbname' => '{database}', 'user' => 'root']]],
    'SYS' => ['caching' => ['cacheConfigurations' => ['pages' => ['backend' => {backend!r}]]]]];
"""


@pytest.fixture(scope="module")
def socket() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="redis-ha-") as folder:
        path = Path(folder) / "socket"
        common = ("--no-defaults", f"--datadir={folder}/data", f"--user={getpass.getuser()}")
        login = "--auth-root-authentication-method=normal"
        subprocess.run(("mariadb-install-db", *common, login), check=True, capture_output=True)
        server = (str(tool.locate("mariadbd")), *common, f"--socket={path}", "--skip-networking")
        with subprocess.Popen(server, stderr=subprocess.DEVNULL) as process:
            try:
                wait_until(path.exists, what="MariaDB listens", timeout_s=TIMEOUT_S)
                client = ("mariadb", "--no-defaults", f"--socket={path}", "--user=root")
                subprocess.run(client, input=TASKS, text=True, check=True)
                yield path
            finally:
                process.kill()


def php_with(*drivers: str) -> php.Php:
    """Return a PHP that has only some drivers, and no php-redis."""
    names = ("tokenizer", "mysqlnd", "pdo", *drivers)
    return php.Php("php -n" + "".join(f" -d extension={name}" for name in names))


def garbage(folder: Path, socket: Path, database: str, *drivers: str) -> Garbage:
    system = folder / "config" / "system"
    system.mkdir(parents=True)
    text = SETTINGS.format(socket=socket, database=database, backend=BACKEND)
    (system / "settings.php").write_text(text)
    return php.local_php(folder, php_with(*drivers)).garbage


@pytest.mark.parametrize("driver", ["mysqli", "pdo_mysql"])
def test_one_driver_is_enough(driver: str, socket: Path, tmp_path: Path) -> None:
    assert garbage(tmp_path, socket, "site", driver).ago_s == {BACKEND: pytest.approx(3600, 0.5)}
    edits = (*php_with(driver).args, str(PHP / "bin" / "typo3-edits.php"), str(tmp_path), "150")
    assert subprocess.check_output(edits, text=True) == '{"edits":1}\n'


@pytest.mark.parametrize(
    ("database", "drivers", "trouble"),
    [
        ("site", (), "this PHP has no driver"),
        ("without_scheduler", ("mysqli",), "no tasks of the scheduler"),
        ("missing", ("mysqli",), "does not answer"),
    ],
)
def test_unknown_tasks_have_their_cause(
    database: str, drivers: tuple[str, ...], trouble: str, socket: Path, tmp_path: Path
) -> None:
    assert trouble in garbage(tmp_path, socket, database, *drivers).trouble
