"""The Prometheus exporter. It queries the set on each scrape, so it never serves stale values."""

import gc
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import prometheus_client
from prometheus_client.core import Metric

from redis_ha import state
from redis_ha.concurrency import SingleFlight
from redis_ha.errors import Diagnosis, RedisHaError
from redis_ha.monitor import metrics, reading
from redis_ha.monitor.changes import MasterChanges
from redis_ha.monitor.proxies import Proxies
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log
from redis_ha.text import endpoint, printable

GC_OBJECTS = 2000
"""Allocations between garbage collections. This program's default is tuned for short commands."""


class Exporter:
    """Collects the metrics of one set. Concurrent scrapes share one reading.

    Args:
        find: returns the set as it is now, with the current passwords.
        log: receives the problems as text whenever they change.
        counts_changes: False for a single reading, which cannot observe a change.
    """

    latest: reading.Reading | RedisHaError
    """The source of the metrics that were collected last."""

    def __init__(
        self,
        name: str,
        find: Callable[[], Environment],
        log: Log,
        proxies: Proxies | None = None,
        *,
        counts_changes: bool = True,
    ) -> None:
        self._name, self._find, self._log, self._proxies = name, find, log, proxies
        self._changes = MasterChanges()
        self._counts = self._changes.counts if counts_changes else {}
        self._update = SingleFlight(self._refresh)
        self._metrics: list[Metric] = []
        self._logged: set[tuple[str, str]] = set()

    def collect(self) -> list[Metric]:
        """Query the set, and return its metrics."""
        self._update()
        return self._metrics

    def wait(self) -> None:
        """Wait for a running reading. A thread that uses TLS during exit can crash the program."""
        self._update.wait()

    def text(self) -> str:
        """Return the metrics in the text format of Prometheus."""
        return prometheus_client.generate_latest(self).decode()

    def write(self, path: Path) -> None:
        """Replace a file for the textfile collector of node_exporter."""
        state.write_private(path, self.text(), mode=0o644)

    def _refresh(self) -> None:
        self.latest = self._read()
        self._metrics = metrics.families(self._name, metrics.samples(self.latest, self._counts))

    def _read(self) -> reading.Reading | RedisHaError:
        try:
            now = reading.read(self._find(), self._proxies)
        except RedisHaError as error:
            self._report(error.diagnoses)
            return error
        self._changes.observe(now.verdict.snapshot, has_command=now.has_command)
        self._report(now.findings)
        return now

    def _report(self, problems: list[Diagnosis]) -> None:
        places = set(map(metrics.place, problems))
        if places != self._logged:
            self._log(printable("; ".join(map(str, problems))) or "no problems")
        self._logged = places


@contextmanager
def serving(exporter: Exporter, address: str, port: int) -> Iterator[None]:
    """Serve the metrics during the block.

    Raises:
        RedisHaError: the address does not belong to this machine, or the port is in use.
    """
    registry = prometheus_client.CollectorRegistry()
    registry.register(exporter)
    prometheus_client.ProcessCollector(registry=registry)
    try:
        server, _ = prometheus_client.start_http_server(port, address, registry)
    except OSError as error:
        problem = f"cannot listen on {endpoint(address, port)}: {error.strerror}"
        raise RedisHaError(problem, fix="choose another address or port with --listen") from None
    gc.freeze()
    gc.set_threshold(GC_OBJECTS)
    try:
        yield
    finally:
        server.shutdown()
        server.server_close()
        exporter.wait()
