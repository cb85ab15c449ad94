"""Which connections a check keeps while its server is silent."""

from types import SimpleNamespace

import pytest

from redis_ha.guard.timing import Timing
from redis_ha.proxy import checks
from redis_ha.proxy.config import Server

STEP_S = 0.1


@pytest.fixture
def links_after(monkeypatch):
    """Return a function that polls a silent server, and returns whether each link is still open."""
    links = []

    class SilentLink:
        is_busy = is_connected = is_open = True

        def __init__(self, *_):
            links.append(self)

        def request(self, *_):
            pass

        def close(self):
            self.is_open = False

    def poll_for(duration_s):
        loop = SimpleNamespace(now_s=0.0)
        config = SimpleNamespace(timing=Timing(2, 5), ca="", may_be_plain=False, redis_login=None)
        check = checks.RedisCheck(loop, Server("redis1", "127.0.0.1", 6379), config, print)
        while loop.now_s < duration_s:
            check.poll(is_hurried=False)
            loop.now_s += STEP_S
        return [link.is_open for link in links]

    monkeypatch.setattr(checks, "Link", SilentLink)
    return poll_for


def test_first_question_may_wait_for_two_slow_syncs(links_after):
    assert links_after(3.2) == [True, False, True]


def test_first_connection_is_given_up_in_the_end(links_after):
    assert links_after(5.5) == [False, False, True, True]
