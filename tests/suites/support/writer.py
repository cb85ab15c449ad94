"""The light writer that the suites share. `writes_under_load` runs the load of a drill instead."""

import itertools
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from secrets import token_hex
from threading import Event, Lock, Thread
from typing import Self

import redis
from redis.client import Pipeline

from redis_ha.errors import RedisHaError
from redis_ha.wait import now_s, wait_until


class Writer(Thread):
    """Writes new keys until it is stopped, and connects again after each error.

    Before each key, it pushes the next number onto a list, without `WAIT`. That is not idempotent:
    a client that repeats a command after a lost reply would run it twice.

    Args:
        wait_ms: how long a replica may take to confirm a write. With 0, the master's reply counts.
        keeps_connection: if False, each write has a new connection.

    Attributes:
        confirmed: the keys of the confirmed writes.
        pause: no write happens while a test holds this lock.
    """

    def __init__(
        self,
        connect: Callable[[], AbstractContextManager[redis.Redis]],
        *,
        interval_s: float = 0.01,
        wait_ms: int = 1000,
        keeps_connection: bool = True,
    ) -> None:
        super().__init__(daemon=True)
        self._connect, self._keeps_connection = connect, keeps_connection
        self._interval_s, self._wait_ms, self._has_ended = interval_s, wait_ms, Event()
        self.confirmed: list[str] = []
        self._times_s: list[float] = []
        self.errors: list[str] = []
        self.pause = Lock()
        self._list, self._numbers = f"numbers:{token_hex(8)}", itertools.count()
        self._answered: set[int] = set()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        self._has_ended.set()
        if self.is_alive():
            self.join()

    def run(self) -> None:
        while not self._has_ended.is_set():
            try:
                self._write_on_one_connection()
            except (redis.RedisError, RedisHaError, OSError) as error:
                self.errors.append(str(error))

    def _write_on_one_connection(self) -> None:
        with ExitStack() as stack:
            client = None
            while not self._has_ended.wait(self._interval_s):
                with self.pause:
                    client = client or stack.enter_context(self._connect())
                    self.push_number(client)
                    self._write(client.pipeline(transaction=False))
                if not self._keeps_connection:
                    return

    def push_number(self, client: redis.Redis) -> None:
        number = next(self._numbers)
        client.rpush(self._list, number)
        self._answered.add(number)

    def _write(self, pipeline: Pipeline) -> None:
        key = self.queue_write(pipeline)
        if self._wait_ms:
            pipeline.wait(1, self._wait_ms)
        if pipeline.execute()[-1]:
            self.confirmed.append(key)
            self._times_s.append(now_s())
        else:
            self.errors.append("not confirmed")

    def queue_write(self, pipeline: Pipeline) -> str:
        """Add the commands of one write, and return its key."""
        key = f"write:{token_hex(8)}"
        pipeline.set(key, "value")
        return key

    @property
    def last_s(self) -> float:
        return self._times_s[-1]

    @property
    def longest_pause_s(self) -> float:
        return max(later - earlier for earlier, later in itertools.pairwise(self._times_s))

    def wait_for_more(self, count: int = 20) -> None:
        """Wait for more confirmed writes. The first may have begun before this call."""
        goal = len(self.confirmed) + count
        wait_until(
            lambda: len(self.confirmed) >= goal,
            show=lambda _: str(self.errors[-1:]),
            what="writes are confirmed",
            timeout_s=60,
        )

    def count_lost(self, client: redis.Redis) -> int:
        keys = [*self.confirmed]
        assert keys, f"no write was confirmed: {self.errors[-1:]}"
        return len(keys) - client.exists(*keys)

    def assert_nothing_lost(self, client: redis.Redis) -> None:
        lost = self.count_lost(client)
        assert not lost, f"{lost} of {len(self.confirmed)} confirmed writes are lost"

    def count_unanswered(self, client: redis.Redis) -> int:
        """Return how many pushes ran without a reply, including those that a library repeated."""
        with self.pause:
            numbers = [int(number) for number in client.lrange(self._list, 0, -1)]
            assert numbers, f"no number was pushed: {self.errors[-1:]}"
            return len(numbers) - len(self._answered.intersection(numbers))

    def assert_each_push_ran_once(self, client: redis.Redis) -> None:
        """A push without a reply may have run, but not twice."""
        numbers = [int(number) for number in client.lrange(self._list, 0, -1)]
        assert len(numbers) == len({*numbers}), "a push ran twice"
        assert not self._answered.difference(numbers), "an acknowledged push is lost"

    def delete_keys(self, client: redis.Redis) -> None:
        client.unlink(self._list, *self.confirmed)
