"""The installed package works in an empty folder like `./inv` in a checkout."""

import os
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from zipfile import ZipFile

import pytest

from redis_ha import __version__, source_version
from redis_ha.optional.typo3 import extension
from redis_ha.places import PROJECT
from tests.contract.conftest import one_node
from tests.contract.inv import Result
from tests.package.conftest import Installation

Command = Callable[..., Result]
PACKAGED_FOLDERS = ("clients", "docker", "files", "inventories", "php", "provision", "vagrant")
NETWORK = f"127.9.{os.getpid() % 250}.0/24"
"""Tests of several checkouts may run at the same time."""
LOCAL = ("--provider", "local")


@pytest.fixture
def inventory(redis_ha: Command, tmp_path: Path) -> Iterator[Path]:
    """Create an inventory with `init`, and replace its nodes with a single one."""
    result = redis_ha("init")
    assert result.status == 0, result.err
    path = tmp_path / "inventories" / "default.toml"
    assert "[[nodes]]" in path.read_text()
    path.write_text(one_node(NETWORK))
    yield path
    redis_ha("down", "--purge", *LOCAL)


def test_wheel_has_every_file_that_is_used(wheel: Path) -> None:
    tracked = subprocess.run(
        ("git", "ls-files", "--", *PACKAGED_FOLDERS),
        cwd=PROJECT,
        capture_output=True,
        text=True,
        check=True,
    ).stdout.splitlines()
    assert len(tracked) > 100
    with ZipFile(wheel) as archive:
        names = set(archive.namelist())
    prefix = "redis_ha/project/"
    packaged = {name.removeprefix(prefix) for name in names if name.startswith(prefix)}
    link, library = "php/sentinel", "php/typo3/Sentinel"  # the wheel has it in place of the link
    assert packaged >= {path.replace(library, link) for path in (*tracked, "tasks.py")} - {link}


def test_messages_name_the_command_redis_ha(redis_ha: Command) -> None:
    assert redis_ha("--version").out == f"redis-ha {source_version()}\n"
    task_list = redis_ha().out
    assert "Usage: redis-ha TASK" in task_list
    assert not [word for word in ("./inv", ".md", " ci,") if word in task_list]


def test_messages_name_the_installed_manual(installed: Installation, tmp_path: Path) -> None:
    code = (
        "from redis_ha.cli import output, status;"
        "output.say(f'{status.LOST_MACHINE} docs/of-the-user.md')"
    )
    python = installed.program.with_name("python")
    *_, page, other = subprocess.check_output((python, "-c", code), cwd=tmp_path, text=True).split()
    assert (tmp_path / page).read_text() == (PROJECT / "docs/machines.md").read_text()
    assert other == "docs/of-the-user.md"
    assert [path.name for path in Path(page).with_name("evidence").iterdir()] == ["README.md"]


def test_dry_run_in_the_project_folder_applies(redis_ha: Command, tmp_path: Path) -> None:
    (tmp_path / "invoke.yaml").write_text("run: {dry: true}")
    result = redis_ha("init", "--production")
    assert (result.status, "dry run" in result.err) == (2, True)
    assert not (tmp_path / "inventories").exists()


def test_example_for_servers_and_ddev_add_on_need_no_checkout(
    redis_ha: Command, tmp_path: Path
) -> None:
    assert redis_ha("init", "--production").out.startswith("inventories/production.toml: ")
    text = (tmp_path / "inventories" / "production.toml").read_text()
    assert not [word for word in ("./inv", "docs/") if word in text]
    assert redis_ha("typo3.ddev").out == "dist/ddev-redis-ha\n"
    assert (tmp_path / "dist" / "ddev-redis-ha" / "redis-ha" / "node.sh").is_file()


def test_task_test_fails_without_a_checkout(redis_ha: Command) -> None:
    result = redis_ha("test")
    assert result.status == 2
    assert result.error.startswith("redis-ha: an installed package has no tests")


def test_extension_has_the_same_bytes_as_from_a_checkout(redis_ha: Command, tmp_path: Path) -> None:
    result = redis_ha("typo3.extension")
    assert (result.status, result.out) == (0, f"dist/redis_sentinel_{__version__}.zip\n")
    expected = extension.build(tmp_path / "checkout").read_bytes()
    assert (tmp_path / result.out.strip()).read_bytes() == expected


def test_alert_rules_and_dashboard_are_written(redis_ha: Command, tmp_path: Path) -> None:
    rules, dashboard = redis_ha("monitor.rules").out.splitlines()
    assert "RedisHaNoFailover" in (tmp_path / rules).read_text()
    assert "redis_ha_failover_ready" in (tmp_path / dashboard).read_text()


def test_up_and_down_work_in_an_empty_folder(
    redis_ha: Command, inventory: Path, installed: Installation, tmp_path: Path
) -> None:
    installed_files = installed.files
    up = redis_ha("up", *LOCAL)
    assert up.status == 0, up.err
    assert "redis-ha failover" in up.out
    assert "./inv" not in up.out + up.err
    status = redis_ha("status", "--json")
    assert (status.status, status.record["healthy"]) == (0, True), status.err
    assert {path.name for path in tmp_path.iterdir()} == {".state", "inventories"}
    subprocess.run(("git", "init", "--quiet", tmp_path), check=True)
    new = subprocess.check_output(("git", "ls-files", "-o", "--exclude-standard"), cwd=tmp_path)
    assert new == b"inventories/default.toml\n"
    subfolder = tmp_path / "src"
    subfolder.mkdir()
    assert redis_ha("status", cwd=subfolder).status == 0
    assert [*subfolder.iterdir()] == []
    down = redis_ha("down", "--purge", *LOCAL)
    assert down.status == 0, down.err
    assert not (tmp_path / ".state" / "default" / "local" / "secrets.json").exists()
    assert inventory.exists()
    assert installed.files == installed_files  # it may be read-only
