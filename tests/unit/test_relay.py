"""The relay of the tests with a slow network."""

import socket
import time

from tests.relay import relays

DELAY_S = 0.05


def test_data_arrive_late_and_in_order_before_the_end() -> None:
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        relays({("127.0.0.1", 0): listener.getsockname()}, DELAY_S) as (port,),
        socket.create_connection(("127.0.0.1", port), timeout=30) as client,
        listener.accept()[0] as server,
        client.makefile("rb") as replies,
    ):
        start_s = time.monotonic()
        client.sendall(b"PING")
        assert server.recv(4) == b"PING"
        for number in range(100):
            server.sendall(bytes([number]))
        server.shutdown(socket.SHUT_WR)
        assert replies.read() == bytes(range(100))
        assert time.monotonic() - start_s >= 2 * DELAY_S
