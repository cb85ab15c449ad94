"""Visitors of any site: they request its pages from this machine (`--site URL`)."""

import ssl
from base64 import b64encode
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from http.client import HTTPException
from itertools import count
from netrc import NetrcParseError, netrc
from threading import Event
from typing import Any
from urllib import request
from urllib.error import HTTPError, URLError
from urllib.parse import urljoin, urlsplit

from redis_ha.cluster.reading.client import redis_client
from redis_ha.concurrency import run_each
from redis_ha.drill import hooks
from redis_ha.drill.history import SITE_PAGE, Operation, Outcome
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.pages import FIRST_PAGE_S, encoded, linked_pages
from redis_ha.optional.web.clients import SITE_REQUESTS_PER_S
from redis_ha.providers import Log
from redis_ha.text import printable
from redis_ha.wait import now_s

VISITORS = 30
PATIENCE_S = 10.0
"""How long a visitor waits for a page."""
FAILURES = (OSError, HTTPException)


@dataclass(frozen=True)
class Site:
    """A site under load.

    Args:
        url: as the user typed it.
        pages: the URLs that the visitors request in turn.
    """

    url: str
    pages: tuple[str, ...]
    requests_per_s: float

    def visitors(self, done: Event) -> list[Iterator[Operation]]:
        """Return the requests of each visitor, which continue until `done` is set."""
        return [self.visit(visitor, done) for visitor in range(VISITORS)]

    def visit(self, visitor: int, done: Event) -> Iterator[Operation]:
        """Yield the requests of one of the visitors, who count from 0, until `done` is set."""
        name, due_s = f"{SITE_PAGE}-{visitor + 1}", now_s() + visitor / self.requests_per_s
        for number in count(visitor):
            if done.wait(due_s - now_s()):
                return
            page, start_s = self.pages[number % len(self.pages)], now_s()
            error = _error_of(page)
            outcome = Outcome.FAILED if error else Outcome.ACKNOWLEDGED
            key = f"{name}:{number}:{urlsplit(page).path}"
            yield Operation(name, key, start_s, now_s(), outcome, error=error)
            while due_s < now_s():  # each keeps its turn, also if all have waited for a failover
                due_s += VISITORS / self.requests_per_s


@hooks.SITE_HOST.offer
def host_of(url: str) -> str:
    """Return the host name of the value of `--site`.

    Raises:
        RedisHaError: it is not a valid URL. The message omits it, as it may contain a password.
    """
    with suppress(ValueError):  # an open bracket, a non-numeric port, an empty label
        parts = urlsplit(url)
        if parts.username is not None:
            raise RedisHaError("--site: put the user and password in ~/.netrc, not in the URL")
        if parts.scheme in ("http", "https") and parts.hostname and parts.port != 0:
            return parts.hostname.encode("idna").decode()
    raise RedisHaError("--site: takes an address such as https://website.ddev.site")


@hooks.EXPLORE.offer
def explore(environment: Environment, url: str, requests_per_s: float | None, log: Log) -> Site:
    """Find the pages of a site, and warn if they do not use the Redis of the environment.

    Raises:
        RedisHaError: the first page is not served.
    """
    before = _lookups(environment)
    pages = find_pages(url)
    log(f"pages of {url}: {' '.join(urlsplit(page).path for page in pages)}")
    if _lookups(environment) == before:
        log(
            f"warning: these pages read nothing from the Redis of `{environment.topology.name}`, "
            "so a fault may not reach them; check the site's settings for Redis"
        )
    return Site(url, pages, requests_per_s or SITE_REQUESTS_PER_S)


def find_pages(url: str) -> tuple[str, ...]:
    """Return the URLs of a page and of the pages that it links to.

    Raises:
        RedisHaError: the page is not served.
    """
    parts = urlsplit(url)
    parts = parts._replace(path=encoded(parts.path or "/"), query=encoded(parts.query))
    try:
        first, _ = _get(parts.geturl(), FIRST_PAGE_S)
    except FAILURES as error:
        raise RedisHaError(printable(f"--site: {url}: {_explain(error)}")) from None
    _, *others = linked_pages(first, _text_of)
    return (first, *(urljoin(first, path) for path in others))


def _explain(error: Exception) -> str:
    match error:
        case HTTPError(code=401):
            return "needs a user and a password; put them in ~/.netrc"
        case HTTPError() if location := error.headers["Location"]:
            return f"redirects to {location}; use that address if it is the right site"
        case URLError(reason=ssl.SSLCertVerificationError() as reason):
            return f"{reason.verify_message}; set SSL_CERT_FILE to the file of the site's CA"
        case URLError(reason=OSError() as reason):
            return f"{reason.strerror or reason}; check the address, and start the site"
    return f"{error}; specify a page that works"


def _lookups(environment: Environment) -> int:
    """Count the keys that clients have looked up on the nodes that answer."""

    def of_node(node: Node) -> int:
        with redis_client(environment, node) as client:
            stats = client.info("stats")
        return int(stats["keyspace_hits"] + stats["keyspace_misses"])

    counts = run_each(environment.redis_nodes, of_node).values()
    return sum(number for number in counts if isinstance(number, int))


def _text_of(url: str) -> str | None:
    with suppress(*FAILURES):
        return _get(url, FIRST_PAGE_S)[1].decode(errors="replace")
    return None


def _error_of(url: str) -> str | None:
    """Request a page; return its status or `no answer` if it is not served."""
    try:
        _get(url, PATIENCE_S)
    except FAILURES as error:
        return str(error.code) if isinstance(error, HTTPError) else "no answer"
    return None


def _get(url: str, timeout_s: float) -> tuple[str, bytes]:
    """Return the URL of a page after redirects, and its content."""
    try:
        with _browser(host_of(url)).open(url, timeout=timeout_s) as response:
            return response.url, response.read()
    except HTTPError as error:
        error.close()
        raise


class _SameHost(request.HTTPRedirectHandler):
    """Follows no redirect to another host or away from TLS: a copy may point to production."""

    def redirect_request(self, req: request.Request, *rest: Any, **named: Any) -> Any:
        old, new = urlsplit(req.full_url), urlsplit(rest[-1])
        is_same = new.hostname == old.hostname and new.scheme in (old.scheme, "https")
        return super().redirect_request(req, *rest, **named) if is_same else None


@cache
def _browser(host: str) -> request.OpenerDirector:
    """Return the client for a host. It loads the CAs once, which takes as long as a page."""
    tls = request.HTTPSHandler(context=ssl.create_default_context())
    browser = request.build_opener(request.ProxyHandler({}), tls, _SameHost)
    browser.addheaders = [("User-Agent", "redis-ha drill")]
    with suppress(OSError, NetrcParseError, KeyError):
        user, _, password = netrc().hosts[host]
        login = b64encode(f"{user}:{password}".encode()).decode()
        browser.addheaders.append(("Authorization", f"Basic {login}"))
    return browser
