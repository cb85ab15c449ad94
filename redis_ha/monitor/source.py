"""Look up a set before each reading, because its passwords and servers change over time."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path

from redis_ha.cluster.judging import existing
from redis_ha.cluster.judging.existing import Endpoint, ExistingSet
from redis_ha.errors import Unreachable
from redis_ha.inventory.model import Backup, Monitor
from redis_ha.monitor.credentials import DAY_HOURS, Credentials, addresses_of
from redis_ha.monitor.proxies import Proxies
from redis_ha.monitor.store import Store, file_name
from redis_ha.nodes.environment import Environment
from redis_ha.roles.users import MONITOR

Find = Callable[[], Environment]


@dataclass(frozen=True)
class Source:
    """A set that the monitor watches.

    Args:
        find: returns the set for the next reading.
        folder: for the monitor's own files. Servers without an inventory have none.
        node: the node that the monitor runs on, if it has the role.
    """

    name: str
    find: Find
    folder: Path | None = None
    node: str = ""

    @property
    def sender(self) -> str:
        """Return the name in messages, which tells the monitors of a set apart."""
        return f"{self.name} via {self.node}" if self.node else self.name

    def store(self, subject: str) -> Store:
        return Store(self.folder / file_name(self.name, subject) if self.folder else None)

    @cached_property
    def proxies(self) -> Proxies:
        return Proxies(self.store("proxies"))


def of_inventory(environment: Environment) -> Find:
    """Follow the passwords and CAs in the state folder of an environment."""
    addresses = addresses_of(environment)

    def find() -> Environment:
        environment.reload_secrets()
        return Credentials.of(environment, addresses).open(MONITOR)

    return find


def of_sentinels(first: ExistingSet, given: list[Endpoint]) -> Find:
    """Follow existing servers. If the given Sentinels are down, ask the last ones discovered."""
    last = first

    def find() -> Environment:
        nonlocal last
        try:
            last = existing.discover(given, first.topology.name, first.login)
        except Unreachable:
            nodes = last.sentinel_nodes
            known = [Endpoint(node.address, port) for node in nodes for port in node.spec.sentinels]
            last = existing.discover(known, first.topology.name, first.login)
        return last

    return find


def adjusted(environment: Environment, precious: tuple[int, ...], backups: str) -> Environment:
    """Return a set with the precious databases and the backup folder overridden, if given."""
    backup, monitor = environment.topology.table(Backup), environment.topology.table(Monitor)
    if backups:
        backup = replace(backup, folder=str(Path(backups).expanduser().absolute()))
        monitor = replace(monitor, backup_hours=monitor.backup_hours or DAY_HOURS)
    return environment.with_tables(backup, replace(monitor, precious=precious or monitor.precious))
