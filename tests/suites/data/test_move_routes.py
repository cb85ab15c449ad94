"""The routes of docs/moving.md on existing machines, the first of which runs Debian's Redis."""

import json
import re

import pytest

from redis_ha.nodes import unfinished_move
from redis_ha.text import bracketed
from tests.manual.reader import steps
from tests.suites.support import move
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import new_machines
from tests.suites.support.move import PASSWORD, NewSet, SourceServer, advised, running, writing
from tests.unit.docs.pages import Page, page

pytestmark = [pytest.mark.night, pytest.mark.timeout(1800)]
machines = pytest.fixture(name="machines")(new_machines)

KEYS = 1000
FILL = f"for number = 1, {KEYS} do redis.call('SET', 'old:' .. number, number) end"
EXAMPLE = "192.0.2.11"


@pytest.fixture
def nodes(machines):
    machines.accept_host_keys()
    return NewSet(machines.inventory(allow='["down --purge"]'))


@pytest.fixture
def server(machines):
    """Return the first machine, with keys in Debian's Redis."""
    node = machines.environment.node("server1")
    node.run("apt-get", "update", sudo=True, timeout_s=600)
    node.run("apt-get", "install", "--yes", "redis-server", sudo=True, timeout_s=600)
    node.run("systemctl", "enable", "--now", "redis-server", sudo=True)
    node.run("redis-cli", "EVAL", FILL, "0")
    return node


def commands(machines, heading):
    """Return the commands of one section of the guide, with the address of the first machine."""
    section = page("docs/moving.md").text.split(f"### {heading}\n")[1].split("\n#")[0]
    address = machines.addresses["server1"]
    section = section.replace(f"//{EXAMPLE}", f"//{bracketed(address)}").replace(EXAMPLE, address)
    return [step.command for step in steps(Page(heading, section))]


def follow(nodes, refusal, command):
    """Run a task that both the guide and the refusal name."""
    assert f"`{command}`" in refusal
    return nodes.follow(f"`{command}`", "*")


def assert_all_keys_are_kept(nodes, server):
    assert succeeded(nodes.inv("status", "--json")).record["failover_ready"]
    for name in ("redis1", "redis2", "redis3"):
        with nodes.client(name) as client:
            assert client.dbsize() == KEYS
    check = "redis-check-rdb /var/lib/redis/dump.rdb.replaced-*"
    assert f"{KEYS} keys read" in server.run("sh", "-c", check, sudo=True).stdout


@pytest.mark.parametrize("appendonly", ["no", "yes"])
def test_install_in_its_place(machines, server, nodes, appendonly):
    server.run("redis-cli", "CONFIG", "SET", "appendonly", appendonly, "save", "")
    refusal = nodes.inv("up").error
    url = advised(refusal, "* up --from *").split()[-1]
    assert nodes.inv("up", "--from", url, "--yes").error == refusal
    assert unfinished_move.read(nodes.inv.folder) is None
    left_by_0_7_0 = {"url": url, "phase": "copying", "inventory": "", "run_id": ""}
    (nodes.inv.folder / unfinished_move.FILE).write_text(json.dumps(left_by_0_7_0))

    *on_server, install = commands(machines, "Install in its place")
    for command in on_server:
        server.run("sh", "-c", command)
    follow(nodes, refusal, install)
    assert unfinished_move.read(nodes.inv.folder) is None
    assert_all_keys_are_kept(nodes, server)

    assert "local clients" not in nodes.inv("doctor").out
    server.run("systemd-run", "redis-cli", "-r", "-1", "-i", "1", "PING", sudo=True)
    assert "local clients" in nodes.inv("doctor").out


def test_move_to_the_other_two(machines, server, nodes):
    refusal, inventory = nodes.inv("up").error, nodes.inv.inventory
    listen, move_in, stop, add = commands(machines, "Move to the other two")
    all_three = inventory.read_text()
    inventory.write_text(re.sub(r'\[\[nodes\]\]\nname = "redis1"(\n.+)+', "", all_three))
    server.run("sh", "-c", listen)
    server.run("redis-cli", "CONFIG", "SET", "protected-mode", "yes")
    advice = nodes.inv(*move_in.split()[1:], "--yes").error
    server.run("redis-cli", *advised(advice, "CONFIG *").split())
    follow(nodes, refusal, move_in)
    assert "NOREPLICAS" in server.run("redis-cli", "SET", "late", "1").stdout
    with nodes.client() as client:
        client.rename("old:1", "new")

    server.run("sh", "-c", stop)
    inventory.write_text(all_three)
    follow(nodes, refusal, add)
    assert_all_keys_are_kept(nodes, server)
    assert nodes.has("redis1", "new")
    assert "belongs to the set" in follow(nodes, refusal, move_in).out


def test_move_go_back_and_move_again(machines, nodes, tmp_path):
    gateway = f"{machines.jump.address.rpartition('.')[0]}.1"
    with running(SourceServer(tmp_path / "source", gateway, password=PASSWORD)) as source:
        args = ("up", "--from", source.url, *move.password_options(tmp_path), "--yes")
        first, leftover = machines.environment.node("server1"), "/var/lib/redis/appendonly.aof"
        first.run("install", "-D", "/etc/hostname", leftover, sudo=True)
        assert "/var/lib/redis" in nodes.inv(*args).error
        first.run("mv", leftover, "/var/backups", sudo=True)
        with writing(source, pause_s=0.02) as writes:
            move.reopen(source, succeeded(nodes.inv(*args)).out)
            source("EVAL", FILL, 0)
            refusal = nodes.inv(*args)
            assert refusal.status == 1
            nodes.follow(refusal.error, "down --purge *")
            machines.accept_host_keys()
            nodes.follow(refusal.error, "up --from *")
        assert not source.takes_writes()
        assert nodes.missing(writes) == 0
        assert nodes.has("redis3", f"old:{KEYS}")
        assert succeeded(nodes.inv("status", "--json")).record["failover_ready"]
