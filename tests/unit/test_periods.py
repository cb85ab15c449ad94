"""Short periods of Sentinels survive a restart, and are restored at the end."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until
from tests import periods
from tests.unit import builders, resp


class Sentinel:
    """A Sentinel that returns to its default periods at a restart."""

    def __init__(self) -> None:
        self.start()

    def start(self) -> None:
        self.periods = {**periods.DEFAULT, "PING-PERIOD": "1000"}

    def answer(self, words: list[str]) -> bytes:
        if words[:2] != ["SENTINEL", "DEBUG"]:
            return resp.OK
        self.periods.update(zip(words[2::2], words[3::2], strict=True))
        return resp.OK if words[2:] else resp.pairs(**self.periods)


@pytest.fixture
def sentinel() -> Sentinel:
    return Sentinel()


@pytest.fixture
def environment(sentinel: Sentinel, tmp_path: Path) -> Iterator[Environment]:
    default = inventory.load("default")
    with resp.served(sentinel.answer) as port:
        spec = builders.changed(default.node("redis1"), sentinels=(port,))
        topology = builders.changed(default, nodes=(spec,))
        host = builders.folder_host(spec, tmp_path, "127.0.0.1")
        yield builders.environment([host], topology, tmp_path)


def test_periods_are_shortened_and_restored(environment: Environment) -> None:
    assert periods.read(environment) == [periods.DEFAULT]
    with periods.quick(environment):
        assert periods.read(environment) == [periods.QUICK]
    assert periods.read(environment) == [periods.DEFAULT]


def test_restarted_sentinel_gets_short_periods_again(
    environment: Environment, sentinel: Sentinel, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(periods, "AGAIN_S", 0.01)
    with periods.quick(environment):
        sentinel.start()
        wait_until(
            lambda: periods.read(environment),
            accept=lambda values: values == [periods.QUICK],
            what="it is told again",
            timeout_s=5,
        )


def test_unreachable_sentinel_is_skipped(environment: Environment) -> None:
    spec = builders.changed(environment.node("redis1").spec, sentinels=(1024,))
    topology = builders.changed(environment.topology, nodes=(spec,))
    host = builders.folder_host(spec, environment.folder, "127.0.0.1")
    periods.apply(builders.environment([host], topology, environment.folder), periods.QUICK)
    assert periods.read(environment) == [periods.DEFAULT]
