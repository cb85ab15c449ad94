"""Work for several nodes, and work that threads share."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path

import pytest

from redis_ha import interrupt, proc
from redis_ha.concurrency import Once, SingleFlight, for_each, run_each
from redis_ha.errors import SeveralFailed, TimedOut, Unreachable
from redis_ha.wait import wait_until
from tests.unit.interrupts import ENDLESS_S, interrupted_when


@dataclass(frozen=True)
class Item:
    name: str


ITEMS = [Item(name) for name in ("b", "a", "c")]


def fails_on_a(item: Item) -> str:
    if item.name == "a":
        raise Unreachable("a is gone")
    return item.name.upper()


def test_run_each_returns_results_and_errors_in_order() -> None:
    done = run_each(ITEMS, fails_on_a)
    assert list(done) == ["b", "a", "c"]
    assert (done["b"], done["c"]) == ("B", "C")
    assert isinstance(done["a"], Unreachable)


def test_for_each_raises_the_error_at_the_end() -> None:
    ended: list[str] = []

    def work(item: Item) -> None:
        fails_on_a(item)
        ended.append(item.name)

    with pytest.raises(Unreachable, match="a is gone"):
        for_each(ITEMS, work)
    assert sorted(ended) == ["b", "c"]


def test_for_each_reports_the_errors_of_all_nodes() -> None:
    failures = {"a": Unreachable("is gone", server="a"), "b": TimedOut("late")}
    ended: list[str] = []

    def work(item: Item) -> None:
        if item.name in failures:
            raise failures[item.name]
        ended.append(item.name)

    with pytest.raises(SeveralFailed) as caught:
        for_each(ITEMS, work)
    assert str(caught.value) == "b: late; a is gone"
    assert caught.value.exit_status == 2
    assert ended == ["c"]


def test_for_each_returns_results_by_name() -> None:
    assert for_each(ITEMS, lambda item: item.name * 2) == {"b": "bb", "a": "aa", "c": "cc"}


def test_items_run_in_parallel() -> None:
    together = threading.Barrier(len(ITEMS), timeout=5)
    assert sorted(for_each(ITEMS, lambda item: together.wait()).values()) == [0, 1, 2]


def test_other_exceptions_are_raised() -> None:
    def work(item: Item) -> None:
        raise KeyError(item.name)

    with pytest.raises(KeyError):
        run_each(ITEMS, work)


def test_run_each_accepts_no_items() -> None:
    assert run_each([], fails_on_a) == {}


def test_ctrl_c_ends_only_resumable_work(tmp_path: Path, time_limit) -> None:
    ended: list[str] = []
    files = {name: tmp_path / name for name in "abc"}

    def work(item: Item) -> None:
        command = f"touch {files[item.name]}; sleep {1 if item.name == 'a' else 30}"
        with interrupt.resumable() if item.name != "a" else nullcontext():
            ended.append(f"{item.name}{proc.run('sh', '-c', command, check=False).status}")

    with interrupted_when(lambda: all(file.exists() for file in files.values()), time_limit):
        run_each(ITEMS, work)
    assert sorted(ended) == ["a0", "b-15", "c-15"]


def test_ctrl_c_during_the_start_of_a_thread_ends_its_work(monkeypatch: pytest.MonkeyPatch) -> None:
    begun, cancelled = threading.Event(), threading.Event()
    start = threading.Thread.start

    def interrupted_start(thread: threading.Thread) -> None:
        monkeypatch.undo()
        thread.daemon = True
        start(thread)
        begun.wait(10)
        raise KeyboardInterrupt

    def work(_: Item) -> None:
        begun.set()
        cancelled.wait(0.2)  # so that it misses the first cancellation
        with interrupt.resumable(), interrupt.ended_by(cancelled.set):
            cancelled.wait(10)

    monkeypatch.setattr(threading.Thread, "start", interrupted_start)
    with pytest.raises(KeyboardInterrupt):
        run_each(ITEMS, work)
    assert cancelled.is_set()


def test_ctrl_c_ends_a_resumable_wait(time_limit) -> None:
    begun = threading.Event()

    def wait(_: Item) -> None:
        begun.set()
        with interrupt.resumable():
            wait_until(lambda: False, what="nothing", timeout_s=ENDLESS_S)

    with interrupted_when(begun.is_set, time_limit):
        run_each(ITEMS, wait)


THREADS = 8


class Work:
    """Slow work that counts its calls, and fails on request."""

    def __init__(self, error: Exception | None = None) -> None:
        self.done, self._error = 0, error
        self._all_ask = threading.Barrier(THREADS)
        self._together = SingleFlight(self._do)

    def _do(self) -> None:
        threading.Event().wait(0.5)  # a busy machine needs more than 50 ms to wake all threads
        self.done += 1
        if self._error:
            raise self._error

    def ask(self, _: int) -> None:
        self._all_ask.wait()
        self._together()

    def asked_by_all(self) -> list[BaseException | None]:
        with ThreadPoolExecutor(THREADS) as pool:
            futures = [pool.submit(self.ask, number) for number in range(THREADS)]
        return [future.exception() for future in futures]


@pytest.mark.parametrize("error", [None, OSError("no way in")])
def test_parallel_calls_share_one_run(error: Exception | None) -> None:
    work = Work(error)
    assert (work.asked_by_all(), work.done) == ([error] * THREADS, 1)


def test_later_call_runs_again() -> None:
    work = Work(OSError("no way in"))
    work.asked_by_all()
    assert (work.asked_by_all()[0] is not None, work.done) == (True, 2)


class Slow:
    """Has a slow property, and counts how often it is computed."""

    def __init__(self) -> None:
        self.count = 0
        self._all_ask = threading.Barrier(THREADS)
        self._once = Once[object]()

    @property
    def value(self) -> object:
        return self._once.get(self._compute)

    def _compute(self) -> object:
        self.count += 1
        threading.Event().wait(0.05)
        return object()

    def ask(self, _: int) -> object:
        self._all_ask.wait()
        return self.value


def test_cached_value_is_computed_once_for_all_threads() -> None:
    slow = Slow()
    with ThreadPoolExecutor(THREADS) as pool:
        given = set(pool.map(slow.ask, range(THREADS)))
    assert (slow.count, given) == (1, {slow.value})


def test_every_instance_has_its_own_cached_value() -> None:
    one, other = Slow(), Slow()
    assert one.value is one.value
    assert one.value is not other.value
