"""A master loses its last writes on a slow disk, while the replicas that have them are away.

The other replicas lack those writes too, so nothing that answers shows the loss.
"""

from collections.abc import Iterator
from signal import SIGCONT, SIGSTOP

import pytest

from redis_ha.wait import now_s, pause_until, wait_until
from tests.servers import SERVERS
from tests.soak.disk import Disk
from tests.soak.nodes import GUARD, MACHINE, REDIS, Nodes, Setup, started
from tests.soak.writer import RETURNS_S, Writer, in_memory
from tests.suites.support.bare_sets import provided
from tests.suites.support.local_set import succeeded
from tests.suites.support.slow_disks import slow_sync_library

pytestmark = [pytest.mark.night, pytest.mark.timeout(1800)]

SLOW_FLAG = "../slow-disk"
"""While this file exists beside a server's data folder, each of its syncs takes 1.5 s."""
SETS = {f"{one.name}-{size}": (one, size) for one in (SERVERS[0], SERVERS[-1]) for size in (3, 5)}
WRITES = 20
AWAY_S = (2, 5, 8)
"""Less than the 10 s for which the guards wait."""
with_each_fault = pytest.mark.parametrize("fault", ["crash", "power cut"])


@pytest.fixture(scope="module")
def slow_sync(tmp_path_factory: pytest.TempPathFactory) -> str:
    """Return the library that slows the syncs."""
    return slow_sync_library(tmp_path_factory.mktemp("disks"), SLOW_FLAG, 1.5)


@pytest.fixture(scope="module", params=SETS)
def writer(slow_sync: str, request: pytest.FixtureRequest) -> Iterator[Writer]:
    server, size = SETS[request.param]
    setup = Setup(size, min_replicas=size // 2, down_after_s=2, handover=True)
    with started(setup, variables={**provided(server), "LD_PRELOAD": slow_sync}) as nodes:
        yield Writer(nodes)
        nodes.save_logs(f"restarted-server-{request.param}")


def settle(writer: Writer) -> str:
    """Wait until all replicas are in sync and have rewritten their files; return the master."""
    nodes = writer.nodes

    def is_ready(name: str) -> bool:
        info = nodes.info(name)
        is_rewriting = info.get("aof_rewrite_in_progress") or info.get("aof_rewrite_scheduled")
        return info.get("master_link_status") == "up" and not is_rewriting

    assert writer.write(keys=1)
    wait_until(
        lambda: sum(map(is_ready, nodes.names)) == len(nodes.names) - 1,
        what="all replicas are in sync",
        timeout_s=RETURNS_S,
        interval_s=0.3,
    )
    assert writer.write(keys=1)
    return wait_until(nodes.master, what="a master", timeout_s=RETURNS_S)


def restart_without_last_writes(writer: Writer, fault: str) -> list[str]:
    """Restart the master without confirmed writes; return the frozen replicas that have them."""
    nodes, master = writer.nodes, settle(writer)
    replicas = [name for name in nodes.names if name != master]
    complete, stale = replicas[::2], replicas[1::2]
    wait_until(
        lambda: "everysec" in (nodes.ask(master, "CONFIG", "GET", "appendfsync") or ()),
        what="the master leaves the syncs to its replicas",
        timeout_s=RETURNS_S,
    )
    pause_until(now_s() + 1.5)  # for the last mark to reach the disk
    # The master now gets no further mark, and a replica that loses its link stays held.
    nodes.signal(SIGSTOP, [master, *stale], GUARD)
    for name in stale:
        assert nodes.ask(name, "CLIENT", "KILL", "TYPE", "master")
    since_s, flag = now_s(), Disk(nodes, master).data / SLOW_FLAG
    flag.touch()
    wait_until(
        lambda: writer.write_to(master, 1) and nodes.info(master)["aof_buffer_length"],
        what="the master keeps writes in memory",
        timeout_s=RETURNS_S,
        interval_s=0.01,
    )
    assert writer.write_to(master, WRITES)
    nodes.signal(SIGSTOP, [master, *complete], REDIS)
    nodes.kill([master], *((REDIS,) if fault == "crash" else MACHINE))
    flag.unlink()
    if fault == "power cut":
        Disk(nodes, master).cut(writer.sent_since(since_s))
    assert len(writer.confirmed - Disk(nodes, master).numbers()) >= WRITES
    nodes.signal(SIGCONT, nodes.names, GUARD)
    pause_until(now_s() + 0.3)  # for the guard to see that Redis has exited
    nodes.start([master], *MACHINE)
    return complete


def lost_after_return(writer: Writer, away: list[str]) -> set[int]:
    writer.nodes.signal(SIGCONT, away, REDIS)
    master = settle(writer)
    lost = writer.confirmed - in_memory(writer.nodes, master)
    writer.confirmed -= lost
    return lost


def alarms(nodes: Nodes) -> set[str]:
    """Return the nodes for which `status` reports an alarm."""
    replaced = nodes.run("status", "--json").record["replaced"]
    return {data["node"] for data in replaced if data["is_alarm"]}


@with_each_fault
def test_replicas_that_return_in_time_save_the_writes(writer, fault, rounds):
    for number in range(rounds):
        away = restart_without_last_writes(writer, fault)
        pause_until(now_s() + AWAY_S[number % len(AWAY_S)])
        assert not lost_after_return(writer, away)
    assert not alarms(writer.nodes)


@with_each_fault
def test_replicas_that_return_too_late_raise_the_alarm(writer, fault, rounds):
    for _ in range(rounds):
        away = restart_without_last_writes(writer, fault)
        assert writer.write(keys=1)
        assert lost_after_return(writer, away)
        assert alarms(writer.nodes) == set(away)
        succeeded(writer.nodes.run("heal", "--acknowledge"))
