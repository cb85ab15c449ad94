"""Parallel requests of one browser keep a login and a logout."""

import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from random import Random

import pytest

from tests.php.fastcgi import Response
from tests.php.servers import Pair, Site
from tests.php.visits import count, running_request, visitor, wait_for_clients

SEEDS = range(20)
WAITING = (
    "start",
    "start,count",
    "start_lax,count",
    "read",
    "start,count,reset,count",
    "start,count,close,start,count",
)
"""Requests that arrive while the login or logout has the lock."""
REOPENING = ("read,gate,start,count", "start,count,close,gate,start,count")
"""Requests that have used the session before, and open it again."""


def stored_sessions(pair: Pair) -> set[str]:
    with pair.master.client as client:
        return {key.decode().removeprefix("session:") for key in client.scan_iter("session:*")}


def run_in_parallel(
    sites: list[Site], pair: Pair, cookie: str, step: str, random: Random
) -> tuple[Response, list[Response]]:
    """Run a step beside other requests. Return its response and theirs."""
    with ThreadPoolExecutor(10) as pool, ExitStack() as stack:

        def start(steps: str) -> Callable[[], Response]:
            request = running_request(random.choice(sites), cookie, "steps", do=steps)
            return stack.enter_context(request)

        gated = [start(steps) for steps in random.choices(REOPENING, k=random.randint(0, 2))]
        finish = start(f"start,gate,{step}")
        others = [
            pool.submit(random.choice(sites).get, "steps", cookie, do=steps)
            for steps in random.choices(WAITING, k=random.randint(1, 3))
        ]
        wait_for_clients(pair.master, "eval", "time", number=1 + len(others))
        order = random.sample([finish, *gated], k=1 + len(gated))
        ends = {end: pool.submit(end) for end in order}
        return ends.pop(finish).result(), [other.result() for other in (*others, *ends.values())]


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("step", ["log_in", "log_out"])
def test_no_order_of_requests_undoes_a_login_or_a_logout(
    site: Site, other_site: Site, pair: Pair, step: str, seed: int
) -> None:
    before, cookie = stored_sessions(pair), visitor(site)
    response, others = run_in_parallel([site, other_site], pair, cookie, step, Random(seed))
    assert [(other.status, other.cookie()) for other in others] == [(200, None)] * len(others)
    new_cookie = response.cookie()
    assert stored_sessions(pair) - before == ({new_cookie} if step == "log_in" else set())
    if new_cookie:
        assert json.loads(site.get("steps", new_cookie, do="start").body)["user"] == "ada"
    assert site.get("counter", cookie).cookie() not in (None, cookie), "the old ID is refused"


@pytest.mark.parametrize(
    ("steps", "session"),
    [("start", {}), ("start,count,log_in", {"count": 1, "user": "ada"})],
    ids=["empty", "regenerates"],
)
def test_a_request_whose_session_has_ended_saves_only_under_a_new_id(
    site: Site, pair: Pair, steps: str, session: dict[str, object]
) -> None:
    cookie = visitor(site)
    with (
        ThreadPoolExecutor() as pool,
        running_request(site, cookie, "steps", do="start,gate,log_out") as finish,
    ):
        request = pool.submit(site.get, "steps", cookie, do=steps)
        wait_for_clients(pair.master, "eval", "time", number=2)
        finish()
    response = request.result()
    assert json.loads(response.body) == session
    assert bool(response.cookie()) == bool(session)
    assert json.loads(site.get("steps", response.cookie() or cookie, do="start").body) == session


def test_a_request_can_begin_a_new_session_after_its_own_logout(site: Site) -> None:
    cookie = visitor(site)
    new_cookie = site.get("steps", cookie, do="start,log_out,start,count").cookie()
    assert new_cookie not in (None, cookie)
    assert count(site.get("counter", new_cookie or "")) == 2
