"""A drill's client with redis-py: it finds the master with `Sentinel.master_for`.

It reads its configuration as one line of JSON from standard input, and clock requests. It prints a
row for each write, and ends when its input is closed. `--about` prints the versions.
"""

import json
import platform
import sys
import threading
import time
from typing import Any

import redis
from redis.sentinel import MasterNotFoundError, Sentinel

EXPIRY_S = 3600
OUTPUT = threading.Lock()


def send(row: object) -> None:
    """Print a row as one line of JSON."""
    with OUTPUT:
        sys.stdout.write(f"{json.dumps(row)}\n")
        sys.stdout.flush()


class Writer:
    """A client that writes at a constant rate."""

    def __init__(self, config: dict[str, Any]) -> None:
        self._config = config
        user = config.get("user") or None
        tls = {"ssl": True, "ssl_ca_data": config["trusted"]} if config.get("trusted") else {}
        create: Any = Sentinel  # redis-py does not declare its types
        sentinel = create(
            [tuple(address) for address in config["sentinels"]],
            sentinel_kwargs={"username": user, "password": config["sentinel_password"], **tls},
        )
        self._client = sentinel.master_for(
            config["master_name"],
            username=user,
            password=config["redis_password"],
            **tls,
            **config["options"],
        )

    def run(self, done: threading.Event) -> None:
        """Write until `done` is set. After a slow write the missed ones are left out."""
        number, due_s = 0, time.monotonic()
        while not done.wait(max(0.0, due_s - time.monotonic())):
            due_s = max(due_s + 1 / self._config["rate_per_s"], time.monotonic())
            self._write(f"{self._config['prefix']}:{self._config['client']}:{number}")
            number += 1

    def _write(self, key: str) -> None:
        outcome, error, invoked_s = "acknowledged", "", time.monotonic()
        try:
            self._client.set(key, key, ex=EXPIRY_S)
        except MasterNotFoundError:
            outcome, error = "failed", "no master"
        except redis.ResponseError as reply:
            code = getattr(reply, "status_code", None)  # redis-py removes it from the text
            outcome, error = "failed", f"{code} {reply}" if code else str(reply)
        except (redis.RedisError, OSError) as failure:
            outcome, error = "indeterminate", type(failure).__name__
        ended_s = time.monotonic()
        address = self._client.connection_pool.proxy.master_address
        node = str(address[0]) if address else ""
        send([self._config["client"], key, invoked_s, ended_s, outcome, node, error])


def main() -> None:
    """Reply to clock requests, and start a writer for each configuration."""
    if "--about" in sys.argv:
        runtime = f"Python {platform.python_version()}"
        send({"client": f"redis-py {redis.__version__}", "runtime": runtime})
        return
    done, threads = threading.Event(), list[threading.Thread]()
    for line in sys.stdin:
        word, _, name = line.strip().partition(" ")
        if word == "clock":
            send({"clock": name, "at_s": time.monotonic()})
        elif line.strip():
            writer = Writer(json.loads(line))
            threads.append(threading.Thread(target=writer.run, args=(done,), daemon=True))
            threads[-1].start()
    done.set()
    for thread in threads:
        thread.join(timeout=10)


if __name__ == "__main__":
    main()
