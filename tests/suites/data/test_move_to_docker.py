"""A move to new Docker nodes, whose proxy serves applications as soon as the command ends."""

from contextlib import closing
from pathlib import Path

import pytest

from tests.contract.inv import Inv
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import docker
from tests.suites.support.move import NewSet, SourceServer, running, writing
from tests.suites.support.proxy_writers import Connection, forwarded

pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]

NETWORK = "redis-ha-move-source"


@pytest.fixture
def host_address():
    """Yield an address of this machine that containers can reach."""
    assert docker("network", "create", NETWORK)
    try:
        yield docker("network", "inspect", "-f", "{{(index .IPAM.Config 0).Gateway}}", NETWORK)
    finally:
        docker("network", "rm", NETWORK)


@pytest.fixture
def nodes(request):
    inv = Inv(Path(request.config.getoption("--inventory")).resolve(), "docker")
    try:
        yield NewSet(inv)
    finally:
        inv("down", "--purge")


def test_proxy_serves_the_last_write_of_the_source(tmp_path, host_address, nodes):
    with running(SourceServer(tmp_path / "source", host_address)) as source:
        with writing(source, pause_s=0.02) as writes:
            succeeded(nodes.inv("up", "--from", source.url, "--yes"))
        assert not source.takes_writes()
    assert nodes.missing(writes) == 0
    with (
        nodes.environment() as environment,
        forwarded(environment) as address,
        closing(Connection(address, environment.secrets.redis)) as connection,
    ):
        assert connection.send("RENAME", writes.confirmed[-1], "last") == "OK"
    assert succeeded(nodes.inv("status", "--json")).record["failover_ready"]
