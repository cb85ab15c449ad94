"""An editor of a TYPO3 site in Chromium, and cached pages during failovers."""

import re
from collections.abc import Iterator

import pytest
from playwright.sync_api import FrameLocator, Page, expect

from redis_ha import faults
from redis_ha.cluster.changing import switchover, wait
from redis_ha.cluster.reading import logs
from redis_ha.faults import target
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.pages import get_text
from redis_ha.optional.typo3.role import EDITOR
from redis_ha.optional.web import service as web_service
from redis_ha.wait import wait_until
from tests.suites.conftest import SaveRecord
from tests.suites.support import browser

pytestmark = [
    pytest.mark.usefixtures("site"),
    pytest.mark.timeout(300),
    pytest.mark.needs("TYPO3"),
]
PAGE_TITLE = "Across the dunes"
PATH = "story-3"
CACHED_PATH = "story-5"
TIMEOUT_S = 60
BACKEND_TIMEOUT_MS = 60_000
"""The time limit for the backend on a busy machine and during a failover."""
CREATED = re.compile(r'id="made">([^<]*)<')


@pytest.fixture(scope="module")
def node(environment: Environment) -> Node:
    return environment.nodes_with("typo3")[0]


@pytest.fixture(scope="module")
def url(environment: Environment, node: Node) -> Iterator[str]:
    with web_service.tunnel(environment, node) as root:
        yield root


@pytest.fixture
def master(environment: Environment, node: Node, quick_sentinels: None) -> str:
    """Wait for a healthy cluster; return the name of its master."""
    return str(wait.wait_settled(environment, TIMEOUT_S).master)


def test_cached_pages_stay_after_a_switchover(
    environment: Environment, url: str, master: str
) -> None:
    created, log_length = created_at(url), len(watcher_log(environment))
    switchover.switch_over(environment)
    wait_until(
        lambda: any(
            "no writes were lost" in line for line in watcher_log(environment)[log_length:]
        ),
        what="the result of the cache watcher",
        timeout_s=TIMEOUT_S,
        show=lambda _: watcher_log(environment)[log_length:],
    )
    assert created_at(url) == created


def test_an_edit_during_a_failover_appears_on_the_page(
    environment: Environment, url: str, master: str, save_record: SaveRecord
) -> None:
    name = f"site-page-{environment.choice.name}"
    text = f"edited without {master}"
    created, log_length = created_at(url), len(watcher_log(environment))
    with browser.page(f"{url}typo3/") as page:
        form = open_editor(page, environment.secrets[EDITOR])
        with faults.inject("kill", master_target(environment, master)):
            editor = form.locator(".ck-editor__editable")
            editor.click()
            page.keyboard.press("Control+A")
            page.keyboard.type(text)
            browser.picture(page, f"{name}-form")
            form.locator('button[name="_savedok"]').click()
            saved = page.get_by_text("has been successfully saved").first
            expect(saved).to_be_visible(timeout=BACKEND_TIMEOUT_MS)
            browser.picture(page, f"{name}-saved")
            page.goto(f"{url}{PATH}")
            expect(page.get_by_text(text)).to_be_visible(timeout=BACKEND_TIMEOUT_MS)
            browser.picture(page, f"{name}-shown")
        lines = wait_until(
            lambda: [
                line
                for line in watcher_log(environment)[log_length:]
                if "page caches flushed" in line
            ],
            what="the flush of page caches",
            timeout_s=TIMEOUT_S,
            show=lambda _: watcher_log(environment)[log_length:],
        )
        page.reload()
        expect(page.get_by_text(text)).to_be_visible(timeout=BACKEND_TIMEOUT_MS)
    save_record("site-page", {"watcher": lines}, *lines)
    assert created_at(url) != created


def master_target(environment: Environment, master: str) -> target.Target:
    return target.make_target(environment, master, faults.named("kill").affects, master)


def open_editor(page: Page, password: str) -> FrameLocator:
    """Log in as editor and open the text of a page; return the frame with the form."""
    page.set_default_timeout(BACKEND_TIMEOUT_MS)
    page.locator("#t3-username").fill("editor")
    page.locator("#t3-password").fill(password)
    page.locator("#t3-login-submit").click()
    tree = page.locator("typo3-backend-navigation-component-pagetree")
    tree.get_by_text("Home", exact=True).wait_for()
    tree.get_by_placeholder("Enter search term").fill(PAGE_TITLE)
    tree.locator(".node-contentlabel", has_text=PAGE_TITLE).first.click()
    content = page.frame_locator("#typo3-contentIframe")
    content.locator('a[href*="tt_content"][title^="Edit"]').first.click()
    content.locator(".ck-editor__editable").wait_for()
    return content


def created_at(url: str) -> str:
    """Return the time at which a cached page was created."""
    match = CREATED.search(get_text(f"{url}{CACHED_PATH}") or "")
    assert match
    return match[1]


def watcher_log(environment: Environment) -> list[str]:
    """Return the log of the cache watcher."""
    sources = [
        source for source in logs.log_sources(environment, "typo3") if "watch" in source.name
    ]
    return [line for _, line in logs.merge_logs(sources, 1000)]
