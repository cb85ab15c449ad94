"""The files that let a set run unattended: systemd units, alert rules and a dashboard."""

import os
import re
import shlex
from dataclasses import dataclass
from pathlib import Path

from redis_ha import secrets, state, templates
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.monitor.credentials import for_units, record_issued
from redis_ha.nodes import identity
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log, no_log

RULES = ("alerts.yml", "dashboard.json")
UNITS = ("monitor.service", "backup.service", "backup.timer")
PUBLIC = 0o644
UNFIT_FOLDERS = {
    "whose files the backup's unit would lose": ("/tmp", "/var/tmp", "/run", "/dev"),  # noqa: S108
    "which the backup's unit may not write": ("/usr", "/etc", "/boot", "/efi"),
}
"""The effects of `PrivateTmp`, of a reboot, and of `ProtectSystem`."""


def require_lasting(folder: str, node: str = "") -> None:
    """Refuse a folder in which the timer cannot keep backups.

    Raises:
        NotApplicable: the unit's sandbox would discard or refuse them.
    """
    path = Path("/", os.path.normpath(folder).lstrip("/"))
    for effect, parents in UNFIT_FOLDERS.items():
        if parent := next(filter(path.is_relative_to, parents), None):
            fix = "choose another one, such as `backups` or `/srv/backups`"
            raise NotApplicable(f"`backup.folder` is in {parent}, {effect}", node=node, fix=fix)


def write_rules(folder: Path) -> list[Path]:
    """Write the alert rules and the dashboard; return their paths."""
    folder.mkdir(parents=True, exist_ok=True)
    paths = {name: folder / f"redis-ha-{name}" for name in RULES}
    for name, path in paths.items():
        state.write_private(path, templates.read_source(f"monitor/{name}"), PUBLIC)
    return list(paths.values())


@dataclass(frozen=True)
class Machine:
    """The machine that runs the services.

    Args:
        program: the path of redis-ha there.
        account: the system user that runs it.
        listen: the address and port of the metrics.
        server_folder: where the role `monitor` keeps the server that checks backups.
    """

    program: str
    account: str
    listen: str
    server_folder: str = ""

    def __post_init__(self) -> None:
        if not re.fullmatch(r"""/[^\x00-\x1f"'\\$%]+""", self.program):
            raise RedisHaError("--program: takes an absolute path without quotes, \\, $ or %")
        if not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_.-]{0,30}", self.account):
            raise RedisHaError("--account: takes the name of a system user")


def write_services(
    environment: Environment, machine: Machine, folder: Path, log: Log = no_log
) -> list[str]:
    """Write the units and the credentials; return the commands that install them.

    Raises:
        NotApplicable: the logins are not final.
        RedisHaError: the state folder is out of date, or git tracks the credentials.
    """
    _require_final(environment)
    identity.require_own(environment)
    name = f"redis-ha-{environment.topology.name}"
    own, installed = for_units(environment), f"/etc/{name}.json"
    if hours := own.monitor.backup_hours:
        require_lasting(own.backup.folder)
    folder.mkdir(parents=True, exist_ok=True)
    file = folder / f"{name}.json"
    state.prepare_secret(file)
    own.write(file)
    if silent := ", ".join(record_issued(environment)):
        log(
            f"could not record the credentials on {silent}: repeat this command when that is "
            f"fixed, because `{CMD} secrets.rotate` needs the record"
        )
    units = {unit: folder / f"{name}-{unit}" for unit in UNITS if hours or "backup" not in unit}
    context = {"machine": machine, "name": name, "credentials": installed, "environment": own.name}
    for unit, path in units.items():
        text = templates.render(
            f"monitor/{unit}.j2", hours=hours, task="monitor.services", **context
        )
        state.write_private(path, text, PUBLIC)
    log(f"the units run {machine.program} (--program) as the user {machine.account} (--account)")
    if environment.topology.instance:
        log(f"the metrics are served on {machine.listen} (--listen); each set needs its own port")
    monitor, backup, timer = (f"{name}-{unit}" for unit in UNITS)
    commands = (
        ("install", "-o", machine.account, "-m", "600", file, installed),
        ("install", "-m", "644", *units.values(), "/etc/systemd/system/"),
        ("systemctl", "daemon-reload"),
        ("systemctl", "enable", "--now", monitor, *([timer] if hours else [])),
        *([("systemctl", "start", backup)] if hours else []),
    )
    return [shlex.join(("sudo", *map(str, command))) for command in commands]


def _require_final(environment: Environment) -> None:
    if not (environment.folder / secrets.FILE).exists():
        raise NotApplicable(f"{environment.topology.name} has no servers yet; run `{CMD} up` first")
    if environment.phase in (Phase.ADDING, Phase.REMOVING) or environment.tls.is_changing:
        raise NotApplicable(f"a change of users or TLS is unfinished; run `{CMD} provision` first")
