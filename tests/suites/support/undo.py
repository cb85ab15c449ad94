"""Write, delete and undo on a running set."""

import itertools
import re
from collections.abc import Iterator
from contextlib import contextmanager

import redis

from redis_ha.backup import history
from redis_ha.cluster.changing import data_files, wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until
from tests.suites.support.local_set import LocalSet
from tests.suites.support.writer import Writer

NETWORK, DATABASE = 202, 3
OLD = {f"old:{number}": "value" for number in range(2000)}


@contextmanager
def master(environment: Environment) -> Iterator[redis.Redis]:
    node = environment.node(str(wait.wait_healthy(environment).master))
    with redis_client(environment, node, database=DATABASE) as client:
        yield client


def writing(environment: Environment) -> Writer:
    """Write to whichever server accepts it."""
    nodes = itertools.cycle(environment.redis_nodes)
    return Writer(lambda: redis_client(environment, next(nodes), database=DATABASE))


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
    with writing(environment) as writer:
        with master(environment) as client:
            client.mset(OLD)
            writer.wait_for_more()
            client.flushdb()
            assert client.set("old:0", "new value", nx=True)
        writer.wait_for_more()
        rewrite(environment)
        nodes.fail_over()
        writer.wait_for_more()
        record = nodes.run("history", "--json").record
        (flush,) = record["deletions"]  # the drill has deleted its keys too
        assert record["uncertain"] == []
        assert (flush["command"], flush["uncertain"]) == ("FLUSHDB", False)
        processes = run_ids(environment)
        result = nodes.run("restore", "--without", flush["id"], "--yes")
        assert re.search(r"replaced or deleted.* 1 +old:0", result.out)
        assert run_ids(environment) == processes
        writer.wait_for_more()
    with master(environment) as client:
        assert {*OLD, *writer.confirmed} - {*client.keys()} == set()
        assert client.mget("old:0", "old:1") == ["new value", "value"]
    return str(flush["time"])
