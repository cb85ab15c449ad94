"""An application that writes numbered keys, and remembers those that `WAIT` or a proxy confirms."""

import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count, islice
from threading import Event, Lock, Thread

import redis

from redis_ha.cluster.reading.client import send
from redis_ha.wait import now_s, poll
from tests.soak.nodes import MIB, PROXY_NODE, Nodes

KEY = re.compile(rb"soak:(\d+)\.")
"""A key, also in the files of Redis: it is too short for their compression."""
PADDING_MB = 20
"""More than the buffers between a master and a replica that hangs."""
INTERVAL_S, RETRY_S = 0.05, 0.2
WRITES_OF_A_CONNECTION = 20
PATIENCE_S = 5
"""The writer waits so long for a reply, so that it still writes to a master that has stalled."""
RETURNS_S = 90
"""The longest time for a failover or a take-over on a busy machine, also after TILT."""
BALLAST = "ballast"
MSET_WHEN_FULL = "#!lua flags=allow-oom\nreturn redis.call('MSET', unpack(ARGV))"
"""A full server still takes some writes, such as DEL and LPOP. This one leaves keys to count."""
SETNX_WHEN_FULL = "#!lua flags=allow-oom\nreturn redis.call('SETNX', unpack(ARGV))"


def numbers_in(data: bytes) -> set[int]:
    return set(map(int, KEY.findall(data)))


def in_memory(nodes: Nodes, name: str) -> set[int]:
    """Return the numbers of the keys of a Redis; none if it does not answer."""
    return numbers_in(" ".join(nodes.ask(name, "KEYS", "soak:*") or ()).encode())


class Writer:
    """Writes as the user of applications.

    Attributes:
        sent: the time of each write, by its number.
        confirmed: the numbers of the confirmed writes.
        repeated: the numbers of the writes through the proxy that have run twice.
        has_filled: whether it has tried to fill the set.
    """

    def __init__(self, nodes: Nodes) -> None:
        self.nodes = nodes
        self.sent: dict[int, float] = {}
        self.confirmed: set[int] = set()
        self.repeated: set[int] = set()
        self.has_filled = False
        self._numbers = count()
        self._answered: dict[int, float] = {}
        self._direct_turn, self._proxy_turn = Lock(), Lock()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Hold the single writes of `running` back during the block."""
        with self._direct_turn, self._proxy_turn:
            yield

    def write(self, keys: int = 1000, timeout_s: float = RETURNS_S) -> bool:
        """Write to the master until it confirms; say whether it has in time."""
        return poll(
            lambda: self.write_to(self.nodes.master(), keys),
            timeout_s=timeout_s,
            interval_s=RETRY_S,
        )

    def write_to(self, name: str | None, keys: int) -> bool:
        """Write to a node once; say whether it has confirmed."""
        if name:
            with suppress(redis.RedisError, OSError), self._client(name) as client:
                return self._send(client, keys)
        return False

    def write_through_proxy(self, timeout_s: float = RETURNS_S) -> bool:
        """Write one key through the proxy; say whether that has worked in time."""

        def attempt() -> bool:
            with suppress(redis.RedisError, OSError), self._client(PROXY_NODE) as client:
                self._send_without_wait(client)
                return True
            return False

        return poll(attempt, timeout_s=timeout_s, interval_s=RETRY_S)

    def pad(self) -> bool:
        """Write so much that a replica that hangs gets no later write; say whether that worked."""
        if master := self.nodes.master():
            with suppress(redis.RedisError, OSError), self._client(master) as client:
                for _ in range(PADDING_MB):
                    client.set("padding", bytes(MIB))
                return bool(client.delete("padding"))
        return False

    def fill(self) -> bool:
        """Exceed `maxmemory` with a key that cannot be evicted; say whether the master took it."""
        self.has_filled = True
        return self._on_master("SETRANGE", BALLAST, str(self.nodes.setup.maxmemory_mb * MIB), "x")

    def make_room(self) -> bool:
        """Delete that key; say whether the master took the command."""
        return self._on_master("DEL", BALLAST)

    def _on_master(self, *words: str) -> bool:
        master = self.nodes.master()
        return bool(master) and self.nodes.ask(master, *words, user="app") is not None

    def sent_since(self, moment_s: float) -> set[int]:
        return {number for number, at_s in self.sent.copy().items() if at_s >= moment_s}

    def run_since(self, moment_s: float) -> set[int]:
        """Return the writes that may have run since then: a proxy can hold an earlier one."""
        held = {number for number, at_s in self._answered.copy().items() if at_s >= moment_s}
        return self.sent_since(moment_s) | held

    @contextmanager
    def running(self) -> Iterator[None]:
        """Write single keys during the block: to the master, and through the proxy if any."""
        ended = Event()
        loops = [self._write_until, *([self._use_proxy_until] if self.nodes.setup.proxy else [])]
        threads = [Thread(target=loop, args=(ended,)) for loop in loops]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            ended.set()
            for thread in threads:
                thread.join()

    def _use_proxy_until(self, ended: Event) -> None:
        """Keep each connection until it fails, so that the proxy has to move it."""
        while not ended.wait(RETRY_S):
            with suppress(redis.RedisError, OSError), self._client(PROXY_NODE) as client:
                while not ended.wait(INTERVAL_S):
                    with self._proxy_turn:
                        self._send_without_wait(client)

    def _send_without_wait(self, client: redis.Redis) -> None:
        number = next(self._numbers)
        self.sent[number] = now_s()
        command = ("EVAL", SETNX_WHEN_FULL, "0") if self.has_filled else ("SETNX",)
        if not send(client, *command, f"soak:{number}.", "x"):
            self.repeated.add(number)
        self._answered[number] = now_s()
        self.confirmed.add(number)

    def _write_until(self, ended: Event) -> None:
        while not ended.wait(RETRY_S):
            with suppress(redis.RedisError, OSError):
                if master := self.nodes.master():
                    self._write_some(master, ended)

    def _write_some(self, master: str, ended: Event) -> None:
        with self._client(master) as client:
            for _ in range(WRITES_OF_A_CONNECTION):
                with self._direct_turn:
                    self._send(client, 1)
                if ended.wait(INTERVAL_S):
                    return

    def _client(self, name: str) -> redis.Redis:
        return self.nodes.client(name, user="app", timeout_s=PATIENCE_S)

    def _send(self, client: redis.Redis, keys: int) -> bool:
        numbers = list(islice(self._numbers, keys))
        self.sent.update(dict.fromkeys(numbers, now_s()))
        wanted = self.nodes.setup.min_replicas
        pipeline = client.pipeline(transaction=False)  # WAIT counts for its own connection
        command = ("EVAL", MSET_WHEN_FULL, "0") if self.has_filled else ("MSET",)
        send(pipeline, *command, *(word for number in numbers for word in (f"soak:{number}.", "x")))
        send(pipeline, "WAIT", str(wanted), "500")
        is_confirmed = pipeline.execute()[1] >= wanted
        if is_confirmed:
            self.confirmed.update(numbers)
        return is_confirmed
