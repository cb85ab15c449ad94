"""Settings of a running Sentinel."""

from pathlib import Path

import pytest

from redis_ha import roles
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision import files as provision_files
from redis_ha.provision import live_settings
from redis_ha.provision.files import NodeFile
from tests.unit import builders

RUNNING = {
    "quorum": "2",
    "down-after-milliseconds": "2000",
    "failover-timeout": "10000",
    "parallel-syncs": "1",
    "announce-ip": "127.0.0.12",
    "resolve-hostnames": "no",
}


@pytest.fixture
def environment(tmp_path: Path) -> Environment:
    built = builders.folders(tmp_path)
    builders.make_folders(built)
    return built


def file_of(environment: Environment, old: str = "", new: str = "") -> NodeFile:
    """Return a Sentinel's file whose content on the node differs from the rendered one."""
    node = environment.node("redis2")
    file = sentinel_file(environment, node)
    assert old in file.new_text
    text = file.new_text.replace(old, new) if old else file.new_text
    Path(node.path(file.path)).write_text(text)
    return sentinel_file(environment, node)


def sentinel_file(environment: Environment, node: Node) -> NodeFile:
    files = provision_files.read_files(environment, node, "redis1", [roles.registry()["sentinel"]])
    return files[0]


CASES = {
    "nothing": ("", "", {}, None),
    "a setting of the master": (
        "milliseconds mymaster 2000",
        "milliseconds mymaster 9",
        {},
        {"down-after-milliseconds": ("SET", "mymaster", "down-after-milliseconds", "2000")},
    ),
    "the quorum": (
        "6379 2\n",
        "6379 1\n",
        {},
        {"quorum": ("SET", "mymaster", "quorum", "2")},
    ),
    "one of its own": (
        "announce-ip 127.0.0.12",
        "announce-ip 127.0.0.9",
        {},
        {"announce-ip": ("CONFIG", "SET", "announce-ip", "127.0.0.12")},
    ),
    "what it runs with alone": (
        "",
        "",
        {"parallel-syncs": "4"},
        {"parallel-syncs": ("SET", "mymaster", "parallel-syncs", "1")},
    ),
    "a port": ("port 26379", "port 26380", {}, None),
    "another place": (
        "monitor mymaster 127.0.0.11",
        "monitor mymaster 127.0.0.13",
        {},
        None,
    ),
    "what it does not tell": ("deny-scripts-reconfig yes", "deny-scripts-reconfig no", {}, None),
    "a script of before": (
        "sentinel monitor",
        "sentinel notification-script mymaster /bin/true\nsentinel monitor",
        {},
        None,
    ),
}


@pytest.mark.parametrize(("old", "new", "running", "commands"), CASES.values(), ids=CASES)
def test_commands_for_a_running_sentinel(
    environment: Environment,
    old: str,
    new: str,
    running: dict[str, str],
    commands: dict[str, tuple[str, ...]] | None,
) -> None:
    assert (
        live_settings.sentinel_values(file_of(environment, old, new), {**RUNNING, **running})
        == commands
    )
