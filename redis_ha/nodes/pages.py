"""Request web pages: from services on the nodes, and by following a site's links."""

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from html.parser import HTMLParser
from http import HTTPStatus
from typing import TYPE_CHECKING
from urllib.parse import quote, urljoin, urlsplit

from redis_ha.errors import RedisHaError
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until

if TYPE_CHECKING:
    from http.client import HTTPResponse
    from urllib.request import Request


REPLY_S = 2
EMULATION_FACTOR = 10
"""How much longer a service may take on a virtual machine, whose processor may be emulated."""


def open_page(page: "str | Request", timeout_s: float) -> "HTTPResponse":
    """Send a request without the user's HTTP proxy, which cannot reach the nodes."""
    from urllib.error import HTTPError
    from urllib.request import ProxyHandler, build_opener  # slow, and `status` opens no page

    try:
        response: HTTPResponse = build_opener(ProxyHandler({})).open(page, timeout=timeout_s)
    except HTTPError as error:
        error.close()  # it has the connection, and callers only ask for the status
        raise
    return response


def get_text(url: str) -> str | None:
    """Return a page, None if the request fails."""
    try:
        with open_page(url, timeout_s=20) as response:
            return str(response.read().decode(errors="replace"))
    except OSError:
        return None


def responds(url: str, timeout_s: float = REPLY_S) -> bool:
    """Return True if a request is answered with status 200."""
    try:
        with open_page(url, timeout_s=timeout_s) as response:
            return bool(response.status == HTTPStatus.OK)
    except OSError:
        return False


def slowdown(environment: Environment) -> int:
    """Return the factor for the time limits of a service that starts."""
    return EMULATION_FACTOR if environment.choice.name == "vagrant" else 1


def wait_for_page(environment: Environment, url: str, what: str, timeout_s: float) -> None:
    """Wait until a service that starts answers with status 200.

    Raises:
        TimedOut: it does not.
    """
    factor = slowdown(environment)
    wait_until(lambda: responds(url, factor * REPLY_S), what=what, timeout_s=factor * timeout_s)


FIRST_PAGE_S = 60
"""The timeout for the first page with empty caches."""
FILE_PATH = re.compile(r"/(?:fileadmin|_assets|typo3|typo3temp|uploads)/|\.(?!html)\w+$")
"""The paths of files and of the backend."""
MAX_PAGES = 20


def linked_pages(root: str, read: Callable[[str], str | None]) -> tuple[str, ...]:
    """Follow the links of a site from its first page; return the paths of served pages.

    Args:
        read: returns the text of a page, None if it is not served.

    Raises:
        RedisHaError: the first page is not served.
    """
    pages, waiting = list[str](), [urlsplit(root).path]
    for path in waiting:  # it grows
        if len(pages) == MAX_PAGES:
            break
        page = urljoin(root, path) if pages else root
        if (html := read(page)) is None:
            continue
        pages.append(path)
        waiting += [link for link in dict.fromkeys(_links(page, html)) if link not in waiting]
    if not pages:
        raise RedisHaError("the site does not serve its first page")
    return tuple(pages)


class _Links(HTMLParser):
    """Collects the targets of a page's links."""

    def __init__(self) -> None:
        super().__init__()
        self.targets: list[str] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag == "a" and (target := dict(attrs).get("href")):
            self.targets.append(target)


def _links(page: str, html: str) -> Iterator[str]:
    """Yield the paths of the links to pages of the same site."""
    parser = _Links()
    with suppress(AssertionError):  # Python raises it for an unknown section such as `<![x`
        parser.feed(html)
    for link in parser.targets:
        with suppress(ValueError):  # not a URL
            url = urlsplit(urljoin(page, link))
            if url.netloc == urlsplit(page).netloc and not FILE_PATH.search(url.path):
                yield encoded(f"/{url.path.lstrip('/')}")  # after `//` comes a host


def encoded(text: str) -> str:
    """Encode spaces and letters outside ASCII in a part of a URL, as browsers do."""
    return quote(text, safe="%/:=&?+!$,;'@()*[]")
