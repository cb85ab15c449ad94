"""The examples of both PHP READMEs, with a set that `up` has created."""

import json
import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from zipfile import ZipFile

import pytest

from redis_ha import __version__
from redis_ha.optional.typo3 import extension
from redis_ha.optional.typo3.check import php
from redis_ha.optional.typo3.check.site_rules import check_typo3
from redis_ha.optional.typo3.provision import Repository, project_files, run_composer
from redis_ha.templates import PROJECT
from tests.contract.conftest import SUBNET
from tests.contract.inv import Inv
from tests.extension.installation import install
from tests.php.servers import PHP, TIMEOUT_S

NETWORK = f"127.31.{SUBNET}"
NODE = '[[nodes]]\nname = "redis{0}"\nhost = {0}\nroles = ["redis"]\nsentinels = [26379]\n'
PATIENT = """
[redis]
min_replicas_max_lag = 20
[sentinel]
down_after_ms = 30000
failover_timeout_ms = 120000
"""
"""A busy machine causes no failover, and no refused write."""
EXAMPLE = re.compile(r"```php\n(.*?)```", re.DOTALL)


@pytest.fixture(scope="module")
def own_set(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    """Yield the variables of `connect env`."""
    inv = Inv(tmp_path_factory.mktemp("inventory") / f"readmes-{os.getpid()}.toml")
    nodes = "".join(NODE.format(number) for number in (11, 12, 13))
    inv.inventory.write_text(f'[local]\nnetwork = "{NETWORK}.0/24"\n{PATIENT}{nodes}')
    try:
        up = inv("up")
        assert up.status == 0, up.err
        lines = shlex.split(inv("connect", "env", "--no-cache").out, comments=True)
        yield dict(line.split("=", 1) for line in lines)
    finally:
        inv("down", "--purge")


def example(readme: Path) -> str:
    """Return the first example of a README, with the addresses of the set and time to answer."""
    code = EXAMPLE.findall(readme.read_text())[0].replace("10.0.0.", f"{NETWORK}.1")
    for line, setting in {"master: ": "{}: {}, ", "'master' => ": "'{}' => {}, "}.items():
        timeouts = (setting.format(name, TIMEOUT_S) for name in ("connectTimeoutS", "readTimeoutS"))
        code = code.replace(line, "".join(timeouts) + line)
    return code


def test_example_of_the_library_writes_and_reads(own_set: dict[str, str]) -> None:
    code = f"require '{PHP}/autoload.php'; {example(PHP / 'sentinel/README.md')} echo $value;"
    variables = os.environ | own_set
    assert subprocess.check_output(("php", "-r", code), env=variables, text=True) == "value"


@pytest.mark.needs("TYPO3")
@pytest.mark.parametrize("is_classic", [False, True], ids=["Composer", "classic"])
def test_example_of_the_extension_passes_both_checks(
    own_set: dict[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_classic: bool
) -> None:
    extension.build(tmp_path / "packages")
    site = install(tmp_path / "site", "13.4", tmp_path / "packages", is_classic=is_classic)
    code = example(extension.SOURCE / "README.md")
    (site.folder / site.settings / "additional.php").write_text(f"<?php {code}")

    def wrong(**changes: str) -> list[str]:
        report = php.local_php(site.folder, php.Php(variables=own_set | changes))
        return [finding.kind for finding in check_typo3(report) if finding.is_wrong]

    assert wrong() == []
    assert set(wrong(REDIS_SENTINEL_PASSWORD="an-old-one")) == {"sentinels"}
    for name, value in own_set.items():
        monkeypatch.setenv(name, value)
    if is_classic:  # as after a deployment that leaves generated files out
        shutil.rmtree(site.folder / "typo3conf/autoload")
        site.run("dumpautoload")
    site.run("cache:flush")
    assert site.run("redis:status").count(f"names {NETWORK}.1") == 3


@pytest.mark.parametrize("page", ["docs/typo3.md", "php/typo3/README.md"])
def test_composer_update_takes_a_later_release(page: str, tmp_path: Path) -> None:
    def release(version: str) -> None:
        with ZipFile(artifacts / f"{version}.zip", "w") as package:
            content = {"name": extension.PACKAGE, "version": version}
            package.writestr("composer.json", json.dumps(content))

    (artifacts := tmp_path / "artifacts").mkdir()
    project = project_files({"php": "*"}, (Repository("artifact", str(artifacts)),))
    (tmp_path / "composer.json").write_text(project)
    (command,) = re.findall(r"\$ composer (require .?redis-ha.*)", (PROJECT / page).read_text())
    release(__version__)
    run_composer(tmp_path, *shlex.split(command))

    release("99.0.0")
    run_composer(tmp_path, "update")

    (locked,) = json.loads((tmp_path / "composer.lock").read_text())["packages"]
    assert locked["version"] == "99.0.0"
