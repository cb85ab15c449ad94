"""A link that has ended is freed at once: the proxy opens ten a second to a server that is away."""

import gc
import socket
import weakref
from functools import partial

import pytest

from redis_ha.guard.config import Login
from redis_ha.proxy.config import Server
from redis_ha.proxy.link import Link
from redis_ha.proxy.loop import Loop
from redis_ha.wait import wait_until


@pytest.fixture
def loop():
    loop = Loop()
    gc.disable()
    yield loop
    gc.enable()
    loop.epoll.close()


def test_failed_link_reports_its_error_and_needs_no_garbage_collection(loop):
    errors = []
    with socket.create_server(("127.0.0.1", 0)) as listener:
        link = Link(loop, Server("redis1", *listener.getsockname()), "", Login("", "secret"))
        link.on_close = partial(lambda _, error: errors.append(str(error)), link)
        reference = weakref.ref(link)
        del link
        listener.accept()[0].close()
    wait_until(lambda: loop.turn(0.01) or errors, what="the link fails", timeout_s=10)
    assert len(errors) == 1
    assert reference() is None
