"""Apply the inventory to the nodes: packages, files and processes. Only differences are changed.

`apply_roles` has the phases. `provision` runs them once, and `up` runs them for the servers and
then for each optional service.
"""

from collections.abc import Sequence
from dataclasses import replace

from redis_ha.cluster.changing import hung, periods, restart, wait
from redis_ha.cluster.changing.wait import wait_healthy
from redis_ha.cluster.judging import processes
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.patience import patient
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import ConfirmationNeeded, Diagnosis, RedisHaError, TimedOut
from redis_ha.nodes import identity, kept_defaults, neighbours
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Log, no_log
from redis_ha.provision import (
    application_servers,
    cache_databases,
    checks,
    guard,
    holes,
    machines,
    max_lag,
    moved,
    plan,
    raised_limits,
    records,
    replacement,
    rollout,
    run_hooks,
    stored_data,
    uninstall,
)
from redis_ha.provision.access import certificates, expiry, firewall, tls, users
from redis_ha.provision.change import install_changed, make_change, plan_change
from redis_ha.provision.request import DEFAULT_REQUEST, ProvisionRequest
from redis_ha.provision.scripts import OnStep, ScriptRun, skipped_in_check
from redis_ha.roles.role import Role


def apply_roles(
    run: ScriptRun, snapshot: Snapshot | None = None, *, changes_tls: bool = True
) -> Snapshot | None:
    """Check, prepare, plan, change and finish. The return value is as for `provision`.

    Args:
        changes_tls: switch a running set to TLS or back, if all roles are selected.
    """
    uses_state = checks.uses_state(run)  # before the passwords are saved
    is_complete = {*plan.available_roles(run.environment)} <= {*run.roles}
    if uses_state and not run.is_check:
        identity.join(run.environment)
    _warn_about_memory(run)
    has_old_ports = _apply_firewall(run)
    snapshot = checks.check_servers(run, snapshot, changes_tls=is_complete and changes_tls)
    earlier_changes, lag = run.changes.count, max_lag.PostponedRaise.of(run, snapshot)
    limits = raised_limits.Limits.of(run.environment.topology)
    run = raised_limits.until_joined(run, snapshot).set_in(lag.begin(run))
    run, snapshot = _prepare(run, snapshot)
    change = plan_change(run, snapshot)
    _claim_nodes(run, uses_state=uses_state)
    run = make_change(run, change)
    run = raised_limits.finish(run, limits, install_changed)
    run = lag.finish(run, install_changed)
    _install_logins(run)
    if is_complete:
        _finish_changes(run, changes_tls=changes_tls)
    has_changed = run.changes.count > earlier_changes
    _clean_up(run, has_changed=has_changed, has_old_ports=has_old_ports)
    if run.has_servers and not run.is_check:
        cache_databases.spread(run.environment)
    return None if has_changed else snapshot


def provision(
    environment: Environment,
    roles: Sequence[Role],
    on_step: OnStep,
    log: Log = no_log,
    request: ProvisionRequest = DEFAULT_REQUEST,
    *,
    snapshot: Snapshot | None = None,
) -> Snapshot | None:
    """Apply the inventory to the nodes of these roles.

    Settings that a server accepts at run time are applied without a restart. If the master needs a
    restart, a switchover comes first; otherwise it stays master.

    Args:
        snapshot: the state of the set, if it is still current.

    Returns:
        The state of the set, or None if something has changed since it was read.

    Raises:
        NotApplicable: an optional role is not available here.
        RedisHaError: the state folder is outdated, or is for another set; nothing was changed.
        ConfirmationNeeded: the change was not confirmed; nothing was changed.
        DataUnclear: the node with the newest data is unknown; no data were changed.
        WrongPassword: a server rejects this environment's password; no server was changed.
        UnsupportedVersion: a node's server is too old; no running server was changed.
        CommandFailed: a script failed; the next run continues from there.
        CheckFailed: the switchover failed; the master still has its old files.
        TimedOut: a node did not get back in sync after its change.
    """
    run = checks.before_change(ScriptRun(environment, roles, on_step, log, request))
    rollout.announce_restarts(run)
    changes_servers = run.has_servers and not run.is_check
    with patient(is_on=changes_servers):
        if changes_servers and environment.next_tls != environment.tls.phase:
            hung.require_none(run.environment)
        snapshot = apply_roles(run, snapshot)
        for server in hung.known(run.environment):
            log(f"warning: {server}")
    for advice in application_servers.left_running(run.environment):
        log(advice)
    _record(run)
    return snapshot


@patient()
def provision_required(run: ScriptRun) -> Snapshot:
    """Provision the required roles, and return the state of the set once it is healthy.

    The Sentinels then forget unexpected servers that have stopped. Running ones are left alone.
    The inventory stays recorded as pending, because the other roles and nodes may not have it.

    Raises:
        RedisHaError: a script failed, or a password was rejected.
        TimedOut: all servers are running, but the set is not healthy.
    """
    # A change of TLS needs the optional roles too, so `provision_optional` makes it.
    snapshot = apply_roles(checks.before_change(run), changes_tls=False)
    if restart.restart_overdue(run.environment, run.environment.server_nodes, run.log):
        snapshot = apply_roles(checks.before_change(run), changes_tls=False)
    snapshot = wait_healthy(run.environment, snapshot=snapshot)
    return restart.reset_sentinels(run.environment, snapshot, run.log)


def provision_optional(run: ScriptRun, snapshot: Snapshot) -> dict[str, Diagnosis]:
    """Provision the optional roles. Return the error of each one that failed, by role name.

    A timeout is temporary: the service may be running.

    Raises:
        ConfirmationNeeded: a change that affects users was not confirmed.
    """
    environment, failures = run.environment, {}
    tls.confirm_clients(environment, snapshot, run.request.confirm_tls)
    uninstall.remove_unlisted_roles(environment, run.log)
    for role in plan.optional_roles(environment):
        try:
            apply_roles(checks.before_change(replace(run, roles=[role])), snapshot)
        except ConfirmationNeeded:
            raise
        except RedisHaError as error:
            failures[role.name] = Diagnosis(
                str(error),
                fix=f"retry with `{CMD} provision.{role.name}`",
                is_temporary=isinstance(error, TimedOut),
            )
    available = plan.available_roles(environment)
    if not failures.keys() & {role.name for role in available}:
        request = ProvisionRequest(announce_gap=run.request.announce_gap)
        complete = replace(run, roles=available, request=request)
        _finish_changes(complete)
        _record(complete)
    return failures


def _warn_about_memory(run: ScriptRun) -> None:
    for warning in machines.memory_warnings(run.environment) if run.has_servers else ():
        run.log(f"warning: {warning}")


def _apply_firewall(run: ScriptRun) -> bool:
    """Update the firewall before querying any server: its old rules may lock this machine out.

    Returns:
        True if the rules also cover ports that have left the inventory.
    """
    return firewall.concerns(run.roles, run.environment) and firewall.apply(
        run.environment,
        run.report,
        run.log,
        is_check=run.is_check,
        is_planned=run.request.is_planned,
        confirm=run.request.confirm,
    )


def _prepare(run: ScriptRun, snapshot: Snapshot) -> tuple[ScriptRun, Snapshot]:
    """Make the changes that later checks need; return the run and the snapshot for those.

    The server that tests a file needs its package and its certificates. The file also depends on
    the phases of users and TLS, so an interrupted change of TLS is finished here.
    """
    environment, earlier_changes = run.environment, run.changes.count
    _save_passwords(run)
    run.prepare()
    versions = processes.installed_versions(environment, snapshot)
    processes.require_supported_versions(environment, versions)
    certificates.check(environment)
    snapshot = holes.set_aside(run, snapshot)
    stored_data.close_gaps(run, snapshot)
    moved.stop_servers(run, snapshot)
    # A failover may have started while packages were installed.
    is_stale = run.changes.count > earlier_changes
    snapshot = wait.snapshot_after_failover(environment, None if is_stale else snapshot)
    tls.save_changed(run, snapshot)
    snapshot = tls.start_servers(run, snapshot) or snapshot
    run = tls.begin_stopped(run, snapshot)
    snapshot = _prepare_tls(run, snapshot)
    if run.has_servers:
        run = users.begin_stopped(run, snapshot)
    return run, snapshot


@skipped_in_check
def _save_passwords(run: ScriptRun) -> None:
    if run.has_servers:
        kept_defaults.remember(run.environment.topology, run.environment.folder)
    run.environment.secrets.save(run.environment.folder)


def _prepare_tls(run: ScriptRun, snapshot: Snapshot) -> Snapshot:
    """Install certificates, finish an interrupted change of TLS, and return the new snapshot.

    During such a change the Sentinels cannot reach each other, so later waits would time out.
    """
    environment = run.environment
    expiry.retire_expiring(run, snapshot)
    certificates.install(run)
    if run.is_check or not tls.is_interrupted(run, snapshot):
        return snapshot
    tls.change(replace(run, roles=plan.available_roles(environment)), install_changed)
    return query.read_snapshot(environment)


@skipped_in_check
def _claim_nodes(run: ScriptRun, *, uses_state: bool) -> None:
    """Mark the nodes as ours, for other state folders and other sets."""
    if uses_state:
        identity.publish(run.environment)
    neighbours.register(run.environment)


def _install_logins(run: ScriptRun) -> None:
    """Hand out the logins of the roles, now that the servers accept them."""
    for role in run.roles:
        if install := run_hooks.INSTALL_LOGINS.of(role.name):
            install(run)


def _finish_changes(run: ScriptRun, *, changes_tls: bool = True) -> None:
    """Finish a change of users, and switch the servers to TLS or back.

    Both need every server. That cannot be checked earlier: the run may just have started one.
    """
    if users.is_changing(run.environment):
        users.finish(run)
    if changes_tls:
        phase = run.environment.tls.phase
        tls.change(run, install_changed)
        if run.environment.tls.phase is not phase:  # there may have been no CA before
            _install_logins(run)


@skipped_in_check
def _clean_up(run: ScriptRun, *, has_changed: bool, has_old_ports: bool) -> None:
    """Restore what restarted Sentinels have lost, and drop old files and firewall rules."""
    if run.expects_master and has_changed:
        for_each(run.environment.redis_nodes, guard.remove_old_files)
    if run.has_servers:
        periods.shorten(run.environment)
    if has_old_ports:
        _apply_firewall(run)


@skipped_in_check
def _record(run: ScriptRun) -> None:
    """Record the inventory as applied on existing machines, unless `up` still has to remove any."""
    if not isinstance(run.environment.provider, ExistingMachines):
        return
    neighbours.register(run.environment)  # old ports are free by now
    application_servers.record_current(run.environment, run.roles)
    if not run.has_servers:
        records.finish_tables(run.environment, [role.name for role in run.roles])
    elif names := ", ".join(replacement.still_to_remove(run.environment)):
        run.log(f"no longer in the inventory: {names}; `{CMD} up` stops their servers")
    else:
        records.finish(run.environment)
