"""The package in a real TYPO3: installed with Composer or in classic mode, then used by people."""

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

import pytest

from redis_ha.provision import typo3
from redis_ha.typo3 import extension
from redis_ha.wait import wait_until
from tests.php.servers import ADDRESS, Server, free_port
from tests.suites.typo3_user import ACTION, FORM, Typo3User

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
SETTINGS = """<?php
$server = ['server' => '{address}:{port}', 'password' => '{password}'];
\\RedisHa\\Typo3Sentinel\\Setup::apply($server);
$GLOBALS['TYPO3_CONF_VARS']['SYS']['trustedHostsPattern'] = '.*';
$GLOBALS['TYPO3_CONF_VARS']['SYS']['locking']['redis'] = ['password' => 'shown-by-core'];
"""
"""The second password is one that TYPO3 would show."""


@dataclass(frozen=True)
class Site:
    """A TYPO3 with its folder of settings, its public folder and its command line."""

    folder: Path
    settings: str
    public: str
    program: tuple[str, ...]

    def run(self, *words: str, status: int = 0) -> str:
        """Run a command of TYPO3 and return its output, with the errors if it has to fail."""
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
        return done.stdout + done.stderr if status else done.stdout

    @contextmanager
    def served(self) -> Iterator[Typo3User]:
        """Serve the site, and return a browser."""
        address = f"{ADDRESS}:{free_port()}"
        words = ("php", "-S", address, "-t", str(self.folder / self.public), HERE / "router.php")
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


def is_up(user: Typo3User) -> bool:
    try:
        return user.request("typo3/")[0] == 200
    except urllib.error.URLError:
        return False


def install(folder: Path, version: str, packages: Path, *, is_classic: bool) -> Site:
    """Install TYPO3 with the extension, and set it up with SQLite."""
    names = (*typo3.REQUIRED_PACKAGES, "typo3/cms-lowlevel", "typo3/cms-reports")
    required = dict.fromkeys((typo3.CORE_PACKAGE, *names), f"{version}.*")
    own = {"composer/class-map-generator": "*"} if is_classic else {PACKAGE: "*"}
    project = json.loads(typo3.project_files(required | own, typo3.repositories()))
    project["repositories"].insert(0, {"type": "artifact", "url": str(packages)})
    project["config"]["allow-plugins"][INSTALLER] = not is_classic
    folder.mkdir()
    (folder / "composer.json").write_text(json.dumps(project))
    typo3.run_composer(folder, "install", "--no-progress", "--no-dev")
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
    (package,) = packages.glob("*.zip")
    target = folder / "typo3conf" / "ext" / extension.KEY
    subprocess.run((sys.executable, "-m", "zipfile", "-e", package, target), check=True)
    site.run("extension:activate", extension.KEY)
    return site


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


def links(page: str) -> dict[str, str]:
    """Return the addresses of the backend modules that a page links to, by their names."""
    found = re.findall(r'"(/typo3/module/[\w/]+)(\?token=\w+)', page)
    return {path.rpartition("/")[2]: path + token for path, token in found}


def text_of(page: str) -> str:
    return " ".join(re.sub(r"<[^>]+>", " ", page).split())


@pytest.mark.needs("TYPO3")
@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    ("version", "is_classic"),
    [("12.4", False), ("13.4", True), ("14.3", False)],
    ids=["12.4", "13.4-classic", "14.3"],
)
def test_an_administrator_sees_redis_and_no_password(
    version: str, is_classic: bool, tmp_path: Path
) -> None:
    extension.build(tmp_path / "packages")
    redis = Server(tmp_path / "redis", "a-password")
    redis.start()
    try:
        site = install(tmp_path / "site", version, tmp_path / "packages", is_classic=is_classic)
        settings = SETTINGS.format(address=ADDRESS, port=redis.port, password=redis.password)
        (site.folder / site.settings / "additional.php").write_text(settings)
        site.run("cache:flush")

        assert f"{ADDRESS}:{redis.port}" in site.run("redis:status")
        with site.served() as user:
            modules = links(log_in(user))
            report = user.load(modules["reports"])
            if status := links(report).get("status"):  # TYPO3 14 shows an overview first
                report = user.load(status)
            report, shown = text_of(report), text_of(user.load(modules["config"]))

        assert f"Master {ADDRESS}:{redis.port}" in report
        assert "Circuit breaker closed" in report
        assert "redis password = ******" in shown
        assert redis.password not in shown
        assert "shown-by-core" not in shown
    finally:
        redis.stop()
