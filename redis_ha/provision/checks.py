"""The checks before a change. They change nothing.

Each command that restarts a server or installs its files calls `before_change` before its first
change. `down` does not. Two checks need the first steps of provisioning, and follow before a
working server stops: `check_servers` needs the firewall, and `require_safe` the packages.
"""

from dataclasses import replace
from enum import Enum, auto
from functools import partial

from redis_ha import roles
from redis_ha.cluster.changing import misplaced_data
from redis_ha.cluster.judging import processes
from redis_ha.cluster.reading import query
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import ConfirmationNeeded, NotApplicable, RedisHaError
from redis_ha.nodes import identity, neighbours
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log, no_log
from redis_ha.provision import (
    application_servers,
    capacity,
    config_check,
    guard,
    hooks,
    inventory_changes,
    live_settings,
    machines,
    pending_edits,
    plan,
    repair,
    replacement,
    stored_data,
)
from redis_ha.provision.access import certificates, proxy_login, team, tls, users
from redis_ha.provision.live_settings import LiveFiles
from redis_ha.provision.plan import Confirm, never_confirm
from redis_ha.provision.replacement import PreviousSet
from redis_ha.provision.request import ProvisionRequest
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles import sentinel


class Scope(Enum):
    """What a command is about to do."""

    RESTART = auto()
    """Restart servers with the files that they have."""
    RENEWAL = auto()
    """The same, with new certificates."""
    FILES = auto()
    """Apply the inventory to running nodes."""
    COLD_START = auto()
    """Stop all servers, and only then apply the inventory."""
    NODES = auto()
    """Create, start or remove nodes. Some cannot be asked yet, so `FILES` follows once they run."""


def before_change(
    run: ScriptRun, scope: Scope = Scope.FILES, previous: PreviousSet | None = None
) -> ScriptRun:
    """Check that a change is safe and agreed, and return the run that may make it.

    If the servers keep their files, that run leaves the edits of the inventory pending.

    Args:
        previous: the set as it is now, if its nodes are about to change.

    Raises:
        RedisHaError: the change is refused.
    """
    if scope in (Scope.RESTART, Scope.RENEWAL):
        run = replace(run, environment=pending_edits.left_pending(run.environment))
        with_tls = scope is Scope.RESTART
        for_each(run.nodes, partial(config_check.require_startable, run, with_tls=with_tls))
        return run
    _check_inventory(run)
    if scope is Scope.NODES:
        application_servers.require_no_lockout(run.environment)
        return _check_change_of_nodes(_with_agreement(run), previous)
    run = _with_agreement(_check_running_nodes(run))
    if run.has_servers:
        for_each(run.nodes, partial(config_check.require_valid_directives, run))
    if scope is Scope.COLD_START:
        _check_cold_start(run)
    return run


def before_restart(environment: Environment) -> Environment:
    """Call `before_change` for a command that restarts all servers without a provisioning run."""
    run = ScriptRun.for_servers(environment, lambda _: None)
    return before_change(run, Scope.RESTART).environment


def before_sentinel_restart(environment: Environment, node: str) -> None:
    """Call `before_change` for a command that restarts only the Sentinels of one node."""
    run = ScriptRun(environment, [sentinel.ROLE], lambda _: None, no_log, only_on=frozenset({node}))
    before_change(run, Scope.RESTART)


def before_new_credentials(environment: Environment, log: Log) -> Environment:
    """Call `before_change` for a command that provisions all roles, but only for their logins.

    It leaves edits of `[redis]` and `[sentinel]` pending, and lists all others.
    """
    environment = pending_edits.left_pending(environment)
    run = ScriptRun(environment, plan.available_roles(environment), lambda _: None, log)
    pending_edits.announce(before_change(run).environment, run.roles, log)
    return environment


def uses_state(run: ScriptRun) -> bool:
    """Return True if the run copies passwords or certificates from the state folder to nodes."""
    environment = run.environment
    return run.has_servers or bool(environment.secrets.unsaved) or environment.tls.is_used


def _check_inventory(run: ScriptRun) -> None:
    config_check.require_complete_templates(run.environment.topology)
    tls.require_support(run.environment)
    identity.require_no_other_set(run.environment)


def _check_running_nodes(run: ScriptRun) -> ScriptRun:
    """Check the roles and the state folder, and return the run with what the nodes report."""
    environment = run.environment
    for role in run.roles:
        if role.optional and (reason := plan.role_obstacle(environment, role)):
            raise NotApplicable(reason)
        if not run.is_check:
            plan.confirm_impact(environment, role, run.request.confirm)
    machines.require_checked(environment)
    misplaced_data.require_state_disk(environment)
    replacement.require_known_machines(environment, never_confirm)
    # This run replaces expired certificates.
    run = replace(run, environment=environment.with_values_of_nodes().accepting_expired())
    if uses_state(run):
        identity.require_own(run.environment)
    if any(role.is_proxy for role in run.roles):
        proxy_login.require_working(run)
    return run


def _with_agreement(run: ScriptRun) -> ScriptRun:
    """Check once that the run suits the other sets of the machines, and the other operators."""
    if run.request.is_agreed:
        return run
    if run.is_check:  # other runs have checked it with their lock
        neighbours.require_own_name(run.environment)
    neighbours.require_room(run.environment)
    only_logs = run.is_check or run.request.is_planned  # a reviewer has approved the saved plan
    confirm = _log_and_agree(run.log) if only_logs else run.request.confirm
    team.require_agreement(run.environment, run.log, confirm)
    return replace(run, request=replace(run.request, is_agreed=True))


def _check_change_of_nodes(run: ScriptRun, previous: PreviousSet | None) -> ScriptRun:
    if not run.request.only_required:
        _require_sources(run.environment)
        proxy_login.require_working(run)
        _confirm_impact(run, previous)
    if not previous:
        return run
    return replace(run, request=replace(run.request, keys_fit=_check_previous(run, previous)))


def _require_sources(environment: Environment) -> None:
    """Check what roles need on this machine, before any node is created."""
    for role in roles.registry():
        if require_sources := hooks.REQUIRE_SOURCES.of(role):
            require_sources(environment)


def _confirm_impact(run: ScriptRun, previous: PreviousSet | None) -> None:
    """Confirm up front how later steps will affect users, as far as the running nodes show."""
    environment, request = run.environment, run.request
    running = environment.provider.running()
    for role in plan.optional_roles(environment):
        is_running = all(node.name in running for node in environment.nodes_with(role.name))
        try:
            if is_running and not plan.role_obstacle(environment, role):
                plan.confirm_impact(environment, role, request.confirm)
        except ConfirmationNeeded:
            raise
        except RedisHaError:  # an optional role must not block the servers; its own run reports it
            continue
    if running and environment.next_tls is not environment.tls.phase:
        current = previous or PreviousSet(environment, (), running)
        tls.confirm_clients(current.environment, current.read_snapshot(), request.confirm_tls)


def _check_cold_start(run: ScriptRun) -> None:
    """Run now what provisioning would check only when the servers have stopped."""
    snapshot = check_servers(run, None, changes_tls=True)
    master = snapshot.master or run.environment.topology.first_master.name
    files = for_each(run.nodes, lambda node: run.read_files(node, master))
    certificates.check(run.environment)
    for_each(run.nodes, partial(config_check.require_startable, run, with_tls=False))
    # A node that has lost its files may also lack the certificate for a test.
    installed = frozenset(name for name in files if any(file.is_managed for file in files[name]))
    testable = replace(run, only_on=installed) if run.environment.tls.is_used else run
    require_safe(testable, snapshot, _as_repaired(testable, snapshot, files), stops_all=True)


def _as_repaired(run: ScriptRun, snapshot: Snapshot, files: LiveFiles) -> LiveFiles:
    """Return the files without the lines that provisioning will disable on stopped servers."""
    request = ProvisionRequest(is_check=True)
    trial = replace(run, on_step=lambda _: None, log=no_log, request=request)
    return repair.disable_refused_lines(trial, snapshot, files)


def check_servers(run: ScriptRun, snapshot: Snapshot | None, *, changes_tls: bool) -> Snapshot:
    """Return the state of the set. Refuse a wrong password, an old server, and a lockout by TLS."""
    snapshot = snapshot or query.read_snapshot(run.environment)
    processes.require_supported_versions(run.environment, snapshot.versions)
    if changes_tls:
        confirm = _log_and_agree(run.log) if run.is_check else run.request.confirm_tls
        tls.confirm_clients(run.environment, snapshot, confirm)
    return snapshot


def _log_and_agree(log: Log) -> Confirm:
    """Return a confirmation callback that logs the question and always agrees."""

    def confirm(impact: str) -> bool:
        log(impact)
        return True

    return confirm


def require_safe(run: ScriptRun, snapshot: Snapshot, files: LiveFiles, *, stops_all: bool) -> None:
    """Refuse files that would keep a server from starting, lose data, or lock out a program."""
    inventory_changes.require_known_master(files)
    config_check.require_lines_in_use(files)
    config_check.test_configs(run, files)
    stored_data.check_renames(files)
    if run.has_servers:
        users.check(run.environment, snapshot, files)
        proxy_login.require_free_name(run.environment, snapshot)
        for_each(run.environment.redis_nodes, partial(guard.require_rights, run.environment))
    live_settings.check_persistence(snapshot, files, stops_all=stops_all)


def _check_previous(run: ScriptRun, current: PreviousSet) -> bool:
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
    run, snapshot, files = on_previous_set(run, current)
    stops_all = bool(run.request.data_from) and run.request.data_from != snapshot.master
    require_safe(run, snapshot, _as_repaired(run, snapshot, files), stops_all=stops_all)
    if not snapshot.master:
        return False
    capacity.require_room(run, snapshot, files)
    return True


def on_previous_set(run: ScriptRun, current: PreviousSet) -> tuple[ScriptRun, Snapshot, LiveFiles]:
    """Return a run for the nodes that stay, their state, and their files with the new settings."""
    environment, previous = run.environment, current.environment.accepting_expired()
    kept, snapshot = _kept_nodes(environment, previous), current.read_snapshot()
    new, old = environment.topology, previous.topology
    wanted = previous.with_tables(new.redis, new.sentinel)
    # The files get the new port and master name, but the servers still use the old ones.
    reachable = previous.with_tables(
        replace(new.redis, port=old.redis.port),
        replace(new.sentinel, master_name=old.sentinel.master_name),
    )
    master = snapshot.master or min(kept)
    nodes = [previous.node(name) for name in kept | {master}]
    files = for_each(nodes, lambda node: replace(run, environment=wanted).read_files(node, master))
    # Skip leaving nodes, which may be broken, and uninstalled ones, which cannot test a file.
    installed = frozenset(name for name in kept if any(file.is_managed for file in files[name]))
    return replace(run, environment=reachable, only_on=installed), snapshot, files


def _kept_nodes(environment: Environment, previous: Environment) -> set[str]:
    """Return the current names of the nodes that keep their servers and accept commands."""
    running = environment.provider.running()
    addresses = {
        node.address
        for node in environment.server_nodes
        if node.name in running or not node.is_machine
    }
    return {node.name for node in previous.server_nodes if node.address in addresses}
