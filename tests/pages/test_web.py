"""The web node's page in Chromium, with prepared replies of state.php."""

import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from threading import Event
from typing import Any

import pytest
from playwright.sync_api import Page, Route, expect

from redis_ha.templates import PROJECT
from redis_ha.wait import wait_until
from tests.pages import replies
from tests.pages.accessibility import problems
from tests.suites.support import browser

WIDTHS = (390, 1280)
SCHEMES = ("light", "dark")
PUBLIC = PROJECT / "php" / "public"
STARTED = re.compile(r"\(http://(127\.0\.0\.1:\d+)\) started")
NO_MAJORITY = "No majority of Sentinels is left: 1 of 3 answers this node, 2 have to agree."
Reply = Callable[[], dict[str, Any]]


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Serve the page with PHP's built-in web server."""
    output = tmp_path_factory.mktemp("php") / "output"
    command = ("php", "-S", "127.0.0.1:0", "-t", str(PUBLIC))
    with output.open("w") as log, subprocess.Popen(command, stderr=log, stdout=log) as server:
        try:
            yield f"http://{_address(output)}/"
        finally:
            server.terminate()


def _address(output: Path) -> str:
    match = wait_until(
        lambda: STARTED.search(output.read_text()), what="PHP's web server starts", timeout_s=10
    )
    return str(match and match[1])


@contextmanager
def opened(url: str, reply: Reply, width: int = 1280, scheme: str = "light") -> Iterator[Page]:
    """Open the page; `reply` is called for each of its requests."""
    with browser.page("about:blank", width=width, scheme=scheme) as page:
        page.route("**/state.php", lambda route: replies.send(route, reply()))
        page.goto(url)
        yield page


@pytest.mark.parametrize("width", WIDTHS)
@pytest.mark.parametrize("scheme", SCHEMES)
def test_page_is_readable_with_and_without_a_master(
    url: str, axe: str, width: int, scheme: str
) -> None:
    changes = [
        replies.master_change("redis1", "redis2", 75),
        replies.master_change("redis3", "redis1", 200_000),
    ]
    visits, is_lost = count(1), Event()

    def reply() -> dict[str, Any]:
        if is_lost.is_set():
            return replies.without_master(NO_MAJORITY, answering=1, agreeing=1)
        return replies.with_master("redis2", next(visits), *changes)

    with opened(url, reply, width, scheme) as page:
        expect(page.locator("#master")).to_have_text("redis2 is master")
        expect(page.locator("#changes tbody tr")).to_have_count(len(changes))
        check_page(page, axe, f"web-master-{width}-{scheme}")
        is_lost.set()
        expect(page.locator("#where")).to_have_text(NO_MAJORITY)
        expect(page.locator("#answering")).to_have_text("1 answers; a majority is 2")
        check_page(page, axe, f"web-no-majority-{width}-{scheme}")


def check_page(page: Page, axe: str, name: str) -> None:
    """Save a screenshot, and check that the page is readable."""
    browser.picture(page, name, whole=True)
    assert problems(page, axe) == []


def test_change_of_master_has_its_duration(url: str, time_limit) -> None:
    visits, is_lost, is_replaced = count(1), Event(), Event()
    changes: list[dict[str, Any]] = []

    def reply() -> dict[str, Any]:
        if not is_lost.is_set():
            return replies.with_master("redis1", next(visits))
        if not is_replaced.is_set():
            return replies.without_master(
                "3 of 3 Sentinels name redis1, which takes no writes now."
            )
        changes[:] = changes or [replies.master_change("redis1", "redis2")]
        return replies.with_master("redis2", next(visits), *changes)

    with opened(url, reply) as page:
        expect(page.locator("#master")).to_have_text("redis1 is master")
        is_lost.set()
        expect(page.locator("#master")).to_contain_text("No master for 1.")
        assert "takes no writes" in str(page.locator("#where").text_content())
        is_replaced.set()
        expect(page.locator("#master")).to_have_text("redis2 is master")
        row = page.locator("#changes tbody tr").first
        expect(row).to_contain_text("redis1")
        duration_s = browser.seconds(row.locator("td").last)
        assert duration_s >= 1
        time_limit(duration_s, 4)
        assert browser.seconds(page.locator("#longest")) == duration_s
        expect(page.locator("#steps")).to_contain_text("never went back")
        expect(page.locator("#said")).to_contain_text("redis2 is master, after")
        expect(page.locator("rect.failed")).to_have_count(1)
        page.reload()
        expect(row.locator("td").last).to_have_text(f"{duration_s:.2f} s")  # the tab remembers it


def test_change_before_the_page_was_open_has_no_duration(url: str) -> None:
    change = replies.master_change("redis1", "redis2", 30)
    with opened(url, lambda: replies.with_master("redis2", 1, change)) as page:
        expect(page.locator("#changes tbody td").last).to_have_text("not open then")


def test_decreasing_counter_is_reported(url: str) -> None:
    visits = iter([7, 8, 3])
    with opened(url, lambda: replies.with_master("redis1", next(visits, 4))) as page:
        expect(page.locator("#steps")).to_contain_text("went back")
        expect(page.locator("#steps")).not_to_contain_text("never")


def test_error_of_the_session_handler_is_explained(url: str) -> None:
    with browser.page("about:blank") as page:
        page.route("**/state.php", lambda route: route.fulfill(status=503, body="<p>later</p>"))
        page.goto(url)
        expect(page.locator("#master")).to_contain_text("Failing for")
        expect(page.locator("#state")).to_have_class("state none")
        expect(page.locator("#where")).to_contain_text("session could not be read")


def test_page_sends_one_request_at_a_time(url: str) -> None:
    requests: list[Route] = []

    def keep_open(route: Route) -> None:
        requests.append(route)

    with browser.page("about:blank") as page:
        page.route("**/state.php", keep_open)
        page.goto(url)
        page.wait_for_timeout(1_500)
        assert len(requests) == 1
        expect(page.locator("#where")).to_have_text("The last request has no answer yet.")
        replies.send(requests[0], replies.with_master("redis1", 1))
        expect(page.locator("#master")).to_have_text("redis1 is master")


@pytest.mark.parametrize("scheme", SCHEMES)
def test_slow_answer_is_not_shown_as_a_failure(url: str, axe: str, scheme: str) -> None:
    with browser.page("about:blank", scheme=scheme) as page:
        page.add_init_script("fetch = () => new Promise(() => {})")  # it never times out
        page.goto(url)
        expect(page.locator("#state")).to_have_class("state slow")
        expect(page.locator("rect.failed")).to_have_count(0)
        check_page(page, axe, f"web-slow-{scheme}")


def test_missing_master_is_a_failure_only_after_the_deadline(url: str) -> None:
    reply = replies.with_master("redis1", 1)
    with opened(url, lambda: reply) as page:
        expect(page.locator("#state")).to_have_class("state good")
        reply = replies.without_master(NO_MAJORITY, deadline_s=600)
        expect(page.locator("#master")).to_contain_text("No master for")
        expect(page.locator("#state")).to_have_class("state slow")
        reply = replies.without_master(NO_MAJORITY, deadline_s=1)
        expect(page.locator("#state")).to_have_class("state none")


def test_page_loads_only_its_own_files(url: str) -> None:
    urls: list[str] = []
    with browser.page("about:blank") as page:
        page.on("request", lambda request: urls.append(request.url))
        policy = page.goto(url).headers["content-security-policy"]
        page.wait_for_timeout(500)
    assert "default-src 'none'" in policy
    assert "unsafe" not in policy
    assert {address.removeprefix(url) for address in urls} >= {
        "",
        "page.js",
        "page.css",
        "state.php",
    }
    assert [address for address in urls if not address.startswith(url)] == []


def test_page_without_settings_explains_the_problem(url: str) -> None:
    with browser.page(url) as page:
        expect(page.locator("#where")).to_contain_text("PHP cannot read")
        response = page.request.get(f"{url}state.php")
        assert response.status == 500
        assert set(response.json()) == {"reason"}


def test_page_works_with_the_login_in_its_url(url: str) -> None:
    with_login = url.replace("//", "//admin:secret@")
    with opened(with_login, lambda: replies.with_master("redis2", 1)) as page:
        expect(page.locator("#master")).to_have_text("redis2 is master")
