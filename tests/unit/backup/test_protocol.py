"""The client with which an undo reads values."""

import socket
from contextlib import closing

import pytest

from redis_ha.backup.merge.protocol import Client

REPLY = b"*2\r\n:1\r\n$7\r\nab\r\ncde\r\n"


def receive(data):
    """Read one reply from a server that sends these bytes and exits."""
    server, connection = socket.socketpair()
    with server:
        server.sendall(data)
    with closing(Client(connection)) as client:
        return client.receive()


def test_value_is_read_byte_for_byte():
    assert receive(REPLY) == [1, b"ab\r\ncde"]


@pytest.mark.parametrize("length", range(len(REPLY)))
def test_truncated_reply_is_an_error(length):
    with pytest.raises(ConnectionError):
        receive(REPLY[:length])
