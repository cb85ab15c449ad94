"""Notes for production servers that nothing watches or backs up."""

from collections.abc import Iterator

from redis_ha.backup import result
from redis_ha.errors import RedisHaError
from redis_ha.finding import Finding, Severity
from redis_ha.inventory.model import Backup, Monitor
from redis_ha.monitor import credentials
from redis_ha.nodes.environment import Environment
from redis_ha.places import WORKSPACE
from redis_ha.providers import ExistingMachines
from redis_ha.roles import MONITOR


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
