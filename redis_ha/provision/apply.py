"""Apply the inventory to the nodes: packages, files and processes. Only differences are changed.

Nodes are provisioned in parallel on the first run, and as long as nothing changes. A change to a
running cluster goes node by node, the replicas before the master. Each node has to be in sync
again before the next one is changed.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace

from redis_ha.cluster import (
    acl,
    config_file,
    persist,
    processes,
    query,
    restart,
    sentinel,
    switchover,
    wait,
)
from redis_ha.cluster.client import redis_client, send
from redis_ha.cluster.health import (
    all_servers_up,
    needs_intervention,
    problems,
    sentinels_agree,
)
from redis_ha.cluster.state import Snapshot
from redis_ha.cluster.wait import SETTLE_S, wait_healthy
from redis_ha.concurrency import for_each
from redis_ha.errors import CommandFailed, ConfirmationNeeded, NotApplicable, RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log, no_log
from redis_ha.provision import data, inventory_changes, live_settings, observed, plan
from redis_ha.provision import files as provision_files
from redis_ha.provision.access import certificates, firewall, tls, users
from redis_ha.provision.files import NodeFile
from redis_ha.provision.plan import Confirm, Stage, Task, never_confirm, plan_stages
from redis_ha.provision.scripts import OnStep, ScriptRun, Step
from redis_ha.roles.role import CONFIGURE, Role
from redis_ha.roles.users import DEFAULT
from redis_ha.templates import scripts
from redis_ha.text import last_line
from redis_ha.wait import now_s, wait_until

RIGHTS_STEP = "rights"
PERSIST_STEP = "memory"
"""The step in which servers save settings that they have only in memory."""
FAILOVER_END_S = 15
"""The longest wait for a failover to end: a Sentinel demotes an old master within 10 s."""
TRIAL_SCRIPT = "provision/redis/try.sh"
NO_MASTER_ADDRESS = "127.0.0.1 1"
"""Address and port of the master in a trial: the Sentinel must not contact the others."""
SCRIPT_SETTINGS = (("sentinel", "notification-script"), ("sentinel", "client-reconfig-script"))
"""Left out of a trial: the scripts may not be installed yet."""
REPLICA_OF = ("replicaof",)
"""Left out of a trial: a server that reads it and then `replicaof no one` copies all data of the
Redis on its own machine."""


def provision(
    environment: Environment,
    roles: Sequence[Role],
    on_step: OnStep,
    log: Log = no_log,
    *,
    is_check: bool = False,
    in_place: bool = False,
    snapshot: Snapshot | None = None,
    confirm: Confirm = never_confirm,
    confirm_tls: Confirm = never_confirm,
    data_from: str | None = None,
    changes_tls: bool = True,
) -> Snapshot | None:
    """Apply the inventory to the nodes of these roles.

    Settings that a server accepts at run time are set without a restart. The master stays master
    unless it needs a restart: then a switchover comes first.

    Args:
        is_check: change nothing, and log the planned changes in order.
        in_place: restart the master without a switchover; writers wait until it has loaded its
            data.
        snapshot: the state of the cluster, if nothing has changed since it was read.
        confirm: asks for confirmation of a change that affects users; not called by a check.
        confirm_tls: the same for a change of TLS that shuts other clients out.
        data_from: the node whose data to keep if the newest data cannot be determined.
        changes_tls: change a running set to TLS or back, if all roles are selected.

    Returns:
        The state of the cluster, None if something has changed since it was read.

    Raises:
        NotApplicable: an optional role is not available here.
        ConfirmationNeeded: the change was not confirmed; nothing was changed.
        DataUnclear: the node with the newest data is unknown; no server was changed.
        WrongPassword: a server refuses this environment's password; no server was changed.
        UnsupportedVersion: a node's server is too old; no running server was changed.
        CommandFailed: a script failed; the next run continues from there.
        TimedOut: a node was not in sync again after its change.
    """
    for role in roles:
        if role.optional and (reason := plan.role_obstacle(environment, role)):
            raise NotApplicable(reason)
        if not is_check:
            plan.confirm_impact(environment, role, confirm)
    tls.require_support(environment)
    environment = environment.accepting_expired()  # they are replaced below
    # Before the state is read: the firewall may not know the present address of this machine.
    if firewall.concerns(roles, environment):
        firewall.apply(environment, on_step, log, is_check=is_check)
    # This finds a wrong password before anything else is changed.
    snapshot = snapshot or query.read_snapshot(environment)
    processes.require_supported_versions(environment, snapshot.versions)
    run = ScriptRun(
        environment=environment,
        roles=roles,
        on_step=on_step,
        log=log,
        is_check=is_check,
        in_place=in_place,
        data_from=data_from,
    )
    is_complete = {*plan.available_roles(environment)} <= {*roles}
    if is_complete and changes_tls:
        tls.confirm_clients(environment, snapshot, _logged(log) if is_check else confirm_tls)
    run.prepare()
    processes.require_supported_versions(
        environment, processes.installed_versions(environment, snapshot)
    )
    # A failover may have started while packages were installed.
    snapshot = wait_for_failover_end(environment, None if run.has_changed else snapshot)
    snapshot = _prepare_tls(run, snapshot)
    restore_default_user(run, snapshot)
    _apply_stages(run, snapshot)
    if is_complete:
        _finish_changes(run, changes_tls=changes_tls)
    return None if run.has_changed else snapshot


def _logged(log: Log) -> Confirm:
    """Return a function that only logs what needs a confirmation."""

    def confirm(impact: str) -> bool:
        log(impact)
        return True

    return confirm


def _finish_changes(run: ScriptRun, *, changes_tls: bool = True) -> None:
    """End a change of users, and change the servers to TLS or back."""
    if users.is_changing(run.environment):
        users.finish(run)
    if changes_tls:
        _change_tls(run)


def _prepare_tls(run: ScriptRun, snapshot: Snapshot) -> Snapshot:
    """Install certificates, and end an interrupted change; return the state afterwards.

    The Sentinels do not reach each other in the middle of a change, and nodes would wait for them.
    """
    environment = run.environment
    certificates.check(environment)
    if not run.is_check:
        tls.save_changed(environment, snapshot)
    tls.begin_stopped(run, snapshot)
    certificates.install(run)
    if run.is_check or not tls.is_interrupted(run, snapshot):
        return snapshot
    roles = plan.available_roles(environment)
    _change_tls(ScriptRun(environment, roles, run.on_step, run.log))
    run.has_changed = True
    return query.read_snapshot(environment)


def _change_tls(run: ScriptRun) -> None:
    """Change the servers to TLS or back, if the inventory wants that."""

    def apply(selected: Sequence[Role]) -> None:
        snapshot = query.read_snapshot(run.environment)
        part = ScriptRun(run.environment, selected, run.on_step, run.log)
        files = for_each(part.nodes, lambda node: _read_files(part, node, str(snapshot.master)))
        changed = {
            file.target.role.name for texts in files.values() for file in texts if file.differs
        }
        part.roles = [role for role in selected if role.name in changed]
        _apply_stages(part, snapshot)
        run.has_changed = True

    tls.change(run, apply)


def provision_required(
    environment: Environment, on_step: OnStep, log: Log = no_log, data_from: str | None = None
) -> Snapshot:
    """Provision the required roles, and return the state of the cluster when it is healthy.

    The Sentinels then forget unexpected servers that no longer run. One that runs is left alone.

    Args:
        data_from: as in `provision`.

    Raises:
        RedisHaError: a script failed, or a password is refused.
        TimedOut: all servers run, but the cluster is not healthy.
    """
    snapshot = provision(
        environment,
        plan.required_roles(),
        on_step,
        log,
        data_from=data_from,
        changes_tls=False,  # `provision_optional` does that
    )
    sentinel.shorten_info_period(environment)
    return restart.reset_sentinels(environment, wait_healthy(environment, snapshot=snapshot), log)


def provision_optional(
    environment: Environment,
    on_step: OnStep,
    log: Log,
    snapshot: Snapshot,
    confirm: Confirm = never_confirm,
    *,
    confirm_tls: Confirm = never_confirm,
) -> dict[str, str]:
    """Provision the optional roles; return the reason for each one that failed, by its name.

    Raises:
        ConfirmationNeeded: a change that affects users was not confirmed.
    """
    failures = {}
    tls.confirm_clients(environment, snapshot, confirm_tls)
    for role in plan.optional_roles(environment):
        try:
            provision(environment, [role], on_step, log, snapshot=snapshot, confirm=confirm)
        except ConfirmationNeeded:
            raise
        except RedisHaError as error:
            failures[role.name] = f"{error}; `{CMD} provision.{role.name}` tries again"
    available = plan.available_roles(environment)
    if not failures.keys() & {role.name for role in available}:
        _finish_changes(ScriptRun(environment, available, on_step, log))
    return failures


def restore_default_user(run: ScriptRun, snapshot: Snapshot) -> None:
    """Give `default` all rights where Sentinels lack one, if they log in as `default`."""
    if run.environment.accounts.has_users:
        return
    names = {
        server.name
        for server in snapshot.nodes
        if any(denial.user == DEFAULT and not denial.is_unknown for denial in server.denials)
    }

    def restore(node: Node) -> None:
        with redis_client(run.environment, node) as client:
            send(client, "ACL", "SETUSER", DEFAULT, *config_file.ALL_RIGHTS)
            send(client, "CONFIG", "REWRITE")

    nodes = [node for node in run.nodes if node.name in names]
    for_each(nodes, lambda node: run.step(node, RIGHTS_STEP, lambda: restore(node)))


def test_configs(run: ScriptRun, files: Mapping[str, Sequence[NodeFile]]) -> None:
    """Start a server with each changed configuration file, on all nodes in parallel.

    Nothing is installed.

    Raises:
        RedisHaError: a server refuses its file.
    """
    for_each(run.nodes, lambda node: _test_config(run, node, files[node.name]))


def _test_config(run: ScriptRun, node: Node, files: Sequence[NodeFile]) -> None:
    changed = [
        file
        for file in files
        if file.target.file.is_rewritten and file.affected_processes and file.differs
    ]
    if not changed:
        return
    texts = {
        f"try/{number}.conf": trial_config(file.new_text).encode()
        for number, file in enumerate(changed)
    }
    with node.upload({**scripts(TRIAL_SCRIPT), **texts}) as folder:
        options = [
            word
            for name, file in zip(texts, changed, strict=True)
            for word in (f"--{file.target.role.name}", f"{folder}/{name}")
        ]
        try:
            node.run(
                "bash", f"{folder}/{TRIAL_SCRIPT}", *options, *data.place_flags(node), sudo=True
            )
        except CommandFailed as error:
            reason = last_line(error.output).partition(": ")[2]
            raise RedisHaError(run.environment.secrets.masked(reason), node=node.name) from None


def trial_config(text: str) -> str:
    """Return a configuration with which a server contacts no other server.

    It has no master, and nothing that a Sentinel has learned. `aclfile` gets an absolute path,
    because the trial runs in another folder than the server.
    """
    lines = []
    for line in text.splitlines():
        key = config_file.read_line(line) or ()
        if key[:2] in config_file.LEARNED or key[:2] in SCRIPT_SETTINGS or key == REPLICA_OF:
            continue
        if key[:2] == config_file.MONITOR:
            words = line.split()
            lines.append(" ".join([*words[:3], NO_MASTER_ADDRESS, *words[5:]]))
        elif key == ("aclfile",):
            lines.append(f'aclfile "{acl.acl_file(text)}"')
        else:
            lines.append(line)
    return "".join(f"{line}\n" for line in lines)


def wait_for_failover_end(environment: Environment, snapshot: Snapshot | None) -> Snapshot:
    """Wait for a running failover: the Sentinels still rewrite configuration files."""
    return wait.wait_for(environment, _no_failover, FAILOVER_END_S, snapshot=snapshot)


def _no_failover(snapshot: Snapshot) -> bool:
    if all_servers_up(snapshot) or snapshot.named_master() is None:  # or no Sentinel can act
        return True
    is_stuck = needs_intervention(snapshot)
    if sentinels_agree(snapshot) and (is_stuck or any(server.is_down for server in snapshot.nodes)):
        return True
    sentinels = [sentinel for sentinel in snapshot.sentinels if not sentinel.error]
    return (
        is_stuck
        and len({sentinel.master for sentinel in sentinels}) == 1
        and all(sentinel.master_seen and sentinel.master_seen.is_usable for sentinel in sentinels)
    )


def _apply_stages(run: ScriptRun, snapshot: Snapshot) -> None:
    has_servers = any(role.is_clustered for role in run.roles)
    if has_servers:
        users.begin_stopped(run, snapshot)
    choice = data.choose_data(run, snapshot)
    master = choice.master
    files = for_each(run.nodes, lambda node: _read_files(run, node, master))
    snapshot = inventory_changes.require_databases(run, snapshot, files, master)
    test_configs(run, files)
    data.follow_renames(run, files)
    snapshot = data.move_replaced_data(run, snapshot, choice)
    snapshot, files = inventory_changes.rename_master(run, snapshot, files, master)
    deleting = persist.unsaved_deletions(run.environment, snapshot)
    files = for_each(
        run.nodes,
        lambda node: _persist_settings(
            run, node, master, files[node.name], has_deleted=node.name in deleting
        ),
    )
    if has_servers:
        snapshot, files = users.change(run, snapshot, files, master)
    files = live_settings.apply_live_changes(run, snapshot, files, master)
    files = live_settings.apply_sentinel_changes(run, snapshot, files, master)
    stages = plan_stages(
        _tasks(run, files, master),
        master,
        running=bool(snapshot.masters),
        down={server.name for server in snapshot.nodes if server.is_down},
    )
    for number, planned in enumerate(stages, 1):
        for line in planned.lines() if run.is_check else ():
            run.log(f"{number}. {line}")
        stage = _switch_over(run, planned)
        with _longer_periods(run, stage):
            run.configure(stage)
            if stage.waits and not run.is_check:
                _wait_ready(run.environment, stage.nodes)


def _read_files(run: ScriptRun, node: Node, master: str) -> list[NodeFile]:
    return provision_files.read_files(run.environment, node, master, run.roles)


def _persist_settings(
    run: ScriptRun, node: Node, master: str, files: list[NodeFile], *, has_deleted: bool
) -> list[NodeFile]:
    """Save the settings that servers have only in memory; return the files as they are then.

    Args:
        has_deleted: a deleted user is still in a file.
    """
    if run.is_check or not (has_deleted or any(file.needs_persist for file in files)):
        return files
    start_s = now_s()
    if persist.persist(run.environment, node, run.log):
        run.on_step(Step(node.name, PERSIST_STEP, "changed", now_s() - start_s))
        run.has_changed = True
    return _read_files(run, node, master)


def _switch_over(run: ScriptRun, stage: Stage) -> Stage:
    """Make another node master before the master restarts; return the stage for a replica."""
    if not stage.needs_switchover or run.in_place or run.is_check:
        return stage
    try:
        result = switchover.switch_over(run.environment)
    except RedisHaError as error:
        run.log(f"{stage.nodes[0]} is restarted as master: {error}")
        return stage
    run.log(f"{result}; {result.old_master} is restarted as a replica")
    tasks = []
    for task in stage.tasks:
        files = provision_files.read_files(
            run.environment, run.environment.nodes[task.node], result.new_master, task.roles
        )
        files = observed.keep_unmanaged(task.files, files)
        tasks.append(replace(task, files=tuple(files), is_master=False))
    return replace(stage, tasks=tuple(tasks))


def _longer_periods(run: ScriptRun, stage: Stage) -> AbstractContextManager[None]:
    """Let the Sentinels wait for a master that restarts in place, until it has loaded its data."""
    is_in_place = stage.needs_switchover and not run.is_check
    if not is_in_place:
        return nullcontext()
    return restart.reboot_period(run.environment, in_place=True)


def _tasks(run: ScriptRun, files: Mapping[str, list[NodeFile]], master: str) -> Iterator[Task]:
    """Yield the tasks of each node: one for all roles that share a script."""
    for group in _roles_by_script(run.roles):
        for node in run.nodes:
            if roles := tuple(role for role in group if role.is_on(node.spec)):
                yield Task(
                    node.name,
                    roles,
                    node.processes.of(*(role.name for role in roles)).names,
                    tuple(file for file in files[node.name] if file.target.role in roles),
                    is_master=node.name == master,
                )


def _roles_by_script(roles: Sequence[Role]) -> list[tuple[Role, ...]]:
    """Group the roles that have files or processes by their script."""
    active = [role for role in roles if role.files or role.has_processes]
    scripts = dict.fromkeys(role.configure for role in active if role.configure != CONFIGURE)
    return [
        *(tuple(role for role in active if role.configure == script) for script in scripts),
        *((role,) for role in active if role.configure == CONFIGURE),
    ]


def _wait_ready(environment: Environment, names: list[str]) -> None:
    """Wait until the nodes are in sync, and their Sentinels have a quorum."""

    def is_ready(snapshot: Snapshot) -> bool:
        return all(
            server.role == "master" or server.is_in_sync
            for server in snapshot.nodes
            if server.name in names
        ) and all(server.quorum_ok for server in snapshot.sentinels if server.node in names)

    wait_until(
        lambda: query.read_snapshot(environment),
        accept=is_ready,
        show=lambda snapshot: "; ".join(
            [*problems(snapshot), *processes.stop_reasons(environment, snapshot)] or ["healthy"]
        ),
        what=f"{', '.join(names)} in sync again",
        timeout_s=SETTLE_S,
    )
