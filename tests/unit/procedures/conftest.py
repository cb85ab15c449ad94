"""The fake set. Its time passes without a wait, and its nodes work one after the other."""

from concurrent.futures import Executor, Future
from functools import partial
from types import SimpleNamespace

import pytest

from redis_ha import concurrency, ports, wait
from redis_ha.backup import rdb
from redis_ha.cluster.changing import gate
from redis_ha.monitor import reading
from redis_ha.providers import HOSTS
from redis_ha.verdict import read as verdict
from tests.unit.procedures import sets
from tests.unit.procedures.fake.fake_set import FakeProvider, FakeSet


def pytest_itemcollected(item):
    """Keep this folder out of the quick tier: each test provisions a whole set."""
    item.add_marker(pytest.mark.slow)


class InOrder(Executor):
    """Runs all work in the calling thread, so that events always have the same order."""

    def __init__(self, max_workers):
        pass

    def submit(self, work, /, *arguments):
        future = Future()
        try:
            future.set_result(work(*arguments))
        except BaseException as error:  # after Ctrl-C the other nodes end their work
            future.set_exception(error)
        return future


@pytest.fixture
def empty(monkeypatch, own_state):
    """Three machines on which nothing is installed."""
    fake = FakeSet()
    monkeypatch.setattr(wait, "time", fake)
    for module in (concurrency, verdict):
        monkeypatch.setattr(module, "ThreadPoolExecutor", InOrder)
    monkeypatch.setattr(rdb, "WORKSPACE", own_state)
    monkeypatch.setattr(gate, "_run", partial(fake.watch_gate, gate._run))
    monkeypatch.setattr(ports, "connect", lambda *_: ports.Reachability.OPEN)
    return fake


@pytest.fixture
def in_production(empty):
    """Make the machines production servers, before a set is installed on them."""
    empty.provider = HOSTS


@pytest.fixture
def fake(empty):
    """A healthy set with users and `KEYS`. It has run for a minute, and redis1 is master."""
    return sets.with_users(empty)


@pytest.fixture
def addresses(monkeypatch, tmp_path):
    """Let the monitor find the fake machines, and no backups."""

    def hosts(provider):
        return [SimpleNamespace(spec=one, address=one.address) for one in provider._machines]

    monkeypatch.setattr(FakeProvider, "hosts", hosts)
    monkeypatch.setattr(reading, "WORKSPACE", tmp_path)
