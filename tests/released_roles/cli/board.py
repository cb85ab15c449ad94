from redis_ha.cli.effects import read_only
from redis_ha.cli.output import say
from redis_ha.cli.task import TaskGroup, environment_task
from redis_ha.errors import RedisHaError

NEXT = (("board.where", "find the board"),)


@environment_task(TaskGroup.CONSOLE, help={"node": "whose"}, words=("node",))
@read_only()
def where(environment, node: str = "") -> None:
    """Say where the board is."""
    boards = [one for one in environment.nodes_with("board") if node in ("", one.name)]
    if not boards:
        raise RedisHaError(f"{node} has no board")
    say(boards[0].address)


def ready(environment):
    for node in environment.nodes_with("board"):
        yield f"the board is on {node.address}"


TASKS = {"where": where}
