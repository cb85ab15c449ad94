"""Visitors of a site with PHP sessions. Each has a cookie and one request at a time."""

import http.client
import json
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.cookies import SimpleCookie
from statistics import median
from urllib.parse import urlsplit

from redis_ha.nodes import Node
from redis_ha.wait import now_s, pause_until

PUBLIC = "/srv/site/public"
COOKIE = "PHPSESSID"
TIMEOUT_S = 30
HTTP_ERROR = 500


@dataclass(frozen=True)
class Response:
    """The response to a request; the status is 0 if there was none."""

    at_s: float
    took_s: float
    status: int
    body: str = ""
    cookie: str | None = None
    retry_after: str | None = None

    @property
    def count(self) -> int | None:
        """Return the counter in the visitor's session, None for an error."""
        return int(json.loads(self.body)["count"]) if self.status == http.client.OK else None


@contextmanager
def added_page(node: Node, name: str, text: str) -> Iterator[str]:
    """Add a page to the site during the block; yield its path on the node."""
    path = node.path(f"{PUBLIC}/{name}")
    with node.upload({name: text.encode()}) as folder:
        node.run("install", "-m", "644", f"{folder}/{name}", path, sudo=True)
    try:
        yield path
    finally:
        node.run("rm", path, sudo=True)


def load(url: str, path: str, cookie: str | None = None) -> Response:
    """Load a page over a new connection."""
    parts = urlsplit(url)
    headers = {"Cookie": f"{COOKIE}={cookie}"} if cookie else {}
    at_s = now_s()
    connection = http.client.HTTPConnection(
        str(parts.hostname), parts.port or 80, timeout=TIMEOUT_S
    )
    try:
        connection.request("GET", f"/{path}", headers=headers)
        response = connection.getresponse()
        body = response.read().decode(errors="replace")
    except (OSError, http.client.HTTPException):
        return Response(at_s, now_s() - at_s, 0)
    finally:
        connection.close()
    set_cookie = SimpleCookie(response.headers.get("Set-Cookie", ""))
    new_cookie = set_cookie[COOKIE].value if COOKIE in set_cookie else None
    retry_after = response.headers.get("Retry-After")
    return Response(at_s, now_s() - at_s, response.status, body, new_cookie, retry_after)


@dataclass
class Visitor:
    """A visitor who loads the same page repeatedly.

    Args:
        logged_out: how often the site started a new session.
        steps_back: how often the counter in the session did not increase.
    """

    page: str
    cookie: str | None = None
    count: int = 0
    responses: list[Response] = field(default_factory=list)
    logged_out: int = 0
    steps_back: int = 0

    def visit(self, url: str) -> Response:
        response = load(url, self.page, self.cookie)
        self.responses.append(response)
        if self.cookie and response.cookie not in (None, self.cookie):
            self.logged_out += 1
        self.cookie = response.cookie or self.cookie
        if response.count is not None:
            self.steps_back += response.count <= self.count
            self.count = response.count
        return response


@dataclass(frozen=True)
class Visits:
    """The results of several visitors."""

    visitors: Sequence[Visitor]

    @property
    def responses(self) -> list[Response]:
        """Return all responses in the order of the requests."""
        return sorted(
            (response for visitor in self.visitors for response in visitor.responses),
            key=lambda response: response.at_s,
        )

    @property
    def errors(self) -> list[Response]:
        """Return all responses with an error."""
        return [response for response in self.responses if response.status != http.client.OK]

    @property
    def logged_out(self) -> int:
        return sum(visitor.logged_out for visitor in self.visitors)

    @property
    def steps_back(self) -> int:
        return sum(visitor.steps_back for visitor in self.visitors)

    def as_json(self) -> dict[str, object]:
        return {
            "requests": len(self.responses),
            "errors": len(self.errors),
            "statuses": sorted({response.status for response in self.errors}),
            "logged_out": self.logged_out,
            "steps_back": self.steps_back,
            "slowest_s": round(max(response.took_s for response in self.responses), 3),
            "median_s": round(median(response.took_s for response in self.responses), 4),
        }


@contextmanager
def visiting(
    urls: Sequence[str], page: str, number: int = 25, every_s: float = 0.5
) -> Iterator[Visits]:
    """Let visitors load a page during the block, from each web node in turn."""
    visits = Visits([Visitor(page) for _ in range(number)])
    ended = threading.Event()
    threads = [
        threading.Thread(
            target=_visit_repeatedly, args=(visitor, urls, index * every_s / number, every_s, ended)
        )
        for index, visitor in enumerate(visits.visitors)
    ]
    for thread in threads:
        thread.start()
    try:
        yield visits
    finally:
        ended.set()
        for thread in threads:
            thread.join()


def _visit_repeatedly(
    visitor: Visitor, urls: Sequence[str], delay_s: float, every_s: float, ended: threading.Event
) -> None:
    next_s = now_s() + delay_s
    number = 0
    while not ended.is_set():
        pause_until(next_s)
        visitor.visit(urls[number % len(urls)])
        number += 1
        next_s = max(next_s + every_s, now_s())
