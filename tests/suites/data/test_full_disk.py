"""Disks that are full for a moment leave a hole in the append-only files. It needs root."""

import os
import re
from contextlib import contextmanager
from pathlib import Path
from uuid import uuid4

import pytest

from redis_ha.backup import aof
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client, with_long_timeout
from redis_ha.provision.files import DATA
from redis_ha.roles import aof_repair
from redis_ha.wait import now_s, pause_until, wait_until
from tests.servers import SERVERS
from tests.suites.support.local_set import started
from tests.suites.support.small_disks import filled, rewrite, small_disks

NETWORK = 185
FILES = "appendonlydir/*.incr.aof"
TABLES = """[redis]
appendfsync = "everysec"
directives = { replica-ignore-disk-write-errors = "yes" }
"""
"""By default, only the master can get a hole: a replica exits instead."""
VALUE = "\r\n\0\0\0*1\r\n$4\r\nPING\r\n"
"""It looks like a hole."""
EVERY_SERVER = [pytest.param(one, id=one.name, marks=pytest.mark.night) for one in SERVERS]
night = pytest.mark.night

pytestmark = pytest.mark.timeout(600)


@pytest.fixture(scope="module", params=[pytest.param(None, id="this machine"), *EVERY_SERVER])
def nodes(request, tmp_path_factory):
    if server := request.param:
        server.provide()
    inventory = tmp_path_factory.mktemp("set") / "full-disk.toml"
    with (
        started(inventory, NETWORK, TABLES, server and server.variables) as nodes,
        small_disks(nodes.environment, 16),
    ):
        yield nodes


@pytest.fixture(autouse=True)
def _rewritten(nodes):
    wait.wait_healthy(nodes.environment)
    rewrite(nodes.environment)


def master(nodes):
    return nodes.environment.node(wait.wait_healthy(nodes.environment).master)


@contextmanager
def client_of(nodes, node=None):
    with redis_client(with_long_timeout(nodes.environment), node or master(nodes)) as client:
        yield client


def targets(nodes, scope):
    return nodes.environment.redis_nodes if scope == "all" else [master(nodes)]


def wait_for_write_status(nodes, places, status):
    for node in places:
        with client_of(nodes, node) as client:
            wait_until(
                lambda: client.info()["aof_last_write_status"] == status,
                what=f"the write status {status}",
                timeout_s=30,
                interval_s=0.01,
            )


def leave_holes(nodes, places):
    """Fill disks during a write, free them, and return keys that both replicas confirm later."""
    with client_of(nodes) as client:
        client.set("first", "A write is short only if the file's last page has some room.")
    pause_until(now_s() + 1)  # Redis deletes its old files in the background
    with client_of(nodes) as client, filled(places):
        client.set("large", "x" * 5000)
        wait_for_write_status(nodes, places, "err")
    wait_for_write_status(nodes, places, "ok")
    keys = [uuid4().hex for _ in range(1000)]
    with client_of(nodes) as client:
        for key in keys:
            client.set(key, VALUE)
        wait_until(lambda: client.wait(2, 500) == 2, what="both replicas", timeout_s=60)
    for node in places:
        assert any(map(aof.find_holes, Path(node.path(DATA)).glob(FILES))), node.name
    return keys


def assert_whole(nodes, keys):
    nodes.status()
    for node in nodes.environment.redis_nodes:
        with client_of(nodes, node) as client:
            assert client.mget(keys) == [VALUE] * len(keys)


def kill(places, *units):
    for unit in units:
        for node in places:
            node.units.kill(unit)


def contents(places, pattern=FILES):
    return {file.read_bytes() for node in places for file in Path(node.path(DATA)).glob(pattern)}


def follow_advice(nodes, result, program):
    assert result.status == 2, result.err
    for name, command in re.findall(rf"on (\w+): `(.*{program} .*)`", result.err):
        nodes.environment.node(name).run("bash", "-c", command)
    nodes.run("up")


@night
@pytest.mark.parametrize(
    ("scope", "tasks"), [("all", "down up"), ("one", "down up"), ("all", "up")]
)
def test_running_server_is_unhealthy_until_it_has_rewritten_its_files(nodes, scope, tasks):
    keys = leave_holes(nodes, places := targets(nodes, scope))
    status = wait_until(
        lambda: nodes.inv("status", "--json"),
        accept=lambda status: str(status.record["problems"]).count("hole") == len(places),
        what="a problem for each hole",
        timeout_s=30,
    )
    assert status.status == 1
    for task in tasks.split():
        nodes.run(task)
    assert_whole(nodes, keys)


@night
def test_replica_with_a_full_disk_rarely_makes_the_master_fork(nodes):
    replica = nodes.environment.node(wait.wait_healthy(nodes.environment).replicas[0].name)
    with client_of(nodes) as client:
        client.set("bulk", os.urandom(2 << 20))
        client.wait(2, 500)
        kill([replica], "redis")
        with filled([replica]):
            before = client.info()["sync_full"]
            replica.units.start("redis")
            pause_until(now_s() + 30)
            syncs = client.info()["sync_full"] - before
        wait.wait_healthy(nodes.environment)
        client.delete("bulk")
    print(f"{syncs} full syncs in 30 s")  # noqa: T201
    assert 2 <= syncs <= 20


@night
def test_down_needs_no_guard(nodes):
    kill(places := targets(nodes, "all"), "guard")
    keys = leave_holes(nodes, places)
    nodes.run("down")
    nodes.run("up")
    assert_whole(nodes, keys)


@night
def test_killed_server_keeps_its_files_and_syncs_from_the_master(nodes):
    wait.wait_settled(nodes.environment)
    keys = leave_holes(nodes, places := targets(nodes, "one"))
    kill(places, "redis")
    before = contents(places)
    nodes.run("up")
    assert_whole(nodes, keys)
    assert before <= contents(places, "appendonlydir.replaced-*/*")


def test_without_a_master_the_printed_commands_recover_all_writes(nodes):
    keys = leave_holes(nodes, places := targets(nodes, "all"))
    kill(places, "guard", "redis")
    Path(places[0].path(aof_repair.PROGRAM.path)).write_text("raise KeyError  # an older release")
    before, result = contents(places), nodes.inv("up")
    assert "power cut" in result.error
    assert "twice" not in result.error
    assert contents(places) == before
    follow_advice(nodes, result, "skip-holes")
    assert_whole(nodes, keys)
    assert before <= contents(places, "appendonlydir/*.original")


@night
def test_writes_that_a_second_hole_has_replaced_come_from_the_other_nodes(nodes):
    places = targets(nodes, "one")
    keys = leave_holes(nodes, places) + leave_holes(nodes, places)
    kill(targets(nodes, "all"), "guard", "redis")
    result = nodes.inv("up")
    assert "twice" in result.error
    follow_advice(nodes, result, "mv")
    assert_whole(nodes, keys)


@night
@pytest.mark.parametrize("hole", ["before the flush", "after the flush"])
def test_undo_reads_past_a_hole(nodes, hole):
    places = targets(nodes, "all")
    keys = leave_holes(nodes, places) if hole.startswith("before") else []
    with client_of(nodes) as client:
        client.set(hole, VALUE)
        client.flushall()
    keys = keys or leave_holes(nodes, places)
    pause_until(now_s() + 2)  # the guard marks the flush
    history = nodes.run("history", "--json").record
    assert "hole" in history["warnings"][0]
    result = nodes.run("restore", "--without", history["deletions"][-1]["id"], "--yes")
    assert "skips a hole" in " ".join((result.out + result.err).split())
    nodes.run("up")
    assert_whole(nodes, [hole, *keys])
