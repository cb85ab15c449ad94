"""The load of a drill: several kinds of writers and a reader, in a separate process."""

import gzip
import pickle
import secrets
import subprocess
import sys
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median
from threading import Lock
from typing import Self

import redis

from redis_ha.cluster.reading import client
from redis_ha.cluster.reading.client import redis_client
from redis_ha.drill import external_clients, hooks
from redis_ha.drill.clients import (
    CONFIRMED,
    PROXIED,
    ClientSettings,
    client_settings,
    set_and_wait,
)
from redis_ha.drill.external_clients import ExternalClient
from redis_ha.drill.history import SITE_PAGE, History, Operation
from redis_ha.drill.hooks import Progress, VisitedSite, WebProgram
from redis_ha.drill.web_history import ALL_KINDS, OF_SITE, VISIT_KINDS
from redis_ha.drill.worker import WorkerConfig, WriterConfig
from redis_ha.errors import RedisHaError, TimedOut
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.roles import TYPO3, WEB
from redis_ha.templates import PROJECT
from redis_ha.text import last_line, unknown_name
from redis_ha.wait import now_s, wait_until


@dataclass(frozen=True)
class Load:
    """Writers of one kind and their writes per second."""

    kind: str
    writers: int
    rate_per_s: float


LOADS = (
    Load(CONFIRMED, 4, 450),
    Load("unconfirmed", 1, 250),
    Load("naive", 1, 250),
    Load("role", 1, 250),
)
PROXY_LOAD = Load(PROXIED, 2, 125)
READS_PER_S = 100
FULL_LOAD = 50
"""Number of writes for measuring the capacity of the nodes."""
ENOUGH = 0.5


def load_share(environment: Environment, master: Node, confirmations: int) -> float:
    """Return the share of the full load that the nodes can handle: 1, or less on slow nodes.

    All clients together should not write more often than one client could that waits for replicas
    after each write: more load would measure queues. Nodes that can handle half of the full load
    get all of it: tests have shown that they cope.
    """
    with redis_client(environment, master) as client:
        key = f"redis-ha:pace:{secrets.token_hex(4)}"
        times = []
        for _ in range(FULL_LOAD):
            start_s = now_s()
            with suppress(redis.ResponseError):  # the load reports refused writes later
                set_and_wait(client, key, confirmations)
            times.append(now_s() - start_s)
        client.delete(key)
    full_per_s = sum(load.writers * load.rate_per_s for load in LOADS)
    share = 1 / (median(times) * full_per_s)
    return share if share < ENOUGH else 1.0


def writers(
    environment: Environment,
    sides: Sequence[Sequence[str]],
    confirmations: int,
    share: float = 1.0,
    proxy: ClientSettings | None = None,
) -> tuple[WriterConfig, ...]:
    """Return the configuration of every writer; clients with WAIT alternate between the sides.

    Args:
        sides: groups of nodes that the clients of other groups cannot reach; none for one group.
        confirmations: number of replicas that confirm each write of clients with WAIT.
        share: share of the full load, see `load_share`.
        proxy: the settings of the clients of a proxy; None for no such clients.
    """
    all_nodes = client_settings(environment)
    groups = [client_settings(environment, side) for side in sides] or [all_nodes]
    loads = {load: groups if load.kind == CONFIRMED else [all_nodes] for load in LOADS}
    loads |= {PROXY_LOAD: [proxy]} if proxy else {}
    return tuple(
        WriterConfig(
            f"{load.kind}-{number + 1}",
            settings[number % len(settings)],
            load.rate_per_s * share,
            confirmations if load.kind == CONFIRMED else 0,
        )
        for load, settings in loads.items()
        for number in range(load.writers)
    )


CLIENT_KINDS = (*VISIT_KINDS, *external_clients.EXTERNAL_KINDS)
"""The optional kinds of client."""


def require_clients(environment: Environment, kinds: Collection[str]) -> dict[str, str]:
    """Check that these optional clients can run; return the versions of third-party clients.

    Raises:
        RedisHaError: a kind is unknown, or a program or node is missing for it.
    """
    if unknown := [kind for kind in kinds if kind not in CLIENT_KINDS]:
        raise RedisHaError(unknown_name("kind of client", unknown[0], CLIENT_KINDS))
    require_web_node(environment, kinds)
    return external_clients.client_versions(environment, kinds)


def require_web_node(environment: Environment, kinds: Collection[str]) -> list[Node]:
    """Return the node that runs the web clients among these kinds; no node if there are none.

    Raises:
        RedisHaError: no node has the role that they need.
    """
    kinds = [kind for kind in kinds if kind in VISIT_KINDS]
    role = TYPO3 if set(kinds) & set(OF_SITE) else WEB
    nodes = environment.nodes_with(role) if kinds else []
    if kinds and not nodes:
        raise RedisHaError(
            f"--clients: {', '.join(kinds)}: no node of `{environment.topology.name}` has the role "
            f"`{role}`"
        )
    return nodes[:1]


WRITES = 50
"""Acknowledged writes of each kind of client that show that the load runs."""
SITE_PAGES = 20
"""The same for the pages of `--site`."""


def _others(config: WorkerConfig) -> list[str]:
    """Return the kinds of clients that return in their own time: of a proxy, library or site."""
    has_proxy = any(writer.client.startswith(PROXIED) for writer in config.writers)
    return [
        *([PROXIED] if has_proxy else []),
        *(client.kind for client in config.external_clients),
        *([SITE_PAGE] if config.site else []),
    ]


def slowest_kind(history: History, config: WorkerConfig) -> Progress:
    """Return the progress of the kind of client that is furthest from being ready."""
    acknowledged = [op for op in history if op.acknowledged]
    counts = Counter(op.kind for op in acknowledged)
    required = {load.kind: WRITES for load in LOADS}
    required |= {kind: SITE_PAGES if kind == SITE_PAGE else WRITES for kind in _others(config)}
    progress = [Progress(kind, counts[kind], needed) for kind, needed in required.items()]
    for web_load in config.web_loads:
        progress += web_load.warm_up(acknowledged)
    return min(progress, key=lambda of_kind: of_kind.done / of_kind.required)


WORKER_COMMAND = (sys.executable, "-P", "-m", "redis_ha.drill.worker")
ENDS_S = 15
STEADY_S = 60
"""Time for the first writes: visitors of a TYPO3 site log in first, and a machine may be busy."""


class Workload:
    """Runs the load until the context manager exits.

    Args:
        history_file: the CSV file for the operations; compressed at the end.
        confirmations: number of replicas that confirm each write of clients with WAIT; by default
            `min_replicas_to_write` of the inventory.
        share: share of the full load, see `load_share`.
        web_loads: load of the web nodes, see `visitor_config`.
        external_clients: third-party clients, see `external_clients.external_clients`.
        site: a site that gets visitors from this machine.
        proxy: the settings of the clients of a proxy, see `proxy.tunnel`.
    """

    def __init__(
        self,
        environment: Environment,
        history_file: Path,
        *,
        sides: Sequence[Sequence[str]] = (),
        confirmations: int | None = None,
        share: float = 1.0,
        web_loads: Sequence[WebProgram] = (),
        external_clients: Sequence[ExternalClient] = (),
        site: VisitedSite | None = None,
        proxy: ClientSettings | None = None,
    ) -> None:
        if confirmations is None:
            confirmations = environment.topology.redis.min_replicas_to_write
        self.history = History()
        self.prefix = f"redis-ha:drill:{secrets.token_hex(4)}"
        self._file = history_file
        self._config = WorkerConfig(
            prefix=self.prefix,
            history=str(history_file),
            writers=writers(environment, sides, confirmations, share, proxy),
            settings=client_settings(environment),
            reads_per_s=READS_PER_S * share,
            web_loads=tuple(web_loads),
            external_clients=tuple(external_clients),
            site=site,
        )
        self._read_bytes = 0
        self._lock = Lock()

    def __enter__(self) -> Self:
        self._file.parent.mkdir(parents=True, exist_ok=True)
        self._file.touch()
        # In its own process group Ctrl-C does not reach it: the drill stops it in time.
        self._process = subprocess.Popen(
            WORKER_COMMAND,
            stdin=subprocess.PIPE,
            stderr=subprocess.PIPE,
            process_group=0,
            cwd=PROJECT,
        )
        with suppress(BrokenPipeError):  # `wait_warm` reports a process that has exited
            if self._process.stdin:
                self._process.stdin.write(pickle.dumps(self._config))
                self._process.stdin.flush()
        return self

    def __exit__(self, *error: object) -> None:
        process = self._process
        try:
            process.communicate(timeout=ENDS_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.communicate()
        self.read_history()
        with gzip.open(f"{self._file}.gz", "wb", compresslevel=3) as target:
            target.write(self._file.read_bytes())
        with self._lock:
            self._file.unlink()

    def read_history(self) -> History:
        """Read new operations from the file and return the whole history; safe in any thread."""
        with self._lock:
            if self._file.exists():  # a compressed file was read completely
                with self._file.open("rb") as file:
                    file.seek(self._read_bytes)
                    lines, newline, _ = file.read().rpartition(b"\n")
                self._read_bytes += len(lines + newline)
                self.history.read(lines.decode().splitlines())
        return self.history

    def wait_warm(self) -> None:
        """Wait until every kind of client has written, from now on.

        Raises:
            TimedOut: one has not, so a drill would prove nothing. The message names it, and
                quotes the last error.
        """
        before, since_s = len(self.read_history()), now_s()

        def progress() -> Progress:
            self._check()
            return slowest_kind(History(list(self.read_history())[before:]), self._config)

        def describe(slowest: Progress) -> str:
            # Another kind's timeout does not explain the wait, but a server's refusal does.
            relevant = History(op for op in self.history if op.kind == slowest.kind or op.refused)
            failure = last_failure(relevant, since_s)
            return f"{slowest.done} of {slowest.required} from {slowest.kind}{failure}"

        wait_until(
            progress,
            accept=lambda slowest: slowest.done >= slowest.required,
            show=describe,
            what="acknowledged writes from every kind of client",
            timeout_s=STEADY_S,
        )

    def wait_for_external(self, since_s: float, timeout_s: float) -> None:
        """Wait until proxy, third-party clients and site work again, at most for `timeout_s`."""
        deadline_s = now_s() + timeout_s
        for kind in _others(self._config):
            self.wait_for(
                partial(History.acknowledged_after, after_s=since_s, kinds={kind}),
                f"a write of {kind}",
                max(0.0, deadline_s - now_s()),
            )

    def wait_for(
        self, find: Callable[[History], Operation | None], what: str, timeout_s: float
    ) -> Operation | None:
        """Wait for an operation; return None if it does not come in time.

        Raises:
            RedisHaError: the load process has exited; the message has the reason.
        """

        def find_new() -> Operation | None:
            self._check()
            return find(self.read_history())

        with suppress(TimedOut):
            return wait_until(find_new, what=what, timeout_s=timeout_s)
        return None

    def _check(self) -> None:
        if self._process.poll() is not None:
            output = self._process.stderr.read() if self._process.stderr else b""
            reason = last_line(output.decode(errors="replace"))
            raise RedisHaError(f"the load process exited: {reason}")


def last_failure(history: History, since_s: float) -> str:
    """Describe the last failed write after `since_s`; empty without one."""
    direct = History(op for op in history if op.kind != PROXIED)  # these name their node
    last = direct.last_failure(since_s) or history.last_failure(since_s)
    if last is None:
        return ""
    if last.kind in ALL_KINDS:
        return f"; the last page of {last.kind} failed: {last.error}"
    if last.refused:
        return f"; {client.server_error(last.node or 'the master', 'SET', str(last.error))}"
    return f"; the last write failed: {last.error}"


def visitor_config(
    environment: Environment, kinds: Collection[str], requests_per_s: float | None = None
) -> tuple[WebProgram, ...]:
    """Return the load of the web node.

    Args:
        kinds: kinds of client; only `VISIT_KINDS` are used.
        requests_per_s: page requests per second, for sessions and for the TYPO3 site each; None for
            the defaults.
    """
    return tuple(
        hooks.WEB_LOAD.required_of(WEB)(environment, node, kinds, requests_per_s)
        for node in require_web_node(environment, kinds)
    )
