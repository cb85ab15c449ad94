"""Sites get their logins from `up`, with the inventory of the guides, and TLS.

One server runs TYPO3 without a proxy, and another one a page with PHP sessions. Both have the
distribution's nginx and php-fpm. The tests of a class build on each other.
"""

import json
import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from threading import Event

import pytest

from redis_ha.concurrency import for_each
from redis_ha.nodes import write_file
from redis_ha.templates import PROJECT
from redis_ha.wait import wait_until
from tests.contract.places import copy_checkout
from tests.extension.installation import install
from tests.manual.reader import INV, Reader, Step, blocks, reading, steps
from tests.package.conftest import installed, wheel
from tests.php.servers import PAGES
from tests.suites.support import FILES
from tests.suites.support.machines import (
    JUMP,
    NODE,
    Machines,
    container,
    docker,
    enter_servers,
    new_machines,
    shell,
)
from tests.suites.support.typo3_guide import SETTINGS, visitors
from tests.suites.support.typo3_user import Typo3User
from tests.unit.docs.pages import page

__all__ = ["installed", "wheel"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(1200), pytest.mark.needs("TYPO3")]

TYPO3, SESSIONS = page("docs/typo3.md"), page("docs/php-sessions.md")
WEB, APP = "webserver", JUMP
ROOT, LOGIN = "/srv/www/site", "/etc/redis-ha/typo3"
PACKAGES = {WEB: "php-intl php-mbstring php-sqlite3 php-xml", APP: "php-redis"}
APP_NODE = '[[nodes]]\nname = "app1"\naddress = "{}"\nroles = ["proxy", "site"]\n'
machines = pytest.fixture(scope="class", name="machines")(new_machines)


@dataclass
class Sites:
    machines: Machines
    operator: Reader

    def run(self, command, status=0):
        result, output = self.operator.run(f"./inv {command}")
        assert result == status, output
        return " ".join(output.split())

    def on_web(self, command):
        return shell(self.machines, command, WEB)

    def master(self):
        wait_until(lambda: self.operator.run("./inv status")[0] == 0, what="health", timeout_s=180)
        return next(word for word in self.run("connect -- PING").split() if word[:-1] == "redis")

    @contextmanager
    def visited(self):
        """Keep visitors on both sites. No page may fail, and each request must count once."""
        node, has_ended = self.machines.environment.node, Event()

        def count():
            visitor, pages = Typo3User(f"http://{node(APP).address}/"), 0
            while not has_ended.wait(0.05):
                pages += 1
                assert json.loads(visitor.load("")) == {"count": pages, "handler": "user"}
            return pages

        with ThreadPoolExecutor() as threads:
            counter = threads.submit(count)
            try:
                with visitors(node(WEB).address) as results:
                    yield
            finally:
                has_ended.set()
        assert counter.result()
        assert all(results), f"{results.count(False)} of {len(results)} pages of TYPO3 failed"
        # Unlike the workers of php-fpm, this has to open new connections.
        self.on_web(f"runuser -u www-data {ROOT}/vendor/bin/typo3 redis:status")


def install_web_server(node):
    packages = f"nginx php-fpm php-apcu {PACKAGES[node.name]}"
    command = f"apt-get update; apt-get install -y {packages}; mkdir -p {ROOT}/public"
    node.run("bash", "-ec", command, sudo=True, timeout_s=600)
    config = (FILES / "hosts/site.nginx.conf").read_text()
    write_file(node, "/etc/nginx/sites-available/default", config)
    start = "systemctl restart nginx $(basename /lib/systemd/system/php*-fpm.service)"
    node.run("bash", "-ec", start, sudo=True)


def tables(machines):
    typo3 = blocks(TYPO3, "toml")[1].replace("192.0.2.21", machines.addresses[WEB])
    return (
        f'[access]\ntls = true\n{typo3}nodes = ["web1"]\n'
        f'{blocks(SESSIONS, "toml")[0]}nodes = ["app1"]\n{APP_NODE.format(machines.addresses[APP])}'
    )


def deploy_typo3(sites):
    """Build the site on this machine, with files that contain no password, and copy it."""
    operator, environment = sites.operator, sites.machines.environment
    for step in steps(TYPO3):
        if "for-site" in step.command and step.command.startswith(("mkdir -m", INV)):
            operator.follow(step)
    files = operator.folder / "for-site"
    site = install(operator.folder.with_name("site"), "13.4", files, is_classic=False)
    site.accept_any_address()
    settings = site.folder / site.settings
    shutil.copy(files / "redis.php", settings)
    (settings / "additional.php").write_text(SETTINGS + blocks(TYPO3, "php")[0])
    shutil.rmtree(site.folder / "var/cache")
    target = container(environment, environment.node(WEB))
    assert docker("cp", f"{site.folder}/.", f"{target}:{ROOT}")
    sites.on_web(f"sed -i 's|{site.folder}|{ROOT}|' {ROOT}/{site.settings}/settings.php")
    sites.on_web(f"chown -R www-data: {ROOT}")
    # On a busy machine, the first visitor would give up while TYPO3 compiles its code.
    sites.on_web(f"runuser -u www-data {ROOT}/vendor/bin/typo3 cache:warmup")


def deploy_counter(node):
    write_file(node, f"{ROOT}/public/index.php", (PAGES / "counter.php").read_text(), "644")
    write_file(node, f"{ROOT}/public/.user.ini", blocks(SESSIONS, "ini")[0], "644")


@pytest.fixture(scope="class")
def sites(request, machines, tmp_path_factory):
    (folder := tmp_path_factory.mktemp("operator") / "work").mkdir()
    if request.cls.is_checkout:
        program = INV
        copy_checkout(folder)
        shutil.copytree(PROJECT / "php", folder / "php", symlinks=True)
    else:
        program = str(request.getfixturevalue("installed").program)
    for_each([*map(machines.environment.node, PACKAGES)], install_web_server)
    with reading(folder, program, os.environ["PATH"]) as operator:
        operator.follow(Step("./inv init --production"))
        operator.follow(Step("export INVOKE_INVENTORY=production INVOKE_PROVIDER=hosts"))
        enter_servers(operator, machines, tables(machines))
        yield Sites(machines, operator)


class FirstSteps:
    def test_one_up_installs_the_logins_and_nothing_else(self, sites):
        sites.on_web("touch /root/before")
        sites.run("up")
        changed = sites.on_web(
            r"find /etc /opt /srv /usr ! -type d -cnewer /root/before -printf '%p %m %u:%g\n'"
        )
        names = ("ca.crt", "redis-password", "sentinel-password")
        expected = [f"{LOGIN}/{name} 640 root:www-data" for name in names]
        assert sorted(changed.splitlines()) == expected
        assert " 0 changed" in sites.run("provision.site")

    def test_sites_survive_a_failover(self, sites):
        deploy_typo3(sites)
        deploy_counter(sites.machines.environment.node(APP))
        master = sites.master()
        with sites.visited():
            shell(sites.machines, "systemctl kill -s KILL redis", master.replace("redis", "server"))
            assert sites.master() != master
        keyspace = sites.run("connect -- INFO keyspace")
        assert "db1:keys" in keyspace, "PHP sessions"
        assert "db2:keys" in keyspace, "sessions of TYPO3"


class TestPackage(FirstSteps):
    is_checkout = False

    def test_new_ca_fails_no_page(self, sites):
        old = sites.on_web(f"cat {LOGIN}/ca.crt")
        with sites.visited():
            question = sites.run("certificates.renew --ca", status=1)
            assert f"{sites.machines.addresses[WEB]} must trust" in question
            both = sites.on_web(f"cat {LOGIN}/ca.crt")
            sites.run("certificates.renew --ca --yes")
        assert both == old + sites.on_web(f"cat {LOGIN}/ca.crt")

    def test_added_node_fails_no_page(self, sites):
        with (sites.operator.folder / "inventories/production.toml").open("a") as inventory:
            inventory.write(NODE.format(number=4, address=sites.machines.addresses["server4"]))
        with sites.visited():
            sites.run("up")
            sites.run("switchover --to redis4")
        assert sites.master() == "redis4"

    def test_edited_file_is_replaced_only_after_a_question(self, sites):
        password = sites.on_web(f"cd {LOGIN}; cat redis-password; echo mine >redis-password")
        for command in ("up", "secrets.rotate"):
            assert f"did not write (web1:{LOGIN}/redis-password)" in sites.run(command, status=2)
        assert sites.on_web(f"cat {LOGIN}/redis-password") == "mine\n"
        sites.run("provision.site --yes")
        assert sites.on_web(f"cat {LOGIN}/redis-password") == password

    @pytest.mark.parametrize("command", ["diff", "ports --test", "render --to steps"])
    def test_commands_accept_a_node_without_processes(self, sites, command):
        sites.run(command)

    def test_unreachable_site_is_not_locked_out(self, sites):
        sites.on_web("systemctl stop ssh.socket ssh")
        for command in ("secrets.rotate --only app --revoke", "certificates.renew --ca --yes"):
            assert "would lock out web1" in sites.run(command, status=2)
        sites.on_web("systemctl start ssh")

    def test_purge_leaves_the_files(self, sites):
        files = sites.on_web(f"cat {LOGIN}/*")
        sites.run("down --purge-data --confirm production")
        assert sites.on_web(f"cat {LOGIN}/*") == files


class TestCheckout(FirstSteps):
    is_checkout = True

    def test_rotation_fails_no_page(self, sites):
        old = sites.on_web(f"cat {LOGIN}/redis-password")
        with sites.visited():
            assert "app: your applications" in sites.run("secrets.rotate", status=1)
            assert sites.on_web(f"cat {LOGIN}/redis-password") != old
            assert "old passwords removed: app" in sites.run("secrets.rotate --finish")
