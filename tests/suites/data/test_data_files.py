"""Append-only files that are damaged under a running Redis, and disks that are too small for them.

Pull requests use the server of this machine, the night all supported ones.
"""

import os
import re
import shutil
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random
from threading import Event

import pytest

from redis_ha.cluster.changing import data_files, wait
from redis_ha.cluster.judging import guards, storage
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client, send, with_long_timeout
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.guard import disk
from redis_ha.provision import first_master
from redis_ha.provision.files import DATA
from redis_ha.text import MIB
from redis_ha.wait import now_s, pause_until, wait_until
from tests.servers import SERVERS
from tests.suites.support import advice
from tests.suites.support.local_set import started
from tests.suites.support.small_disks import small_disks

NETWORKS = {"shared": 186, "own": 187}
"""The set that most tests share keeps running while a test has one of its own."""
KEYS = [f"key:{number}" for number in range(200)]
EVERY_SERVER = [pytest.param(one, id=one.name, marks=pytest.mark.night) for one in SERVERS]
night = pytest.mark.night

pytestmark = pytest.mark.timeout(600)


@contextmanager
def running(folder, server, tables="", name="own"):
    if server:
        server.provide()
    inventory = folder / f"{name}-files.toml"
    with started(inventory, NETWORKS[name], tables, server and server.variables) as nodes:
        write(nodes, KEYS)
        yield nodes


@pytest.fixture(scope="module", params=[pytest.param(None, id="this machine"), *EVERY_SERVER])
def nodes(request, tmp_path_factory):
    with running(tmp_path_factory.mktemp("set"), request.param, name="shared") as nodes:
        yield nodes


def client_of(nodes, node):
    return redis_client(with_long_timeout(nodes.environment), node)


def master(nodes):
    return nodes.environment.node(wait.wait_healthy(nodes.environment).master)


def replica(nodes):
    return nodes.environment.node(wait.wait_healthy(nodes.environment).replicas[0].name)


def write(nodes, keys, size=100):
    with client_of(nodes, master(nodes)) as client:
        for key in keys:
            client.set(key, os.urandom(size))
        wait_until(lambda: client.wait(2, 500) == 2, what="both replicas", timeout_s=60)


def assert_keys_exist(nodes):
    with client_of(nodes, master(nodes)) as client:
        assert client.exists(*KEYS) == len(KEYS)


def folder_of(nodes, node):
    """Return the directory with the append-only files, once no rewrite is running."""
    with client_of(nodes, node) as client:
        data_files.wait_complete(client, node, print)
    return Path(node.path(DATA), "appendonlydir")


def findings(nodes):
    snapshot = query.read_snapshot(with_long_timeout(nodes.environment))
    reports = guards.read_guarded(with_long_timeout(nodes.environment), snapshot).reports
    return [*storage.diagnose(snapshot, reports)]


def wait_for_findings(nodes, kind, *places):
    wait_until(
        lambda: {one.node for one in findings(nodes) if one.kind == kind},
        accept=lambda names: names == {node.name for node in places},
        what=f"the finding {kind}",
        timeout_s=60,
    )


def counters(nodes):
    servers = wait.wait_healthy(nodes.environment).nodes
    return {one.name: (one.info["run_id"], one.info["aof_rewrites"]) for one in servers}


def delete_everywhere(nodes):
    for node in nodes.environment.redis_nodes:
        shutil.rmtree(folder_of(nodes, node))


def test_deleted_files_are_reported_and_survive_down_and_up(nodes):
    delete_everywhere(nodes)
    wait_for_findings(nodes, "damaged_files", *nodes.environment.redis_nodes)
    status, check = nodes.inv("status"), nodes.inv("monitor", "--once")
    assert (status.status, check.status) == (1, 1)
    assert "append-only files are missing" in status.out + status.err
    assert "up` rewrites them" in check.out
    nodes.run("down")
    nodes.run("up")
    assert_keys_exist(nodes)


def test_server_that_cannot_rewrite_keeps_running(nodes):
    node, before = replica(nodes), counters(nodes)
    shutil.rmtree(folder := folder_of(nodes, node))
    folder.touch()
    try:
        for command in ("down", "restart"):
            result = nodes.inv(command)
            assert result.status == 1
            assert f"{node.name} cannot write its data, so it was left running" in result.error
    finally:
        folder.unlink()
    assert {name: run_id for name, (run_id, _) in counters(nodes).items()} == {
        name: run_id for name, (run_id, _) in before.items()
    }
    folder_of(nodes, node)


def listed(folder, kind):
    entries = disk.parse_manifest((folder / "appendonly.aof.manifest").read_text())
    return folder / [name for name, _, other in entries if other == kind][-1]


def cut(path, share):
    os.truncate(path, int(path.stat().st_size * share))


DAMAGES = {
    "no manifest": lambda folder: (folder / "appendonly.aof.manifest").unlink(),
    "short manifest": lambda folder: cut(folder / "appendonly.aof.manifest", 0.99),
    "no base file": lambda folder: listed(folder, "b").unlink(),
    "short base file": lambda folder: cut(listed(folder, "b"), 0.9),
    "no incremental file": lambda folder: listed(folder, "i").unlink(),
    "empty incremental file": lambda folder: cut(listed(folder, "i"), 0),
    "short incremental file": lambda folder: cut(listed(folder, "i"), 0.5),
}


@night
@pytest.mark.parametrize("damage", DAMAGES)
def test_up_rewrites_only_the_damaged_files(nodes, damage):
    """Writes continue after the damage, so a truncated file may regain its size."""
    node = replica(nodes)
    folder, *_ = (folder_of(nodes, one) for one in [node, *nodes.environment.redis_nodes])
    write(nodes, KEYS)
    pause_until(now_s() + 2)  # the guard has seen these writes
    expected = counters(nodes)
    DAMAGES[damage](folder)
    write(nodes, KEYS)
    wait_for_findings(nodes, "damaged_files", node)
    nodes.run("up")
    run_id, rewrites = expected[node.name]
    assert counters(nodes) == expected | {node.name: (run_id, rewrites + 1)}
    assert findings(nodes) == []


@night
@pytest.mark.parametrize(
    "command", ["restart", "restart --rolling", "failover cold-start all --load 0.1"]
)
def test_restart_rewrites_the_files_first(nodes, command):
    wait.wait_settled(nodes.environment)
    for node in nodes.environment.redis_nodes:
        listed(folder_of(nodes, node), "i").unlink()
    nodes.run(*command.split())
    assert_keys_exist(nodes)


@night
def test_torn_command_after_a_power_cut_is_no_damage(nodes):
    """Redis removes it when it loads the file, but INFO still counts its bytes."""
    folders = [folder_of(nodes, node) for node in nodes.environment.redis_nodes]
    nodes.run("down")
    for folder in folders:
        with listed(folder, "i").open("ab") as file:
            file.write(b"*3\r\n$3\r\nSET\r\n$4\r\nto")
    nodes.run("up")
    pause_until(now_s() + 3)
    assert findings(nodes) == []
    with client_of(nodes, node := master(nodes)) as client:
        assert (client.info()["aof_rewrites"], data_files.find_damage(client, node)) == (0, "")


@night
def test_down_needs_no_guard(nodes):
    for node in nodes.environment.redis_nodes:
        node.units.hold("guard")
        node.units.kill("guard")
    delete_everywhere(nodes)
    nodes.run("down")
    nodes.run("up")
    assert_keys_exist(nodes)


@night
def test_silent_server_does_not_hold_up_a_stop(nodes):
    node = replica(nodes)
    shutil.rmtree(folder := folder_of(nodes, node))
    # If only the snapshot of a full sync were left, `up` would ask which data to keep.
    folder.with_name("dump.rdb").unlink(missing_ok=True)
    node.units.pause("redis")
    nodes.run("down")
    nodes.run("up")
    assert_keys_exist(nodes)


@night
def test_purge_is_not_held_up(tmp_path):
    with running(tmp_path, None) as nodes:
        shutil.rmtree(folder := folder_of(nodes, master(nodes)))
        folder.touch()
        nodes.run("down", "--purge")
        assert not folder.exists()


@night
@pytest.mark.parametrize("server", SERVERS, ids=lambda server: server.name)
def test_small_disk_is_a_warning_and_then_the_first_problem(tmp_path, server):
    with running(tmp_path, server) as nodes, small_disks(nodes.environment, 60):
        write(nodes, [f"large:{number}" for number in range(100)], MIB // 10)
        pause_until(now_s() + 5)
        assert nodes.status()["warnings"] == []

        write(nodes, [f"large:{number}" for number in range(100, 340)], MIB // 10)
        pause_until(now_s() + 5)  # the guards report the most free space of some seconds
        wait_for_findings(nodes, "low_disk", *nodes.environment.redis_nodes)
        check = nodes.inv("monitor", "--once")
        assert check.status == 1
        for text in (nodes.status()["warnings"][0], check.out):
            assert re.search(r"\b2\d MiB are free, and a rewrite needs up to 3\d MiB", text)

        node = replica(nodes)
        with client_of(nodes, node) as client, pytest.raises(CheckFailed) as caught:
            data_files.write(client, node, data_files.REWRITE)
        assert str(caught.value).startswith(f"{node.name}: the data disk is too full")

        node.units.restart("redis")  # it needs a full sync, which does not fit
        wait_for_findings(nodes, "disk_full", node)
        problems = nodes.inv("status", "--json").record["problems"]
        assert problems[0].startswith(f"{node.name}: the data disk is too full")


@night
def test_down_after_a_full_sync_to_a_small_disk_names_the_disk_and_a_way_to_stop(tmp_path):
    """The snapshot fits, but the rewrite that Redis 7.0 starts after it does not."""
    with running(tmp_path, SERVERS[0]) as nodes:
        node = replica(nodes)
        with small_disks(nodes.environment, 18, [node]):
            with client_of(nodes, master(nodes)) as client:
                node.units.kill("redis")
                client.mset({f"large:{number}": os.urandom(100_000) for number in range(120)})
            node.units.start("redis")
            wait_for_findings(nodes, "damaged_files", node)
            result = nodes.inv("down")
            assert result.status == 1
            assert f"{node.name}: the data disk" in result.error
            node.run("bash", "-c", result.error.split("`")[1], timeout_s=120)
            nodes.run("down")
        nodes.run("up")
        assert_keys_exist(nodes)


def keep_writing(nodes, stop):
    chance = Random(0)
    while not stop.is_set():
        with suppress(RedisHaError), client_of(nodes, master(nodes)) as client:
            while not stop.wait(0.005):
                client.set(f"large:{chance.randrange(1000)}", chance.randbytes(20_000))


def force_full_sync(nodes):
    """A replica that has been a master for a moment has a history that its master does not know."""
    with client_of(nodes, replica(nodes)) as client:
        pipeline = client.pipeline()
        send(pipeline, "REPLICAOF", "NO", "ONE")
        send(pipeline, "REPLICAOF", "127.0.0.1", "0")
        pipeline.execute()


def disturb(nodes, stop):
    chance = Random(1)
    while not stop.wait(chance.uniform(0, 3)):
        with suppress(RedisHaError):  # a rewrite may be running already
            if chance.random() < 0.25:
                force_full_sync(nodes)
            else:
                with client_of(nodes, chance.choice(nodes.environment.redis_nodes)) as client:
                    send(client, "BGREWRITEAOF")


@pytest.mark.week
@pytest.mark.timeout(2 * 3600)
@pytest.mark.parametrize("server", SERVERS, ids=lambda server: server.name)
def test_rewrites_and_full_syncs_raise_no_false_warning(tmp_path, request, server):
    """20 MB of data on disks of 200 MB. The servers share the time of `--minutes`."""
    duration_s = 60 * request.config.getoption("--minutes") / len(SERVERS)
    tables = '[redis.directives]\nauto-aof-rewrite-min-size = "8mb"\n'
    with running(tmp_path, server, tables) as nodes, small_disks(nodes.environment, 200):
        stop, found, end_s = Event(), Counter(), now_s() + duration_s
        with ThreadPoolExecutor() as pool:
            workers = [pool.submit(work, nodes, stop) for work in (keep_writing, disturb)]
            try:
                while now_s() < end_s:
                    found.update(map(str, findings(nodes)))
                    pause_until(now_s() + 0.3)
            finally:
                stop.set()
        for worker in workers:
            worker.result()
        servers = wait.wait_healthy(nodes.environment).nodes
    syncs, rewrites = (
        sum(one.info[name] for one in servers) for name in ("sync_full", "aof_rewrites")
    )
    sys.stdout.write(f"{syncs} full syncs and {rewrites} rewrites in {duration_s:.0f} s\n")
    assert found == {}
    assert syncs - 2 >= duration_s / 60
    assert rewrites >= duration_s / 10


@pytest.mark.parametrize("server", [pytest.param(None, id="this machine"), *EVERY_SERVER])
def test_up_rescues_the_data_of_deleted_folders(tmp_path, server):
    with running(tmp_path, server) as nodes, advice.losing_no_write(nodes.environment):
        for node in nodes.environment.redis_nodes:
            shutil.rmtree(node.path(DATA))
        advice.check_lost_folders(nodes.inv, nodes.environment)
        nodes.run("restart")  # now the data come from the files


@night
@pytest.mark.parametrize("role", ["masters", "replicas"])
def test_up_restarts_only_the_node_whose_folder_was_moved_to_another_disk(tmp_path, role):
    with running(tmp_path, None) as nodes, advice.losing_no_write(nodes.environment):
        before = wait.wait_healthy(nodes.environment)
        name = getattr(before, role)[0].name
        folder = Path(nodes.environment.node(name).path(DATA))
        shutil.copytree(folder, tmp_path / "disk")
        shutil.rmtree(folder)
        folder.symlink_to(tmp_path / "disk")
        nodes.run("up")
        nodes.run("switchover")
        assert " 0 changed" in nodes.run("provision").out
        run_ids = {node.info["run_id"] for node in before.nodes}
        after = wait.wait_healthy(nodes.environment).nodes
        assert [node.name for node in after if node.info["run_id"] not in run_ids] == [name]
        assert first_master.read_stored(nodes.environment, nodes.environment.node(name)).exists
