"""Each fault of the drills, with only its cause removed and none of a drill's cleanup.

The set must become healthy, by itself or by the advice of `status`. Then all processes are killed,
because a planned restart would repair what `status` has missed.
"""

import re
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial

import pytest

from redis_ha import faults
from redis_ha.cluster.changing import wait
from redis_ha.errors import CommandFailed
from redis_ha.faults.processes import kill_units
from redis_ha.faults.target import Target, make_target
from redis_ha.nodes.environment import Environment
from redis_ha.wait import now_s, pause_until, poll
from tests.contract.inv import Inv
from tests.suites.support.local_set import succeeded
from tests.suites.support.small_disks import filled, rewrite, small_disks
from tests.suites.support.writes_under_load import under_load

FAULT_S, RECOVERY_S, LOAD = 6, 45, 0.05
ADVICE = re.compile(r"`\S*(?:inv|redis-ha) ((?:up|provision|heal|restart)[^`]*)`")

pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]


@contextmanager
def crash(target: Target, times: int = 1) -> Iterator[None]:
    """Leave the restart to systemd, which waits after several crashes in a row."""
    target.apply(kill_units)
    for _ in range(times - 1):
        pause_until(now_s() + 0.5)
        with suppress(CommandFailed):  # it is not running
            target.apply(kill_units)
    yield


@contextmanager
def power_cut(target: Target) -> Iterator[None]:
    """Start the machines again, but none of their services."""
    for item in target.nodes:
        item.node.close()
    target.environment.provider.cut_power(target.names)
    try:
        yield
    finally:
        target.environment.provider.restore_power(target.names)


@contextmanager
def full_disk(target: Target) -> Iterator[None]:
    rewrite(target.environment)
    with filled([item.node for item in target.nodes]):
        yield


CAUSES = {
    **dict.fromkeys(("kill", "host", "replicas-gone", "sentinel-kill"), crash),
    **dict.fromkeys(("power", "cold-start"), power_cut),
    "flap": partial(crash, times=12),
    "disk-full": full_disk,
}
"""The faults whose drills do more at their end than to remove the cause."""
COVERED_BY = {"partition-web": "partition", "upgrade": "rolling-restart"}
"""These need a web node or newer packages, and do the same to the servers as another fault."""
CASES = [
    *(
        (name, fault.target, FAULT_S)
        for name, fault in faults.FAULTS.items()
        if name not in COVERED_BY
    ),
    ("disk-full", "master", 0.3),  # no failover follows, and so no sync that replaces the files
    ("disk-full", "replica", FAULT_S),
    ("disk-full", "all", FAULT_S),
]


def target_of(environment: Environment, spec: str, affects: frozenset[str]) -> Target:
    return make_target(environment, spec, affects, str(wait.wait_healthy(environment).master))


def lasting_problems(inv: Inv) -> list[str]:
    pause_until(now_s() + 3)  # the guards check their files once a second
    return poll(
        lambda: inv("status", "--json").record["problems"],
        accept=lambda problems: not problems,
        timeout_s=RECOVERY_S,
        interval_s=3,
    )


def recover(inv: Inv) -> None:
    """Wait for a healthy set. Follow the advice of `status`, but no command twice."""
    followed = set()
    while problems := lasting_problems(inv):
        sys.stdout.write(f"left behind: {problems}\n")
        advice = ADVICE.search(" ".join(problems))
        assert advice, problems
        assert advice[1] not in followed, problems
        followed.add(advice[1])
        succeeded(inv(*advice[1].split()))


@pytest.mark.parametrize(("name", "spec", "duration_s"), CASES)
def test_set_is_whole_when_the_cause_is_gone(inv, running, name, spec, duration_s):
    fault = faults.named(name)

    def fail_and_restart() -> None:
        cause = CAUSES.get(name, fault.inject)
        with fault.setup(running), cause(target_of(running, spec, fault.affects)):
            pause_until(now_s() + duration_s)
        recover(inv)
        with crash(target_of(running, "all", faults.NODE | {"guard"})):
            problems = lasting_problems(inv)
        if problems:  # the false alarm after all nodes have stopped under load
            assert all("heal --acknowledge" in problem for problem in problems), problems
            succeeded(inv("heal", "--acknowledge"))

    with ExitStack() as stack:
        if name == "disk-full":
            stack.enter_context(small_disks(running, 64))
        wait.wait_settled(running)
        writes = under_load(running, fail_and_restart, f"aftermath-{name}", share=LOAD)
    assert writes.acknowledged > 0
    assert writes.lost == 0 or name == "sentinel-failover"  # it is there to show a loss
