"""Routine commands on existing machines with TLS, users and the firewall, while a client writes."""

import shutil
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from functools import partial
from ipaddress import ip_address

import pytest

from redis_ha import ports, state
from redis_ha.cluster.changing.wait import wait_healthy
from redis_ha.nodes.environment import opened
from redis_ha.providers import ssh_keys
from redis_ha.roles.layout import DEFAULT_LAYOUT
from redis_ha.verdict.read import read_verdict
from redis_ha.wait import now_s
from tests.contract.inv import Inv
from tests.relay import relays
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import JUMP, NAME, container, machines
from tests.suites.support.team import Application

__all__ = ["machines"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(3600)]
SECOND = f"{NAME}-second"
DELAY_S = 0.3
UNITS = ("redis-server", "redis-sentinel", "redis-guard")
CLONED = ("etc/redis", "etc/redis-ha", "var/lib/redis", "var/lib/redis-ha")
NODE = """
[[nodes]]
name = "redis{number}"
address = "{address}"
login = "{login}"
roles = ["redis"]
sentinels = [{port}]
"""


class Site:
    """The machines by number, and the operator's inventories for them."""

    def __init__(self, machines):
        self.machines, nodes = machines, machines.environment.nodes
        self.addresses = {number: nodes[f"server{number}"].address for number in (1, 2, 3, 4)}
        self.application = Application([self.addresses[number] for number in (1, 2, 3)])

    def inventory(self, numbers=(1, 2, 3), more="", *, name=NAME, port=26379, logins=None):
        """Write an inventory, accept the host keys, and return the command for it."""
        environment, logins = self.machines.environment, logins or {}
        access = environment.provider.hosts()[0].access
        text = f'[hosts]\nuser = "{access.user}"\nkey = "{access.key}"\n{more}\n'
        text += f'[access]\ntls = true\nallow_from = ["{ports.own_address(self.addresses[1])}"]\n'
        keys = {}
        for number in numbers:
            address = self.addresses[number]
            login = logins.get(number, address)
            text += NODE.format(number=number, address=address, login=login, port=port)
            key = ssh_keys.ensure_key(environment.folder / f"host_server{number}_ed25519")[1]
            keys |= dict.fromkeys((address, "[{}]:{}".format(*f"{login}:22".split(":"))), key)
            keys[login] = key
        known = state.folder(name, "hosts") / "known_hosts"
        with known.open("a") as file:
            file.writelines(f"{host} {key}\n" for host, key in keys.items())
        (path := self.machines.folder / f"{name}.toml").write_text(text)
        return Inv(path, "hosts")

    def command(self, name, *words):
        """Return a command for a machine; it needs no network."""
        environment = self.machines.environment
        node = environment.node(name if name == JUMP else f"server{name}")
        return ("docker", "exec", "--interactive", container(environment, node), *words)

    def run(self, name, *words, check=True):
        return subprocess.run(
            self.command(name, *words), check=check, capture_output=True, text=True, input=""
        )

    def is_open(self, number, port):
        """Return whether a machine outside the set and the allowed networks reaches a port."""
        path = f"/dev/tcp/{self.addresses[number]}/{port}"
        return self.run(JUMP, "bash", "-c", 'exec 3<>"$0"', path, check=False).returncode == 0

    def running(self, number):
        states = self.run(number, "systemctl", "is-active", *UNITS, check=False).stdout
        return states.split().count("active")

    def move(self, number):
        """Give a machine another address while its servers run."""
        old = self.addresses[number]
        self.addresses[number] = new = str(ip_address(old) + 20)
        _, device, *_ = self.run(number, "ip", "-o", "address", "show", "to", old).stdout.split()
        self.run(number, "ip", "address", "delete", f"{old}/24", "dev", device)
        self.run(number, "ip", "address", "add", f"{new}/24", "dev", device)

    def up(self, numbers=(1, 2, 3), more=""):
        """Run `up`; check the set, its firewall, and all confirmed writes."""
        inv, start_s = self.inventory(numbers, more), now_s()
        result = succeeded(inv("up"))
        sys.stdout.write(f"up with {numbers}: {now_s() - start_s:.0f} s\n{result.err}")
        status = succeeded(inv("status", "--json")).record
        assert [one["address"] for one in status["nodes"]] == [*map(self.addresses.get, numbers)]
        assert (status["strangers"], status["failover_ready"]) == ([], True)
        assert {one["port"] for one in status["sentinels"]} == {26379}
        for number, node in zip(numbers, status["nodes"], strict=True):
            assert [self.is_open(number, port) for port in (22, node["port"], 26379)] == [1, 0, 0]
        self.application.sentinels = [(self.addresses[number], 26379) for number in numbers]
        if self.application.is_alive():
            self.application.require_all_writes()
        return status


@pytest.fixture(scope="module")
def new_site(machines):
    yield Site(machines)
    shutil.rmtree(state.STATE / SECOND, ignore_errors=True)


@pytest.fixture(scope="module")
def site(new_site):
    new_site.up()
    new_site.application.configure(state.folder(NAME, "hosts"))
    new_site.application.start()
    yield new_site
    new_site.application.stop()


def test_address_behind_nat_stops_up_before_it_installs_anything(new_site):
    own = new_site.addresses[3]
    new_site.addresses[3] = str(ip_address(own) + 100)
    try:
        result = new_site.inventory(logins={3: own})("up")
    finally:
        new_site.addresses[3] = own
    assert (result.status, "behind NAT" in result.error, own in result.error) == (2, True, True)
    for number in (1, 2, 3):
        assert new_site.run(number, "test", "-e", "/etc/redis", check=False).returncode


def test_second_set_is_refused_and_opens_no_port(site):
    second = site.inventory(more="[redis]\nport = 6380", name=SECOND, port=26380)
    for command in ("up", "secrets.recover"):
        result = second(command)
        assert (result.status, "can host only one set" in result.error) == (2, True), result.err
        assert "secrets.recover" not in result.error
    assert not any(site.is_open(number, port) for number in (1, 2, 3) for port in (6379, 26379))
    assert " 0 changed" in succeeded(site.inventory()("provision")).out


def test_refused_change_of_ports_leaves_the_old_ones_closed(site):
    more = "[redis]\nport = 6380\ndirectives = { appendfilename = 'other.aof' }"
    result = site.inventory(more=more, port=26380)("provision")
    assert "keep the old value" in result.error  # by then the firewall has changed
    assert not any(site.is_open(number, port) for number in (1, 2, 3) for port in (6379, 26379))
    site.up()
    assert "6380" not in site.run(1, "nft", "list", "ruleset").stdout


def test_maxmemory_above_the_memory_gets_a_warning(site):
    inv = site.inventory(more='[redis]\nmaxmemory = "9000gb"')
    assert "does not fit into redis1" in inv("provision", "--check").out
    assert any(
        "does not fit into redis1" in one["detail"] for one in inv("doctor", "--json").record
    )


@contextmanager
def slow_link(address, port, delay_s):
    """Yield a port of 127.0.0.1 that leads to another one."""
    with relays({("127.0.0.1", 0): (address, port)}, delay_s) as (own_port,):
        yield own_port


def test_status_says_healthy_over_a_slow_link(site, rounds):
    with ExitStack() as stack:
        links = {
            n: stack.enter_context(slow_link(site.addresses[n], 22, DELAY_S)) for n in (1, 2, 3)
        }
        inv = site.inventory(logins={number: f"127.0.0.1:{port}" for number, port in links.items()})
        for _ in range(rounds):
            start_s = now_s()
            verdict = succeeded(inv("status")).out.partition("\n")[0]
            sys.stdout.write(f"{now_s() - start_s:.1f} s: {verdict}\n")
            assert verdict.startswith("healthy")


def test_master_without_a_login_is_not_reported_as_down(site):
    master = succeeded(site.inventory()("status", "--json")).record["master"]
    result = site.inventory(logins={int(master[-1]): "127.0.0.1:1"})("status")
    assert (result.status, f"{master} answers the Sentinels, but" in result.error) == (1, True)
    assert not any(text in result.out + result.error for text in ("is down", " up`", "not work"))


def test_replica_that_has_just_frozen_is_down(site):
    inv = site.inventory()
    with opened(str(inv.inventory), inv.provider) as environment:
        name = read_verdict(environment).snapshot.replicas[0].name
        send = partial(site.run, int(name[-1]), "systemctl", "kill", "redis-server", "--signal")
        send("STOP")
        try:
            problems = read_verdict(environment).problems
        finally:
            send("CONT")
        wait_healthy(environment)
    assert f"{name} is down" in map(str, problems)


def fail_to_add_a_node(site, file):
    """Run `up` with a fourth node, while a file of the third one cannot be replaced."""
    site.run(3, "mount", "--bind", file, file)
    try:
        result = site.inventory((1, 2, 3, 4))("up")
    finally:
        site.run(3, "umount", file)
    assert result.status
    assert f"cannot write {file}" in result.err


def test_new_node_does_not_start_before_all_guards_know_it(site):
    fail_to_add_a_node(site, "/etc/redis/guard.conf")
    assert site.running(4) == 0
    site.up()


def test_failed_addition_is_taken_back(site):
    script = f"{DEFAULT_LAYOUT.scripts}/data-disk.sh"
    site.run(3, "sed", "-i", "$a # outdated", script)
    fail_to_add_a_node(site, script)
    assert site.running(4) == len(UNITS)
    site.up()
    assert site.running(4) == 0


def test_machine_of_the_master_changes_its_address(site):
    master = succeeded(site.inventory()("status", "--json")).record["master"]
    site.move(int(master[-1]))
    site.up()


def test_machine_of_a_replica_boots_with_another_address(site):
    nodes = succeeded(site.inventory()("status", "--json")).record["nodes"]
    number = next(int(node["name"][-1]) for node in nodes if node["role"] == "replica")
    site.run(number, "systemctl", "stop", *UNITS)
    site.move(number)
    site.run(number, "systemctl", "start", "--no-block", *UNITS)
    site.up()


def test_clone_joins_beside_its_original(site):
    """The fourth machine has the packages since the failed addition."""
    site.run(4, "rm", "-rf", *(f"/{folder}" for folder in CLONED))
    copy = subprocess.run(
        site.command(2, "tar", "-cC", "/", *CLONED), capture_output=True, check=False
    )
    subprocess.run(site.command(4, "tar", "-xC", "/"), input=copy.stdout, check=True)
    site.run(4, "systemctl", "enable", "--now", "--no-block", *UNITS)
    site.up((1, 2, 3, 4), "[sentinel]\nquorum = 3")
    succeeded(site.inventory((1, 2, 3, 4), "[sentinel]\nquorum = 3")("switchover", "redis4"))
    site.application.require_all_writes()
