"""Templates with IPv6 addresses and host names. No provider creates such nodes yet."""

import json
import re
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.cluster.reading import config_file
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Host, Ssh
from redis_ha.provision import files as provision_files
from redis_ha.provision.files import initial_sentinel_config
from redis_ha.templates import PROJECT
from tests.unit import builders

GOLDEN = PROJECT / "tests" / "golden"


@pytest.fixture
def environment() -> Environment:
    topology = inventory.load("default")
    hosts = [
        Host(spec, address, Ssh(address, "ops", Path("/nokey"), Path("/noknown")))
        for spec in topology.nodes
        for address in [f"fd00:213::{spec.host}"]
    ]
    return builders.environment(hosts, topology, Path("/srv/state"))


def rendered(environment: Environment, name: str) -> dict[str, str]:
    place = provision_files.context_for(environment, environment.node(name), "redis1")
    return provision_files.server_configs(place)


@pytest.mark.parametrize(
    ("name", "process"), [("redis1", "redis"), ("redis2", "redis"), ("redis2", "sentinel")]
)
def test_ipv6_configuration_differs_only_in_addresses(
    environment: Environment, name: str, process: str
) -> None:
    texts = rendered(environment, name)
    golden = (GOLDEN / f"machine-{name}-{process}.conf").read_text()
    assert texts[process] == golden.replace("10.213.7.", "fd00:213::")
    assert "fd00:213::" in texts[process]


def role_files(folder: Path, form: str, name: str) -> dict[str, str]:
    """Return a node's files by name, for nodes with addresses of the given form."""
    topology = inventory.load("site")
    hosts = [builders.folder_host(spec, folder, form.format(spec.host)) for spec in topology.nodes]
    built = builders.environment(hosts, topology, folder)
    builders.make_folders(built)
    files = provision_files.read_files(built, built.node(name), "redis1")
    return {file.path.rpartition("/")[2]: file.text for file in files}


@pytest.mark.parametrize("form", ["fd00:213::{}", "node{}.example"])
@pytest.mark.parametrize("name", ["redis1", "web1"])
def test_all_roles_support_ipv6_addresses_and_host_names(
    form: str, name: str, tmp_path: Path
) -> None:
    texts = role_files(tmp_path, form, name)
    for text in (text for file, text in texts.items() if file.endswith(".json")):
        json.loads(text)
    text = "".join(texts.values())
    assert form.format(11) in text
    text = re.sub(r"(?m)^sentinels .*", "", text)  # the guard splits them at the last colon
    assert not re.search(r"fd00:213::\d+:\d", text), "where does the address end?"


def test_proxy_gets_ipv6_addresses_without_brackets(tmp_path: Path) -> None:
    config = json.loads(role_files(tmp_path, "fd00:213::{}", "web1")["proxy.json"])
    assert config["addresses"] == ["fd00:213::21"]
    assert config["servers"][0] == {"name": "redis1", "address": "fd00:213::11", "port": 6379}


def test_servers_use_ipv6_addresses(environment: Environment) -> None:
    texts = {name: rendered(environment, name) for name in ("redis1", "redis2")}
    assert "\nreplicaof fd00:213::11 6379\n" in texts["redis2"]["redis"]
    assert "\nreplica-announce-ip fd00:213::12\n" in texts["redis2"]["redis"]
    assert "\nsentinel monitor mymaster fd00:213::11 6379 2\n" in texts["redis1"]["sentinel"]
    assert "\nsentinel announce-ip fd00:213::11\n" in texts["redis1"]["sentinel"]


def test_known_replicas_with_ipv6_addresses_are_kept(environment: Environment) -> None:
    node = environment.node("redis1")
    text = rendered(environment, "redis1")["sentinel"]
    replicas = initial_sentinel_config(environment, node, node.servers.named("sentinel"), "redis1")
    assert "sentinel known-replica mymaster fd00:213::12 6379\n" in replicas
    learned = f"{text}{replicas}"
    assert list(config_file.setting_differences(text, learned)) == []
    changed = text.replace("parallel-syncs mymaster 1", "parallel-syncs mymaster 2")
    assert "known-replica mymaster fd00:213::12 6379" in config_file.merge_config(
        changed, learned, ""
    )
