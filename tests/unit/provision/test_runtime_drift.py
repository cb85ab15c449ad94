"""Settings that were changed at run time."""

import pytest

from redis_ha.cluster.reading import config_file
from redis_ha.cluster.reading.config_file import SettingDiff
from redis_ha.provision import runtime_drift
from redis_ha.provision.runtime_drift import RuntimeDrift

REDIS = 'maxmemory 256mb\nsave ""\nreplicaof 10.0.0.1 6379\nmasterauth "a b"\n'
RUNNING = {"maxmemory": "268435456", "save": "", "replicaof": "10.0.0.2 6379", "masterauth": "a b"}
SENTINEL = (
    "sentinel monitor mymaster 10.0.0.1 6379 2\nsentinel parallel-syncs mymaster 1\n"
    "sentinel announce-ip 10.0.0.1\nsentinel deny-scripts-reconfig yes\n"
)
LIMITS = "client-output-buffer-limit"
LIMIT = f"{LIMITS} replica 1mb 0 60"
SENTINEL_RUNNING = {"quorum": "2", "parallel-syncs": "1", "announce-ip": "10.0.0.1"}


@pytest.mark.parametrize(
    ("running", "differences"),
    [
        ({}, []),
        ({"maxmemory": "3145728"}, ["maxmemory: 3145728 instead of 268435456"]),
        ({"save": "3600 1"}, ['save: 3600 1 instead of ""']),
        ({"masterauth": ""}, ['masterauth: "" instead of ********']),
        ({"maxclients": "10"}, []),
    ],
    ids=["the same", "a size", "one for nothing", "nothing for one", "none that is rendered"],
)
def test_differences_of_a_running_redis(running: dict[str, str], differences: list[str]) -> None:
    assert list(map(str, runtime_drift.redis_drift(REDIS, {**RUNNING, **running}))) == differences


@pytest.mark.parametrize(
    ("text", "running", "differences"),
    [
        ("notify-keyspace-events Ex", {"notify-keyspace-events": "xE"}, []),
        (LIMIT, {LIMITS: "normal 0 0 0 slave 1048576 0 60"}, []),
        (LIMIT, {LIMITS: "normal 0 0 0 slave 9 0 60"}, ["replica: 9 0 60 instead of 1048576 0 60"]),
    ],
    ids=["letters", "limits", "other limits"],
)
def test_equal_values_in_another_format_are_no_difference(
    text: str, running: dict[str, str], differences: list[str]
) -> None:
    texts = [
        str(difference).removeprefix(f"{LIMITS} ")
        for difference in runtime_drift.redis_drift(text, running)
    ]
    assert texts == differences


def test_buffer_limits_are_set_with_one_command() -> None:
    parsed = config_file.parse_config(f"{LIMIT}\n{LIMITS} normal 1 2 3\ntimeout 5\n")
    assert config_file.as_config_set(parsed.items()) == {
        LIMITS: "replica 1048576 0 60 normal 1 2 3",
        "timeout": "5",
    }


@pytest.mark.parametrize(
    ("running", "differences"),
    [
        ({}, []),
        ({"quorum": "3"}, ["sentinel quorum mymaster: 3 instead of 2"]),
        ({"parallel-syncs": "2"}, ["sentinel parallel-syncs mymaster: 2 instead of 1"]),
        ({"announce-ip": ""}, ['sentinel announce-ip: "" instead of 10.0.0.1']),
    ],
    ids=["the same", "the quorum", "of the master", "of its own"],
)
def test_differences_of_a_running_sentinel(running: dict[str, str], differences: list[str]) -> None:
    assert (
        list(map(str, runtime_drift.sentinel_drift(SENTINEL, {**SENTINEL_RUNNING, **running})))
        == differences
    )


def drift(process: str, key: tuple[str, ...], found: str) -> RuntimeDrift:
    return RuntimeDrift("redis1", process, SettingDiff(key, (("x",),), ((found,),)))


def test_configuration_with_runtime_settings() -> None:
    texts = {"redis1": {"redis": REDIS, "sentinel": SENTINEL}}
    changed = [
        drift("redis", ("maxmemory",), "3145728"),
        drift("redis", ("save",), ""),
        drift("sentinel", ("sentinel", "quorum", "mymaster"), "3"),
    ]
    read = runtime_drift.with_runtime_settings(texts, changed)["redis1"]
    assert read["redis"] == f"{REDIS}maxmemory 3145728\nsave ''\n"
    assert read["sentinel"] == f"{SENTINEL}sentinel monitor mymaster 10.0.0.1 6379 3\n"
    assert texts["redis1"]["redis"] == REDIS
