"""`adopt` and `leave`, with containers on which other tools seem to have installed Redis.

The tests of one set build on each other.
"""

import re
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from threading import Event
from typing import Any

import pytest
import redis

from redis_ha import state
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import all_servers, redis_client, server_connection
from redis_ha.concurrency import for_each
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment, opened
from redis_ha.places import WORKSPACE
from redis_ha.providers import Ssh
from redis_ha.provision.files import DATA, read_configs
from redis_ha.templates import scripts
from redis_ha.wait import now_s, wait_until
from tests.contract.inv import Inv, Result, run
from tests.suites.support.machines import NODE, check_late_disk
from tests.suites.support.move import advised

pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]

INSTALL = "tests/suites/support/files/adopt/install.sh"
NAME = "suite-of-adopt"
SETS = {
    "debian": ("default", "s3cr3t", ""),
    "geerlingguy": ("default", "", ""),
    "wittman": ("default", "of-wittman", "of-the-sentinels"),
    "bitnami": ("admin", "of-the-admin", "of-the-sentinels"),
}
"""The user of Redis, its password, and that of Sentinel."""
KEYS = {f"old:{number}": str(number) for number in range(1000)}
WRITES_PER_S = 2500
OURS = ("find", "/etc", "/usr/local", "-name", "*redis-ha*", "-o", "-name", "*guard.*")


@dataclass(frozen=True)
class Machines:
    """The containers, and the commands of their owner."""

    nodes: list[Node]
    ssh: Ssh
    inv: Inv
    user: str

    def through_sentinel(self, *words: str) -> Result:
        login = ("--sentinels", self.nodes[0].address, "--user", self.user)
        return run(*words, *login, **self.inv.variables)

    def adopt(self) -> Result:
        self.inv.inventory.unlink(missing_ok=True)
        ssh = ("--ssh-user", self.ssh.user, "--ssh-key", str(self.ssh.key))
        return self.through_sentinel("adopt", "--write", str(self.inv.inventory), *ssh)

    def edit(self, key: str, value: str) -> None:
        """Change a key of the inventory."""
        path = self.inv.inventory
        text, count = re.subn(rf"(?m)^{key} = .*", f"{key} = {value}", path.read_text())
        assert count == 1
        path.write_text(text)

    def our_files(self) -> list[str]:
        return [path for node in self.nodes for path in node.run(*OURS, sudo=True).stdout.split()]


def ok(result: Result) -> Result:
    assert result.status == 0, result.out + result.err
    return result


@contextmanager
def containers(config: pytest.Config, inv: Inv, user: str) -> Iterator[Machines]:
    """Start empty machines whose host keys the owner has accepted."""
    with opened(config.getoption("--inventory"), "docker") as docker:
        try:
            docker.provider.up(print)
            ssh = docker.provider.hosts()[0].access
            assert isinstance(ssh, Ssh)
            shutil.copy(ssh.known_hosts, state.folder(NAME, "hosts") / "known_hosts")
            yield Machines(list(docker.nodes.values()), ssh, inv, user)
        finally:
            if not config.getoption("--keep"):
                docker.provider.down(purge=True)
                shutil.rmtree(state.STATE / NAME, ignore_errors=True)
                for path in WORKSPACE.glob(f"backups/{NAME}-*"):
                    path.unlink()


@pytest.fixture(
    scope="class",
    params=[
        pytest.param(name, marks=() if name == "debian" else pytest.mark.week) for name in SETS
    ],
)
def machines(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Machines]:
    user, password, of_sentinel = SETS[request.param]
    passwords = {"REDIS_HA_REDIS_PASSWORD": password, "REDIS_HA_SENTINEL_PASSWORD": of_sentinel}
    inv = Inv(tmp_path_factory.mktemp("owner") / f"{NAME}.toml", "hosts", passwords)

    def install(node: Node) -> None:
        with node.upload(scripts(INSTALL)) as folder:
            words = (request.param, node.name[-1], machines.nodes[0].address)
            node.run("bash", f"{folder}/{INSTALL}", *words, sudo=True, timeout_s=240)

    with containers(request.config, inv, user) as machines:
        for_each(machines.nodes, install)
        wait_until(
            lambda: machines.through_sentinel("status"),
            accept=lambda result: result.status == 0,
            what="a healthy set",
            timeout_s=60,
            interval_s=1,
        )
        yield machines


@pytest.fixture(scope="class")
def servers(machines: Machines) -> Iterator[Environment]:
    """Return the set with some keys. The clients of the tests need an inventory too."""
    ok(machines.adopt())
    with opened(str(machines.inv.inventory), "hosts") as servers:
        with redis_client(servers, master_of(servers)) as client:
            client.mset(KEYS)
        yield servers


def master_of(servers: Environment) -> Node:
    return servers.node(str(wait.wait_healthy(servers).master))


def run_ids(servers: Environment) -> list[str]:
    """Return what changes when a Redis or a Sentinel restarts."""
    ids = []
    for server in all_servers(servers):
        with server_connection(servers, server) as client:
            ids.append(client.info("server")["run_id"])
    return ids


def settings(servers: Environment) -> list[Any]:
    """Return the users and settings of each Redis, without the one that the guard sets."""
    nodes = query.read_snapshot(servers).nodes
    return [
        (node.users, {**node.settings, "replica-priority": "", "slave-priority": ""})
        for node in nodes
    ]


def assert_keys(servers: Environment, *nodes: Node) -> None:
    for node in nodes or servers.redis_nodes:
        with redis_client(servers, node) as client:
            assert client.mget(list(KEYS)) == list(KEYS.values())


@contextmanager
def no_lost_write(servers: Environment) -> Iterator[None]:
    """Write new keys during the block; every write must succeed and reach every node.

    Unlike the clients of a drill, one pipeline keeps its rate on a busy machine.
    """
    master, login = master_of(servers), servers.accounts.of("redis", "app")
    url = f"redis://{master.address}:{servers.topology.redis.port}/1?socket_timeout=60"
    start_s, end = now_s(), Event()

    def write() -> int:
        written, pipeline = 0, client.pipeline(transaction=False)
        while not end.wait(0.01):
            for number in range(written, int((now_s() - start_s) * WRITES_PER_S)):
                pipeline.set(f"new:{number}", number)
            written += len(pipeline.execute())
        return written

    client = redis.from_url(url, username=login.user, password=login.password)
    with client, ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            end.set()
        written = writer.result()
        client.wait(len(servers.redis_nodes) - 1, 30_000)
        for server in query.read_snapshot(servers).nodes:
            assert server.info["db1"]["keys"] == written
        client.flushdb()


def assert_failover(servers: Environment) -> None:
    """Restart the other nodes from their files, then kill the master."""
    old = master_of(servers)
    for node in servers.server_nodes:
        for name in node.servers.names if node is not old else ():
            node.units.restart(name)
    wait.wait_settled(servers)
    old.units.hold("redis")
    old.units.kill("redis")
    new = wait_until(lambda: query.read_snapshot(servers).master, what="a master", timeout_s=60)
    assert new != old.name
    assert_keys(servers, servers.node(str(new)))


class TestSetOfAnotherTool:
    def test_advice_of_a_refused_move_adopts_it(self, machines: Machines) -> None:
        inv, ssh = machines.inv, machines.ssh
        addresses = enumerate((node.address for node in machines.nodes), 1)
        nodes = "".join(NODE.format(number=n, address=address) for n, address in addresses)
        inv.inventory.write_text(f'[hosts]\nuser = "{ssh.user}"\nkey = "{ssh.key}"\n{nodes}')
        refusal = inv("up", "--from", f"redis://{machines.nodes[0].address}", "--yes").error
        inv.inventory.unlink()
        command = advised(refusal, "* adopt *").replace("FILE", str(inv.inventory))
        logins = ("--user", machines.user, "--ssh-user", ssh.user, "--ssh-key", str(ssh.key))
        ok(run(*command.split()[1:], *logins, **inv.variables))
        assert "[adopted]" in inv.inventory.read_text()

    @pytest.mark.week
    def test_daily_nodes_that_differ_are_refused(
        self, machines: Machines, servers: Environment
    ) -> None:
        with redis_client(servers, servers.redis_nodes[1]) as client:
            client.config_set("maxmemory-policy", "allkeys-lru")
            result = machines.adopt()
            client.config_set("maxmemory-policy", "noeviction")
        assert (result.status, machines.inv.inventory.exists()) == (1, False)
        assert f"{machines.nodes[1].address} has `allkeys-lru`" in result.error

    def test_adoption_under_load_changes_only_what_the_inventory_does(
        self, machines: Machines, servers: Environment
    ) -> None:
        before, ids, inv = settings(servers), run_ids(servers), machines.inv

        with no_lost_write(servers):
            configs = for_each(servers.server_nodes, read_configs)
            assert " keys, " in ok(machines.adopt()).out
            assert for_each(servers.server_nodes, read_configs) == configs
            assert machines.our_files() == []
            ok(inv("provision"))
            assert settings(servers) == before
            machines.edit("appendonly", "true")
            ok(inv("provision"))
        ok(inv("diff"))
        assert run_ids(servers) == ids
        assert_keys(servers)
        for node in servers.redis_nodes:
            assert "type b" in str(
                node.read(f"{node.path(DATA)}/appendonlydir/appendonly.aof.manifest")
            )

    @pytest.mark.week
    def test_daily_change_with_a_restart_keeps_the_data(
        self, machines: Machines, servers: Environment
    ) -> None:
        ids, users = run_ids(servers), settings(servers)[0][0]
        machines.edit("appendonly", "false")
        machines.edit("databases", "32")
        ok(machines.inv("provision"))
        ok(machines.inv("diff"))
        assert run_ids(servers) != ids
        assert settings(servers)[0][0] == users
        assert "Ready to accept" in ok(machines.inv("logs.redis")).out
        assert_keys(servers)

    @pytest.mark.week
    def test_daily_stopped_servers_keep_their_kind_of_files(
        self, machines: Machines, servers: Environment
    ) -> None:
        for node in servers.server_nodes:
            node.run("systemctl", "stop", *(process.unit for process in node.servers), sudo=True)
        machines.edit("appendonly", "true")
        assert "would start without its data" in machines.inv("up").error
        machines.edit("appendonly", "false")
        ok(machines.inv("up"))
        assert_keys(servers)

    @pytest.mark.week
    def test_daily_restore(self, machines: Machines, servers: Environment) -> None:
        with redis_client(servers, master_of(servers)) as client:
            client.delete(*KEYS)
        path = machines.inv.inventory
        text = path.read_text()
        path.write_text(text.replace("[hosts]\n", '[hosts]\nallow = ["restore"]\n'))
        ok(machines.inv("restore", str(max(WORKSPACE.glob(f"backups/{NAME}-*"))), "--yes"))
        path.write_text(text)
        assert_keys(servers)

    @pytest.mark.week
    def test_daily_append_only_stays_off_without_its_file(
        self, machines: Machines, servers: Environment
    ) -> None:
        folders = [(node, f"{node.path(DATA)}/appendonlydir") for node in servers.redis_nodes]
        for node, folder in folders:
            node.run("rm", "-rf", folder, sudo=True)  # from the time when the setting was on
            node.run("install", "-d", "-m", "700", folder, sudo=True)  # only root can write it
        machines.edit("appendonly", "true")
        result = machines.inv("provision")
        for node, folder in folders:
            node.run("rmdir", folder, sudo=True)
            assert "\nappendonly no" in str(read_configs(node)["redis"])
        assert (
            "cannot write its data, so it was left running, and `appendonly` is unchanged"
            in result.error
        )

    @pytest.mark.week
    def test_daily_append_only_file_is_complete_before_a_restart(
        self, machines: Machines, servers: Environment
    ) -> None:
        with redis_client(servers, master_of(servers), database=1) as client:
            client.flushdb()
        for node in servers.redis_nodes:
            with redis_client(servers, node) as client:
                client.config_set("rdb-key-save-delay", 1000)  # microseconds
        machines.edit("appendonly", "true")
        ok(machines.inv("provision"))
        for server in query.read_snapshot(servers).nodes:
            assert (server.info["aof_enabled"], server.info["aof_rewrite_in_progress"]) == (1, 0)
            with redis_client(servers, servers.node(server.name)) as client:
                client.config_set("rdb-key-save-delay", 0)
                client.config_rewrite()
        path = machines.inv.inventory
        path.write_text(path.read_text().replace("[hosts]\n", '[hosts]\nallow = ["restart"]\n'))
        ok(machines.inv("restart", "--confirm", NAME))
        assert_keys(servers)

    def test_redis_waits_for_its_disk(self, machines: Machines, servers: Environment) -> None:
        check_late_disk(machines.inv)
        assert_keys(servers)

    def test_set_fails_over_after_leave(self, machines: Machines, servers: Environment) -> None:
        ids = run_ids(servers)
        assert machines.our_files()
        ok(machines.inv("leave", "--yes"))
        assert (machines.our_files(), run_ids(servers)) == ([], ids)
        assert all(
            one.running_priority == one.priority for one in query.read_snapshot(servers).nodes
        )
        assert_failover(servers)


@pytest.mark.week
def test_own_set_keeps_its_firewall_and_fails_over_after_leave(
    pytestconfig: pytest.Config, tmp_path: Path
) -> None:
    inv = Inv(tmp_path / f"{NAME}.toml", "hosts")
    with containers(pytestconfig, inv, "default") as machines:
        nodes = ", ".join(
            f'{{name="{node.name}", address="{node.address}", roles=["redis"], sentinels=[26379]}}'
            for node in machines.nodes
        )
        inv.inventory.write_text(
            f'nodes = [{nodes}]\naccess.allow_from = ["192.0.2.0/24"]\n'
            f'hosts = {{user = "{machines.ssh.user}", key = "{machines.ssh.key}"}}\n'
        )
        ok(inv("up"))
        files = machines.our_files()
        assert "redis-guard.service" in ok(inv("leave", "--check")).out
        assert "--yes" in inv("leave").error
        assert machines.our_files() == files
        assert "keeps its firewall" in ok(inv("leave", "--yes")).out
        assert "redis_ha" in machines.nodes[0].run("nft", "list", "tables", sudo=True).stdout
        ok(inv("leave", "--yes", "--open-ports"))
        assert "redis_ha" not in machines.nodes[0].run("nft", "list", "tables", sudo=True).stdout
        assert machines.our_files() == []
        assert " adopt --sentinels " in inv("up").error
        with opened(str(inv.inventory), "hosts") as servers:
            with redis_client(servers, master_of(servers)) as client:
                client.mset(KEYS)
            assert_failover(servers)
