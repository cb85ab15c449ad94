from redis_ha.cli import choices, opening
from redis_ha.cli.console import say, show, table
from redis_ha.cli.group import Group
from redis_ha.cli.number import whole
from redis_ha.cli.option import Option
from redis_ha.cli.task import environment_task, task
from redis_ha.errors import Unhealthy

NEXT = (("board.where", "find the board"),)


@task(Group.LOOK, help={"count": Option("how many", number=whole(0, 9))})
def notices(count: int = 1) -> None:
    """List the notices."""
    made = table("", "=board", ">notices")
    made.add_row("main", str(count))
    show(made)
    if not count:
        raise Unhealthy("the board is empty")


@environment_task(
    Group.CONSOLE, help={"node": Option("whose", choices.nodes_with("board"))}, words=("node",)
)
def where(environment, node: str = "") -> None:
    """Say where the board is."""
    say(opening.node_of(environment, "board", "board", node, ("board",)).address)


def ready(environment):
    for node in environment.nodes_with("board"):
        yield f"the board is on {node.address}"


TASKS = {"notices": notices, "where": where}
