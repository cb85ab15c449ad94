"""The faults of drills. Each heals itself, also after an error.

A fault is a context manager that takes a target and yields the time of the injection.
"""

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from functools import partial

from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.faults import disk, loading, network, planned, processes
from redis_ha.faults.target import REDIS, SENTINEL, Target
from redis_ha.nodes import neighbours
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.text import unknown_name

Inject = Callable[[Target], AbstractContextManager[float]]


@dataclass(frozen=True)
class Fault:
    """One entry of the catalogue.

    Args:
        summary: its effect, for users.
        inject: breaks the target and yields the time; heals at the end.
        affects: the services that the target loses, by default only Redis.
        target: the default target.
        is_silent: connections stay open without a reply, so that only timeouts detect the fault.
        is_partition: a network partition: the target keeps running.
        separates_clients: each client reaches one side of the partition only.
        cuts_power: the target loses power, if the provider can cut it.
        restarts: Redis restarts at once and loads its data during the fault.
        leads_to: the expected result if the master is hit and `affects` does not determine it
            (a value of `drill.expected.Expected`).
        obstacle: returns why the fault is not possible on a target, None if it is; None for a
            fault that is possible everywhere.
        setup: a context manager around all rounds; undoes what they leave.
        has_one_round: a second round would have nothing to do.
        is_planned: an operator's command, not a failure.
        provisions: it installs the files of Redis and Sentinel.
        hits_machine: it acts on the network, the disk, the power or the packages of a machine.
    """

    summary: str
    inject: Inject
    affects: frozenset[str] = frozenset({REDIS})
    target: str = "master"
    is_silent: bool = False
    is_partition: bool = False
    separates_clients: bool = False
    cuts_power: bool = False
    restarts: bool = False
    leads_to: str | None = None
    obstacle: Callable[[Target], str | None] | None = None
    setup: Callable[[Environment], AbstractContextManager[object]] = nullcontext
    has_one_round: bool = False
    is_planned: bool = False
    provisions: bool = False
    hits_machine: bool = False


NODE, SENTINELS = frozenset({REDIS, SENTINEL}), frozenset({SENTINEL})
PARTITION = partial(
    Fault,
    affects=NODE,
    is_silent=True,
    is_partition=True,
    obstacle=network.obstacle,
    hits_machine=True,
)
"""Common properties of network partitions."""
PLANNED = partial(Fault, is_planned=True, obstacle=planned.planned_obstacle)
"""Common properties of planned changes."""

FAULTS: dict[str, Fault] = {
    "kill": Fault("Redis gets SIGKILL and stays down", processes.kill_process),
    "hang": Fault(
        "Redis gets SIGSTOP: connections stay open, but get no reply",
        processes.pause_process,
        is_silent=True,
    ),
    "flap": Fault(
        "Redis crashes and is back before Sentinel notices",
        processes.kill_repeatedly,
        leads_to="either",
    ),
    "crash": Fault(
        "Redis crashes, restarts at once and loads its data for 30 s",
        loading.crash_with_data,
        restarts=True,
        setup=loading.with_slow_load,
    ),
    "host": Fault("Redis and its Sentinel get SIGKILL together", processes.kill_process, NODE),
    "replicas-gone": Fault(
        "all replicas are down: the master must refuse writes",
        processes.kill_process,
        target="replicas",
    ),
    "sentinel-kill": Fault(
        "a Sentinel gets SIGKILL and stays down", processes.kill_process, SENTINELS, target="one"
    ),
    "sentinel-hang": Fault(
        "a Sentinel gets SIGSTOP until it is in TILT mode",
        processes.pause_process,
        SENTINELS,
        target="one",
        is_silent=True,
    ),
    "power": Fault(
        "the machine loses power and comes back later",
        processes.lose_power,
        NODE,
        is_silent=True,
        cuts_power=True,
        obstacle=processes.power_obstacle,
        hits_machine=True,
    ),
    "cold-start": Fault(
        "all nodes go down and start again in another order",
        processes.restart_all_machines,
        NODE,
        target="all",
        is_silent=True,
        cuts_power=True,
        obstacle=processes.cold_obstacle,
    ),
    "partition": PARTITION(
        "the node is cut off from the others; clients reach both sides", network.cut
    ),
    "partition-groups": PARTITION(
        "the nodes are split into two groups, each with its own clients",
        network.cut,
        target="minority",
        separates_clients=True,
    ),
    "partition-in": PARTITION(
        "the node receives nothing from the others",
        partial(network.cut, flags=("--direction", "in")),
    ),
    "partition-out": PARTITION(
        "the others receive nothing from the node",
        partial(network.cut, flags=("--direction", "out")),
    ),
    "partition-web": PARTITION(
        "the node and the web nodes are cut off from the others",
        network.with_web,
        obstacle=network.web_obstacle,
    ),
    "partition-sentinel": Fault(
        "only the Sentinels are cut off from each other",
        network.sentinels,
        SENTINELS,
        is_silent=True,
        obstacle=network.obstacle,
        hits_machine=True,
    ),
    "loss": Fault(
        f"{network.LOST_PERCENT} % of the packets between the node and the others are lost",
        partial(network.cut, flags=("--percent", str(network.LOST_PERCENT))),
        NODE,
        leads_to="either",
        obstacle=network.obstacle,
        hits_machine=True,
    ),
    "disk-full": Fault(
        "the disk of the append-only file is full: Redis refuses writes and PING",
        disk.full,
        is_silent=True,
        obstacle=disk.obstacle,
        hits_machine=True,
    ),
    "switchover": PLANNED(
        "a planned change of master", planned.switch_over_now, leads_to="switchover"
    ),
    "rolling-restart": PLANNED(
        "all nodes restart, one at a time", planned.restart_now, leads_to="switchover"
    ),
    "setting": PLANNED(
        "all nodes get a setting that needs no restart (`maxmemory`)",
        partial(planned.change_setting, change=planned.change_memory),
        leads_to="stays",
        setup=partial(planned.restore_setting, setting="maxmemory"),
        provisions=True,
    ),
    "setting-restart": PLANNED(
        "all nodes get a setting that needs a restart (`databases`)",
        partial(planned.change_setting, change=planned.change_databases),
        leads_to="switchover",
        setup=partial(planned.restore_setting, setting="databases"),
        provisions=True,
    ),
    "upgrade": PLANNED(
        "all nodes get newer packages, one at a time, if there are any",
        planned.upgrade_now,
        leads_to="switchover",
        obstacle=planned.upgrade_obstacle,
        hits_machine=True,
        has_one_round=True,
    ),
    "restore": PLANNED(
        "all nodes are stopped, and start with the data of a backup",
        planned.restore_now,
        leads_to="stays",
    ),
    "sentinel-failover": PLANNED(
        "`SENTINEL FAILOVER` without preparation: it loses writes",
        planned.sentinel_failover,
        leads_to="failover",
    ),
}
ALL_FAULTS = "all"
"""Stands for all of them in lists."""
SYNONYMS = {
    **dict.fromkeys(("sleep", "debug-sleep", "pause", "freeze", "sigstop"), "hang"),
    **dict.fromkeys(("segfault", "panic", "oom"), "crash"),
    **dict.fromkeys(("shutdown", "stop", "sigkill"), "kill"),
}
"""The faults by the names that Redis's manual and other tools use, for hints."""


def named(name: str) -> Fault:
    """Return the fault called `name`.

    Raises:
        RedisHaError: there is none.
    """
    if name not in FAULTS:
        fault = SYNONYMS.get(name.lower())
        fix = f"for that, use `{CMD} failover {fault}`" if fault else ""
        raise RedisHaError(unknown_name("fault", name, FAULTS), fix=fix)
    return FAULTS[name]


def inject(name: str, target: Target) -> AbstractContextManager[float]:
    """Return the context manager that injects a fault when it is entered.

    Raises:
        RedisHaError: the fault is unknown.
        NotApplicable: the fault is not possible on this target.
    """
    fault = named(name)
    if fault.hits_machine:
        _require_own_machines(name, target.environment)
    if fault.obstacle and (reason := fault.obstacle(target)):
        raise NotApplicable(f"`{name}` is not possible here: {reason}")
    return fault.inject(target)


def _require_own_machines(name: str, environment: Environment) -> None:
    # The set without a name could always be drilled beside a Redis that is not ours.
    only_sets = not environment.topology.instance
    if others := neighbours.describe(environment, environment.nodes.values(), only_sets=only_sets):
        raise NotApplicable(
            f"`{name}` is not possible here: it would also hit {others}",
            fix="rehearse it with `--provider docker`",
        )
