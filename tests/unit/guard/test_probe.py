"""A probe in a hurry reconnects quickly, but does not flood its peer."""

import socket
from contextlib import closing, suppress
from functools import partial
from itertools import count
from types import SimpleNamespace

import pytest

from redis_ha.guard import probe, stream


def accept_all(server: socket.socket) -> int:
    """Empty the server's queue, and return the number of connections in it."""
    server.settimeout(0)
    accepted = 0
    with suppress(BlockingIOError):
        while True:
            server.accept()[0].close()
            accepted += 1
    return accepted


@pytest.fixture
def full_server():
    """Return a listening socket that drops SYNs, because its queue is full."""
    with (
        socket.create_server(("127.0.0.1", 0), backlog=0) as server,
        socket.create_connection(server.getsockname()),
    ):
        yield server


def test_lost_syn_is_repeated_in_a_hurry(full_server, monkeypatch):
    monkeypatch.setattr(stream, "CONNECT_S", 30)
    attempts = count(1)

    def is_hurried():
        if next(attempts) == 2:
            accept_all(full_server)
        return True

    with closing(stream.Stream(full_server.getsockname(), "", 1, is_hurried)):
        assert next(attempts) < 6  # the kernel's own retry would come with the 20th
        assert accept_all(full_server) == 1


def test_connection_times_out(full_server, monkeypatch):
    monkeypatch.setattr(stream, "CONNECT_S", 0.15)
    with pytest.raises(TimeoutError):
        stream.Stream(full_server.getsockname(), "", 1, lambda: True)


def test_closed_port_is_refused():
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        with pytest.raises(ConnectionRefusedError):
            stream.Stream(unused.getsockname(), "", 1, lambda: True)


def test_peer_that_never_answers_gets_three_connections():
    starts_s, now_s = [], 0.0

    def start_thread(_):
        starts_s.append(now_s)
        return SimpleNamespace(is_alive=lambda: True)

    system = SimpleNamespace(monotonic=lambda: now_s, start_thread=start_thread)
    hurried = probe.Probe(system, partial(SimpleNamespace, is_open=False), lambda *_: None)
    for tick in range(200):
        now_s = tick / 20
        hurried.poll(is_hurried=True)
    assert starts_s == [0, 1, 2]
