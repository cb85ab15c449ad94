"""Tasks of the redis-commander console."""

from __future__ import annotations

from typing import TYPE_CHECKING

from redis_ha.cli import hooks, options, pages
from redis_ha.cli.effects import read_only
from redis_ha.cli.options import Option
from redis_ha.cli.output import note, say
from redis_ha.cli.task import TaskGroup, environment_task, task
from redis_ha.errors import RedisHaError

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment

NEXT = hooks.NEXT.offer((("commander.open", "open the console in a browser"),))
"""What `up` suggests if there is a console."""


@task(
    TaskGroup.CONSOLE,
    help={"audit": "check for known vulnerabilities; a new package is always checked"},
)
def package(audit: bool = False) -> None:
    """Build the console's package, for nodes without npm."""
    from redis_ha.optional.commander import provision as commander_provision

    built = commander_provision.ensure_package(note)
    state = "built" if built.is_new else "already built"
    say(f"redis-commander {built.version}, {built.size / 1e6:.1f} MB, {state}: {built.path}")
    if not (built.is_new or audit):
        return
    try:
        advisories = commander_provision.audit_package()
    except RedisHaError as error:
        if audit:
            raise
        note(str(error))
        return
    for advisory in advisories:
        say(f"{advisory.severity}: {advisory.name}: {advisory.title}", style="yellow")
    say(f"npm audit: {len(advisories) or 'no'} known vulnerabilities")


@environment_task(
    TaskGroup.CONSOLE,
    help={
        "node": Option("the node", options.nodes_with("commander"), "the first one"),
        "password": pages.PASSWORD_HELP,
    },
    words=("node",),
)
@read_only()
def open(environment: Environment, node: str = "", password: bool = False) -> None:  # noqa: A001 - the name of the task
    """Open the console in a browser.

    If this needs an SSH tunnel, the tunnel stays open until Ctrl-C.
    """
    from redis_ha.optional.commander import service as commander_service

    if password:
        pages.print_password(environment, "commander")
        return
    target = pages.first_node(environment, "commander", "console", node, ("commander",))
    with commander_service.tunnel(environment, target) as url:
        user = commander_service.settings(environment).user
        pages.show_page(url, f"user {user}; --password prints the password", target)


TASKS = hooks.TASKS.offer({"open": open, "package": package})
