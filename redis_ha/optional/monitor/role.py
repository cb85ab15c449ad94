"""The monitor and the backup timer, with the units of `monitor.services`."""

from dataclasses import replace

from redis_ha import roles
from redis_ha.inventory.model import Monitor
from redis_ha.roles import users
from redis_ha.roles.connection import Connection
from redis_ha.roles.file import UNITS, File, Then
from redis_ha.roles.layout import DEFAULT_LAYOUT
from redis_ha.roles.process import Process
from redis_ha.roles.role import Role, Spec, Topology

NAME, TIMER = roles.MONITOR, "backup-timer"
PREPARE = "provision/monitor/1-provision.sh"
UNIT = f"{UNITS}/redis-ha-monitor.service"
CREDENTIALS = "/etc/redis-ha-monitor/credentials.json"
PROGRAM = "/opt/redis-ha-monitor/current/bin/redis-ha"
SERVER_FOLDER = "/opt/redis-ha-monitor/server"


def takes_backups(topology: Topology) -> bool:
    """Return True unless the inventory turns the timer off."""
    return topology.table(Monitor).backup_hours != 0


def backup_unit(topology: Topology) -> str:
    """Return the name that the backup's service and timer share."""
    return f"{topology.layout.label}-backup"


def processes(spec: Spec, topology: Topology) -> tuple[Process, ...]:
    """Return the monitor of a node, and its timer."""
    del spec
    monitor = Process(
        role=NAME,
        name=NAME,
        units=(f"{topology.layout.label}-monitor.service",),
        port=topology.table(Monitor).port,
        port_key="monitor.port",
        only_machines=True,
    )
    timer = Process(NAME, TIMER, (f"{backup_unit(topology)}.timer",), only_machines=True)
    return (monitor, timer) if takes_backups(topology) else (monitor,)


def _unit(name: str, then: Then, process: str = "") -> File:
    path = f"{UNITS}/redis-ha-{name}"
    return File(f"monitor/{name}.j2", path, then=then, only_machines=True, process=process)


ROLE = Role(
    name=NAME,
    after=("redis", "sentinel", roles.PROXY),
    processes=processes,
    files=(
        _unit("monitor.service", Then.RESTART, NAME),
        replace(_unit("backup.service", Then.NOTHING), needed=takes_backups),
        replace(_unit("backup.timer", Then.RESTART, TIMER), needed=takes_backups),
        File(  # the monitor reads it before each check
            "monitor/credentials.json.j2",
            CREDENTIALS,
            mode=0o400,
            owner=DEFAULT_LAYOUT.monitor_account,
            only_machines=True,
            is_secret=True,
        ),
    ),
    prepare=(PREPARE,),
    configure="provision/monitor/2-configure.sh",
    optional="monitor",
    connections=lambda _: (
        Connection("redis", "monitor and backups"),
        Connection("sentinel", "monitor and backups"),
    ),
    has_tls_fallback=True,
    users=(users.MONITOR, users.BACKUP),
    names_connections=True,
    suits_named_set=True,
)
