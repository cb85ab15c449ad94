"""Processes on the nodes: their state and version, and why they cannot run, sync or write."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from itertools import chain
from typing import Any

from redis_ha import roles, version
from redis_ha.cluster.judging import replication
from redis_ha.cluster.judging.health import refuses_login
from redis_ha.cluster.reading import liveness
from redis_ha.cluster.reading.client import Server, all_servers
from redis_ha.cluster.state import RedisState, Snapshot
from redis_ha.concurrency import for_each, run_each
from redis_ha.errors import Diagnosis, RedisHaError, UnsupportedVersion
from redis_ha.kinds import Kind
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.roles.adopted import is_adopted
from redis_ha.roles.redis import NAME
from redis_ha.version import Version
from redis_ha.wait import poll

RUNNING, STOPPED, UNKNOWN = "running", "stopped", "unknown"
FOLLOWS_S = 5.0
"""The time that a proxy on a busy machine needs to switch to a new master."""


@dataclass(frozen=True)
class ProcessHealth:
    """What a role reports about a running process.

    Args:
        detail: its address or other facts.
        problem: None if it works.
    """

    detail: str
    problem: str | None = None


DETAIL = roles.Hook[Callable[[Environment, Node], str]]("services", "detail")
HEALTH = roles.Hook[Callable[[Environment, Node, Snapshot], ProcessHealth]]("services", "tell")
"""What a role can offer in its module `services`. docs/development/roles.md explains both."""


@dataclass(frozen=True)
class ProcessState:
    """The state of a process: running, stopped, or unknown if the node does not answer.

    Args:
        detail: its port or other facts.
        error: the problem of a running process, None if it works.
        query_error: why the node did not report its state.
    """

    node: str
    role: str
    process: str
    state: str
    detail: str
    error: str | None = None
    query_error: str = field(default="", compare=False)

    @property
    def diagnosis(self) -> Diagnosis | None:
        """Return the problem, None if it works or is optional."""
        if self.error:  # a role may begin its text with the name of the node
            problem = self.error.removeprefix(f"{self.node}: ")
            return Diagnosis(
                problem, node="" if problem == self.error else self.node, kind=Kind.PROCESS
            )
        if self.state == RUNNING or roles.registry()[self.role].optional:
            return None
        word = "is not running" if self.state == STOPPED else "is in an unknown state"
        fix = f"`{CMD} provision.{self.role}` starts it"
        if self.query_error:  # it may well be running
            word, fix = f"{word}: {self.query_error}", "check the node, and repeat the command"
        return Diagnosis(f"{self.process} {word}", node=self.node, fix=fix, kind=Kind.PROCESS_DOWN)

    @property
    def problem(self) -> str | None:
        """Return its problem as a sentence, None if it has none."""
        return str(self.diagnosis) if self.diagnosis else None

    def as_json(self) -> dict[str, Any]:
        """Return its entry in the record of `status`."""
        record = asdict(self)
        record["problem"] = record.pop("error")
        del record["query_error"]
        return record


def read_processes(
    environment: Environment, snapshot: Snapshot | None = None
) -> list[ProcessState]:
    """Return the state of all processes except Redis and Sentinel, which the snapshot covers.

    Args:
        snapshot: the cluster, for roles that compare their own view with it.
    """
    others = [role.name for role in roles.registry().values() if not role.is_clustered]

    def read(node: Node) -> list[ProcessState]:
        present = [role for role in others if node in environment.nodes_with(role)]
        names = [process.name for role in present for process in node.processes.of(role)]
        states, error = _unit_states(node, names) if names else ({}, "")
        return [
            replace(state, query_error=error)
            for role in present
            for state in _role_states(environment, node, role, states, snapshot)
        ]

    by_node = for_each(environment.nodes.values(), read)
    return sorted(chain(*by_node.values()), key=lambda state: others.index(state.role))


def follow_processes(
    environment: Environment, snapshot: Snapshot, missing: Collection[str] = ()
) -> list[ProcessState]:
    """Wait until all processes work, for as long as a proxy may need to follow the cluster.

    Args:
        missing: roles to leave out.
    """
    return poll(
        lambda: [
            state for state in read_processes(environment, snapshot) if state.role not in missing
        ],
        timeout_s=FOLLOWS_S,
        accept=lambda states: not diagnose(states),
        interval_s=0.5,
    )


def diagnose(states: Iterable[ProcessState]) -> list[Diagnosis]:
    """Return the distinct problems. The processes of one role on a node may share one."""
    return list(dict.fromkeys(state.diagnosis for state in states if state.diagnosis))


def process_problems(states: Iterable[ProcessState]) -> list[str]:
    """Return the problems of processes as sentences."""
    return [*map(str, diagnose(states))]


def _unit_states(node: Node, units: Collection[str]) -> tuple[dict[str, str], str]:
    """Return the state of each unit, and the error if they are unknown."""
    try:
        active = node.units.active(*units)
    except RedisHaError as error:
        return dict.fromkeys(units, UNKNOWN), " ".join(error.diagnosis.problem.split())
    return {unit: RUNNING if unit in active else STOPPED for unit in units}, ""


def _role_states(
    environment: Environment,
    node: Node,
    role: str,
    states: Mapping[str, str],
    snapshot: Snapshot | None,
) -> Iterator[ProcessState]:
    """Yield the states of a role's processes on a node. The role reports its health once."""
    read_health = HEALTH.of(role) if snapshot else None
    health: ProcessHealth | None = None
    has_ports = any(process.port for process in node.processes.of(role))
    for process in node.processes.of(role):
        state = states[process.name]
        if state == RUNNING and read_health and snapshot:
            try:
                health = health or read_health(environment, node, snapshot)
            except RedisHaError:
                state = UNKNOWN
        if state == RUNNING and health:
            detail, problem = health.detail, health.problem
        else:
            detail, problem = process_detail(environment, node, role), None
        # The detail is an address, which belongs only to the process that listens there.
        detail = detail if process.port or not has_ports else ""
        yield ProcessState(node.name, role, process.name, state, detail, problem)


def process_detail(environment: Environment, node: Node, role: str) -> str:
    """Return what a role reports about itself on a node, or its ports."""
    role_detail = DETAIL.of(role)
    if role_detail:
        return role_detail(environment, node)
    ports = [str(process.port) for process in node.processes.of(role) if process.port]
    return f"port {', '.join(ports)}" if ports else ""


def installed_versions(environment: Environment, snapshot: Snapshot) -> Mapping[str, Version]:
    """Return the installed versions on machines with a server that does not answer."""
    names = {name for name, _ in snapshot.silent}
    machines = [environment.nodes[name] for name in names if environment.nodes[name].is_machine]

    def installed(node: Node) -> Version | None:
        return version.printed(node.run("redis-server", "--version", check=False).stdout)

    versions = for_each(machines, installed)
    return {name: number for name, number in versions.items() if number}


def require_supported_versions(environment: Environment, versions: Mapping[str, Version]) -> None:
    """Check that no server is too old.

    Raises:
        UnsupportedVersion: the message lists each old version with its nodes.
    """
    if old := version.too_old(versions):
        raise UnsupportedVersion(f"{'; '.join(old)}: {upgrade_hint(environment)}")


def upgrade_hint(environment: Environment) -> str:
    """Return how to replace a server that is too old."""
    if all(node.is_machine for node in environment.nodes.values()):
        return f"`{CMD} upgrade` installs the OS's package; if that is too old, upgrade the OS"
    return f"`{CMD} up` starts a newer one"


def diagnose_stops(environment: Environment, snapshot: Snapshot) -> list[Diagnosis]:
    """Return why servers do not answer, and why replication links are down.

    The result leaves out servers that answer on their own node, and unreachable nodes.
    """

    def stop_reason(server: Server) -> Diagnosis | None:
        node, name = server.node, server.process.name
        if not node.units.is_active(name):
            return replace(node.why_down(name), kind=Kind.START)
        if not liveness.is_silent(server):
            return None
        problem = "is running, but does not answer on its own node either"
        return Diagnosis(problem, server.name, node.name, liveness.RESTARTS_HUNG, Kind.DOWN)

    silent = [
        server
        for server in all_servers(environment)
        if (server.node.name, server.port) in snapshot.silent
    ]
    unlinked = [replica for replica in snapshot.replicas if replica.link != "up"]
    reasons = [*run_each(silent, stop_reason).values()]
    reasons += run_each(unlinked, partial(_copy_problem, environment, snapshot)).values()
    return [reason for reason in reasons if isinstance(reason, Diagnosis)]


LINES = 200
"""The number of log lines to read. A replica retries every second, with a few lines each time."""
REFUSED = f"its master refuses its `masterauth`; `{CMD} provision` sets it"
"""The log cannot show this: the login of a held server fails as well."""


def _copy_problem(
    environment: Environment, snapshot: Snapshot, replica: RedisState
) -> Diagnosis | None:
    """Return why a replica has no link to its master, if the reason is known."""

    def log(name: str) -> list[str]:
        node = environment.nodes[name]
        command = node.units.log_command(NAME, LINES, follow=False)
        return node.run(*command, check=False).stdout.splitlines()

    name, master, cause = replica.name, snapshot.master, None
    if not replica.is_syncing:
        is_refused = master and refuses_login(snapshot.masters[0], replica)
        cause = REFUSED if is_refused else replication.replica_log_cause(log(name))
    if master and not cause:
        cause = replication.master_log_cause(log(master), replica)
    problem = f"cannot sync with its master: {cause}"
    return Diagnosis(problem, name, name, kind=Kind.COPY) if cause else None


def unwritable_on(node: Node) -> tuple[str, ...]:
    """Return the configuration folder and files of a node that its servers cannot write.

    Raises:
        Unreachable: commands cannot be run on the node.
    """
    files = [process.config for process in node.servers]
    folders = (file.rpartition("/")[0] for file in files)
    paths = {node.path(path): path for path in (*folders, *files)}
    find = ("find", *paths, "-maxdepth", "0", "!", "-writable")
    command = (*node.layout.as_redis, *find) if node.is_machine else find
    output = node.run(*command, sudo=node.is_machine, check=False).stdout
    return tuple(paths[path] for path in output.splitlines() if path in paths)


def diagnose_files(environment: Environment) -> list[Diagnosis]:
    """Return a problem for each node with files that its servers cannot write."""
    account = environment.topology.layout.account
    fix = f"`{CMD} provision` restores their ownership"
    if is_adopted(environment.topology):
        fix = f"fix that with `chown {account}`"
    problem = "Redis or Sentinel cannot write {}, so a restart undoes the next failover"
    return [
        Diagnosis(problem.format(", ".join(paths)), node=name, fix=fix, kind=Kind.UNWRITABLE)
        for name, paths in run_each(environment.server_nodes, unwritable_on).items()
        if isinstance(paths, tuple) and paths
    ]
