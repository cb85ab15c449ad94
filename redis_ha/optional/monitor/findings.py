"""What `status` reports about the backups and the messages of a monitor's node."""

from collections.abc import Iterator
from dataclasses import replace

from redis_ha.concurrency import run_each
from redis_ha.errors import Diagnosis
from redis_ha.inventory.model import Monitor
from redis_ha.kinds import Kind
from redis_ha.monitor import delivery
from redis_ha.monitor.credentials import DAY_HOURS
from redis_ha.monitor.reading import backup_warnings, with_node_fix
from redis_ha.nodes import Node, read_file
from redis_ha.nodes.environment import Environment
from redis_ha.optional.monitor import role, service
from redis_ha.places import CMD
from redis_ha.verdict.of_roles import FINDINGS


@FINDINGS.offer
def diagnose(environment: Environment) -> Iterator[Diagnosis]:
    """Yield the warnings of each node that has the monitor installed."""

    def of_node(node: Node) -> list[Diagnosis]:
        if not (node.is_machine and read_file(node, role.UNIT)):
            return []
        found = (*_of_backups(environment, node), *_of_messages(environment, node))
        return [replace(warning, node=node.name) for warning in found]

    for found in run_each(environment.nodes_with(role.NAME), of_node).values():
        yield from found if isinstance(found, list) else ()


def _of_backups(environment: Environment, node: Node) -> Iterator[Diagnosis]:
    topology = environment.topology
    if role.takes_backups(topology):
        hours = topology.table(Monitor).backup_hours or DAY_HOURS
        for warning in backup_warnings(service.last_backup(environment, node), hours):
            yield with_node_fix(warning, node.name, role.backup_unit(topology))


def _of_messages(environment: Environment, node: Node) -> Iterator[Diagnosis]:
    settings, attempts = environment.topology.table(Monitor), service.attempts(environment, node)
    for key, command, what in (
        (delivery.NOTIFY, settings.notify, "alerts"),
        (delivery.HEARTBEAT, settings.heartbeat, "heartbeats"),
    ):
        if command and key in attempts and (error := attempts[key].error):
            yield Diagnosis(
                f"{what} do not arrive: `{key}` {error}",
                fix=f"repair the receiver, or correct the command and run `{CMD} up`",
                kind=Kind.NOT_DELIVERED,
            )
