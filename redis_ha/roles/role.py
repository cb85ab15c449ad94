"""A role as data: its processes, files, scripts and passwords."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from redis_ha.roles.connection import ConnectionFunction, no_connections
from redis_ha.roles.file import File
from redis_ha.roles.layout import Layout
from redis_ha.roles.process import Process, Processes
from redis_ha.tool import Tool

if TYPE_CHECKING:  # the task list must not wait for pydantic
    from redis_ha.values import Contradiction

Table = TypeVar("Table")


class Spec(Protocol):
    """A node of the inventory."""

    @property
    def name(self) -> str: ...
    @property
    def roles(self) -> tuple[str, ...]: ...
    @property
    def priority(self) -> int: ...
    @property
    def sentinels(self) -> tuple[int, ...]: ...


class Topology(Protocol):
    """The part of an inventory that roles use."""

    @property
    def nodes(self) -> Sequence[Spec]: ...

    @property
    def layout(self) -> Layout: ...
    def table(self, kind: type[Table]) -> Table:
        """Return the table of this class."""

    def processes(self, spec: Any) -> Processes:
        """Return the processes of a node."""


ProcessFunction = Callable[[Spec, Topology], tuple[Process, ...]]
CheckFunction = Callable[[Any], Iterator["Contradiction | str"]]
"""Yields an error for each contradiction in an inventory. It starts with the key."""


def no_processes(spec: Spec, topology: Topology) -> tuple[Process, ...]:
    """Return no process, for a role that only has files."""
    del spec, topology
    return ()


CONFIGURE = "provision/common/2-configure.sh"


@dataclass(frozen=True)
class Role:
    """What a node is for.

    Args:
        name: the name in inventories and paths.
        table: the class of its table in the inventory.
        contradictions: finds values of its table that contradict the rest of the inventory.
        after: roles that are installed first.
        stands_on: returns True if a node has the role; by default, if its `roles` list it.
        processes: returns its processes on a node.
        files: its files on a node.
        prepare: scripts that install packages and create accounts and folders, in order.
        in_image: container images are built with `prepare`, so that nodes start quickly.
        configure: the script that installs the files and starts the processes. Roles with the same
            script share one run of it.
        secrets: passwords to generate for each environment.
        tools: programs that it needs on this machine.
        is_clustered: its processes depend on each other, so nodes are changed one at a time.
        optional: its name in messages, if `up` may continue without it; empty if it is required.
        connections: returns the network connections that it needs.
        has_tls_fallback: its programs can connect both with and without TLS, so it is configured
            before the servers when TLS is turned on or off.
        is_proxy: applications on its node reach the master through the process with its name.
        users: the ACL users that it may log in as; None if it may have the password of any.
        serves_applications: it hands logins to the applications on its node.
        names_connections: its connections to Redis are recognized by their name.
        keeps_own_ca: it needs no copy of the CA in the usual place.
        suits_named_set: several sets can have it on one machine.
    """

    name: str
    table: type[Any] | None = None
    contradictions: CheckFunction | None = None
    after: tuple[str, ...] = ()
    stands_on: Callable[[Spec], bool] | None = None
    processes: ProcessFunction = no_processes
    files: tuple[File, ...] = ()
    prepare: tuple[str, ...] = ()
    in_image: bool = False
    configure: str = CONFIGURE
    secrets: tuple[str, ...] = ()
    tools: tuple[Tool, ...] = ()
    is_clustered: bool = False
    optional: str = ""
    connections: ConnectionFunction = no_connections
    has_tls_fallback: bool = False
    is_proxy: bool = False
    users: tuple[str, ...] | None = None
    serves_applications: bool = False
    names_connections: bool = False
    keeps_own_ca: bool = False
    suits_named_set: bool = False

    @property
    def is_listed(self) -> bool:
        """Return True if nodes get the role by listing it in their `roles`."""
        return self.stands_on is None

    @property
    def has_processes(self) -> bool:
        """Return True if the role has processes."""
        return self.processes is not no_processes

    def may_log_in_as(self, user: str) -> bool:
        """Return True if the role may have the password of an ACL user."""
        return self.users is None or user in self.users

    def is_on(self, spec: Spec) -> bool:
        """Return True if a node has this role."""
        return self.stands_on(spec) if self.stands_on else self.name in spec.roles
