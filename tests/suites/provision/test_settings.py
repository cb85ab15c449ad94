"""Changed settings of running servers are reported and restored without a restart."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

import pytest
import redis

from redis_ha import inventory
from redis_ha.cluster.changing import switchover, wait
from redis_ha.cluster.reading import config_file, query
from redis_ha.cluster.reading.client import redis_client, send, sentinel_connection
from redis_ha.doctor import run as doctor
from redis_ha.doctor.rules import Finding
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision import files
from tests.suites.support.server_settings import (
    differing_nodes,
    provision_servers,
    run_ids,
    runtime_changes,
    server_files,
)

pytestmark = pytest.mark.usefixtures("quick_sentinels")

OTHER_VALUES = {
    "appendfsync": "always",
    "maxmemory-policy": "allkeys-lru",
    "save": "3600 1",
    "replica-announce-ip": "127.0.0.99",
    "announce-ip": "127.0.0.99",
    "auth-pass": "another-password",
}
"""Other values for settings that are neither numbers nor yes or no."""
UNCHANGED = {
    "bind": "clients would lose their connections",
    "port": "clients would lose their connections",
    "requirepass": "no client could log in",
    "masterauth": "a replica could not reconnect to its master",
    "replicaof": "a failover changes it",
    "dir": "the data would be in another folder",
}
"""Settings that these tests do not change, and why."""
START_ONLY = ("daemonize", "logfile", "databases")
"""Settings that Redis reads only when it starts."""
SENTINEL_UNCHANGED = {
    **dict.fromkeys(("bind", "port", "dir"), "other servers would not find this Sentinel"),
    "requirepass": "no client could log in",
    "sentinel-pass": "other Sentinels could not log in",
    "announce-port": "other Sentinels would count it twice",
}
"""The same for Sentinel."""
SENTINEL_START_ONLY = ("protected-mode", "daemonize", "logfile", "deny-scripts-reconfig")
"""Settings that Sentinel reads only when it starts."""


def redis_settings() -> Iterator[tuple[str, str]]:
    """Yield the settings in the template of Redis, with their values."""
    text = files.planned_texts(inventory.load("default"))["redis2"]["redis"]
    for key, values in config_file.parse_config(text).items():
        yield key[0], " ".join(values[-1])


def other_value(name: str, value: str) -> str:
    if name in OTHER_VALUES:
        return OTHER_VALUES[name]
    return {"yes": "no", "no": "yes"}.get(value) or str(int(value or 0) + 1)


def set_error(environment: Environment, node: Node, name: str, value: str) -> str:
    """Change a setting of a running Redis; return the error, empty if it works."""
    with redis_client(environment, node) as client:
        try:
            send(client, "CONFIG", "SET", name, value)
        except redis.ResponseError as error:
            return str(error)
    return ""


def together_and_alone(settings: Mapping[str, str]) -> Iterator[object]:
    """Yield the cases of a test: all settings at once, and at night each one alone."""
    yield pytest.param(settings, id="all")
    for name, value in settings.items():
        yield pytest.param({name: value}, id=name, marks=pytest.mark.night)


REDIS_SETTINGS = {
    name: value for name, value in redis_settings() if name not in (*UNCHANGED, *START_ONLY)
}


@pytest.mark.parametrize("settings", list(together_and_alone(REDIS_SETTINGS)))
def test_changed_settings_of_redis_are_reported_and_restored(
    environment: Environment, settings: Mapping[str, str]
) -> None:
    node = environment.node(query.read_snapshot(environment).replicas[0].name)
    assert runtime_changes(environment) == []
    for name, value in settings.items():
        assert set_error(environment, node, name, other_value(name, value)) == ""
    assert sorted(runtime_changes(environment)) == sorted(f"{node.name} {key}" for key in settings)
    assert differing_nodes(environment) == [node.name]
    assert provision_servers(environment)[0] == [f"{node.name} settings"]
    assert differing_nodes(environment) == []


@pytest.mark.parametrize("name", START_ONLY)
def test_redis_refuses_to_change_a_start_setting(environment: Environment, name: str) -> None:
    node = environment.node(query.read_snapshot(environment).replicas[0].name)
    value = other_value(name, dict(redis_settings())[name])
    assert "immutable" in set_error(environment, node, name, value)
    assert runtime_changes(environment) == []


def sentinel_settings() -> Iterator[tuple[str, str]]:
    """Yield the settings in the template of Sentinel, with their values."""
    text = files.planned_texts(inventory.load("default"))["redis2"]["sentinel"]
    for key, values in config_file.parse_config(text).items():
        if key[:2] == ("sentinel", "monitor"):
            yield "quorum", values[-1][2]
        elif key[0] == "sentinel":
            yield key[1], " ".join(values[-1])
        else:
            yield key[0], " ".join(values[-1])


def sentinel_refuses(environment: Environment, node: Node, name: str, value: str) -> bool:
    """Change a setting of a running Sentinel; say whether it refuses that."""
    port, master = node.spec.sentinels[0], environment.topology.sentinel.master_name
    with sentinel_connection(environment, node, port) as client:
        for words in (("SET", master, name, value), ("CONFIG", "SET", name, value)):
            try:
                send(client, "SENTINEL", *words)
            except redis.ResponseError:
                continue
            return False
    return True


def sentinel_run_ids(environment: Environment) -> dict[str, str]:
    """Return the run id of each Sentinel, which changes with every restart."""
    ids = {}
    for node in environment.sentinel_nodes:
        port = node.spec.sentinels[0]
        with sentinel_connection(environment, node, port) as client:
            ids[node.name] = client.info("server")["run_id"]
    return ids


SENTINEL_SETTINGS = {
    name: value
    for name, value in sentinel_settings()
    if name not in (*SENTINEL_UNCHANGED, *SENTINEL_START_ONLY)
}


@pytest.mark.parametrize("settings", list(together_and_alone(SENTINEL_SETTINGS)))
def test_changed_settings_of_sentinel_are_reported_and_restored(
    environment: Environment, settings: Mapping[str, str]
) -> None:
    node, ids = environment.sentinel_nodes[-1], sentinel_run_ids(environment)
    assert differing_nodes(environment) == []
    for name, value in settings.items():
        assert not sentinel_refuses(environment, node, name, other_value(name, value))
    files = [str(file) for file in server_files(environment) if file.differences or file.running]
    assert len(files) == 1
    assert [name for name in settings if name not in files[0]] == []
    assert f"{node.name} settings" in provision_servers(environment)[0]
    wait.wait_healthy(environment)
    assert differing_nodes(environment) == []
    assert sentinel_run_ids(environment) == ids


@pytest.mark.parametrize("name", SENTINEL_START_ONLY)
def test_sentinel_refuses_to_change_a_start_setting(environment: Environment, name: str) -> None:
    node, value = environment.sentinel_nodes[-1], other_value(name, dict(sentinel_settings())[name])
    assert sentinel_refuses(environment, node, name, value)
    assert differing_nodes(environment) == []


def test_new_settings_of_sentinel_need_no_restart(environment: Environment) -> None:
    current = environment.topology.sentinel
    new = replace(current, down_after_ms=3000, failover_timeout_ms=20000, parallel_syncs=2)
    changed = replace(environment, topology=environment.topology.with_tables(new))
    ids, nodes = sentinel_run_ids(environment), environment.sentinel_nodes
    plan = provision_servers(changed, is_check=True)
    assert sorted(plan[0]) == sorted(f"{node.name} settings" for node in nodes)
    names = "down-after-milliseconds, failover-timeout, parallel-syncs"
    for node in nodes:
        port = node.spec.sentinels[0]
        line = f"{node.name}: Sentinel {port}: would set {names} live, without a restart"
        assert line in plan[1]
    assert differing_nodes(environment) == []
    for target in (changed, environment):
        assert sorted(provision_servers(target)[0]) == sorted(
            f"{node.name} settings" for node in nodes
        )
        assert differing_nodes(target) == []
    assert sentinel_run_ids(environment) == ids


def test_new_settings_of_redis_need_no_restart(environment: Environment) -> None:
    current = environment.topology.redis
    new = replace(current, maxmemory="200mb", maxmemory_policy="volatile-lru")
    changed = environment.with_tables(new)
    ids = run_ids(environment)
    plan = provision_servers(changed, is_check=True)
    assert run_ids(environment) == ids
    assert runtime_changes(environment) == []
    nodes = [node.name for node in environment.redis_nodes]
    assert sorted(plan[0]) == sorted(f"{name} settings" for name in nodes)
    live = ["live, without a restart" in line for line in plan[1][: len(nodes)]]
    assert live == [True] * len(nodes)
    for target in (changed, environment):
        assert sorted(provision_servers(target)[0]) == sorted(f"{name} settings" for name in nodes)
        assert runtime_changes(target) == []
        assert differing_nodes(target) == []
    assert run_ids(environment) == ids


def findings(environment: Environment) -> dict[str, Finding]:
    """Return the findings of `doctor` by setting."""
    findings_ = doctor.examine_settings(environment, query.read_snapshot(environment))
    return {finding.setting: finding for finding in findings_}


def test_doctor_checks_the_settings_of_running_servers(environment: Environment) -> None:
    before = findings(environment).keys()
    assert "appendonly" not in before
    for node in environment.redis_nodes:
        assert not set_error(environment, node, "appendonly", "no")
    with_change = findings(environment)
    assert with_change["appendonly"].where == "run time"
    provision_servers(environment)
    assert findings(environment).keys() == before


def test_an_invalid_value_is_an_error_and_changes_nothing(environment: Environment) -> None:
    new = replace(environment.topology.redis, maxmemory="200mb")
    object.__setattr__(new, "maxmemory_policy", "none")  # the inventory would refuse this value
    # A derived lag would make the table again, and so check it.
    topology = replace(environment.topology.with_tables(new), default_lag_s=None)
    changed = replace(environment, topology=topology, assumed_keys=frozenset())
    message = r"redis refuses its configuration: .*maxmemory-policy none.* one of"
    with pytest.raises(RedisHaError, match=message):
        provision_servers(changed)
    assert runtime_changes(environment) == []
    assert differing_nodes(environment) == []


@pytest.fixture
def _original_settings(environment: Environment) -> Iterator[None]:
    """Apply the settings of the inventory again after a test."""
    yield
    provision_servers(environment, in_place=True)
    wait.wait_settled(environment)


@pytest.mark.usefixtures("_original_settings")
@pytest.mark.parametrize("in_place", [False, True], ids=["switchover", "in-place"])
def test_a_setting_that_needs_a_restart_is_changed_on_the_master_last(
    environment: Environment, in_place: bool
) -> None:
    current = environment.topology.redis
    master = wait.wait_settled(environment).master
    ids = run_ids(environment)
    new = replace(current, databases=current.databases + 1 + in_place)
    changed = replace(environment, topology=environment.topology.with_tables(new))
    assert any("switchover" in line for line in provision_servers(changed, is_check=True)[1])
    steps, log = provision_servers(changed, in_place=in_place)
    assert [line for line in steps if line.endswith(" redis")][-1] == f"{master} redis"
    assert {*ids.values()} & {*run_ids(environment).values()} == set()
    after = wait.wait_healthy(environment)
    assert (after.master == master) is in_place
    assert any("is restarted as a replica" in line for line in log) is not in_place


def test_a_switchover_saves_only_the_new_roles(environment: Environment) -> None:
    for node in environment.redis_nodes:
        assert not set_error(environment, node, "maxmemory", "100mb")
        assert not set_error(environment, node, "tcp-keepalive", "30")
    expected = sorted(
        f"{node.name} {name}"
        for node in environment.redis_nodes
        for name in ("tcp-keepalive", "maxmemory")
    )
    switchover.switch_over(environment)
    assert sorted(runtime_changes(environment)) == expected
    assert differing_nodes(environment) == [node.name for node in environment.redis_nodes]
    assert [file.differences for file in server_files(environment) if file.differences] == []
    provision_servers(environment)
    assert differing_nodes(environment) == []
