"""The guard's own client sends the same commands to the model and to real servers."""

from contextlib import ExitStack
from functools import partial

import pytest

from redis_ha.guard import compare
from redis_ha.guard.connection import Connection, pairs
from redis_ha.guard.election import Announcer
from redis_ha.guard.mark import Mark
from redis_ha.guard.server import DEMOTE, PROMOTE, write_mark_when_full
from redis_ha.guard.survey import Survey
from redis_ha.guard.system import System
from tests import bare_server
from tests.bare_server import free_port
from tests.unit.guard.simulation.node import Program
from tests.unit.guard.simulation.world import Setup, World

ADDRESSES = ("127.0.0.1", "127.0.0.2")
REDIS = (
    *("--requirepass", "secret", "--masterauth", "secret", "--masteruser", "held"),
    *("--replicaof", "127.0.0.1", "0", "--min-replicas-to-write", "1", "--appendonly", "yes"),
    *("--repl-diskless-sync-delay", "0"),
)
SENTINEL = """\
requirepass secret
sentinel monitor set 127.0.0.1 {port} 2
sentinel down-after-milliseconds set 2000
sentinel known-replica set 127.0.0.2 {port}
sentinel known-sentinel set 127.0.0.2 {port} {run_id}
"""
MARK = Mark("set", 1, 1, 1, "master")
TIMEOUT_S = 60


def until(system, read, accept):
    deadline_s = system.monotonic() + TIMEOUT_S
    while system.monotonic() < deadline_s:
        try:
            if accept(value := read()):
                return value
        except OSError as error:  # the server has not started yet
            value = error
        system.sleep(0.02)
    raise AssertionError(f"timed out; last seen: {value}")


def replication(config, system, fill_up):
    """Yield what a guard sees during a full copy, a promotion and a partial copy."""
    survey = Survey(config._replace(address=""), system)
    first, second = (partial(survey.read_server, address) for address in config.servers)
    one, two = map(survey.connection, config.servers)

    def described(read, accept=lambda server: True):
        server = until(system, read, lambda server: not server.is_loading and accept(server))
        links = server.is_linked, server.replicas, bool(server.follows), len(server.offsets)
        return server.is_master, server.has_replicated, server.stored_mark, *links

    def refusal(connection):
        return str(connection.pipeline(MARK.command)[0]).split()[0]

    def join(connection, address):
        connection.batch(("CONFIG", "SET", "masteruser", ""), ("REPLICAOF", address, config.port))

    yield described(first), described(second), refusal(one)
    one.batch(PROMOTE)
    yield described(first), refusal(one)
    join(two, config.servers[0])
    until(system, first, lambda server: server.replicas)
    yield refusal(one), described(second, lambda server: server.stored_mark), described(first)
    two.batch(PROMOTE)
    one.batch(DEMOTE)
    yield described(first, lambda server: not server.replicas), described(second)
    join(one, config.servers[1])
    yield described(first, lambda server: server.is_linked), compare.covers(second(), first())
    fill_up(two)
    limit = two.call("CONFIG", "GET", "maxmemory")
    yield refusal(two)
    write_mark_when_full(two, later := MARK._replace(time_ms=2))
    yield second().stored_mark == later, two.call("CONFIG", "GET", "maxmemory") == limit


def election(config, system, _):
    """Yield the replies of a Sentinel to requests for votes and to announcements."""
    host, _, port = config.sentinels[0].rpartition(":")
    sentinel = Connection(config, system, (host, int(port)), config.sentinel)
    read_master = partial(sentinel.call, "SENTINEL", "MASTER", "set")
    until(system, read_master, bool)
    for epoch, candidate in ((0, "a"), (1, "a"), (1, "b"), (0, "b"), (2, "b")):
        request = "IS-MASTER-DOWN-BY-ADDR", config.servers[0], config.port, epoch, candidate
        yield sentinel.call("SENTINEL", *request)[1:]
    announcer = Announcer(config, [sentinel])
    for address, epoch in ((config.servers[1], 2), (config.servers[0], 2), (config.servers[0], 3)):
        is_heard, master = announcer.announce(address, epoch), pairs(read_master())
        yield is_heard, config.servers.index(master["ip"]), int(master["config-epoch"])


def of_model(script):
    world = World(Setup(size=2))
    node, results = world.nodes[0], []
    world.is_idle = True
    for each in world.nodes:
        each.start_redis()
    if script is election:
        node.start_sentinel()

    def run(program):
        results.extend(script(node.config, program, lambda _: setattr(world, "is_full", True)))

    Program(node).start(run)
    world.clock.run(10)
    world.stop()
    return results, node.config


@pytest.mark.parametrize("script", [replication, election])
def test_model_answers_as_a_real_server(script, tmp_path):
    expected, config = of_model(script)
    port, sentinel_port = free_port(), free_port()
    config = config._replace(
        port=port, servers=ADDRESSES, sentinels=(f"127.0.0.1:{sentinel_port}",), state=tmp_path
    )
    with ExitStack() as stack:
        for address in ADDRESSES if script is replication else ():
            stack.enter_context(bare_server.running(tmp_path / address, address, port, flags=REDIS))
        if script is election:
            text = SENTINEL.format(port=port, run_id="a" * 40)
            place = (tmp_path, "127.0.0.1", sentinel_port)
            stack.enter_context(bare_server.running(*place, text, role="sentinel"))
        system = System(config)
        system.connect = partial(_connect, stack, system.connect)
        results = list(
            script(config, system, lambda one: one.call("CONFIG", "SET", "maxmemory", 1))
        )
    assert results == expected


def _connect(stack, connect, *arguments):
    stream = connect(*arguments)
    stack.callback(stream.close)
    return stream
