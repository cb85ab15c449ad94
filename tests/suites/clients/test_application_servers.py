"""The example inventory with proxies on application servers, with TLS, users and the firewall.

The tests build on each other, and follow the steps in the manual's page on clients.
"""

import re
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from urllib.parse import unquote, urlsplit

import pytest

from redis_ha.nodes import Node
from redis_ha.templates import PROJECT
from redis_ha.wait import wait_until
from tests.contract.inv import Inv
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import JUMP, Machines, machines

__all__ = ["machines"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]

EXAMPLE = PROJECT / "inventories/applications.example.toml"
APPLICATION_SERVERS = ("application", JUMP)
MACHINES = ("server1", "server2", "server3", *APPLICATION_SERVERS)
"""The machines for the nodes of the example, in their order."""
CLIENT = """
exec 3<>/dev/tcp/{url.hostname}/{url.port}
printf '%s\\r\\n' {login} {command} QUIT >&3
timeout 10 cat <&3
"""


def services(node: Node) -> set[str]:
    """Return the services that start with a machine."""
    units = node.run("systemctl", "list-unit-files", "--state=enabled", "--type=service").stdout
    return set(re.findall(r"^(\S+)\.service", units, re.MULTILINE))


@pytest.fixture(scope="module")
def servers(machines: Machines) -> dict[Node, set[str]]:
    """Return the application servers with the services that they have before `up`."""
    return {node: services(node) for node in map(machines.environment.node, APPLICATION_SERVERS)}


@pytest.fixture(scope="module")
def inv(machines: Machines, servers: dict[Node, set[str]]) -> Inv:
    """Fill in the login and the addresses of the example, and run `up`."""
    command = machines.inventory()
    login = command.inventory.read_text().partition("\n[[nodes]]")[0]
    addresses = (f'address = "{machines.addresses[name]}"' for name in MACHINES)
    text = re.sub(r'address = ".*"', lambda _: next(addresses), EXAMPLE.read_text())
    command.inventory.write_text(re.sub(r"\[hosts\]\nuser = .*", login, text))
    machines.accept_host_keys()
    with command.start("up") as process:  # the packages take longer than other commands may
        output = process.communicate()
    assert process.returncode == 0, output
    return command


@pytest.fixture
def url(inv: Inv) -> str:
    return read_url(inv)


def read_url(inv: Inv) -> str:
    lines = shlex.split(succeeded(inv("connect", "env", "--no-cache")).out, comments=True)
    return dict(line.split("=", 1) for line in lines)["REDIS_URL"]


def ask(node: Node, url: str, command: str) -> str:
    """Send a command as an application on a node that knows only the URL; return the replies."""
    parts = urlsplit(url)
    login = shlex.quote(f"AUTH {parts.username} {unquote(parts.password or '')}")
    script = CLIENT.format(url=parts, login=login, command=shlex.quote(command))
    return node.run("bash", "-c", script, check=False).stdout


def test_application_servers_get_only_the_proxy(inv: Inv, servers: dict[Node, set[str]]) -> None:
    for node, before in servers.items():
        assert services(node) == before | {"redis-proxy"}
        assert "redis_ha" not in node.run("nft", "list", "tables", sudo=True).stdout
        assert not node.run("test", "-e", "/etc/sysctl.d/60-redis-ha.conf", check=False).ok
    assert " 0 changed" in succeeded(inv("provision")).out
    assert inv("status", "--json").record["healthy"]
    succeeded(inv("doctor"))


def test_applications_need_only_the_url(
    machines: Machines, servers: dict[Node, set[str]], url: str
) -> None:
    first, second = servers
    assert ask(first, url, "SET greeting hello").split() == ["+OK"] * 3
    assert "hello" in ask(second, url, "GET greeting")
    assert "\napp" in ask(second, url, "ACL WHOAMI")
    master = machines.environment.node("server1")
    assert "redis_ha_firewall" in master.run("nft", "list", "tables", sudo=True).stdout
    assert re.search(
        r"^tls-port 6379",
        master.run("cat", "/etc/redis/redis.conf", sudo=True).stdout,
        re.MULTILINE,
    )


def edit(inv: Inv, old: str, new: str) -> None:
    text = inv.inventory.read_text()
    assert old in text
    inv.inventory.write_text(text.replace(old, new))


@contextmanager
def without_logins(machines: Machines, node: Node) -> Iterator[None]:
    """Drop all SSH connections from the jump host to a machine."""
    jump = machines.addresses[JUMP]
    rule = f"ip{'6' * (':' in jump)} saddr {jump} tcp dport 22 drop"
    table = (
        f"table inet no_logins {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}"
    )
    node.run("nft", table, sudo=True)
    try:
        yield
    finally:
        node.run("nft", "delete table inet no_logins", sudo=True)


def test_work_on_the_set_goes_on_without_an_application_server(
    inv: Inv, machines: Machines, servers: dict[Node, set[str]], url: str
) -> None:
    """Its proxy keeps running, and shows that no command has locked it out."""
    (app1, _), redis3 = servers, machines.environment.node("server3")
    address = machines.addresses[app1.name]
    with without_logins(machines, app1):
        redis3.run("systemctl", "stop", "redis-server", sudo=True)
        edit(inv, 'maxmemory = "2gb"', 'maxmemory = "1gb"')
        edit(inv, '"192.0.2.200"', '"192.0.2.201"')
        result = inv("up")
        assert (result.status, result.err.count("app1: ")) == (1, 1), result.err
        assert "app1: " in result.error
        assert inv("status", "--json").record["healthy"]
        maxmemory = inv("connect", "--user", "operator", "--", "CONFIG", "GET", "maxmemory")
        assert str(2**30) in maxmemory.out
        rules = redis3.run("nft", "list", "table", "inet", "redis_ha_firewall", sudo=True).stdout
        assert (address in rules, "192.0.2.201" in rules) == (True, True)

        succeeded(inv("certificates.renew"))
        succeeded(inv("leave", "--check"))
        result = inv("secrets.rotate", "--only", "monitor")
        assert (result.status, "(monitor: app1)" in result.error) == (1, True), result.err
        edit(inv, "tls = true", "tls = false")
        refused = [inv("up")]
        edit(inv, "tls = false", "tls = true")
        refused += [inv("certificates.renew", "--ca"), inv("secrets.rotate", "--finish")]
        for result in refused:
            assert (result.status, "would lock out app1" in result.error) == (2, True), result.err
        assert "hello" in ask(app1, url, "GET greeting")
    succeeded(inv("secrets.rotate"))
    succeeded(inv("up"))
    assert "hello" in ask(app1, url, "GET greeting")


def test_application_without_a_connection_survives_a_rotation(
    inv: Inv, servers: dict[Node, set[str]], url: str
) -> None:
    node, _ = servers
    assert inv("secrets.rotate", "--only", "app").status == 1
    assert "the old passwords of app are still valid" in succeeded(inv("status")).out
    new_url = read_url(inv)
    assert new_url != url
    assert all("hello" in ask(node, one, "GET greeting") for one in (url, new_url))
    succeeded(inv("secrets.rotate"))
    assert "WRONGPASS" in ask(node, url, "GET greeting")
    assert "hello" in ask(node, new_url, "GET greeting")


def test_applications_go_on_without_the_machine_of_the_master(
    inv: Inv, machines: Machines, servers: dict[Node, set[str]], url: str
) -> None:
    assert succeeded(inv("connect", "--", "PING")).err.endswith("master: redis1\n")
    machines.environment.provider.cut_power(["server1"])
    wait_until(
        lambda: [ask(node, url, "APPEND greeting !") for node in servers],
        accept=lambda replies: all("\n:" in reply for reply in replies),
        what="both applications write",
        timeout_s=60,
    )
    assert all("hello!" in ask(node, url, "GET greeting") for node in servers)
    assert url in succeeded(inv("connect", "env", "--no-cache")).out
