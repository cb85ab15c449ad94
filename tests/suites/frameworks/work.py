"""Use a framework five times a second, and print the time of each success: `work.py FRAMEWORK`."""

import sys
import time
import traceback
from collections.abc import Callable
from itertools import count

PAUSE_S, RESULT_S = 0.2, 1


def wait_for(has_result: Callable[[], bool]) -> None:
    end = time.monotonic() + RESULT_S
    while not has_result():
        assert time.monotonic() < end, "no result"
        time.sleep(0.05)


def use_celery(number: int) -> None:
    from celery_tasks import double

    task = double.delay(number)
    wait_for(lambda: task.result == 2 * number)


def use_rq(number: int) -> None:
    from rq import Queue
    from rq_settings import connection

    job = Queue(connection=connection).enqueue("operator.mul", 2, number)
    wait_for(lambda: job.return_value() == 2 * number)


def use_django(number: int) -> None:
    from django.contrib.sessions.backends.cache import SessionStore
    from django.core.cache import cache

    cache.set("number", number)
    session = SessionStore()
    session["number"] = cache.get("number")
    session.save()
    assert SessionStore(session.session_key)["number"] == number


use = {"Celery": use_celery, "RQ": use_rq, "Django": use_django}[sys.argv[1]]
for number in count(1):
    try:
        use(number)
    except Exception as error:
        sys.stdout.writelines(traceback.format_exception_only(error))
    else:
        sys.stdout.write(f"done {time.time()}\n")
    time.sleep(PAUSE_S)
