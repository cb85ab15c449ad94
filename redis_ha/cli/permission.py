"""Permission for commands that disturb clients or delete data on existing machines."""

from __future__ import annotations

from typing import TYPE_CHECKING

from redis_ha.cli import output
from redis_ha.cli.options import Option
from redis_ha.errors import RedisHaError

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment
    from redis_ha.provision.plan import Confirm

CONFIRM = Option(
    "on production servers: the name of the environment, to confirm that it is the right one",
    default="none",
    value="NAME",
)
CONFIRM_TLS = Option(
    "the name of the environment, to turn TLS on or off although other clients are connected",
    default="none",
    value="NAME",
)


def is_production(environment: Environment) -> bool:
    """Return True if the nodes are existing machines."""
    from redis_ha.providers import ExistingMachines

    return isinstance(environment.provider, ExistingMachines)


def require_permission(environment: Environment, command: str, confirm: str) -> None:
    """Refuse a command on existing machines, unless the inventory allows it and it is confirmed.

    Args:
        command: its name in `hosts.allow`.
        confirm: the name of the environment as the user typed it.

    Raises:
        RedisHaError: it is not allowed or not confirmed; nothing was changed.
    """
    if problem := missing_permission(environment, command):
        raise RedisHaError(problem)
    name = environment.topology.name
    if is_production(environment) and confirm != name:
        raise RedisHaError(f"`{command}` on `{name}` needs a confirmation: add `--confirm {name}`")


def missing_permission(environment: Environment, command: str) -> str:
    """Return how to allow a command on existing machines; empty if nothing is missing."""
    from redis_ha.inventory.hosts import Hosts

    topology = environment.topology
    if not is_production(environment) or command in topology.table(Hosts).allow:
        return ""
    return (
        f"`{command}` disturbs clients or deletes data, and is not allowed on the machines of "
        f"`{topology.name}`; if it should be, add it to `allow` in the table [hosts] of "
        f"{topology.path}"
    )


def restore_confirmation(environment: Environment, confirm: str, *, yes: bool) -> Confirm:
    """Return the function that confirms a `restore`. On existing machines it never asks.

    Raises:
        RedisHaError: as for `require_permission`. `--yes` stands for the name.
    """
    name = environment.topology.name if yes else ""
    require_permission(environment, "restore", confirm or name)
    return output.confirm(yes=yes or is_production(environment))
