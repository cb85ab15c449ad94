"""A site's files follow the changes of its set. The tests build on each other."""

from pathlib import Path

import pytest

from redis_ha import secrets
from redis_ha.nodes.tls import NODE_CERTIFICATE
from redis_ha.provision.access.certificates import store_of
from redis_ha.roles.users import APP, secret
from tests.suites.support import move
from tests.suites.support.bare_sets import provided
from tests.suites.support.local_set import started

pytestmark = [pytest.mark.night, pytest.mark.timeout(600)]

TABLES = """
[[nodes]]
name = "web1"
host = 21
roles = ["site"]

[[site.logins]]
kind = "typo3"
folder = "/etc/shop"
group = "www-data"

[access]
users = false
tls = false
"""


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    inventory = tmp_path_factory.mktemp("site") / "site-files.toml"
    with started(inventory, 167, TABLES, provided(move.REDIS_7)) as nodes:
        yield nodes


@pytest.fixture
def folder(nodes):
    return Path(nodes.environment.node("web1").path("/etc/shop"))


def turn_on(nodes, key):
    inventory = nodes.inv.inventory
    inventory.write_text(inventory.read_text().replace(f"{key} = false", f"{key} = true"))


def assert_current(nodes, folder):
    variables = nodes.run("connect", "env", "--no-cache").out
    assert f"REDIS_PASSWORD={(folder / 'redis-password').read_text()}" in variables
    assert f"REDIS_SENTINEL_PASSWORD={(folder / 'sentinel-password').read_text()}" in variables


def test_move_installs_the_login_before_the_switch(tmp_path):
    with (
        move.running(move.SourceServer(tmp_path / "source", f"{move.network(169)}.99")) as source,
        move.new_set(tmp_path / "site-move.toml", 169, TABLES.partition("[access]")[0]) as new,
        new.asking(source.url) as question,
    ):
        assert "redis-password, sentinel-password installed in /etc/shop" in question.text


def test_missing_file_is_drift(nodes, folder):
    nodes.run("diff")
    (folder / "redis-password").unlink()
    assert "web1: due: redis-password" in nodes.inv("diff").out
    assert [file.name for file in folder.iterdir()] == ["sentinel-password"]
    nodes.run("provision.site")
    assert_current(nodes, folder)


def test_single_password_rotates(nodes, folder):
    # The fixture keeps logging in to the Sentinels, so it is a client with the old password.
    assert "clients may still use old passwords" in nodes.inv("secrets.rotate").error
    assert_current(nodes, folder)
    nodes.environment.reload_secrets()
    nodes.run("secrets.rotate")
    assert_current(nodes, folder)


def test_change_of_users_asks_first(nodes, folder):
    turn_on(nodes, "users")
    assert "a new redis.php" in nodes.inv("up").error
    nodes.run("up", "--yes")
    assert_current(nodes, folder)


def test_password_waits_until_the_servers_accept_it(nodes, folder):
    old = (folder / "redis-password").read_text()
    secrets.prepare_rotation(nodes.inv.folder, [secret(APP)])
    secrets.begin_rotation(nodes.inv.folder, [secret(APP)])
    assert "does not accept the password" in nodes.inv("provision.site").err
    assert (folder / "redis-password").read_text() == old
    nodes.run("up")
    assert_current(nodes, folder)


def test_tls_brings_the_ca(nodes, folder):
    turn_on(nodes, "tls")
    nodes.run("up")
    assert (folder / "ca.crt").read_text() == store_of(nodes.environment).trusted


def test_broken_folder_does_not_block_the_servers_but_a_new_ca(nodes, folder):
    store = store_of(nodes.environment)
    certificate = Path(nodes.environment.node("redis1").path(NODE_CERTIFICATE))
    old = certificate.read_text()
    folder.symlink_to(moved := folder.rename(folder.with_name("moved")))
    assert "Redis is up, but other services are not: web1: " in nodes.inv("up").error

    store.prepare_authority()
    store.use_next_authority()
    assert "/etc/shop is a link" in nodes.inv("provision.redis").error
    assert certificate.read_text() == old

    folder.unlink()
    moved.rename(folder)
    nodes.run("provision.redis")
    assert certificate.read_text() != old
    assert (folder / "ca.crt").read_text() == store.trusted
