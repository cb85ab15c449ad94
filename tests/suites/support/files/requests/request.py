"""Makes requests of `REQUEST_MS`, each on a new connection, and prints their time and any error."""

import os
import sys
import time

import redis

NAMES = ("host", "port", "username", "password")
LOGIN = {name: os.environ[f"REDIS_{name.upper()}"] for name in NAMES}

while True:
    start, problem = time.monotonic(), ""
    try:
        with redis.Redis(**LOGIN) as client:
            client.get("redis-py")
            time.sleep(int(os.environ["REQUEST_MS"]) / 1000)
            client.incr("redis-py")
    except redis.RedisError as error:
        problem = repr(error)
    sys.stdout.write(f"{time.monotonic() - start} {problem}\n")
    sys.stdout.flush()
