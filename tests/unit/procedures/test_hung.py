"""Beside a hung server, a command does its job or names the one that repairs it."""

import pytest

from redis_ha.cluster.judging import processes
from redis_ha.cluster.reading import query
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.operations import renewal, rotation
from tests.unit.procedures import sets
from tests.unit.procedures.steps import NODES, up

WAY_OUT = "restart --rolling"


@pytest.fixture
def fake(empty):
    return sets.with_tls(empty)


@pytest.fixture(params=["redis", "sentinel"])
def hung(request, fake):
    server = fake.machine("redis2").running[request.param]
    server.stall(100_000)
    return server


def servers(fake):
    return {server for name in NODES for server in fake.machine(name).servers()}


def test_silent_server_is_told_from_a_stopped_one(fake, hung):
    fake.machine("redis3").stop("redis")
    snapshot = query.read_snapshot(fake.environment)
    silent, stopped = processes.diagnose_stops(fake.environment, snapshot)
    assert (silent.node, WAY_OUT in silent.fix, WAY_OUT in stopped.fix) == ("redis2", True, False)


def test_up_restarts_only_the_hung_server(fake, hung):
    before = servers(fake)
    up(fake)
    assert (before - servers(fake), fake.problems()) == ({hung}, [])


@pytest.mark.parametrize("command", ["provision", "upgrade"])
def test_command_without_work_warns(fake, hung, command):
    before = servers(fake)
    getattr(fake, command)()
    assert (servers(fake), WAY_OUT in fake.lines[-1]) == (before, True)


@pytest.mark.parametrize(
    ("command", "args"), [(renewal.renew, ()), (rotation.rotate, ("",)), (rotation.revoke, ("",))]
)
def test_change_of_all_servers_is_refused(fake, hung, command, args):
    before = servers(fake)
    with pytest.raises(NotApplicable, match=rf"redis2\S* is hung; .*{WAY_OUT}"):
        command(fake.environment, *args, print, fake.log)
    assert servers(fake) == before


def test_renewal_beside_a_stopped_redis_restarts_one_sentinel_at_a_time(fake):
    fake.machine("redis3").stop("redis")
    fake.machine("redis1").files["/etc/redis/sentinel.conf"] += b"sentinel sentinel-pass no\n"
    others = servers(fake) - {fake.machine("redis1").running["sentinel"]}
    with pytest.raises(RedisHaError, match="Sentinel on redis1 cannot reach the others"):
        renewal.renew(fake.environment, print, fake.log)
    assert others <= servers(fake)
