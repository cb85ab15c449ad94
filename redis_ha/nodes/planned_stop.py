"""The note that tells a monitor's node that a command is stopping all servers on purpose."""

from pathlib import Path

from redis_ha import roles
from redis_ha.concurrency import run_each
from redis_ha.nodes import audit, lease
from redis_ha.nodes.environment import Environment

NAME = "stopping"
NOTE = f"/etc/redis-ha-monitor/{NAME}"


def announce(environment: Environment) -> None:
    """Write the note on the nodes that this command has locked. A failure is ignored."""
    locked = {address for address, held in lease.held.items() if held.is_valid}
    nodes = [node for node in environment.whole.nodes_with(roles.MONITOR) if node.address in locked]
    run_each(nodes, lambda node: node.run("touch", node.path(NOTE), sudo=True))


def is_of_last_command(folder: Path) -> bool:
    """Return True if a folder has the note, and no other command has locked this machine since."""
    try:
        return (folder / NAME).stat().st_mtime >= Path(audit.LOCK).stat().st_mtime
    except OSError:
        return False
