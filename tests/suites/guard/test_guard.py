"""Crashes, boots and restarts in an unlucky order lose no confirmed write.

The tests share three local nodes. Unless a test runs a command, the guards repair the set alone.
A failed test leaves the logs of its nodes in `reports/soak`.
"""

import resource
import shutil
import socket
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from random import Random
from signal import SIGCONT, SIGSTOP
from threading import Timer

import pytest
import redis

from redis_ha.guard.config import Config
from redis_ha.guard.server import OwnServer
from redis_ha.guard.system import System
from redis_ha.wait import now_s, pause_until, poll, wait_until
from tests.soak.disk import Disk, read_only_configuration
from tests.soak.nodes import (
    DOWN_AFTER_S,
    GUARD,
    MACHINE,
    REDIS,
    REDIS_PORT,
    SENTINEL,
    Setup,
    started,
)
from tests.soak.writer import RETURNS_S, Writer
from tests.suites.support.guard_case import HEAD_START_S, Case, TimeLimit
from tests.suites.support.local_set import succeeded

pytestmark = pytest.mark.timeout(600)

NOTICES_S = 2
"""The time in which a guard notices that its server is in sync."""
CLIENTS, COPY_S = 5000, 4


@pytest.fixture(scope="module")
def shared() -> Iterator[tuple[ExitStack, list[Writer]]]:
    """Return the running nodes with their writer, if there are any."""
    with ExitStack() as stack:
        yield stack, []


@pytest.fixture
def case(shared: tuple[ExitStack, list[Writer]], request: pytest.FixtureRequest) -> Iterator[Case]:
    """Return the nodes of the last test, or new ones if it has failed."""
    stack, writers = shared
    writer = writers.pop() if writers else Writer(stack.enter_context(started(Setup())))
    nodes, failures = writer.nodes, request.session.testsfailed
    assert writer.write()
    master = wait_until(nodes.master, what="a master", timeout_s=RETURNS_S)
    yield Case(nodes, writer, master, [name for name in nodes.names if name != master])
    if request.session.testsfailed > failures:
        nodes.save_logs(request.node.name)
        stack.close()
    else:
        writers.append(writer)


def test_earlier_master_boots_before_the_last_one(case: Case) -> None:
    last = case.fail_over(*MACHINE)
    case.kill_everywhere(*MACHINE)
    case.nodes.start([name for name in case.nodes.names if name != last], *MACHINE)
    case.writer.write(timeout_s=HEAD_START_S)
    case.assert_nothing_lost()


def test_emptied_replica_starts_first(case: Case) -> None:
    emptied = case.replicas[0]
    pause_until(now_s() + NOTICES_S)
    case.kill_everywhere(REDIS)
    Disk(case.nodes, emptied).replace_data({})
    case.nodes.start([emptied], REDIS)
    case.give_head_start(emptied)
    case.assert_nothing_lost()


def test_replica_that_has_not_saved_its_full_copy_starts_first(case: Case) -> None:
    nodes, replica = case.nodes, case.replicas[0]
    assert nodes.ask(replica, "CONFIG", "SET", "rdb-key-save-delay", "100000")
    assert nodes.ask(case.master, "CONFIG", "SET", "repl-backlog-size", "16384")
    copies = nodes.info(case.master)["sync_full"]
    nodes.signal(SIGSTOP, [replica], REDIS)
    assert nodes.ask(case.master, "CLIENT", "KILL", "TYPE", "replica")
    case.pad()
    case.write()
    nodes.signal(SIGCONT, [replica], REDIS)
    wait_until(
        lambda: nodes.info(case.master).get("sync_full", 0) > copies and nodes.is_linked(replica),
        what="the replica has a full copy",
        timeout_s=RETURNS_S,
    )
    pause_until(now_s() + NOTICES_S)
    info = nodes.info(replica)
    assert info["aof_rewrite_in_progress"] or "valkey_version" in info  # Valkey keeps the copy
    case.kill_everywhere(REDIS)
    nodes.start([replica], REDIS)
    case.give_head_start(replica)
    case.assert_nothing_lost()


def test_master_restarts_at_once_without_the_end_of_its_file(case: Case) -> None:
    since_s = now_s()
    case.write()
    case.nodes.kill([case.master], REDIS)
    Disk(case.nodes, case.master).cut(case.writer.sent_since(since_s))
    case.assert_nothing_lost()


@pytest.mark.night
def test_master_that_crashes_with_unwritten_data_waits_for_a_slow_replica(case: Case) -> None:
    """A busy disk has both effects: the file lacks the last writes, and the guards report late."""
    nodes, (complete, stale) = case.nodes, case.replicas
    disk = Disk(nodes, case.master)
    nodes.signal(SIGSTOP, [stale], REDIS)
    case.pad()
    pause_until(now_s() + 1)  # for the mark that follows the padding
    case.wait_written()
    files = disk.read_data()
    nodes.signal(SIGSTOP, [case.master, complete], GUARD)
    try:
        case.write()
        nodes.kill([case.master], REDIS)
        disk.replace_data(files)
        nodes.signal(SIGCONT, [case.master, stale], REDIS, GUARD)
        pause_until(now_s() + 0.3)  # for the guard to see that Redis has exited
        nodes.start([case.master], REDIS)
        case.writer.write(timeout_s=3)
    finally:
        nodes.signal(SIGCONT, nodes.names, REDIS, GUARD)
    case.assert_nothing_lost()


def test_master_restarts_at_once_without_data_and_note(case: Case) -> None:
    case.nodes.kill([case.master], REDIS, GUARD)
    Disk(case.nodes, case.master).replace_data({})
    Disk(case.nodes, case.master).replace_notes({})
    case.assert_nothing_lost()


def test_down_and_up_after_a_failover_that_no_file_records(case: Case) -> None:
    with read_only_configuration(case.nodes):
        case.fail_over(REDIS)
        case.nodes.run("down")  # it may refuse
    case.nodes.boot_all()
    case.writer.write(timeout_s=HEAD_START_S)
    succeeded(case.nodes.run("up"))
    case.assert_nothing_lost()


@pytest.mark.parametrize("command", ["restart", "down"])
def test_planned_stop_of_a_master_without_append_only_file(case: Case, command: str) -> None:
    assert case.nodes.ask(case.master, "CONFIG", "SET", "appendonly", "no")
    case.write()
    case.nodes.run(command)  # it may refuse
    succeeded(case.nodes.run("up"))
    case.assert_nothing_lost(may_alarm=False)


def test_failover_waits_for_stopped_guards(case: Case) -> None:
    nodes = case.nodes
    pause_until(now_s() + NOTICES_S)
    nodes.terminate(case.replicas, GUARD)
    case.write()
    nodes.terminate([case.master], GUARD)
    assert "a failover needs the guards" in str(nodes.run("status", "--json").record["problems"])
    nodes.kill([case.master], REDIS)
    assert not case.writer.write(timeout_s=5 * DOWN_AFTER_S)
    succeeded(nodes.run("down"))
    succeeded(nodes.run("up"))
    case.assert_nothing_lost()


@pytest.mark.parametrize(
    "seed", [pytest.param(seed, marks=[pytest.mark.night] * (seed > 0)) for seed in range(30)]
)
def test_guards_restart_during_a_failover(case: Case, seed: int) -> None:
    """The master wakes up, and may confirm writes with one replica while the other is promoted."""
    nodes, random = case.nodes, Random(seed)
    pause_until(now_s() + NOTICES_S)
    with case.writer.running():
        start_s = now_s()
        nodes.signal(SIGSTOP, [case.master], REDIS)
        hang_s = DOWN_AFTER_S + random.uniform(0.5, 1.5)
        waking = Timer(hang_s, nodes.signal, (SIGCONT, [case.master], REDIS))
        waking.start()
        pause_until(start_s + random.uniform(0, DOWN_AFTER_S + 1.5))
        nodes.terminate(nodes.names, GUARD)
        pause_until(now_s() + random.uniform(0, 3))
        nodes.start(nodes.names, GUARD)
        waking.join()
        case.write()
    case.assert_nothing_lost()


def test_master_without_its_peers_refuses_reads_and_resumes_beside_a_blank_one(case: Case) -> None:
    nodes, (blank, _) = case.nodes, case.replicas
    nodes.kill(case.replicas, *MACHINE)
    wait_until(
        lambda: nodes.info(case.master).get("role") == "slave",
        what="the master steps down",
        timeout_s=RETURNS_S,
    )
    with nodes.client(case.master, user="app") as client, pytest.raises(redis.RedisError):
        client.dbsize()
    assert nodes.run("status").status == 1
    for folder in ("var/lib/redis/appendonlydir", "var/lib/redis-ha/guard"):
        shutil.rmtree(nodes.folder / blank / folder)
    nodes.start([blank], *MACHINE)
    case.write()
    assert nodes.master() == case.master
    case.assert_nothing_lost(may_alarm=False)


@pytest.mark.parametrize("fault", ["restarts", "hangs"])
def test_stale_replica_continues_while_the_complete_one_is_away(case: Case, fault: str) -> None:
    nodes, (complete, stale) = case.nodes, case.replicas
    nodes.signal(SIGSTOP, [stale], REDIS)
    case.pad()
    case.write()
    case.wait_written()
    nodes.signal(SIGSTOP, [complete], REDIS)
    nodes.kill([case.master], REDIS)
    if fault == "restarts":
        nodes.kill([complete], REDIS)
        nodes.start([complete], REDIS)
    nodes.signal(SIGCONT, [stale], REDIS)
    case.give_head_start(stale, complete)
    nodes.signal(SIGCONT, [complete], REDIS)
    case.write()
    case.assert_nothing_lost()


def test_master_wakes_up_while_sentinel_promotes_a_replica(case: Case) -> None:
    """The other replica still follows it, and confirms writes that the promoted one lacks."""
    nodes = case.nodes
    nodes.signal(SIGSTOP, [case.master], REDIS)
    wait_until(
        lambda: any(nodes.info(name).get("role") == "master" for name in case.replicas),
        what="Sentinel promotes a replica",
        timeout_s=RETURNS_S,
        interval_s=0.01,
    )
    nodes.signal(SIGCONT, [case.master], REDIS)
    for _ in range(3):
        case.writer.write_to(case.master, 100)
    case.assert_nothing_lost()


@pytest.mark.night
def test_master_dies_while_the_sentinels_are_in_tilt(case: Case) -> None:
    """Afterwards Sentinel alone finds that the replicas have been without a master for too long."""
    nodes = case.nodes
    nodes.signal(SIGSTOP, nodes.names, SENTINEL)
    pause_until(now_s() + 3)
    nodes.signal(SIGCONT, nodes.names, SENTINEL)
    wait_until(
        lambda: all(
            nodes.ask(name, "INFO", role=SENTINEL)["sentinel_tilt"] for name in nodes.names
        ),
        what="the Sentinels are in TILT",
        timeout_s=RETURNS_S,
    )
    assert case.fail_over(REDIS) != case.master
    case.assert_nothing_lost()


def test_stale_replica_boots_first(case: Case) -> None:
    nodes, stale = case.nodes, case.replicas[0]
    pause_until(now_s() + NOTICES_S)
    nodes.kill([stale], *MACHINE)
    case.write()
    case.kill_everywhere(REDIS)
    nodes.start([stale], *MACHINE)
    case.give_head_start(stale)
    case.assert_nothing_lost()


def test_set_returns_without_the_last_two_seconds_of_every_file(case: Case) -> None:
    nodes, writer = case.nodes, case.writer
    with writer.running():
        pause_until(now_s() + 4)
        nodes.kill(nodes.names, *MACHINE)
        end_s = now_s()
    for name, lost_s in zip([case.master, *case.replicas], (2, 1, 1.5), strict=True):
        Disk(nodes, name).cut(writer.sent_since(end_s - lost_s))
    writer.confirmed -= writer.sent_since(end_s - 2)
    case.assert_nothing_lost()


@pytest.mark.parametrize("absent", ["master", "replica"])
def test_any_two_return_after_a_power_cut(case: Case, absent: str, time_limit: TimeLimit) -> None:
    nodes = case.nodes
    with case.writer.running():
        pause_until(now_s() + 1)
        case.kill_everywhere(*MACHINE)
    start_s = now_s()
    nodes.start(case.replicas if absent == "master" else [case.master, case.replicas[0]], *MACHINE)
    case.write()
    outage_s = now_s() - start_s
    case.assert_nothing_lost()
    time_limit(outage_s, 15)


def test_crashed_master_restarts_at_once(case: Case, time_limit: TimeLimit) -> None:
    with case.writer.running():
        pause_until(now_s() + 1)
        start_s = now_s()
        case.nodes.kill([case.master], REDIS)
        case.nodes.start([case.master], REDIS)
        case.write()
        outage_s = now_s() - start_s
    case.assert_nothing_lost()
    time_limit(outage_s, DOWN_AFTER_S + 2)


def test_replicas_can_be_promoted_after_they_and_their_guards_crashed(case: Case) -> None:
    case.nodes.kill(case.replicas, REDIS, GUARD)
    case.assert_nothing_lost()
    case.fail_over(REDIS)
    case.assert_nothing_lost()


def test_replaced_master_restarts_alone_in_a_set_that_needs_no_replica(case: Case) -> None:
    """This test changes the inventory, so it is the last one."""
    nodes = case.nodes
    nodes.setup = replace(nodes.setup, min_replicas=0)
    succeeded(nodes.run("up"))
    case.fail_over(REDIS)
    case.kill_everywhere(REDIS)
    nodes.start([case.master], REDIS)
    has_written = poll(lambda: case.writer.write_to(case.master, 100), timeout_s=HEAD_START_S)
    assert not has_written, "both masters have writes that the other lacks"
    succeeded(nodes.run("up"))
    case.assert_nothing_lost()


def test_decision_from_before_a_promotion_has_no_effect(case: Case) -> None:
    nodes, (name, other) = case.nodes, case.replicas
    config = Config.read(Disk(nodes, name).configuration / "guard.conf")
    own = OwnServer(config, System(config))
    server = own.read()
    own.join(nodes.address(other), server._replace(is_master=True), timeout_s=1)
    nodes.ask(name, "CLIENT", "KILL", "TYPE", "normal")  # as a promotion does
    with pytest.raises(ConnectionError):
        own.connection.batch(("REPLICAOF", nodes.address(other), 6379))
    assert own.read().follows == nodes.address(case.master)
    own.connection.close()


@pytest.mark.night
def test_surveys_during_a_full_copy_spare_a_master_with_many_clients(
    case: Case, time_limit: TimeLimit
) -> None:
    nodes, master, replica = case.nodes, case.master, case.replicas[0]

    def listing_s() -> float:
        return nodes.ask(master, "INFO", "commandstats")["cmdstat_client|list"]["usec"] / 1e6

    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    delay_us = 2 * COPY_S * 10**6 // nodes.ask(master, "DBSIZE")
    with ExitStack() as stack:
        for name, value in {"rdb-key-save-delay": delay_us, "maxmemory-clients": 0}.items():
            _, before = nodes.ask(master, "CONFIG", "GET", name)
            assert nodes.ask(master, "CONFIG", "SET", name, str(value))
            stack.callback(nodes.ask, master, "CONFIG", "SET", name, before)
        for _ in range(CLIENTS):
            stack.enter_context(socket.create_connection((nodes.address(master), REDIS_PORT)))
        nodes.kill([replica], REDIS)
        Disk(nodes, replica).replace_data({})
        nodes.start([replica], REDIS)
        wait_until(
            lambda: nodes.info(master)["rdb_bgsave_in_progress"], what="a copy", timeout_s=RETURNS_S
        )
        before_s = listing_s()
        pause_until(now_s() + COPY_S)
        share, info = (listing_s() - before_s) / COPY_S, nodes.info(master)
    assert info["rdb_bgsave_in_progress"]
    assert info["connected_clients"] > CLIENTS
    time_limit(share, 0.03)
    case.assert_nothing_lost()
