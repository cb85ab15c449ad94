"""Replies that a healthy server does not send. The suite `connect` compares with redis-cli."""

import socket
from types import SimpleNamespace

import pytest

from redis_ha.errors import Unreachable
from redis_ha.operations import plain_client


@pytest.mark.parametrize("reply", [b"", b":12", b"$5\r\nab\r\n", b"*2\r\n+OK\r\n"])
def test_incomplete_reply_is_an_error_and_the_command_is_not_repeated(reply):
    sent = []
    ours, theirs = socket.socketpair()
    with theirs:
        theirs.sendall(reply)
    connection = SimpleNamespace(_sock=ours, send_command=lambda *args: sent.append(args))
    client = SimpleNamespace(connection_pool=SimpleNamespace(get_connection=lambda: connection))
    with ours, pytest.raises(Unreachable, match="the command may have run"):
        next(plain_client.send(client, ["INCR", "a"], is_terminal=False))
    assert sent == [(b"INCR", b"a")]
