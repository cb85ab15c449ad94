"""Restarts of nodes and resets of Sentinels happen one by one; each waits for a healthy cluster."""

from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha.cluster import persist, query, restart, switchover, wait
from redis_ha.cluster.restart import change_rolling
from redis_ha.cluster.state import KnownServer, Snapshot, UnexpectedServer
from redis_ha.errors import CheckFailed, CommandFailed, TimedOut, Unreachable
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.local import SupervisorUnits
from redis_ha.providers import Log
from tests.unit.builders import after_failover, changed, folders, redis_view, snapshot


def test_log_names_a_killed_process(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def restart_unit(units: SupervisorUnits, unit: str) -> bool:
        return units._process(unit) == "redis2:redis"

    monkeypatch.setattr(SupervisorUnits, "restart", restart_unit)
    monkeypatch.setattr(wait, "wait_healthy", lambda _: None)
    monkeypatch.setattr(persist, "persist", lambda *_: [])
    monkeypatch.setattr(restart, "set_periods", lambda *_: None)
    monkeypatch.setattr(restart, "shorten_info_period", lambda _: None)
    log: list[str] = []
    restart.restart_all(folders(tmp_path), log.append)
    assert log == ["redis2: redis did not stop within 30 s: killed"]


SNAPSHOT = after_failover()


@pytest.fixture
def environment(tmp_path: Path) -> Environment:
    return folders(tmp_path)


@pytest.fixture
def steps(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return the list of steps in a cluster whose master is redis2."""
    steps: list[str] = []

    def switch_over(_: Environment, *, snapshot: Snapshot) -> switchover.Switchover:
        assert snapshot is SNAPSHOT
        steps.append("switchover")
        return switchover.Switchover("redis2", "redis1", switchover.Timing(0, 0.1))

    monkeypatch.setattr(wait, "wait_settled", lambda *_, **__: SNAPSHOT)

    def save(_: Environment, node: Node, __: Log) -> list[str]:
        steps.append(f"{node.name} saves")
        return []

    monkeypatch.setattr(switchover, "switch_over", switch_over)
    monkeypatch.setattr(persist, "persist", save)
    return steps


def nodes(environment: Environment, *names: str) -> list[Node]:
    return [environment.node(name) for name in names]


def test_master_is_replaced_and_comes_last(environment: Environment, steps: list[str]) -> None:
    log: list[str] = []
    selected = nodes(environment, "redis1", "redis2", "redis3")
    change_rolling(environment, selected, lambda node: steps.append(node.name), log.append)
    assert steps == ["redis1", "redis3", "redis2 saves", "switchover", "redis2"]
    assert log == [
        "redis1 is back",
        "redis3 is back",
        "redis1 is master, it was redis2; writes were paused for 0.10 s",
        "redis2 is back",
    ]


@pytest.mark.parametrize("names", [("redis3",), ()], ids=["a replica", "none"])
def test_replicas_need_no_switchover(
    names: tuple[str, ...], environment: Environment, steps: list[str]
) -> None:
    selected = nodes(environment, *names)
    change_rolling(environment, selected, lambda node: steps.append(node.name), print)
    assert steps == [*names]


def test_failure_stops_at_its_node(environment: Environment, steps: list[str]) -> None:
    def work(node: Node) -> None:
        steps.append(node.name)
        raise CommandFailed(node.name, ("upgrade.sh",), 2, "no space left")

    selected = nodes(environment, "redis1", "redis2", "redis3")
    message = (
        r"^stopped at redis1: `upgrade.sh` ended .* no space left; left alone: redis3, redis2$"
    )
    with pytest.raises(CheckFailed, match=message):
        change_rolling(environment, selected, work, print)
    assert steps == ["redis1"]


def test_failure_at_the_last_node_names_no_others(environment: Environment) -> None:
    with (
        pytest.raises(CheckFailed, match=r"^stopped at redis1: late$"),
        restart.report_remaining_nodes(environment.node("redis1"), []),
    ):
        raise TimedOut("late")


KEY = "sentinel primary-reboot-down-after-period mymaster"


@pytest.fixture
def periods(monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, int, int]]:
    """Record the periods that Sentinels get: after a crash, and without an answer."""
    calls: list[tuple[str, int, int]] = []

    def record(_: Environment, node: Node, reboot_ms: int, down_after_ms: int) -> None:
        calls.append((node.name, reboot_ms, down_after_ms))

    monkeypatch.setattr(restart, "set_periods", record)
    return calls


@pytest.mark.parametrize(("in_place", "down_after_ms"), [(False, 2000), (True, 60_000)])
def test_sentinels_wait_during_a_planned_restart(
    in_place: bool, down_after_ms: int, tmp_path: Path, periods: list[tuple[str, int, int]]
) -> None:
    environment = folders(tmp_path)
    names = ("redis1", "redis2", "redis3")
    with suppress(KeyboardInterrupt), restart.reboot_period(environment, in_place=in_place):
        assert sorted(periods) == [(name, 0, down_after_ms) for name in names]
        assert len(environment.journal.every()) == 3
        periods.clear()
        raise KeyboardInterrupt
    assert sorted(periods) == [(name, 2000, 2000) for name in names]
    assert not environment.journal.every()


def test_journal_has_a_sentinel_without_an_answer(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(_: Environment, node: Node, *_periods: int) -> None:
        if node.name == "redis2":
            raise Unreachable("redis2 does not answer")

    monkeypatch.setattr(restart, "set_periods", fail)
    environment = folders(tmp_path)
    with restart.reboot_period(environment):
        pass
    assert [intent.node for intent in environment.journal.every().values()] == ["redis2"]


def test_period_is_not_changed_if_the_inventory_has_none(
    tmp_path: Path, periods: list[tuple[str, int, int]]
) -> None:
    topology = folders(tmp_path).topology
    off = {"sentinel master-reboot-down-after-period": "mymaster 0"}
    without = changed(topology, sentinel=changed(topology.sentinel, directives=off))
    with restart.reboot_period(folders(tmp_path, without)):
        assert periods == []


@pytest.mark.parametrize(
    ("line", "is_changed"), [(f"{KEY} 2000", False), (f"{KEY} 5", True), ("", True)]
)
def test_changed_period_is_found_in_the_file(tmp_path: Path, line: str, is_changed: bool) -> None:
    environment = folders(tmp_path)
    node = environment.nodes["redis1"]
    file = Path(node.path(node.processes.named("sentinel").config))
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(line)
    assert restart.reboot_period_changed(environment, node) is is_changed


DEAD_REPLICA = UnexpectedServer("replica", "10.0.0.9:6379", lives=False)


def with_unexpected(before: Snapshot, server: UnexpectedServer = DEAD_REPLICA) -> Snapshot:
    calm = KnownServer("redis1", "10.0.0.1", 6379, restart.CALM)
    sentinels = (replace(view, strangers=(server,), master_seen=calm) for view in before.sentinels)
    return replace(before, sentinels=tuple(sentinels))


class Cluster:
    """Three Sentinels that know an unexpected server until their reset."""

    def __init__(self, before: Snapshot) -> None:
        self.snapshot, self.queries = before, 0
        self.resets: list[str] = []

    def read(self, _: object) -> Snapshot:
        self.queries += 1
        return self.snapshot

    def reset(self, _: object, view: object) -> None:
        self.resets.append(name := view.name)  # type: ignore[attr-defined]
        self.snapshot = replace(
            self.snapshot,
            sentinels=tuple(
                replace(sentinel, strangers=()) if sentinel.name == name else sentinel
                for sentinel in self.snapshot.sentinels
            ),
        )


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Cluster:
    stage = Cluster(with_unexpected(snapshot()))
    monkeypatch.setattr(query, "read_snapshot", stage.read)
    monkeypatch.setattr(restart, "_reset_one", stage.reset)
    monkeypatch.setattr(wait.wait_for, "__defaults__", (0,))
    monkeypatch.setattr(wait.wait_healthy, "__defaults__", (0,))
    return stage


def test_sentinels_are_reset_one_by_one(cluster: Cluster, tmp_path: Path) -> None:
    log: list[str] = []
    done = restart.reset_sentinels(folders(tmp_path), cluster.snapshot, log.append)
    assert cluster.resets == ["redis1:26379", "redis2:26379", "redis3:26379"]
    assert cluster.queries == len(cluster.resets) + 1
    assert log[0] == "Sentinel redis1:26379 forgets 10.0.0.9:6379"
    assert not any(view.strangers for view in done.sentinels)


@pytest.mark.parametrize(
    "before",
    [snapshot(), with_unexpected(snapshot(), replace(DEAD_REPLICA, lives=True))],
    ids=["none", "one"],
)
def test_sentinels_are_not_reset_if_no_server_is_gone(
    before: Snapshot, cluster: Cluster, tmp_path: Path
) -> None:
    assert restart.reset_sentinels(folders(tmp_path), before) is before
    assert (cluster.resets, cluster.queries) == ([], 0)


def flagged(*flags: str) -> Snapshot:
    """Return a cluster whose last Sentinel has these flags for the master."""
    before = with_unexpected(snapshot())
    last = replace(before.sentinels[-1], master_seen=KnownServer("redis1", "10.0.0.1", 6379, flags))
    return replace(before, sentinels=(*before.sentinels[:-1], last))


DOWN = redis_view("redis1", "down", link=None, follows=None)


@pytest.mark.parametrize(
    "before",
    [
        with_unexpected(snapshot([DOWN, *snapshot().nodes[1:]])),
        flagged("master", "s_down"),
        flagged("master", "failover_in_progress"),
    ],
    ids=["the master is down", "one misses the master", "a failover runs"],
)
def test_sentinels_are_not_reset_during_a_failover(
    before: Snapshot, cluster: Cluster, tmp_path: Path
) -> None:
    cluster.snapshot = before
    with suppress(TimedOut):  # the message names the problem
        restart.reset_sentinels(folders(tmp_path), before)
    assert cluster.resets == []
