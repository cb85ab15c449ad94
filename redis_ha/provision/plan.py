"""Choose the roles to provision, and the order in which nodes are changed."""

from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import groupby

from redis_ha import roles as roles_module
from redis_ha.cluster.reading import config_file
from redis_ha.errors import ConfirmationNeeded
from redis_ha.nodes.environment import Environment
from redis_ha.provision import hooks
from redis_ha.provision.files import NodeFile
from redis_ha.roles import guard, redis, sentinel
from redis_ha.roles.file import Then
from redis_ha.roles.role import CONFIGURE, Role

PORT = ("port",)
SERVERS = ("servers",)
LISTED_FILES = 2
"""Above this number, installed files are counted instead of listed."""


@dataclass(frozen=True)
class Task:
    """One run of a script on a node, for all of its roles that share the script.

    Args:
        processes: the processes that the script starts, restarts or reloads.
        files: all files of these roles, including unchanged ones.
        is_master: whether the node is master.
    """

    node: str
    roles: tuple[Role, ...]
    processes: tuple[str, ...]
    files: tuple[NodeFile, ...]
    is_master: bool = False

    @property
    def name(self) -> str:
        return self.node

    @property
    def script(self) -> str:
        is_adopted = any(file.is_adopted for file in self.files)
        return CONFIGURE if is_adopted else self.roles[0].configure

    @property
    def is_clustered(self) -> bool:
        return any(role.is_clustered for role in self.roles)

    @property
    def restarts_redis(self) -> bool:
        return redis.NAME in self.restarts

    @cached_property
    def restarts(self) -> set[str]:
        """Return the processes that restart, also for the files of an interrupted run."""
        files = (file for file in self.files if file.target.file.then is Then.RESTART)
        pending = (file.processes_to_restart for file in files if file.restart_pending)
        return set(self.processes_to_restart(Then.RESTART)).union(*pending)

    def split(self, roles: Collection[Role]) -> tuple["Task", "Task"]:
        """Return the part of this task that concerns these roles, and the rest."""
        own = [file for file in self.files if file.target.role in roles]
        names = {name for file in own for name in file.processes_to_restart}

        def part(*, is_selected: bool) -> Task:
            return replace(
                self,
                roles=tuple(role for role in self.roles if (role in roles) is is_selected),
                processes=tuple(
                    process for process in self.processes if (process in names) is is_selected
                ),
                files=tuple(file for file in self.files if (file in own) is is_selected),
            )

        return part(is_selected=True), part(is_selected=False)

    @cached_property
    def changed_files(self) -> tuple[NodeFile, ...]:
        return tuple(file for file in self.files if file.differs)

    @property
    def changes_servers(self) -> bool:
        files = (file for file in self.files if file.differs or file.restart_pending)
        return any(file.target.role.is_clustered for file in files)

    def processes_to_restart(self, then: Then) -> tuple[str, ...]:
        """Return the processes that restart, or reload, for the changed files."""
        files = [file for file in self.changed_files if file.target.file.then is then]
        return tuple(dict.fromkeys(name for file in files for name in file.affected_processes))

    @property
    def moves_sentinels(self) -> bool:
        """Return True if a Sentinel's port changes while Redis keeps running."""
        return not self.restarts_redis and any(map(has_new_port, self.changed_files))

    @property
    def sentinels_with_new_ports(self) -> tuple[str, ...]:
        """Return the Sentinels whose file gets a new port, either their own or Redis's."""
        if not any(file.is_managed and has_new_port(file) for file in self.changed_files):
            return ()
        return self.split([sentinel.ROLE])[0].processes_to_restart(Then.RESTART)

    def describe(self, changed: Iterable[str]) -> str:
        """Return what the script has changed: `66 files installed; php, nginx started`.

        Other steps, such as new directories, are listed only if nothing else has changed.

        Args:
            changed: the names of the steps that changed something.
        """
        files = {file.path.rpartition("/")[2] for file in self.changed_files}
        actions: dict[str, list[str]] = {}
        for name in changed:
            if name in self.processes:
                actions.setdefault(self._action(name), []).append(name)
            else:
                actions.setdefault("installed" if name in files else "changed", []).append(name)
        if len(actions) > 1:
            actions.pop("changed", None)
        if len(installed := actions.get("installed", [])) > LISTED_FILES:
            actions["installed"] = [f"{len(installed)} files"]
        return "; ".join(f"{', '.join(names)} {action}" for action, names in actions.items())

    def _action(self, process: str) -> str:
        """Return whether a process was `started`, `restarted` or `reloaded` for its files."""
        files = [file for file in self.changed_files if process in file.affected_processes]
        if all(file.current is None for file in files):
            return "started"
        restarts = any(file.target.file.then is Then.RESTART for file in files)
        return "restarted" if restarts else "reloaded"

    def __str__(self) -> str:
        code = [file for file in self.changed_files if _is_guard_code(file)]
        names = [file.path.rpartition("/")[2] for file in self.changed_files if file not in code]
        changes = ["guard updated"] if code else []
        if names or not code:
            changes.append(f"{', '.join(names) or 'no file'} changes")
        if restarts := self.processes_to_restart(Then.RESTART):
            changes.append(f"{', '.join(restarts)} restarts")
        if reloads := [
            name for name in self.processes_to_restart(Then.RELOAD) if name not in restarts
        ]:
            changes.append(f"{', '.join(reloads)} reloads")
        master = " (master)" if self.is_master and self.is_clustered else ""
        return f"{self.node}{master}: {'; '.join(changes)}"


@dataclass(frozen=True)
class Stage:
    """Tasks that run in parallel.

    Args:
        waits: these nodes have to be back in sync before the next stage.
        is_rolling: the stage has a single node, which `gate.one_by_one` changes.
    """

    tasks: tuple[Task, ...]
    waits: bool = False
    is_rolling: bool = False

    @property
    def nodes(self) -> list[str]:
        return [task.node for task in self.tasks]

    @property
    def restarts_master(self) -> bool:
        """Return True if the stage restarts the master of a running set."""
        return self.is_rolling and self.tasks[0].is_master and self.tasks[0].restarts_redis

    def lines(self, *, in_place: bool = False) -> Iterator[str]:
        """Yield a line for each node that changes."""
        if self.restarts_master and not in_place:
            yield f"a switchover: {self.nodes[0]} is restarted as a replica"
        yield from (str(task) for task in self.tasks if task.changed_files)


def _is_guard_code(file: NodeFile) -> bool:
    path = file.target.file.path
    return path == guard.PROGRAM or path.startswith(f"{guard.PACKAGE}/")


def _has_other_servers(file: NodeFile) -> bool:
    """Return True if the new file of a guard lists other Redis nodes."""
    if file.target.file.path != guard.CONFIG or file.current is None:
        return False
    new, old = (config_file.parse_config(text).get(SERVERS) for text in (file.text, file.current))
    return new != old


def has_new_port(file: NodeFile) -> bool:
    """Return True if the new file of a server has a different port."""
    if not file.target.file.is_rewritten or file.current is None:
        return False
    new, old = (config_file.parse_config(text).get(PORT) for text in (file.text, file.current))
    return old is not None and new != old


def plan_stages(
    tasks: Iterable[Task],
    master: str,
    *,
    running: bool,
    down: Collection[str] = (),
    silent: Collection[str] = (),
) -> list[Stage]:
    """Return the tasks in order: Redis and the Sentinels first, then role by role.

    Args:
        running: whether a master is running.
        down: the nodes whose Redis is not running; they come first.
        silent: the nodes with an unresponsive Sentinel. Their Sentinels come first too, because
            later stages wait for a quorum, and a switchover needs every Sentinel.
    """
    tasks = list(tasks)
    clustered = [task for task in tasks if task.is_clustered]
    if running and any(task.changes_servers for task in clustered):
        stages = list(_rolling_stages(clustered, master, down, silent))
    else:
        stages = [Stage(tuple(clustered))] if clustered else []
    by_roles = groupby((task for task in tasks if not task.is_clustered), lambda task: task.roles)
    return [*stages, *(Stage(tuple(group)) for _, group in by_roles)]


def _rolling_stages(
    tasks: list[Task], master: str, down: Collection[str], silent: Collection[str]
) -> Iterator[Stage]:
    """Yield the stages for a running set: first the tasks that stop no server, then each node."""
    waits = len(tasks) > 1
    learning, tasks = _split_learning_guards(tasks, down)
    if learning:
        yield Stage(tuple(learning))
    safe, others = [], []
    for task in tasks:
        urgent, rest = task.split([sentinel.ROLE] if task.node in silent else [])
        if task.node in down or not rest.changes_servers:
            safe.append(task)
        else:
            safe += [urgent] if urgent.processes else []
            others.append(rest)
    if safe:
        yield Stage(tuple(safe), waits=waits)
    # Sentinels change their ports together. One that learns another's new port rewrites its own
    # file, which would undo its own pending change.
    if moving := [task for task in others if task.moves_sentinels]:
        yield Stage(tuple(moving), waits=waits)
    for task in sorted(others, key=lambda task: task.node == master):
        if task not in moving:
            yield Stage((task,), waits=waits, is_rolling=waits)


def _split_learning_guards(
    tasks: Iterable[Task], down: Collection[str]
) -> tuple[list[Task], list[Task]]:
    """Return the parts of tasks that give a working node's guard other servers, and the rest.

    A guard must know a new node before that starts: it cannot join an unknown master.
    """
    learning, others = [], []
    for task in tasks:
        rest = task
        if task.node not in down and any(map(_has_other_servers, task.changed_files)):
            own, rest = task.split([guard.ROLE])
            learning.append(own)
        others += [rest] if rest.roles else []
    return learning, others


def required_roles() -> list[Role]:
    """Return the roles that every environment needs."""
    return [role for role in roles_module.registry().values() if not role.optional]


def optional_roles(environment: Environment) -> list[Role]:
    """Return the optional roles of an environment."""
    return [
        role
        for role in roles_module.registry().values()
        if role.optional and environment.nodes_with(role.name)
    ]


def with_dependencies(name: str) -> list[Role]:
    """Return a role with the roles that share its script."""
    selected = roles_module.registry()[name]
    is_shared = selected.configure != CONFIGURE
    return [
        role
        for role in roles_module.registry().values()
        if role is selected or (is_shared and role.configure == selected.configure)
    ]


def split_available(environment: Environment) -> tuple[list[Role], dict[str, str]]:
    """Return the available roles, and why each other role is unavailable, by display name.

    If several roles share a display name, the first one's reason is returned.
    """
    available, missing = required_roles(), dict[str, str]()
    for role in optional_roles(environment):
        if reason := role_obstacle(environment, role):
            missing.setdefault(role.optional, reason)
        else:
            available.append(role)
    return available, missing


def available_roles(environment: Environment) -> list[Role]:
    """Return every role that is available here."""
    return split_available(environment)[0]


def role_obstacle(environment: Environment, role: Role) -> str | None:
    """Return why a role is not available here, or None if it is."""
    if not environment.nodes_with(role.name):
        return f"no node of `{environment.topology.name}` has the role {role.name}"
    obstacle = hooks.OBSTACLE.of(role.name)
    return obstacle(environment) if obstacle else None


Confirm = Callable[[str], bool]
"""Asks for confirmation of a change that affects users."""


def always_confirm(_: str) -> bool:
    """Agree without asking."""
    return True


def never_confirm(impact: str) -> bool:
    """Refuse every change that needs a confirmation."""
    del impact
    return False


def confirm_impact(environment: Environment, role: Role, confirm: Confirm) -> None:
    """Ask for confirmation if a change of this role affects users.

    Raises:
        ConfirmationNeeded: the change was not confirmed.
    """
    consent = hooks.CONSENT.of(role.name)
    impact = consent(environment) if consent and environment.nodes_with(role.name) else None
    if impact and not confirm(impact):
        raise ConfirmationNeeded(f"{impact}; confirm with `--yes`")
