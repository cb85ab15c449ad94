"""Third-party clients and their programs."""

import json
import os
import sys
from pathlib import Path

import pytest

from redis_ha import npm, tool
from redis_ha.drill import external_clients, load
from redis_ha.drill.clients import ClientSettings
from redis_ha.drill.history import Operation, Outcome
from redis_ha.drill.worker import ClientProcess
from redis_ha.errors import RedisHaError
from tests.unit import builders
from tests.unit.builders import changed, program

SETTINGS = ClientSettings({"redis2": "10.0.0.2"}, 6379, (), "mymaster", "", "")
ABOUT = """echo 'Welcome!'; echo '{"client": "ioredis 5", "runtime": "Node.js 20"}'"""


def test_client_config_has_sentinels_and_options(tmp_path: Path) -> None:
    environment = builders.folders(tmp_path)
    (python,) = external_clients.external_clients(environment, ["redis-py", "php-session"])
    config = json.loads(python.config_line("drill"))
    assert (config["client"], config["prefix"], config["options"]) == ("redis-py-1", "drill", {})
    assert len(config["sentinels"]) == 3
    assert config["redis_password"] == environment.secrets.redis
    assert python.servers["127.0.0.12"] == "redis2"
    assert environment.secrets.redis not in " ".join(python.command)


@pytest.mark.parametrize("kind", external_clients.EXTERNAL_KINDS)
def test_client_config_has_options_of_its_kind(kind: str) -> None:
    client = external_clients.ExternalClient(kind, (), SETTINGS)
    expected = external_clients.EXTERNAL_KINDS[kind]
    assert json.loads(client.config_line("drill"))["options"] == expected.options
    assert kind.startswith(expected.library)


def test_version_of_redis_py_is_reported(tmp_path: Path) -> None:
    versions = load.require_clients(builders.folders(tmp_path), ["redis-py"])
    assert versions["redis-py"].startswith("redis-py ")
    assert f"Python {sys.version.split()[0]}" in versions["redis-py"]


def test_ioredis_client_needs_node_js(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tool, "locate", lambda _: None)
    with pytest.raises(
        RedisHaError,
        match=r"^--clients: ioredis: Node.js is not installed on this machine; install",
    ):
        load.require_clients(builders.folders(tmp_path), ["ioredis"])


def test_phpredis_client_needs_web_node(tmp_path: Path) -> None:
    environment = builders.folders(tmp_path)
    topology = changed(environment.topology, nodes=environment.topology.server_nodes)
    hosts = [builders.folder_host(spec, tmp_path) for spec in topology.nodes]
    bare = builders.environment(hosts, topology, tmp_path)
    with pytest.raises(RedisHaError, match=r"^--clients: phpredis: no node of `default` has the"):
        load.require_clients(bare, ["phpredis"])


def test_error_of_client_program_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = program(tmp_path / "bin", "node", "echo 'before' >&2; echo 'no such module' >&2; exit 1")
    monkeypatch.setattr(tool, "locate", lambda _: str(node))
    monkeypatch.setattr(external_clients, "_client_package", lambda: tmp_path)
    with pytest.raises(RedisHaError, match=r"^--clients: ioredis: no such module$"):
        load.require_clients(builders.folders(tmp_path), ["ioredis"])
    program(tmp_path / "bin", "node", ABOUT)
    assert load.require_clients(builders.folders(tmp_path), ["ioredis"]) == {
        "ioredis": "ioredis 5, Node.js 20"
    }


def test_unknown_kind_of_client_is_refused(tmp_path: Path) -> None:
    with pytest.raises(RedisHaError, match=r"unknown kind of client `iredis`.*ioredis"):
        load.require_clients(builders.folders(tmp_path), ["iredis"])


def test_npm_package_is_installed_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(npm, "CACHE", tmp_path / "cache")
    program(tmp_path / "bin", "npm", f"""echo "$1" >>{tmp_path / "calls"}""")
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}:{os.defpath}")
    first, second = external_clients._client_package(), external_clients._client_package()
    assert first == second
    assert (first / "writer.mjs").exists()
    assert (tmp_path / "calls").read_text().split() == ["view", "ci"]


def test_package_lock_has_hashes_and_no_registry() -> None:
    lock = json.loads((external_clients.RECIPE / "package-lock.json").read_text())
    packages = {name: package for name, package in lock["packages"].items() if name}
    assert [name for name, package in packages.items() if "resolved" in package] == []
    assert [name for name, package in packages.items() if "integrity" not in package] == []
    pinned = npm.locked_version(external_clients.RECIPE, external_clients.NODE)
    assert packages["node_modules/ioredis"]["version"] == pinned


def test_client_program_may_send_integer_times() -> None:
    operations: list[Operation] = []
    client = external_clients.ExternalClient("ioredis", (), SETTINGS)
    running = ClientProcess(client, "drill", operations.append)
    name = running._clock.request().split()[1]
    running._read({"clock": name, "at_s": 5})
    running._read(["ioredis-1", "key", 5, 6, "acknowledged", "10.0.0.2", ""])
    (op,) = operations
    assert (op.kind, op.node, op.outcome) == (
        "ioredis",
        "redis2",
        Outcome.ACKNOWLEDGED,
    )
    assert op.ended_s - op.invoked_s == pytest.approx(1)
