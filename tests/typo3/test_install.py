"""Composer installs the extension and the library from every kind of repository."""

import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from redis_ha.optional.typo3 import extension
from redis_ha.optional.typo3 import provision as typo3_provision
from tests.extension.installation import install
from tests.php.servers import ADDRESS, PHP, TIMEOUT_S, Server

WAYS = (
    "artifact",
    *(
        f"{way} {source}"
        for way in ("linked", "mirrored", "copied")
        for source in ("zip", "source")
    ),
)
LOAD = "require 'vendor/autoload.php'; echo new RedisHa\\Sentinel\\Address('::1', 6379);"
SETTINGS = """<?php
\\RedisHa\\Typo3Sentinel\\Setup::apply(['server' => '{}:{}', 'password' => '{}',
    'connectTimeoutS' => {timeout}, 'readTimeoutS' => {timeout}]);
"""


def repository(way: str, project: Path) -> dict[str, Any]:
    """Put the extension where a project finds it, and return the entry for its composer.json."""
    package = extension.build(project / "artifacts")
    if way == "artifact":
        return {"type": "artifact", "url": "artifacts"}
    source = extension.SOURCE
    if way.endswith("zip"):
        shutil.unpack_archive(package, source := project / "unpacked")
    if way.startswith("copied"):
        shutil.copytree(source, project / "packages" / extension.KEY, symlinks=True)
        return {"type": "path", "url": "packages/*"}
    return {"type": "path", "url": str(source), "options": {"symlink": way.startswith("linked")}}


def load_library(project: Path, package: str, source: dict[str, Any]) -> str:
    """Install a package without TYPO3, and return the output of a class of the library."""
    definition = json.loads(typo3_provision.project_files({package: "@dev"}, ()))
    definition["repositories"] = [source, {"packagist.org": False}]
    definition["replace"] = {typo3_provision.CORE_PACKAGE: "*"}
    (project / "composer.json").write_text(json.dumps(definition))
    typo3_provision.run_composer(project, "install")
    return subprocess.check_output(("php", "-r", LOAD), cwd=project, text=True)


@pytest.mark.parametrize("way", WAYS)
def test_extension_brings_its_library(way: str, tmp_path: Path) -> None:
    assert load_library(tmp_path, extension.PACKAGE, repository(way, tmp_path)) == "[::1]:6379"


def test_library_alone_can_be_mirrored(tmp_path: Path) -> None:
    source = {"type": "path", "url": str(PHP / "sentinel"), "options": {"symlink": False}}
    assert load_library(tmp_path, "redis-ha/sentinel", source) == "[::1]:6379"


@pytest.mark.needs("TYPO3")
@pytest.mark.timeout(900)
def test_typo3_runs_with_the_extension_from_every_repository(tmp_path: Path) -> None:
    extension.build(tmp_path / "packages")
    site = install(tmp_path / "site", "13.4", tmp_path / "packages", is_classic=False)
    path = site.folder / "composer.json"
    definition = json.loads(path.read_text())
    redis = Server(tmp_path / "redis", "a-password")
    settings = SETTINGS.format(ADDRESS, redis.port, redis.password, timeout=TIMEOUT_S)
    (site.folder / site.settings / "additional.php").write_text(settings)
    redis.start()
    try:
        for way in WAYS:
            typo3_provision.run_composer(site.folder, "remove", extension.PACKAGE)
            shutil.rmtree(site.folder / "packages", ignore_errors=True)
            definition["repositories"][0] = repository(way, site.folder)
            definition["require"][extension.PACKAGE] = "@dev"
            path.write_text(json.dumps(definition))
            typo3_provision.run_composer(site.folder, "update", extension.PACKAGE)
            assert f"{ADDRESS}:{redis.port}" in site.run("redis:status"), way
    finally:
        redis.stop()
