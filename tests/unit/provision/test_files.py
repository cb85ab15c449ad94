"""Rendered files against tests/golden/; `GOLDEN=write pytest tests/unit/provision` renews them."""

import os
import re
from pathlib import Path

import pytest

from redis_ha import inventory, roles
from redis_ha.inventory.access import Access, ApplicationUser
from redis_ha.nodes import Node
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.environment import Environment
from redis_ha.provision import files as provision_files
from redis_ha.provision.files import NodeFile, initial_sentinel_config
from redis_ha.roles import aof_repair, guard
from redis_ha.templates import PROJECT
from tests.unit import builders

GOLDEN = PROJECT / "tests/golden"
ROOT = Path("/srv/state")


def machines(name: str) -> Environment:
    topology = inventory.load(name)
    hosts = [builders.ssh_host(spec) for spec in topology.nodes]
    return builders.environment(hosts, topology, ROOT)


def local(name: str) -> Environment:
    return builders.folders(ROOT, inventory.load(name))


def with_users() -> Environment:
    """Return an environment in which every program has its own ACL user."""
    shop = ApplicationUser(name="shop", keys=("shop:*", "cart:*"), channels=("shop",))
    report = ApplicationUser(name="report", read_only=True)
    environment = machines("default").with_tables(Access(users=(shop, report)))
    environment = environment.with_secrets(builders.secrets_with("user_shop", "user_report"))
    return environment.planned(Phase.USERS)


def rendered(environment: Environment, name: str, master: str) -> dict[str, str]:
    context = provision_files.context_for(environment, environment.node(name), master)
    return provision_files.server_configs(context)


CASES = [
    ("local", local("default"), "redis1", "redis"),
    ("local", local("default"), "redis2", "redis"),
    ("local", local("default"), "redis1", "sentinel"),
    ("machine", machines("default"), "redis1", "redis"),
    ("machine", machines("default"), "redis2", "redis"),
    ("machine", machines("default"), "redis2", "sentinel"),
    ("machine-two-nodes", machines("two-nodes"), "redis1", "redis"),
    ("machine-two-nodes", machines("two-nodes"), "redis2", "sentinel-26380"),
    ("machine-users", with_users(), "redis1", "redis"),
    ("machine-users", with_users(), "redis1", "sentinel"),
]


@pytest.mark.parametrize(
    ("kind", "environment", "name", "process"),
    [pytest.param(*case, id=f"{case[0]}-{case[2]}-{case[3]}") for case in CASES],
)
def test_configuration_equals_its_golden_file(
    kind: str, environment: Environment, name: str, process: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(provision_files, "_installed_version", lambda *_: None)
    texts = rendered(environment, name, "redis1")
    golden = GOLDEN / f"{kind}-{name}-{process}.conf"
    if os.environ.get("GOLDEN") == "write":
        golden.write_text(texts[process])
    assert texts[process] == golden.read_text()


def test_every_golden_file_is_used() -> None:
    names = {f"{kind}-{name}-{process}.conf" for kind, _, name, process in CASES}
    assert {path.name for path in GOLDEN.glob("*.conf")} == names


def test_every_server_has_a_configuration_file() -> None:
    environment = machines("two-nodes")
    for node in environment.nodes.values():
        assert tuple(rendered(environment, node.name, "redis2")) == node.servers.names


def test_only_replicas_have_replicaof() -> None:
    environment = local("default")
    for name in builders.NAMES:
        text = rendered(environment, name, "redis2")["redis"]
        assert ("\nreplicaof 127.0.0.12 6379\n" in text) is (name != "redis2")


def files_of_servers(environment: Environment, node: Node, master: str) -> list[NodeFile]:
    files = provision_files.read_files(environment, node, master)
    return [file for file in files if file.target.file.is_rewritten]


def test_differences_of_configuration_files(tmp_path: Path) -> None:
    environment = builders.folders(tmp_path)
    builders.make_folders(environment)
    node = environment.node("redis2")
    texts = rendered(environment, "redis2", "redis1")
    Path(node.path("/etc/redis/redis.conf")).write_text(
        texts["redis"].replace("databases 16", "databases 8")
    )
    redis, sentinel = files_of_servers(environment, node, "redis1")
    assert (redis.processes_to_restart, redis.path) == (("redis",), "/etc/redis/redis.conf")
    assert redis.differences == ["databases: 8 instead of 16"]
    assert redis.text == redis.new_text == texts["redis"]
    assert (sentinel.path, sentinel.current) == ("/etc/redis/sentinel.conf", None)
    assert sentinel.differences == ["the file is missing"]


def test_differences_of_plain_files(tmp_path: Path) -> None:
    environment = builders.folders(tmp_path)
    node = environment.node("redis1")
    (before,) = provision_files.read_files(
        environment, node, "redis1", [roles.registry()["commander"]]
    )
    path = Path(node.path(before.path))
    path.parent.mkdir(parents=True)
    path.write_text(before.text)
    (same,) = provision_files.read_files(
        environment, node, "redis1", [roles.registry()["commander"]]
    )
    assert (same.differs, same.differences) == (False, [])
    path.write_text(same.text.replace('"noSave": true', '"noSave": false'))
    (other,) = provision_files.read_files(
        environment, node, "redis1", [roles.registry()["commander"]]
    )
    assert other.differs
    assert other.differences[-2:] == ['-  "noSave": false,', '+  "noSave": true,']


def test_only_machines_have_systemd_units_and_firewall() -> None:
    environment = machines("default")
    node = environment.node("redis1")
    context = provision_files.context_for(environment, node, "redis1")
    paths = {file.path for file in provision_files.files_for(context, roles.of(node.spec))}
    assert paths >= {
        "/usr/local/lib/redis-ha/mend-aof.sh",
        "/etc/systemd/system/redis.service.d/10-redis-ha.conf",
        "/etc/redis-commander/firewall.nft",
        "/etc/systemd/system/redis-commander.service",
    }
    folder = local("default")
    context = provision_files.context_for(folder, folder.node("redis1"), "redis1")
    assert {file.path for file in provision_files.files_for(context, roles.of(node.spec))} == {
        "/etc/redis/redis.conf",
        "/etc/redis/sentinel.conf",
        "/etc/redis/guard.conf",
        "/usr/local/lib/redis-ha/redis-guard",
        "/usr/local/lib/redis-ha/release",
        *(file.path for file in aof_repair.FILES if not file.only_machines),
        *(file.path for file in guard.ROLE.files if file.path.startswith(guard.PACKAGE)),
        "/etc/redis-commander/local-development.json",
    }


def test_new_sentinel_gets_its_id_and_the_replicas(tmp_path: Path) -> None:
    environment = builders.folders(tmp_path)
    redis, sentinel = files_of_servers(environment, environment.node("redis2"), "redis2")
    assert redis.new_text == redis.text
    myid, replicas = sentinel.new_text.removeprefix(sentinel.text).split("\n", 1)
    assert re.fullmatch(r"sentinel myid [0-9a-f]{40}", myid)
    assert replicas == (
        "sentinel known-replica mymaster 127.0.0.11 6379\n"
        "sentinel known-replica mymaster 127.0.0.13 6379\n"
    )


def test_sentinel_ids_are_unique_and_stable() -> None:
    def names() -> list[str]:
        environment = machines("two-nodes")
        return [
            initial_sentinel_config(environment, node, process, "redis1").splitlines()[0]
            for node in environment.sentinel_nodes
            for process in node.processes.of("sentinel")
        ]

    assert len(set(names())) == 4
    assert names() == names()


def test_planned_configuration_needs_no_nodes() -> None:
    planned = provision_files.planned_texts(inventory.load("two-nodes"))
    assert {name: tuple(texts) for name, texts in planned.items()} == {
        "redis1": ("redis", "sentinel", "sentinel-26380"),
        "redis2": ("redis", "sentinel", "sentinel-26380"),
        "web1": (),
    }
    assert "replicaof 198.18.0.31 6379" in planned["redis2"]["redis"]
