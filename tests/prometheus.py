"""A real Prometheus: the package of Debian or Ubuntu, unpacked in the user's cache."""

import json
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlencode

from filelock import FileLock

from redis_ha import proc
from redis_ha.nodes.pages import open_page
from redis_ha.wait import wait_until
from tests.servers import FETCH_TIMEOUT_S

FOLDER = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "redis-ha", "prometheus")


def program(name: str) -> str:
    """Return the path of `prometheus` or `promtool`; fetch it if it is missing.

    Debian 12 has both in one package, later releases have one for each.
    """
    path = FOLDER / "usr" / "bin" / name
    FOLDER.mkdir(parents=True, exist_ok=True)
    with FileLock(f"{FOLDER}.lock"):
        for package in ("prometheus", name):
            if not path.exists():
                _unpack(package)
    return str(path)


def _unpack(package: str) -> None:
    with TemporaryDirectory() as folder:
        proc.run("apt-get", "download", package, cwd=Path(folder), timeout_s=FETCH_TIMEOUT_S)
        (file,) = Path(folder).glob("*.deb")
        proc.run("dpkg-deb", "--extract", str(file), str(FOLDER), timeout_s=FETCH_TIMEOUT_S)


def get(url: str) -> str:
    """Return a page of this machine."""
    with open_page(url, timeout_s=30) as reply:
        return reply.read().decode()


@dataclass(frozen=True)
class Prometheus:
    """A running Prometheus."""

    address: str

    def query(self, expression: str, since_s: float | None = None) -> list[dict]:
        """Return the series of an expression: now, or since a time."""
        span = {"start": since_s, "end": time.time(), "step": 1} if since_s else {}
        kind = "query_range" if since_s else "query"
        url = f"http://{self.address}/api/v1/{kind}?{urlencode({'query': expression, **span})}"
        return json.loads(get(url))["data"]["result"]

    def last_values(self, selector: str) -> list[float]:
        """Return the last value of each series, also if the last scrape has failed.

        A scrape fails if it takes longer than its interval. `query` then finds no series.
        """
        return [float(one["value"][1]) for one in self.query(f"last_over_time({selector}[5m])")]

    def fired(self, since_s: float | None = None) -> set[str]:
        """Return the names of the alerts that fire, or have fired since a time."""
        series = self.query('ALERTS{alertstate="firing"}', since_s)
        return {one["metric"]["alertname"] for one in series}


@contextmanager
def running(folder: Path, address: str, target: str, scrape: str) -> Iterator[Prometheus]:
    """Run a Prometheus with the rules in a folder, until it has scraped its target."""
    config = {
        "global": {"scrape_interval": scrape},
        "rule_files": ["redis-ha-alerts.yml"],
        "scrape_configs": [{"job_name": "any", "static_configs": [{"targets": [target]}]}],
    }
    (folder / "prometheus.yml").write_text(json.dumps(config))
    command = (program("prometheus"), "--config.file=prometheus.yml", "--log.level=warn")
    flags = ("--storage.tsdb.path=data", f"--web.listen-address={address}")
    prometheus = Prometheus(address)

    def has_scraped() -> bool:
        with suppress(OSError):
            return bool(prometheus.query("up == 1"))
        return False

    with subprocess.Popen((*command, *flags), cwd=folder) as process:
        try:
            wait_until(has_scraped, what="Prometheus scrapes the monitor", timeout_s=120)
            yield prometheus
        finally:
            process.kill()
