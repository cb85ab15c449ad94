"""The TYPO3 site while it runs: its URL, and the pages that drills edit."""

import json
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from html import unescape
from http import HTTPStatus
from urllib.parse import quote, urljoin, urlsplit

from redis_ha.cluster.processes import ProcessHealth
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import RedisHaError
from redis_ha.nodes import LOOPBACK, Node, loopback
from redis_ha.nodes.environment import Environment
from redis_ha.roles import web as roles_web
from redis_ha.roles.typo3 import Typo3
from redis_ha.roles.web import Web
from redis_ha.services import web
from redis_ha.services.web import get_text, open_page, responds
from redis_ha.text import endpoint
from redis_ha.wait import wait_until

SERVED = "served"
FIRST_PAGE_S = 60
"""The timeout for the first page with empty caches."""
STATUS_PAGE_S = 15
"""`status` waits this long for the first page: after a cache flush TYPO3 needs seconds."""
HTTP_PORT = 80
ADMIN = "admin"
BACKEND = "typo3/"


def detail(environment: Environment, node: Node) -> str:
    """Return the version of TYPO3, with address and port."""
    return f"TYPO3 {environment.topology.table(Typo3).version} on {web.detail(environment, node)}"


def url(environment: Environment, node: Node) -> str:
    """Return the URL of the site; other machines can use it unless nginx listens on loopback."""
    table = environment.topology.table(Web)
    host = loopback(node) if table.listen == "loopback" else node.address
    return f"http://{endpoint(host, table.port)}/"


def is_site_url(environment: Environment, node: Node, address: str) -> bool:
    """Say whether a URL belongs to the site, directly or through a tunnel from this machine."""
    own = loopback(node)
    hosts = {node.address, own, *(["localhost"] if own == LOOPBACK else [])}
    try:
        parts = urlsplit(address)
        port = parts.port or HTTP_PORT
    except ValueError:  # a port that is no number, or an open bracket
        return False
    site_port = environment.topology.table(Web).port
    return parts.scheme == "http" and parts.hostname in hosts and port == site_port


def tell(environment: Environment, node: Node, snapshot: Snapshot) -> ProcessHealth:
    """Return version and address of the site, and a problem if it does not serve its first page."""
    del snapshot
    try:
        with web.tunnel(environment, node) as first_page:
            is_served = responds(first_page, STATUS_PAGE_S)
    except RedisHaError:
        is_served = False
    problem = None if is_served else f"{node.name}: the site does not serve its first page"
    return ProcessHealth(detail(environment, node), problem)


def wait_ready(environment: Environment, node: Node) -> None:
    """Wait until the site serves its first page.

    Raises:
        TimedOut: it does not.
    """
    with web.tunnel(environment, node) as first_page:
        what = f"{node.name}: the site serves its first page"
        wait_until(
            lambda: _first_status(first_page),
            what=what,
            timeout_s=FIRST_PAGE_S,
            accept=lambda status: status == SERVED,
        )


def _first_status(url: str) -> str:
    """Return `SERVED`, or the error of the first page. TYPO3 creates its caches for it."""
    try:
        with open_page(url, timeout_s=FIRST_PAGE_S) as response:
            return SERVED if response.status == HTTPStatus.OK else str(response.status)
    except OSError as error:
        return f"{error} (TYPO3's log is in {roles_web.SITE}/var/log)"


LINK = re.compile(r"""<a\s[^>]*?href=["']([^"'#?]+)""")
FILE_PATH = re.compile(r"/(?:fileadmin|_assets|typo3|typo3temp|uploads)/|\.(?!html)\w+$")
"""The paths of files and of the backend."""
MAX_PAGES = 20


def find_pages(environment: Environment, node: Node) -> tuple[str, ...]:
    """Return the paths of up to 20 pages of any site, as its menus and texts link to them.

    This also opens the backend once: the first time TYPO3 compiles it, which takes long.

    Raises:
        RedisHaError: the first page is not served.
    """
    with web.tunnel(environment, node) as root:
        get_text(f"{root}{BACKEND}")
        return linked_pages(root, get_text)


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


def _links(page: str, html: str) -> Iterator[str]:
    """Yield the paths of the links to pages of the same site."""
    for link in LINK.findall(html):
        with suppress(ValueError):  # no address
            url = urlsplit(urljoin(page, unescape(link)))
            if url.netloc == urlsplit(page).netloc and not FILE_PATH.search(url.path):
                yield encoded(f"/{url.path.lstrip('/')}")  # after `//` comes a host


def encoded(text: str) -> str:
    """Encode spaces and letters outside ASCII in a part of a URL, as browsers do."""
    return quote(text, safe="%/:=&?+!$,;'@()*[]")


PROGRAM = f"{roles_web.PROGRAM}/bin/typo3-texts.php"
DRILL_FOLDER = "redis-ha-drill/"
"""The path of the edited pages in a project of one's own."""
EDIT_TEXT = r"redis-ha:drill:[0-9a-f]+:typo3-editor-\d+:\d+\.\d+"
READ_S = 30


@dataclass(frozen=True)
class EditedPage:
    """A page that drills edit. Each edit writes its name in the drill's history as the text."""

    record: str | None
    """The edit in the database; null for another text."""
    page: str | None
    """The edit on the page; null for another text."""
    served: bool = True
    """Whether the page was served."""

    @property
    def is_stale(self) -> bool:
        """Say whether the page shows another edit than the database has."""
        return self.served and self.page != self.record


def edited_path(edit: str) -> str:
    """Return the path of the page that an edit has changed."""
    return f"/story-{_page_and_number(edit)[0]}"


def edit_number(edit: str | None) -> int:
    """Return the number of an edit, which grows with time; 0 for None."""
    return _page_and_number(edit)[1] if edit else 0


def read_edited_pages(
    environment: Environment, node: Node, edits: Iterable[str]
) -> dict[str, EditedPage]:
    """Return the pages that these edits have changed, by path.

    Raises:
        RedisHaError: the database cannot be read.
    """
    numbers = sorted({_page_and_number(edit)[0] for edit in edits})
    texts = _record_texts(node)
    has_project = bool(environment.topology.table(Typo3).project)
    pages = {}
    with web.tunnel(environment, node) as root:
        for number in numbers:
            html = get_text(f"{root}{DRILL_FOLDER if has_project else ''}story-{number}")
            record = texts.get(number)
            pages[f"/story-{number}"] = EditedPage(record, _find_edit(html or ""), html is not None)
    return pages


def _record_texts(node: Node) -> dict[int, str]:
    """Return the edits in the site's database by the number of their page."""
    account = ("runuser", "-u", roles_web.ACCOUNT, "--") if node.is_machine else ()
    command = (*account, web.php(node), node.path(PROGRAM), node.path(roles_web.SITE))
    output = node.run(*command, sudo=node.is_machine, timeout_s=READ_S).stdout
    edits = filter(None, (_find_edit(str(text)) for text in json.loads(output).values()))
    return {_page_and_number(edit)[0]: edit for edit in edits}


def _find_edit(text: str) -> str | None:
    edit = re.search(EDIT_TEXT, text)
    return edit[0] if edit else None


def _page_and_number(edit: str) -> tuple[int, int]:
    page, _, number = edit.rpartition(":")[2].partition(".")
    return int(page), int(number)
