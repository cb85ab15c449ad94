"""Addresses, logins and passwords of existing machines."""

from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.errors import InventoryError
from redis_ha.inventory.hosts import Hosts, SshAddress, read_source, with_host_numbers

FINE = """
[hosts]
sudo_password = "command: pass show servers/sudo"
[[nodes]]
name = "redis1"
address = "192.0.2.11"
roles = ["redis"]
sentinels = [26379]
[[nodes]]
name = "redis2"
address = "192.0.2.12"
login = "ops@redis2.example.com:2222"
roles = ["redis"]
sentinels = [26379]
"""


def load(text: str, folder: Path) -> inventory.Inventory:
    path = folder / "mine.toml"
    path.write_text(text)
    return inventory.load(str(path))


def test_node_with_an_address_needs_no_host_number(tmp_path: Path) -> None:
    loaded = load(FINE, tmp_path)
    assert [(node.address, node.host) for node in loaded.nodes] == [
        ("192.0.2.11", 11),
        ("192.0.2.12", 12),
    ]


def test_numbers_do_not_repeat_those_of_other_nodes() -> None:
    nodes = [{"address": "a"}, {"host": 11}, {"address": "b"}, {"address": "c", "host": 13}]
    assert [node["host"] for node in with_host_numbers(nodes)] == [12, 11, 14, 13]


def test_site_shares_settings_between_its_environments(tmp_path: Path) -> None:
    (tmp_path / "production.toml").write_text(FINE)
    validation = 'extends = "production.toml"\n[hosts]\nallow = ["drill"]\n' + "".join(
        f'[[nodes]]\nname = "redis{n}"\naddress = "198.51.100.{n}"\nlogin = ""\n' for n in (1, 2)
    )
    loaded = load(validation, tmp_path)
    assert loaded.table(Hosts).allow == ("drill",)
    assert loaded.table(Hosts).sudo_password.startswith("command:")
    assert [node.address for node in loaded.nodes] == ["198.51.100.1", "198.51.100.2"]


SECRET = "hunter2 hunter2"
REFUSED = {
    "a password": (
        "command: pass show servers/sudo",
        SECRET,
        "hosts.sudo_password: takes `prompt`",
    ),
    "same address": ("192.0.2.12", "192.0.2.11", "nodes.address: `192.0.2.11` is used 2 times"),
    "both families": ("192.0.2.12", "fd00::12", "nodes.address: takes either IPv4 or IPv6"),
    "a name": ("192.0.2.12", "redis2", "host names go in `login`"),
    "loopback": ("192.0.2.12", "127.0.0.1", "at which the other nodes can reach this one"),
    "an option of ssh": ("ops@redis2.example.com:2222", "-oProxyCommand=x", "nodes[1].login: "),
    "one without address": ('address = "192.0.2.12"', "host = 12", "redis2 has none"),
}


@pytest.mark.parametrize(("old", "new", "message"), REFUSED.values(), ids=REFUSED)
def test_mistake_is_explained(old: str, new: str, message: str, tmp_path: Path) -> None:
    assert old in FINE
    with pytest.raises(InventoryError) as caught:
        load(FINE.replace(old, new), tmp_path)
    assert message in str(caught.value)
    assert SECRET not in str(caught.value)


LOGINS = {
    "redis1": SshAddress("redis1"),
    "ops@redis1:2222": SshAddress("redis1", "ops", 2222),
    "fd00::11": SshAddress("fd00::11"),
    "ops@[fd00::11]:22": SshAddress("fd00::11", "ops", 22),
}


@pytest.mark.parametrize(("text", "login"), LOGINS.items())
def test_login_is_read(text: str, login: SshAddress) -> None:
    assert SshAddress.read(text) == login


def test_source_of_a_password_is_read() -> None:
    assert read_source("prompt") == ("prompt", "")
    assert read_source("file: ~/sudo") == ("file", "~/sudo")
    assert read_source("env:") is None
