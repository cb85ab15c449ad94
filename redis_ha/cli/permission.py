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
    from redis_ha.inventory.hosts import Hosts

    if not is_production(environment):
        return
    name = environment.topology.name
    if command not in environment.topology.table(Hosts).allow:
        raise RedisHaError(
            f"`{command}` disturbs clients or deletes data, and is not allowed on the machines of "
            f"`{name}`; if it should be, add it to `allow` in the table [hosts] of "
            f"{environment.topology.path}"
        )
    if confirm != name:
        raise RedisHaError(f"`{command}` on `{name}` needs a confirmation: add `--confirm {name}`")


def restore_confirmation(environment: Environment, confirm: str, *, yes: bool) -> Confirm:
    """Return the function that confirms a `restore`. On existing machines it never asks.

    Raises:
        RedisHaError: as for `require_permission`. `--yes` alone is a released form, and only warns.
    """
    if not is_production(environment):
        return output.confirm(yes=yes)
    if yes and not confirm:
        output.note(
            "warning: `--yes` replaces the data of production servers without permission; add "
            f"`restore` to `hosts.allow`, and use `--confirm {environment.topology.name}`"
        )
    else:
        require_permission(environment, "restore", confirm)
    return output.confirm(yes=True)
