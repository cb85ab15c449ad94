"""For an hour of faults, the proxy loses and repeats no write, and does not grow."""

import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import product
from pathlib import Path

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from redis_ha import faults
from redis_ha.cluster.changing import wait
from redis_ha.faults import target
from redis_ha.nodes.environment import Environment
from redis_ha.wait import now_s, pause_until
from tests.servers import SERVERS
from tests.suites.conftest import SUMMARY
from tests.suites.support import proxy_clients
from tests.suites.support.applications import ACCESS, PROXY_NODE
from tests.suites.support.local_set import started
from tests.suites.support.proxy_writers import TIMEOUT_S, forwarded
from tests.suites.support.writer import Writer

HOUR_S = 3600
pytestmark = [pytest.mark.week, pytest.mark.timeout(HOUR_S + 900)]

NETWORK = 119
FAULTS = ("kill", "hang", "host", "replicas-gone", "sentinel-kill", "cold-start")
FAULT_S = 6
MAX_GROWTH = 1.1
"""For the memory, from the end of the first round."""
SPARE_FILES = 6
"""A connection to each server may be opening or closing."""


@dataclass(frozen=True)
class Footprint:
    pid: int
    kilobytes: int
    files: int


def footprint(environment: Environment) -> Footprint:
    (node,) = environment.nodes_with("proxy")
    pid = node.units.pid("proxy")
    (kilobytes,) = re.findall(r"VmRSS:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    return Footprint(pid, int(kilobytes), len([*Path(f"/proc/{pid}/fd").iterdir()]))


@contextmanager
def ordinary_writers(environment: Environment) -> Iterator[list[Writer]]:
    """Write without `WAIT` on kept and new connections; check the writes after the block."""
    login = environment.accounts.of("redis", "app")
    options = {"username": login.user, "password": login.password, "socket_timeout": TIMEOUT_S}
    with forwarded(environment) as address, ExitStack() as stack:
        connect = partial(redis.Redis, *address, retry=Retry(NoBackoff(), 0), **options)
        writers = [
            stack.enter_context(
                Writer(
                    partial(connect, protocol=protocol),
                    interval_s=0.05,
                    wait_ms=0,
                    keeps_connection=keeps_connection,
                )
            )
            for protocol, keeps_connection in product((2, 3), (True, False))
        ]
        yield writers
        with connect() as client:
            for writer in writers:
                writer.stop()
                writer.assert_nothing_lost(client)
                writer.assert_each_push_ran_once(client)


def survive(environment: Environment, fault: str, writers: list[Writer]) -> None:
    kind, master = faults.named(fault), str(wait.wait_settled(environment).master)
    victim = target.make_target(environment, kind.target, kind.affects, master)
    with faults.inject(fault, victim) as at_s:
        pause_until(at_s + FAULT_S)
    wait.wait_healthy(environment)
    for writer in writers:
        writer.wait_for_more()


def test_proxy_loses_nothing_and_does_not_grow(tmp_path, request):
    server, programs = SERVERS[-1], proxy_clients.install(tmp_path / "programs")
    server.provide()
    tables, samples = PROXY_NODE + ACCESS["tls"], []
    with (
        started(tmp_path / "proxy-hour.toml", NETWORK, tables, server.variables) as nodes,
        ordinary_writers(environment := nodes.environment) as writers,
    ):
        end_s = now_s() + HOUR_S
        while now_s() < end_s:
            with proxy_clients.running(programs, environment):
                nodes.run("switchover")
            for fault in FAULTS:
                survive(environment, fault, writers)
            samples.append(footprint(environment))

    first, writes = samples[0], sum(len(writer.confirmed) for writer in writers)
    request.config.stash.setdefault(SUMMARY, []).append(
        f"{len(samples)} rounds, {writes} writes; "
        f"kB: {[sample.kilobytes for sample in samples]}; "
        f"open files: {[sample.files for sample in samples]}"
    )
    assert {sample.pid for sample in samples} == {first.pid}
    assert max(sample.kilobytes for sample in samples) <= MAX_GROWTH * first.kilobytes
    assert min(sample.files for sample in samples[-3:]) <= first.files + SPARE_FILES
