from redis_ha.cli.options import Option
from redis_ha.cli.output import say
from redis_ha.cli.task import TaskGroup, task
from redis_ha.errors import CheckFailed


@task(TaskGroup.INSPECT, help={"count": Option("how many")})
def queue(count: int = 1) -> None:
    """List the mails."""
    say(f"main {count}")
    if not count:
        raise CheckFailed("the queue is empty")


TASKS = {"queue": queue}
