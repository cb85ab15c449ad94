"""The configuration of Redis Commander."""

import json
from dataclasses import replace
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

import bcrypt
import pytest

from redis_ha import inventory
from redis_ha.errors import NotApplicable
from redis_ha.inventory import Inventory
from redis_ha.nodes.environment import Environment
from redis_ha.optional.commander import provision as commander_provision
from redis_ha.optional.commander.provision import DIGEST, password_hash
from redis_ha.optional.commander.role import ROLE, SETTINGS, Commander
from redis_ha.provision import files
from redis_ha.provision.apply import provision
from tests.unit.builders import SECRETS, changed, folders, make_folders

FIREWALL, UNIT_FILE = ROLE.files[1].path, ROLE.files[2].path
PASSWORD = SECRETS["commander"]


def environment(tmp_path: Path, **changes: Any) -> Environment:
    default = inventory.load("default")
    built = folders(tmp_path, default.with_tables(Commander(**changes)))
    make_folders(built)
    return built


def rendered(tmp_path: Path, **changes: Any) -> dict[str, str]:
    """Return the text of each file of the console on a machine."""
    built = environment(tmp_path, **changes)
    node = built.node("redis1")
    place = replace(files.context_for(built, node, "redis1"), is_machine=True)
    place = place.with_variables(commander_provision.variables(built, node, {}))
    return {file.path: files.render_file(place, file) for file in files.files_for(place, [ROLE])}


def settings(tmp_path: Path, **changes: Any) -> dict[str, Any]:
    config: dict[str, Any] = json.loads(rendered(tmp_path, **changes)[SETTINGS])
    return config


def test_redis_commander_is_read_only_and_local_by_default(tmp_path: Path) -> None:
    config = settings(tmp_path)
    assert config["redis"]["readOnly"] is True
    assert config["noSave"] is True
    assert config["server"]["address"] == "127.0.0.11"
    assert config["server"]["trustProxy"] is False
    login = config["server"]["httpAuth"]
    assert login["username"] == "operator"
    assert "password" not in login
    assert bcrypt.checkpw(PASSWORD.encode(), login["passwordHash"].encode())


def test_redis_commander_connects_to_each_database_through_all_sentinels(tmp_path: Path) -> None:
    connections = settings(tmp_path, databases=(0, 3))["connections"]
    assert [connection["dbIndex"] for connection in connections] == [0, 3]
    for connection in connections:
        assert connection["sentinels"] == [
            {"host": f"127.0.0.{number}", "port": 26379} for number in (11, 12, 13)
        ]
        assert connection["sentinelName"] == "mymaster"
        assert "host" not in connection


def test_inventory_settings_open_redis_commander(tmp_path: Path) -> None:
    proxies = (IPv4Network("192.0.2.0/24"), IPv4Network("198.51.100.7/32"))
    config = settings(
        tmp_path, listen="all", read_only=False, url_prefix="/redis", trusted_proxies=proxies
    )
    assert config["redis"]["readOnly"] is False
    assert config["server"]["address"] == "0.0.0.0"
    assert config["server"]["urlPrefix"] == "/redis"
    assert config["server"]["trustProxy"] == "192.0.2.0/24,198.51.100.7/32"


def test_firewall_accepts_only_localhost_and_allowed_networks(tmp_path: Path) -> None:
    closed = rendered(tmp_path)[FIREWALL]
    assert "iif lo tcp dport 8081 accept" in closed
    assert "saddr" not in closed
    allowed = rendered(tmp_path, allow_from=(IPv4Network("192.0.2.0/24"),), port=9000)[FIREWALL]
    lines = [line.strip() for line in allowed.splitlines()]
    assert "ip saddr { 192.0.2.0/24 } tcp dport 9000 accept" in lines
    assert lines.index("tcp dport 9000 drop") > lines.index(
        "ip saddr { 192.0.2.0/24 } tcp dport 9000 accept"
    )


def test_unit_has_no_secret_and_does_not_run_as_root(tmp_path: Path) -> None:
    unit = rendered(tmp_path)[UNIT_FILE]
    assert SECRETS.masked(unit) == unit
    assert "User=redis-commander" in unit
    assert "Restart=on-failure" in unit


def test_hash_of_an_unchanged_password_is_reused(tmp_path: Path) -> None:
    current = rendered(tmp_path)[SETTINGS]
    assert password_hash(PASSWORD, current) in current


@pytest.mark.parametrize(
    "current",
    [None, "", "{", "[]", '{"server": {}}', '{"server": {"httpAuth": {"passwordHash": "x"}}}'],
)
def test_invalid_hash_is_replaced(current: str | None) -> None:
    new_hash = password_hash("a password", current)
    assert bcrypt.checkpw(b"a password", new_hash.encode())


def test_hash_of_an_old_password_is_replaced() -> None:
    old = password_hash("before", None)
    current = json.dumps({"server": {"httpAuth": {"passwordHash": old}}})
    assert password_hash("before", current) == old
    assert bcrypt.checkpw(b"after", password_hash("after", current).encode())


def without_role(topology: Inventory) -> Inventory:
    nodes = tuple(
        changed(node, roles=tuple(role for role in node.roles if role != "commander"))
        for node in topology.nodes
    )
    return changed(topology, nodes=nodes)


def test_inventory_without_redis_commander_is_refused(tmp_path: Path) -> None:
    built = folders(tmp_path, without_role(inventory.load("default")))
    with pytest.raises(NotApplicable, match="no node of `default` has the role commander"):
        provision(built, [ROLE], lambda step: None)


def test_local_node_requires_nodejs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(NotApplicable, match=r"Node\.js is not installed on this machine"):
        provision(environment(tmp_path), [ROLE], lambda step: None)


def test_package_is_sent_only_to_nodes_with_another_version(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    built = environment(tmp_path)
    node = built.node("redis1")
    tarball = tmp_path / "package.tgz"
    tarball.write_bytes(b"packed")
    package = commander_provision.Package(
        tarball, "0.9.0", commander_provision.package_digest(), True
    )
    monkeypatch.setattr(commander_provision, "ensure_package", lambda log: package)

    def sent(*, is_check: bool = False) -> set[str]:
        return set(commander_provision.payloads(built, [node], print, is_check=is_check)["redis1"])

    assert sent() == {"digest", "package.tgz"}
    assert sent(is_check=True) == {"digest"}
    current = Path(node.path(DIGEST))
    current.parent.mkdir(parents=True)
    current.write_text(f"{commander_provision.package_digest()}\n")
    assert sent() == {"digest"}
