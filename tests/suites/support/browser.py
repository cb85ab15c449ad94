"""Opens pages in the Chromium of this machine, without a window."""

import atexit
import os
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path

from playwright.sync_api import Browser, Error, Locator, Page, sync_playwright
from playwright.sync_api import TimeoutError as PageTimeout

from redis_ha import report
from redis_ha.wait import wait_until
from tests.runner.sessions import programs

OPTIONS = ("--disable-gpu", "--disable-background-networking", "--disable-component-update")
TIMEOUT_MS = 20_000
SHORT_TIMEOUT_MS = 1_000
NETWORK_CHANGED = "net::ERR_NETWORK_CHANGED"
"""Chromium aborts its requests when a network interface appears, as for another suite's nodes."""


@cache
def _browser() -> Browser:
    """Start one Chromium for all tests: its start takes longer than most of them."""
    # The headless shell opens a page with a fifth of the processor time.
    chromium = programs()["headless"].path() or programs()["browser"].path()
    root = ["--no-sandbox"] if os.geteuid() == 0 else []  # Chromium needs it to run as root
    playwright = sync_playwright().start()
    atexit.register(playwright.stop)
    return playwright.chromium.launch(executable_path=chromium, args=[*OPTIONS, *root])


@contextmanager
def page(url: str, *, width: int = 1280, scheme: str = "light") -> Iterator[Page]:
    """Open a page with a width in pixels and a colour scheme, `light` or `dark`.

    It shares no cookies and no cache with other pages.
    """
    tab = _browser().new_page(viewport={"width": width, "height": 800}, color_scheme=scheme)
    tab.set_default_timeout(TIMEOUT_MS)
    try:
        wait_until(lambda: _load(tab, url), what=f"{url} loads", timeout_s=TIMEOUT_MS / 1000)
        yield tab
    finally:
        tab.unroute_all(behavior="ignoreErrors")  # a late reply would fail the next test
        tab.close()


def _load(page: Page, url: str) -> bool:
    """Load a page; return false if a change of the network has aborted a part of it."""
    failures = []
    page.on("requestfailed", lambda request: failures.append(request.failure))
    try:
        page.goto(url)
    except Error as error:
        if NETWORK_CHANGED not in str(error):
            raise
        return False
    return NETWORK_CHANGED not in failures


def picture(page: Page, name: str, *, whole: bool = False) -> Path:
    """Save a screenshot of the window or of the whole page, next to the records."""
    path = report.REPORTS / f"{name}.png"
    page.screenshot(path=path, full_page=whole)
    return path


def seconds(page: Locator) -> float:
    """Return the number of seconds in an element."""
    return float(str(page.text_content()).split()[0])


def sign_in(page: Page, user: str, password: str) -> None:
    """Log in to the console. Its form moves the focus while it opens, so nothing is typed."""
    page.evaluate("new Promise(resolve => jQuery(() => resolve()))")  # the form has its handlers
    # The form opens when its backdrop has faded in. A busy browser may never report that.
    fade_in = "backdrop => { jQuery(backdrop).trigger(jQuery.support.transition.end); }"
    page.locator(".modal-backdrop").evaluate(fade_in)
    for field, text in (("#signinUsername", user), ("#signinPassword", password)):
        page.locator(field).wait_for()
        page.locator(field).evaluate("(input, text) => { input.value = text; }", text)
    page.locator("#signinButton").click()


def branch(page: Page, keys: str) -> Locator:
    """Return a branch of the tree, with all keys that have a common prefix."""
    return page.locator("li.jstree-node", has_text=f"{keys}:*").last


def wait_for_branch(page: Page, keys: str) -> None:
    """Reload the page until its tree has a branch.

    The page reads the tree once. It is empty while the console is not connected to Redis yet.
    """

    def has_branch() -> bool:
        try:
            branch(page, keys).wait_for(timeout=5 * SHORT_TIMEOUT_MS)
        except PageTimeout:
            page.reload()
            return False
        return True

    wait_until(has_branch, what=f"{keys}:* in the tree", timeout_s=3 * TIMEOUT_MS / 1000)


def server_node(page: Page) -> Locator:
    """Return the root of the tree; a click shows information about the server."""
    return page.locator("#keyTree a.jstree-anchor").first


def is_connected_to(page: Page, run_id: str) -> bool:
    """Click the root of the tree; say whether it has this run id."""
    try:
        server_node(page).wait_for(timeout=SHORT_TIMEOUT_MS)
        page.evaluate(
            "jQuery('#keyTree').jstree(true).deselect_all()"
        )  # a click on a selected node does nothing
        server_node(page).click()
        page.locator("#body").get_by_text(run_id).first.wait_for(timeout=SHORT_TIMEOUT_MS)
    except PageTimeout:
        return False
    return True
