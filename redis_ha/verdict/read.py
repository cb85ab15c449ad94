"""Query the servers and nodes of a set, and combine all findings into a verdict."""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from typing import cast

from redis_ha.cluster.judging import (
    data_disks,
    existing,
    folder_hazards,
    guards,
    health,
    memory,
    old_votes,
    processes,
    rights,
    shared_machines,
    storage,
    stray_files,
    units,
    witnesses,
)
from redis_ha.cluster.judging.failover import Failover, layout_warnings, size_warnings
from redis_ha.cluster.judging.handover_obstacles import read_obstacles
from redis_ha.cluster.reading import certificates, client, query
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import Diagnosis
from redis_ha.inventory.model import Monitor
from redis_ha.kinds import Kind
from redis_ha.nodes import release, unfinished_move
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import EXISTING, ExistingMachines
from redis_ha.provision import programs, runtime_drift
from redis_ha.provision.access import firewall
from redis_ha.roles.guard import NAME as GUARD
from redis_ha.verdict import applied, changes, of_roles
from redis_ha.verdict.differences import node_differences
from redis_ha.verdict.model import Verdict
from redis_ha.wait import now_s, pause_until

PARALLEL_CHECKS = 10
NODE_CHECKS: tuple[Callable[[Environment], Iterable[Diagnosis]], ...] = (
    processes.diagnose_files,
    of_roles.diagnose,
    changes.diagnose_leftovers,
    stray_files.diagnose,
    folder_hazards.diagnose,
    units.diagnose,
    shared_machines.diagnose,
    programs.diagnose,
)
"""The checks that need commands on the nodes, and no reply of a server."""


def read_verdict(environment: Environment, snapshot: Snapshot | None = None) -> Verdict:
    """Query all servers of a set, and also its nodes if commands can be run on them.

    Args:
        snapshot: the state of the servers, if nothing has changed since it was read.

    Raises:
        WrongPassword: no Redis or no Sentinel accepts the login.
    """
    if isinstance(environment, existing.ExistingSet):
        return _judge_existing(environment, snapshot)
    running = environment.provider.running()
    environment.require_own()

    def read(via: Environment) -> Snapshot:
        return query.read_snapshot(via, running, requires_password=False)

    def read_snapshot() -> Snapshot:
        return snapshot or _with_second_try(environment, read)

    if move := unfinished_move.find(environment.folder):  # it explains every other problem
        return Verdict(
            read_snapshot(),
            [unfinished_move.with_permission(environment.folder, move.diagnosis)],
            [Diagnosis("there is no master yet", kind=Kind.NO_MASTER)],
        )
    # All later queries go to servers that have answered.
    patient = client.with_long_timeout(environment)
    if environment.choice.name == EXISTING or not running:
        return judge_guarded(patient, guards.read_guarded(patient, read_snapshot()))
    return _judge_nodes(patient.without(environment.nodes.keys() - running), read_snapshot)


def _with_second_try(environment: Environment, read: Callable[[Environment], Snapshot]) -> Snapshot:
    """Read a snapshot, and retry with longer timeouts if the link may be slow."""
    start_s, snapshot = now_s(), read(environment)
    if all(sentinel.error for sentinel in snapshot.sentinels):
        doubtful = {node for node, _ in snapshot.silent} - snapshot.stopped
        return read(client.with_long_timeout(environment)) if doubtful else snapshot
    if not witnesses.unreachable(witnesses.with_unreachable(snapshot, snapshot.stopped)):
        return snapshot
    pause_until(start_s + witnesses.NOTICED_S)  # the server may have frozen just now
    return read(client.with_long_timeout(environment))


def _judge_existing(environment: existing.ExistingSet, snapshot: Snapshot | None) -> Verdict:
    """Return the verdict on servers without an inventory."""
    snapshot = snapshot or _with_second_try(
        environment, lambda via: existing.read_snapshot(cast("existing.ExistingSet", via))
    )
    found = _judge(
        client.with_long_timeout(environment),
        Failover(snapshot),
        partial(existing.diagnose, environment),
    )
    return replace(found, findings=[*map(existing.by_hand, found.findings)])


def _judge(
    environment: Environment,
    failover: Failover,
    diagnose: Callable[[Snapshot], Iterable[Diagnosis]],
    known: Collection[str] = (),
) -> Verdict:
    """Return a verdict with the checks that need no guard. `known` settings are not compared."""
    snapshot = failover.snapshot
    # A provider's list of stopped nodes is reliable, but a failed SSH login proves nothing.
    is_existing = isinstance(environment.provider, ExistingMachines)
    stopped = frozenset() if is_existing else snapshot.stopped
    if problem := health.connectivity_problem(replace(snapshot, stopped=stopped)):
        return Verdict(snapshot, [problem], failover.obstacles(), connectivity_problem=problem)
    served = certificates.of_answering(environment, snapshot)
    snapshot = witnesses.with_unreachable(snapshot, stopped)
    findings = [*diagnose(snapshot), *health.warnings(snapshot), *certificates.warnings(served)]
    findings += certificates.ca_warnings(environment, served)
    findings += old_votes.warnings(snapshot)
    findings += memory.warnings(snapshot, environment.topology.table(Monitor).precious)
    findings += [finding.diagnosis for finding in node_differences(snapshot, known)]
    verdict = Verdict(snapshot, findings, failover.obstacles(), failover.successors, served=served)
    return _without_guesses(verdict)


def _without_guesses(verdict: Verdict) -> Verdict:
    """Drop the conclusions that depend on a server which this machine cannot reach."""
    snapshot = verdict.snapshot
    unreachable = witnesses.unreachable(snapshot)
    of_redis = {node.name: node.refusal for node in snapshot.nodes if node.refusal in unreachable}
    if not of_redis:
        return replace(verdict, obstacles=verdict.obstacles and (unreachable or verdict.obstacles))
    master = snapshot.master or snapshot.named_master() or next(iter(of_redis))
    return replace(
        verdict,
        findings=[finding for finding in verdict.findings if finding.kind != Kind.WAITING],
        obstacles=unreachable,
        connectivity_problem=of_redis.get(master),
    )


def judge_guarded(
    environment: Environment, guarded: guards.GuardedSet, known: Collection[str] = ()
) -> Verdict:
    """Return the verdict on the servers of an inventory. It needs only the Redis protocol."""
    snapshot, layout = guarded.snapshot, layout_warnings(environment.topology)
    layout += size_warnings(environment.topology)
    failover = Failover(snapshot, guarded.view.min_replicas, guarded.held)

    def diagnose(seen: Snapshot) -> list[Diagnosis]:
        disks = storage.diagnose(seen, guarded.reports)
        return [*disks, *health.diagnose(seen), *guards.diagnose(guarded), *layout]

    return replace(_judge(environment, failover, diagnose, known), reports=guarded.reports)


def _judge_nodes(environment: Environment, read_snapshot: Callable[[], Snapshot]) -> Verdict:
    """Return the verdict on the servers, plus the findings that need access to their nodes."""
    # A login on a node takes longer than a query of a server.
    with ThreadPoolExecutor(PARALLEL_CHECKS) as pool:
        releases = pool.submit(release.read_others, environment.redis_nodes)
        replaced = pool.submit(guards.read_replaced, environment)
        checks = [pool.submit(check, environment) for check in NODE_CHECKS]
        rejections = pool.submit(firewall.diagnose, environment)
        disks = pool.submit(data_disks.diagnose, environment)
        recorded = pool.submit(applied.read, environment)
        snapshot, others = read_snapshot(), releases.result()
        stops = pool.submit(processes.diagnose_stops, environment, snapshot)
        guardless = {name for name, installed in others.items() if not installed.has_guard}
        states, guarded = _read_processes(environment, snapshot, guardless)
        drift = []
        if not others:  # another release has different settings and permissions
            checks.append(pool.submit(read_obstacles, environment, guarded))
            checks.append(pool.submit(rights.diagnose, environment, snapshot))
            drift = runtime_drift.read_drift(environment, snapshot)
        found = judge_guarded(environment, guarded, {setting.name for setting in drift})
    # If servers are known to have stopped, that explains why none answers.
    if found.connectivity_problem and not found.connectivity_problem.node and stops.result():
        found = replace(found, findings=health.diagnose(snapshot), connectivity_problem=None)
    findings = [
        *_with_causes(found.findings, states, {data.node for data in replaced.result()}),
        *rejections.result(),
        *map(_with_start_advice, stops.result()),
        *(data.alarm for data in replaced.result() if data.is_alarm),
        *(finding for check in checks for finding in check.result()),
        *changes.diagnose_drift(environment, snapshot, drift),
        *changes.diagnose_rotation(environment),
        *release.diagnose(others),
    ]
    found = replace(
        found,
        findings=data_disks.in_place_of_symptoms(disks.result(), findings),
        obstacles=[*found.obstacles, *rejections.result()],
        states=states,
        replaced=replaced.result(),
    )
    # The record of another release has that release's defaults.
    return found if others else applied.compare(environment, recorded.result(), found)


def _with_start_advice(stop: Diagnosis) -> Diagnosis:
    needs_advice = stop.kind == Kind.START and not stop.fix
    return replace(stop, fix=f"`{CMD} up` starts it again") if needs_advice else stop


def _with_causes(
    findings: Sequence[Diagnosis],
    states: Sequence[processes.ProcessState],
    with_replaced_data: set[str],
) -> Iterator[Diagnosis]:
    """Yield the findings of servers and processes, without those that a node explains better."""
    unguarded = {finding.node for finding in findings if finding.kind == Kind.UNGUARDED}
    stopped_guards = {
        state.node: state.diagnosis
        for state in states
        if (state.role, state.state) == (GUARD, processes.STOPPED) and state.node in unguarded
    }
    explained_on = {
        Kind.UNGUARDED: {*stopped_guards},
        # A node's records have the file names, and show an acknowledgement at once.
        Kind.REPLACED_DATA: with_replaced_data,
    }
    yield from (one for one in findings if one.node not in explained_on.get(one.kind, ()))
    for finding in processes.diagnose(states):
        if finding in stopped_guards.values():  # it keeps the kind that `monitor` uses
            yield replace(finding, problem=finding.problem + guards.NEEDED, kind=Kind.UNGUARDED)
        else:
            yield finding


def _read_processes(
    environment: Environment, snapshot: Snapshot, guardless: set[str]
) -> tuple[list[processes.ProcessState], guards.GuardedSet]:
    """Return the processes on the nodes, and the reports of the running guards."""
    states = processes.read_processes(environment, snapshot)
    states = [state for state in states if not (state.role == GUARD and state.node in guardless)]
    running = {
        state.node for state in states if (state.role, state.state) == (GUARD, processes.RUNNING)
    }
    guarded = guards.read_connected(environment, snapshot, running)
    return states, replace(guarded, guardless=guardless)
