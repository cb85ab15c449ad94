"""The commands of docs/several-sets.md work, and users stay logged in when the cache is full.

Containers are the Redis servers and an application server. TYPO3 runs in a folder of this machine.
The tests build on each other.
"""

import os
import shutil
from contextlib import contextmanager

import pytest
import redis

from redis_ha.templates import PROJECT
from redis_ha.text import MIB
from tests.contract.places import copy_checkout
from tests.extension.installation import HERE, Administrator, install, log_in
from tests.extension.web_site import pool
from tests.manual.reader import INV, Step, reading
from tests.suites.support.machines import JUMP, enter_servers, machines
from tests.suites.support.typo3_guide import SETTINGS, Walk, is_logged_in, visitors

__all__ = ["machines"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(1200), pytest.mark.needs("TYPO3")]

CACHE_MIB = 32
SESSIONS, LOCKS, PAGES = "db2", "db3", "db5"
TABLES = """
[access]
tls = true
allow_from = ["{network}"]

[[nodes]]
name = "app1"
address = "{address}"
roles = ["proxy"]
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    site = install(tmp_path_factory.mktemp("www") / "site", "13.4", None, is_classic=False)
    (site.folder / site.settings / "additional.php").write_text(SETTINGS)
    site.accept_any_address()
    return site


@pytest.fixture(scope="module")
def address(site):
    with pool(site.folder, php=("-d", "opcache.revalidate_freq=0")) as web:
        yield web.address


@pytest.fixture(scope="module")
def walk(machines, site, address):
    """Yield an operator who has written the inventory `production`, and accepted the host keys."""
    checkout = site.folder.with_name("work")
    checkout.mkdir()
    copy_checkout(checkout)
    shutil.copytree(PROJECT / "php", checkout / "php", symlinks=True)
    with (
        reading(checkout, INV, os.environ["PATH"]) as operator,
        reading(site.folder, INV, os.environ["PATH"]) as web_server,
    ):
        walk = Walk(machines, site, operator, web_server)
        walk.begin(address, site.folder.parent, "docs/several-sets.md")
        walk.init_inventory()
        tables = TABLES.format(network=walk.network, address=machines.addresses[JUMP])
        enter_servers(operator, machines, tables)
        shutil.copytree(checkout / ".state/production/hosts", checkout / ".state/cache/hosts")
        yield walk


@contextmanager
def client_of(walk, inventory):
    """Yield a client of a set's proxy on the application server."""
    variables = f". <(./inv connect env --no-cache --inventory {inventory})"
    output = walk.operator.follow(Step(f"({variables}; echo $REDIS_PORT $REDIS_PASSWORD)"))
    port, password = output.split()[-2:]
    with (
        walk.machines.jump.forwarded("127.0.0.1", int(port)) as proxy,
        redis.Redis(*proxy, username="app", password=password, socket_timeout=15) as client,
    ):
        yield client


def test_named_set_on_bare_machines_leaves_debians_unit_off(machines, walk):
    title = "1. Add the cache"
    walk.sections[title] = walk.sections[title].replace('"1gb"', f'"{CACHE_MIB}mb"')
    walk.follow(title)
    show = ("systemctl", "show", "--value", "--property=ActiveState,UnitFileState", "redis-server")
    for name in machines.addresses.keys() - {JUMP}:
        assert machines.environment.node(name).run(*show).stdout.split() == ["inactive", "disabled"]


def test_site_keeps_its_logins_while_the_caches_move(walk, address):
    walk.operator.follow(Step("./inv up"))
    walk.follow("2. Collect the files for the site")
    walk.follow("3. Connect the site")
    log_in(user := Administrator(address))

    status = walk.follow("2. Move TYPO3's caches")
    inventory = walk.operator.folder / "inventories/production.toml"
    inventory.write_text(inventory.read_text().replace('"volatile-ttl"', '"noeviction"'))
    walk.follow("3. Turn off eviction for sessions")

    assert status.count("Master") == 2
    assert is_logged_in(user)


def test_full_cache_logs_nobody_out(walk, address):
    shutil.copy(HERE / "fill.php", walk.site.folder)
    with client_of(walk, "production") as sessions, client_of(walk, "cache") as cache:
        for client in (sessions, cache):
            client.set("session", "expires before the pages", ex=1440)
        before = sessions.info()
        with visitors(address) as results:
            walk.web_server.follow(Step(f"php fill.php {3 * CACHE_MIB * MIB}"))

        assert all(results), f"{results.count(False)} of {len(results)} requests failed"
        assert (sessions.exists("session"), cache.exists("session")) == (1, 0)
        assert cache.info()["total_net_input_bytes"] > 3 * cache.info()["maxmemory"]
        assert cache.info().keys() & {SESSIONS, LOCKS, PAGES} == {PAGES}
        assert sessions.info()[SESSIONS]["keys"] > before[SESSIONS]["keys"]
        assert sessions.info()["maxmemory_policy"] == "noeviction"


def test_check_judges_each_set_by_its_purpose(walk):
    assert not [name for name in walk.findings() if "maxmemory" in name]
    additional = walk.site.folder / walk.site.settings / "additional.php"
    additional.write_text(SETTINGS + "require __DIR__ . '/redis.php';")
    assert [name for name in walk.findings() if "maxmemory-policy" in name]
