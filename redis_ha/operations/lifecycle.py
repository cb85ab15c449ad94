"""Bring an environment up or take it down. Both operations lock the environment."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from typing import TypeVar

from redis_ha import recover, roles, secrets, state
from redis_ha.backup import new_set, scheduled, unfinished_restore
from redis_ha.backup.source import Source
from redis_ha.cluster.changing import gate, periods, reachable, wait
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.judging import data_disks, processes
from redis_ha.cluster.judging.failover import size_warnings
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.patience import patient, suspended
from redis_ha.cluster.state import Snapshot
from redis_ha.encryption import Key
from redis_ha.errors import CheckFailed, CommandFailed, Diagnosis, NotApplicable, RedisHaError
from redis_ha.monitor import credentials
from redis_ha.nodes import audit, neighbours
from redis_ha.nodes.environment import Environment
from redis_ha.operations import hosts_file
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Log, NodeLister, change_of, no_log
from redis_ha.provision import (
    application_servers,
    apply,
    capacity,
    checks,
    inventory_changes,
    leaving_nodes,
    machines,
    other_instances,
    plan,
    records,
    replacement,
    rollout,
)
from redis_ha.provision import hooks as provision_hooks
from redis_ha.provision.change import install_changed
from redis_ha.provision.checks import Scope
from redis_ha.provision.replacement import PreviousSet, Removal
from redis_ha.provision.scripts import ScriptRun

Display = AbstractContextManager[object]
"""Shows that work is in progress. It starts after the logins, which may ask for passwords."""
NO_DISPLAY = nullcontext()
T = TypeVar("T")


@dataclass(frozen=True)
class UpResult:
    """The state of the healthy set, and the parts of `up` that failed.

    Args:
        missing: why optional roles failed, by name.
        service_problems: processes that do not work, and essential roles that failed.
        machine_problems: why existing machines were skipped, by name. None of them runs Redis or a
            Sentinel.
        remaining: what the operator still has to do, as after a change of the nodes.
    """

    snapshot: Snapshot
    missing: Mapping[str, Diagnosis]
    service_problems: Sequence[str]
    machine_problems: Mapping[str, str]
    remaining: Sequence[str] = ()

    @property
    def missing_services(self) -> dict[str, Diagnosis]:
        """Return why each service is missing. Roles of one service share the first reason."""
        reasons: dict[str, Diagnosis] = {}
        for role, reason in self.missing.items():
            reasons.setdefault(roles.registry()[role].optional, reason)
        return reasons

    def require_complete(self) -> None:
        """Check that all services and machines work.

        Raises:
            CheckFailed: one does not.
        """
        problems = [*self.service_problems, *self.machine_problems.values()]
        cause = "Redis is up, but other services are not"
        fix = f"fix that, then repeat `{CMD} up`" if self.machine_problems else ""
        if len(problems) > 1:
            raise CheckFailed(cause, fix=fix, details=problems)
        if problems:
            raise CheckFailed(f"{cause}: {problems[0]}", fix=fix)


@contextmanager
def _reporting_changes(run: ScriptRun) -> Iterator[None]:
    """On an error, report what has changed in an existing set and what is still running."""
    is_installed = (run.environment.folder / state.APPLIED).exists()
    try:
        yield
    except RedisHaError as error:
        lines = [f"  {change}" for change in run.changes.of_membership]
        if is_installed and run.changes.updated:
            lines.append(f"  updated {', '.join(sorted(run.changes.updated))}")
        if lines:
            error.details = [*error.details, audit.CHANGED, *lines, _still_running(run.environment)]
        raise


@dataclass(frozen=True)
class _StartedNodes:
    """What `up` has learned by the time that the nodes run.

    Args:
        run: the run for the usable nodes.
        unusable: why application servers cannot be used, by name.
        is_undone: whether all leftovers of killed commands are reverted. Some need running servers.
    """

    run: ScriptRun
    unusable: Mapping[str, str]
    removal: Removal
    is_undone: bool


@patient()
def up(
    run: ScriptRun,
    *,
    backup: tuple[Path, Key] | None = None,
    only_required: bool = False,
    display: Display = NO_DISPLAY,
) -> UpResult:
    """Check the inventory, then start the nodes and apply it.

    Args:
        backup: the backup to load on new nodes, and its key if it is encrypted.
        only_required: skip the optional roles. A change of users or TLS cannot finish without them.

    Raises:
        RedisHaError: the set is not up; `apply.provision` lists the reasons.
    """
    environment = run.environment
    confirm = cache(run.request.confirm)  # ask each question once
    request = replace(run.request, confirm=confirm, only_required=only_required)
    run = replace(run, request=request)
    _log_in(run)
    opened = scheduled.opened(environment, *backup, confirm) if backup else nullcontext()
    lock = environment.changing(may_downgrade=request.may_downgrade)
    with opened as file, lock, display, _reporting_changes(run):
        nodes = _start_nodes(run, file)
        snapshot = _provision_servers(nodes, file)
        remaining = [*map(str, size_warnings(environment.topology)), *nodes.removal.remaining]
        remaining += map(str, data_disks.diagnose(nodes.run.environment))
        if only_required:
            new_set.finish(environment)
            return UpResult(snapshot, {}, [], nodes.unusable, remaining)
        result = _provision_services(nodes.run, snapshot, nodes.unusable)
        return replace(result, remaining=remaining)


def start_nodes(run: ScriptRun) -> ScriptRun:
    """Start the nodes for a move, and return the run that provisions them. It needs the lock."""
    _log_in(run)
    return _start_nodes(_accepting_blank(run), None).run


def _accepting_blank(run: ScriptRun) -> ScriptRun:
    return replace(run, request=replace(run.request, accepts_blank=True))


def _start_nodes(run: ScriptRun, file: Source | None) -> _StartedNodes:
    """Run the checks, change the nodes, and revert the leftovers of killed commands."""
    if file:
        new_set.begin(run.environment, file)
    # Starting from a backup confirms that the old machines are gone.
    unusable = _admit_machines(run, plan.always_confirm if file else run.request.confirm)
    usable = replace(run, environment=run.environment.without(unusable))
    if file:
        new_set.require_new(usable.environment, file)
    elif not run.request.accepts_blank:
        new_set.confirm_blank(usable.environment, run.request.confirm)
    usable = _accepting_blank(usable)
    with replacement.previous_set(usable.environment) as previous:
        usable = checks.before_change(usable, Scope.NODES, previous)
        left_running = [*application_servers.left_running(usable.environment)] if previous else []
        removal = _change_nodes(usable, previous)
        removal = replace(removal, remaining=[*removal.remaining, *left_running])
    with suspended():  # a leftover fault may be the reason for a silence
        is_undone = recover.undo(usable.environment, run.log, may_postpone=True)
    started = replace(usable, environment=usable.environment.with_values_of_nodes())
    return _StartedNodes(started, unusable, removal, is_undone)


def _log_in(run: ScriptRun) -> None:
    """Ask for confirmation and log in, before taking the lock and showing progress."""
    inventory_changes.confirm_new_environment(run.environment, run.request.confirm)
    run.environment.provider.log_in()


def _admit_machines(run: ScriptRun, confirm: plan.Confirm) -> dict[str, str]:
    """Find out which machines `up` can use; return the problems of application servers, by name.

    This is more than a check: it may forget lost machines, or install packages on usable ones.
    """
    environment = run.environment
    environment.provider.check()
    replacement.require_known_machines(environment, confirm)
    if not isinstance(environment.provider, ExistingMachines):
        return {}
    neighbours.require_room(environment)
    problems = environment.provider.take_problems()
    return machines.check_machines(environment, problems, run.report, run.log)


def _still_running(environment: Environment) -> str:
    try:
        running = environment.provider.running()
        with suspended():
            snapshot = query.read_snapshot(environment, running, requires_password=False)
    except RedisHaError:
        return f"`{CMD} status` shows what still runs"
    servers = [server.name for server in snapshot.nodes if not server.is_down]
    names = ", ".join(f"{name} (master)" if name == snapshot.master else name for name in servers)
    sentinels = sum(not sentinel.error for sentinel in snapshot.sentinels)
    redis = f"Redis on {names}" if names else "no Redis"
    return f"still running: {redis}, and {sentinels} of {len(snapshot.sentinels)} Sentinels"


def _change_nodes(run: ScriptRun, previous: PreviousSet | None) -> Removal:
    """Stop the nodes that were removed from the inventory; rename and start the others."""
    environment, log = run.environment, run.log
    renamed = change_of(environment.provider).renamed

    def change() -> Removal:
        leaving_nodes.readmit(environment)
        removal = replacement.begin(environment, previous, log) if previous else Removal()
        run.changes.of_membership.extend(removal.changes)
        environment.provider.up(log)
        return removal

    if previous:
        audit.extend_lock([node for node in previous.removed if node.name in previous.running])
        credentials.announce_new_nodes(environment, previous.environment)
    if previous and run.request.keys_fit:  # now, because a rename may stop the servers
        capacity.rewrite_files(*checks.on_previous_set(run, previous))
    if previous and environment.provider.pending_restarts().all_at_once:
        removal = _stop_all(previous.environment, log, change)
    elif previous and previous.removed:
        removal = _stop_removed(previous, log, change)
    else:
        removal = change()
    run.changes.of_membership.extend(f"renamed {old} to {new}" for old, new in renamed.items())
    if not run.request.may_downgrade:
        environment.require_not_newer()  # stopped machines could not be checked earlier
    state.remember(environment.topology.name, environment.choice.name)
    if previous and (names := environment.provider.pending_restarts().before):
        current = previous.environment.without([node.name for node in previous.removed])
        rollout.restart_nodes(replace(run, environment=current), environment.provider, names)
    return removal


def _stop_removed(previous: PreviousSet, log: Log, work: Callable[[], T]) -> T:
    running = previous.environment.without(previous.environment.nodes.keys() - previous.running)
    stops = [Stop(node) for node in running.server_nodes if node in previous.removed]
    staying = [node for node in running.server_nodes if node not in previous.removed]
    return gate.at_once(running, Intent.REMOVAL, log, stops, work, staying=staying)


def _stop_all(environment: Environment, log: Log, work: Callable[[], T]) -> T:
    return gate.at_once(
        environment, Intent.STOP_ALL, log, map(Stop, environment.server_nodes), work
    )


def _provision_servers(nodes: _StartedNodes, file: Source | None) -> Snapshot:
    """Provision Redis and the Sentinels, and finish the change of nodes."""
    run = nodes.run
    environment, log, request = run.environment, run.log, run.request
    if file:
        request = replace(request, data_from=new_set.place(run, file))
    else:
        new_set.require_finished(environment)
    log("provisioning Redis and Sentinel")
    snapshot = apply.provision_required(replace(run, request=request))
    if unfinished_restore.end(environment) and not request.data_from:
        log(unfinished_restore.WARNING)
    if not nodes.is_undone:
        recover.undo(environment, log)
    snapshot = replacement.finish(environment, nodes.removal, snapshot, log)
    if names := _with_proxy_files(run, environment.provider.pending_restarts().after):
        rollout.restart_nodes(run, environment.provider, names)
        snapshot = wait.wait_healthy(environment)
        periods.shorten(environment)
    environment.journal.forget()
    records.finish(environment)
    return snapshot


def _with_proxy_files(run: ScriptRun, names: Sequence[str]) -> list[str]:
    """Install the proxies of nodes that are about to restart; return the nodes that can.

    A node whose new proxy cannot start keeps its old one, and the proxy's own run reports why.
    """
    proxy, ready = roles.registry()[roles.PROXY], []
    for name in names:
        with suppress(CommandFailed, NotApplicable):
            if proxy.is_on(run.environment.node(name).spec):
                part = replace(run, roles=[proxy], only_on=frozenset({name}))
                install_changed(part, part.roles)
            ready.append(name)
    return ready


def _provision_services(
    run: ScriptRun, snapshot: Snapshot, unusable: Mapping[str, str]
) -> UpResult:
    """Provision the optional roles, and check that all processes keep running."""
    environment = run.environment
    request = replace(run.request, data_from=None)  # the servers have their data by now
    if plan.optional_roles(environment):
        run.log("provisioning the other services")
    missing = apply.provision_optional(replace(run, request=request), snapshot)
    credentials.report_outdated(environment, run.log)
    new_set.finish(environment)
    snapshot = wait.wait_healthy(environment)  # the master may have changed in the meantime
    states = processes.follow_processes(environment, snapshot, missing)
    if isinstance(environment.provider, ExistingMachines):
        environment.provider.take_problems()  # `up` reports them, so its task must not repeat them
    problems = [*processes.process_problems(states), *_fatal_reasons(environment, missing)]
    return UpResult(snapshot, missing, problems, unusable)


def _fatal_reasons(environment: Environment, missing: Mapping[str, Diagnosis]) -> Iterator[str]:
    """Yield the reason for each missing role that makes `up` fail."""
    for role, reason in missing.items():
        is_essential = provision_hooks.IS_ESSENTIAL.of(role)
        if is_essential and is_essential(environment):
            yield str(reason)


def exists(environment: Environment) -> bool:
    """Return True if an environment has nodes, or has passwords in its state folder."""
    provider = environment.provider
    if (environment.folder / secrets.FILE).exists() or not isinstance(provider, NodeLister):
        return True
    return bool(provider.existing_nodes())


def down(
    environment: Environment,
    how: machines.Down = "stop",
    log: Log = no_log,
    *,
    display: Display = NO_DISPLAY,
) -> None:
    """Stop the nodes, or the services of existing machines; a purge also deletes the nodes.

    Raises:
        CheckFailed: an application server does not answer; all other machines are stopped.
    """
    purge = how != "stop"
    if not purge:  # a purge forgets the machines, so it must not skip one
        environment = reachable.without_application_servers(environment, log)

    def stop() -> None:
        if isinstance(environment.provider, ExistingMachines):
            log("waiting for the services to stop")
            machines.take_down(environment, how, log)
        environment.provider.down(purge=purge, log=log)

    with environment.changing(during_move=True), display:
        other_instances.require_separate(environment, touches_data=purge)
        if purge:
            hosts_file.forget(environment)
            # It names no servers, because it also has to work if the nodes cannot be listed.
            gate.at_once(environment, Intent.PURGE, log, (), stop)
            state.forget(environment.topology.name, environment.choice.name)
        else:
            environment.require_logins()
            running = environment.nodes if environment.is_up() else environment.provider.running()
            stopped = environment.nodes.keys() - running
            _stop_all(environment.without(stopped), log, stop)
    application_servers.require_none_skipped(environment, roles.registry().values())
