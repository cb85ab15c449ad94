"""Write, delete and undo on a running set."""

import itertools
import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import redis

from redis_ha.backup import history
from redis_ha.cluster.changing import data_files, wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.errors import RedisHaError
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until
from tests.suites.support.local_set import LocalSet

NETWORK, DATABASE = 202, 3
OLD = {f"old:{number}": "value" for number in range(2000)}


@contextmanager
def master(environment: Environment) -> Iterator[redis.Redis]:
    node = environment.node(str(wait.wait_healthy(environment).master))
    with redis_client(environment, node, database=DATABASE) as client:
        yield client


@contextmanager
def writing(environment: Environment) -> Iterator[list[str]]:
    """Write to whichever server accepts it; yield the keys that a replica has confirmed."""
    confirmed: list[str] = []
    ends, numbers = threading.Event(), itertools.count()

    def write() -> None:
        for node in itertools.cycle(environment.redis_nodes):
            with suppress(redis.RedisError, RedisHaError), redis_client(environment, node) as one:
                while not ends.wait(0.01):
                    key = f"new:{next(numbers)}"
                    commands = one.pipeline(transaction=False).select(DATABASE).set(key, "value")
                    if commands.wait(1, 500).execute()[-1]:
                        confirmed.append(key)
            if ends.is_set():
                return

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield confirmed
    finally:
        ends.set()
        writer.join()


def wait_for_writes(confirmed: list[str]) -> None:
    count = len(confirmed) + 20
    wait_until(lambda: len(confirmed) > count, what="confirmed writes", timeout_s=60)


def rewrite(environment: Environment) -> None:
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            data_files.write(client, node, data_files.REWRITE)


def wait_for_history(environment: Environment) -> None:
    """Wait until each guard has seen the files of its server."""
    count = len(environment.redis_nodes)
    wait_until(
        lambda: sum(chain.is_current for chain in history.read(environment)) == count,
        what="a history on each node",
        timeout_s=60,
    )


def run_ids(environment: Environment) -> list[str]:
    return [server.info["run_id"] for server in wait.wait_healthy(environment).nodes]


def undo_a_flush(nodes: LocalSet) -> str:
    """Return the time of the flush."""
    environment = nodes.environment
    wait_for_history(environment)
    with writing(environment) as confirmed:
        with master(environment) as client:
            client.mset(OLD)
            wait_for_writes(confirmed)
            client.flushdb()
            assert client.set("old:0", "new value", nx=True)
        wait_for_writes(confirmed)
        rewrite(environment)
        nodes.fail_over()
        wait_for_writes(confirmed)
        record = nodes.run("history", "--json").record
        (flush,) = record["deletions"]  # the drill has deleted its keys too
        assert record["uncertain"] == []
        assert (flush["command"], flush["uncertain"]) == ("FLUSHDB", False)
        processes = run_ids(environment)
        result = nodes.run("restore", "--without", flush["id"], "--yes")
        assert re.search(r"replaced or deleted.* 1 +old:0", result.out)
        assert run_ids(environment) == processes
        wait_for_writes(confirmed)
    with master(environment) as client:
        assert {*OLD, *confirmed} - {*client.keys()} == set()
        assert client.mget("old:0", "old:1") == ["new value", "value"]
    return str(flush["time"])
