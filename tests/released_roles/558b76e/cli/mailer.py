from redis_ha.cli.options import Option, whole
from redis_ha.cli.output import show, table
from redis_ha.cli.task import TaskGroup, task
from redis_ha.errors import CheckFailed


@task(TaskGroup.INSPECT, help={"count": Option("how many", number=whole(0, 9))})
def queue(count: int = 1) -> None:
    """List the mails."""
    show(table("", ("=queue", ">mails"), [("main", count)]))
    if not count:
        raise CheckFailed("the queue is empty")


TASKS = {"queue": queue}
