"""Queue numbered jobs, or work on them: `jobs.py FRAMEWORK [COUNT]`.

A job waits until the file `open` exists, and then adds its number to the file `done`.
"""

import os
import sys
import time
from pathlib import Path

import dramatiq
import redis
import rq
from dramatiq.brokers.redis import RedisBroker

URL = os.environ["REDIS_URL"]


def run(number):
    while not Path("open").exists():
        Path("fetched").touch()
        time.sleep(0.05)
    with Path("done").open("a") as file:
        file.write(f"{number}\n")


def with_dramatiq(count):
    broker = RedisBroker(url=URL)
    actor = dramatiq.actor(run, broker=broker)
    for number in range(count):
        actor.send(number)
    if not count:
        dramatiq.Worker(broker, worker_threads=4).start()
        time.sleep(3600)


def with_rq(count):
    queue = rq.Queue(connection=redis.from_url(URL))
    queue.enqueue_many([queue.prepare_data("jobs.run", [n], result_ttl=0) for n in range(count)])
    if not count:
        rq.SimpleWorker([queue], connection=queue.connection).work(logging_level="WARNING")


if __name__ == "__main__":
    {"Dramatiq": with_dramatiq, "RQ": with_rq}[sys.argv[1]](int((*sys.argv, 0)[2]))
