"""One line installs the programs that the optional services lack."""

import pytest

from redis_ha import inventory, npm
from redis_ha.cli import installation
from redis_ha.cli.suggestions import register, selecting
from tests.unit.builders import folders, program

INSTALL = "apt-get install --no-install-recommends"


@pytest.fixture(autouse=True)
def _bare_machine(tmp_path, monkeypatch):
    monkeypatch.setattr("redis_ha.tool.SYSTEM_FOLDERS", ())
    monkeypatch.setattr(npm, "CACHE", tmp_path / "cache")
    monkeypatch.setenv("PATH", str(tmp_path))


def test_advice_for_one_service_covers_all(tmp_path):
    sentence, line, up = installation.advice(folders(tmp_path), ["console"])
    assert "for the console and the site." in sentence
    assert line.endswith(f"{INSTALL} nginx-light nodejs npm php-apcu php-fpm php-redis")
    assert up == "./inv up"


@pytest.mark.parametrize(
    ("uid", "programs", "how", "sudo"),
    [(0, ["sudo"], "run:", ""), (1000, ["sudo"], "run:", "sudo "), (1000, [], "as root:", "")],
)
def test_advice_fits_what_the_machine_has(uid, programs, how, sudo, tmp_path, monkeypatch):
    for name in ("nginx", "php-fpm", "node", *programs):
        program(tmp_path, name, "")
    environment = folders(tmp_path)
    monkeypatch.setattr("os.geteuid", lambda: uid)
    sentence, line, _ = installation.advice(environment, ["console"])
    assert sentence.endswith(how)
    assert line == f"{sudo}apt-get update && {sudo}{INSTALL} npm"
    assert installation.advice(environment, ["site"]) == []


def test_advice_for_the_sample_site_keeps_its_inventory(tmp_path):
    register(["up"])
    with selecting({"--inventory": "site"}):
        _, line, up = installation.advice(folders(tmp_path, inventory.load("site")), ["site"])
    assert {"composer", "php-fpm", "php-sqlite3"} < {*line.split()}
    assert up == "./inv up --inventory site"
