"""The task `ports`: connections for a firewall request."""

from __future__ import annotations

from dataclasses import astuple
from typing import TYPE_CHECKING

from redis_ha.cli.effects import read_only
from redis_ha.cli.output import coloured, print_json, show, spinner, table
from redis_ha.cli.task import TaskGroup, environment_task
from redis_ha.errors import CheckFailed

if TYPE_CHECKING:
    from collections.abc import Sequence

    from rich.table import Table

    from redis_ha.nodes.environment import Environment
    from redis_ha.ports import Route


@environment_task(
    TaskGroup.INSPECT,
    help={
        "test": "try each connection from its source, also before services are installed",
        "json": "print the connections as JSON",
    },
)
@read_only(unless=("test",))
def ports(environment: Environment, test: bool = False, json: bool = False) -> None:
    """List all network connections, for a firewall request.

    With --test the result is `open`, `refused`, or `filtered` (no answer).
    Connections from clients and jump hosts cannot be tested, and show `-`.
    Exit status 1 if a connection is not open.
    """
    from redis_ha import ports as ports_module

    routes = ports_module.routes(environment)
    if test:
        environment.require_up()
        with (
            environment.changing(),
            spinner("trying the connections"),
            ports_module.listening(environment, routes),
        ):
            routes = ports_module.try_routes(environment, routes)
    if json:
        print_json([route.as_json() for route in routes])
    else:
        show(routes_table(routes))
    if closed := [route for route in routes if route.result not in (None, "open")]:
        names = ", ".join(f"{route.source} to {route.target}:{route.port}" for route in closed)
        raise CheckFailed(f"{len(closed)} of {len(routes)} connections are not open: {names}")


def routes_table(routes: Sequence[Route]) -> Table:
    """Return a row for each connection, with its result if one was tried."""
    columns = ("source", "=address", "target", "=address", ">port", "reason", "=result")
    rows = ((*row, coloured(result or "-")) for *row, result in map(astuple, routes))
    if any(route.result for route in routes):
        return table("", columns, rows)
    return table("", columns[:-1], (row[:-1] for row in rows))
