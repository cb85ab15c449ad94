"""The monitor's node while it runs: the address of the metrics, and the newest backup."""

from redis_ha.backup import result, scheduled
from redis_ha.backup.result import BackupResult
from redis_ha.cluster.judging import processes
from redis_ha.cluster.judging.guards import utc
from redis_ha.errors import RedisHaError
from redis_ha.inventory.model import Monitor
from redis_ha.monitor import delivery
from redis_ha.monitor.store import file_name
from redis_ha.nodes import LOOPBACK, Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.monitor.role import takes_backups


def address(environment: Environment, node: Node) -> tuple[str, int]:
    """Return the address and the port of the metrics."""
    settings = environment.topology.table(Monitor)
    return node.address if settings.listen == "node" else LOOPBACK, settings.port


def last_backup(environment: Environment, node: Node) -> BackupResult:
    """Return what the node's last backup has recorded."""
    path = str(result.path(scheduled.folder(environment.topology), environment.topology.name))
    return result.parse(node.read(path)[path] or "")


def attempts(environment: Environment, node: Node) -> dict[str, delivery.Attempt]:
    """Return how the node's last message and heartbeat have fared."""
    name = environment.topology.name
    path = str(scheduled.service_home(name) / file_name(name, delivery.SUBJECT))
    return delivery.parse((node.read(path)[path] or "").splitlines())


@processes.DETAIL.offer
def detail(environment: Environment, node: Node) -> str:
    """Describe the newest backup. Its problems do not make the set unhealthy."""
    if not takes_backups(environment.topology):
        return "takes no backups"
    try:
        return describe(last_backup(environment, node))
    except RedisHaError:
        return "newest backup unknown"


def describe(backup: BackupResult) -> str:
    """Return the time and the state of the last good backup, and what has failed since."""
    check = "unchecked" if backup.keys is None else f"{backup.keys} keys, checked"
    parts = [f"newest backup {utc(backup.good_s)}, {check}" if backup.good_s else "no backup yet"]
    if backup.error:
        parts.append("the last attempt failed")
    if backup.after_error:
        parts.append("`backup.after` failed")
    elif backup.uncopied_s:
        parts.append("not copied yet")
    return "; ".join(parts)
