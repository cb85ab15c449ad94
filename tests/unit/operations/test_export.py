"""The files for an installation by hand."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.errors import RedisHaError
from redis_ha.inventory.access import Access, ApplicationUser
from redis_ha.nodes.environment import Environment
from redis_ha.operations import export
from tests.unit import builders


def environment(folder: Path, access: Access | None = None) -> Environment:
    topology = inventory.load("default").with_tables(access or Access())
    return builders.environment(list(map(builders.ssh_host, topology.nodes)), topology, folder)


def test_page_has_the_steps_and_each_file_its_place(tmp_path: Path) -> None:
    folder = tmp_path / "a folder"
    export.export(environment(tmp_path), folder)
    page = (folder / export.PAGE).read_text()
    assert page.index("### redis1 (10.213.7.11)") < page.index("### redis2")
    assert "# bash provision/redis/2-configure.sh --files redis --process redis=" in page
    assert "| `/etc/redis/redis.conf` | redis:redis | 640 |" in page
    assert "not in the folders: commander, web" in page
    listed = (folder / "redis2/redis/files.list").read_text().splitlines()
    assert "/etc/redis/redis.conf 640 redis redis restart redis" in listed
    for line in listed:
        assert (folder / f"redis2/redis/files{line.split()[0]}").is_file()
    assert (folder / "redis2/provision/common/kernel.sh").is_file()


def test_passwords_are_placeholders_that_the_page_explains(tmp_path: Path) -> None:
    access = Access(users=(ApplicationUser("shop"),))
    folder = tmp_path / "out"
    export.export(environment(tmp_path, access), folder)
    config = (folder / "redis1/redis/files/etc/redis/redis.conf").read_text()
    page = (folder / export.PAGE).read_text()
    assert "user shop on >__USER_SHOP_PASSWORD__ " in config
    assert " user_shop" in page
    texts = [path.read_text() for path in folder.rglob("*") if path.is_file()]
    assert not any("-password" in text and "redis-password" in text for text in texts)


def set_passwords(folder: Path) -> subprocess.CompletedProcess[str]:
    lines = (folder / export.PAGE).read_text().splitlines()
    (command,) = (line.split()[1:] for line in lines if line.startswith("$ "))
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)


def test_passwords_reach_all_files(tmp_path: Path) -> None:
    folder = tmp_path / "a folder"
    export.export(environment(tmp_path), folder)
    (folder / "user_proxy.password").write_bytes(b"mine\r\n")
    assert set_passwords(folder).returncode == 0
    text = "".join(path.read_text() for path in folder.glob("*/*/files/**/*") if path.is_file())
    assert "user proxy on >mine " in text
    assert '{"user": "proxy", "password": "mine"}' in text
    assert f"user app on >{(folder / 'user_app.password').read_text()} " in text
    assert "_PASSWORD__" not in text


def test_password_with_a_quote_is_refused_before_any_change(tmp_path: Path) -> None:
    folder = tmp_path / "out"
    export.export(environment(tmp_path), folder)
    (folder / "user_sentinel.password").write_text('a"b')
    assert "user_sentinel.password: write one line" in set_passwords(folder).stderr
    assert "__REDIS_PASSWORD__" in (folder / "redis1/redis/files/etc/redis/redis.conf").read_text()


def test_steps_include_tls_and_the_firewall(tmp_path: Path) -> None:
    folder = tmp_path / "out"
    export.export(environment(tmp_path, Access(tls=True, allow_from=("192.0.2.0/24",))), folder)
    assert "tls-port 6379" in (folder / "redis1/redis/files/etc/redis/redis.conf").read_text()
    assert "192.0.2.0/24" in (folder / "redis1/files/firewall.nft").read_text()
    assert "firewall.sh keep" in (folder / export.PAGE).read_text()


def test_existing_files_stay(tmp_path: Path) -> None:
    (tmp_path / "mine").write_text("x")
    with pytest.raises(RedisHaError, match="is not empty: name a new folder"):
        export.export(environment(tmp_path), tmp_path)


def test_local_nodes_are_refused(tmp_path: Path) -> None:
    built = builders.folders(tmp_path)
    with pytest.raises(RedisHaError, match="local nodes are processes, not machines"):
        export.export(replace(built), tmp_path / "out")
