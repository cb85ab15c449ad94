"""The checks of a provisioning run. They change nothing on a running server."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from redis_ha.cluster.changing import misplaced_data
from redis_ha.cluster.judging import processes
from redis_ha.cluster.reading import query
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import NotApplicable
from redis_ha.nodes import identity, neighbours
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log, no_log
from redis_ha.provision import (
    capacity,
    config_check,
    guard,
    inventory_changes,
    live_settings,
    machines,
    plan,
    repair,
    replacement,
    stored_data,
)
from redis_ha.provision.access import certificates, team, tls, users
from redis_ha.provision.live_settings import LiveFiles
from redis_ha.provision.plan import Confirm, never_confirm
from redis_ha.provision.replacement import PreviousSet
from redis_ha.provision.request import ProvisionRequest
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles.role import Role


def start_run(run: ScriptRun) -> ScriptRun:
    """Check the request and the state folder, and return the run with what the nodes report."""
    _check_request(run.environment, run.roles, run.request)
    # This run replaces expired certificates.
    run = replace(run, environment=run.environment.with_handover_of_nodes().accepting_expired())
    if uses_state(run):
        _require_own(run)
    return run


def uses_state(run: ScriptRun) -> bool:
    """Return True if the run copies passwords or certificates from the state folder to nodes."""
    environment = run.environment
    return run.has_servers or bool(environment.secrets.unsaved) or environment.tls.is_used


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


def require_agreement(run: ScriptRun) -> None:
    """Check that the run suits the other sets of the machines, and the other operators."""
    if run.is_check:  # other runs have checked it with their lock
        neighbours.require_own_name(run.environment)
    neighbours.require_room(run.environment)
    only_logs = run.is_check or run.request.is_planned  # a reviewer has approved the saved plan
    confirm = _log_and_agree(run.log) if only_logs else run.request.confirm
    team.require_agreement(run.environment, run.log, confirm)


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
        for_each(run.environment.redis_nodes, partial(guard.require_rights, run.environment))
    live_settings.check_persistence(snapshot, files, stops_all=stops_all)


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
    files = for_each(nodes, lambda node: replace(run, environment=wanted).read_files(node, master))
    # Skip leaving nodes, which may be broken, and uninstalled ones, which cannot test a file.
    installed = frozenset(name for name in kept if any(file.is_managed for file in files[name]))
    run = replace(run, environment=reachable, only_on=installed)
    trial = replace(
        run, on_step=lambda _: None, log=no_log, request=ProvisionRequest(is_check=True)
    )
    stops_all = bool(run.request.data_from) and run.request.data_from != snapshot.master
    require_safe(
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
