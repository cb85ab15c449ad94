"""Findings about systemd units: those that would not start at boot, and handwritten ones."""

import re
from collections.abc import Iterator, Sequence

from redis_ha.concurrency import run_each
from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind
from redis_ha.nodes import Node, unit_files
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.systemd import RUNNING
from redis_ha.nodes.unit_files import UnitFile
from redis_ha.places import CMD
from redis_ha.roles.process import Process

BOOT_FIXES = {
    "disabled": "`{cmd} up` enables it",
    "enabled-runtime": "run `{systemctl} enable {unit}` on that node",
    "masked": "run `{systemctl} unmask {unit}` on that node, and then `{cmd} up`",
}
"""The fix for each state of a unit file that systemd does not start at boot."""
PACKAGE_FOLDERS = ("/usr/lib/", "/lib/")
OWN_DESCRIPTION = re.compile(r"redis-(server|sentinel) with \S+\.conf")
"""Identifies the units that provision/redis/enterprise.sh and valkey.sh write."""


def diagnose(environment: Environment) -> list[Diagnosis]:
    """Return the warnings for the machines on which commands can be run."""
    machines = [node for node in environment.nodes.values() if node.is_machine]
    results = run_each(machines, lambda node: [*_warnings(node)]).values()
    return [warning for result in results if isinstance(result, list) for warning in result]


def _warnings(node: Node) -> Iterator[Diagnosis]:
    units = unit_files.read(node, node.processes)
    for unit in units:
        # Stopped units have a finding of their own, and `down` disables them on purpose.
        if unit.active_state in RUNNING and (fix := BOOT_FIXES.get(unit.file_state)):
            yield Diagnosis(
                f"{unit.name} is {unit.file_state}, so it would not start at boot",
                node=node.name,
                fix=fix.format(cmd=CMD, systemctl=node.manual_command("systemctl"), unit=unit.name),
                kind=Kind.NOT_ENABLED,
            )
    yield from handwritten(node, node.servers, units)


def handwritten(
    node: Node, servers: Sequence[Process], units: Sequence[UnitFile]
) -> Iterator[Diagnosis]:
    """Yield the units of these servers that neither a package nor redis-ha has installed."""
    for server in servers:
        loaded = [unit for unit in units if unit.name in server.units and unit.is_loaded]
        if server.adopted or not loaded or OWN_DESCRIPTION.fullmatch(loaded[0].description):
            continue
        unit, *unused = loaded
        if unused or not unit.path.startswith(PACKAGE_FOLDERS):
            systemctl = node.manual_command("systemctl")
            yield Diagnosis(
                f"{unit.path} takes the place of the package's unit, and may lack its sandbox",
                node=node.name,
                fix=f"on that node, run `{systemctl} disable --now {unit.name}`, move the file "
                f"away, and run `{systemctl} daemon-reload`; then run `{CMD} up`",
                kind=Kind.FOREIGN_UNIT,
            )
