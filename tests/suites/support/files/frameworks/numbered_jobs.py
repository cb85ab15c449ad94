"""Queue numbered jobs with the settings of the manual: `numbered_jobs.py FRAMEWORK`.

In the folder `RECORDS`, the files `queued` and `runs` get a job's number when it is accepted and
each time it runs. The file `stop` ends the program.
"""

import itertools
import sys
import time
from os import environ
from pathlib import Path

import rq
from celery_tasks import app
from rq_settings import connection

RECORDS = Path(environ["RECORDS"])


def record(name, number):
    with (RECORDS / name).open("a") as file:
        file.write(f"{number}\n")


def run(number):
    time.sleep(0.05)
    record("runs", number)


task = app.task(name="run")(run)
queue = rq.Queue(environ["QUEUE"], connection=connection)
ENQUEUE = {
    "Celery": task.delay,
    # RQ's worker would import this program again for each job.
    "RQ": lambda number: queue.enqueue("os.system", f"sleep 0.05; echo {number} >> $RECORDS/runs"),
}

if __name__ == "__main__":
    for number in itertools.count():
        if (RECORDS / "stop").exists():
            break
        ENQUEUE[sys.argv[1]](number)
        record("queued", number)
        if number % 5 == 0:  # in batches, so that a worker prefetches some
            time.sleep(0.5)
        while len(queue) > 10:  # RQ's worker forks for each job, and would fall behind
            time.sleep(0.1)
