"""Apply the inventory to the nodes: packages, files and processes. Only differences are changed.

A run has four parts:

1. It checks the request and the state folder, and changes nothing.
2. It prepares what its later checks need: the firewall, packages and certificates. It also finishes
   an interrupted change of TLS.
3. It renders all files, and refuses a harmful change.
4. It changes the data, the settings and the files of the servers.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain

from redis_ha.cluster.changing import gate, hung, misplaced_data, periods, persist, restart, wait
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.wait import wait_healthy
from redis_ha.cluster.judging import health, processes, spare
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.patience import patient
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import ConfirmationNeeded, Diagnosis, NotApplicable, RedisHaError, TimedOut
from redis_ha.nodes import Node, identity, neighbours
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Log, no_log
from redis_ha.provision import (
    application_servers,
    buffers,
    capacity,
    config_check,
    current_master,
    first_master,
    guard,
    holes,
    inventory_changes,
    live_settings,
    machines,
    max_lag,
    moved,
    plan,
    records,
    repair,
    replacement,
    rollout,
    stored_data,
)
from redis_ha.provision import files as provision_files
from redis_ha.provision.access import certificates, expiry, firewall, team, tls, users
from redis_ha.provision.files import NodeFile
from redis_ha.provision.live_settings import LiveFiles
from redis_ha.provision.plan import Confirm, never_confirm
from redis_ha.provision.replacement import PreviousSet
from redis_ha.provision.request import DEFAULT_REQUEST, ProvisionRequest
from redis_ha.provision.scripts import OnStep, ScriptRun, StepResult
from redis_ha.roles.guard import NAME as GUARD
from redis_ha.roles.role import Role
from redis_ha.wait import now_s

PERSIST_STEP = "memory"
"""The step in which servers save the settings that exist only in memory."""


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
    config_check.require_complete_templates(environment.topology)
    run = _start_run(ScriptRun(environment, roles, on_step, log, request))
    if request.is_check:  # other runs have checked it with their lock
        neighbours.require_own_name(environment)
    neighbours.require_room(environment)
    only_logs = request.is_check or request.is_planned  # a reviewer has approved the saved plan
    team.require_agreement(
        run.environment, log, _log_and_agree(log) if only_logs else request.confirm
    )
    rollout.announce_restarts(run)
    with patient(is_on=run.has_servers and not run.is_check):
        if run.has_servers and not run.is_check and environment.next_tls != environment.tls.phase:
            hung.require_none(run.environment)
        snapshot = _apply(run, snapshot)
        for server in hung.known(run.environment):
            log(f"warning: {server}")
    for advice in application_servers.left_running(run.environment):
        log(advice)
    _record(run)
    return snapshot


def check_previous(run: ScriptRun, current: PreviousSet) -> bool:
    """Test the new settings on the set's current nodes, before any of them is stopped.

    Returns:
        True if the running servers have confirmed that their keys fit the new settings.

    Raises:
        RedisHaError: as for `provision`; nothing was changed.
    """
    environment, previous = run.environment, current.environment.accepting_expired()
    if certificates.store_of(environment).own:
        certificates.check(environment)
    if not (kept := _kept_nodes(environment, previous)):
        return False
    identity.require_own(previous.without(previous.nodes.keys() - kept))
    snapshot = current.read_snapshot()
    new, old = environment.topology, previous.topology
    wanted = previous.with_tables(new.redis, new.sentinel)
    # The files get the new port and master name, but the servers still use the old ones.
    reachable = previous.with_tables(
        replace(new.redis, port=old.redis.port),
        replace(new.sentinel, master_name=old.sentinel.master_name),
    )
    master = snapshot.master or min(kept)
    nodes = [previous.node(name) for name in kept | {master}]
    files = for_each(
        nodes, lambda node: _read_files(replace(run, environment=wanted), node, master)
    )
    # Skip leaving nodes, which may be broken, and uninstalled ones, which cannot test a file.
    installed = frozenset(name for name in kept if any(file.is_managed for file in files[name]))
    run = replace(run, environment=reachable, only_on=installed)
    trial = replace(
        run, on_step=lambda _: None, log=no_log, request=ProvisionRequest(is_check=True)
    )
    stops_all = bool(run.request.data_from) and run.request.data_from != snapshot.master
    _require_safe(
        run, snapshot, repair.disable_refused_lines(trial, snapshot, files), stops_all=stops_all
    )
    if not snapshot.master:
        return False
    capacity.require_room(run, snapshot, files)
    capacity.rewrite_files(run, snapshot, files)  # now, because a rename may stop the servers
    return True


def _kept_nodes(environment: Environment, previous: Environment) -> set[str]:
    """Return the current names of the nodes that keep their servers and accept commands."""
    running = environment.provider.running()
    addresses = {
        node.address
        for node in environment.server_nodes
        if node.name in running or not node.is_machine
    }
    return {node.name for node in previous.server_nodes if node.address in addresses}


def _start_run(run: ScriptRun) -> ScriptRun:
    """Check the request and the state folder, and return the run with what the nodes report."""
    _check_request(run.environment, run.roles, run.request)
    # This run replaces expired certificates.
    run = replace(run, environment=run.environment.with_handover_of_nodes().accepting_expired())
    if _uses_state(run):
        _require_own(run)
    return run


def _uses_state(run: ScriptRun) -> bool:
    """Return True if the run copies passwords or certificates from the state folder to nodes."""
    environment = run.environment
    return run.has_servers or bool(environment.secrets.unsaved) or environment.tls.is_used


def _apply(
    run: ScriptRun, snapshot: Snapshot | None = None, *, changes_tls: bool = True
) -> Snapshot | None:
    """Prepare, check and make the change. The return value is as for `provision`.

    Args:
        changes_tls: switch a running set to TLS or back, if all roles are selected.
    """
    uses_state = _uses_state(run)  # before the passwords are saved
    is_complete = {*plan.available_roles(run.environment)} <= {*run.roles}
    _warn_about_memory(run)
    has_old_ports = _apply_firewall(run)
    snapshot = _read_cluster(run, snapshot)
    if is_complete and changes_tls:
        confirm = _log_and_agree(run.log) if run.is_check else run.request.confirm_tls
        tls.confirm_clients(run.environment, snapshot, confirm)
    with max_lag.raised_last(run, snapshot, _install_changed):
        snapshot = _prepare(run, snapshot)
        change = _plan_change(run, snapshot)
        if uses_state and not run.is_check:
            identity.publish(run.environment)
        if not run.is_check:
            neighbours.register(run.environment)
        _make_change(run, change)
        _admit_servers(run, change)
    if is_complete:
        _finish_changes(run, changes_tls=changes_tls)
    if not run.is_check:
        _clean_up(run, has_old_ports=has_old_ports)
    return None if run.has_changed else snapshot


def _check_request(
    environment: Environment, roles: Sequence[Role], request: ProvisionRequest
) -> None:
    """Run the checks that need no server."""
    for role in roles:
        if role.optional and (reason := plan.role_obstacle(environment, role)):
            raise NotApplicable(reason)
        if not request.is_check:
            plan.confirm_impact(environment, role, request.confirm)
    tls.require_support(environment)
    machines.require_checked(environment)
    misplaced_data.require_state_disk(environment)
    identity.require_no_other_set(environment)
    replacement.require_known_machines(environment, never_confirm)


def _require_own(run: ScriptRun) -> None:
    """Refuse servers that belong to another state folder, and a state folder that is outdated."""
    if run.is_check:
        identity.require_own(run.environment)
    else:
        identity.join(run.environment)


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
        run.on_step,
        run.log,
        is_check=run.is_check,
        is_planned=run.request.is_planned,
    )


def _clean_up(run: ScriptRun, *, has_old_ports: bool) -> None:
    """Restore what restarted Sentinels have lost, and drop the firewall rules for old ports."""
    if run.has_servers:
        periods.shorten(run.environment)
    if has_old_ports:
        _apply_firewall(run)


def _record(run: ScriptRun) -> None:
    """Record the inventory as applied on existing machines, unless `up` still has to remove any."""
    is_shared = isinstance(run.environment.provider, ExistingMachines)
    if run.is_check or not is_shared:
        return
    neighbours.register(run.environment)  # old ports are free by now
    application_servers.record_current(run.environment, run.roles)
    if not run.has_servers:
        records.finish_tables(run.environment, [role.name for role in run.roles])
    elif names := ", ".join(replacement.still_to_remove(run.environment)):
        run.log(f"no longer in the inventory: {names}; `{CMD} up` stops their servers")
    else:
        records.finish(run.environment)


def _read_cluster(run: ScriptRun, snapshot: Snapshot | None) -> Snapshot:
    """Return the state of the set. Refuse a wrong password and an unsupported server version."""
    snapshot = snapshot or query.read_snapshot(run.environment)
    processes.require_supported_versions(run.environment, snapshot.versions)
    return snapshot


def _prepare(run: ScriptRun, snapshot: Snapshot) -> Snapshot:
    """Make the changes that later checks need, and return the new snapshot.

    The server that tests a file needs its package and its certificates. The file also depends on
    the phases of users and TLS, so an interrupted change of TLS is finished here.
    """
    environment = run.environment
    if not run.is_check:
        environment.secrets.save(environment.folder)
    run.prepare()
    versions = processes.installed_versions(environment, snapshot)
    processes.require_supported_versions(environment, versions)
    certificates.check(environment)
    snapshot = holes.set_aside(run, snapshot)
    stored_data.close_gaps(run, snapshot)
    moved.stop_servers(run, snapshot)
    # A failover may have started while packages were installed.
    snapshot = wait.snapshot_after_failover(environment, None if run.has_changed else snapshot)
    snapshot = _prepare_tls(run, snapshot)
    if run.has_servers:
        users.begin_stopped(run, snapshot)
    return snapshot


@dataclass(frozen=True)
class CheckedChange:
    """A change that has passed all checks.

    Args:
        files: the files of each node, rendered for the master that has the chosen data.
    """

    snapshot: Snapshot
    choice: first_master.DataChoice
    files: LiveFiles


def _plan_change(run: ScriptRun, snapshot: Snapshot) -> CheckedChange:
    """Choose the data to keep, render all files for that master, and check them.

    Only stopped servers may change: their files are repaired, and they may start for a key check.
    """
    choice = first_master.choose(run, snapshot)
    files = for_each(run.nodes, lambda node: _read_files(run, node, choice.master))
    files = repair.disable_refused_lines(run, snapshot, files)
    _require_safe(run, snapshot, files, stops_all=choice.stops_all(snapshot))
    snapshot = capacity.require_room(run, snapshot, files)
    for loss in guard.history_losses(files):
        run.log(loss)
    is_new = not any(file.is_managed for node_files in files.values() for file in node_files)
    for advice in (
        buffers.advice(run.environment.topology.redis) if is_new and run.has_servers else ()
    ):
        run.log(advice)
    return CheckedChange(snapshot, choice, files)


def _require_safe(run: ScriptRun, snapshot: Snapshot, files: LiveFiles, *, stops_all: bool) -> None:
    """Refuse files that would keep a server from starting, lose data, or lock out a program."""
    inventory_changes.require_known_master(files)
    config_check.require_lines_in_use(files)
    config_check.test_configs(run, files)
    stored_data.check_renames(files)
    if run.has_servers:
        users.check(run.environment, snapshot, files)
        for_each(run.environment.redis_nodes, partial(guard.require_rights, run.environment))
    live_settings.check_persistence(snapshot, files, stops_all=stops_all)


def _make_change(run: ScriptRun, change: CheckedChange) -> None:
    """Prepare the data, change running servers, and then install files and restart."""
    if run.has_servers and not run.is_check:
        application_servers.record_behind(run.environment)
        records.begin(run.environment)
        records.begin_templates(run.environment, chain(*change.files.values()))
    change = _change_live(run, change)
    for _ in range(gate.ATTEMPTS):
        if not (current := _changed_state(run, change)):
            break
        change = _change_live(run, _plan_change(run, current))
    rollout.install(run, change.snapshot, change.files, change.choice.master)


def _changed_state(run: ScriptRun, change: CheckedChange) -> Snapshot | None:
    """Restart the hung servers of a plan. Return the set's state if the rest needs a new plan."""
    before, master = change.snapshot, change.choice.master
    if run.is_check or not (tasks := rollout.restarting_tasks(run, change.files, master)):
        return None
    had_hung = rollout.restart_hung(run, tasks, master)
    # Working servers can only take turns once the others are back.
    had_hung |= restart.restart_overdue(run.environment, run.environment.server_nodes, run.log)
    if not had_hung and (change.choice.is_selected or not before.masters):
        return None
    now = wait.wait_for(run.environment, spare.is_calm, wait.FAILOVER_END_S)
    is_same = now.silent == before.silent and spare.master_of(now) in (master, None)
    return None if is_same and not had_hung else now


def _change_live(run: ScriptRun, change: CheckedChange) -> CheckedChange:
    """Prepare the data and change the running servers; return the change that remains."""
    master = change.choice.master
    files = live_settings.restore_default_user(run, change.snapshot, change.files, master)
    capacity.rewrite_files(run, change.snapshot, files)
    stored_data.follow_renames(run, files)
    snapshot = first_master.prepare(run, change.snapshot, change.choice)
    snapshot, files = inventory_changes.rename_master(run, snapshot, files, master)
    files = _persist_settings(run, snapshot, files, master)
    if run.has_servers:
        snapshot, files = users.change(run, snapshot, files, master)
    files = live_settings.apply_live_changes(run, snapshot, files, master)
    files = live_settings.apply_sentinel_changes(run, snapshot, files, master)
    return replace(change, snapshot=snapshot, files=files)


def _admit_servers(run: ScriptRun, change: CheckedChange) -> None:
    """Wait until the guards have a master, then remove the files of earlier guard versions."""
    if run.is_check or not run.has_servers or run.request.starts_only_redis:
        return
    if not health.all_servers_up(change.snapshot) and first_master.wait_for_guards(
        run, change.choice
    ):
        _make_change(run, _plan_change(run, query.read_snapshot(run.environment)))
    if run.has_changed:
        for_each(run.environment.redis_nodes, guard.remove_old_files)


def _log_and_agree(log: Log) -> Confirm:
    """Return a confirmation callback that logs the question and always agrees."""

    def confirm(impact: str) -> bool:
        log(impact)
        return True

    return confirm


def _finish_changes(run: ScriptRun, *, changes_tls: bool = True) -> None:
    """Finish a change of users, and switch the servers to TLS or back.

    Both need every server. That cannot be checked earlier: the run may just have started one.
    """
    if users.is_changing(run.environment):
        users.finish(run)
    if changes_tls:
        tls.change(run, _install_changed)


def _prepare_tls(run: ScriptRun, snapshot: Snapshot) -> Snapshot:
    """Install certificates, finish an interrupted change of TLS, and return the new snapshot.

    During such a change the Sentinels cannot reach each other, so later waits would time out.
    """
    environment = run.environment
    if not run.is_check:
        tls.save_changed(environment, snapshot)
        snapshot = tls.start_servers(run, snapshot)
    tls.begin_stopped(run, snapshot)
    expiry.retire_expiring(run, snapshot)
    certificates.install(run)
    if run.is_check or not tls.is_interrupted(run, snapshot):
        return snapshot
    tls.change(replace(run, roles=plan.available_roles(environment)), _install_changed)
    run.has_changed = True
    return query.read_snapshot(environment)


def _install_changed(run: ScriptRun, roles: Sequence[Role]) -> None:
    """Provision only the roles whose files differ, as one step of a longer change."""
    snapshot = wait.snapshot_after_stall(run.environment)
    part = replace(run, roles=roles)
    master = current_master.find_master(run.environment, snapshot)
    files = for_each(part.nodes, lambda node: _read_files(part, node, master))
    changed = {file.target.role.name for texts in files.values() for file in texts if file.differs}
    # After an interruption a guard may have its new file, and still need its restart.
    part.roles = [role for role in roles if role.name in changed or role.name == GUARD]
    _make_change(part, _plan_change(part, snapshot))
    run.has_changed = True


@patient()
def provision_required(run: ScriptRun) -> Snapshot:
    """Provision the required roles, and return the state of the set once it is healthy.

    The Sentinels then forget unexpected servers that have stopped. Running ones are left alone.
    The caller must first call `team.require_agreement` and `neighbours.require_room`, and record
    the inventory afterwards.

    Raises:
        RedisHaError: a script failed, or a password was rejected.
        TimedOut: all servers are running, but the set is not healthy.
    """
    snapshot = _apply(_start_run(run), changes_tls=False)  # `provision_optional` does that
    if restart.restart_overdue(run.environment, run.environment.server_nodes, run.log):
        snapshot = _apply(_start_run(run), changes_tls=False)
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
    for role in plan.optional_roles(environment):
        try:
            _apply(_start_run(replace(run, roles=[role])), snapshot)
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
        complete = replace(run, roles=available, request=DEFAULT_REQUEST)
        _finish_changes(complete)
        _record(complete)
    return failures


def _read_files(run: ScriptRun, node: Node, master: str) -> list[NodeFile]:
    return provision_files.read_files(run.environment, node, master, run.roles)


def _persist_settings(
    run: ScriptRun, snapshot: Snapshot, files: LiveFiles, master: str
) -> LiveFiles:
    """Save the settings that exist only in the servers' memory, and return the updated files."""
    if run.is_check:
        return files
    deleting = persist.unsaved_deletions(run.environment, snapshot)

    def save(node: Node) -> list[NodeFile]:
        start_s = now_s()
        if gate.save(run.environment, Stop(node), run.log):
            run.on_step(StepResult(node.name, PERSIST_STEP, "changed", now_s() - start_s))
            run.has_changed = True
        return _read_files(run, node, master)

    unsaved = [
        node
        for node in run.nodes
        if node.name in deleting or any(file.needs_persist for file in files[node.name])
    ]
    return files | for_each(unsaved, save)
