"""The nodes of the DDEV add-on (files/typo3/ddev) as an environment for drills.

Connections go through the ports that the containers publish: with Docker Desktop their addresses
are unreachable.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from fnmatch import fnmatch
from typing import Any

from redis_ha import proc, state
from redis_ha.cluster.judging.existing import ExistingProvider
from redis_ha.drill import hooks
from redis_ha.errors import Diagnosis, NotApplicable, ProviderError, Unreachable
from redis_ha.inventory import Inventory, NodeSpec
from redis_ha.inventory.model import tables
from redis_ha.journal import Journal
from redis_ha.nodes import Command
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.limited import LimitedNode, LimitedUnits
from redis_ha.providers import Choice, docker_engine, routes
from redis_ha.roles.process import Processes
from redis_ha.secrets import Secrets

NAME = "ddev"
HOST_NAMES, PROJECT = "redis-ha.ddev-hostnames", "com.ddev.site-name"
SERVICE = "com.docker.compose.service"
"""Labels of the containers."""
NODES = tuple(
    NodeSpec(name=f"redis-ha{number}", host=10 + number, roles=("redis",), sentinels=(26379,))
    for number in (1, 2, 3)
)
FAULTS = ("kill", "hang", "host", "replicas-gone", "sentinel-kill", "sentinel-hang", "switchover")
FOLDER = "/tmp/redis-ha"  # noqa: S108 - in a container of its own
DATA_FILES = f"{FOLDER}/appendonlydir/"
RESTART = "run `ddev restart` in the project"

Description = Mapping[str, Any]
"""A container as the engine lists it."""


@dataclass(frozen=True)
class Container(LimitedUnits):
    """Controls the servers of a container: the part of `nodes.Units` that `FAULTS` need."""

    name: str
    id: str

    def run(self, *argv: str, check: bool = True) -> proc.Result:
        return proc.run("docker", "exec", self.id, *argv, where=self.name, check=check)

    def read(self, path: str) -> str | None:
        """Return the text of a file, None if it is missing."""
        return self.run("bash", "-c", '[ ! -e "$0" ] || cat "$0"', path).stdout or None

    def control(self, *args: str, check: bool = True) -> proc.Result:
        return self.run("bash", "/redis-ha/node.sh", *args, check=check)

    def start(self, unit: str) -> None:
        self.control("start", unit)

    def hold(self, unit: str) -> None:
        """Do nothing: no service manager restarts a server."""

    def kill(self, *units: str) -> float:
        return float(self.control("signal", "KILL", *units).stdout)

    def pause(self, *units: str) -> float:
        return float(self.control("signal", "STOP", *units).stdout)

    def resume(self, unit: str) -> None:
        self.control("signal", "CONT", unit)

    def is_active(self, unit: str) -> bool:
        return self.control("signal", "0", unit, check=False).ok

    def log_command(self, unit: str, lines: int, *, follow: bool) -> tuple[str, ...]:
        options = ("-f",) if follow else ()
        return ("tail", *options, f"-n{lines}", f"{FOLDER}/{unit}.log")


class AddOnNode(LimitedNode):
    """The part of `nodes.Node` that `FAULTS` need."""

    def __init__(
        self, spec: NodeSpec, address: str, processes: Processes, container: Container
    ) -> None:
        self.spec, self.address, self.processes = spec, address, processes
        self.units = self._container = container

    def execute(self, command: Command) -> proc.Result:
        return self._container.run(*command.argv, check=False)

    def path(self, absolute: str) -> str:
        return absolute

    def read(self, *paths: str) -> dict[str, str | None]:
        """Read only data files: a switchover need not keep settings that `ddev restart` resets."""
        return {
            path: self._container.read(path) if path.startswith(DATA_FILES) else None
            for path in paths
        }

    def why_down(self, process: str) -> Diagnosis:
        return Diagnosis(f"{process} is not running", node=self.name, fix=RESTART)


class AddOn(Environment):
    """The nodes of one DDEV project. They have the default settings and no passwords."""

    @property
    def journal(self) -> Journal:
        """Return a journal without markers on the nodes: no other machine uses them."""
        return Journal(self.folder)


@hooks.ADD_ON.offer
def find_add_on(host: str) -> AddOn | None:
    """Return the add-on of the DDEV project with this host name, None if there is none.

    Raises:
        Unreachable: the project needs a restart.
    """
    try:
        containers = docker_engine.list_containers(HOST_NAMES)
    except ProviderError:  # without Docker there is no DDEV
        return None
    own = [
        container
        for container in containers
        if any(fnmatch(host, name) for name in container["Labels"][HOST_NAMES].split(","))
    ]
    return _add_on(own) if own else None


@hooks.REQUIRE_FAULT.offer
def require_fault(environment: Environment, fault: str) -> None:
    """Raise `NotApplicable` for a fault that the containers of the add-on do not support."""
    if isinstance(environment, AddOn) and fault not in FAULTS:
        raise NotApplicable(f"`{fault}` is not possible with DDEV; use {', '.join(FAULTS)}")


def _add_on(containers: Sequence[Description]) -> AddOn:
    project = containers[0]["Labels"][PROJECT]
    running = {
        entry["Labels"][SERVICE]: entry for entry in containers if entry["State"] == "running"
    }
    if stopped := [spec.name for spec in NODES if spec.name not in running]:
        raise Unreachable(f"{project}: not running: {', '.join(stopped)}; {RESTART}")
    topology = Inventory(project, NODES, {table.kind: table.kind() for table in tables().values()})
    folder = state.folder(f"{NAME}-{project}", NAME)
    _require_healed(Journal(folder), min(entry["Created"] for entry in containers))
    return AddOn(
        topology,
        Choice(NAME, f"the add-on of the project {project}"),
        ExistingProvider(frozenset(running)),
        folder,
        given_nodes={spec.name: _node(topology, spec, running[spec.name]) for spec in NODES},
        given_secrets=Secrets({"redis": "", "sentinel": ""}),
    )


def _require_healed(journal: Journal, created_s: float) -> None:
    """Refuse containers that still have the fault of a killed drill."""
    for change in journal.unfinished().values():
        if datetime.fromisoformat(change.since).timestamp() > created_s:
            raise Unreachable(f"{change.node} still has a fault from a killed drill; {RESTART}")
    journal.forget()


def _node(topology: Inventory, spec: NodeSpec, description: Description) -> AddOnNode:
    container = Container(spec.name, description["Id"])
    address = container.control("address").stdout.strip()
    routes.published[address] = {
        port["PrivatePort"]: port["PublicPort"]
        for port in description["Ports"]
        if "PublicPort" in port
    }
    return AddOnNode(spec, address, topology.processes(spec), container)
