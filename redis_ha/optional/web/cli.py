"""Tasks of the web node."""

from __future__ import annotations

from typing import TYPE_CHECKING

from redis_ha.cli import hooks, options
from redis_ha.cli.effects import read_only
from redis_ha.cli.options import Option
from redis_ha.cli.pages import PASSWORD_HELP, first_node, print_password, show_page
from redis_ha.cli.task import TaskGroup, environment_task

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment


NEXT = hooks.NEXT.offer((("web.open", "open the page that shows the current master"),))
"""What `up` suggests if there is a web node."""


@environment_task(
    TaskGroup.SITE,
    help={
        "node": Option("the node", options.nodes_with("web"), "the first one"),
        "password": PASSWORD_HELP,
    },
    words=("node",),
)
@read_only()
def open(environment: Environment, node: str = "", password: bool = False) -> None:  # noqa: A001 - the name of the task
    """Open the page that shows the current master.

    If this needs an SSH tunnel, the tunnel stays open until Ctrl-C, and the page
    asks for no password.
    """
    from redis_ha.optional.web import service as web_service
    from redis_ha.optional.web.role import NAME, NGINX, PHP

    if password:
        print_password(environment, NAME)
        return
    target = first_node(environment, NAME, "site", node, (NGINX, PHP))
    if url := web_service.direct_url(environment, target):
        show_page(url, f"user {web_service.USER}; --password prints the password")
        return
    with web_service.tunnel(environment, target) as root:
        show_page(f"{root}{web_service.PAGE}", tunnel_to=target)


TASKS = hooks.TASKS.offer({"open": open})
