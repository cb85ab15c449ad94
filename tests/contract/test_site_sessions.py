"""PHP sites share their sessions only if their logins have the same name.

Each visit runs the installed handler with a login as `up` or `connect` has written it.
"""

import json
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path
from secrets import token_hex

import pytest

from redis_ha.nodes import Node
from redis_ha.operations.connect import master_client
from redis_ha.optional.proxy.role import HANDLER
from redis_ha.provision import session_prefixes
from tests.php.servers import PAGES
from tests.suites.support.local_set import LocalSet, started

pytestmark = [pytest.mark.needs("a site"), pytest.mark.timeout(600)]

TABLES = """
[[nodes]]
name = "web1"
host = 21
roles = ["proxy", "site"]

[proxy]
php_sessions = true
"""
LOGIN = '\n[[site.logins]]\nkind = "php-sessions"\nfolder = "/srv/{}/config"\ngroup = "www-data"\n'
SHARING = "accept each other's sessions"


@dataclass
class Sites:
    """The sites of an application server, by their folders below `/srv`."""

    nodes: LocalSet

    @property
    def server(self) -> Node:
        return self.nodes.environment.node("web1")

    def write_inventory(self, **names: str) -> None:
        """Give the inventory these logins, in this order. An empty name is left out."""
        logins = (
            LOGIN.format(folder) + (name and f'name = "{name}"\n') for folder, name in names.items()
        )
        path = self.nodes.inv.inventory
        path.write_text(path.read_text().partition(TABLES)[0] + TABLES + "".join(logins))

    def install(self, **names: str) -> None:
        self.write_inventory(**names)
        self.nodes.run("provision.site")

    def install_as_before_names(self, *folders: str) -> None:
        """Install what 0.11.0 did: the same file for all sites, and no record."""
        self.install(**dict.fromkeys(folders, "default"))
        self.delete_records()
        self.write_inventory(**dict.fromkeys(folders, ""))

    def delete_records(self) -> None:
        for node in self.nodes.environment.server_nodes:
            Path(node.path(session_prefixes.FILE)).unlink(missing_ok=True)

    def login(self, folder: str) -> Path:
        return Path(self.server.path(f"/srv/{folder}/config/sessions.json"))

    def install_by_hand(self, folder: str, site: str) -> None:
        self.login(folder).parent.mkdir(parents=True, exist_ok=True)
        self.login(folder).write_text(self.nodes.run("connect", "php-sessions", "--site", site).out)

    def visit(self, folder: str, cookie: str) -> int:
        """Return how many visits the session has had, with this one."""
        handler = f"{self.server.path(HANDLER)}/prepend.php"
        code = f"require '{handler}'; session_id('{cookie}'); require '{PAGES}/counter.php';"
        settings = ("-d", f"session.save_path={self.login(folder)}", "-d", "apc.enable_cli=1")
        return json.loads(subprocess.check_output(("php", *settings, "-r", code)))["count"]

    def status(self) -> str:
        result = self.nodes.inv("status")
        return " ".join((result.out + result.err).split())


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    inventory = tmp_path_factory.mktemp("sites") / "site-sessions.toml"
    with started(inventory, 174, TABLES + LOGIN.format("shop")) as nodes:
        yield nodes


@pytest.fixture
def sites(nodes):
    """Return a set without logins and sessions."""
    sites = Sites(nodes)
    sites.delete_records()
    shutil.rmtree(sites.server.path("/srv"), ignore_errors=True)
    with master_client(nodes.environment) as (_, client):
        client.select(1)
        client.flushdb()
        client.wait(2, 10_000)
    return sites


@pytest.fixture
def cookie():
    return token_hex(16)


def test_sites_share_sessions_only_under_one_name(sites, cookie):
    sites.install(shop="", blog="", forum="srv-shop-config")
    sites.install_by_hand("wiki", "wiki")
    sites.install_by_hand("second-server", "srv-blog-config")
    visits = ("shop", "blog", "wiki", "forum", "second-server", "wiki")
    assert [sites.visit(folder, cookie) for folder in visits] == [1, 1, 1, 2, 2, 2]
    assert SHARING not in sites.status()
    assert "--site is needed" in sites.nodes.inv("connect", "php-sessions").error


def test_single_site_keeps_its_sessions_whatever_follows(sites, cookie):
    sites.install_as_before_names("shop")
    login = sites.login("shop").read_text()
    assert sites.visit("shop", cookie) == 1

    sites.write_inventory(blog="", shop="")
    sites.nodes.run("up")
    assert [sites.visit(folder, cookie) for folder in ("blog", "shop")] == [1, 2]

    sites.install(blog="", shop="shop")
    sites.login("shop").unlink()  # as on a new application server
    sites.nodes.run("provision.site")
    assert sites.login("shop").read_text() == login
    assert sites.nodes.run("connect", "php-sessions", "--site", "shop").out == login
    assert "`shop`" in sites.nodes.inv("connect", "php-sessions", "--site", "default").error
    assert sites.visit("shop", cookie) == 3


def test_sites_that_share_are_reported_and_separated_with_consent(sites, cookie):
    sites.install_as_before_names("shop", "blog")
    assert [sites.visit(folder, cookie) for folder in ("shop", "blog")] == [1, 2]
    assert SHARING in sites.status()

    question = sites.nodes.inv("up").error
    assert "log out the users of `srv-blog-config` (web1:/srv/blog/config)" in question
    assert "users of `srv-shop-config`" not in question
    assert sites.visit("blog", cookie) == 3

    sites.nodes.run("up", "--yes")
    assert [sites.visit(folder, cookie) for folder in ("shop", "blog")] == [4, 1]
    assert SHARING not in sites.status()
    sites.nodes.run("diff")


def test_sites_that_share_may_keep_that_under_one_name(sites, cookie):
    sites.install_as_before_names("shop", "blog")
    assert sites.visit("shop", cookie) == 1
    sites.install(shop="portal", blog="portal")
    assert sites.visit("blog", cookie) == 2
    assert SHARING not in sites.status()


def test_login_in_a_new_folder_asks_before_it_leaves_sessions_behind(sites, cookie):
    sites.install_by_hand("old", "default")
    assert sites.visit("old", cookie) == 1
    sites.write_inventory(new="")
    assert 'set `name = "default"`' in sites.nodes.inv("provision.site").error
    sites.install(new="default")
    assert sites.visit("new", cookie) == 2
