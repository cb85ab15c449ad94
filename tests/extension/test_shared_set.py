"""Real TYPO3 and PHP sites on local nodes, with nothing but the settings that commands print."""

import os
import shlex
import shutil
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.optional.proxy.role import HANDLER
from redis_ha.wait import wait_until
from tests.bare_server import free_port
from tests.contract import places
from tests.contract.inv import Result
from tests.earlier_releases import check_out
from tests.extension.releases import earlier_release
from tests.extension.web_site import Pool, at, copy_of, pool, running
from tests.php.servers import ADDRESS, PHP
from tests.suites.support import FILES
from tests.suites.support.applications import PROXY_NODE
from tests.suites.support.local_set import NODES, started, succeeded
from tests.suites.support.recipes import repeating
from tests.suites.support.typo3_user import Typo3User, visitor_of

pytestmark = [
    *(pytest.mark.night, pytest.mark.timeout(1800)),
    *(pytest.mark.needs("TYPO3"), pytest.mark.needs("MariaDB")),
    pytest.mark.parametrize("mode", ["sentinel", "proxy"]),
]

NETWORK = 94
MAXMEMORY_MB = 16
PAGE_BYTES = 400_000
TABLES = f"[proxy]\nphp_sessions = true\n{PROXY_NODE}"
BEFORE_NAMES = "0.11.0"
Command = Callable[..., Result]


def typo3_settings(run: Command, folder: Path, *options: str) -> str:
    """Return what `typo3.settings` prints."""
    return run("typo3.settings", "--typo3=13.4", f"--folder={folder}", *options).out


def save_passwords(variables: str, folder: Path) -> None:
    values = dict(line.split("=", 1) for line in shlex.split(variables, comments=True))
    (folder / "redis-password").write_text(values["REDIS_PASSWORD"])
    (folder / "sentinel-password").write_text(values["REDIS_SENTINEL_PASSWORD"])


@contextmanager
def php_site(folder: Path, handler: Path, login: str) -> Iterator[Pool]:
    """Serve a page that counts the visits in a PHP session."""
    folder.mkdir()
    shutil.copy(FILES / "recipes/session.php", folder)
    (folder / "sessions.json").write_text(login)
    site, log = Pool(folder, f"{ADDRESS}:{free_port()}"), folder / "php.log"
    ini = (f"-dauto_prepend_file={handler}/prepend.php", "-doutput_buffering=4096")
    command = ("php", *ini, f"-dsession.save_path={folder}/sessions.json", "-S", site.address)
    with log.open("w") as file, running(*command, cwd=folder, stderr=file):
        wait_until(lambda: "started" in log.read_text(), what="PHP listens", timeout_s=60)
        yield site


def visits(user: Typo3User) -> int:
    return int(user.load("session.php"))


def test_sites_in_a_full_set_keep_their_users_and_share_nothing(
    mode: str, site: Path, tmp_path: Path
) -> None:
    """The blog is a copy too, so it has the live site's encryption key and page numbers."""
    tables = f'[redis]\nmaxmemory = "{MAXMEMORY_MB}mb"\nmaxmemory_policy = "volatile-ttl"\n{TABLES}'
    with started(tmp_path / "shared-set.toml", NETWORK, tables) as nodes, ExitStack() as stack:
        save_passwords(nodes.run("connect", "env", "--no-cache").out, tmp_path)
        printed = partial(typo3_settings, nodes.run, tmp_path, f"--mode={mode}")
        live = printed("--site=default", "--sql-database=site")
        settings = {
            copy_of(site, tmp_path / "staging"): live,
            copy_of(site, tmp_path / "blog"): printed("--site=blog", "--sql-database=blog"),
            site: live,
        }
        typo3 = [stack.enter_context(pool(path, printed=text)) for path, text in settings.items()]
        handler = Path(nodes.environment.node("web1").path(HANDLER))
        logins = {n: nodes.run("connect", "php-sessions", f"--site={n}").out for n in ("a", "b")}
        php = [stack.enter_context(php_site(tmp_path / n, handler, logins[n])) for n in logins]
        members = [(web, web.member()) for web in typo3 for _ in range(3)]
        visitors = [(web, web.user()) for web in php for _ in range(100)]
        assert {visits(user) for _, user in visitors} == {1}

        master = nodes.environment.node(wait.wait_healthy(nodes.environment).master)
        with redis_client(nodes.environment, master) as client:
            texts = {web: web.edit(3, PAGE_BYTES) for web in typo3}
            goal = client.info("stats")["total_net_input_bytes"] + 3 * MAXMEMORY_MB * 2**20
            paths = iter(typo3[0].act("variants", 3, 200))
            while client.info("stats")["total_net_input_bytes"] < goal:
                path = next(paths)
                assert all(text in web.user().load(path) for web, text in texts.items())
            assert client.info("stats")["evicted_keys"] > 0

        assert {visits(user) for _, user in visitors} == {2}
        assert {user.session() for _, user in members} == {("visitor", 2)}
        assert [web.act("countSessions") for web in typo3] == [3] * 3
        assert all(web.is_cached(1) and web.edit(3) in web.story(3) for web in typo3)
        for web, user in members[::3]:
            assert at(typo3[typo3.index(web) - 1], user).session()[0] == ""
        for web, user in visitors[::100]:
            assert visits(at(php[php.index(web) - 1], user)) == 1


@dataclass
class Traffic:
    """An editor and two logged-in users, whose requests go to the web servers in turn.

    Args:
        statuses: of all answers. Requests may fail while the proxy is replaced.
    """

    typo3: list[Pool]
    php: list[Pool]
    statuses: Counter[int] = field(default_factory=Counter)

    def __post_init__(self) -> None:
        self.member, self.visitor = self.typo3[0].member(), self.php[0].user()
        self.visits = visits(self.visitor)

    def round(self) -> None:
        self.typo3.reverse()
        self.php.reverse()
        editing, serving = self.typo3[0], self.typo3[-1]
        self._page(serving.user(), "story-4")
        try:
            text = editing.edit(4)
        except AssertionError:  # the editor has seen an error
            self.statuses[500] += 1
        else:
            if page := self._page(serving.user(), "story-4"):
                assert text in page, "a stale page"
        if page := self._page(at(serving, self.member), "members"):
            assert visitor_of(page)[0] == "visitor"
        if page := self._page(at(self.php[0], self.visitor), "session.php"):
            assert int(page) > self.visits
            self.visits = int(page)

    def _page(self, user: Typo3User, path: str) -> str | None:
        status, page = user.request(path)
        self.statuses[status] += 1
        return page if status == 200 else None

    def assert_served(self) -> None:
        """Run some rounds in which no request may fail."""
        self.statuses.clear()
        for _ in range(6):
            self.round()
        assert [*self.statuses] == [200]


@pytest.fixture
def release(tmp_path: Path) -> Iterator[places.Checkout]:
    """Yield a checkout of the last release whose sites had no names, with running nodes."""
    root = check_out(BEFORE_NAMES, tmp_path / "checkout")
    network = f'[local]\nnetwork = "127.{NETWORK}.{os.getpid() % 250}.0/24"\n'
    (root / "inventories/release.toml").write_text(f"{NODES.read_text()}\n{network}{TABLES}")
    places.make_venv(root)
    variables = ("INVOKE_INVENTORY=release", "INVOKE_PROVIDER=local")
    checkout = places.Checkout(root, ("env", *variables), timeout_s=600)
    try:
        succeeded(checkout("up"))
        yield checkout
    finally:
        succeeded(checkout("down", "--purge"))


def test_an_upgrade_logs_no_one_out_and_serves_no_stale_page(
    mode: str, site: Path, release: places.Checkout, tmp_path: Path
) -> None:
    def run(*words: str) -> Result:
        return succeeded(release(*words))

    save_passwords(run("connect", "env").out, tmp_path)
    (handler,) = (path.parent for path in release.root.glob(f".state/**{HANDLER}/prepend.php"))
    old_site = earlier_release(site, tmp_path / "old", BEFORE_NAMES)
    printed = partial(typo3_settings, run, tmp_path, f"--mode={mode}")
    with ExitStack() as stack:
        serve = stack.enter_context
        traffic = Traffic(
            [serve(pool(old_site, printed=printed()))],
            [serve(php_site(tmp_path / "one", handler, run("connect", "php-sessions").out))],
        )
        traffic.assert_served()
        for name in ("redis_ha", "files", "provision", "php", ".venv"):  # as `git pull` does
            shutil.rmtree(release.root / name)
        places.copy_checkout(release.root)
        shutil.copytree(PHP, release.root / "php")
        with repeating(traffic.round):
            run("up")
        sys.stdout.write(f"\nanswers until the end of `up`: {dict(traffic.statuses)}\n")
        traffic.assert_served()

        login = run("connect", "php-sessions", "--site=default").out
        traffic.php.append(serve(php_site(tmp_path / "two", handler, login)))
        settings = printed("--site=default", "--sql-database=site")
        traffic.typo3.append(serve(pool(site, printed=settings)))
        traffic.assert_served()
        del traffic.typo3[0], traffic.php[0]
        traffic.assert_served()
        assert traffic.typo3[0].is_cached(4)
