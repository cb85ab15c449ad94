"""The template variables of Redis's unit and configuration."""

import re
from collections.abc import Mapping
from dataclasses import replace

from redis_ha.nodes import Node, unit_files
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.facts import describe
from redis_ha.provision import buffers, hooks, linked_folders, vpns
from redis_ha.roles.redis import NAME

UNIT = "unit"
"""The name of the fact that holds the text of Redis's unit and all its drop-ins."""
DROP_IN_HEADER = re.compile(r"^# /\S+\.d/(\S+\.conf)$", re.MULTILINE)
"""`systemctl cat` prints this line before each drop-in."""
VPNS = "vpns"
"""The name of the fact that lists the units of VPNs."""


@hooks.FACTS.offer
def facts(environment: Environment, node: Node) -> dict[str, str | None]:
    """Return a machine's real data folder, and for the hand-over its VPNs and Redis's unit."""
    folders = linked_folders.read_facts(node)
    if not (node.is_machine and environment.topology.sentinel.handover):
        return folders
    unit = unit_files.real_name(node, node.processes.named(NAME))
    # There is no unit before Redis is installed.
    return folders | {
        UNIT: describe(node, "systemctl", "cat", unit, absent="No files found", sudo=True) or "",
        VPNS: " ".join(vpns.units(environment, node)),
    }


@hooks.VARIABLES.offer
def variables(
    environment: Environment, node: Node, files: Mapping[str, str | None]
) -> Mapping[str, object]:
    """Return the unit's order and stop commands, the append-only files, and the replicas' limit."""
    # systemd reads quotes as Redis does, but it expands specifiers and variables.
    names = " ".join(environment.topology.redis.aof_names).replace("%", "%%").replace("$", "$$")
    config = files.get(node.processes.named(NAME).config) or ""
    linked = replace(node.layout, data=files.get(linked_folders.REAL_DATA) or node.layout.data)
    return {
        "vpn_units": sorted((files.get(VPNS) or "").split() or vpns.COMMON_UNITS),
        "data_mounts": [*dict.fromkeys([*node.layout.data_mounts, *linked.data_mounts])],
        "replica_limit": buffers.limit_line(environment.topology.redis, config),
        "stop_commands": stop_commands(files.get(UNIT) or "", node.layout.drop_in),
        "aof_names": names,
    }


def stop_commands(unit: str, own_name: str) -> list[str]:
    """Return the `ExecStop` values that are in effect when systemd reaches our drop-in.

    Args:
        unit: the output of `systemctl cat`. systemd reads drop-ins in the order of their names.
        own_name: the name of our drop-in.
    """
    starts = (header.start() for header in DROP_IN_HEADER.finditer(unit) if header[1] >= own_name)
    earlier = unit[: next(starts, len(unit))]
    text = re.sub(r"^[ \t]*[#;].*\n", "", earlier, flags=re.MULTILINE).replace("\\\n", " ")
    commands: list[str] = []
    for key, _, value in (line.partition("=") for line in text.splitlines()):
        if key.strip() == "ExecStop":  # an empty value clears the list
            commands = [*commands, value.strip()] if value.strip() else []
    return commands
