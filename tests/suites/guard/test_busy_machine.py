"""With TLS, the fence rides out a short outage even on a busy machine."""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import pytest
import redis

from redis_ha import proc
from redis_ha.drill.run import RANDOM
from redis_ha.wait import now_s, pause_until
from tests.comparison import sets
from tests.comparison.sets import SHIPPED, RunningSet
from tests.servers import SERVERS
from tests.soak.nodes import Nodes
from tests.suites.conftest import SUMMARY
from tests.suites.support.disturbances import PROMISED_OUTAGES_S
from tests.suites.support.partitions import Network, separate_machines

pytestmark = [pytest.mark.night, pytest.mark.timeout(3600), pytest.mark.needs("a root process")]

ROUND_S, WRITE_S = 5, 0.02
OLD_LINK_S = 15
"""Sentinel replaces a silent link only if it is this old."""
BUSY = """
[program:busy]
command = sha256sum /dev/zero
process_name = %(process_num)s
numprocs = {count}
"""


@pytest.fixture(scope="module", params=PROMISED_OUTAGES_S, ids="D={}".format)
def with_tls(request) -> Iterator[tuple[RunningSet, Network]]:
    setup, server = replace(SHIPPED, tls=True, down_after_s=request.param), SERVERS[-1]
    server.provide()
    with (
        sets.running("local", setup, is_plain=False, variables=server.variables) as running,
        separate_machines(running) as network,
    ):
        yield running, network


@contextmanager
def busy_processes(nodes: Nodes, count: int) -> Iterator[None]:
    """Run them under the nodes' supervisord, because Linux may share the CPU by session."""
    path = nodes.folder / "supervisord.conf"
    original = path.read_text()

    def load(text: str) -> None:
        path.write_text(text)
        proc.run(sys.executable, "-m", "supervisor.supervisorctl", "-c", str(path), "update")

    try:
        load(original + BUSY.format(count=count))
        yield
    finally:
        load(original)


def error_in_outage(running: RunningSet, network: Network, outage_s: float = 0) -> str:
    """Cut the master off, by default for the promised time; return a client's first error."""
    outage_s = outage_s or PROMISED_OUTAGES_S[running.environment.topology.sentinel.down_after_s]
    master = running.settle()
    pause_until(now_s() + 1 + RANDOM.random())
    with running.nodes.client(master, timeout_s=30) as client:
        network.interrupt([master], "both", outage_s)
        end_s = now_s() + ROUND_S
        try:
            while now_s() < end_s:
                client.incr("busy-machine")
                pause_until(now_s() + WRITE_S)
        except redis.RedisError as error:
            return f"{type(error).__name__}: {error}"
    return ""


@pytest.mark.parametrize(("per_core", "share"), [(0, 0), (8, 0.1)], ids=["idle", "loaded"])
def test_short_outage_rarely_causes_an_error(with_tls, per_core, share, rounds, request):
    running, network = with_tls
    count = per_core * len(os.sched_getaffinity(0))
    with busy_processes(running.nodes, count):
        errors = [error for _ in range(rounds) if (error := error_in_outage(running, network))]
        assert len(running.nodes.pids(["busy"], *map(str, range(count)))) == count
    summary = request.config.stash.setdefault(SUMMARY, [])
    summary.append(f"{request.node.name}: errors in {len(errors)} of {rounds} outages")
    assert len(errors) <= share * rounds, errors


def test_promised_outage_causes_no_error_when_sentinels_reconnect(with_tls, rounds):
    for _ in range(rounds):
        pause_until(now_s() + OLD_LINK_S)
        assert error_in_outage(*with_tls) == ""


def test_long_outage_stops_the_master(with_tls):
    assert "NOREPLICAS" in error_in_outage(*with_tls, outage_s=4)
