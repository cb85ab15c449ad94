"""A project of one's own runs as a harmless copy. Small packages take TYPO3's place."""

import json
import shutil
from collections.abc import Iterator
from typing import Any

import pytest

from redis_ha.nodes.pages import get_text
from tests.contract.conftest import one_node
from tests.contract.inv import Inv
from tests.suites.support import FILES

PARTS = FILES / "project"
SITE = """
[[nodes]]
name = "web1"
host = 21
roles = ["proxy", "web", "typo3"]
[docker]
subnet = "10.248.0.0/16"
[typo3]
project = "website"
database = "dump.sql"
files = "files"
after_import = "anonymous.sql"
"""
ANONYMOUS = "UPDATE pages SET title = 'anonymous' WHERE title = 'secret';\n"

pytestmark = [
    pytest.mark.night,
    pytest.mark.only_on("docker", reason="local nodes have no MariaDB"),
]


@pytest.fixture(scope="module")
def copy(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Inv]:
    """Return `./inv` for an environment with a copy of the project beside its inventory."""
    folder = tmp_path_factory.mktemp("project")
    shutil.copytree(PARTS, folder, dirs_exist_ok=True)
    # A name with an umlaut is not in git, because systems store it in different ways
    (folder / "files").mkdir(exist_ok=True)
    (folder / "files/Bild ä.svg").write_text("picture\n")
    (folder / "anonymous.sql").write_text(ANONYMOUS)
    inv = Inv(folder / "project-suite.toml", request.config.getoption("--provider"))
    inv.inventory.write_text(one_node("127.0.0.0/24") + SITE)
    try:
        up = inv("up")
        assert up.status == 0, up.err
        assert "There is no site" not in up.out, up.err
        assert "utf8mb4_0900_ai_ci" in up.err
        yield inv
    finally:
        if not request.config.getoption("--keep"):
            inv("down", "--purge")


def page(inv: Inv, path: str) -> str:
    url, _login = inv("typo3.open").out.splitlines()
    return get_text(f"{url}{path}") or ""


def state(inv: Inv) -> Any:
    master = inv("status", "--json").record["nodes"][0]["address"]
    return json.loads(page(inv, f"state.php?host={master}"))


def steps(inv: Inv, *words: str) -> set[str]:
    result = inv("provision.typo3", "--json", "-", *words)
    assert result.status == 0, result.err
    return {step["step"] for step in result.record if step["result"] != "ok"}


def test_copy_has_the_data_and_no_outbound_access(copy: Inv) -> None:
    assert state(copy) == {
        "host": None,
        "mail": "mbox",
        "session": r"TYPO3\CMS\Core\Session\Backend\RedisSessionBackend",
        "titles": ["anonymous", "Grüße; 100 %"],
        "reaches": False,
    }
    assert page(copy, "fileadmin/Bild%20%C3%A4.svg") == "picture\n"


def test_only_sync_brings_changes(copy: Inv) -> None:
    folder = copy.inventory.parent
    (folder / "website/public/new.html").write_text("new")
    (folder / "files/Bild ä.svg").write_text("another picture")
    dump = folder / "dump.sql"
    dump.write_text(dump.read_text().replace("Grüße", "Hallo"))
    assert steps(copy) == set()
    sync = copy("typo3.sync")
    assert (sync.status, sync.out) == (0, "the copy has the newest code, database and files\n")
    assert state(copy)["titles"] == ["anonymous", "Hallo; 100 %"]
    assert page(copy, "new.html") == "new"
    assert page(copy, "fileadmin/Bild%20%C3%A4.svg") == "another picture"
    assert copy("typo3.sync").out == "the copy is up to date\n"


def test_inventory_opens_the_way_out(copy: Inv) -> None:
    text = copy.inventory.read_text()
    copy.inventory.write_text(f"{text}outgoing = true\nscheduler = true\n")
    assert {"outgoing", "scheduler"} <= steps(copy)
    assert state(copy)["reaches"]
    copy.inventory.write_text(text)
    assert {"outgoing", "scheduler"} <= steps(copy)
    assert not state(copy)["reaches"]


def test_up_fails_while_the_database_is_not_loaded(copy: Inv) -> None:
    dump = copy.inventory.parent / "dump.sql"
    dump.write_text(dump.read_text().replace("INSERT INTO", "INSERT ONTO"))
    assert copy("typo3.sync").status == 2
    up = copy("up")
    assert up.status == 1
    assert "Redis is up, but other services are not" in up.error
