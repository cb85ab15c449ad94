"""A real site with the printed settings: the cost of a page, a full cache, and dying requests."""

import random
import re
import statistics
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
import redis

from redis_ha.cluster.judging import memory
from redis_ha.providers import local
from tests import bare_server
from tests.bare_server import free_port
from tests.extension.releases import earlier_release, printed_by
from tests.extension.web_site import WEB, Pool, made, pool
from tests.php.servers import ADDRESS, Server
from tests.suites.support.typo3_user import Typo3User

pytestmark = [
    *(pytest.mark.night, pytest.mark.timeout(900)),
    *(pytest.mark.needs("TYPO3"), pytest.mark.needs("MariaDB")),
]

CERTIFICATE = (
    "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes "
    f"-subj /CN={ADDRESS} -keyout tls.key -out tls.crt"
)
PAGE_BYTES = 30_000
SAMPLES = {"cached": 300, "uncached": 25, "logged in": 50}


@dataclass(frozen=True)
class Master:
    """A Redis with one Sentinel. Both also accept TLS, if the server's build has it."""

    server: Server
    settings: str
    """The lines of `redis.php` that lead to it."""

    def printed(self, commit: str) -> str:
        text = printed_by(commit, self.server, self.server.folder)
        return re.sub(r"'server' => '[^']*'", self.settings, text)


@pytest.fixture
def master(tmp_path: Path) -> Iterator[Master]:
    program, password = local.locate_server(), "a-password"
    server, sentinel = Server(tmp_path / "redis", password), Server(tmp_path, password)
    port, sentinel_port, settings = server.port, sentinel.port, "'connectTimeoutS' => 10.0"
    if b"SSL_CTX_new" in program.read_bytes():
        subprocess.run(CERTIFICATE.split(), cwd=tmp_path, check=True, capture_output=True)
        port, sentinel_port, certificate = free_port(), free_port(), f"{tmp_path}/tls.crt"
        flags = (
            *("--tls-cert-file", certificate, "--tls-key-file", f"{tmp_path}/tls.key"),
            *("--tls-ca-cert-file", certificate, "--tls-auth-clients", "no"),
            *("--tls-replication", "yes", "--tls-port"),
        )
        server.flags, sentinel.flags = (*flags, str(port)), (*flags, str(sentinel_port))
        settings += f", 'tls' => ['cafile' => '{certificate}']"
    config = (
        f"requirepass {password}\nsentinel monitor mymaster {ADDRESS} {port} 1\n"
        f"sentinel auth-pass mymaster {password}"
    )
    server.start()
    with bare_server.running(
        tmp_path, ADDRESS, sentinel.port, config, flags=sentinel.flags, role="sentinel"
    ):
        yield Master(server, f"{settings}, 'sentinels' => '{ADDRESS}:{sentinel_port}'")
    server.stop()


def core_backends(server: Server, *, is_persistent: bool) -> dict[str, Any]:
    """Return TYPO3_CONF_VARS with TYPO3's own Redis backends."""
    login = {"hostname": ADDRESS, "port": server.port, "password": server.password}
    caches = {
        name: {
            "backend": r"TYPO3\CMS\Core\Cache\Backend\RedisBackend",
            "options": login | {"database": number, "persistentConnection": is_persistent},
        }
        for number, name in enumerate(("hash", "pages", "rootline"), 12 if is_persistent else 9)
    }
    sessions = {
        "backend": r"TYPO3\CMS\Core\Session\Backend\RedisSessionBackend",
        "options": login | {"database": 8},
    }
    return {"SYS": {"caching": {"cacheConfigurations": caches}, "session": {"FE": sessions}}}


@dataclass
class Meter:
    """Measures the pages of a pool that has one worker."""

    web: Pool
    client: redis.Redis
    member: Typo3User
    processes: list[int]
    samples: dict[str, list[tuple[int, float]]] = field(default_factory=dict)

    def request(self, kind: str) -> None:
        if kind == "uncached":
            self.web.act("flush")
        replies, used_ms = self._replies(), self._processor_ms()
        assert self.member.session()[0] if kind == "logged in" else self.web.story(1)
        used_ms = self._processor_ms() - used_ms
        self.samples.setdefault(kind, []).append((self._replies() - replies - 1, used_ms))

    def trips(self, kind: str) -> int:
        """Return the lower quartile: Redis also counts its replies to the Sentinel."""
        return sorted(trips for trips, _ in self.samples[kind])[SAMPLES[kind] // 4]

    def processor_ms(self, kind: str) -> float:
        return statistics.mean(used_ms for _, used_ms in self.samples[kind][3:])

    def _replies(self) -> int:
        return self.client.info("stats")["total_writes_processed"]

    def _processor_ms(self) -> float:
        texts = (Path(f"/proc/{pid}/schedstat").read_text() for pid in self.processes)
        return sum(int(text.split()[0]) for text in texts) / 1e6


def test_a_page_costs_less_than_with_typo3s_backend(
    site: Path, master: Master, tmp_path: Path, capsys: pytest.CaptureFixture[str], time_limit
) -> None:
    server, released = master.server, earlier_release(site, tmp_path, "0.8.0")
    candidates = {
        "TYPO3": (site, {"variables": core_backends(server, is_persistent=False)}),
        "TYPO3, persistent": (site, {"variables": core_backends(server, is_persistent=True)}),
        "0.8.0": (released, {"printed": master.printed("0.8.0")}),
        "extension": (site, {"printed": master.printed("HEAD")}),
    }
    meters = {}
    with ExitStack() as stack, server.client as client:
        for name, (folder, options) in candidates.items():
            web = stack.enter_context(pool(folder, children=1, **options))
            meters[name] = Meter(web, client, web.member(), [web.act("pid"), server.process.pid])
        order = random.Random(1)
        for kind, count in SAMPLES.items():
            for _ in range(count):
                for meter in order.sample(list(meters.values()), len(meters)):
                    meter.request(kind)

    with capsys.disabled():
        sys.stdout.write(f"\nThe extension uses TLS: {bool(server.flags)}\n")
        for name, meter in meters.items():
            cells = (
                f"{k}: {meter.trips(k)} trips, {meter.processor_ms(k):.2f} ms" for k in SAMPLES
            )
            sys.stdout.write(f"{name:18} {'; '.join(cells)}\n")
    ours = meters["extension"]
    assert ours.trips("cached") <= 3
    assert all(ours.trips(kind) < meters["0.8.0"].trips(kind) for kind in SAMPLES)
    time_limit(ours.processor_ms("cached"), 1.05 * meters["TYPO3"].processor_ms("cached"))


def test_no_page_of_a_full_cache_is_stale_and_no_warning_is_due(site: Path, master: Master) -> None:
    """Each of two threads reads and edits its own stories. Each variant is a cache entry."""

    def visit(stories: range) -> int:
        chance, renderings = random.Random(stories[0]), set()
        for step in range(600):
            story = chance.choice(stories)
            if step % 30 == 0:
                texts[story] = web.edit(story, PAGE_BYTES)
            page = web.user().load(chance.choice(paths[story]))
            assert texts[story] in page
            renderings.add(made(page))
            assert memory.fixed_share(client.info("everything")) < memory.WARN_SHARE
        return len(renderings)

    with pool(site, printed=master.printed("HEAD")) as web, master.server.client as client:
        paths = {story: web.act("variants", story, 25) for story in range(1, 9)}
        texts = {story: web.edit(story, PAGE_BYTES) for story in paths}
        web.story(9)
        empty = client.info("memory")["used_memory"]
        for path in (path for variants in paths.values() for path in variants):
            web.user().load(path)
        limit = empty + (client.info("memory")["used_memory"] - empty) // 3
        client.config_set("maxmemory-policy", "volatile-ttl", "maxmemory", limit)
        with ThreadPoolExecutor() as threads:
            renderings = sum(threads.map(visit, (range(1, 5), range(5, 9))))
        assert client.info("stats")["evicted_keys"] > 300
        assert renderings < 1150, "some pages come from the cache"


def test_dying_requests_disturb_no_logged_in_visitor(site: Path, master: Master) -> None:
    chance, options = random.Random(1), ("-d", f"auto_prepend_file={WEB}/dying.php")
    variables = {"FE": {"cacheHash": {"excludedParameters": ["dieAt", "by"]}}}
    settings = master.printed("HEAD")
    with pool(site, variables=variables, printed=settings, php=options, children=1) as web:
        dying, counts = web.member(), {web.member(): 1, web.member(): 1}
        for _ in range(200):
            query = f"dieAt={chance.randint(1, 24)}&by={chance.choice(('exit', 'error'))}"
            assert "</html>" not in dying.request(f"members?{query}")[1]
            member = chance.choice(list(counts))
            counts[member] += 1
            assert member.session() == ("visitor", counts[member])
