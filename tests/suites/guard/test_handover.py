"""With `sentinel.handover` the master's guard passes the role on, and loses no write.

The tests share three local nodes. A failed test leaves their logs in `reports/soak`.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from signal import SIGCONT, SIGKILL, SIGSTOP

import pytest

from redis_ha.guard.heir import YOUNG_S
from redis_ha.wait import now_s, pause_until, wait_until
from tests.soak.nodes import (
    DOWN_AFTER_S,
    MACHINE,
    MASTER_NAME,
    REDIS,
    SENTINEL,
    Nodes,
    Setup,
    started,
)
from tests.soak.writer import RETURNS_S, Writer
from tests.suites.support import interrupted_handover
from tests.suites.support.guard_case import Case, TimeLimit
from tests.suites.support.local_set import succeeded

pytestmark = pytest.mark.timeout(600)
night = pytest.mark.night


@dataclass(frozen=True)
class WithHandover(Setup):
    """The guard's time limits grow with `down_after_ms`, and a busy machine must meet them."""

    handover: bool = True

    def inventory(self, network: str) -> str:
        line = f"down_after_ms = {DOWN_AFTER_S * 1000}\n"
        return super().inventory(network).replace(line, "down_after_ms = 4000\n")


@pytest.fixture(scope="module")
def writer() -> Iterator[Writer]:
    with started(WithHandover()) as nodes:
        yield Writer(nodes)


@pytest.fixture
def case(writer: Writer, request: pytest.FixtureRequest) -> Iterator[Case]:
    nodes, failures = writer.nodes, request.session.testsfailed
    assert writer.write()
    master = wait_until(nodes.master, what="a master", timeout_s=RETURNS_S)
    yield Case(nodes, writer, master, [name for name in nodes.names if name != master])
    if request.session.testsfailed > failures:
        nodes.save_logs(request.node.name)


def crash(case: Case) -> tuple[str, float]:
    """Kill a master that is old enough; return its guard's decision, and the time of the kill."""
    log = case.nodes.folder / case.master / "var/log/guard.log"
    pause_until(now_s() + YOUNG_S + 1)
    known, start_s = len(log.read_text()), now_s()
    case.nodes.kill([case.master], REDIS)

    def decision() -> str:
        lines = (line.partition(" * ")[2] for line in log.read_text()[known:].splitlines())
        decisions = (line for line in lines if line.startswith(("[hands]", "[leaves]")))
        return next(decisions, "").partition(" ")[2]

    return wait_until(decision, what="a decision", timeout_s=RETURNS_S, interval_s=0.02), start_s


def named(nodes: Nodes) -> set[str]:
    question = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER_NAME)
    return {nodes.ask(name, *question, role=SENTINEL)[0] for name in nodes.names}


def test_guard_hands_over_after_a_crash(case: Case, time_limit: TimeLimit) -> None:
    nodes = case.nodes
    with nodes.client(case.master, SENTINEL, "app") as sentinel, sentinel.pubsub() as listener:
        listener.subscribe("+switch-master")
        assert listener.get_message(timeout=RETURNS_S)["type"] == "subscribe"
        with case.writer.running():
            decision, start_s = crash(case)
            case.write()
            outage_s = now_s() - start_s
        *_, address, _ = listener.get_message(timeout=RETURNS_S)["data"].split()
    assert decision == f"handed over to {address}: Redis has exited"
    assert named(nodes) == {address}
    case.assert_nothing_lost()
    time_limit(outage_s, 1)


def test_guard_leaves_a_crash_to_sentinel_while_a_replica_hangs(case: Case) -> None:
    nodes, (complete, stale) = case.nodes, case.replicas
    nodes.signal(SIGSTOP, [stale], REDIS)
    case.pad()
    case.write()
    nodes.signal(SIGSTOP, [complete], REDIS)
    nodes.signal(SIGCONT, [stale], REDIS)
    try:
        nodes.kill([case.master], REDIS)
        case.give_head_start(stale, timeout_s=1)
        assert named(nodes) == {nodes.address(case.master)}
    finally:
        nodes.signal(SIGCONT, [complete], REDIS)
    case.assert_nothing_lost()


@night
def test_sentinels_that_are_reset_without_a_master_get_a_new_one(case: Case) -> None:
    case.nodes.signal(SIGSTOP, [case.master], *MACHINE)
    case.nodes.kill([case.master], *MACHINE)
    for name in case.replicas:
        assert case.nodes.ask(name, "SENTINEL", "RESET", MASTER_NAME, role=SENTINEL)
    case.write()
    case.assert_nothing_lost()


def guard_config(case: Case) -> Path:
    return case.nodes.folder / case.master / "etc/redis/guard.conf"


@pytest.mark.parametrize(
    "step",
    [
        pytest.param(step, marks=() if step == "promotion" else night)
        for step in interrupted_handover.STEPS
    ],
)
def test_handover_is_killed(case: Case, step: str) -> None:
    with case.writer.running():
        process = interrupted_handover.start(guard_config(case), step, "SIGKILL")
        assert process.wait(RETURNS_S) == -SIGKILL
        case.write()
    case.assert_nothing_lost()


@night
@pytest.mark.parametrize("step", interrupted_handover.STEPS)
def test_handover_freezes_until_a_master_takes_writes(case: Case, step: str) -> None:
    with case.writer.running():
        with interrupted_handover.frozen(guard_config(case), step):
            case.write()
        case.write()
    case.assert_nothing_lost()


@night
@pytest.mark.parametrize("commands", ["restart", "down up"])
def test_stop_of_all_servers_keeps_the_master(case: Case, commands: str) -> None:
    pause_until(now_s() + YOUNG_S + 1)
    for command in commands.split():
        succeeded(case.nodes.run(command))
    assert case.nodes.master() == case.master
    assert crash(case)[0].startswith("handed over")
    case.assert_nothing_lost()


@night
def test_switchover_works_with_a_dead_replica(case: Case) -> None:
    living, dead = case.replicas
    case.nodes.kill([dead], REDIS, SENTINEL)
    with case.writer.running():
        result = succeeded(case.nodes.run("switchover"))
    assert "did not hand over" not in result.out
    assert case.nodes.master() == living
    case.assert_nothing_lost()


@night
def test_drill_can_leave_the_failover_to_sentinel(case: Case) -> None:
    drill = case.nodes.run("failover", "--no-handover", "--load", "0.1", "--json", "-").record
    (round_,) = drill["rounds"]
    assert (drill["settings"]["handover"], round_["by_handover"]) == (False, False)
    assert round_["writes"]["lost"] == 0
    assert round_["phases"]["sdown_s"]
    case.assert_nothing_lost()
