"""The choice of the next master, and the steps back if a switchover fails."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from redis_ha import inventory
from redis_ha.cluster import client, failover_time, persist, query, switchover, wait
from redis_ha.cluster.state import IN_SYNC_BYTES, RedisState, SentinelState, UnexpectedServer
from redis_ha.errors import CheckFailed, Diagnosis, TimedOut, Unreachable
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from tests.unit import builders
from tests.unit.builders import redis_view, sentinel_view, snapshot
from tests.unit.faults.doubles import as_namespace

MASTER, TWO, THREE = snapshot().nodes
FAR = IN_SYNC_BYTES + 1
HOUR_S = 3600
ON_TIME = redis_view("redis1", "master", clock_s=HOUR_S)
AHEAD = redis_view("redis2", clock_s=2.0 * HOUR_S)


@pytest.mark.parametrize(
    ("nodes", "to", "name"),
    [
        ([MASTER, TWO, THREE], None, "redis2"),
        ([MASTER, TWO, THREE], "redis3", "redis3"),
        ([MASTER, redis_view("redis2", priority=0), THREE], None, "redis3"),
        ([ON_TIME, AHEAD, redis_view("redis3", clock_s=HOUR_S - 1.0)], None, "redis3"),
        ([redis_view("redis1", "master", clock_s=2.0 * HOUR_S), AHEAD, THREE], None, "redis2"),
    ],
    ids=["the preferred one", "the one named", "never 0", "not one ahead", "one behind"],
)
def test_preferred_replica_is_chosen(nodes: list[RedisState], to: str | None, name: str) -> None:
    assert switchover._choose_target(snapshot(nodes), to).name == name


@pytest.mark.parametrize(
    ("nodes", "to", "message"),
    [
        ([MASTER, TWO, THREE], "redis1", "redis1 is master already"),
        ([MASTER], None, "no replica can be made master"),
        (
            [MASTER, redis_view("redis2", priority=0), THREE],
            "redis2",
            "redis2 cannot be made master",
        ),
        ([MASTER, redis_view("redis2", "down"), THREE], "redis2", "redis2 cannot be made master"),
        ([MASTER, redis_view("redis2", lag_bytes=FAR), THREE], None, f"redis2 is {FAR} bytes"),
        ([MASTER, redis_view("redis2", link="down"), THREE], None, "redis2 is 0 bytes behind"),
        ([MASTER, redis_view("redis2", is_syncing=True), THREE], None, "redis2 is 0 bytes behind"),
        ([ON_TIME, AHEAD, THREE], "redis2", "clock of redis2 is 3600 s ahead .* deletes every key"),
        ([ON_TIME, AHEAD], None, "clock of redis2 is 3600 s ahead .* `timedatectl`"),
    ],
    ids=[
        *(
            "the master",
            "no replica",
            "never 0",
            "down",
            "too far behind",
            "without a link",
            "copying",
        ),
        *("its clock ahead", "all clocks ahead"),
    ],
)
def test_node_that_cannot_become_master_is_refused(
    nodes: list[RedisState], to: str | None, message: str
) -> None:
    with pytest.raises(CheckFailed, match=message):
        switchover._choose_target(snapshot(nodes), to)


class Stage:
    """Three nodes that answer and record their commands."""

    def __init__(self) -> None:
        self.commands: list[str] = []
        self.behind = 0

    @property
    def new(self) -> RedisState:
        return TWO

    def wait_for_moment(self) -> bool:
        self.commands.append("wait")
        return True

    def execute_command(self, *words: str) -> object:
        self.commands.append(" ".join(words))
        return ["master", 100 + self.behind, [], "connected", 100]


@pytest.fixture
def stage(monkeypatch: pytest.MonkeyPatch) -> Stage:
    stage = Stage()

    @contextmanager
    def redis_client(_: Environment, node: Node) -> Iterator[Stage]:
        yield stage

    def refuse(*_: object) -> None:
        raise CheckFailed("Sentinel of redis1 refuses: NOGOODSLAVE")

    monkeypatch.setattr(switchover, "redis_client", redis_client)
    monkeypatch.setattr(
        switchover, "_priorities_known_to_sentinels", lambda *_: {str(switchover.PREFERRED)}
    )
    monkeypatch.setattr(switchover, "ask_sentinel", refuse)
    monkeypatch.setattr(switchover, "CATCH_UP_S", 0)
    monkeypatch.setattr(query, "read_snapshot", lambda _: snapshot())
    monkeypatch.setattr(failover_time, "choose_sentinel", lambda *_: nullcontext(stage))
    monkeypatch.setattr(persist, "read_saved", lambda *_: {})
    monkeypatch.setattr(persist, "save_role", lambda *_: stage.commands.append("saved"))
    return stage


def test_refusal_of_sentinel_ends_the_pause_and_changes_no_role(
    stage: Stage, tmp_path: Path
) -> None:
    with pytest.raises(CheckFailed, match="NOGOODSLAVE"):
        switchover.switch_over(builders.folders(tmp_path))
    preferred = "CONFIG SET replica-priority 1"
    pauses = ["CLIENT PAUSE 1000 WRITE", "ROLE", "ROLE", "CLIENT PAUSE 8000 WRITE"]
    assert stage.commands[:7] == [preferred, "CLIENT UNPAUSE", "wait", *pauses]
    assert "CONFIG SET replica-priority 100" in stage.commands
    assert stage.commands[2:].count("CLIENT UNPAUSE") == 1
    assert not any(line.startswith("REPLICAOF") for line in stage.commands)


def test_no_failover_begins_if_the_replica_does_not_catch_up(stage: Stage, tmp_path: Path) -> None:
    stage.behind = 7
    with pytest.raises(TimedOut, match=r"redis2 has everything; .* 7 bytes behind"):
        switchover.switch_over(builders.folders(tmp_path))
    assert stage.commands[2:].count("CLIENT UNPAUSE") == 1
    assert "CLIENT PAUSE 8000 WRITE" not in stage.commands


@pytest.mark.parametrize(("cuts", "is_sent"), [(1, True), (2, True), (3, False)])
def test_replicaof_is_repeated_after_a_closed_connection(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, cuts: int, is_sent: bool
) -> None:
    sent: list[str] = []
    cuts_left = [cuts]

    @contextmanager
    def redis_client(_: Environment, node: Node) -> Iterator[Any]:
        if node.name == "redis1" and cuts_left[0]:
            cuts_left[0] -= 1
            raise Unreachable("redis1 does not answer: Connection reset by peer")
        pipeline = as_namespace(
            execute_command=lambda *words: sent.append(f"{node.name} {words[0]}"), execute=list
        )
        yield as_namespace(pipeline=lambda: pipeline)

    monkeypatch.setattr(switchover, "redis_client", redis_client)
    with nullcontext() if is_sent else pytest.raises(Unreachable):
        switchover._replicate_from(builders.folders(tmp_path), snapshot(), TWO)
    released = ["redis1 CONFIG", "redis1 REPLICAOF", "redis3 CONFIG", "redis3 REPLICAOF"]
    assert sent == (released if is_sent else [])


def test_clients_are_disconnected_from_the_old_master(
    stage: Stage, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    steps: list[str] = []
    monkeypatch.setattr(switchover, "_switch_once", lambda *_: switchover.Timing(0.0, 0.1))
    monkeypatch.setattr(wait, "wait_healthy", lambda _: steps.append("healthy"))
    monkeypatch.setattr(
        client, "disconnect_clients", lambda _, node: steps.append(f"disconnected {node.name}")
    )
    with switchover.record_switchovers() as recorded:
        done_switchover = switchover.switch_over(builders.folders(tmp_path))
    assert steps == ["healthy", "disconnected redis1"]
    assert recorded == [done_switchover]


def test_clients_are_disconnected_early_if_every_sentinel_names_the_new_master(
    stage: Stage, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    steps: list[str] = []
    monkeypatch.setattr(switchover, "_switch_once", lambda *_: switchover.Timing(0.0, 0.1, 0.3))
    monkeypatch.setattr(wait, "wait_healthy", lambda _: steps.append("healthy"))
    monkeypatch.setattr(
        client, "disconnect_clients", lambda _, node: steps.append(f"disconnected {node.name}")
    )
    switchover.switch_over(builders.folders(tmp_path))
    assert steps == ["disconnected redis1", "healthy", "disconnected redis1"]


def test_node_that_the_inventory_excludes_is_refused_without_a_query(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    topology = inventory.load("default")
    excluded = tuple(
        replace(node, priority=0) if node.name == "redis3" else node for node in topology.nodes
    )
    environment = builders.folders(tmp_path, builders.changed(topology, nodes=excluded))
    monkeypatch.setattr(query, "read_snapshot", pytest.fail)
    with pytest.raises(CheckFailed, match=r"^redis3 has `priority = 0` in the inventory: it never"):
        switchover.switch_over(environment, "redis3")


S1, S2, S3 = snapshot().sentinels
BEHIND = replace(S1, epoch=0)


@pytest.mark.parametrize(
    ("sentinels", "expected"),
    [
        ([S1, S2, S3], ["redis1:26379"]),
        ([replace(S1, master="redis2"), S2, S3], ["redis2:26379"]),
        ([BEHIND, S2, S3], ["redis2:26379"]),
        ([replace(S1, is_in_tilt=True), S2, S3], ["redis2:26379"]),
        ([replace(S1, quorum_ok=False), S2, S3], ["redis2:26379"]),
        ([replace(S1, master=None, error=Diagnosis("off")), S2, S3], ["redis2:26379"]),
        ([sentinel_view("silent1"), S2, S3], ["silent1:26379", "redis2:26379"]),
    ],
    ids=["the first", "another master", "an old epoch", "tilt", "no quorum", "off", "gone since"],
)
def test_sentinel_that_agrees_with_the_others_gets_the_request(
    sentinels: Sequence[SentinelState],
    expected: list[str],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    sent: list[str] = []

    def ask_one(_: Environment, view: SentinelState) -> None:
        sent.append(view.name)
        if view.node == "silent1":
            raise Unreachable("gone")

    monkeypatch.setattr(switchover, "_ask_one", ask_one)
    switchover.ask_sentinel(builders.folders(tmp_path), snapshot(sentinels=sentinels))
    assert sent == expected


@pytest.mark.parametrize(
    ("sentinels", "message"),
    [([], "no Sentinel agrees"), ([sentinel_view("silent1")], "silent1 is gone")],
    ids=["none", "none that answers"],
)
def test_error_if_no_sentinel_can_start_a_failover(
    sentinels: Sequence[SentinelState],
    message: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def ask_one(_: Environment, view: SentinelState) -> None:
        raise Unreachable(f"{view.node} is gone")

    monkeypatch.setattr(switchover, "_ask_one", ask_one)
    with pytest.raises(CheckFailed, match=message):
        switchover.ask_sentinel(builders.folders(tmp_path), snapshot(sentinels=sentinels))


def test_unexpected_server_with_the_best_priority_prevents_a_switchover(
    stage: Stage, tmp_path: Path
) -> None:
    server = UnexpectedServer("replica", "10.0.0.9:6379", lives=True, priority=switchover.PREFERRED)
    cluster = snapshot(sentinels=[replace(S1, strangers=(server,)), S2, S3])
    with pytest.raises(CheckFailed, match=r"^10\.0\.0\.9:6379 would be promoted"):
        switchover.switch_over(builders.folders(tmp_path), snapshot=cluster)
    assert set(stage.commands) <= {"saved"}
