"""Plan a change of the servers, and make it: first the data, then live settings, then files."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import chain, count

from redis_ha.cluster.changing import gate, persist, restart, wait
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.judging import health, spare
from redis_ha.cluster.reading import query
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.nodes import Node, handover_switch
from redis_ha.provision import (
    application_servers,
    buffers,
    capacity,
    checks,
    current_master,
    first_master,
    guard,
    inventory_changes,
    live_settings,
    lost_folders,
    records,
    repair,
    rollout,
    stored_data,
)
from redis_ha.provision.access import users
from redis_ha.provision.files import NodeFile
from redis_ha.provision.live_settings import LiveFiles
from redis_ha.provision.scripts import ScriptRun, StepResult, skipped_in_check
from redis_ha.roles.guard import NAME as GUARD
from redis_ha.roles.role import Role
from redis_ha.wait import now_s

PERSIST_STEP = "memory"
"""The step in which servers save the settings that exist only in memory."""


@dataclass(frozen=True)
class CheckedChange:
    """A change that has passed all checks.

    Args:
        files: the files of each node, rendered for the master that has the chosen data.
    """

    snapshot: Snapshot
    choice: first_master.DataChoice
    files: LiveFiles


def plan_change(run: ScriptRun, snapshot: Snapshot) -> CheckedChange:
    """Choose the data to keep, render all files for that master, and check them.

    Only stopped servers may change: their files are repaired, and they may start for a key check.
    """
    choice = first_master.choose(run, snapshot)
    files = for_each(run.nodes, lambda node: run.read_files(node, choice.master))
    files = repair.disable_refused_lines(run, snapshot, files)
    checks.require_safe(run, snapshot, files, stops_all=choice.stops_all(snapshot))
    snapshot = capacity.require_room(run, snapshot, files)
    for loss in guard.history_losses(files):
        run.log(loss)
    is_new = not any(file.is_managed for node_files in files.values() for file in node_files)
    for advice in (
        buffers.advice(run.environment.topology.redis) if is_new and run.has_servers else ()
    ):
        run.log(advice)
    return CheckedChange(snapshot, choice, files)


def make_change(run: ScriptRun, change: CheckedChange, *, admits: bool = True) -> ScriptRun:
    """Carry out a plan, and make a new one whenever the set no longer matches it.

    Args:
        admits: wait until the guards have a master. The Sentinels may then need other files.

    Returns:
        The run for the later steps, as from `users.change`.
    """
    _record_start(run, change)
    if rescued := lost_folders.rescue(run, change.snapshot, change.files, change.choice.master):
        change = plan_change(run, rescued)
    for attempt in count():
        run, change = _change_live(run, change)
        snapshot = _changed_state(run, change) if attempt < gate.ATTEMPTS else None
        if snapshot is None:
            rollout.install(run, change.snapshot, change.files, change.choice.master)
            snapshot = _admit_servers(run, change) if admits else None
            admits = False
        if snapshot is None:
            break
        change = plan_change(run, snapshot)
    return run


@skipped_in_check
def _record_start(run: ScriptRun, change: CheckedChange) -> None:
    if run.has_servers:
        handover_switch.remember(run.environment.topology, run.environment.folder)
        application_servers.record_behind(run.environment)
        records.begin(run.environment)
        records.begin_templates(run.environment, chain(*change.files.values()))


def _change_live(run: ScriptRun, change: CheckedChange) -> tuple[ScriptRun, CheckedChange]:
    """Prepare the data and change the running servers; return the change that remains."""
    master = change.choice.master
    files = live_settings.restore_default_user(run, change.snapshot, change.files, master)
    capacity.rewrite_files(run, change.snapshot, files)
    stored_data.follow_renames(run, files)
    snapshot = first_master.prepare(run, change.snapshot, change.choice) or change.snapshot
    snapshot, files = inventory_changes.rename_master(run, snapshot, files, master)
    files = _persist_settings(run, snapshot, files, master) or files
    if run.has_servers:
        run, snapshot, files = users.change(run, snapshot, files, master)
    files = live_settings.apply_live_changes(run, snapshot, files, master)
    files = live_settings.apply_sentinel_changes(run, snapshot, files, master)
    return run, replace(change, snapshot=snapshot, files=files)


@skipped_in_check
def _persist_settings(
    run: ScriptRun, snapshot: Snapshot, files: LiveFiles, master: str
) -> LiveFiles:
    """Save the settings that exist only in the servers' memory, and return the updated files."""
    deleting = persist.unsaved_deletions(run.environment, snapshot)

    def save(node: Node) -> list[NodeFile]:
        start_s = now_s()
        if gate.save(run.environment, Stop(node), run.log):
            run.report(StepResult(node.name, PERSIST_STEP, "changed", now_s() - start_s))
        return run.read_files(node, master)

    unsaved = [
        node
        for node in run.nodes
        if node.name in deleting or any(file.needs_persist for file in files[node.name])
    ]
    return files | for_each(unsaved, save)


@skipped_in_check
def _changed_state(run: ScriptRun, change: CheckedChange) -> Snapshot | None:
    """Restart the hung servers of a plan. Return the set's state if the rest needs a new plan."""
    before, master = change.snapshot, change.choice.master
    if not (tasks := rollout.restarting_tasks(run, change.files, master)):
        return None
    had_hung = rollout.restart_hung(run, tasks, master)
    # Working servers can only take turns once the others are back.
    had_hung |= restart.restart_overdue(run.environment, run.environment.server_nodes, run.log)
    if not had_hung and (change.choice.is_selected or not before.masters):
        return None
    now = wait.wait_at_most(run.environment, spare.is_calm, wait.FAILOVER_END_S)
    is_same = now.silent == before.silent and spare.master_of(now) in (master, None)
    return None if is_same and not had_hung else now


@skipped_in_check
def _admit_servers(run: ScriptRun, change: CheckedChange) -> Snapshot | None:
    """Wait for the guards. Return the set's state if the Sentinels do not know their choice."""
    if not run.expects_master or health.all_servers_up(change.snapshot):
        return None
    is_unknown = first_master.wait_for_guards(run, change.choice)
    return query.read_snapshot(run.environment) if is_unknown else None


def install_changed(run: ScriptRun, roles: Sequence[Role]) -> None:
    """Provision only the roles whose files differ, as one step of a longer change."""
    snapshot = wait.snapshot_after_stall(run.environment)
    part = replace(run, roles=roles)
    master = current_master.find_master(run.environment, snapshot)
    files = for_each(part.nodes, lambda node: part.read_files(node, master))
    changed = {file.target.role.name for texts in files.values() for file in texts if file.differs}
    # After an interruption a guard may have its new file, and still need its restart.
    part = replace(run, roles=[role for role in roles if role.name in {*changed, GUARD}])
    make_change(part, plan_change(part, snapshot), admits=False)
