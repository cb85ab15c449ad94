"""The steps of docs/php-sessions.md work, with the distribution's php-fpm on an application server.

The tests build on each other.
"""

import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from urllib.parse import quote

import pytest

from redis_ha.nodes import Node
from redis_ha.templates import PROJECT
from redis_ha.wait import wait_until
from tests.contract.inv import Inv, environment
from tests.manual.reader import blocks, steps
from tests.php.servers import PAGES
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import JUMP, Machines, machines
from tests.unit.docs.pages import Page, page

__all__ = ["machines"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]

GUIDE = page("docs/php-sessions.md")
OURS, OF_PHPREDIS = blocks(GUIDE, "ini")
ROOT = "/srv/site"
HANDLER = "/usr/local/lib/redis-ha/php-sessions/src/Session/Handler.php"
APPLICATION_SERVER = '\n[[nodes]]\nname = "app1"\naddress = "{}"\nroles = ["proxy", "site"]\n'


@dataclass
class Site:
    """A page with a counter on the application server, and its one visitor."""

    inv: Inv
    node: Node
    cookie: str = ""
    count: int = 0

    def shell(self, command: str, *arguments: str) -> str:
        words = ("bash", "-ec", f"cd /root; {command}", "-", *arguments)
        return self.node.run(*words, sudo=True, timeout_s=600).stdout

    def append(self, path: str, text: str) -> None:
        self.shell(f'printf %s "$1" >> {path}', text)

    def move_settings_to_php_ini(self, text: str) -> None:
        self.append("/etc/php/*/fpm/php.ini", text)
        self.shell(f"rm -f {ROOT}/.user.ini; systemctl restart 'php*-fpm.service'")

    def visit(self, handler: str = "user") -> None:
        response = self.shell(
            f"REQUEST_METHOD=GET DOCUMENT_ROOT={ROOT} SCRIPT_FILENAME={ROOT}/index.php "
            f"HTTP_COOKIE={self.cookie} cgi-fcgi -bind -connect /run/php/php-fpm.sock 2>&1"
        )
        self.count += 1
        assert f'{{"count":{self.count},"handler":"{handler}"}}' in response
        self.cookie = self.cookie or re.findall(r"PHPSESSID=\w+", response)[0]

    def master(self) -> str:
        wait_until(lambda: self.inv("status").status == 0, what="a healthy set", timeout_s=180)
        return succeeded(self.inv("connect", "--", "PING")).err.split()[-1]

    def follow(self, command: str) -> str:
        """Run a command of the guide on the machine for which it is meant."""
        folder = self.inv.inventory.parent
        if command.startswith("sudo "):
            return self.shell(command)
        if command.startswith("scp "):
            self.append("sessions.json", (folder / "sessions.json").read_text())
            return ""
        if command.startswith("rm ") and not (folder / "sessions.json").exists():
            return self.shell(command)
        variables = environment(INVOKE_INVENTORY=str(self.inv.inventory), INVOKE_PROVIDER="hosts")
        words = ("bash", "-c", command.replace("./inv", str(PROJECT / "inv")))
        return subprocess.check_output(words, cwd=folder, env=variables, text=True)


@pytest.fixture(scope="module")
def site(machines: Machines) -> Site:
    inv = machines.inventory(f"[access]\ntls = true\n{blocks(GUIDE, 'toml')[0]}")
    with inv.inventory.open("a") as inventory:
        inventory.write(APPLICATION_SERVER.format(machines.addresses[JUMP]))
    machines.accept_host_keys()
    site = Site(inv, machines.jump)
    site.shell(f"apt-get update; apt-get install -y php-fpm libfcgi-bin; mkdir -p {ROOT}")
    site.append(f"{ROOT}/index.php", (PAGES / "counter.php").read_text())
    return site


def test_guide_puts_sessions_into_redis(site: Site) -> None:
    *setup, check = (step.command for step in steps(GUIDE))
    for command in setup:
        site.follow(command)
    site.append(f"{ROOT}/.user.ini", OURS)
    # In a container, packages start no service.
    site.shell("systemctl restart $(basename /lib/systemd/system/php*-fpm.service)")
    site.visit()
    site.visit()
    assert site.follow(check).split() == [site.cookie.replace("PHPSESSID=", "shop:session:")]


@pytest.mark.parametrize("signal", ["KILL", "STOP"])
def test_counter_survives_a_fault_of_the_master(
    site: Site, machines: Machines, signal: str
) -> None:
    master = site.master()
    node = machines.environment.node(master.replace("redis", "server"))
    with ThreadPoolExecutor() as threads:
        fault = threads.submit(node.run, "systemctl", "kill", "-s", signal, "redis", sudo=True)
        while not fault.done():
            site.visit()
    fault.result()
    for _ in range(10):
        site.visit()
    node.run("systemctl", "kill", "-s", "CONT", "redis", sudo=True, check=False)
    assert site.master() != master
    site.visit()


def test_up_updates_the_handler(site: Site) -> None:
    site.append(HANDLER, "// outdated\n")
    succeeded(site.inv("up"))
    assert "// outdated" not in site.shell(f"cat {HANDLER}")
    assert " 0 changed" in succeeded(site.inv("provision")).out


def test_php_ini_works_too(site: Site) -> None:
    site.move_settings_to_php_ini(OURS)
    site.visit()


def test_handler_of_phpredis_reads_the_same_sessions(site: Site) -> None:
    password = json.loads(site.shell("cat /etc/site/sessions.json"))["password"]
    line = OF_PHPREDIS.replace("PASSWORD", quote(password, safe=""))
    site.move_settings_to_php_ini(f"auto_prepend_file =\nsession.save_handler = redis\n{line}")
    site.visit(handler="redis")


def test_new_ca_waits_for_a_direct_client_beside_the_proxy(site: Site, machines: Machines) -> None:
    password = json.loads(site.shell("cat /etc/site/sessions.json"))["password"]
    subscribe = 'systemd-run -E REDISCLI_AUTH="$1" -u $2 redis-cli --user app $3 SUBSCRIBE news'
    site.shell("apt-get install -y redis-tools")
    site.shell(
        subscribe, password, "direct", f"--tls --insecure -h {machines.addresses['server1']}"
    )
    result = site.inv("certificates.renew", "--ca")
    assert result.status == 1, result.err
    assert f"{machines.addresses[JUMP]} must trust" in result.error

    site.shell(f"systemctl stop direct; {subscribe}", password, "proxied")
    result = succeeded(site.inv("certificates.renew", "--ca"))
    assert "No direct client was connected" in " ".join(result.err.split())
    site.visit(handler="redis")


def test_login_by_hand_is_the_same(site: Site) -> None:
    show = "stat -c '%a %U %G' /etc/site/*; cat /etc/site/*"
    installed = site.shell(f"{show}; rm -r /etc/site")
    by_hand = page("docs/reference/site-logins.md").text.partition("## PHP sessions by hand")[2]
    for step in steps(Page("by hand", by_hand)):
        site.follow(step.command)
    assert site.shell(show) == installed
