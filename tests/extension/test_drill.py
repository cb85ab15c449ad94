"""Two web servers with the default settings under faults, and the speed of a cached page.

Limits on time count only with `--night`.
"""

import signal
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from threading import Lock

import pytest

from redis_ha.wait import wait_until
from tests.extension.redis_set import RedisSet
from tests.extension.releases import earlier_release
from tests.extension.web_site import STORIES, Pool, pool
from tests.php.servers import ADDRESS, Server
from tests.suites.support.typo3_user import visitor_of

pytestmark = [pytest.mark.night, pytest.mark.needs("TYPO3"), pytest.mark.needs("MariaDB")]

BEFORE_S, FAULT_S, AFTER_S = 2.0, 12.0, 4.0
PAGES_PER_S, EDITS_PER_S, VISITS_PER_S = 16, 1, 2
MOST_OPEN = 12
"""A busy machine gets fewer requests of a kind, instead of an endless queue."""
CHILDREN = 12
"""Each pool has a process for every request that waits, and some for pages."""
EDITED = range(1, 6)
SPOILED = 19
CURRENT_S = 1.1
"""Another web server sees a new generation after a second."""
TimeLimit = Callable[[float, float], None]
Show = Callable[..., None]


@pytest.fixture
def show(capsys: pytest.CaptureFixture[str]) -> Show:
    """Return a function that prints figures also if the test passes."""

    def write(*parts: str) -> None:
        with capsys.disabled():
            sys.stdout.write(f"\n{' '.join(parts)}\n")

    return write


@contextmanager
def stopped(servers: list[Server]) -> Iterator[None]:
    for server in servers:
        server.stop()
    yield
    for server in servers:
        server.start()


@contextmanager
def hung(servers: list[Server]) -> Iterator[None]:
    for server in servers:
        server.process.send_signal(signal.SIGSTOP)
    yield
    for server in servers:
        server.process.send_signal(signal.SIGCONT)


FAULTS = {
    "kill": lambda servers: stopped([servers.first]),
    "hang": lambda servers: hung([servers.first]),
    "replicas-stopped": lambda servers: stopped(servers.replicas),
    "all-stopped": lambda servers: stopped(servers.servers),
    "full": lambda servers: servers.first.configured(maxmemory="1"),
}
FAILOVERS = ("kill", "hang")
"""These cause no error. The other faults last longer than requests wait."""


class Load:
    """Readers without a session, two members and an editor, who use two web servers in turns."""

    def __init__(self, pools: list[Pool]) -> None:
        self.pools = pools
        self.members = [web.member() for web in pools]
        self.pages: list[tuple[int, float]] = []
        self.visitors: list[str | None] = []
        self.texts: dict[int, str] = {}
        self.stale: list[int] = []
        self.editing = {story: Lock() for story in EDITED}
        self.is_running = True

    def read(self, number: int) -> None:
        path = "now" if number % 5 == 0 else f"story-{EDITED[number // 2 % len(EDITED)]}"
        self.pages.append(self.pools[number % 2].timed(path))

    def visit(self, number: int) -> bool:
        status, page = self.members[number % 2].request("members")
        assert status in {200, 503}
        self.visitors.append(visitor_of(page)[0] if status == 200 else None)
        return status == 200

    def edit(self, number: int) -> None:
        story = EDITED[number % len(EDITED)]
        with self.editing[story]:
            self.texts[story] = self.pools[number % 2].edit(story)
            time.sleep(CURRENT_S)
            self.check(story)

    def check(self, story: int) -> None:
        self.stale += [story for web in self.pools if self.texts[story] not in web.story(story)]

    def repeat(self, request: Callable[[int], object], per_s: float) -> None:
        """Start requests at a fixed rate, also while earlier ones wait."""
        start, futures = time.monotonic(), []
        with ThreadPoolExecutor(MOST_OPEN) as threads:
            for number in count():
                if not self.is_running:
                    break
                if sum(not future.done() for future in futures) < MOST_OPEN:
                    futures.append(threads.submit(request, number))
                time.sleep(max(0, start + (number + 1) / per_s - time.monotonic()))
        for future in futures:
            future.result()

    @contextmanager
    def running(self) -> Iterator[None]:
        rates = {self.read: PAGES_PER_S, self.visit: VISITS_PER_S, self.edit: EDITS_PER_S}
        with ThreadPoolExecutor() as threads:
            futures = [threads.submit(self.repeat, *rate) for rate in rates.items()]
            try:
                yield
            finally:
                self.is_running = False
        for future in futures:
            future.result()


@pytest.mark.parametrize("fault", FAULTS)
def test_pages_and_sessions_survive_a_fault(
    site: Path, redis_set: RedisSet, fault: str, time_limit: TimeLimit, show: Show
) -> None:
    defaults = {"servers": redis_set.settings}
    persistent = {"servers": redis_set.settings | {"persistent": True}}
    with (
        pool(site, persistent, children=CHILDREN) as one,
        pool(site, defaults, children=CHILDREN, manager="dynamic") as two,
    ):
        one.act("flush")
        load = Load([one, two])
        for number in range(2 * len(EDITED)):  # fills PHP's opcode cache
            load.read(number)
        load.pages.clear()
        with load.running():
            time.sleep(BEFORE_S)
            with FAULTS[fault](redis_set):
                time.sleep(FAULT_S)
            redis_set.wait_writable()
            time.sleep(AFTER_S)
        for story in load.texts:
            load.check(story)
        wait_until(lambda: load.visit(0) and load.visit(1), what="sessions work", timeout_s=90)

    users = load.visitors
    errors = sum(status != 200 for status, _ in load.pages)
    slowest_s = max(seconds for _, seconds in load.pages)
    show(
        f"{fault}: {errors} errors in {len(load.pages)} pages, the slowest {slowest_s:.2f} s;",
        f"{len(load.stale)} stale; {users.count('')} logouts and {users.count(None)} times 503",
        f"in {len(users)} requests with a session",
    )
    assert (errors, load.stale, users.count("")) == (0, [], 0)
    assert fault not in FAILOVERS or None not in users
    assert "exited on signal" not in (two.folder / "php.log").read_text()
    time_limit(slowest_s, 1.0)


def after_fatal_error_s(web: Pool) -> float:
    """Return how long a cached page takes while five requests follow one with a fatal error."""
    web.story(1)
    assert web.timed(f"story-{SPOILED}")[0] == 500
    with ThreadPoolExecutor() as threads:
        spoiled = threads.map(web.timed, [f"story-{SPOILED}"] * 5)
        time.sleep(0.1)
        status, seconds = web.timed("story-1")
        assert [status, *(status for status, _ in spoiled)] == [200] + [500] * 5
    return seconds


def test_a_fatal_error_holds_up_no_other_page(
    site: Path, redis_set: RedisSet, time_limit: TimeLimit, show: Show
) -> None:
    settings = {"servers": redis_set.settings, "lockLifetimeS": 3600}
    with pool(site, settings) as ours, pool(site, settings | {"lockPriority": 0}) as files:
        ours.act("spoil", STORIES + SPOILED)
        rounds = [(after_fatal_error_s(ours), after_fatal_error_s(files)) for _ in range(3)]
        assert (ours.folder / "php.log").read_text().count("Allowed memory size") == 3 * 6

    ours_s, files_s = map(statistics.median, zip(*rounds, strict=True))
    show(f"after a fatal error: {ours_s:.2f} s, with file locks {files_s:.2f} s")
    time_limit(ours_s, 1.5 * files_s + 0.1)


def test_a_cached_page_is_as_fast_as_with_typo3s_backend(
    site: Path, redis_set: RedisSet, show: Show, time_limit
) -> None:
    master = {"hostname": ADDRESS, "port": redis_set.first.port}
    caches = {
        name: {
            "backend": r"TYPO3\CMS\Core\Cache\Backend\RedisBackend",
            "options": master | {"password": redis_set.first.password, "database": database},
        }
        for database, name in enumerate(("hash", "pages", "rootline"), 8)
    }
    variables = {"SYS": {"caching": {"cacheConfigurations": caches}}}
    with (
        pool(site, {"servers": redis_set.settings}) as ours,
        pool(site, variables=variables) as core,
    ):
        assert ours.is_cached(1)
        assert core.is_cached(1)
        times = {ours: [], core: []}
        for web in [ours, core, core, ours] * 300:
            times[web].append(web.timed("story-1")[1])

    ours_ms, core_ms = (1000 * statistics.median(seconds) for seconds in times.values())
    show(f"a cached page: {ours_ms:.2f} ms, with TYPO3's backend {core_ms:.2f} ms")
    time_limit(ours_ms, 1.05 * core_ms)


@pytest.fixture
def releases(site: Path, redis_set: RedisSet, tmp_path: Path) -> Iterator[list[Pool]]:
    """Serve the site with the extension of 0.6.0, and with the present one."""
    settings = {"servers": redis_set.settings}
    with (
        pool(earlier_release(site, tmp_path, "0.6.0"), settings) as old,
        pool(site, settings) as new,
    ):
        for web in (old, new):
            wait_until(lambda web=web: web.is_cached(1), what="a cached page", timeout_s=60)
        yield [old, new]


@pytest.mark.night
@pytest.mark.parametrize("path", ["story-1", "members"])
def test_a_page_is_as_fast_as_with_the_released_extension(
    releases: list[Pool], path: str, show: Show, time_limit: TimeLimit
) -> None:
    users = [web.member() if path == "members" else web.user() for web in releases]
    times: list[list[float]] = [[], []]
    for number in [0, 1, 1, 0] * 150:
        start = time.monotonic()
        users[number].load(path)
        times[number].append(time.monotonic() - start)

    old_ms, new_ms = (1000 * statistics.median(seconds) for seconds in times)
    show(f"{path}: {new_ms:.2f} ms, with 0.6.0 {old_ms:.2f} ms")
    time_limit(new_ms, 1.05 * old_ms)


@pytest.mark.night
def test_the_probe_of_a_hung_master_costs_a_page_little(
    releases: list[Pool], redis_set: RedisSet, show: Show, time_limit: TimeLimit
) -> None:
    with hung([redis_set.first]), ThreadPoolExecutor() as threads:
        (_, old_s), (status, new_s) = threads.map(lambda web: web.timed("story-1"), releases)

    show(f"the first page with a hung master: {new_s:.2f} s, with 0.6.0 {old_s:.2f} s")
    assert status == 200
    time_limit(new_s, old_s + 0.5)
