"""The sample site with the extension and MariaDB, served by pools of php-fpm that share no APCu."""

import getpass
import json
import os
import re
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path
from secrets import token_hex
from typing import Any
from urllib.parse import urlencode

from redis_ha import tool
from redis_ha.optional.typo3 import extension
from redis_ha.optional.typo3 import provision as typo3_provision
from redis_ha.templates import PROJECT
from redis_ha.wait import wait_until
from tests.bare_server import free_port
from tests.php.servers import ADDRESS, fpm
from tests.suites.support.typo3_user import Typo3User

WEB = Path(__file__).with_name("web")
PASSWORD = "a-Passw0rd!"
STORIES = 10
"""Story 1 has the next uid."""
MADE = re.compile(r'<p id="made">[^<]+')
POOL = """
[global]
error_log = {folder}/php.log
[site]
user = {user}
listen = {folder}/php.sock
pm = {manager}
pm.max_children = {children}
pm.min_spare_servers = 1
pm.max_spare_servers = 2
env[POOL] = {folder.name}
php_admin_value[error_log] = {folder}/php.log
php_admin_value[memory_limit] = 128M
php_admin_value[sys_temp_dir] = {folder}
"""
NGINX = """
daemon off;
master_process off;
pid nginx.pid;
events {{}}
http {{
    access_log off;
    client_body_temp_path .; fastcgi_temp_path .; proxy_temp_path .; scgi_temp_path .;
    uwsgi_temp_path .;
    server {{
        listen {address};
        root {folder.parent}/public;
        location / {{ try_files /none /index.php$is_args$args; }}
        location /typo3/ {{
            # TYPO3 12 has a separate entry point for its backend.
            if (-f $document_root/typo3/index.php) {{ rewrite ^ /typo3/index.php last; }}
            rewrite ^ /index.php last;
        }}
        location ~ \\.php$ {{
            include /etc/nginx/fastcgi.conf;
            fastcgi_param HTTP_HOST $http_host;
            fastcgi_read_timeout 300;
            fastcgi_pass unix:{folder}/php.sock;
        }}
    }}
}}
"""
Call = Mapping[str, Any]
"""The arguments of `Setup::apply()`."""


@contextmanager
def running(*command: object, **options: Any) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen([str(word) for word in command], text=True, **options) as process:
        try:
            yield process
        finally:
            process.terminate()


@dataclass(frozen=True)
class Pool:
    """One web server of the site."""

    folder: Path
    address: str = ""

    def user(self) -> Typo3User:
        return Typo3User(f"http://{self.address}/")

    def member(self) -> Typo3User:
        user = self.user()
        assert user.log_in("visitor", PASSWORD)[0] == "visitor"
        return user

    def story(self, number: int) -> str:
        return self.user().load(f"story-{number}")

    def is_cached(self, number: int) -> bool:
        """Return whether two requests get the same rendering of a story."""
        return made(self.story(number)) == made(self.story(number))

    def timed(self, path: str) -> tuple[int, float]:
        """Return the status of a page and how long it takes."""
        user = self.user()
        start = time.monotonic()
        status, _ = user.request(path)
        return status, time.monotonic() - start

    def act(self, name: str, *arguments: object, timeout_s: float = 45) -> Any:
        """Run a method of `web/Actions.php` as a web request.

        Args:
            timeout_s: by default less than the 50 s for which MariaDB waits for a row.
        """
        query = urlencode({"name": name, "arguments": json.dumps(arguments)})
        with closing(HTTPConnection(self.address, timeout=timeout_s)) as connection:
            connection.request("GET", f"/action.php?{query}")
            response = connection.getresponse()
            assert response.status == 200, (self.folder / "php.log").read_text()
            return json.load(response)

    def edit(self, number: int, padding_bytes: int = 0) -> str:
        """Give a story a new text, and return that."""
        text = token_hex(8)
        self.act("edit", STORIES + number, text, padding_bytes)
        return text

    @contextmanager
    def job(self, name: str) -> Iterator[subprocess.Popen[str]]:
        """Run a method of `web/Actions.php` on the command line, until it pauses."""
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with running("php", "public/action.php", name, **pipes, **self._place()) as job:
            assert job.stdout.readline() == "paused\n"
            yield job

    def typo3(self, *words: str, text: str = "", status: int = 0, php: Sequence[str] = ()) -> str:
        """Run a command of TYPO3 and return its output."""
        command = ("php", *php, "vendor/bin/typo3", *words)
        done = subprocess.run(
            command, input=text, capture_output=True, text=True, check=False, **self._place()
        )
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout

    def _place(self) -> dict[str, Any]:
        passwords = {"TYPO3_SETUP_ADMIN_PASSWORD": PASSWORD, "TYPO3_DB_PASSWORD": PASSWORD}
        variables = passwords | {"POOL": self.folder.name, "COLUMNS": "200"}
        return {"cwd": self.folder.parent, "env": os.environ | variables}


def wait_for_fpm(log: Path) -> None:
    """Wait until php-fpm listens. Its socket exists a moment earlier."""
    wait_until(
        lambda: log.exists() and "ready to handle connections" in log.read_text(),
        what="php-fpm listens",
        timeout_s=60,
    )


def made(page: str) -> str:
    """Return the sentence with the time at which TYPO3 rendered a page."""
    return MADE.findall(page)[0]


@contextmanager
def pool(
    site: Path,
    *calls: Call,
    variables: Mapping[str, Any] | None = None,
    printed: str = "",
    php: Sequence[str] = (),
    manager: str = "static",
    children: int = 5,
) -> Iterator[Pool]:
    """Serve a site.

    Args:
        variables: changes to TYPO3_CONF_VARS after the calls.
        printed: the output of `typo3.settings`.
        php: options of php-fpm.
        manager: its setting `pm`.
        children: its most processes.
    """
    served = Pool(site / f"pool-{token_hex(2)}", f"{ADDRESS}:{free_port()}")
    folder = served.folder
    folder.mkdir()
    settings = {"calls": calls, "variables": variables or {}}
    (folder / "settings.json").write_text(json.dumps(settings))
    text = POOL.format(folder=folder, user=getpass.getuser(), manager=manager, children=children)
    (folder / "php-fpm.conf").write_text(text)
    (folder / "nginx.conf").write_text(NGINX.format(folder=folder, address=served.address))
    (folder / "redis.php").write_text(printed)
    options = ("--nodaemonize", "--allow-to-run-as-root", *php)
    with (
        running(fpm(), *options, "-y", folder / "php-fpm.conf"),
        running(tool.locate("nginx"), "-p", folder, "-e", "nginx.log", "-c", "nginx.conf"),
    ):
        wait_for_fpm(folder / "php.log")
        wait_until((folder / "nginx.pid").exists, what="nginx listens", timeout_s=60)
        yield served


@contextmanager
def mariadb(folder: Path) -> Iterator[int]:
    """Run a server with the database and the user `site`, and return its port."""
    port, start = free_port(), folder.with_suffix(".sql")
    start.write_text(
        "CREATE DATABASE site CHARACTER SET utf8mb4;\n"
        f"GRANT ALL ON site.* TO site@'{ADDRESS}' IDENTIFIED BY '{PASSWORD}';\n"
    )
    common = ("--no-defaults", f"--datadir={folder}", f"--user={getpass.getuser()}")
    install = (tool.locate("mariadb-install-db"), *common, "--skip-test-db")
    subprocess.run(install, check=True, capture_output=True)
    log = folder / "log.err"
    log.touch()
    with running(
        *(tool.locate("mariadbd"), *common, f"--port={port}", f"--bind-address={ADDRESS}"),
        *("--socket=socket", f"--init-file={start}", f"--log-error={log}", "--skip-name-resolve"),
        "--innodb-flush-log-at-trx-commit=0",
    ):
        wait_until(lambda: "ready for conn" in log.read_text(), what="MariaDB runs", timeout_s=120)
        yield port


def install(site: Path, version: str) -> None:
    packages = extension.build(site / "packages").parent
    names = (typo3_provision.CORE_PACKAGE, *typo3_provision.REQUIRED_PACKAGES)
    own = dict.fromkeys((extension.PACKAGE, typo3_provision.SITE_PACKAGE), "*")
    required = dict.fromkeys(names, f"{version}.*") | own
    project = json.loads(typo3_provision.project_files(required, typo3_provision.repositories()))
    project["repositories"][:0] = [
        {"type": "artifact", "url": str(packages)},
        {"type": "path", "url": str(PROJECT / "php" / "site"), "options": {"symlink": False}},
    ]
    (site / "composer.json").write_text(json.dumps(project))
    typo3_provision.run_composer(site, "install", "--no-progress", "--no-dev")


@contextmanager
def installed(folder: Path, version: str) -> Iterator[Path]:
    """Install the site with its content, and return its folder."""
    site = folder / "site"
    install(site, version)
    console = Pool(site / "setup")
    with mariadb(folder / "database") as port:
        console.typo3(
            *("setup", "--no-interaction", "--server-type=other", "--driver=mysqli"),
            *(f"--host={ADDRESS}", f"--port={port}", "--dbname=site", "--username=site"),
            *("--project-name=Test", "--admin-username=admin"),
        )
        accounts = dict.fromkeys(("admin", "editor", "visitor"), PASSWORD)
        console.typo3("site:content", text=json.dumps(accounts))
        (site / "config/sites/main").mkdir(parents=True)
        shutil.copy(PROJECT / "files/typo3/config.yaml", site / "config/sites/main")
        console.typo3("cache:flush")
        shutil.copytree(WEB, site / "public", dirs_exist_ok=True)
        (site / "public/additional.php").replace(site / "config/system/additional.php")
        yield site


def copy_of(site: Path, folder: Path) -> Path:
    """Copy a site with its encryption key. Its SQL database gets the name of the folder."""
    socket, name = f"--socket={site.parent}/database/socket", folder.name
    dump = subprocess.check_output(("mariadb-dump", "--no-defaults", socket, "site"))
    create = f"CREATE OR REPLACE DATABASE {name}; GRANT ALL ON {name}.* TO site@'{ADDRESS}';"
    script = f"{create} USE {name};\n".encode() + dump
    subprocess.run(("mariadb", "--no-defaults", socket), input=script, check=True)
    shutil.copytree(site, folder, symlinks=True, ignore=shutil.ignore_patterns("pool-*", "var"))
    path = folder / "config/system/settings.php"
    path.write_text(path.read_text().replace("'dbname' => 'site'", f"'dbname' => '{name}'"))
    return folder


def at(web: Pool, user: Typo3User) -> Typo3User:
    """Let a browser send its cookies to another web server."""
    user.base = f"http://{web.address}/"
    return user
