"""The lock and the log of changes, with the real script behind an SSH server."""

import subprocess
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.nodes import Node, audit, lease
from redis_ha.providers import Ssh
from tests.unit.nodes.doubles import node_of

EARLY, LATE = "2020-03-01T10:00:00.000000+00:00", "2020-03-01T11:00:00.000000+00:00"


@pytest.fixture
def nodes(ssh: Ssh, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[list[Node]]:
    monkeypatch.setattr(audit, "LOCK", str(tmp_path / "lock"))
    monkeypatch.setattr(audit, "LOG", str(tmp_path / "log"))
    with closing(node_of(ssh)) as node:
        yield [node]


def results(nodes: list[Node]) -> list[str]:
    return [entry.result for entry in audit.read(nodes)[0]]


def test_command_is_logged_as_text(nodes: list[Node], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.argv", ["inv", "restore", "$(id) ä\t\n"])
    with audit.locked(nodes):
        audit.log_change("redis1", "redis.conf")
        assert results(nodes) == ["not ended"]
    (entry,), errors = audit.read(nodes)
    assert (entry.command, entry.result, errors) == (r"restore $(id) ä\t\n", "ok", [])
    assert entry.changes == {"redis1": ["redis.conf"]}


def test_lock_outlasts_a_new_login(nodes: list[Node]) -> None:
    with audit.locked(nodes):
        nodes[0].close()
        assert not nodes[0].run("flock", "-n", audit.LOCK, "true", check=False).ok
    assert results(nodes) == ["ok"]


def test_errors_release_the_lock(nodes: list[Node]) -> None:
    for error in (CheckFailed, KeyboardInterrupt):
        with pytest.raises(error), audit.locked(nodes):
            raise error
    assert results(nodes) == ["failed", "interrupted"]


def test_lock_names_its_holder_until_the_connection_ends(nodes: list[Node]) -> None:
    command = ["bash", str(lease.SCRIPT), audit.LOCK, audit.LOG, EARLY, "ops@desk", "upgrade"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        assert other.stdout
        assert other.stdout.readline() == b"locked\n"
        with pytest.raises(RedisHaError, match="ops@desk runs `upgrade` since 2020-03-01 10:00:00"):
            audit.locked(nodes).__enter__()
    with audit.locked(nodes):
        assert results(nodes) == ["connection lost", "not ended"]


def test_full_disk_does_not_prevent_the_lock(nodes: list[Node]) -> None:
    Path(audit.LOG).symlink_to("/dev/full")
    with audit.locked(nodes):
        assert subprocess.run(["flock", "-n", audit.LOCK, "true"], check=False).returncode == 1


def test_command_needs_at_least_one_lock(ssh: Ssh) -> None:
    with pytest.raises(CheckFailed, match="redis1: no SSH"):
        audit.locked([node_of(replace(ssh, user="stranger"))]).__enter__()


def test_logs_are_merged_in_order_without_damaged_lines() -> None:
    logs = {
        "a": f"{LATE}\tresult\tok\n2020-0{LATE}\tchanged\tx\n\0\0",
        "b": f"{EARLY}\tresult\tfailed\n{LATE}\tresult\tconnection lost\n",
    }
    found = [(entry.result, *entry.changes) for entry in audit.merge(logs)]
    assert found == [("failed", "b"), ("ok", "a", "b")]
