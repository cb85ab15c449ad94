"""The faults of the comparison: those of the drills, and some that are hard for the guards."""

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from signal import SIGCONT, SIGSTOP
from threading import Event, Thread

import redis

from redis_ha import faults, report
from redis_ha.cluster.reading.client import send
from redis_ha.drill.expected import Expected, expected_result
from redis_ha.drill.plan import DrillPlan
from redis_ha.drill.run import OBSERVATION_S
from redis_ha.faults import network
from redis_ha.faults.processes import order_of_return
from redis_ha.faults.target import Target, TargetNode, make_target
from redis_ha.roles import PROXY
from redis_ha.wait import now_s, pause_until, wait_until
from tests.comparison import links
from tests.comparison.clients import PATIENCE_S
from tests.comparison.delay import slow_network
from tests.comparison.rounds import LIMIT_S, Round, Row
from tests.comparison.sets import SHIPPED, RunningSet
from tests.comparison.verdict import Terms
from tests.soak.nodes import MACHINE, MIB, REDIS, SENTINEL, Setup
from tests.soak.writer import PADDING_MB, Writer
from tests.suites.support.local_set import succeeded

ON_LOCAL_NODES = (
    *("kill", "hang", "flap", "crash", "host", "replicas-gone", "sentinel-kill", "sentinel-hang"),
    *("switchover", "rolling-restart", "sentinel-failover"),
)
ON_MACHINES = (
    *("power", "partition", "partition-groups", "partition-in", "partition-out"),
    *("partition-sentinel", "loss", "disk-full"),
)
NOT_COMPARED = ("setting", "setting-restart", "upgrade", "restore", "partition-web")
"""The first four would install the guards again. The row `partition-proxy` replaces the last."""
SILENT_MASTER = Terms(limit_s=SHIPPED.down_after_s + 1.3, gain_s=0.5)
CUT_OFF = Terms(cuts_off=True)
DRILL_TERMS = {
    "sentinel-failover": Terms(may_lose=True),
    **dict.fromkeys(("switchover", "rolling-restart"), Terms(is_planned=True)),
    **dict.fromkeys(("hang", "power"), SILENT_MASTER),
    "partition": replace(SILENT_MASTER, cuts_off=True),
    **dict.fromkeys(("partition-groups", "partition-in", "partition-out"), CUT_OFF),
}
SCRIPT_S, BOOT_S, STALL_S = 0.5, 3, 1
RUNS_S, STANDS_S = 0.02, 0.48


def drill_row(name: str, provider: str) -> Row:
    return Row(
        name,
        f"`{name}`",
        partial(inject, name),
        DRILL_TERMS.get(name, Terms()),
        provider,
        prepare=lambda running: faults.named(name).setup(running.environment),
    )


def inject(name: str, round_: Round) -> None:
    """Cause the fault of a drill, for as long as the drill does."""
    plan, environment = DrillPlan(name, report.HISTORIES), round_.set.environment
    target = make_target(environment, plan.spec, plan.kind.affects, round_.master, round_.number)
    injection = plan.injection(target)
    if plan.kind.separates_clients:
        round_.clients.add_follower(only=injection.targets)
    with faults.inject(name, target) as fault_s:
        if expected_result(injection) is Expected.FAILOVER and not plan.kind.leads_to:
            round_.wait_for_failover()
        else:
            pause_until(fault_s + injection.down_after_s + OBSERVATION_S)


def freeze(roles: tuple[str, ...], duration_s: float, round_: Round) -> None:
    nodes = round_.set.nodes
    nodes.signal(SIGSTOP, [round_.master], *roles)
    pause_until(now_s() + duration_s)
    nodes.signal(SIGCONT, [round_.master], *roles)


def short_partition(round_: Round) -> None:
    """End the partition by one command, because the script of the drill takes its time."""
    with links.cut(round_, round_.master, round_.replicas) as fault_s:
        pause_until(fault_s + SHIPPED.down_after_s + 0.5)
        master = round_.set.environment.node(round_.master)
        master.run("nft", "delete", "table", *network.TABLE, sudo=True)


def partition_with_proxy(round_: Round) -> None:
    """The proxy still reaches the old master, and no other node."""
    environment = round_.set.environment
    near = [environment.node(round_.master), *environment.nodes_with(PROXY)]
    target = Target(environment, tuple(TargetNode(node, ()) for node in near), round_.master)
    with network.cut(target):
        round_.wait_for_failover()


def links_row(name: str, title: str, fault: links.Fault, setup: Setup) -> Row:
    return Row(name, title, partial(links.until_agreement, fault), provider="docker", setup=setup)


def cold_start(round_: Round) -> None:
    """Unlike the drill, start the processes of a node together, as a machine does.

    The drill starts a Sentinel 2 s after its Redis, and a guard waits for a majority of Sentinels.
    """
    nodes = round_.set.nodes
    roles = (REDIS, SENTINEL) if round_.set.is_plain else MACHINE
    nodes.kill(nodes.names, *MACHINE)
    for name in order_of_return(nodes.names, round_.number):
        pause_until(now_s() + BOOT_S)
        nodes.start([name], *roles)


def master_returns_last(round_: Round) -> None:
    nodes, start_s = round_.set.nodes, now_s()
    nodes.kill(nodes.names, REDIS)
    nodes.start(round_.replicas, REDIS)
    pause_until(start_s + 6)
    nodes.start([round_.master], REDIS)


def one_replica_is_left(round_: Round) -> None:
    nodes, absent, start_s = round_.set.nodes, round_.replicas[0], now_s()
    nodes.kill([round_.master, absent], REDIS)
    pause_until(start_s + 6)
    nodes.start([absent], REDIS)
    round_.wait_for_failover()
    nodes.start([round_.master], REDIS)


def links_drop_under_scripts(round_: Round) -> None:
    nodes = round_.set.nodes
    with (
        nodes.client(round_.master, timeout_s=PATIENCE_S) as operator,
        nodes.client(round_.master, timeout_s=PATIENCE_S) as reader,
        repeating(SlowScript(reader)),
    ):
        pause_until(now_s() + 3)
        assert send(operator, "CLIENT", "KILL", "TYPE", "replica") == len(round_.replicas)
        round_.wait_for_write()


class SlowScript:
    """A script that takes `SCRIPT_S`. It counts, because newer servers stop the clock for it."""

    def __init__(self, client: redis.Redis) -> None:
        self._client, self._steps = client, 1_000_000

    def __call__(self) -> None:
        start_s = now_s()
        with suppress(redis.ConnectionError):  # a master that steps down closes its connections
            send(self._client, "EVAL_RO", "for _ = 1, ARGV[1] do end", "0", str(self._steps))
            self._steps = round(self._steps * SCRIPT_S / (now_s() - start_s))


def slow_machines_lose_the_master(round_: Round) -> None:
    nodes = round_.set.nodes
    with repeating(partial(stand_still, nodes.pids(nodes.names, *MACHINE))):
        pause_until(now_s() + 2)
        nodes.kill([round_.master], REDIS)
        round_.wait_for_failover()
    nodes.start([round_.master], REDIS)


def stand_still(pids: list[int]) -> None:
    """Stop processes for most of half a second."""
    for number, duration_s in ((SIGSTOP, STANDS_S), (SIGCONT, RUNS_S)):
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, number)
        pause_until(now_s() + duration_s)


@contextmanager
def repeating(action: Callable[[], object]) -> Iterator[None]:
    """Repeat an action in a thread during the block."""

    def repeat() -> None:
        while not ended.is_set():
            action()

    ended, thread = Event(), Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


@contextmanager
def last_replica_in_maintenance(running: RunningSet) -> Iterator[None]:
    """In a plain set, an operator sets its priority to 0."""
    nodes, master = running.nodes, running.settle()
    name = [name for name in nodes.names if name != master][-1]

    def switch(word: str, priority: str) -> None:
        if running.is_plain:
            assert nodes.ask(name, "CONFIG", "SET", "replica-priority", priority)
        else:
            succeeded(nodes.run("maintenance", name, word))

    switch("on", "0")
    running.settle()
    yield
    switch("off", "100")


def master_stops_while_first_replica_lags(round_: Round) -> None:
    nodes, lagging = round_.set.nodes, round_.replicas[:1]
    nodes.signal(SIGSTOP, lagging, REDIS)
    wait_until(Writer(nodes).pad, what="the master takes the padding", timeout_s=LIMIT_S)
    round_.wait_for_write()
    nodes.kill([round_.master], REDIS)
    nodes.signal(SIGCONT, lagging, REDIS)
    round_.wait_for_failover()
    nodes.start([round_.master], REDIS)


def master_is_lost_while_replication_stalls(round_: Round) -> None:
    """For a moment, the master takes writes that reach no replica."""
    nodes = round_.set.nodes
    with nodes.client(round_.master, timeout_s=PATIENCE_S) as client:
        nodes.signal(SIGSTOP, round_.replicas, REDIS)
        client.set("padding", bytes(PADDING_MB * MIB))  # it fills the buffers in between
    pause_until(now_s() + STALL_S)
    nodes.kill([round_.master], *MACHINE)
    nodes.signal(SIGCONT, round_.replicas, REDIS)
    round_.wait_for_failover()
    nodes.start([round_.master], *((REDIS, SENTINEL) if round_.set.is_plain else MACHINE))


ROWS = (
    *(drill_row(name, "local") for name in ON_LOCAL_NODES),
    *(drill_row(name, "docker") for name in ON_MACHINES),
    Row(
        "cold-start",
        "all nodes stop, and one starts every 3 s",
        cold_start,
        # The guards give the last node some seconds, because it may have more data.
        Terms(may_wait=True, limit_s=4 * BOOT_S),
        runs_alone=True,
    ),
    Row("long-freeze", "the master freezes for 10 s", partial(freeze, (REDIS,), 10)),
    Row(
        "short-freeze",
        "the master's node freezes for 3 s",
        partial(freeze, MACHINE, 3),
        Terms(limit_s=6),
    ),
    Row(
        "master-last",
        "all servers crash, the master returns after 6 s",
        master_returns_last,
        Terms(may_wait=True, limit_s=8),
    ),
    Row(
        "one-left",
        "the master and a replica crash, the replica returns after 6 s",
        one_replica_is_left,
        Terms(may_wait=True),
    ),
    Row(
        "scripts",
        "the replicas lose their links between scripts of 0.5 s",
        links_drop_under_scripts,
        is_slow=True,
    ),
    Row(
        "slow-machines",
        "`kill` while all processes run for 20 ms in each 0.5 s",
        slow_machines_lose_the_master,
        is_slow=True,
    ),
    Row(
        "maintenance",
        "`kill` while the replica with the newest data is in maintenance",
        master_stops_while_first_replica_lags,
        prepare=last_replica_in_maintenance,
    ),
    Row(
        "stalled-replication",
        "replication stalls for 1 s, then the master's machine is lost",
        master_is_lost_while_replication_stalls,
        CUT_OFF,
    ),
    Row(
        "partition-proxy",
        "`partition` with the proxy on the master's side",
        partition_with_proxy,
        CUT_OFF,
        provider="docker",
    ),
    Row("short-partition", "`partition` for 2.5 s", short_partition, CUT_OFF, provider="docker"),
    Row(
        "slow-network",
        "`hang` with round trips of 0.3 s between the nodes",
        partial(inject, "hang"),
        provider="docker",
        is_slow=True,
        prepare=slow_network,
    ),
    links_row(
        "low-quorum",
        "two of five Sentinels lose the master, with a quorum of 2",
        links.quorum_loses_the_master,
        links.LOW_QUORUM,
    ),
    links_row(
        "two-successors",
        "five nodes: `hang` after a vote, while two replicas do not reach each other",
        links.two_successors,
        links.FIVE_NODES,
    ),
    links_row(
        "lonely-successor",
        "five nodes: `kill` while the first replica reaches only one other",
        links.lonely_successor,
        links.FIVE_NODES,
    ),
)
BY_DAY = ("hang", "maintenance", "stalled-replication")
"""The rows of a pull request. They can strand a client, lose confirmed writes, and lose others."""
