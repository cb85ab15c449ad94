"""Upgrade the packages of the Redis nodes, one node at a time, without losing a write."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from redis_ha.cluster.changing import gate, hung, restart
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.patience import patient
from redis_ha.concurrency import for_each
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node, neighbours, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.provision import checks, config_check
from redis_ha.provision import scripts as provision_scripts
from redis_ha.provision.scripts import OnStep, ScriptRun
from redis_ha.roles.adopted import Adopted

SCRIPT = "provision/redis/upgrade.sh"


@dataclass(frozen=True)
class NewerPackage:
    """A package with its installed and its available version."""

    package: str
    old: str
    new: str

    def __str__(self) -> str:
        return f"{self.package} {self.old} -> {self.new}"


@dataclass(frozen=True)
class Pending:
    """The pending changes of one node.

    Args:
        restarts: processes that still run the program of an old package.
        held: newer packages that are on hold, and so are not a pending change.
    """

    changes: tuple[NewerPackage, ...]
    restarts: tuple[str, ...]
    held: tuple[NewerPackage, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.changes or self.restarts)

    def __str__(self) -> str:
        changes = [str(change) for change in self.changes]
        if self.restarts and not self.changes:
            changes.append(f"{', '.join(self.restarts)} still runs the old version")
        return ", ".join(changes)


Todo = dict[str, Pending]


def require_packages(environment: Environment) -> None:
    """Check that the nodes have packages of their own.

    Raises:
        RedisHaError: they are processes on this machine.
    """
    if (programs := environment.topology.table(Adopted).programs) != Adopted.programs:
        raise RedisHaError(
            f"the Redis in {programs} was not installed from a package: replace it, then run "
            f"`{CMD} restart --rolling`"
        )
    if not all(node.is_machine for node in environment.nodes.values()):
        raise RedisHaError(
            f"the nodes of `{environment.choice.name}` are processes without packages of their "
            f"own; upgrade redis-server on this machine, then run `{CMD} restart --rolling`"
        )


def check(environment: Environment) -> dict[str, Pending]:
    """Return what an upgrade would do on each server node. Nothing is installed.

    Raises:
        CommandFailed: a node cannot check, for example because it cannot fetch package lists.
    """
    return for_each(environment.server_nodes, _check)


def pending(environment: Environment) -> Todo:
    """Return the result of `check` for the nodes that have a pending change."""
    return {name: change for name, change in check(environment).items() if change}


def holds(found: dict[str, Pending]) -> Iterator[str]:
    """Yield a line for each node on which a hold keeps back a newer package."""
    for name, held in ((name, node.held) for name, node in found.items() if node.held):
        packages = " ".join(newer.package for newer in held)
        yield (
            f"{name}: on hold, and not upgraded: {', '.join(map(str, held))}; to upgrade, run "
            f"`{CMD} run --node {name} -- sudo apt-mark unhold {packages}`, then `{CMD} upgrade`"
        )


def neighbour_warnings(environment: Environment, todo: Todo) -> Iterator[str]:
    """Yield a warning if the new packages also replace the program of other sets."""
    nodes = [environment.nodes[name] for name, change in todo.items() if change.changes]
    if others := neighbours.describe(environment, nodes):
        sets = (entry for node in nodes for entry in neighbours.on_node(environment, node))
        commands = " and ".join(sorted({entry.command("upgrade", environment) for entry in sets}))
        yield (
            f"warning: the packages are shared with {others}. Those servers run the old "
            f"version until they restart{commands and f': run {commands}'}"
        )


@patient()
def run(environment: Environment, todo: Todo, on_step: OnStep, log: Log) -> None:
    """Upgrade these nodes: first any that are down, then the replicas, then the master.

    Raises:
        CheckFailed: a node did not come back, or the set is not healthy; the remaining nodes
            were not changed.
    """
    if not todo:
        for server in hung.find(environment):
            log(f"warning: {server}")
        return
    # An earlier upgrade may have left a broken program, which this one replaces.
    intact = frozenset(name for name in todo if not todo[name].restarts)
    servers = replace(ScriptRun.for_servers(environment, on_step, log), only_on=intact)
    environment = checks.before_change(servers, checks.Scope.RESTART).environment
    nodes = [environment.nodes[name] for name in todo]
    restart.restart_hung(environment, environment.server_nodes, log)
    snapshot = query.read_snapshot(environment)
    down = {name for name, _ in snapshot.silent}
    broken = [node for node in nodes if node.name in down]
    healthy = [node for node in nodes if node.name not in down]

    def upgrade(node: Node) -> None:
        with node.journaled("upgrade", ""), uploaded(node, SCRIPT) as script:
            provision_scripts.run_script(node, script, ("packages", *_processes(node)), on_step)
            config_check.require_startable(servers, node)  # the new version may refuse a directive
            provision_scripts.run_script(node, script, ("restart", *_processes(node)), on_step)

    def repair(stop: Stop, _: str | None) -> None:
        broken.remove(stop.node)
        with restart.report_remaining_nodes(stop.node, [*broken, *healthy]):
            upgrade(stop.node)
        log(f"{stop.name} was down and is upgraded")

    # An earlier upgrade may have broken these nodes, and the others need a healthy set.
    gate.one_by_one(environment, Intent.REPAIR, log, map(Stop, broken), repair)
    restart.change_rolling(environment, healthy, upgrade, log)


def _check(node: Node) -> Pending:
    with uploaded(node, SCRIPT) as script:
        flags = ("--check", *_processes(node))
        result = script.run(*flags, timeout_s=provision_scripts.SCRIPT_TIMEOUT_S)
    changes, restarts, held = [], [], []
    for line in result.stdout.splitlines():
        match line.split():
            case ["package", name, old, new]:
                changes.append(NewerPackage(name, old, new))
            case ["held", name, old, new]:
                held.append(NewerPackage(name, old, new))
            case ["restart", process]:
                restarts.append(process)
    return Pending(tuple(changes), tuple(restarts), tuple(held))


def _processes(node: Node) -> tuple[str, ...]:
    return provision_scripts.process_flags(node, node.servers.names)
