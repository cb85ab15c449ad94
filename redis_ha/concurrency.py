"""Run the same function for several nodes in parallel, and share work between threads."""

from collections.abc import Callable, Iterable
from concurrent.futures import Future, ThreadPoolExecutor, wait
from threading import Lock
from typing import Any, Generic, Protocol, TypeVar

from redis_ha import interrupt
from redis_ha.errors import RedisHaError, SeveralFailed, Unreachable


class HasName(Protocol):
    """An object with a unique name."""

    @property
    def name(self) -> str:
        """Return the name."""


Item = TypeVar("Item", bound=HasName)
Value = TypeVar("Value")
END_S = 1
"""How often to cancel interrupted work again: a thread may have just started another step."""


def run_each(
    items: Iterable[Item], work: Callable[[Item], Value]
) -> dict[str, Value | RedisHaError]:
    """Call a function for all items in parallel; return the results and errors by name.

    Ctrl-C cancels work that is marked as resumable, and waits for the rest.
    """
    # Each call registers itself, because Ctrl-C inside `submit` loses the future of a running call.
    calls: list[Future[Any]] = []

    def result_or_error(item: Item) -> Value | RedisHaError:
        call = Future[None]()
        calls.append(call)
        try:
            return work(item)
        except RedisHaError as error:
            return error
        finally:
            call.set_result(None)

    arguments = list(items)
    if not arguments:
        return {}
    futures: dict[str, Future[Value | RedisHaError]] = {}
    with ThreadPoolExecutor(max_workers=len(arguments)) as pool:
        try:
            for item in arguments:  # Ctrl-C may come while the threads start
                futures[item.name] = pool.submit(result_or_error, item)
            # Python misses a signal that comes just before it blocks, until that wait ends.
            while wait(futures.values(), timeout=END_S).not_done:
                pass
            return {name: future.result() for name, future in futures.items()}
        except KeyboardInterrupt:
            with interrupt.interrupted() as end_work:
                end_work()
                while wait([*futures.values(), *calls], timeout=END_S).not_done:
                    end_work()
                pool.shutdown()
            raise


def for_each(items: Iterable[Item], work: Callable[[Item], Value]) -> dict[str, Value]:
    """Call a function for all items in parallel; return the results by name.

    Raises:
        RedisHaError: it failed for one item; the others are done.
        SeveralFailed: it failed for several items.
    """
    results, errors = _split(run_each(items, work))
    if errors:
        raise SeveralFailed.of(errors)
    return results


def for_reachable(items: Iterable[Item], work: Callable[[Item], Value]) -> dict[str, Value]:
    """Like `for_each`, but leave out the items that are unreachable."""
    results, errors = _split(run_each(items, work), ignored=Unreachable)
    if errors:
        raise SeveralFailed.of(errors)
    return results


def for_any(items: Iterable[Item], work: Callable[[Item], Value]) -> dict[str, Value]:
    """Like `for_reachable`, but one result is enough: all items hold copies of the same thing."""
    results, errors = _split(run_each(items, work), ignored=Unreachable)
    if errors and not results:
        raise SeveralFailed.of(errors)
    return results


def _split(
    outcomes: dict[str, Value | RedisHaError], ignored: type[RedisHaError] | tuple[()] = ()
) -> tuple[dict[str, Value], dict[str, RedisHaError]]:
    results: dict[str, Value] = {}
    errors: dict[str, RedisHaError] = {}
    for name, outcome in outcomes.items():
        if not isinstance(outcome, RedisHaError):
            results[name] = outcome
        elif not isinstance(outcome, ignored):
            errors[name] = outcome
    return results, errors


class SingleFlight:
    """Run a function once for all threads that call it at the same time."""

    def __init__(self, work: Callable[[], object]) -> None:
        self._work, self._lock = work, Lock()
        self._running: Future[object] | None = None

    def __call__(self) -> None:
        """Run the function, or wait for the thread that runs it.

        Raises:
            Exception: the function raised it, in whichever thread.
        """
        with self._lock:
            running, future = self._running, Future[object]()
            if running is None:
                self._running = future
        if running is None:
            self._run(future)
        (running or future).result()

    def wait(self) -> None:
        """Wait for the thread that runs the function, if there is one."""
        if running := self._running:
            running.exception()

    def _run(self, future: Future[object]) -> None:
        try:
            future.set_result(self._work())
        except BaseException as error:  # `result` raises it in every thread
            future.set_exception(error)
        finally:
            with self._lock:
                self._running = None


class Once(Generic[Value]):
    """A value that is computed at its first use, once for all threads.

    Since Python 3.12 `functools.cached_property` has no lock: two threads would generate different
    passwords.
    """

    def __init__(self) -> None:
        self._lock = Lock()
        self.value: Value | None = None

    def get(self, compute: Callable[[], Value]) -> Value:
        """Return the value; only the first call computes it."""
        with self._lock:
            if self.value is None:
                self.value = compute()
            return self.value
