"""The page of `render --to`, followed step by step on bare machines."""

import re
import subprocess
from pathlib import Path

import pytest

from redis_ha import ports
from redis_ha.nodes import Node
from redis_ha.nodes.certificates import Store
from redis_ha.operations.export import PAGE
from redis_ha.wait import wait_until
from tests.contract.inv import Inv, run
from tests.suites.support.machines import JUMP, Machines, machines

__all__ = ["machines"]
pytestmark = [pytest.mark.week, pytest.mark.timeout(900)]
SERVER, PROXY = 'roles = ["redis"]\nsentinels = [26379]', 'roles = ["proxy"]'
AS_OPERATOR = ("--user", "operator", "--sentinel-user", "operator")


def render(machines: Machines) -> Path:
    """Write the folder for three servers and a proxy, with users, TLS and a firewall."""
    own_address = ports.own_address(machines.jump.address)
    text = f'[access]\ntls = true\nallow_from = ["{own_address}"]\n'
    for name, node in machines.environment.nodes.items():
        roles = PROXY if name == JUMP else SERVER
        text += f'[[nodes]]\nname = "{name}"\naddress = "{node.address}"\n{roles}\n'
    inventory, folder = machines.folder / "by-hand.toml", machines.folder / "rendered"
    inventory.write_text(text)
    result = Inv(inventory, "hosts")("render", "--to", str(folder))
    assert result.status == 0, result.err
    return folder


def install(node: Node, folder: Path, store: Store, section: str) -> None:
    """Copy the folder of a machine with its certificates, and run the commands of its section."""
    paths = (path for path in folder.rglob("*") if path.is_file())
    files = {str(path.relative_to(folder)): path.read_bytes() for path in paths}
    files |= {"ca.crt": store.trusted.encode(), "node.pem": store.text_for(node).encode()}
    with node.upload(files) as copy:
        for command in re.findall(r"^# (.+)", section, re.MULTILINE):
            node.run("sh", "-c", f"cd {copy} && {command}", sudo=True, timeout_s=600)


def through_proxy(node: Node, password: str, command: str, expected: str) -> None:
    """Wait for a reply of the master behind the node's proxy."""
    request = f"AUTH app {password}\r\n{command}\r\nQUIT\r\n"
    wait_until(
        lambda: node.feed(request, "curl", "-sm", "5", "telnet://127.0.0.1:6379").stdout,
        accept=lambda replies: expected in replies,
        what=f"the reply to {command}",
        timeout_s=60,
    )


def test_steps_give_a_protected_set_that_fails_over(machines: Machines) -> None:
    environment, folder = machines.environment, render(machines)
    store = Store(machines.folder, "by-hand")
    store.trust(store.complete(environment.sentinel_nodes))
    head, *sections = (folder / PAGE).read_text().split("\n### ")

    (command,) = re.findall(r"^\$ (.+)", head, re.MULTILINE)
    subprocess.run(command.split(), cwd=folder, check=True)
    for section in sections:
        name = section.split()[0]
        install(environment.node(name), folder / name, store, section)

    master = environment.node("server1")
    operator, app = ((folder / f"user_{user}.password").read_text() for user in ("operator", "app"))
    words = ("status", "--sentinels", master.address, "--ca", str(store.path), *AS_OPERATOR)
    wait_until(
        lambda: run(*words, REDIS_HA_REDIS_PASSWORD=operator, REDIS_HA_SENTINEL_PASSWORD=operator),
        accept=lambda result: result.status == 0,
        what="a healthy set",
        timeout_s=60,
    )
    assert "redis_ha_firewall" in master.run("nft", "list", "tables", sudo=True).stdout
    through_proxy(machines.jump, app, "SET key before\r\nWAIT 2 3000", "+OK\r\n+OK\r\n:2")
    master.run("systemctl", "stop", "redis-server", sudo=True)
    through_proxy(machines.jump, app, "SET key before GET", "before")
