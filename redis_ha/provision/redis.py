"""The template variables of Redis's unit and configuration."""

import re
from collections.abc import Mapping
from functools import cache

from redis_ha.nodes import Node, unit_files
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.facts import describe
from redis_ha.provision import buffers, hooks
from redis_ha.roles.file import UNITS
from redis_ha.roles.redis import NAME

UNIT = "unit"
"""The name of the fact that holds the text of Redis's unit and all its drop-ins."""
DROP_IN_HEADER = re.compile(r"^# /\S+\.d/(\S+\.conf)$", re.MULTILINE)
"""`systemctl cat` prints this line before each drop-in."""
VPNS = "vpns"
"""The name of the fact that lists the enabled instances of `VPN_TEMPLATES`."""
VPN_TEMPLATES = r"(wg-quick|openvpn|openvpn-client|openvpn-server|tinc|nebula|innernet)@.+\.service"
"""`After=` takes no patterns, so each instance has to be named."""
VPN_SERVICES = (
    *("wg-quick@wg0", "tailscaled", "zerotier-one", "netbird", "nebula"),
    *("strongswan", "strongswan-starter", "ipsec"),
)


@hooks.FACTS.offer
def facts(environment: Environment, node: Node) -> dict[str, str | None]:
    """Return the unit of a machine's Redis and its VPNs, which only the hand-over needs."""
    if not (node.is_machine and environment.topology.sentinel.handover):
        return {}
    unit = unit_files.real_name(node, node.processes.named(NAME))
    # There is no unit before Redis is installed.
    return {
        UNIT: describe(node, "systemctl", "cat", unit, absent="No files found", sudo=True) or "",
        VPNS: _enabled_vpns(node),  # type: ignore[arg-type]
    }


@cache
def _enabled_vpns(node: Node) -> str:
    pattern = ("-regextype", "posix-extended", "-regex", rf".*\.wants/{VPN_TEMPLATES}")
    return node.run("find", UNITS, *pattern, "-printf", r"%f\n", sudo=True).stdout


@hooks.VARIABLES.offer
def variables(
    environment: Environment, node: Node, files: Mapping[str, str | None]
) -> Mapping[str, object]:
    """Return the VPNs, the unit's stop commands, the append-only files, and the replicas' limit."""
    # systemd reads quotes as Redis does, but it expands specifiers and variables.
    names = " ".join(environment.topology.redis.aof_names).replace("%", "%%").replace("$", "$$")
    config = files.get(node.processes.named(NAME).config) or ""
    vpns = {*(f"{name}.service" for name in VPN_SERVICES), *(files.get(VPNS) or "").split()}
    return {
        "vpn_units": sorted(vpns),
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
