"""What `doctor` says about the buffers of a large set."""

import pytest

from redis_ha.doctor import sizing
from redis_ha.roles.redis import Redis
from tests.unit.builders import redis_view, snapshot

LIMITS = "client-output-buffer-limit"


def test_large_set_gets_a_backlog_and_a_write_rate():
    backlog, limit = sizing.check_inventory(Redis(maxmemory="10gb"))
    assert (backlog.now, backlog.better, limit.severity) == ("32mb", "512mb", "note")
    assert "up to 9.3 MB/s" in limit.why


@pytest.mark.parametrize(
    "settings",
    [
        Redis(maxmemory="1gb"),
        Redis(maxmemory="10gb", directives={"repl-backlog-size": "512MB", LIMITS: "slave 0 0 0"}),
    ],
)
def test_sufficient_buffers_get_no_advice(settings):
    assert sizing.check_inventory(settings) == []


@pytest.mark.parametrize("size", ["maxmemory", "used_memory"])
def test_default_limit_of_large_servers_is_reported_once_as_risky(size):
    info = {size: 10 << 30, "repl_backlog_size": 1 << 30}
    settings = {LIMITS: "normal 0 0 0 slave 268435456 67108864 60"}
    nodes = [redis_view(name, info=info, settings=settings) for name in ("redis1", "redis2")]
    (finding,) = sizing.check_running(snapshot(nodes))
    assert (finding.severity, finding.better) == ("risky", "replica 2560mb 1280mb 60")
    assert "up to 0.5 MB/s" in finding.why
