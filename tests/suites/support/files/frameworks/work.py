"""Use a library again and again, and print `done` for each success: `work.py LIBRARY`."""

import sys
import time
import traceback
from collections.abc import Callable
from functools import cache
from itertools import count
from os import environ

PAUSE_S, JOB_S, RESULT_S = 0.2, 0.3, 1
QUEUE = environ["QUEUE"]
IsFinished = Callable[[], bool]
jobs: list[IsFinished] = []


def finish_job(add_job: Callable[[], IsFinished]) -> None:
    """Wait for the next result. A second job keeps the worker busy, and more replace lost ones."""
    end = time.monotonic() + RESULT_S
    while not (finished := next(filter(lambda is_finished: is_finished(), jobs), None)):
        if len(jobs) < 2 or time.monotonic() > end:
            jobs.append(add_job())
            end = time.monotonic() + RESULT_S
        time.sleep(0.03)
    del jobs[: jobs.index(finished) + 1]


def add_celery_task() -> IsFinished:
    from celery_tasks import work

    return work.delay(JOB_S).successful


def add_rq_job() -> IsFinished:
    from rq import Queue
    from rq_settings import connection

    job = Queue(QUEUE, connection=connection).enqueue("time.sleep", JOB_S)
    return lambda: connection.hget(job.key, "status") == b"finished"


def use_django(number: int) -> None:
    from django.contrib.sessions.backends.cache import SessionStore
    from django.core.cache import cache

    cache.set(QUEUE, number)
    session = SessionStore()
    session["number"] = cache.get(QUEUE)
    session.save()
    assert SessionStore(session.session_key)["number"] == number


@cache
def plain_client():
    from redis import Redis

    return Redis.from_url(environ["REDIS_URL"])


use = {
    "Celery": lambda _: finish_job(add_celery_task),
    "RQ": lambda _: finish_job(add_rq_job),
    "Django": use_django,
    "redis-py": lambda number: plain_client().set(QUEUE, number),
}[sys.argv[1]]
for number in count(1):
    try:
        use(number)
    except Exception as error:
        sys.stdout.writelines(traceback.format_exception_only(error))
    else:
        sys.stdout.write("done\n")
    time.sleep(PAUSE_S)
