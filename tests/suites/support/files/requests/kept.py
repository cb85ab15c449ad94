"""Keeps connections in each state that the proxy moves, and never retries: `kept.py [worker]`.

It prints the time of each round, and exits at the first error. Each round queues the next number,
which the worker must get.
"""

import os
import sys
import time
import uuid
from itertools import count

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

NAMES = ("host", "port", "username", "password")
LOGIN = {name: os.environ[f"REDIS_{name.upper()}"] for name in NAMES}
JOBS = f"jobs:redis-py:{os.environ['RUN']}"


def connect(**options):
    """Return a client without a pool, which would replace a closed connection in silence."""
    retry = Retry(NoBackoff(), 0)
    return redis.Redis(**LOGIN, **options, retry=retry, single_connection_client=True)


def expect(actual, *allowed):
    if actual not in allowed:
        raise ValueError(f"got {actual}, expected {allowed}")


def client():
    plain, queueing, watching = connect(db=3, client_name="kept"), connect(), connect()
    key, script = uuid.uuid4().hex, plain.script_load("return redis.call('INCR', KEYS[1])")
    for number in count(1):
        watching.execute_command("WATCH", key)
        queueing.execute_command("MULTI")
        queueing.execute_command("RPUSH", JOBS, number)
        expect(plain.incr(key), 2 * number - 1)
        time.sleep(int(os.environ["REQUEST_MS"]) / 1000)
        expect(plain.evalsha(script, 1, key), 2 * number)
        expect((int(plain.get(key)), plain.client_getname()), (2 * number, "kept"))
        expect(len(queueing.execute_command("EXEC")), 1)
        watching.execute_command("MULTI")
        expect(watching.execute_command("EXEC"), [], None)
        yield


def worker():
    blocked = connect()
    for number in count(1):
        expect(int(blocked.blpop([JOBS], 0)[1]), number)
        yield


start = time.monotonic()
for _ in worker() if "worker" in sys.argv else client():
    sys.stdout.write(f"{time.monotonic() - start}\n")
    sys.stdout.flush()
    start = time.monotonic()
