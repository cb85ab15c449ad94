"""Maintenance on real servers: their guards and Sentinels follow it."""

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.guard.rules import SENTINEL_S
from redis_ha.wait import wait_until
from tests.suites.support.local_set import started


def test_no_node_in_maintenance_is_promoted(tmp_path):
    with started(tmp_path / "maintenance.toml", 204) as nodes:
        environment = nodes.environment
        first = environment.node("redis1")
        nodes.run("maintenance", "redis1", "on")
        assert nodes.inv("maintenance", "redis3", "on").status == 1
        for process in ("guard", "redis"):
            first.units.restart(process)
        wait.wait_healthy(environment)
        with redis_client(environment, first) as client:
            client.config_set("replica-priority", 1)
            wait_until(
                lambda: client.config_get("replica-priority") == {"replica-priority": "0"},
                what="the guard resets the priority",
                timeout_s=10,
            )
        assert "; in maintenance: redis1" in nodes.run("status").out
        nodes.run("maintenance", "redis1", "off")

        nodes.run("maintenance", "all", "on")
        assert "is master; automatic failover is paused" in nodes.run("status").out
        old = environment.node(query.read_snapshot(environment).master)
        old.units.hold("redis")
        old.units.kill("redis")
        limit_s = environment.topology.sentinel.down_after_s + SENTINEL_S + 1
        assert not wait.wait_at_most(environment, lambda now: bool(now.masters), limit_s).masters
        nodes.run("maintenance", "all", "off")
        new = wait.wait_for(environment, lambda now: now.master is not None).master
        assert new not in (None, old.name)
