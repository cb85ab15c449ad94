"""`redis.directives` and `sentinel.directives` of the inventory are applied and removed."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.errors import RedisHaError
from redis_ha.nodes.environment import Environment
from redis_ha.provision import files
from tests import periods
from tests.suites.support.server_settings import (
    differing_nodes,
    provision_servers,
    run_ids,
    runtime_changes,
    server_files,
)

LIVE: dict[str, bool | int | str] = {
    "maxclients": 500,
    "tcp-keepalive": 30,
    "activerehashing": False,
    "client-output-buffer-limit": "pubsub 16mb 4mb 30 replica 128mb 32mb 60",
    "notify-keyspace-events": "Ex",
    "latency-tracking-info-percentiles": "50 99",
}
RESTARTS: dict[str, bool | int | str] = {"tcp-backlog": 128}
"""A directive that needs a restart."""


@pytest.fixture(autouse=True)
def short_periods(environment: Environment) -> Iterator[None]:
    with periods.quick(environment):
        yield


def with_directives(
    environment: Environment, directives: dict[str, bool | int | str]
) -> Environment:
    redis = replace(environment.topology.redis, directives=directives)
    return replace(environment, topology=environment.topology.with_tables(redis))


def running_values(environment: Environment, name: str) -> set[str]:
    """Return the values of a setting in all running Redis servers."""
    values = set()
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            values.add(str(send(client, "CONFIG", "GET", name)[1]))
    return values


@pytest.mark.timeout(300)
def test_directives_are_set_without_a_restart_restored_after_a_change_and_removed(
    environment: Environment,
) -> None:
    defaults = {name: running_values(environment, name) for name in LIVE}
    changed, ids = with_directives(environment, LIVE), run_ids(environment)
    steps, _ = provision_servers(changed)
    assert {step.split()[1] for step in steps} <= {"settings", "redis.conf"}
    assert run_ids(environment) == ids
    assert (differing_nodes(changed), provision_servers(changed)[0]) == ([], [])
    node = environment.node(query.read_snapshot(environment).replicas[0].name)
    for name, value in {
        "maxclients": "501",
        "client-output-buffer-limit": "pubsub 0 0 0",
        "notify-keyspace-events": "KEA",
    }.items():
        with redis_client(environment, node) as client:
            send(client, "CONFIG", "SET", name, value)
        assert runtime_changes(changed) == [f"{node.name} {name}"]
        assert provision_servers(changed)[0] == [f"{node.name} settings"]
    assert run_ids(environment) == ids
    assert provision_servers(environment, in_place=True)[0] != []
    wait.wait_settled(environment)
    provision_servers(environment)  # a slow restart in place may have ended in a failover
    wait.wait_settled(environment)
    assert {name: running_values(environment, name) for name in LIVE} == defaults
    assert differing_nodes(environment) == []
    assert [file.unmanaged for file in server_files(environment) if file.unmanaged] == []


UNKNOWN = r"redis refuses .*('no-such-directive 1' Bad |Module Configuration detected)"
"""The second is from Redis 8: the directive may belong to a module."""
REFUSED = {
    "wrong value": ("redis", {"maxclients": "many"}, r"redis refuses .*'maxclients many' "),
    "unknown name": ("redis", {"no-such-directive": 1}, UNKNOWN),
    "socket in a missing folder": (
        "redis",
        {"unixsocket": "/nonexistent/redis.sock"},
        r"redis refuses .*No such file or directory",
    ),
    "cluster mode": ("redis", {"cluster-enabled": True}, r"redis refuses .*cluster mode"),
    "wrong value of Sentinel": (
        "sentinel",
        {"loglevel": "loud"},
        r"sentinel refuses .*'loglevel loud' ",
    ),
}


@pytest.mark.parametrize(("table", "directives", "message"), REFUSED.values(), ids=REFUSED)
@pytest.mark.parametrize("is_check", [True, False], ids=["check", "provision"])
def test_an_invalid_directive_is_an_error_and_changes_nothing(
    environment: Environment, table: str, directives: dict[str, Any], message: str, is_check: bool
) -> None:
    configs = {node.name: files.read_configs(node) for node in environment.redis_nodes}
    settings = replace(getattr(environment.topology, table), directives=directives)
    changed = replace(environment, topology=environment.topology.with_tables(settings))
    ids = run_ids(environment)
    with pytest.raises(RedisHaError, match=message):
        provision_servers(changed, is_check=is_check)
    assert {node.name: files.read_configs(node) for node in environment.redis_nodes} == configs
    assert (run_ids(environment), runtime_changes(environment)) == (ids, [])
    for node in environment.redis_nodes:
        assert "redis-ha-try." not in node.run("ls", node.path("/tmp")).stdout


@pytest.mark.timeout(300)
@pytest.mark.night
def test_a_directive_that_needs_a_restart_restarts_all_servers(environment: Environment) -> None:
    changed, ids = with_directives(environment, RESTARTS), run_ids(environment)
    provision_servers(changed)
    wait.wait_healthy(environment)
    assert {*ids.values()} & {*run_ids(environment).values()} == set()
    assert running_values(environment, "tcp-backlog") == {"128"}
    assert (differing_nodes(changed), provision_servers(changed)[0]) == ([], [])
    provision_servers(environment, in_place=True)
    wait.wait_healthy(environment)
    assert differing_nodes(environment) == []
