"""The code that sites run, with each function disabled that a hosting provider might disable."""

import json
import os
import re
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from redis_ha.templates import PROJECT
from tests.bare_server import free_port
from tests.extension.redis_set import MASTER, RedisSet, running_set
from tests.extension.web_site import running, wait_for_fpm
from tests.php import fastcgi
from tests.php.servers import ADDRESS, PAGES, PATIENT, PHP, TIMEOUT_S, fpm

HERE = Path(__file__).parent
PRINTED = PROJECT / "tests/golden/typo3/13.4-sentinel.php"
SOURCES = (
    *("autoload.php", "prepend.php", "src/*.php", "src/Session/*.php", "typo3/*.php"),
    *("typo3/Sentinel/src/*.php", "typo3/Classes/**/*.php"),
)
HARMLESS = re.compile(
    r"(array|json|preg|str|base64|random|session|ob|spl)_\w+|is_(?!file|dir|readable|link)\w+"
    r"|str(len|tok|tr|pos|tolower)|(class|function|method)_exists|[lr]?trim|(un)?serialize"
    r"|count|in_array|end|usort|range|explode|implode|substr\w*|sprintf|addcslashes|bin2hex"
    r"|htmlspecialchars|rawurlencode|md5|sha1|hash|gz\w+|min|max|ceil|floor|round|fmod|intdiv"
    r"|(micro|hr)?time|(base|dir)name|defined|filter_var|get_debug_type|get_object_vars"
)
"""Functions that only compute. All others are disabled in turn, so a new one is tested too."""
COMMON = (
    *("getmypid", "gethostname", "php_uname", "error_log", "ini_set", "putenv", "readlink"),
    *("posix_geteuid", "posix_getpid", "posix_kill", "sys_get_temp_dir", "tempnam"),
    *("fastcgi_finish_request", "fpm_get_status", "debug_backtrace", "stream_select", "usleep"),
    *("exec", "shell_exec", "proc_open", "set_time_limit", "chmod", "symlink", "pcntl_fork"),
)
"""Pages are served without all of these."""
POOL = """
[{name}]
user = {user}
listen = {folder}/{name}.sock
pm = ondemand
pm.max_children = 1
env[REDIS_HA_SESSIONS] = {folder}/sessions.json
php_admin_value[disable_functions] = {functions}
php_admin_value[auto_prepend_file] = {php}/prepend.php
php_admin_value[error_log] = {folder}/{name}.log
php_admin_value[sys_temp_dir] = {folder}
; All pools share the opcode cache, whose code expects the functions of the pool that compiled it.
php_admin_flag[opcache.enable] = off
php_admin_flag[display_errors] = off
php_value[output_buffering] = 4096
"""


def called_functions() -> set[str]:
    paths = [path for pattern in SOURCES for path in PHP.glob(pattern)]
    command = ("php", HERE / "called_functions.php", PRINTED, *paths)
    return set(subprocess.check_output(command, text=True).split())


@dataclass(frozen=True)
class Hosting:
    """A php-fpm with one pool for each function, and the pool `common`."""

    folder: Path
    functions: list[str]
    servers: RedisSet

    def outcome(self, pool: str, script: Path, query: str, expected: str) -> str:
        """Return `served`, `named`, or what went wrong instead."""
        (log := self.folder / f"{pool}.log").write_text("")
        response = fastcgi.request(self.folder / f"{pool}.sock", script, query, "")
        if response.status == 200 and expected in response.body:
            return "served"
        message = log.read_text()
        is_named = re.search(rf"(function \S*|remove )\b{pool}\b", message)
        return "named" if is_named else f"{response.status} {response.body} {message}"

    def check(self, script: Path, query: str, expected: str) -> None:
        assert self.outcome("common", script, query, expected) == "served"
        outcomes = {name: self.outcome(name, script, query, expected) for name in self.functions}
        wrong = {
            name: outcome
            for name, outcome in outcomes.items()
            if outcome != "served" and (name in COMMON or outcome != "named")
        }
        assert not wrong, "\n".join(f"{name}: {text}" for name, text in wrong.items())
        assert "named" in outcomes.values(), "the pools have disabled nothing"

    @property
    def sentinels(self) -> list[str]:
        """Return their addresses, after one that refuses connections."""
        return [f"{ADDRESS}:{free_port()}", *self.servers.settings["sentinels"]]


@pytest.fixture(scope="module")
def hosting() -> Iterator[Hosting]:
    functions = sorted(name for name in called_functions() if not HARMLESS.fullmatch(name))
    pools = {name: name for name in functions} | {"common": ",".join(COMMON)}
    with (
        tempfile.TemporaryDirectory(prefix="redis-ha-") as path,
        running_set(Path(path)) as servers,
    ):
        folder, user = Path(path), os.getuid() or "root"
        texts = (
            POOL.format(name=name, functions=disabled, folder=folder, user=user, php=PHP)
            for name, disabled in pools.items()
        )
        settings = folder / "php-fpm.conf"
        settings.write_text(f"[global]\nerror_log = {folder}/fpm.log\n{''.join(texts)}")
        with running(fpm(), "--nodaemonize", "--allow-to-run-as-root", "-y", settings):
            wait_for_fpm(folder / "fpm.log")
            yield Hosting(folder, functions, servers)


def test_the_list_has_the_calls_and_not_the_one_that_crashes_workers() -> None:
    functions = called_functions()
    assert {"getmypid", "stream_socket_client", "ini_get"} <= functions
    assert not {"run", "fpm_get_status"} & functions


@pytest.mark.parametrize("asks_sentinels", [False, True], ids=["address", "Sentinels"])
def test_the_session_handler(hosting: Hosting, asks_sentinels: bool) -> None:
    master = hosting.servers.first
    settings = PATIENT | {"password": master.password, "database": 1}
    if asks_sentinels:
        settings |= {"sentinels": hosting.sentinels, "master": MASTER}
    else:
        settings |= {"address": ADDRESS, "port": master.port}
    (hosting.folder / "sessions.json").write_text(json.dumps(settings))

    hosting.check(PAGES / "counter.php", "do=log_in,delete_old", '"count":1')


@pytest.mark.parametrize("has_password", [True, False], ids=["Redis", "fallback"])
def test_the_extension(hosting: Hosting, tmp_path: Path, has_password: bool) -> None:
    servers = (
        f"'sentinels' => '{','.join(hosting.sentinels)}', "
        f"'connectTimeoutS' => {TIMEOUT_S}, 'readTimeoutS' => {TIMEOUT_S},"
    )
    text = re.sub(r"'sentinels' => .*", servers, PRINTED.read_text())
    text = text.replace("mymaster", MASTER).replace("/etc/redis-ha/typo3", str(tmp_path))
    (tmp_path / "redis.php").write_text(text)
    (tmp_path / "sentinel-password").touch()
    if has_password:
        (tmp_path / "redis-password").write_text(hosting.servers.first.password)

    hosting.check(HERE / "hosted.php", f"folder={tmp_path}", "served")


def test_a_pool_with_redis_keeps_the_note_of_another(hosting: Hosting, tmp_path: Path) -> None:
    def notes_after(pool: str) -> int:
        assert (
            hosting.outcome(pool, HERE / "hosted.php", f"folder={tmp_path}", "served") == "served"
        )
        return len(list(tmp_path.glob("redis-fallback-web-*")))

    master = hosting.servers.first
    server = f"'server' => '{ADDRESS}:{master.port}', 'readTimeoutS' => {TIMEOUT_S},"
    text = re.sub(r"'sentinels' => .*", server, PRINTED.read_text())
    (tmp_path / "redis.php").write_text(text.replace("/etc/redis-ha/typo3", str(tmp_path)))
    (tmp_path / "sentinel-password").touch()
    assert notes_after("getmypid") == 1

    (tmp_path / "redis-password").write_text(master.password)

    assert [notes_after("tempnam"), notes_after("getmypid")] == [1, 0]
