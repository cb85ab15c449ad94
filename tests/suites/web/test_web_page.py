"""The status page of the web node in Chromium, before and after a change of the master."""

import http.client
import urllib.error
import urllib.request
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, nullcontext

import pytest
from playwright.sync_api import Page, expect

from redis_ha import faults
from redis_ha.cluster.changing import handover, switchover, wait
from redis_ha.faults import target
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import role as proxy_role
from redis_ha.optional.web import role as web_role
from redis_ha.optional.web import service as web_service
from redis_ha.provision import apply
from redis_ha.wait import wait_until
from tests.pages import accessibility
from tests.suites.conftest import SaveRecord
from tests.suites.support import browser

pytestmark = pytest.mark.timeout(300)
TIMEOUT_S = 60
OUTAGE_S = {
    "kill": (1.0, 20.0),
    "hang": (1.0, 20.0),
    "partition": (0.0, 20.0),
    "switchover": (0.0, 15.0),
}
"""The expected range for the time without an answer of the page, in seconds."""


@pytest.fixture(scope="module")
def node(environment: Environment) -> Node:
    roles = [proxy_role.ROLE, web_role.ROLE]
    apply.provision(environment, roles, lambda step: None, print)
    return environment.nodes_with("web")[0]


@pytest.fixture(scope="module")
def url(environment: Environment, node: Node) -> Iterator[str]:
    with web_service.tunnel(environment, node) as root:
        yield f"{root}ha/"


@pytest.fixture(scope="module")
def axe(tmp_path_factory: pytest.TempPathFactory) -> str:
    return accessibility.axe_source(tmp_path_factory.mktemp("web-page"))


@pytest.fixture
def master(environment: Environment, node: Node, quick_sentinels: None) -> str:
    """Wait for a healthy cluster; return the name of its master."""
    return str(wait.wait_settled(environment, TIMEOUT_S).master)


@pytest.mark.parametrize(
    "look",
    [
        (390, "light"),
        pytest.param((390, "dark"), marks=pytest.mark.night),
        pytest.param((1280, "light"), marks=pytest.mark.night),
        (1280, "dark"),
    ],
)
def test_the_status_page_shows_the_master_and_a_counter(
    environment: Environment, url: str, master: str, axe: str, look: tuple[int, str]
) -> None:
    width, scheme = look
    with browser.page(url, width=width, scheme=scheme) as page:
        expect_master(page, master)
        address = environment.node(master).address
        expect(page.locator("#where")).to_contain_text(address)
        expect(page.locator("#agreeing")).to_have_text("3 of 3")
        first = counter(page)
        wait_until(lambda: counter(page) > first, what="a higher counter", timeout_s=30)
        browser.picture(page, f"web-page-{environment.choice.name}-{width}-{scheme}", whole=True)
        assert accessibility.problems(page, axe) == []


@pytest.mark.parametrize(
    "fault",
    [
        "switchover",
        "kill",
        pytest.param("hang", marks=pytest.mark.night),
        pytest.param(
            "partition",
            marks=pytest.mark.only_on(
                "docker", "vagrant", reason="local nodes have no network of their own"
            ),
        ),
    ],
)
def test_the_status_page_shows_the_new_master_and_the_outage(
    environment: Environment, url: str, master: str, save_record: SaveRecord, fault: str, time_limit
) -> None:
    name = f"web-page-{environment.choice.name}-{fault}"
    with browser.page(url) as page:
        expect_master(page, master)
        observer = PageObserver(page)
        by_sentinel = handover.turned_off(environment, environment.node(master))  # a long outage
        with by_sentinel, changed_master(environment, fault, master):
            new = wait_until(observer.new_master(master), what="a new master", timeout_s=TIMEOUT_S)
            outage_s = outage_of(page, master, str(new))
            wait_until(
                lambda: observer.has_counted(10), what="a higher counter", timeout_s=TIMEOUT_S
            )
            browser.picture(page, name, whole=True)
        expect(page.locator("#steps")).to_contain_text("never went back")
    assert observer.counts == sorted(observer.counts)
    low, high = OUTAGE_S[fault]
    assert outage_s >= low
    time_limit(outage_s, high)
    if fault in ("kill", "hang"):
        assert observer.had_no_master
    save_record(
        "web-page",
        {fault: outage_s},
        f"{fault}: the page had an outage of {outage_s} s",
    )


def test_the_status_page_reports_a_missing_majority_of_sentinels(
    environment: Environment, url: str, master: str
) -> None:
    others = [node_ for node_ in environment.sentinel_nodes if node_.name != master]
    with browser.page(url, width=390) as page, ExitStack() as stack:
        expect_master(page, master)
        for node_ in others:
            for sentinel in node_.processes.of("sentinel"):
                stack.callback(node_.units.start, sentinel.name)
                node_.units.hold(sentinel.name)
                node_.units.kill(sentinel.name)
        text = page.locator("#where")
        expect(text).to_contain_text("No majority of Sentinels is left: 1 of 3", timeout=20_000)
        expect(text).to_contain_text("The task `status` shows what helps")
        expect(page.locator("#master")).to_contain_text("No master for")
        browser.picture(page, f"web-page-{environment.choice.name}-no-majority", whole=True)
        stack.close()
        expect_master(page, master)
        expect(page.locator("#steps")).to_contain_text("never went back")


def test_the_status_page_has_no_passwords(environment: Environment, url: str) -> None:
    for path in ("", "state.php", "page.js"):
        with urllib.request.urlopen(f"{url}{path}", timeout=10) as response:
            content = response.read().decode() + str(response.headers)
        assert content
        assert environment.secrets.masked(content) == content


@pytest.mark.only_on("docker", "vagrant", reason="local nodes have only loopback addresses")
def test_the_status_page_needs_a_password_from_other_machines(
    environment: Environment, node: Node
) -> None:
    url = str(web_service.direct_url(environment, node))
    assert status(url) == http.client.UNAUTHORIZED
    assert status(url, f"{web_service.USER}:not-this-one") == http.client.UNAUTHORIZED
    assert status(url, f"{web_service.USER}:{environment.secrets['web']}") == http.client.OK
    assert status(f"{url}state.php") == http.client.UNAUTHORIZED
    assert status(f"{url}page.js") == http.client.UNAUTHORIZED


@pytest.mark.only_on("local", reason="machines have other addresses than loopback")
def test_the_status_page_of_local_nodes_has_a_loopback_address(
    environment: Environment, node: Node
) -> None:
    assert web_service.direct_url(environment, node) is None
    with web_service.tunnel(environment, node) as url:
        assert url.startswith("http://127.")


def status(url: str, login: str = "") -> int:
    """Return the status of a request.

    Args:
        login: `USER:PASSWORD`, empty for a request without a login.
    """
    request = urllib.request.Request(url)
    if login:
        request.add_header("Authorization", f"Basic {b64encode(login.encode()).decode()}")
    try:
        with urllib.request.urlopen(request, timeout=10) as response:
            return int(response.status)
    except urllib.error.HTTPError as error:
        with error:
            return error.code


class PageObserver:
    """Reads the status page repeatedly.

    Args:
        counts: all values of the counter.
        had_no_master: whether the page has reported a time without a master.
    """

    def __init__(self, page: Page) -> None:
        self._page = page
        self.counts: list[int] = []
        self.had_no_master = False

    def _read_heading(self) -> str:
        self.counts.append(counter(self._page))
        heading = str(self._page.locator("#master").text_content())
        self.had_no_master = self.had_no_master or heading.startswith(("No ", "Failing "))
        return heading

    def new_master(self, old: str) -> Callable[[], str | None]:
        """Return a function that returns the new master, None while the page shows the old one."""

        def read_master() -> str | None:
            name, _, rest = self._read_heading().partition(" is master")
            return None if name == old or rest or name.startswith("No ") else name

        return read_master

    def has_counted(self, more: int) -> bool:
        """Return whether the counter has increased by a number since the first value."""
        self._read_heading()
        return self.counts[-1] >= self.counts[0] + more


def expect_master(page: Page, name: str) -> None:
    """Wait until the page names a node as master."""
    expect(page.locator("#master")).to_have_text(f"{name} is master", timeout=TIMEOUT_S * 1000)


def counter(page: Page) -> int:
    """Return the counter in this visitor's session."""
    return int(str(page.locator("#count").text_content()))


def outage_of(page: Page, old: str, new: str) -> float:
    """Return the outage of the page in the latest change of the list, in seconds."""
    cells = page.locator("#changes tbody tr").first.locator("td")
    expect(cells.nth(1)).to_have_text(old)
    expect(cells.nth(2)).to_have_text(new)
    return browser.seconds(cells.nth(3))


def changed_master(
    environment: Environment, fault: str, master: str
) -> AbstractContextManager[object]:
    """Start a fault, which ends with the context, or do a switchover."""
    if fault == "switchover":
        return nullcontext(switchover.switch_over(environment))
    target_ = target.make_target(environment, master, faults.named(fault).affects, master)
    return faults.inject(fault, target_)
