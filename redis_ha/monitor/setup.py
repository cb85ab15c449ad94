"""Notes on what a person still has to provide for production servers."""

import re
from collections.abc import Iterator

from redis_ha.backup import result
from redis_ha.errors import RedisHaError
from redis_ha.finding import Finding, Severity
from redis_ha.inventory.model import Backup, Monitor
from redis_ha.monitor import credentials
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD, WORKSPACE
from redis_ha.providers import ExistingMachines
from redis_ha.roles import MONITOR

EXPORT = f"keep the result of `{CMD} secrets.export` in another place"
FOLLOWS_REDIRECTS = re.compile(r"\s(-[A-Za-z]*L|--location|--config|-K)")


def open_steps(environment: Environment) -> Iterator[Finding]:
    """Yield what the monitor nodes lack: a way to reach a person, and a copy of their backups."""
    topology = environment.whole.topology
    names = [node.name for node in topology.nodes_with(MONITOR)]
    if not (names and isinstance(environment.provider, ExistingMachines)):
        return
    monitor, backup = topology.table(Monitor), topology.table(Backup)
    if not monitor.notify and monitor.listen != "node":
        step = "set `monitor.notify` to a command that sends alerts"
        yield Finding("alerts", Severity.NOTE, "no channel", step, "a failure would reach no one")
    if monitor.backup_hours != 0 and not backup.after and len(names) == 1:
        step = "set `backup.after` to a command that copies each backup elsewhere"
        why = f"they would be lost with that machine; also {EXPORT}"
        yield Finding("backups", Severity.NOTE, f"only on {names[0]}", step, why)
    for key, command in (
        ("monitor.notify", monitor.notify),
        ("monitor.heartbeat", monitor.heartbeat),
        ("backup.after", backup.after),
    ):
        if re.search(r"(?s)curl .*https?://", command) and not FOLLOWS_REDIRECTS.search(command):
            step = f"add `-L --max-redirs 0` to `curl` in `{key}`"
            yield Finding(key, Severity.RISKY, "`curl`", step, "a redirect counts as a success")


def setup_notes(environment: Environment) -> Iterator[Finding]:
    """Yield a note for each service, until a node has the role or `monitor.services` has run."""
    if not isinstance(environment.provider, ExistingMachines) or _may_have_services(environment):
        return
    topology, install = environment.topology, f"give a node the role `{MONITOR}`"
    settings = topology.table(Monitor)
    step = install if settings.notify else f"set `monitor.notify`, and {install}"
    yield Finding("monitor", Severity.NOTE, "never set up", step, "a failure would reach no one")
    last = result.read(result.path(WORKSPACE / topology.table(Backup).folder, topology.name))
    if settings.backup_hours != 0 and not last.good_s:
        step = f"{install}, or set `monitor.backup_hours = 0` for a cache"
        yield Finding("backup", Severity.NOTE, "never set up", step, "replicas copy every mistake")


def _may_have_services(environment: Environment) -> bool:
    if environment.whole.nodes_with(MONITOR):
        return True
    try:
        return bool(credentials.issued(environment))
    except RedisHaError:  # a note must not fail its command
        return True
