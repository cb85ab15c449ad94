"""A command reads one snapshot of the cluster, and another one only after a change."""

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from invoke.exceptions import Exit

from redis_ha import recover, roles
from redis_ha.cli import doctor, provision, status
from redis_ha.cli import environment as cli_environment
from redis_ha.cluster import client, persist, switchover, wait
from redis_ha.cluster.state import Snapshot
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.operations import benchmark, checks
from redis_ha.providers import no_log
from redis_ha.provision import apply, plan, scripts
from tests.unit import builders, queries
from tests.unit.builders import NAMES, after_failover, sentinel_view, snapshot
from tests.unit.faults import doubles
from tests.unit.queries import Queries


@pytest.fixture
def environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Environment:
    """Return an environment of doubles in which every change of master works."""

    @contextmanager
    def redis_of(_: Environment, node: Node) -> Iterator[Any]:
        yield doubles.as_namespace(name=node.name, execute_command=lambda *_: "OK")

    monkeypatch.setattr(switchover, "redis_client", redis_of)
    monkeypatch.setattr(switchover, "redis_client", redis_of)
    monkeypatch.setattr(
        switchover, "_priorities_known_to_sentinels", lambda *_: {str(switchover.PREFERRED)}
    )
    monkeypatch.setattr(recover, "redis_client", redis_of)
    monkeypatch.setattr(switchover, "_switch_once", lambda *_: switchover.Timing(0.0, 0.1))
    monkeypatch.setattr(client, "disconnect_clients", lambda *_: 0)
    monkeypatch.setattr(persist, "read_saved", lambda *_: {})
    monkeypatch.setattr(persist, "save_role", lambda *_: None)
    built = doubles.environment(doubles.Blows(), machines=False)
    object.__setattr__(built, "folder", tmp_path)
    return built


HERE, THERE = snapshot(), after_failover()


@dataclass(frozen=True)
class Command:
    """A command, the snapshots that it gets, and the allowed number of queries."""

    task: Any
    snapshots: tuple[Snapshot, ...]
    count: int
    options: dict[str, object] = field(default_factory=dict)


COMMANDS = {
    "status": Command(status.status, (HERE,), 1),
    "status --json": Command(status.status, (HERE,), 1, {"json": True}),
    "switchover": Command(cli_environment.switchover, (HERE, THERE), 1 + 1),
    "reset-master, which it is": Command(cli_environment.reset_master, (HERE,), 1),
    "reset-master": Command(cli_environment.reset_master, (THERE, HERE), 1 + 1),
    "restart": Command(cli_environment.restart, (HERE,), 1),
    "restart --rolling": Command(
        cli_environment.restart,
        (HERE, HERE, HERE, THERE),
        1 + len(HERE.nodes) + 1,  # once to begin with, after each node, after the switchover
        {"rolling": True},
    ),
    "heal": Command(cli_environment.heal, (HERE,), 1),
}


@pytest.mark.parametrize("command", COMMANDS.values(), ids=COMMANDS)
def test_command_queries_the_cluster_once_after_each_change(
    command: Command, environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    counted = Queries(monkeypatch, *command.snapshots)
    queries.run(command.task, environment, monkeypatch, **command.options)
    assert counted.count == command.count


@pytest.fixture
def folders(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Environment:
    """Return nodes that are folders, on a machine without any program."""
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("DOCKER_HOST", "unix:///nonexistent")
    built = builders.folders(tmp_path)
    builders.make_folders(built)
    return built


@pytest.mark.parametrize("task", [doctor.doctor, provision.render, provision.diff])
def test_command_that_reads_files_queries_the_cluster_once(
    task: Any, folders: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    counted = Queries(monkeypatch, HERE)
    with suppress(Exit):  # it may report a problem
        queries.run(task, folders, monkeypatch)
    assert counted.count == 1


def test_optional_roles_reuse_the_snapshot(
    folders: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A failover may happen while packages are installed, so a new snapshot follows."""
    optional, known = plan.optional_roles(folders), roles.capability

    def capability(layer: str, role: str, name: str) -> Any:
        return known(layer, role, name) if name == "variables" else None

    monkeypatch.setattr(roles, "capability", capability)
    counted = Queries(monkeypatch, HERE)
    with_packages = [role.name for role in optional if role.prepare]
    for has_changed, count in ((False, 0), (True, len(with_packages))):
        monkeypatch.setattr(scripts, "run_script", lambda *_, names=["redis"] * has_changed: names)
        missing = apply.provision_optional(folders, lambda _: None, no_log, HERE)
        assert (missing, counted.count) == ({}, count)
    assert with_packages == ["proxy", "web"]


UNSETTLED = snapshot(sentinels=[sentinel_view(name, replicas=()) for name in NAMES])


@pytest.mark.parametrize(
    ("snapshots", "count"), [((HERE,), 1), ((UNSETTLED, HERE), 2)], ids=["settled", "settles"]
)
def test_sentinel_check_waits_until_sentinels_know_all(
    snapshots: tuple[Snapshot, ...],
    count: int,
    environment: Environment,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    counted = Queries(monkeypatch, *snapshots)
    assert checks.check_sentinels(environment).ok
    assert counted.count == count


def test_sentinel_check_uses_the_last_snapshot_after_the_timeout(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(wait, "LEARNS_S", 0)
    counted = Queries(monkeypatch, UNSETTLED)
    assert not checks.check_sentinels(environment).ok
    assert counted.count == 1


def test_benchmark_queries_the_cluster_once(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    def measure(_: Node, server: str, *__: object) -> list[benchmark.BenchmarkRun]:
        return [benchmark.BenchmarkRun(server, test, 1000, 1, 1) for test in benchmark.TESTS]

    monkeypatch.setattr(benchmark, "require_tool", lambda _: None)
    monkeypatch.setattr(benchmark, "temporary_user", lambda *_: nullcontext(()))
    monkeypatch.setattr(benchmark, "_vendor_server", lambda *_: nullcontext())
    monkeypatch.setattr(benchmark, "_measure", measure)
    counted = Queries(monkeypatch, HERE)
    assert benchmark.run_benchmark(environment).master == "redis1"
    assert counted.count == 1
