"""Find processes whose program an update has replaced, and reload the services among them."""

import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from redis_ha import roles
from redis_ha.concurrency import run_each
from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.provision import hooks
from redis_ha.roles.adopted import Adopted

PROPERTIES = "--property=Id,ActiveState,ExecStart,ExecMainStartTimestamp"
START_TIME = "%a %Y-%m-%d %H:%M:%S UTC"
RELOAD_EFFECT = "its connections close once each write has its reply"


def diagnose(environment: Environment) -> list[Diagnosis]:
    """Return the warnings for the nodes on which commands can be run."""
    results = run_each(environment.nodes.values(), lambda node: [*_warnings(environment, node)])
    return [item for result in results.values() if isinstance(result, list) for item in result]


def _warnings(environment: Environment, node: Node) -> Iterator[Diagnosis]:
    is_packaged = environment.topology.table(Adopted).programs == Adopted.programs
    task = "upgrade" if node.is_machine and is_packaged else "restart --rolling"

    def warning(names: list[str], effect: str) -> Diagnosis:
        problem = f"an update has not reached the running {' and '.join(names)}"
        fix = f"`{CMD} {task}` {effect}"
        return Diagnosis(problem, node=node.name, fix=fix, kind=Kind.OLD_PROGRAM)

    if servers := [*(_old_units(node) if node.is_machine else _old_processes(node))]:
        yield warning(servers, "restarts one node at a time")
    for role in _old_services(environment, node):
        yield warning([role], f"reloads one {role} at a time, and {RELOAD_EFFECT}")


def reload_services(environment: Environment, log: Log) -> list[str]:
    """Reload the services that run a replaced program, one at a time; return their nodes.

    Raises:
        RedisHaError: one does not work afterwards; the remaining ones were not reloaded.
    """
    reloaded = []
    for node in environment.nodes.values():
        for role in _old_services(environment, node):
            log(f"{node.name}: reloading the {role} with its new program; {RELOAD_EFFECT}")
            hooks.RELOAD.required_of(role)(environment, node)
            reloaded.append(node.name)
    return reloaded


def _old_services(environment: Environment, node: Node) -> Iterator[str]:
    # Looking up a hook imports the role's module, which would slow down `status`.
    for role in (role for role in roles.of(node.spec) if role.is_proxy):
        runs_old_program = hooks.RUNS_OLD_PROGRAM.of(role.name)
        if runs_old_program and runs_old_program(environment, node):
            yield role.name


def _old_units(node: Node) -> Iterator[str]:
    """Yield the servers that are older than their program, as `systemd_outdated` in services.sh."""
    if not (running := _running_units(node)):
        return
    paths = (unit["ExecStart"].split()[1].removeprefix("path=") for unit in running.values())
    changes_s = node.run("stat", "-Lc", "%Z", *paths).stdout.split()
    for (name, unit), changed_s in zip(running.items(), changes_s, strict=True):
        started = datetime.strptime(unit["ExecMainStartTimestamp"], START_TIME).replace(tzinfo=UTC)
        if started.timestamp() < int(changed_s):
            yield name


def _running_units(node: Node) -> dict[str, dict[str, str]]:
    """Return the properties of each running server's unit, by process."""
    if not (names := {unit: server.name for server in node.servers for unit in server.units}):
        return {}
    blocks = node.run("env", "TZ=UTC", "systemctl", "show", PROPERTIES, *names).stdout.split("\n\n")
    units = (dict(re.findall(r"(?m)^(\w+)=(.+)", block)) for block in blocks)
    return {
        names.get(unit["Id"]) or unit["Id"]: unit
        for unit in units
        if unit.get("ActiveState") == "active"
        if "ExecStart" in unit and unit.get("ExecMainStartTimestamp", "").endswith("UTC")
    }


def _old_processes(node: Node) -> Iterator[str]:
    """Yield the servers of a local node whose program has been deleted."""
    for name in node.servers.names:
        with suppress(OSError):  # it is not running, or belongs to another user
            if Path(f"/proc/{node.units.pid(name)}/exe").readlink().name.endswith(" (deleted)"):
                yield name
