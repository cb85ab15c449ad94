"""Install files and restart processes, in the order of the plan.

Nodes change in parallel on the first run, and whenever no file differs. A running set changes node
by node, and each node has to be back in sync before the next one changes.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import groupby

from redis_ha.cluster.changing import gate, wait
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.judging import spare
from redis_ha.cluster.reading.client import Server
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Provider
from redis_ha.provision import stored_data, unmanaged
from redis_ha.provision.files import NodeFile, read_files
from redis_ha.provision.plan import Stage, Task, plan_stages
from redis_ha.provision.scripts import ScriptRun, StepResult
from redis_ha.roles import redis, sentinel
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.role import CONFIGURE, Role

IN_PLACE = f"`{CMD} up --in-place` or `{CMD} provision --in-place` restarts it without a switchover"
PROCESSES_STEP = "supervisord"


def announce_history_gap(run: ScriptRun, names: Collection[str]) -> None:
    """Announce that the history of these nodes is about to get a gap, as a full sync causes."""
    if names and run.request.announce_gap:
        run.request.announce_gap(names)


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
        silent={state.node for state in snapshot.sentinels if state.error},
    )
    announce_history_gap(run, _restarted_as_replicas(stages, master if in_place else ""))
    if run.is_check:
        number = 0
        for stage in stages:
            lines = [*stage.lines(in_place=in_place)]
            if lines:
                number += 1
            for line in lines:
                run.log(f"{number}. {line}")
            run.configure(stage)
        return
    for is_rolling, group in groupby(stages, key=lambda stage: stage.is_rolling):
        if is_rolling:
            intent = Intent.IN_PLACE if in_place else Intent.ROLLING
            _one_by_one(run, [stage.tasks[0] for stage in group], master, intent)
        else:
            for stage in group:
                _at_once(run, stage, master)


def restarting_tasks(
    run: ScriptRun, files: Mapping[str, list[NodeFile]], master: str
) -> list[Task]:
    """Return the tasks that restart a Redis or a Sentinel."""
    return [task for task in _tasks(run, files, master) if _stop_of(run, task).servers]


def restart_hung(run: ScriptRun, tasks: Sequence[Task], master: str) -> bool:
    """Run the parts of tasks that restart a hung server, one at a time; return True for any."""
    parts = (part for task in tasks for part in task.split([sentinel.ROLE]))
    hung = [part for part in parts if any(one.is_overdue for one in _stop_of(run, part).servers)]
    announce_history_gap(run, {task.node for task in hung if task.restarts_redis})
    _one_by_one(run, hung, master, Intent.REPAIR)
    return bool(hung)


def _stop_of(run: ScriptRun, task: Task) -> Stop:
    return Stop(run.environment.node(task.node), task.restarts)


def _at_once(run: ScriptRun, stage: Stage, master: str) -> None:
    """Run the tasks of a stage in parallel."""
    environment = run.environment
    installed = (task for task in stage.tasks if any(file.is_managed for file in task.files))
    stops = {task.node: stop for task in installed if (stop := _stop_of(run, task)).servers}
    nodes = [environment.node(task.node) for task in stage.tasks if task.is_clustered]

    def configure() -> None:
        tasks = (_reread(run, task, master) if task.node in stops else task for task in stage.tasks)
        current = replace(stage, tasks=tuple(tasks))
        _stop_for_new_ports(run, current)
        with wait.showing_loads(environment, nodes):
            run.configure(current)

    gate.at_once(environment, Intent.IN_PLACE, run.log, stops.values(), configure)
    if stage.waits:
        servers = [server for task in stage.tasks for server in _awaited_servers(run, task)]
        wait.require(
            environment,
            lambda snapshot: all(spare.works(snapshot, server) for server in servers),
            f"{', '.join(stage.nodes)} in sync again",
        )


def _awaited_servers(run: ScriptRun, task: Task) -> list[Server]:
    """Return the servers of a task's node, except a Redis that gets its guard in a later stage."""
    is_split = redis.ROLE in run.roles and REDIS not in task.processes
    return Stop(run.environment.node(task.node), task.processes if is_split else None).servers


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
    environment = run.environment
    announce_history_gap(run, {node.name for node in environment.redis_nodes} & {*names})
    keeping_redis = {host.spec.name for host in provider.hosts() if REDIS in host.spec.roles}

    def stop_of(node: Node) -> Stop:
        returning = {REDIS} if node.name in keeping_redis else set()  # Sentinels may need new files
        return Stop(node, leaving={*node.servers.names} - returning)

    def restart(stop: Stop, _: str | None) -> None:
        run.log(f"restarting {stop.name} with its new processes")
        run.step(stop.node, PROCESSES_STEP, partial(provider.restart_node, stop.name, run.log))

    intent = Intent.REPAIR_IN_PLACE if run.request.in_place else Intent.REPAIR
    stops = [stop_of(environment.node(name)) for name in names]
    gate.one_by_one(environment, intent, run.log, stops, restart)


def _has_successor(environment: Environment, master: str) -> bool:
    """Return True if the inventory allows another node to become master."""
    return any(node.spec.priority for node in environment.redis_nodes if node.name != master)


def _one_by_one(run: ScriptRun, tasks: Sequence[Task], planned: str, intent: Intent) -> None:
    """Run tasks in the order that the gate chooses.

    Args:
        planned: the master for which their files are rendered.
    """
    by_stop = {_stop_of(run, task): task for task in tasks}

    def work(stop: Stop, current: str | None) -> None:
        task, master = by_stop[stop], current or planned
        if task.is_master and task.restarts_redis:
            run.log(
                f"{stop.name} is restarted as {'master' if stop.name == master else 'a replica'}"
            )
        run.configure(Stage((_reread(run, task, master),)))

    gate.one_by_one(run.environment, intent, run.log, by_stop, work, way_out=IN_PLACE)


def _reread(run: ScriptRun, task: Task, master: str) -> Task:
    """Return a task with its files as the servers have just saved them, for the current master.

    A correct file of a server that keeps running stays as planned. During a restart in place, a
    Sentinel's file has temporary periods, which would otherwise restart it too.
    """
    files = read_files(run.environment, run.environment.nodes[task.node], master, task.roles)
    files = unmanaged.keep_unmanaged(task.files, files)
    kept = {
        file.path: file
        for file in task.files
        if not file.differs and task.restarts.isdisjoint(file.processes_to_restart)
    }
    files = [kept.get(file.path, file) for file in files]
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
