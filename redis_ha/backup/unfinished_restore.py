"""The note that a restore leaves on its master until the new data count."""

from contextlib import suppress

from redis_ha.concurrency import for_each
from redis_ha.errors import CommandFailed
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.roles.layout import DEFAULT_LAYOUT

NOTE = f"{DEFAULT_LAYOUT.state}/unfinished-restore"
WARNING = (
    "warning: a restore was interrupted before its data took effect, so the set has kept its "
    "earlier data; repeat the restore if you still need it"
)


def begin(environment: Environment, master: Node) -> None:
    """Write the note, if there are replicas from which the earlier data would return."""
    if len(environment.redis_nodes) > 1:
        with suppress(CommandFailed):  # a full disk must not prevent the restore
            master.run("install", "-D", "-m", "644", "/dev/null", master.path(NOTE), sudo=True)


def end(environment: Environment) -> bool:
    """Remove the notes, also those of earlier restores; return True if there were any."""

    def remove(node: Node) -> bool:
        path = node.path(NOTE)
        return node.read(path)[path] is not None and node.run("rm", "-f", path, sudo=True).ok

    return any(for_each(environment.redis_nodes, remove).values())
