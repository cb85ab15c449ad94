"""Production servers with TLS, the installed monitor and backup units, and no Prometheus.

The jump host runs the units, and receives what the manual's commands send. The tests build on each
other, and wait for the real delays.
"""

import json
import re
from contextlib import contextmanager, suppress
from dataclasses import dataclass

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.roles.guard import REPLACED
from redis_ha.wait import now_s, pause_until, wait_until
from tests import servers
from tests.contract.inv import Inv
from tests.contract.places import copy_checkout
from tests.manual.reader import blocks
from tests.suites.support import FILES
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import NAME, USER, Machines, container, docker, machines, repack
from tests.unit.docs.pages import page

__all__ = ["machines"]
pytestmark = [pytest.mark.week, pytest.mark.timeout(1200)]

CHECKOUT, UNIT = "/opt/redis-ha", f"redis-ha-{NAME}"
TABLES = '[access]\ntls = true\n[redis]\nmaxmemory = "16mb"\n'
CHAT, MAIL = (
    re.sub(r"//\w+\.example\.org", "//localhost", block)
    for block in blocks(page("docs/monitoring.md"), "toml")[:2]
)
NAMES = ("redis1", "redis2", "redis3")
SILENCE_S = 55
"""By then, a problem would have sent its message."""


def shell(node, command):
    return node.run("sh", "-ec", command, sudo=True, timeout_s=900).stdout


@dataclass
class Site:
    machines: Machines
    inv: Inv

    def run(self, *words):
        return succeeded(self.inv(*words))

    def server(self, name):
        return self.machines.environment.node(name.replace("redis", "server"))

    def roles(self):
        """Return the master and a replica."""
        master = self.inv("status", "--json").record["master"]
        return master, min({*NAMES} - {master})

    def copy(self, folder, to):
        jump = container(self.machines.environment, self.machines.jump)
        shell(self.machines.jump, f"mkdir -p {to}")
        assert docker("cp", f"{folder}/.", f"{jump}:{to}")

    def install(self, monitor):
        """Run the commands that `monitor.services` prints."""
        self.machines.inventory(f"{TABLES}{monitor}precious = [0]\n")
        folder = str(self.machines.folder / "units")
        options = ("--to", folder, "--account", USER, "--program", f"{CHECKOUT}/inv")
        commands = self.run("monitor.services", *options).out
        self.copy(folder, "/srv/units")
        shell(self.machines.jump, commands.replace(folder, "/srv/units"))

    def take(self, box="chat"):
        """Return the messages since the last call."""
        text = shell(self.machines.jump, f"cd /srv; touch {box}; mv {box} taken; cat taken")
        print(text, end="")  # noqa: T201
        return [*map(json.loads, text.splitlines())]

    def expect(self, pattern, box="chat"):
        (text,) = wait_until(lambda: self.take(box), what=pattern, timeout_s=180, interval_s=2)
        assert text.startswith(f"[redis-ha {NAME}] ")
        assert re.search(pattern, text), text

    def expect_silence(self):
        pause_until(now_s() + SILENCE_S)
        assert self.take() == []

    @contextmanager
    def problem(self, pattern):
        """Expect a message with a fix, and another one after the block has applied it."""
        self.expect(f"PROBLEM: {pattern}.*; ")
        yield
        self.expect(f"RESOLVED: {pattern}")


@pytest.fixture(scope="module")
def site(machines, tmp_path_factory):
    machines.accept_host_keys()
    site = Site(machines, machines.inventory(TABLES))
    copy_checkout(checkout := tmp_path_factory.mktemp("checkout"))
    site.copy(checkout, CHECKOUT)
    shell(machines.jump, f"chmod -R a+rX {CHECKOUT}; rm -rf {CHECKOUT}/.venv")
    site.copy(servers.runtime("python", servers.PYTHON), "/opt/python")
    shell(machines.jump, f"ln -s /opt/python/bin/python{servers.PYTHON} /usr/local/bin/")
    site.copy(FILES, "/srv/files")
    shell(machines.jump, "/srv/files/receivers.sh")
    return site


def test_up_and_doctor_name_the_services_until_they_are_installed(site):
    assert site.run("up").err.count("was ever set up") == 2
    assert site.run("doctor", "--json").out.count("never set up") == 2
    site.install(MAIL)
    site.expect("STARTED.*\n.*STARTED", "mail")
    site.install(CHAT)
    site.expect("STARTED")
    assert "ever set up" not in site.run("up").err + site.run("doctor", "--json").out


def test_planned_work_sends_nothing(site):
    site.run("restart", "--rolling")
    repack([*map(site.server, NAMES)], "offer", "+ha1")
    site.run("upgrade")
    master, _ = site.roles()
    site.run("maintenance", master, "on")
    name = container(site.machines.environment, site.server(master))
    assert docker("stop", name)
    site.expect_silence()
    assert docker("start", name)
    site.server(master).close()
    wait_until(lambda: site.inv("maintenance", master, "off").status == 0, what="SSH", timeout_s=90)
    site.expect_silence()


def test_crash_sends_a_message_and_leaves_no_temporary_file(site):
    master, _ = site.roles()
    shell(site.server(master), "install -o redis /dev/null /var/lib/redis/temp-rewriteaof-1.aof")
    shell(site.server(master), "systemctl kill --signal=KILL redis-server")
    site.expect(f"EVENT: redis. has replaced {master}")
    assert "temp-rewriteaof-1.aof" not in shell(site.server(master), "ls /var/lib/redis")


def test_full_master(site):
    command = ("connect", "--", "SETRANGE")
    for number in range(4):
        site.run(*command, str(number), "3100000", "x")
    with site.problem("keys that cannot be evicted"):
        site.run(*command, "last", "6000000", "x")
        site.expect(r"PROBLEM: redis. rejects writes that need memory")
        site.run("connect", "--", "FLUSHDB")
        site.expect("EVENT: database 0 has lost 5 of its 5 keys")


def test_failed_backup(site):
    jump, backup = site.machines.jump, f"systemctl start {UNIT}-backup"
    shell(jump, f"cp -p /etc/{UNIT}.json /srv/good")
    shell(jump, f"""jq '.logins.backup[0].password = "wrong"' /srv/good >/etc/{UNIT}.json""")
    with suppress(RedisHaError):
        shell(jump, backup)
    with site.problem("the last backup failed"):
        shell(jump, f"cp -p /srv/good /etc/{UNIT}.json; {backup}")


def test_alarm(site):
    record = f"{REPLACED}/appendonlydir.replaced-2000-01-01-000000"
    shell(site.server("redis2"), f"install -d -o redis {REPLACED}; touch {record}.alarm {record}")
    with site.problem("redis2: a full sync replaced data"):
        site.run("heal", "--acknowledge")


@pytest.mark.parametrize(("unit", "words"), [("guard", ": guard is not"), ("server", " is down")])
def test_dead_process_of_a_replica(site, unit, words):
    _, replica = site.roles()
    shell(site.server(replica), f"systemctl stop redis-{unit}")
    with site.problem(f"{replica}{words}"):
        site.run("up")


def test_unit_says_how_to_rebuild_after_an_upgrade_of_python(site):
    jump = site.machines.jump
    shell(
        jump, f"cd {CHECKOUT}/.venv/lib; mv python3.* python3.0; systemctl restart {UNIT}-monitor"
    )
    advice = wait_until(
        lambda: re.search("writable; run `(.*)`", shell(jump, f"journalctl -u {UNIT}-monitor")),
        what="the advice",
        timeout_s=30,
    )
    shell(jump, advice[1])
    site.expect("STARTED")
