"""A Redis master with a replica, and a php-fpm that keeps its sessions there."""

import json
import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from secrets import token_hex
from typing import Any

import redis

from redis_ha import tool
from redis_ha.templates import PROJECT
from redis_ha.wait import wait_until
from tests import bare_server
from tests.php import fastcgi
from tests.php.fastcgi import Response

ADDRESS = bare_server.LOOPBACK
PHP = PROJECT / "php"
PAGES = Path(__file__).with_name("site")
FPM = ("php-fpm", "php-fpm8.4", "php-fpm8.3", "php-fpm8.2", "php-fpm8.1")
NOWHERE = "/nonexistent/sessions-are-in-redis"
TIMEOUT_S = 60
"""The deadline of every wait. Only a test that fails reaches it, also on a busy machine."""
PATIENT = {
    "connect_timeout_s": TIMEOUT_S,
    "read_timeout_s": 4 * TIMEOUT_S,  # shared by the replies of a pipeline
    "confirm_timeout_ms": 1000 * TIMEOUT_S,
    "lock_wait_s": TIMEOUT_S,
    "lock_lifetime_s": 10 * TIMEOUT_S,
}
"""Session settings with which no limit on time ends a request. A lock that stays gives a 503."""
SETTINGS = """\
appendonly yes
repl-diskless-sync-delay 0
# A slow fsync would keep the last writes in memory.
appendfsync no
# A ping is a write.
repl-ping-replica-period 3600
repl-timeout 7200
"""
POOL = """
[global]
error_log = {folder}/php.log
daemonize = no
[site]
user = {user}
listen = {folder}/site.sock
pm = static
pm.max_children = 6
catch_workers_output = yes
env[REDIS_HA_SESSIONS] = {folder}/sessions.json
php_admin_value[auto_prepend_file] = {php}/prepend.php
php_admin_value[error_log] = {folder}/php.log
php_admin_flag[log_errors] = on
php_admin_flag[display_errors] = off
php_admin_value[error_reporting] = -1
php_admin_value[opcache.enable] = {opcache}
php_admin_value[opcache.file_update_protection] = 0
php_value[output_buffering] = 4096
php_value[session.save_path] = {nowhere}
php_value[session.use_strict_mode] = 1
php_value[session.gc_maxlifetime] = 600
"""


@dataclass
class Server:
    """A Redis that can be stopped and started again without losing data."""

    folder: Path
    password: str
    flags: tuple[str, ...] = ()
    port: int = field(default_factory=bare_server.free_port)
    process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        config = f"{SETTINGS}requirepass {self.password}\nmasterauth {self.password}"
        self.process = bare_server.start(self.folder, ADDRESS, self.port, config, flags=self.flags)
        wait_until(self.is_ready, what="Redis answers", timeout_s=TIMEOUT_S, interval_s=0.05)

    def stop(self) -> None:
        if self.process:
            bare_server.stop(self.process)

    def is_ready(self) -> bool:
        try:
            with self.client as client:
                return bool(client.ping())
        except redis.RedisError:
            return False

    @property
    def client(self) -> redis.Redis:
        return redis.Redis(ADDRESS, self.port, 1, self.password, socket_timeout=TIMEOUT_S)

    @contextmanager
    def configured(self, **settings: str) -> Iterator[None]:
        """Change settings for a while."""
        changes = {name.replace("_", "-"): value for name, value in settings.items()}
        with self.client as client:
            originals = {name: client.config_get(name)[name] for name in changes}
            for name, value in changes.items():
                client.config_set(name, value)
            try:
                yield
            finally:
                for name, value in originals.items():
                    client.config_set(name, value)


@dataclass
class Pair:
    """A master with one replica."""

    master: Server
    replica: Server

    def sync(self) -> None:
        """Wait until the replica confirms what the master writes."""
        with self.master.client as client:
            wait_until(
                lambda: client.set("redis-ha:sync", "1") and client.wait(1, 100),
                what="the replica confirms",
                timeout_s=TIMEOUT_S,
                interval_s=0.05,
            )


@dataclass
class Site:
    """A php-fpm that serves the pages in `site/`."""

    folder: Path
    settings: dict[str, Any]
    process: subprocess.Popen[bytes]

    def kill(self) -> None:
        """Kill php-fpm with all its children, as `systemctl kill -s KILL` does."""
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    @property
    def path(self) -> Path:
        """Return the path of the session settings."""
        return self.folder / "sessions.json"

    def configure(self, **changes: object) -> None:
        """Write the session settings with some changes. Each request reads them."""
        self.path.write_text(json.dumps(self.settings | changes))

    def get(self, page: str, cookie: str = "", **query: str) -> Response:
        parameters = "&".join(f"{name}={value}" for name, value in query.items())
        header = f"PHPSESSID={cookie}" if cookie else ""
        return fastcgi.request(self.folder / "site.sock", PAGES / f"{page}.php", parameters, header)

    def log(self) -> str:
        return (self.folder / "php.log").read_text()


def fpm() -> str:
    path = next((path for name in FPM if (path := tool.locate(name))), None)
    assert path, "php-fpm is missing: apt-get install php-fpm php-redis php-apcu"
    return path


@contextmanager
def redis_pair(folder: Path) -> Iterator[Pair]:
    password = f"pass,+%$&{token_hex(8)}"
    master = Server(folder / "master", password)
    replica = Server(folder / "replica", password, ("--replicaof", f"{ADDRESS} {master.port}"))
    pair = Pair(master, replica)
    try:
        master.start()
        replica.start()
        pair.sync()
        yield pair
    finally:
        replica.stop()
        master.stop()


def served(folder: Path, master: Server, more: str = "") -> AbstractContextManager[Site]:
    """Run php-fpm with its sessions in a master, and `more` lines in its pool."""
    login = {"address": ADDRESS, "port": master.port, "password": master.password}
    return running_fpm(folder, {**login, "database": 1, **PATIENT}, more)


@contextmanager
def running_fpm(
    folder: Path,
    settings: dict[str, Any],
    more: str = "",
    *,
    php: Path = PHP,
    has_opcache: bool = False,
) -> Iterator[Site]:
    """Run php-fpm with the pages in `site/`."""
    user = str(os.getuid() or "root")
    text = POOL.format(folder=folder, php=php, nowhere=NOWHERE, user=user, opcache=int(has_opcache))
    (folder / "php-fpm.conf").write_text(f"{text}{more}\n")
    command = (fpm(), "--nodaemonize", "--allow-to-run-as-root", "-y", str(folder / "php-fpm.conf"))
    with subprocess.Popen(command, stderr=subprocess.DEVNULL, start_new_session=True) as process:
        site = Site(folder, settings, process)
        site.configure()
        try:
            wait_until((folder / "site.sock").exists, what="php-fpm listens", timeout_s=TIMEOUT_S)
            yield site
        finally:
            process.terminate()


LOAD_PROGRAMS = Path(__file__).with_name("load")


def run_load_program(program: str, text: str, *arguments: str) -> str:
    result = subprocess.run(
        ["php", str(LOAD_PROGRAMS / f"{program}.php"), *arguments],
        input=text,
        capture_output=True,
        text=True,
        check=True,
    )
    return result.stdout
