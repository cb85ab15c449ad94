"""The drill: inject a fault under load and account for every write."""

import secrets
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from random import SystemRandom
from typing import Any, cast

import redis

from redis_ha import archive, faults, ports, recover
from redis_ha.cluster.changing import data_files, handover, periods, restart, switchover, wait
from redis_ha.cluster.changing.switchover import Switchover
from redis_ha.cluster.judging import health, processes
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import chunks, redis_client
from redis_ha.cluster.reading.sentinel import PING_S
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import run_each
from redis_ha.drill import evidence, external_clients, hooks, proxy, web_history
from redis_ha.drill import expected as drill_expected
from redis_ha.drill import load as drill_load
from redis_ha.drill import plan as drill_plan
from redis_ha.drill.analysis import analyze
from redis_ha.drill.clients import CONFIRMED
from redis_ha.drill.evidence import Evidence, Injection
from redis_ha.drill.load import Workload
from redis_ha.drill.plan import DrillPlan, check_drill, machine_facts
from redis_ha.drill.record import Drill, Round, drill_verdict
from redis_ha.drill.timeline import OnBegin, RoundMonitor, Timeline
from redis_ha.drill.web_history import EditedPage
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.faults.target import Target, make_target
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log, no_log
from redis_ha.roles import TYPO3, WEB
from redis_ha.wait import now_s, pause_until, wait_until


@contextmanager
def defer_interrupt(
    environment: Environment, injection: Injection, fault_s: float, log: Log
) -> Iterator[None]:
    """On Ctrl-C wait until the Sentinels have finished the failover; a second one does not wait."""
    try:
        yield
    except KeyboardInterrupt:
        if injection.takes_redis and injection.master in injection.targets:
            log(
                f"interrupted: waiting up to {wait.failover_limit_s(environment):g} s for the "
                f"failover of {injection.master} before healing; press Ctrl-C again to heal now, "
                "which may lose confirmed writes"
            )
            wait.wait_for_failover_end(environment, injection.master, fault_s)
        raise


TILT_S = 30.0
"""How long a Sentinel stays in TILT mode after it hung."""
RECOVERY_LIMIT_S = wait.SETTLE_S + TILT_S
"""Time limit for a healthy set after a fault. It starts again while a full sync advances."""
AFTERMATH_S = 1.0
"""How long the fault continues after the recovery, so that all writers find the new master."""
RECONNECT_S = 10.0
"""Time limit for third-party clients to write again. Any that miss it count as never recovered."""
OBSERVATION_S = 3.0
"""How long after down-after a fault without an expected failover lasts."""
RANDOM = SystemRandom()
"""Selects a random moment within a ping interval of the Sentinels: they count from their pings, and
the steps before the fault take about the same time in each round."""

OnRound = Callable[[Round], object]


def ignore(_: object) -> None:
    """Do nothing with an event."""


def run_drill(
    environment: Environment,
    plan: DrillPlan,
    on_round: OnRound = ignore,
    *,
    on_begin: OnBegin = ignore,
) -> Drill:
    """Run a drill on a healthy set.

    Args:
        on_round: takes the result of each round.
        on_begin: takes the progress of each round when its load starts.

    Raises:
        RedisHaError: the fault or target is unknown, or the set does not accept writes.
        NotApplicable: the provider cannot inject this fault.
        TimedOut: the set is not healthy at the start.
        UnsupportedVersion: the server of a node is too old.
    """
    check_drill(environment, plan)
    hooks.REQUIRE_FAULT.required_of(TYPO3)(environment, plan.fault)
    ports.require_direct_access(environment)
    versions = drill_load.require_clients(environment, plan.clients)
    started = _timestamp()
    rounds: list[Round] = []
    with (
        drill_plan.temporary_min_replicas(environment, plan.min_replicas),
        plan.kind.setup(environment),
    ):
        for number in range(1 if plan.kind.has_one_round else plan.rounds):
            before = _settled(environment)
            processes.require_supported_versions(environment, before.versions)
            target = make_target(
                environment, plan.spec, plan.kind.affects, str(before.master), number
            )
            faults.inject(plan.fault, target)  # raises NotApplicable before any load
            data_files.repair_all(environment, no_log)  # the fault may stop any server
            master = environment.node(target.master)
            powered_off = target.names if plan.kind.cuts_power and master.is_machine else ()
            with (
                nullcontext() if plan.handover else handover.turned_off(environment, master),
                proxy.for_round(environment, plan.needed(environment.topology), powered_off) as via,
            ):
                rounds.append(_run_round(plan, target, before, on_begin, via))
            on_round(rounds[-1])
    periods.shorten(environment)
    return _drill_record(
        environment,
        plan,
        before,
        started=started,
        expected=drill_expected.expected_result(plan.injection(target)),
        clients=versions,
        verdict=drill_verdict(rounds),
        rounds=tuple(rounds),
    )


def _settled(environment: Environment) -> Snapshot:
    """Wait for a healthy set whose Sentinels have no old votes, which would change the result."""
    snapshot = wait.wait_settled(environment, RECOVERY_LIMIT_S)
    snapshot = restart.clear_votes(environment, snapshot)
    return wait.wait_settled(environment, RECOVERY_LIMIT_S, snapshot=snapshot)


def not_run(environment: Environment, plan: DrillPlan, reason: str, *, applicable: bool) -> Drill:
    """Return the record of a drill that did not run or did not finish."""
    snapshot = query.read_snapshot(environment)
    return _drill_record(
        environment,
        plan,
        snapshot,
        started=_timestamp(),
        expected=None,
        reason=reason,
        verdict=drill_verdict((), reason=reason, applicable=applicable),
        rounds=(),
    )


NOT_STARTED = "not started: the drill before it failed, and its changes could not be undone"


def run_series(
    environment: Environment,
    plans: Sequence[DrillPlan],
    log: Log,
    on_round: OnRound = ignore,
    *,
    on_begin: OnBegin = ignore,
) -> Iterator[Drill]:
    """Run drills one after the other and yield the record of each.

    A drill that the provider cannot run is recorded as not applicable. After a failed drill all its
    changes are undone and the next one starts. If that fails, the others are recorded as not
    started.
    """
    queue = iter(plans)
    for plan in queue:
        try:
            yield run_drill(environment, plan, on_round, on_begin=on_begin)
        except NotApplicable as error:
            yield not_run(environment, plan, str(error), applicable=False)
        except RedisHaError as error:
            yield not_run(environment, plan, str(error), applicable=True)
            try:
                recover.heal(environment, log)
            except RedisHaError as failure:
                log(str(failure))
                break
    for plan in queue:
        yield not_run(environment, plan, NOT_STARTED, applicable=True)


def _drill_record(
    environment: Environment, plan: DrillPlan, snapshot: Snapshot, **results: Any
) -> Drill:
    """Return the record of a drill with these results and the facts about its environment."""
    versions = snapshot.versions.values()
    topology = environment.topology
    return Drill(
        provider=environment.choice.name,
        inventory=topology.name,
        fault=plan.fault,
        target=plan.spec,
        down_after_ms=topology.sentinel.down_after_ms,
        settings=plan.settings(topology),
        comparison=plan.min_replicas is not None,
        versions=tuple(sorted({version.number for version in versions})),
        server=", ".join(sorted({version.product for version in versions})) or Drill.server,
        environment=machine_facts(),
        **results,
    )


def _timestamp() -> str:
    return datetime.now(UTC).isoformat(timespec="seconds")


def _run_round(
    plan: DrillPlan, target: Target, before: Snapshot, on_begin: OnBegin, via: proxy.ProxyAccess
) -> Round:
    """Inject the fault once, save the evidence and analyze it."""
    environment = target.environment
    # A Sentinel that the last round has restarted may have its own periods again.
    injection = replace(plan.injection(target), ping_period_s=periods.shorten(environment))
    name = f"{plan.fault}-{secrets.token_hex(4)}"
    share = plan.load or drill_load.load_share(
        environment, environment.node(injection.master), injection.min_replicas
    )
    web_loads = drill_load.visitor_config(environment, plan.clients, plan.requests_per_s)
    load = Workload(
        environment,
        plan.histories / f"{name}.csv",
        sides=[injection.targets, injection.spared] if plan.kind.separates_clients else [],
        confirmations=injection.min_replicas,
        share=share,
        web_loads=web_loads,
        external_clients=external_clients.external_clients(environment, plan.clients),
        site=plan.site,
        proxy=via.settings,
    )
    earlier_declines = _declines(environment, injection)
    with Timeline(environment) as timeline, load:
        monitor = RoundMonitor(f"{plan.fault} {plan.spec}", injection.master, timeline, load)
        on_begin(monitor)
        times = _inject(plan, target, load, timeline, monitor)
        monitor.set_stage("healed, waiting for a healthy set")
        with monitor.report_healing(lambda: True):
            after, converged_s = _wait_recovered(environment, load, times.healed_s)
    monitor.set_stage("reading the keys of every node")
    with monitor.report_healing(lambda: True):
        remaining = find_remaining(environment, after, load)
        edited_pages = read_edits(environment, load, monitor.set_stage)
    declines = [
        *(
            switchover.timing.declined
            for switchover in times.switchovers
            if switchover.timing.declined
        ),
        *(
            why
            for at, why in _declines(environment, injection).items()
            if at not in earlier_declines
        ),
    ]
    recorded = Evidence(
        name=name,
        strike=injection,
        before=before,
        after=after,
        **vars(times),
        converged_s=converged_s,
        events=tuple(timeline.events),
        **vars(remaining),
        load_share=share,
        stories=edited_pages,
        sessions=hooks.SESSION_HANDLER.required_of(WEB)(environment) if web_loads else None,
        deadlines_s=_deadlines(environment, plan) if web_loads else {},
        declined=declines[0] if declines else None,
        used_proxy=via.use,
    )
    archive.save_packed(plan.histories / recorded.file, evidence.to_bytes(recorded))
    if converged_s is not None:
        with suppress(RedisHaError):  # the round keeps its result, and `status` warns of the votes
            restart.clear_votes(environment, after)
    return analyze(recorded, load.history)


def _deadlines(environment: Environment, plan: DrillPlan) -> dict[str, float]:
    """Return how long each kind of web client waits for the set."""
    offers = map(hooks.DEADLINES.of, (WEB, TYPO3) if plan.has_site else (WEB,))
    return {
        kind: seconds for offer in offers if offer for kind, seconds in offer(environment).items()
    }


def _declines(environment: Environment, injection: Injection) -> dict[str, str]:
    """Return the reasons why the master's guard left a crash to the Sentinels, by time."""
    if not injection.hands_over:
        return {}
    return handover.declines(environment, environment.node(injection.master))


@dataclass(frozen=True)
class _FaultTimes:
    """Times of the fault, and what was measured around it."""

    fault_s: float
    healing_s: float
    healed_s: float
    ping_s: float
    switchovers: tuple[Switchover, ...]


def _inject(
    plan: DrillPlan, target: Target, load: Workload, timeline: Timeline, monitor: RoundMonitor
) -> _FaultTimes:
    """Inject the fault once every client writes, and heal it."""
    load.wait_warm()
    pause_until(now_s() + RANDOM.uniform(0, PING_S))
    ping_s = timeline.ping_s()
    injection = replace(plan.injection(target), hands_over=False)  # the guard may decline
    with (
        switchover.record_switchovers() as switchovers,
        monitor.report_healing(lambda: _is_reverted(plan, target)),
        faults.inject(plan.fault, target) as fault_s,
        monitor.announce_interrupt(),
        defer_interrupt(target.environment, injection, fault_s, monitor.log),
    ):
        monitor.fault_started(fault_s)
        _wait_for_failover(load, injection, fault_s, ping_s)
        healing_s = now_s()
        monitor.set_stage("healing")
    healed_s = now_s()
    return _FaultTimes(fault_s, healing_s, healed_s, ping_s, tuple(switchovers))


def _is_reverted(plan: DrillPlan, target: Target) -> bool:
    """Return True if the journal shows that nothing is left. Planned changes are not in it."""
    return not (faults.named(plan.fault).is_planned or target.environment.journal.every())


def _wait_for_failover(load: Workload, injection: Injection, fault_s: float, ping_s: float) -> None:
    """Wait for a write on another master; if none is expected, long enough to notice one."""
    predicted = drill_expected.predict(injection, ping_s)
    if predicted:
        load.wait_for(
            lambda history: history.acknowledged_elsewhere(injection.master, fault_s, {CONFIRMED}),
            "a write on a new master",
            3 * predicted.first_write_s + 10,
        )
        pause_until(now_s() + AFTERMATH_S)
    else:
        pause_until(fault_s + injection.down_after_s + OBSERVATION_S)
        if drill_expected.expected_result(injection) in drill_expected.STOPS:
            pause_until(fault_s + drill_expected.stops_s(injection) + AFTERMATH_S)


def _wait_recovered(
    environment: Environment, load: Workload, healed_s: float
) -> tuple[Snapshot, float | None]:
    """Wait for a healthy set and a write; return its state and when it was healthy."""
    after = wait.wait_for(environment, health.all_servers_up, RECOVERY_LIMIT_S)
    converged_s = now_s() if health.all_servers_up(after) else None
    load.wait_for(
        lambda history: history.acknowledged_after(healed_s, {CONFIRMED}),
        "a write after the fault",
        RECOVERY_LIMIT_S,
    )
    load.wait_for_external(now_s(), RECONNECT_S)
    return after, converged_s


CATCH_UP_MS = 5000
REMOVAL_S = 30.0


@dataclass(frozen=True)
class RemainingKeys:
    """The keys of a drill by node.

    Args:
        survivors: the keys on each node.
        unasked: why the keys of the other nodes could not be read.
    """

    survivors: dict[str, frozenset[str]]
    unasked: dict[str, str]


def find_remaining(environment: Environment, after: Snapshot, load: Workload) -> RemainingKeys:
    """Read which keys of a drill each node has, then delete them.

    Replicas are read once they are in sync with their master. Without exactly one master, or if it
    refuses, the keys stay until they expire.
    """
    writes = load.history.writes()
    keys = [write.key for write in writes if write.kind not in web_history.ALL_KINDS]
    drill = load.prefix if len(keys) < len(writes) else None
    masters = [environment.node(state.name) for state in after.masters]
    run_each(masters, partial(_wait_for_replicas, environment, len(after.replicas)))
    results = run_each(environment.redis_nodes, partial(_keys_on_node, environment, keys, drill))
    if after.master:
        run_each(masters, partial(_remove_keys, environment, keys, drill))
    return RemainingKeys(
        {name: keys for name, keys in results.items() if not isinstance(keys, RedisHaError)},
        {name: str(error) for name, error in results.items() if isinstance(error, RedisHaError)},
    )


def _wait_for_replicas(environment: Environment, replicas: int, master: Node) -> None:
    with redis_client(environment, master) as client:
        client.wait(replicas, CATCH_UP_MS)


def _remove_keys(
    environment: Environment, keys: list[str], drill: str | None, master: Node
) -> None:
    with redis_client(environment, master) as client:
        for chunk in chunks(keys):
            wait_until(
                partial(_unlink, client, chunk),
                what=f"{master.name} accepts writes",
                timeout_s=REMOVAL_S,
            )
    if drill:
        hooks.REMOVE_SESSIONS.required_of(WEB)(environment, master, drill)


def _unlink(client: redis.Redis, keys: Sequence[str]) -> bool:
    """Delete keys; return False if the master refuses because replicas lag for a moment."""
    try:
        client.unlink(*keys)
    except redis.ResponseError as error:
        if not str(error).startswith("NOREPLICAS"):
            raise
        return False
    return True


def _keys_on_node(
    environment: Environment, keys: list[str], drill: str | None, node: Node
) -> frozenset[str]:
    """Return the plain keys of a drill on a node, and the writes that its sessions contain."""
    present: set[str] = set()
    if drill:
        sessions = hooks.SESSIONS.required_of(WEB)(environment, node, drill)
        present.update(*sessions.values())
    with redis_client(environment, node) as client:
        for chunk in chunks(keys):
            values = cast(list[str | None], client.mget(chunk))
            present |= {key for key, value in zip(chunk, values, strict=True) if value == key}
    return frozenset(present)


AFTER_S = 30.0
"""Delay between the last edit and the check: a page that is outdated then stays so."""


def read_edits(
    environment: Environment, load: Workload, log: Callable[[str], object]
) -> dict[str, EditedPage]:
    """Return every edited page 30 s after the last edit; empty without edits.

    Raises:
        RedisHaError: the records cannot be read.
    """
    edits = load.history.writes(web_history.EDITOR)
    if not edits:
        return {}
    log(f"waiting {AFTER_S:g} s, then reading every edited page again")
    pause_until(max(edit.ended_s for edit in edits) + AFTER_S)
    (node, *_) = environment.nodes_with(TYPO3)
    return hooks.EDITED_PAGES.required_of(TYPO3)(environment, node, [edit.key for edit in edits])
