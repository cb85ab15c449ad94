"""One real set with users and TLS through the states that only `up` or `secrets.recover` ends."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from redis_ha import secrets
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import connection, redis_client
from redis_ha.nodes import identity
from redis_ha.nodes.tls import CERTIFICATES
from tests import servers
from tests.suites.support.local_set import LocalSet, started
from tests.suites.support.writes_under_load import under_load

pytestmark = pytest.mark.timeout(300)
NETWORK = 61
SERVER = servers.SERVERS[0]
STATE = (secrets.FILE, identity.FILE, "users", "tls")


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalSet]:
    try:
        SERVER.provide()
    except servers.Unavailable as error:
        (pytest.fail if servers.is_required() else pytest.skip)(str(error))
    inventory = tmp_path_factory.mktemp("inventory") / "ways-out.toml"
    with started(inventory, NETWORK, "[access]\ntls = true\n", SERVER.variables) as nodes:
        yield nodes


def config(nodes: LocalSet, node: str, process: str) -> Path:
    return nodes.inv.folder / node / f"etc/redis/{process}.conf"


def append(path: Path, content: bytes) -> None:
    path.write_bytes(path.read_bytes() + content)


def test_up_starts_stopped_servers_with_damaged_files(nodes: LocalSet) -> None:
    environment = nodes.environment
    with redis_client(environment, environment.node(nodes.status()["master"])) as client:
        client.set("cart", "3 books")
    nodes.run("down")
    known = config(nodes, "redis1", "sentinel").read_bytes().splitlines(keepends=True)
    twice = b"".join(line for line in known if line.startswith(b"sentinel known-"))
    append(config(nodes, "redis1", "sentinel"), twice + b"sentinel is damaged\n")
    append(config(nodes, "redis1", "redis"), b"no directive\n\xff\xfe\0\0")
    config(nodes, "redis2", "redis").unlink()
    config(nodes, "redis2", "sentinel").unlink()
    cut = config(nodes, "redis3", "sentinel")
    cut.write_text(cut.read_text().partition("sentinel myid ")[0] + "sentinel myid 4b8")
    cut = config(nodes, "redis3", "redis")
    cut.write_text(cut.read_text().partition("\nrequirepass ")[0] + "\n")

    nodes.run("up")
    nodes.run("diff")
    with redis_client(environment, environment.node(nodes.status()["master"])) as client:
        assert client.get("cart") == "3 books"


@pytest.mark.night
def test_heal_and_restore_start_a_stopped_redis(nodes: LocalSet, tmp_path: Path) -> None:
    file = nodes.run("backup", "--to", str(tmp_path), "--json").record["path"]
    for words in (("heal",), ("restore", file, "--yes")):
        replica = wait.wait_healthy(nodes.environment).replicas[0].name
        nodes.environment.node(replica).units.kill("redis")
        nodes.run(*words)
    assert nodes.status()["healthy"]


@pytest.mark.night
def test_up_starts_two_sentinels_without_their_files(nodes: LocalSet) -> None:
    for name in ("redis2", "redis3"):
        nodes.environment.node(name).units.kill("sentinel")
        config(nodes, name, "sentinel").unlink()
    assert "`./inv up` repairs" in nodes.inv("heal").error
    nodes.run("up")
    assert nodes.status()["healthy"]


def test_lost_state_is_refused_and_recovered_under_load(nodes: LocalSet, tmp_path: Path) -> None:
    folder = nodes.inv.folder
    lost = json.loads((folder / secrets.FILE).read_text())
    options = {"user": "app", **nodes.environment.tls.client_options()}

    def lose_and_recover() -> None:
        for name in (*STATE, CERTIFICATES):
            shutil.move(folder / name, tmp_path)
        refused = nodes.inv("up")
        assert (refused.status, (folder / secrets.FILE).exists()) == (2, False)
        assert "belong to another state folder" in refused.error
        assert "not recovered: the key of the CA" in nodes.run("secrets.recover").out

    writes = under_load(nodes.environment, lose_and_recover, "recovery")
    assert (writes.acknowledged > 0, writes.lost) == (True, 0)
    nodes.run("diff")
    for server in wait.wait_healthy(nodes.environment).nodes:
        place = (server.name, server.address, server.port)
        with connection(*place, lost["user_app"], **options) as client:
            assert client.get("cart") == "3 books"
