"""Take the screenshots in docs/images, all of one real failover."""

import shlex
from html import escape
from pathlib import Path
from tempfile import TemporaryDirectory

from playwright.sync_api import Page, expect

from redis_ha.places import PROJECT
from tests.manual.default_set import default_set
from tests.manual.reader import Reader, Step
from tests.suites.support import browser
from tests.suites.support.tmux import Tmux, private_server

IMAGES = PROJECT / "docs/images"
NETWORK = "127.0.111.0/24"
WIDTH, MARGIN = 960, 8
LINE_HEIGHT = 16


def save(page: Page, name: str, last: str) -> None:
    """Save a page from its top to the end of the element `last`."""
    box = page.locator(last).bounding_box()
    clip = {"x": 0, "y": 0, "width": WIDTH, "height": box["y"] + box["height"] + MARGIN}
    page.screenshot(path=IMAGES / f"{name}.png", clip=clip, full_page=True)


def save_terminal(screen: str, name: str) -> None:
    """Save a terminal's text as SVG, which is far smaller than its pixels."""
    lines = [
        f'<text x="{MARGIN}" y="{number * LINE_HEIGHT}">{escape(line)}</text>\n'
        for number, line in enumerate(screen.splitlines(), 1)
    ]
    height = len(lines) * LINE_HEIGHT
    (IMAGES / f"{name}.svg").write_text(
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" viewBox="0 0 {WIDTH} {height}" '
        'font-family="monospace" font-size="12" fill="#e8eaed">\n'
        f'<rect width="100%" height="100%" fill="#14171b"/>\n{"".join(lines)}</svg>\n',
        encoding="utf-8",
    )


def first_word(reader: Reader, command: str) -> str:
    return reader.follow(Step(f"{command} 2>/dev/null")).split()[0]


def save_failover(reader: Reader, tmux: Tmux) -> None:
    """Watch a drill on the status page and in the Sentinels' logs."""
    reader.follow(Step("./inv logs.sentinel --tmux --lines 0"))
    tmux("set-option", "status", "off")  # it has the name of this machine
    attach = shlex.join(("env", *map("=".join, tmux.variables.items()), "tmux", "-u", "attach"))
    url = first_word(reader, "./inv web.open")
    with private_server() as terminal, browser.page(url, width=WIDTH) as page:
        terminal("new-session", "-d", "-x", "130", "-y", "39", attach)
        terminal.wait_for("redis3: ")
        tmux("select-layout", "even-vertical")
        page.wait_for_timeout(35_000)  # the page shows the last minute
        reader.follow(Step("./inv failover hang --load 0.1 >drill.log &"))
        expect(page.locator("#changes")).to_be_visible(timeout=90_000)
        screen = terminal.wait_for("+switch-master")
        page.wait_for_timeout(20_000)
        reader.follow(Step("wait $!"))
        save(page, "status-page", "#changes")
    save_terminal(screen, "logs")


def save_report(reader: Reader) -> None:
    path = reader.folder / first_word(reader, "./inv report")
    with browser.page(path.as_uri(), width=WIDTH) as page:
        save(page, "report", "[aria-labelledby=timeline]")


def save_console(reader: Reader) -> None:
    reader.follow(Step("./inv connect -- HSET cart:1042 customer Ada items 3 total 59.70"))
    with browser.page(first_word(reader, "./inv commander.open"), width=WIDTH) as page:
        page.set_viewport_size({"width": WIDTH, "height": 440})
        browser.sign_in(page, "operator", first_word(reader, "./inv commander.open --password"))
        browser.wait_for_branch(page, "cart")
        browser.branch(page, "cart").locator("i.jstree-ocl").first.click()
        page.locator("a.jstree-anchor", has_text="1042").last.click()
        page.locator("#body").get_by_text("59.70").first.wait_for()
        page.screenshot(path=IMAGES / "console.png", animations="disabled")


def main() -> None:
    with (
        TemporaryDirectory() as folder,
        default_set(Path(folder) / "work", NETWORK) as (reader, tmux),
    ):
        save_failover(reader, tmux)
        save_report(reader)
        save_console(reader)


if __name__ == "__main__":
    main()
