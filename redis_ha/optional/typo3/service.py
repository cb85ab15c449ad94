"""The TYPO3 site while it runs: its URL, and whether it serves its first page."""

from http import HTTPStatus
from urllib.parse import urlsplit

from redis_ha.cluster.judging.processes import DETAIL, HEALTH, ProcessHealth
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import RedisHaError
from redis_ha.nodes import LOOPBACK, Node, loopback
from redis_ha.nodes import pages as nodes_pages
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.pages import FIRST_PAGE_S, open_page, responds
from redis_ha.optional.typo3.role import Typo3
from redis_ha.optional.web import role as web_role
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.role import Web
from redis_ha.text import endpoint
from redis_ha.wait import wait_until

SERVED = "served"
STATUS_PAGE_S = 15
"""`status` waits this long for the first page: after a cache flush TYPO3 needs seconds."""
HTTP_PORT = 80
ADMIN = "admin"
BACKEND = "typo3/"


@DETAIL.offer
def detail(environment: Environment, node: Node) -> str:
    """Return the version of TYPO3, with address and port."""
    version = environment.topology.table(Typo3).version
    return f"TYPO3 {version} on {web_service.detail(environment, node)}"


def url(environment: Environment, node: Node) -> str:
    """Return the URL of the site; other machines can use it unless nginx listens on loopback."""
    table = environment.topology.table(Web)
    host = loopback(node) if table.listen == "loopback" else node.address
    return f"http://{endpoint(host, table.port)}/"


def is_site_url(environment: Environment, node: Node, address: str) -> bool:
    """Return True if a URL belongs to the site, directly or through a tunnel from this machine."""
    own = loopback(node)
    hosts = {node.address, own, *(["localhost"] if own == LOOPBACK else [])}
    try:
        parts = urlsplit(address)
        port = parts.port or HTTP_PORT
    except ValueError:  # a non-numeric port, or an open bracket
        return False
    site_port = environment.topology.table(Web).port
    return parts.scheme == "http" and parts.hostname in hosts and port == site_port


@HEALTH.offer
def tell(environment: Environment, node: Node, snapshot: Snapshot) -> ProcessHealth:
    """Return version and address of the site, and a problem if it does not serve its first page."""
    del snapshot
    try:
        with web_service.tunnel(environment, node) as first_page:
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
    with web_service.tunnel(environment, node) as first_page:
        what = f"{node.name}: the site serves its first page"
        timeout_s = nodes_pages.slowdown(environment) * FIRST_PAGE_S
        wait_until(
            lambda: _first_status(first_page, timeout_s),
            what=what,
            timeout_s=timeout_s,
            accept=lambda status: status == SERVED,
        )


def _first_status(url: str, timeout_s: float) -> str:
    """Return `SERVED`, or the error of the first page. TYPO3 creates its caches for it."""
    try:
        with open_page(url, timeout_s=timeout_s) as response:
            return SERVED if response.status == HTTPStatus.OK else str(response.status)
    except OSError as error:
        return f"{error} (TYPO3's log is in {web_role.SITE}/var/log)"
