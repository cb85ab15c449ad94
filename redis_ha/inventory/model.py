"""The classes of a loaded inventory and the checks of its consistency."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from types import MappingProxyType
from typing import Annotated, Any, Literal, TypeVar

from pydantic import (
    Field,
)

from redis_ha import roles
from redis_ha.encryption import Recipient
from redis_ha.errors import InventoryError
from redis_ha.guard import timing
from redis_ha.inventory import networks
from redis_ha.inventory.access import Access, access_contradictions
from redis_ha.inventory.hosts import Hosts
from redis_ha.inventory.node import NodeSpec
from redis_ha.roles import adopted
from redis_ha.roles.layout import INSTANCE, Layout
from redis_ha.roles.process import Processes
from redis_ha.roles.redis import SHORTEST_LAG_S, Redis
from redis_ha.roles.sentinel import SCRIPT_NAMES, Sentinel
from redis_ha.text import did_you_mean
from redis_ha.values import (
    HOUR_MS,
    Contradiction,
    Port,
    TextPattern,
    Unique,
    duplicates,
    table,
)

ClientOption = Literal[
    "commandTimeout",
    "connectTimeout",
    "failoverDetector",
    "read_timeout",
    "sentinelCommandTimeout",
    "sentinel_kwargs",
    "socket_connect_timeout",
    "socket_timeout",
    "timeout",
]


InstanceName = Annotated[
    str,
    TextPattern(
        INSTANCE.pattern,
        "up to 12 lowercase letters and digits, a letter first; not `ha`, `web` or `commander`",
    ),
]


@table
class TopLevel:
    """The keys before the first table that describe the set itself."""

    instance: InstanceName | None = None
    """Gives the set its own units, directories and system user, so that it can share servers with
    other sets. It cannot change once the set is installed."""


@table
class Client:
    """The Redis client of the application."""

    retry_budget_ms: Annotated[int, Field(ge=0, le=HOUR_MS)] | None = None
    """How long your client retries a failed operation, in milliseconds. `doctor` compares this with
    the duration of a failover."""
    library: Literal["ioredis", "phpredis", "redis-py"] | None = None
    """Its library, if it asks the Sentinels itself. `doctor` lists the options that it needs when a
    master hangs or a machine is lost."""
    options: Annotated[tuple[ClientOption, ...], *Unique] = ()
    """The options that are set."""


@table
class Backup:
    """The files of `backup`."""

    folder: Annotated[str, Field(min_length=1, max_length=1000)] = "backups"
    """The folder for backups, relative to the checkout or the project folder. For scheduled
    backups, it is relative to `/var/lib/redis-ha-NAME`."""
    keep: Annotated[int, Field(ge=1, le=10_000)] = 7
    """The number of backups to keep for this environment. The last one before a sudden loss of keys
    is also kept."""
    recipient: Recipient | None = None
    """Encrypts the backups with the program `age` for the owner of this key."""
    after: Annotated[str, TextPattern(r"^[^\x00]*$", "a shell command")] = ""
    """A shell command that runs after each backup and gets its path as `$1`, such as
    `rclone copy "$1" remote:backups`."""
    history_hours: Annotated[int, Field(ge=0, le=8760)] = 0
    """How many hours nodes keep all writes, so that `restore` can undo a mistake. Deleted
    data stay on their disks at least that long."""


@table
class Monitor:
    """What `monitor` expects of the environment."""

    precious: Annotated[tuple[Annotated[int, Field(ge=0, le=1023)], ...], *Unique] = ()
    """The numbers of the databases whose flush raises an alert, such as those with sessions."""
    backup_hours: Annotated[int, Field(ge=0, le=24)] | None = None
    """The hours between two backups; a late one raises an alert. Without this key, the timer
    uses 24. With 0 there is no timer and no such alert, as for a cache."""
    notify: Annotated[str, TextPattern(r"^[^\x00]*$", "a shell command")] = ""
    """A shell command that delivers the alerts of the running monitor. It gets the message as `$1`
    and on its standard input, and a subject as `$2`."""
    heartbeat: Annotated[str, TextPattern(r"^[^\x00]*$", "a shell command")] = ""
    """A shell command that runs every minute while the monitor can read the set and deliver its
    messages. Let it call a service that alerts you when the calls stop."""
    port: Port = 9379
    """The port of the metrics on nodes with the role `monitor`."""
    listen: Literal["loopback", "node"] = "loopback"
    """The address of that port: the node's loopback address, or its own. It has no login."""


Kind = TypeVar("Kind")
USUAL_NODES = 3


@dataclass(frozen=True)
class Inventory:
    """A loaded inventory.

    Args:
        name: the name of the environment in messages and in the state folder.
        tables: all tables by class, with defaults for those that the file does not have.
        path: the file of the inventory.
        default_lag_s: the value that stands in for `redis.min_replicas_max_lag`; None if the file
            has that key.
        instance: the key of that name; empty for a set without one.
    """

    name: str
    nodes: tuple[NodeSpec, ...]
    tables: Mapping[type[Any], Any]
    path: Path = field(default=Path(), compare=False)
    default_lag_s: int | None = field(default=None, compare=False)
    instance: str = ""

    def table(self, kind: type[Kind]) -> Kind:
        """Return the table of this class."""
        table: Kind = self.tables[kind]
        return table

    def with_tables(self, *tables: object) -> "Inventory":
        """Return a copy of the inventory with other tables."""
        changed = {type(table): table for table in tables}
        return replace(self, tables=MappingProxyType({**self.tables, **changed}))

    @property
    def default_min_replicas(self) -> int:
        """Return the confirmations with which every majority of the Redis nodes has a write."""
        return max(Redis().min_replicas_to_write, len(self.redis_nodes) // 2)

    @property
    def default_quorum(self) -> int:
        """Return a majority of the Sentinels, if they run on more than the usual nodes."""
        count = sum(len(node.sentinels) for node in self.nodes)
        majority = count // 2 + 1 if len(self.server_nodes) > USUAL_NODES else 0
        return max(Sentinel().quorum, majority)

    def with_default_lag(self) -> "Inventory":
        """Return a copy with the `redis.min_replicas_max_lag` that suits its other keys."""
        sentinel = self.sentinel
        is_fenced = sentinel.handover and sentinel.down_after_s >= timing.SHORTEST_DOWN_AFTER_S
        fenced_s = timing.fenced_lag_s(sentinel.down_after_s)
        lag_s = fenced_s if is_fenced and adopted.is_own(self) else SHORTEST_LAG_S
        changed = self.with_tables(replace(self.redis, min_replicas_max_lag=lag_s))
        return replace(changed, default_lag_s=lag_s)

    @property
    def has_default_lag(self) -> bool:
        return self.redis.min_replicas_max_lag == self.default_lag_s

    @property
    def redis(self) -> Redis:
        return self.table(Redis)

    @property
    def sentinel(self) -> Sentinel:
        return self.table(Sentinel)

    @property
    def layout(self) -> Layout:
        """Return the names that the set has on its nodes."""
        if adopted.is_adopted(self):
            return self.table(adopted.Adopted).layout
        return replace(Layout.of(self.instance), product=self.redis.product or "")

    @property
    def redis_nodes(self) -> tuple[NodeSpec, ...]:
        return self.nodes_with("redis")

    @property
    def server_nodes(self) -> tuple[NodeSpec, ...]:
        """Return the nodes with a Redis or a Sentinel."""
        names = roles.clustered()
        return tuple(node for node in self.nodes if self.processes(node).of(*names))

    def nodes_with(self, role: str) -> tuple[NodeSpec, ...]:
        """Return the nodes that have a role."""
        definition = roles.registry()[role]
        return tuple(node for node in self.nodes if definition.is_on(node))

    @property
    def highest_host(self) -> int:
        """Return the highest host number of all nodes."""
        return max(node.host for node in self.nodes)

    @property
    def first_master(self) -> NodeSpec:
        """Return the first master: the node that Sentinel would prefer."""
        candidates = [node for node in self.redis_nodes if node.priority > 0]
        return min(candidates, key=lambda node: (node.priority, node.name))

    def processes(self, node: NodeSpec) -> Processes:
        """Return the processes of a node in the order of their start."""
        return self._processes[node.name]

    @cached_property
    def _processes(self) -> dict[str, Processes]:
        return {
            node.name: Processes(
                [process for role in roles.of(node) for process in role.processes(node, self)],
                self.layout,
            )
            for node in self.nodes
        }

    def node(self, name: str) -> NodeSpec:
        """Return the node called `name`.

        Raises:
            InventoryError: there is no such node.
        """
        for node in self.nodes:
            if node.name == name:
                return node
        names = [node.name for node in self.nodes]
        where = f"in inventory `{self.name}`{did_you_mean(name, names)}"
        raise InventoryError(f"no node `{name}` {where}; it has {', '.join(names)}")


Contradictions = Callable[[Any], Iterator[Contradiction | str]]


@dataclass(frozen=True)
class Table:
    """A table of inventories.

    Args:
        kind: its class.
        contradictions: yields contradictions between the table and the rest of an inventory.
    """

    name: str
    kind: type[Any]
    contradictions: Contradictions | None = None


def adoption_contradictions(inventory: Inventory) -> Iterator[Contradiction]:
    """Check the table of adopted servers, and the keys that need the files of redis-ha."""
    yield from adopted.contradictions(inventory)
    if adopted.is_own(inventory):
        return
    access = inventory.table(Access)
    keys = {
        "access.users": access.wants_users,
        "access.tls": access.tls,
        **{f"sentinel.{key}": getattr(inventory.sentinel, key) for key in SCRIPT_NAMES},
    }
    for key in filter(keys.get, keys):
        yield Contradiction(key, "not for adopted servers, which set this in their own files")
    for command in inventory.table(Hosts).allow:
        if command.startswith(("benchmark", "down --purge")):
            yield Contradiction("hosts.allow", f"`{command}` is not for adopted servers")


PROVIDERS = [Table(name, *definition) for name, definition in networks.PROVIDERS.items()]
CLIENT = Table("client", Client)
ACCESS = Table("access", Access, access_contradictions)
BACKUP = Table("backup", Backup)
MONITOR = Table("monitor", Monitor)
ADOPTED = Table("adopted", adopted.Adopted, adoption_contradictions)


def tables() -> dict[str, Table]:
    """Return all tables by name."""
    role_tables = [
        Table(role.name, role.table, role.contradictions)
        for role in roles.registry().values()
        if role.table
    ]
    others = (CLIENT, ACCESS, BACKUP, MONITOR, *PROVIDERS, ADOPTED)
    return {table.name: table for table in (*role_tables, *others)}


def find_contradictions(inventory: Inventory) -> Iterator[Contradiction]:
    """Yield all contradictions."""
    yield from duplicates("nodes.name", [node.name for node in inventory.nodes])
    yield from duplicates("nodes.host", [node.host for node in inventory.nodes])
    for definition in tables().values():
        if definition.contradictions:
            yield from map(_as_contradiction, definition.contradictions(inventory))
    for node in inventory.nodes:
        yield from _duplicate_ports(inventory, node)
    if inventory.instance:
        yield from _instance_contradictions(inventory)


def _instance_contradictions(inventory: Inventory) -> Iterator[Contradiction]:
    """Refuse what has only one name on a machine."""
    if adopted.is_adopted(inventory):
        yield Contradiction("instance", "not for adopted servers, which keep their own names")
    allowed = {
        *roles.CORE,
        *(role.name for role in roles.registry().values() if role.suits_named_set),
    }
    for node in inventory.nodes:
        if others := [role for role in node.roles if role not in allowed]:
            yield Contradiction(
                "instance",
                "a named set has only Redis, Sentinel, the proxy, the monitor and sites' logins: "
                f"remove {', '.join(others)} from the `roles` of {node.name}",
            )


def _as_contradiction(item: Contradiction | str) -> Contradiction:
    """Read the form `KEY: PROBLEM` of external roles."""
    if isinstance(item, Contradiction):
        return item
    key, _, problem = item.partition(": ")
    return Contradiction(key, problem)


def _duplicate_ports(inventory: Inventory, node: NodeSpec) -> Iterator[Contradiction]:
    """Yield an error for each port of a node that several processes use."""
    ports: set[int] = set()
    for process in inventory.processes(node):
        if process.port in ports:
            yield Contradiction(process.port_key, f"{node.name} uses port {process.port} already")
        elif process.port is not None:
            ports.add(process.port)
