"""The nodes of an inventory, their names and roles."""

from typing import Annotated, Any

from pydantic import (
    AfterValidator,
    Field,
)

from redis_ha import roles
from redis_ha.inventory.hosts import LoginText, MachineAddress
from redis_ha.values import (
    Megabytes,
    Name,
    Port,
    Unique,
    table,
)

TARGETS = ("master", "replica", "replicas", "one", "minority", "majority", "all")
"""Names for groups of nodes in the argument of a fault."""
TASKS = (
    "benchmark",
    "ci",
    "diff",
    "doctor",
    "down",
    "drill",
    "events",
    "failover",
    "heal",
    "hosts",
    "judge",
    "memory",
    "provision",
    "render",
    "report",
    "reset-master",
    "restart",
    "run",
    "schema",
    "sentinel",
    "shell",
    "status",
    "switchover",
    "test",
    "up",
    "upgrade",
    "write-and-read",
)
"""Names of tasks: after `./inv shell` such a word starts the next task, so it cannot name a node.

Tasks that are added later do not belong here, because existing inventories may have their names.
The option `--node` accepts these."""
RESERVED = (*TARGETS, *TASKS, "help", "localhost")


def as_list() -> list[str]:
    """Return the roles that an inventory can assign to nodes."""
    return [role.name for role in roles.registry().values() if role.is_listed or role.is_clustered]


def _check_role(name: str) -> str:
    if name not in (names := as_list()):
        *first, last = (f"'{name}'" for name in names)
        raise ValueError(f"Input should be {', '.join(first)} or {last}")
    return name


def _add_roles(schema: dict[str, Any]) -> None:
    """Add the names of the roles, which are unknown when this module is imported."""
    schema["enum"] = as_list()


LAST_HOST = 2**17 - 2
"""The last address of 198.18.0.0/15, from which `placeholder_address` takes addresses."""


def _check_reserved(name: str) -> str:
    if name in RESERVED:
        raise ValueError("needs a name that is not reserved for commands")
    return name


NodeName = Annotated[
    Name,
    AfterValidator(_check_reserved),
    Field(json_schema_extra={"not": {"enum": list(RESERVED)}}),
]
RoleName = Annotated[str, AfterValidator(_check_role), Field(json_schema_extra=_add_roles)]


@table
class NodeSpec:
    """One machine of the environment."""

    name: NodeName
    """Its name and host name. Words used in commands, such as `master`, are reserved."""
    host: Annotated[int, Field(ge=2, le=LAST_HOST)]
    """Its host number in the network of the provider: 11 is 10.213.7.11 in 10.213.7.0/24. A node
    with an `address` needs none."""
    roles: Annotated[tuple[RoleName, ...], Field(min_length=1), *Unique]
    """Its roles. `sentinel` is needed only for a node that has nothing else."""
    priority: Annotated[int, Field(ge=0, le=1000)] = 100
    """The node with the lowest number is the first master and is preferred in switchovers; 0 is
    never promoted."""
    sentinels: Annotated[tuple[Port, ...], *Unique] = ()
    """The ports of its Sentinels."""
    memory_mb: Megabytes | None = None
    """Its memory as a virtual machine, in MB; by default `vagrant.memory_mb`."""
    address: MachineAddress | None = None
    """The address of a production server, at which the other nodes reach it."""
    login: LoginText = ""
    """Where to log in to a production server; by default its `address`."""
