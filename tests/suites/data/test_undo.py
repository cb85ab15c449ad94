"""A mistaken FLUSHDB is undone after a rewrite and a failover, while a client writes."""

import itertools
import os
import re
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis

from redis_ha.backup import history
from redis_ha.backup.merge.protocol import encode
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.guard.history import UNDO_FOLDER
from redis_ha.guard.mark import READ, Mark
from redis_ha.nodes.environment import opened
from redis_ha.wait import wait_until
from tests.contract.inv import Inv
from tests.servers import SERVERS, Server
from tests.suites.support.bare_sets import provided
from tests.suites.support.local_set import NODES, LocalSet, started, succeeded
from tests.suites.support.undo import (
    DATABASE,
    NETWORK,
    OLD,
    master,
    undo_a_flush,
    wait_for_history,
    writing,
)


def mark_of(client: redis.Redis) -> Mark:
    return Mark.parse(client.execute_command(*READ))


@contextmanager
def with_history(folder: Path, server: Server | None = None) -> Iterator[LocalSet]:
    variables = provided(server) if server else None
    tables = "[backup]\nhistory_hours = 1\n"
    with started(folder / "undo.toml", NETWORK, tables, variables) as nodes:
        yield nodes


def test_without_brings_back_the_keys_from_before_and_after_a_flush(tmp_path: Path) -> None:
    with with_history(tmp_path) as nodes:
        undo_a_flush(nodes)
        status = nodes.status()
        assert (status["history"][-1]["to"], status["changed"], status["left"]) == (None, [], [])
        early = nodes.inv("restore", "--until", "2 days ago", "--yes")
        assert early.status == 2
        assert "the history reaches from" in early.err


PENDING_EDITS = """
[redis]
databases = 32

[redis.directives]
tcp-keepalve = "60"
"""


@pytest.mark.parametrize(
    "stopped",
    [pytest.param((), marks=pytest.mark.night), ("redis3",)],
    ids=["healthy", "a replica down"],
)
def test_undo_and_restore_leave_edits_pending(tmp_path: Path, stopped: tuple[str, ...]) -> None:
    with with_history(tmp_path) as nodes:
        environment, path = nodes.environment, nodes.environment.topology.path
        wait_for_history(environment)
        with master(environment) as client:
            client.mset(OLD)
            wait_until(lambda: client.wait(2, 500) == 2, what="both replicas", timeout_s=60)
            backup = nodes.run("backup", "--to", str(tmp_path), "--json").record["path"]
            client.flushdb()
            flushed_ms = time.time() * 1000
            wait_until(lambda: mark_of(client).time_ms > flushed_ms, what="a mark", timeout_s=60)
        (flush,) = nodes.run("history", "--json").record["deletions"]
        for name in stopped:
            environment.node(name).units.kill("redis")
        path.write_text(path.read_text() + PENDING_EDITS)

        assert "revert `redis.directives.tcp-keepalve`" in nodes.inv("up").err
        for form in (("--without", flush["id"]), (backup,)):
            nodes.run("restore", *form, "--yes")
            node = environment.node(str(query.read_snapshot(environment).master))
            with redis_client(environment, node, database=DATABASE) as client:
                assert {*OLD} <= {*client.keys()}
                assert client.config_get("databases") == {"databases": "16"}
                client.flushdb()
        assert nodes.status()["healthy"]


@pytest.mark.week
@pytest.mark.parametrize("server", SERVERS, ids=lambda server: server.name)
def test_every_server_goes_back_to_a_time_as_well(tmp_path: Path, server: Server) -> None:
    with with_history(tmp_path, server) as nodes:
        undo_a_flush(nodes)
        environment = nodes.environment
        wait_for_history(environment)
        with writing(environment) as writer:
            writer.wait_for_more()
            earlier = {*writer.confirmed}
            for _ in range(5):  # a mark follows them
                writer.wait_for_more()
            moment_s = time.time()
            moment = history.iso(moment_s)
            with master(environment) as client:
                # A guard reads its clock before it writes a mark, and may be slow in between.
                wait_until(
                    lambda: mark_of(client).time_ms > moment_s * 1000, what="a mark", timeout_s=60
                )
                client.delete(*OLD)
                client.set("later", "value")
                client.rpush("old:1", "a list")
        deletion = nodes.run("history", "--json").record["deletions"][-1]
        assert (deletion["command"], deletion["keys"]) == ("DEL", len(OLD))
        checked = nodes.run("restore", "--without", deletion["id"], "--check")
        assert re.search(r"in conflict.* 1 +old:1", checked.out)
        nodes.run("restore", "--until", moment, "--yes")
        with master(environment) as client:
            assert {*OLD, *earlier} <= {*client.keys()}
            assert not client.exists("later")


def test_new_set_starts_with_a_backup_and_undoes_a_flush_without_a_history(tmp_path: Path) -> None:
    """The history is off here, so the undo has only the present files."""
    path = tmp_path / "appendonly.aof"
    path.write_bytes(encode([("SELECT", DATABASE), ("MSET", *itertools.chain(*OLD.items()))]))
    network = f"127.{NETWORK}.{os.getpid() % 250}.0/24"
    inventory = tmp_path / "undo.toml"
    inventory.write_text(f'{NODES.read_text()}\n[local]\nnetwork = "{network}"\n')
    inv = Inv(inventory)
    try:
        assert "up --from" in inv("restore", str(path), "--yes").error
        succeeded(inv("up", "--from", str(path)))
        with opened(str(inventory), inv.provider) as environment, master(environment) as client:
            assert client.dbsize() == len(OLD)
            client.flushdb()
            assert "is for new nodes" in inv("up", "--from", str(path)).error
            (flush,) = succeeded(inv("history", "--json")).record["deletions"]
            assert "history is off" in inv("restore", "--without", flush["id"], "--yes").err
            assert client.dbsize() == len(OLD)
            assert not [*inv.folder.rglob(UNDO_FOLDER)]
    finally:
        inv("down", "--purge")


@pytest.mark.week
@pytest.mark.parametrize("server", SERVERS, ids=lambda server: server.name)
def test_every_server_refuses_a_time_after_a_step_of_the_clock(
    tmp_path: Path, server: Server
) -> None:
    with with_history(tmp_path, server) as nodes, master(nodes.environment) as client:
        wait_for_history(nodes.environment)

        def write_and_wait(values: dict[str, str]) -> None:
            before = mark_of(client)
            client.mset(values)
            wait_until(lambda: mark_of(client) != before, what="a mark", timeout_s=60)

        write_and_wait({"early": "value"})
        # The guard writes this mark if its clock is an hour ahead for a moment.
        ahead = mark_of(client)._replace(time_ms=int(time.time() + 3600) * 1000)
        client.execute_command(*ahead.command)
        write_and_wait(OLD)
        moment = history.iso(time.time())
        client.flushdb()
        refused = nodes.inv("restore", "--until", moment, "--yes")
        assert (refused.status, "uncertain" in refused.error) == (2, True)
        (flush,) = nodes.run("history", "--json").record["deletions"]
        assert flush["uncertain"]
        nodes.run("restore", "--without", flush["id"], "--yes")
        assert client.dbsize() == len(OLD) + 1
