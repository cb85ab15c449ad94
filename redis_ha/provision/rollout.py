"""Install files and restart processes, in the order of the plan.

Nodes change in parallel on the first run, and whenever no file differs. A running set changes node
by node, and each node has to be back in sync before the next one changes.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from contextvars import ContextVar
from dataclasses import replace
from functools import partial
from itertools import groupby

from redis_ha.cluster.changing import persist, reachable, restart, wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Provider
from redis_ha.provision import stored_data, unmanaged
from redis_ha.provision.files import NodeFile, read_files
from redis_ha.provision.plan import Stage, Task, plan_stages
from redis_ha.provision.scripts import ScriptRun, StepResult
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.role import CONFIGURE, Role
from redis_ha.wait import timed_out

IN_PLACE = f"`{CMD} up --in-place` or `{CMD} provision --in-place` restarts it without a switchover"
PROCESSES_STEP = "supervisord"
Announce = Callable[[Collection[str]], None]
_ANNOUNCE: ContextVar[Announce | None] = ContextVar("announce", default=None)


@contextmanager
def announcing_history_gaps(announce: Announce) -> Iterator[None]:
    """Route `announce_history_gap` to a callback within the block. Its errors abort the run."""
    token = _ANNOUNCE.set(announce)
    try:
        yield
    finally:
        _ANNOUNCE.reset(token)


def announce_history_gap(names: Collection[str]) -> None:
    """Announce that the history of these nodes is about to get a gap, as a full sync causes."""
    if names and (announce := _ANNOUNCE.get()):
        announce(names)


def install(
    run: ScriptRun, snapshot: Snapshot, files: Mapping[str, list[NodeFile]], master: str
) -> None:
    """Install the files, which were rendered for this master. A check logs the stages instead.

    Raises:
        CheckFailed: the switchover failed; the master still has its old files.
        TimedOut: a node did not get back in sync after its change.
    """
    in_place = run.request.in_place or not _has_successor(run.environment, master)
    stages = plan_stages(
        _tasks(run, files, master),
        master,
        running=bool(snapshot.masters),
        down={server.name for server in snapshot.nodes if server.is_down},
        silent={sentinel.node for sentinel in snapshot.sentinels if sentinel.error},
    )
    announce_history_gap(_restarted_as_replicas(stages, master if in_place else ""))
    if run.is_check:
        number = 0
        for stage in stages:
            lines = [*stage.lines(in_place=in_place)]
            number += bool(lines)
            for line in lines:
                run.log(f"{number}. {line}")
            run.configure(stage)
        return
    for is_rolling, group in groupby(stages, key=lambda stage: stage.is_rolling):
        if is_rolling:
            _node_by_node(run, [stage.tasks[0] for stage in group], master, in_place=in_place)
            continue
        for stage in group:
            _stop_for_new_ports(run, stage)
            run.configure(stage)
            if stage.waits:
                _wait_ready(run.environment, stage.nodes)


def _stop_for_new_ports(run: ScriptRun, stage: Stage) -> None:
    """Stop the Sentinels first: one that saves its state would write its old ports to the file."""

    def stop(task: Task) -> None:
        node = run.environment.node(task.node)
        stored_data.stop_processes(run, node, task.sentinels_with_new_ports)

    for_each([task for task in stage.tasks if task.sentinels_with_new_ports], stop)


def _restarted_as_replicas(stages: Sequence[Stage], staying_master: str) -> set[str]:
    """Return the nodes whose Redis restarts while the set runs, and so needs a full sync."""
    tasks = (task for stage in stages if stage.waits for task in stage.tasks)
    return {task.node for task in tasks if task.restarts_redis} - {staying_master}


def announce_restarts(run: ScriptRun) -> None:
    """Log the nodes whose processes have changed, which only `up` can apply."""
    restarts = run.environment.provider.pending_restarts()
    if not (run.has_servers and (names := (*restarts.before, *restarts.after))):
        return
    how = "all servers at once" if restarts.all_at_once else "one node at a time"
    changed = f"the processes of {', '.join(names)} have changed"
    run.log(f"{changed}, which only `{CMD} up` applies: it restarts {how}")
    if run.is_check:
        for name in names:
            run.on_step(StepResult(name, PROCESSES_STEP, "due", 0.0))


def restart_nodes(run: ScriptRun, provider: Provider, names: Collection[str]) -> None:
    """Have the provider restart nodes with their new processes, the master last.

    Args:
        run: describes the servers as they run now.
        provider: uses the new inventory.

    Raises:
        TimedOut: a Redis did not come back; the remaining nodes are unchanged.
    """
    announce_history_gap({node.name for node in run.environment.redis_nodes} & {*names})
    remaining = list(names)
    while remaining:
        snapshot = query.read_snapshot(run.environment, requires_password=False)
        name = next((name for name in remaining if name != snapshot.master), remaining[0])
        remaining.remove(name)
        change = partial(_restart, run, provider, name, snapshot)
        run.step(run.environment.node(name), PROCESSES_STEP, change)


def _restart(run: ScriptRun, provider: Provider, name: str, before: Snapshot) -> None:
    environment, node = run.environment, run.environment.node(name)
    redis_nodes = {host.spec.name for host in provider.hosts() if REDIS in host.spec.roles}
    persist.persist(environment, node, run.log)
    in_place = name == before.master and not _switch_over(run, name)
    with restart.reboot_period(environment, in_place=True) if in_place else nullcontext():
        run.log(f"restarting {name} with its new processes")
        provider.restart_node(name, run.log)
        if _is_master_or_in_sync(before, name) and name in redis_nodes:
            snapshot = wait.wait_for(environment, lambda now: _is_master_or_in_sync(now, name))
            if not _is_master_or_in_sync(snapshot, name):
                raise timed_out(
                    f"{name} in sync", wait.SETTLE_S, wait.explain(environment, snapshot)
                )


def _switch_over(run: ScriptRun, master: str) -> bool:
    """Try a switchover. It may fail, because the Sentinels that it needs may not be running yet."""
    if run.request.in_place or not _has_successor(run.environment, master):
        return False
    try:
        run.log(str(reachable.switch_over(run.environment, None, run.log)))
    except RedisHaError as error:
        run.log(f"{master} restarts without a switchover: {error.diagnosis.statement}")
        return False
    return True


def _is_master_or_in_sync(snapshot: Snapshot, name: str) -> bool:
    """Return True if the Redis of a node is the master, or in sync with it."""
    return name == snapshot.master or any(
        server.is_in_sync for server in snapshot.nodes if server.name == name
    )


def _has_successor(environment: Environment, master: str) -> bool:
    """Return True if the inventory allows another node to become master."""
    return any(node.spec.priority for node in environment.redis_nodes if node.name != master)


def _node_by_node(run: ScriptRun, tasks: Sequence[Task], planned: str, *, in_place: bool) -> None:
    """Run tasks in sequence.

    Args:
        planned: the master for which their files are rendered.
    """
    environment = run.environment

    def work(node: Node, master: str) -> Snapshot:
        for task in (task for task in tasks if task.node == node.name):
            if task.is_master and task.restarts_redis:
                role = "master" if node.name == master else "a replica"
                run.log(f"{node.name} is restarted as {role}")
            run.configure(Stage((task if master == planned else _for_master(run, task, master),)))
        return _wait_ready(environment, [node.name])

    names = dict.fromkeys(task.node for task in tasks)
    restart.node_by_node(
        environment,
        map(environment.node, names),
        work,
        run.log,
        master=planned,
        keeps_redis=names.keys() - {task.node for task in tasks if task.restarts_redis},
        in_place=in_place,
        way_out=IN_PLACE,
    )


def _for_master(run: ScriptRun, task: Task, master: str) -> Task:
    """Return a task with its files for another master."""
    files = read_files(run.environment, run.environment.nodes[task.node], master, task.roles)
    files = unmanaged.keep_unmanaged(task.files, files)
    return replace(task, files=tuple(files), is_master=task.node == master)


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


def _wait_ready(environment: Environment, names: list[str]) -> Snapshot:
    """Wait until the nodes are in sync, and their Sentinels have a quorum."""

    def is_ready(snapshot: Snapshot) -> bool:
        return all(
            server.role == "master" or server.is_in_sync
            for server in snapshot.nodes
            if server.name in names
        ) and all(server.quorum_ok for server in snapshot.sentinels if server.node in names)

    snapshot = wait.wait_for(environment, is_ready)
    if not is_ready(snapshot):
        reasons = wait.explain(environment, snapshot) or "healthy"
        raise timed_out(f"{', '.join(names)} in sync again", wait.SETTLE_S, reasons)
    return snapshot
