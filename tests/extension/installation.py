"""A real TYPO3 with the extension and SQLite, installed with Composer or in classic mode."""

import html
import json
import os
import re
import shutil
import subprocess
import sys
import urllib.error
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from redis_ha.optional.typo3 import extension
from redis_ha.optional.typo3 import provision as typo3_provision
from redis_ha.wait import wait_until
from tests.bare_server import free_port
from tests.php.servers import ADDRESS
from tests.suites.support.typo3_user import ACTION, FORM, Typo3User

HERE = Path(__file__).parent
PASSWORD = "a-Passw0rd!"
PACKAGE = "redis-ha/typo3-redis-sentinel"
INSTALLER = "typo3/cms-composer-installers"
"""The Composer plugin that makes TYPO3 use Composer's folders. In classic mode it is off."""
INDEX = """<?php
$loader = require __DIR__ . '/vendor/autoload.php';
TYPO3\\CMS\\Core\\Core\\SystemEnvironmentBuilder::run();
TYPO3\\CMS\\Core\\Core\\Bootstrap::init($loader)->get(TYPO3\\CMS\\{}\\Http\\Application::class)->run();
"""


@dataclass(frozen=True)
class Site:
    """A TYPO3 with its folder of settings, its public folder and its command line."""

    folder: Path
    settings: str
    public: str
    program: tuple[str, ...]

    def run(self, *words: str, status: int = 0) -> str:
        """Run a command of TYPO3 and return its output with the errors."""
        variables = {"TYPO3_SETUP_ADMIN_PASSWORD": PASSWORD, "TYPO3_DB_PASSWORD": ""}
        done = subprocess.run(
            ("php", *self.program, *words),
            cwd=self.folder,
            env=os.environ | variables,
            check=False,
            capture_output=True,
            text=True,
        )
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr

    def accept_any_address(self) -> None:
        for path in self.folder.glob("*/sites/main/config.yaml"):
            path.write_text(path.read_text().replace("http://localhost/", "/"))
        self.run("cache:flush", "--group", "system")

    @contextmanager
    def served(self, *php_options: str) -> Iterator[Typo3User]:
        """Serve the site under any address, and return a browser."""
        self.accept_any_address()
        address = f"{ADDRESS}:{free_port()}"
        root = self.folder / self.public
        words = ("php", *php_options, "-S", address, "-t", root, HERE / "router.php")
        with subprocess.Popen(words, stderr=subprocess.DEVNULL) as server:
            try:
                user = Administrator(address)
                wait_until(lambda: is_up(user), what="TYPO3 answers", timeout_s=60)
                yield user
            finally:
                server.terminate()


class Administrator(Typo3User):
    """A browser in TYPO3's backend, which demands to be called from its own pages."""

    def __init__(self, address: str) -> None:
        super().__init__(f"http://{address}/")
        self._opener.addheaders = [("Referer", f"{self.base}typo3/")]


def log_in(user: Typo3User) -> str:
    """Log in to the backend, and return its start page."""
    form = next(text for text in FORM.findall(user.load("typo3/login")) if "userident" in text)
    fields = {"username": "admin", "userident": PASSWORD}
    for field in re.findall(r"<input[^>]*>", form):
        words = dict(re.findall(r'(\w+)="([^"]*)"', field))
        fields.setdefault(words.get("name", ""), html.unescape(words.get("value", "")))
    action = ACTION.search(form)
    assert action
    return user.request(html.unescape(action[1]), fields)[1]


def is_up(user: Typo3User) -> bool:
    try:
        return user.request("typo3/")[0] == 200
    except urllib.error.URLError:
        return False


def install(folder: Path, version: str, packages: Path | None, *, is_classic: bool) -> Site:
    """Install TYPO3, with the extension if a folder has its package, and set it up with SQLite."""
    names = (*typo3_provision.REQUIRED_PACKAGES, "typo3/cms-lowlevel", "typo3/cms-reports")
    required = dict.fromkeys((typo3_provision.CORE_PACKAGE, *names), f"{version}.*")
    own = {"composer/class-map-generator": "*"} if is_classic else {PACKAGE: "*"}
    sources = typo3_provision.repositories()
    if packages:
        required, sources = (
            required | own,
            (typo3_provision.Repository("artifact", str(packages)), *sources),
        )
    project = json.loads(typo3_provision.project_files(required, sources))
    project["config"]["allow-plugins"][INSTALLER] = not is_classic
    folder.mkdir()
    (folder / "composer.json").write_text(json.dumps(project))
    typo3_provision.run_composer(folder, "install", "--no-progress", "--no-dev")
    setup = (
        *("setup", "--no-interaction", "--server-type=other", "--driver=sqlite"),
        *("--project-name=Test", "--admin-username=admin", "--create-site=http://localhost/"),
    )
    if not is_classic:
        site = Site(folder, "config/system", "public", ("vendor/bin/typo3",))
        site.run(*setup)
        return site
    for package in (folder / "vendor" / "typo3").glob("cms-*/composer.json"):
        names = json.loads(package.read_text()).get("extra", {})
        if key := names.get("typo3/cms", {}).get("extension-key"):
            link = folder / "typo3" / "sysext" / key
            link.parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(package.parent)
    shutil.copy(HERE / "cli.php", folder)
    (folder / "index.php").write_text(INDEX.format("Frontend" if version == "12.4" else "Core"))
    site = Site(folder, "typo3conf/system", ".", (str(folder / "cli.php"),))
    site.run(*setup)
    remove_virtual_package(folder)
    (package,) = packages.glob("*.zip")
    target = folder / "typo3conf" / "ext" / extension.KEY
    subprocess.run((sys.executable, "-m", "zipfile", "-e", package, target), check=True)
    site.run("extension:activate", extension.KEY)
    remove_virtual_package(folder)
    return site


def remove_virtual_package(folder: Path) -> None:
    """In classic mode, TYPO3 14.3.0 saves this entry with its packages, and then fails to start."""
    states = folder / "typo3conf" / "PackageStates.php"
    states.write_text(re.sub(r"'typo3/app' => \[[^]]*\],", "", states.read_text()))
