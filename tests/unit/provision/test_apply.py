from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from redis_ha import roles
from redis_ha.cluster import persist, query, wait
from redis_ha.cluster.state import RedisState, Snapshot
from redis_ha.errors import CommandFailed, Diagnosis
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.local import LocalNode
from redis_ha.proc import OnLine, Result
from redis_ha.providers import Log
from redis_ha.provision import apply, files, first_master
from redis_ha.provision.scripts import OnStep, Step
from tests.unit.builders import (
    NAMES,
    folders,
    make_folders,
    redis_view,
    sentinel_view,
    snapshot,
)
from tests.unit.queries import Queries

SERVERS = [roles.registry()[name] for name in ("redis", "sentinel")]


def provision(environment: Environment, on_step: OnStep, **how: Any) -> Snapshot | None:
    """Provision Redis and the Sentinels."""
    return apply.provision(environment, SERVERS, on_step, **how)


@dataclass
class Scripts:
    """Has the output of the provision scripts, and records their arguments."""

    calls: list[tuple[str, str, list[str]]] = field(default_factory=list)
    fails: str = ""
    output: tuple[str, ...] = ("some words", ":: first ok", ":: second changed")
    persisted: list[str] = field(default_factory=list)

    def run(
        self,
        node: LocalNode,
        *argv: str,
        sudo: bool = False,
        check: bool = True,
        timeout_s: float = 60,
        on_line: OnLine | None = None,
    ) -> Result:
        if argv[0] in ("find", "tail", "rm", "install"):  # data, a log, old files, the identity
            return Result(argv, 0, "")
        shell, script, *flags = argv
        name = Path(script).name
        assert (shell, sudo) == ("bash", True)
        assert Path(script).is_file()
        self.calls.append((node.name, name, flags))
        for line in self.output:
            if on_line:
                on_line(line)
        if self.fails == f"{node.name} {name}":
            raise CommandFailed(node.name, argv, 2, "no space left")
        return Result(argv, 0, "")


@pytest.fixture
def environment(tmp_path: Path) -> Environment:
    built = folders(tmp_path)
    make_folders(built)
    return built


@pytest.fixture
def scripts(monkeypatch: pytest.MonkeyPatch) -> Scripts:
    fake = Scripts()

    def run(node: LocalNode, *argv: str, **how: Any) -> Result:
        return fake.run(node, *argv, **how)

    def keep(_: Environment, node: Node, __: Log) -> list[str]:
        assert node.name not in configured(fake)
        fake.persisted.append(node.name)
        return ["user app"] if node.name == "redis1" else []

    monkeypatch.setattr(LocalNode, "run", run)
    monkeypatch.setattr(persist, "persist", keep)
    monkeypatch.setattr(first_master, "DECIDE_S", 0)  # no server starts
    return fake


DOWN = snapshot(
    [redis_view(name, "down", link=None, follows=None) for name in NAMES],
    [sentinel_view(name, master=None, error=Diagnosis("down")) for name in NAMES],
)


def set_snapshots(monkeypatch: pytest.MonkeyPatch, *snapshots: Snapshot) -> None:
    """Let queries return these snapshots in order, and then repeat the last one."""
    remaining = list(snapshots)
    monkeypatch.setattr(
        query,
        "read_snapshot",
        lambda environment: remaining.pop(0) if len(remaining) > 1 else remaining[0],
    )


def test_steps_are_read_from_script_output(
    environment: Environment, scripts: Scripts, monkeypatch: pytest.MonkeyPatch
) -> None:
    set_snapshots(monkeypatch, DOWN)
    steps: list[Step] = []
    provision(environment, steps.append)
    results = [(step.step, step.result) for step in steps if step.node == "redis2"]
    assert results == [("first", "ok"), ("second", "changed")] * 2
    assert {step.node for step in steps} == set(NAMES)  # web1 has no Redis
    assert all(step.seconds >= 0 for step in steps)


def test_script_options(
    environment: Environment, scripts: Scripts, monkeypatch: pytest.MonkeyPatch
) -> None:
    set_snapshots(monkeypatch, DOWN)
    provision(environment, lambda step: None)
    root = Path(environment.node("redis2").path(""))
    calls = [(name, flags) for node, name, flags in scripts.calls if node == "redis2"]
    first, trial, second = calls
    assert first == ("1-provision.sh", ["--root", str(root)])
    assert (trial[0], *trial[1][::2]) == ("try.sh", "--redis", "--sentinel", "--root")
    assert second[0] == "2-configure.sh"
    assert second[1][0] == "--files"
    assert second[1][2:] == [
        *("--process", "redis=redis.service,redis-server.service"),
        *("--process", "sentinel=redis-sentinel.service"),
        *("--root", str(root)),
        *("--supervisor", str(root.parent / "supervisord.conf"), "--node", "redis2"),
    ]


@pytest.mark.parametrize("script", ["1-provision.sh", "2-configure.sh"])
def test_script_failure_is_a_failed_step_and_an_error(
    script: str, environment: Environment, scripts: Scripts, monkeypatch: pytest.MonkeyPatch
) -> None:
    set_snapshots(monkeypatch, DOWN)
    scripts.fails = f"redis2 {script}"
    steps: list[Step] = []
    with pytest.raises(CommandFailed, match=r"^redis2: .* no space left$"):
        provision(environment, steps.append)
    assert [(step.node, step.step) for step in steps if step.result == "failed"] == [
        ("redis2", script)
    ]


def write_files(environment: Environment, *names: str) -> None:
    """Write the expected files with redis2 as master; those of the named nodes differ."""
    for name in NAMES:
        node = environment.node(name)
        for file in files.read_files(environment, node, "redis2", SERVERS):
            is_changed = name in names and file.target.file.is_rewritten
            text = f"protected-mode no\n{file.new_text}" if is_changed else file.new_text
            path = Path(node.path(file.path))
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)


HEALTHY = snapshot(
    [
        redis_view("redis1", follows="10.0.0.2"),
        redis_view("redis2", "master"),
        redis_view("redis3", follows="10.0.0.2"),
    ],
    [
        sentinel_view(name, master="redis2", replicas=(("redis1", 100), ("redis3", 100)))
        for name in NAMES
    ],
)
TWO_MASTERS = snapshot([redis_view("redis1", "master"), *HEALTHY.nodes[1:]])


def configured(scripts: Scripts) -> list[str]:
    return [node for node, name, _ in scripts.calls if name == "2-configure.sh"]


def test_unchanged_nodes_are_checked_in_parallel(
    environment: Environment, scripts: Scripts, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_files(environment)
    set_snapshots(monkeypatch, HEALTHY, HEALTHY, DOWN)  # DOWN is never read
    provision(environment, lambda step: None)
    assert sorted(configured(scripts)) == list(NAMES)
    assert scripts.persisted == []


@pytest.mark.parametrize("is_pending", [False, True], ids=["a change", "an interrupted run"])
def test_runtime_settings_are_saved_before_a_restart(
    is_pending: bool, environment: Environment, scripts: Scripts, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_files(environment, *([] if is_pending else ["redis1", "redis3"]))
    for name in ("redis1", "redis3"):
        due = Path(environment.node(name).path("/var/lib/redis-ha/due/redis"))
        due.parent.mkdir(parents=True)
        due.write_text("restart\n" if is_pending else "")
    set_snapshots(monkeypatch, HEALTHY)
    steps: list[Step] = []
    provision(environment, steps.append)
    assert sorted(scripts.persisted) == ["redis1", "redis3"]
    assert [step.node for step in steps if step.step == "memory"] == ["redis1"]
    provision(environment, steps.append, is_check=True)
    assert len(scripts.persisted) == 2


def test_provisioning_waits_for_a_running_failover(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    set_snapshots(monkeypatch, TWO_MASTERS, TWO_MASTERS, HEALTHY)
    assert wait.snapshot_after_failover(environment, None) is HEALTHY


def test_wait_for_a_failover_has_a_timeout(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(wait, "FAILOVER_END_S", 0)
    now = snapshot(HEALTHY.nodes, [*HEALTHY.sentinels[:2], sentinel_view("redis3", epoch=0)])
    set_snapshots(monkeypatch, now)
    assert wait.snapshot_after_failover(environment, None) is now


@pytest.mark.parametrize("state", [DOWN, HEALTHY], ids=["nothing runs", "healthy"])
def test_no_wait_without_a_failover(
    state: Snapshot, environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("time.sleep", pytest.fail)
    set_snapshots(monkeypatch, state)
    assert wait.snapshot_after_failover(environment, None) is state


def with_stopped(name: str) -> list[RedisState]:
    """Return healthy nodes and one that is down."""
    down = redis_view(name, "down", link=None, follows=None)
    return [down if view.name == name else view for view in HEALTHY.nodes]


def test_provisioning_waits_until_a_failed_master_is_replaced(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A master that starts without its data would empty the replicas as well."""
    lost = snapshot(with_stopped("redis2"), HEALTHY.sentinels)
    taken_over = snapshot(
        [redis_view("redis1", "master"), *with_stopped("redis2")[1:]],
        [sentinel_view(name, master="redis1") for name in NAMES],
    )
    set_snapshots(monkeypatch, lost, lost, taken_over)
    assert wait.snapshot_after_failover(environment, lost) is taken_over


def test_no_wait_for_a_stopped_replica(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("time.sleep", pytest.fail)
    state = snapshot(with_stopped("redis3"), HEALTHY.sentinels)
    set_snapshots(monkeypatch, state)
    assert wait.snapshot_after_failover(environment, None) is state


ASKED: dict[str, tuple[Callable[[Environment, OnStep], object], str, int]] = {
    "provision": (provision, "ok", 1),
    "up": (apply.provision_required, "ok", 1),
    "provision, packages changed": (provision, "changed", 1 + 1),  # they may have taken long
    "up, packages changed": (apply.provision_required, "changed", 1 + 1 + 1),
}


@pytest.mark.parametrize("case", ASKED)
def test_cluster_state_is_read_once_and_after_each_change(
    case: str, environment: Environment, scripts: Scripts, monkeypatch: pytest.MonkeyPatch
) -> None:
    work, result, count = ASKED[case]
    write_files(environment)
    scripts.output = (f":: first {result}",)
    queries = Queries(monkeypatch, HEALTHY)
    work(environment, lambda step: None)
    assert queries.count == count


def test_step_record_has_milliseconds() -> None:
    record = Step("redis1", "packages", "ok", 1.23456).as_json()
    expected = {"node": "redis1", "step": "packages", "result": "ok", "seconds": 1.235}
    assert record | expected == record
