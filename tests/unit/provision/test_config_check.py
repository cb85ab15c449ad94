"""The test of new configuration files."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from redis_ha.errors import CommandFailed, RedisHaError
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.local import LocalNode
from redis_ha.proc import Result
from redis_ha.provision import config_check
from redis_ha.provision import files as provision_files
from redis_ha.provision.files import NodeFile
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles import registry
from tests.unit import builders

Tried = Callable[..., list[tuple[str, list[str]]]]


@pytest.fixture
def environment(tmp_path: Path) -> Environment:
    built = builders.folders(tmp_path)
    builders.make_folders(built)
    return built


def files(environment: Environment) -> dict[str, list[NodeFile]]:
    """Return the files of all nodes; only those of redis2 differ from the rendered ones."""
    read = {
        node.name: provision_files.read_files(environment, node, "redis1")
        for node in environment.redis_nodes
    }
    return {
        name: [
            replace(file, current=file.text) if name != "redis2" else file for file in node_files
        ]
        for name, node_files in read.items()
    }


def run_of(environment: Environment) -> ScriptRun:
    roles = [registry()["redis"], registry()["sentinel"]]
    return ScriptRun(environment, roles, lambda step: None, print)


def test_only_changed_files_are_tested(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    tested: list[tuple[str, list[str]]] = []

    def run(node: LocalNode, *argv: str, **how: Any) -> Result:
        texts = [Path(word).read_text() for word in argv[3:6:2]]
        assert f"requirepass {environment.secrets.redis}\n" in texts[0]
        assert "sentinel monitor mymaster 127.0.0.1 1 2\n" in texts[1]
        tested.append((node.name, [word for word in argv[2:] if word.startswith("--")]))
        return Result(argv, 0, "")

    monkeypatch.setattr(LocalNode, "run", run)
    config_check.test_configs(run_of(environment), files(environment))
    assert tested == [("redis2", ["--redis", "--sentinel", "--root"])]


def test_server_error_is_reported_without_passwords(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    output = (
        f"try.sh: redis refuses its configuration: 'masterauth {environment.secrets.redis} x' no"
    )

    def run(node: LocalNode, *argv: str, **how: Any) -> Result:
        raise CommandFailed(node.name, argv, 2, output)

    monkeypatch.setattr(LocalNode, "run", run)
    with pytest.raises(RedisHaError) as refused:
        config_check.test_configs(run_of(environment), files(environment))
    assert str(refused.value) == (
        "redis2: redis refuses its configuration: 'masterauth ******** x' no"
    )


def test_trial_sentinel_contacts_no_other_server() -> None:
    text = (
        "port 26379\nsentinel myid ab\nsentinel monitor mymaster 10.0.0.1 6379 2\n"
        "sentinel known-sentinel mymaster 10.0.0.2 26379 cd\nsentinel current-epoch 4\n"
        "sentinel notification-script mymaster /etc/redis/notification.sh\n"
        "sentinel monitor other 10.9.0.1 6379 1\nsentinel known-replica other 10.9.0.2 6379\n"
    )
    assert config_check.trial_config(text) == (
        "port 26379\nsentinel monitor mymaster 127.0.0.1 1 2\n"
        "sentinel monitor other 127.0.0.1 1 1\n"
    )


def test_trial_config_has_an_absolute_acl_path() -> None:
    text = "dir /var/lib/redis\naclfile users.acl\n"
    assert config_check.trial_config(text).splitlines()[1] == 'aclfile "/var/lib/redis/users.acl"'


def test_trial_redis_has_no_master() -> None:
    text = "port 6379\nreplicaof 10.0.0.1 6379\nslaveof 10.0.0.1 6379\n"
    assert config_check.trial_config(text) == "port 6379\n"
