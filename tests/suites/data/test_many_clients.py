"""An application leaks its connections to a Sentinel."""

import resource
import socket
from contextlib import ExitStack

import pytest

from redis_ha.cluster.changing import wait
from tests.suites.support.local_set import started

NETWORK = 189

pytestmark = pytest.mark.night


@pytest.fixture(autouse=True)
def many_open_files():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_doctor_and_monitor_warn_before_a_sentinel_is_full(tmp_path):
    with started(tmp_path / "many-clients.toml", NETWORK) as nodes, ExitStack() as stack:
        assert nodes.status()["warnings"] == []
        sentinel = wait.wait_healthy(nodes.environment).sentinels[0]
        place = nodes.environment.node(sentinel.node).address, sentinel.port
        for _ in range(int(0.92 * sentinel.max_clients)):
            stack.enter_context(socket.create_connection(place))
        check = nodes.inv("monitor", "--once")
        assert check.status == 1
        assert f"Sentinel {sentinel.name} has 9" in check.out
        assert f"in use on Sentinel {sentinel.name}" in nodes.inv("doctor", "--json").out
