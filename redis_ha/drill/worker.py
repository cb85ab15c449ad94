"""The load process of a drill; `Workload` starts and stops it.

It reads its configuration from standard input, so that no password is visible in argv. That is a
pickle, because the optional services add objects of their own. The process writes the history file
and exits when its standard input is closed.
"""

import csv
import json
import os
import pickle
import subprocess
import sys
import tempfile
import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import cycle
from pathlib import Path
from typing import IO, Any

import redis

from redis_ha.cluster.reading import client as cluster_client
from redis_ha.drill.clients import (
    CONFIRM_MS,
    CONFIRMED,
    KINDS,
    ClientSettings,
    NoMaster,
    WritingClient,
    set_and_wait,
)
from redis_ha.drill.external_clients import ExternalClient
from redis_ha.drill.history import COLUMNS, RAN_TWICE, READER, Operation, Outcome, to_row
from redis_ha.drill.hooks import ClientProgram, VisitedSite, WebProgram
from redis_ha.providers import routes
from redis_ha.text import last_line
from redis_ha.wait import now_s, ticks

FIRST_REQUESTS = 20
CLOCK_INTERVAL_S = 0.25
"""Interval between clock requests."""
SAMPLES = 40
"""Number of clock replies to keep: the last 10 s. The fastest one counts."""


class NodeClock:
    """The offset between this machine's clock and a program's clock."""

    def __init__(self) -> None:
        self._sent_s: dict[str, float] = {}
        self._samples: deque[tuple[float, float]] = deque(maxlen=SAMPLES)

    def request(self) -> str:
        """Return the next clock request; it must be sent at once."""
        name = str(len(self._sent_s))
        self._sent_s[name] = now_s()
        return f"clock {name}\n"

    def add_reply(self, name: str, remote_s: float) -> None:
        """Add the reply to a request; its maximum error is half of the response time."""
        received_s, sent_s = now_s(), self._sent_s[name]
        self._samples.append((received_s - sent_s, (sent_s + received_s) / 2 - remote_s))

    def to_local_s(self, remote_s: float) -> float:
        """Convert a time of the other clock to the clock of this machine."""
        return min(self._samples)[1] + remote_s


class ClientProcess:
    """A running client program.

    Args:
        on_operation: takes each operation, with times on the clock of this machine.
    """

    def __init__(
        self, task: ClientProgram, prefix: str, on_operation: Callable[[Operation], object]
    ) -> None:
        self._task, self._prefix, self._on_operation = task, prefix, on_operation
        self._clock = NodeClock()

    def run(self, done: threading.Event) -> str | None:
        """Run until `done` is set; return the reason if the program exits earlier."""
        with (
            tempfile.TemporaryFile("w+", errors="replace") as errors,
            subprocess.Popen(
                self._task.command,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
            ) as process,
        ):
            if process.stdin is None or process.stdout is None:
                raise RuntimeError("the process has no pipes")
            sender = threading.Thread(target=partial(self._send, process.stdin, process, done))
            sender.start()
            for line in process.stdout:
                with suppress(ValueError):  # a login may print other lines
                    self._read(json.loads(line))
            sender.join()
            process.wait()
            errors.seek(0)
            reason = last_line(errors.read())
        return None if done.is_set() else f"{self._task.name}: {reason}"

    def _send(self, pipe: IO[str], process: subprocess.Popen[str], done: threading.Event) -> None:
        """Send the configuration, and clock requests until the end."""

        def send(line: str) -> None:
            pipe.write(line)
            pipe.flush()

        with suppress(BrokenPipeError, ValueError):
            for _ in range(FIRST_REQUESTS):
                send(self._clock.request())
                done.wait(0.01)
            send(f"{self._task.config_line(self._prefix)}\n")
            while process.poll() is None and not done.wait(CLOCK_INTERVAL_S):
                send(self._clock.request())
        with suppress(BrokenPipeError):
            pipe.close()

    def _read(self, row: Any) -> None:
        match row:
            case {"clock": str(name), "at_s": float() | int() as at_s}:
                self._clock.add_reply(name, at_s)
            case [str(client), str(key), from_s, to_s, outcome, node, error]:
                self._on_operation(
                    Operation(
                        client=client,
                        key=key,
                        invoked_s=self._clock.to_local_s(float(from_s)),
                        ended_s=self._clock.to_local_s(float(to_s)),
                        outcome=Outcome(outcome),
                        node=self._task.servers.get(node),
                        error=error or None,
                    )
                )


BACK_OFF_S = 0.01
"""Pause of a client after a failure."""
FLUSH_S = 0.05


@dataclass(frozen=True)
class WriterConfig:
    """The configuration of one writer.

    Args:
        client: its name, KIND-NUMBER.
        settings: its connection settings.
        rate_per_s: writes per second.
        confirmations: number of replicas that must confirm each write (WAIT).
    """

    client: str
    settings: ClientSettings
    rate_per_s: float
    confirmations: int = 0


@dataclass(frozen=True)
class WorkerConfig:
    """The configuration of the load process.

    Args:
        prefix: prefix of all keys of this drill.
        reads_per_s: reads per second, from each node in turn.
        web_loads: load of the web nodes.
        external_clients: third-party clients.
        site: a site that gets visitors from this machine.
        published: see `routes.published`.
    """

    prefix: str
    history: str
    writers: tuple[WriterConfig, ...]
    settings: ClientSettings
    reads_per_s: float
    web_loads: tuple[WebProgram, ...] = ()
    external_clients: tuple[ExternalClient, ...] = ()
    site: VisitedSite | None = None
    published: dict[str, dict[int, int]] = field(default_factory=routes.published.copy)


class Worker:
    """The writers and the reader of one drill, one thread each.

    Args:
        stop: takes the reason why the load cannot continue.
    """

    def __init__(self, config: WorkerConfig, stop: Callable[[str], object] = sys.exit) -> None:
        self._config, self._stop = config, stop
        self._done = threading.Event()
        self._ended = threading.Event()
        self._operations: deque[Operation] = deque()
        self._recent: deque[str] = deque(maxlen=1)

    def run(self, control: IO[str]) -> None:
        """Run until `control` is closed."""
        routes.published.update(self._config.published)
        programs: tuple[ClientProgram, ...] = (
            *self._config.web_loads,
            *self._config.external_clients,
        )
        threads = [
            *(threading.Thread(target=partial(self._write, w)) for w in self._config.writers),
            threading.Thread(target=self._read),
            *(threading.Thread(target=partial(self._run_program, task)) for task in programs),
        ]
        if site := self._config.site:
            threads += (
                threading.Thread(target=self._visit, args=(requests,))
                for requests in site.visitors(self._done)
            )
        saver = threading.Thread(target=self._save)
        for thread in (*threads, saver):
            thread.start()
        control.read()
        self._done.set()
        for thread in threads:
            thread.join()
        self._ended.set()
        saver.join()

    def _write(self, writer: WriterConfig) -> None:
        kind = writer.client.rpartition("-")[0]
        client = KINDS[kind](writer.settings)
        prefix = f"{self._config.prefix}:{writer.client}"
        for number, _ in enumerate(ticks(1 / writer.rate_per_s)):
            if self._done.is_set():
                break
            key, invoked_s = f"{prefix}:{number}", now_s()
            outcome, error = try_write(client, key, writer.confirmations)
            operation = Operation(
                writer.client, key, invoked_s, now_s(), outcome, client.node, error
            )
            self._operations.append(operation)
            if not operation.acknowledged:
                client.failed()
                self._done.wait(BACK_OFF_S)
            elif kind == CONFIRMED:
                self._recent.append(key)

    def _visit(self, requests: Iterator[Operation]) -> None:
        for operation in requests:
            self._operations.append(operation)

    def _run_program(self, task: ClientProgram) -> None:
        program = ClientProcess(task, self._config.prefix, self._operations.append)
        if reason := program.run(self._done):
            self._stop(reason)

    def _read(self) -> None:
        """Read the last acknowledged write, from each node in turn."""
        settings = self._config.settings
        nodes = cycle([(name, settings.connect(host)) for name, host in settings.nodes.items()])
        for _ in ticks(1 / self._config.reads_per_s):
            if self._done.is_set():
                break
            if self._recent:
                self._operations.append(_read_status(*next(nodes), self._recent[-1]))

    def _save(self) -> None:
        """Write the operations to the history file in the background."""
        with Path(self._config.history).open("w", encoding="utf-8", newline="") as file:
            rows = csv.writer(file)
            rows.writerow(COLUMNS)
            ended = False
            while not ended:
                ended = self._ended.wait(FLUSH_S)
                while self._operations:
                    rows.writerow(to_row(self._operations.popleft()))
                file.flush()


def try_write(
    client: WritingClient, key: str, confirmations: int, confirm_ms: int = CONFIRM_MS
) -> tuple[Outcome, str | None]:
    """Write a key once and return the result."""
    try:
        result, confirmed = set_and_wait(client.get(), key, confirmations, confirm_ms)
    except NoMaster as error:
        return Outcome.FAILED, str(error)
    except redis.RedisError as error:
        result, confirmed = error, 0
    if isinstance(result, redis.RedisError):  # READONLY, NOREPLICAS, MISCONF, … or no reply
        if reply := cluster_client.server_reply(result):
            return Outcome.FAILED, reply
        return Outcome.INDETERMINATE, type(result).__name__
    if confirmed < confirmations:
        return Outcome.INDETERMINATE, f"confirmed by {confirmed} of {confirmations} replicas"
    return Outcome.ACKNOWLEDGED, RAN_TWICE if result is None else None


def _read_status(node: str, client: redis.Redis, key: str) -> Operation:
    invoked_s = now_s()
    error = None
    try:
        outcome = Outcome.FRESH if client.get(key) == key else Outcome.STALE
    except redis.RedisError as reason:
        outcome, error = Outcome.FAILED, type(reason).__name__
    return Operation(f"{READER}-1", key, invoked_s, now_s(), outcome, node, error)


def main() -> None:
    """Read the configuration from standard input and run the load."""
    config = pickle.load(sys.stdin.buffer)  # noqa: S301 - a pipe from the parent process
    Worker(config, _stop).run(sys.stdin)


def _stop(reason: str) -> None:
    """Exit the process from any of its threads."""
    sys.stderr.write(f"{reason}\n")
    sys.stderr.flush()
    os._exit(1)


if __name__ == "__main__":
    main()
