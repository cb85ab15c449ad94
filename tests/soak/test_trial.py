"""Each check of the soak test says no where it should, on real nodes."""

import json
import socket
from collections.abc import Iterator

import pytest

from redis_ha.wait import wait_until
from tests.contract.inv import Result
from tests.soak.nodes import MACHINE, PROXY_NODE, REDIS, REDIS_PORT, Nodes, Setup, started
from tests.soak.steps import take
from tests.soak.trial import Trial, Violation, may_ask
from tests.soak.writer import RETURNS_S


@pytest.fixture(scope="module")
def nodes() -> Iterator[Nodes]:
    with started(Setup(size=1, min_replicas=0, proxy=True)) as nodes:
        yield nodes


@pytest.fixture
def trial(nodes: Nodes) -> Trial:
    nodes.start(nodes.setup.machines, *MACHINE)
    wait_until(lambda: nodes.ask("redis1", "FLUSHALL"), what="a master", timeout_s=RETURNS_S)
    trial = Trial(nodes)
    assert trial.writer.write(10)
    return trial


def test_one_missing_write_is_a_loss(trial: Trial) -> None:
    trial.check_writes()
    assert trial.nodes.ask("redis1", "DEL", f"soak:{min(trial.writer.confirmed)}.")
    with pytest.raises(Violation, match="confirmed writes are lost: 1 of 14"):
        trial.check_writes()


def test_write_through_the_proxy_must_stay(trial: Trial) -> None:
    assert trial.writer.write_through_proxy()
    assert trial.nodes.ask("redis1", "DEL", f"soak:{max(trial.writer.confirmed)}.")
    with pytest.raises(Violation, match="confirmed writes are lost: 1 of 13"):
        trial.check_writes()


def test_write_through_the_proxy_that_finds_its_key_has_run_twice(trial: Trial) -> None:
    assert trial.nodes.ask("redis1", "SET", f"soak:{max(trial.writer.sent) + 1}.", "x")
    assert trial.writer.write_through_proxy()
    with pytest.raises(Violation, match="writes through the proxy ran twice"):
        trial.check_writes()


def test_proxy_that_takes_no_writes_has_not_reached_its_end(trial: Trial) -> None:
    trial.nodes.kill([PROXY_NODE], "proxy")
    with pytest.raises(Violation, match="the proxy takes no writes"):
        trial.check_writes(timeout_s=2)
    trial.nodes.start([PROXY_NODE], "proxy")


def test_only_the_destruction_of_the_last_copy_excuses_a_write(trial: Trial) -> None:
    lost_earlier, *destroyed = sorted(trial.writer.confirmed)
    take(trial, "crash:master")
    assert not trial.excused & trial.writer.confirmed
    assert trial.writer.write(1)
    trial.writer.confirmed.add(lost_earlier - 1)
    take(trial, "new-disk:master")
    assert trial.excused >= set(destroyed)
    assert trial.writer.confirmed - trial.excused == {lost_earlier - 1}
    trial.check_up()


def test_frozen_server_without_a_file_still_has_its_writes(trial: Trial) -> None:
    take(trial, "appendonly-no:master")
    assert trial.writer.write(1)
    take(trial, "hang:master")
    assert trial.holdings()["redis1"] >= trial.writer.confirmed
    take(trial, "crash:redis1")
    assert trial.excused & trial.writer.confirmed == {max(trial.writer.confirmed)}


def test_up_that_fails_does_not_end_the_state(trial: Trial) -> None:
    trial.nodes.kill(["redis1"], REDIS)
    with (
        socket.create_server((trial.nodes.address("redis1"), REDIS_PORT)),
        pytest.raises(Violation, match="`up` does not end the state"),
    ):
        trial.check_up()


def test_set_that_stays_unhealthy_has_not_reached_its_end(trial: Trial) -> None:
    trial.nodes.kill(["redis1"], REDIS)
    with pytest.raises(Violation, match=r"`up` does not end the state: .*redis1"):
        trial.check_whole(timeout_s=0)


def test_up_may_not_ask_about_a_whole_set(trial: Trial, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Nodes, "run", lambda *_: Result(2, "", "redis-ha: `up --data-from NODE`"))
    with pytest.raises(Violation, match="`up` asks without need"):
        trial.check_up()


def test_advised_command_must_not_refuse(trial: Trial, monkeypatch: pytest.MonkeyPatch) -> None:
    results = {"status": Result(1, "`./inv heal` repairs it", ""), "heal": Result(2, "", "no")}
    monkeypatch.setattr(Nodes, "run", lambda _, task, *__: results[task])
    with pytest.raises(Violation, match="the advice does not work: heal"):
        trial.check_advice("status")


def test_healthy_is_not_true_if_no_master_follows(
    trial: Trial, monkeypatch: pytest.MonkeyPatch
) -> None:
    healthy = Result(0, json.dumps({"master": "redis1"}), "")
    monkeypatch.setattr(Nodes, "run", lambda *_: healthy)
    monkeypatch.setattr(Nodes, "start", lambda *_: None)
    with pytest.raises(Violation, match="`healthy` is not true"):
        trial.check_healthy(timeout_s=1)


@pytest.mark.parametrize(
    ("holdings", "damaged", "expected"),
    [
        ([{1, 2}, {1}, set()], 1, False),
        ([{1, 2}, {1, 3}, {1}], 0, True),
        ([{1, 2}, set(), set()], 2, True),
    ],
    ids=["one is the newest", "two have writes of their own", "too few are intact"],
)
def test_when_up_may_ask(holdings: list[set[int]], damaged: int, expected: bool) -> None:
    assert may_ask(Setup(), holdings, damaged) is expected
