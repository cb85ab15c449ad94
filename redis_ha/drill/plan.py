"""Plans of drills: fault, target and settings of one drill, or of a series."""

import platform
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from os import cpu_count
from pathlib import Path

from redis_ha import faults
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.concurrency import for_each
from redis_ha.drill import hooks, web_history
from redis_ha.drill import load as drill_load
from redis_ha.drill.evidence import ClusterMember, Injection
from redis_ha.drill.expected import Expected, expected_result
from redis_ha.drill.record import FigureValue
from redis_ha.errors import RedisHaError
from redis_ha.faults import ALL_FAULTS, Fault
from redis_ha.faults.target import REDIS, SENTINEL, Target, make_target
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log, loses_cache
from redis_ha.roles import TYPO3
from redis_ha.roles.redis import Syncing, syncing


@dataclass(frozen=True)
class DrillPlan:
    """One drill.

    Args:
        histories: folder for the history and evidence files.
        target: see `faults.target.make_target`; empty for the default of the fault.
        min_replicas: `min-replicas-to-write` during the drill, by default the inventory's.
        load: share of the full load, by default as much as the nodes can handle.
        clients: optional kinds of client, of `load.CLIENT_KINDS`.
        requests_per_s: page requests of visitors per second; None for the default.
        site: a site that gets visitors from this machine.
        handover: the master's guard may hand over, if the inventory has `sentinel.handover`.
    """

    fault: str
    histories: Path
    target: str = ""
    rounds: int = 1
    min_replicas: int | None = None
    load: float | None = None
    clients: tuple[str, ...] = ()
    requests_per_s: float | None = None
    site: hooks.VisitedSite | None = None
    handover: bool = True

    @property
    def kind(self) -> Fault:
        return faults.named(self.fault)

    @property
    def has_site(self) -> bool:
        """Return True if the load has users of the TYPO3 site."""
        return any(kind in web_history.OF_SITE for kind in self.clients)

    @property
    def spec(self) -> str:
        return self.target or self.kind.target

    @property
    def name(self) -> str:
        """Return the name of the drill for its file."""
        words = [self.fault, self.spec.replace(":", "-")]
        if self.min_replicas is not None:
            words.append(f"min-replicas-{self.min_replicas}")
        return "-".join(words)

    def needed(self, topology: Inventory) -> int:
        """Return `min-replicas-to-write` during the drill."""
        if self.min_replicas is None:
            return topology.redis.min_replicas_to_write
        return self.min_replicas

    def injection(self, target: Target) -> Injection:
        """Return the record of one injection."""
        topology = target.environment.topology
        return Injection(
            master=target.master,
            targets=tuple(target.names),
            members=tuple(
                ClusterMember(
                    node.name,
                    len(node.sentinels),
                    node.priority if node in topology.redis_nodes else None,
                )
                for node in topology.server_nodes
            ),
            takes_redis=REDIS in self.kind.affects and all(node.is_whole for node in target.nodes),
            takes_sentinels=SENTINEL in self.kind.affects,
            leads_to=self.kind.leads_to,
            is_silent=self.kind.is_silent,
            cuts=self.kind.is_partition,
            loses_cache=self.kind.cuts_power and loses_cache(target.environment.provider),
            down_after_s=topology.sentinel.down_after_s,
            quorum=topology.sentinel.quorum,
            min_replicas=self.needed(topology),
            max_lag_s=topology.redis.min_replicas_max_lag,
            loads=self.kind.restarts,
            reboot_s=topology.sentinel.reboot_ms / 1000,
            guards_ask=True,
            guards_take_over=True,
            hands_over=self.handover and bool(topology.sentinel.handover),
            guards_announce=bool(topology.sentinel.handover),
            guards_disconnect=True,
            guards_fence=bool(topology.sentinel.handover),
            syncs_always=syncing(topology) is not Syncing.NONE,
        )

    def settings(self, topology: Inventory) -> dict[str, FigureValue]:
        """Return the settings that influence a failover, as they are during the drill."""
        return {
            "down_after_ms": topology.sentinel.down_after_ms,
            "failover_timeout_ms": topology.sentinel.failover_timeout_ms,
            "quorum": topology.sentinel.quorum,
            "sentinels": sum(len(node.sentinels) for node in topology.nodes),
            "nodes": len(topology.redis_nodes),
            "min_replicas_to_write": self.needed(topology),
            "min_replicas_max_lag": topology.redis.min_replicas_max_lag,
            **({"handover": self.handover} if topology.sentinel.handover else {}),
            **({"appendfsync": "always"} if syncing(topology) is Syncing.ALL else {}),
            **({"typo3_mode": hooks.MODE.required_of(TYPO3)(topology)} if self.has_site else {}),
            **({"site": self.site.url} if self.site else {}),
        }


def machine_facts() -> dict[str, FigureValue]:
    """Describe the machine that runs the drill."""
    return {
        "system": f"{platform.system()} {platform.release()} {platform.machine()}",
        "cores": cpu_count(),
        "python": platform.python_version(),
    }


@contextmanager
def temporary_min_replicas(environment: Environment, number: int | None) -> Iterator[None]:
    """Change `min-replicas-to-write` on every Redis for a while.

    The value is saved as well: a restarted node would come back with the old one.
    """
    if number is None:
        yield
        return
    default = environment.topology.redis.min_replicas_to_write
    places = ((node.name, str(number)) for node in environment.redis_nodes)
    undo = partial(_set_min_replicas, environment, default)
    with environment.journal.reverting(undo, "min-replicas", *places):
        _set_min_replicas(environment, number)
        yield


def _set_min_replicas(environment: Environment, number: int) -> None:
    def change(node: Node) -> None:
        with redis_client(environment, node) as client:
            send(client, "CONFIG", "SET", "min-replicas-to-write", str(number))
            send(client, "CONFIG", "REWRITE")

    for_each(environment.redis_nodes, change)


def check_drill(environment: Environment, plan: DrillPlan) -> Expected:
    """Check a plan before any fault is injected, and return its expected result.

    Raises:
        RedisHaError: the fault or target is unknown, or there are fewer replicas than required.
    """
    replicas = len(environment.redis_nodes) - 1
    if plan.needed(environment.topology) > replicas:
        raise RedisHaError(f"--min-replicas: at most {replicas} here (the number of replicas)")
    master = environment.topology.first_master.name
    target = make_target(environment, plan.spec, plan.kind.affects, master)
    return expected_result(plan.injection(target))


def before_drills(environment: Environment, plans: Sequence[DrillPlan], log: Log) -> Environment:
    """Check that every server would start again, since any fault may end with a restart.

    Returns:
        The environment with the settings that the servers have. Edits of them stay pending.

    Raises:
        RedisHaError: as for `checks.before_change`.
    """
    from redis_ha.provision import checks, pending_edits  # slow to import
    from redis_ha.provision.plan import with_dependencies

    environment = checks.before_restart(environment)
    if any(plan.kind.provisions for plan in plans):
        pending_edits.announce(environment, with_dependencies(REDIS), log)
    return environment


ONLY_BY_NAME = ("sentinel-failover", "upgrade", "restore")
"""The first loses writes by design, the second cannot be undone, and the third leaves a copy of all
data on each node."""
TOTAL_OUTAGES = "cold-start"
"""This fault loses writes that were not on disk yet, if a power cut clears the disk cache."""
UNSAFE = 0
"""`min-replicas-to-write` of a comparison: it shows the effect of this setting."""


def series_plans(
    environment: Environment,
    names: str,
    rounds: int,
    folder: Path,
    *,
    compare: str = "",
    load: float | None = None,
    clients: Sequence[str] = (),
    requests_per_s: float | None = None,
) -> list[DrillPlan]:
    """Parse a list such as `kill,partition:minority`, or `all`.

    Args:
        compare: faults, or `all`, that run again without min-replicas-to-write if they should
            cause a failover.
        load, clients, requests_per_s: see `DrillPlan`.

    Raises:
        RedisHaError: a fault or a target does not exist.
    """
    common = partial(
        DrillPlan, rounds=rounds, load=load, clients=tuple(clients), requests_per_s=requests_per_s
    )
    parts = (name.partition(":") for name in _fault_names(environment, names))
    plans = [common(fault, folder, target) for fault, _, target in parts]
    if not plans:
        raise RedisHaError("--faults: specify at least one fault, or `all`")
    expected = [check_drill(environment, plan) for plan in plans]
    drill_load.require_clients(environment, clients)
    compared = _fault_names(environment, compare)
    unknown = set(compared) - {plan.fault for plan in plans}
    if compare != ALL_FAULTS and unknown:
        raise RedisHaError(f"--compare: {', '.join(sorted(unknown))}: not among --faults")
    comparisons = [
        replace(plan, min_replicas=UNSAFE)
        for plan, result in zip(plans, expected, strict=True)
        if result is Expected.FAILOVER and plan.fault in compared
    ]
    if compare != ALL_FAULTS and compared and not comparisons:
        raise RedisHaError("--compare: takes faults that cause a failover, such as `kill`")
    return plans + comparisons


def _fault_names(environment: Environment, names: str) -> list[str]:
    """Split a list; `all` leaves out faults that lose writes, fill disks or cannot be undone."""
    if names != ALL_FAULTS:
        return split_names(names)
    excluded = set(ONLY_BY_NAME)
    if loses_cache(environment.provider) and syncing(environment.topology) is Syncing.NONE:
        excluded.add(TOTAL_OUTAGES)
    return [name for name in faults.FAULTS if name not in excluded]


def split_names(names: str) -> list[str]:
    """Split a list at its commas."""
    return [name.strip() for name in names.split(",") if name.strip()]
