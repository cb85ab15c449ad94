"""A real TYPO3, installed once for each version, and a Redis with a password."""

import shutil
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path

import pytest

from redis_ha.optional.typo3 import provision as typo3_provision
from redis_ha.optional.typo3.versions import VERSIONS
from tests.php.servers import Server

Site = Callable[[str], Path]
PASSWORD = "a-password"


def empty_settings(folder: Path) -> Path:
    """Remove the settings of another test, and return the folder for new ones."""
    for name in ("config", "var"):
        shutil.rmtree(folder / name, ignore_errors=True)
    system = folder / "config" / "system"
    system.mkdir(parents=True)
    return system


@pytest.fixture(scope="session")
def site(tmp_path_factory: pytest.TempPathFactory) -> Site:
    """Return a function that installs a version of TYPO3 without its setup."""

    @cache
    def install(version: str) -> Path:
        folder = tmp_path_factory.mktemp(f"typo3-{version}")
        extensions = [f"b13/{package}" for package in VERSIONS[version].packages]
        core = (typo3_provision.CORE_PACKAGE, *typo3_provision.REQUIRED_PACKAGES)
        required = dict.fromkeys(core, f"{version}.*") | dict.fromkeys(extensions, "*")
        text = typo3_provision.project_files(required, typo3_provision.repositories())
        (folder / "composer.json").write_text(text)
        typo3_provision.run_composer(folder, "install", "--no-progress", "--no-dev")
        return folder

    return install


@pytest.fixture(scope="session")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    server = Server(tmp_path_factory.mktemp("redis"), PASSWORD)
    server.start()
    try:
        yield server
    finally:
        server.stop()


@pytest.fixture
def redis(server: Server) -> Server:
    """Return the Redis without data: TYPO3 cannot create a session that exists."""
    with server.client as client:
        client.flushall()
    return server
