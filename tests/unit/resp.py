"""A minimal RESP server for tests: a function returns the reply to each command."""

import socketserver
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, cast

Answer = Callable[[list[str]], bytes | None]
"""Takes the words of a command; None closes the connection without an answer."""

ENDS_WITHIN_S = 0.002
OK = b"+OK\r\n"


def error(text: str) -> bytes:
    return f"-{text}\r\n".encode()


def bulk(text: str | None) -> bytes:
    if text is None:
        return b"$-1\r\n"
    return f"${len(text.encode())}\r\n{text}\r\n".encode()


def array(*items: bytes) -> bytes:
    return f"*{len(items)}\r\n".encode() + b"".join(items)


def pairs(**values: object) -> bytes:
    """Return fields as the flat array of a Sentinel's reply."""
    flat = [
        bulk(str(word)) for key, value in values.items() for word in (key.replace("_", "-"), value)
    ]
    return array(*flat)


class Sentinel:
    """A Sentinel that monitors one master on this machine; the test sets the port later."""

    def __init__(self) -> None:
        self.port = 0

    def __call__(self, words: list[str]) -> bytes:
        if words[0] != "SENTINEL":
            return OK
        return array(bulk("127.0.0.1"), bulk(str(self.port)))


class _Handler(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True  # otherwise a reply waits 40 ms for the previous ACK

    def handle(self) -> None:
        while words := self._command():
            reply = cast("_Server", self.server).answer(words)
            if reply is None:
                return
            self.wfile.write(reply)

    def _command(self) -> list[str]:
        line = self.rfile.readline()
        if line[:1] not in (b"*", b""):
            return line.decode().split()
        count = int(line[1:] or 0)
        words = []
        for _ in range(count):
            size = int(self.rfile.readline()[1:])
            words.append(self.rfile.read(size + 2)[:-2].decode())
        return words


class _Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    block_on_close = False

    def __init__(
        self, address: tuple[str, int], answer: Answer, connections: str, certificate: Path | None
    ) -> None:
        super().__init__(address, _Handler)
        self._answer, self._connections = answer, connections
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER) if certificate else None
        if self._tls and certificate:
            self._tls.load_cert_chain(certificate)

    def get_request(self) -> tuple[Any, Any]:
        connection, address = super().get_request()
        return self._tls.wrap_socket(
            connection, server_side=True
        ) if self._tls else connection, address

    def answer(self, words: list[str]) -> bytes | None:
        if words[:2] == ["CLIENT", "LIST"]:
            return bulk(self._connections)
        if words[0] in ("CLIENT", "HELLO"):
            return OK
        return self._answer(words)

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore the error: clients of tests disconnect at any time."""


@contextmanager
def served(
    answer: Answer,
    host: str = "127.0.0.1",
    port: int = 0,
    *,
    connections: str = "",
    certificate: Path | None = None,
) -> Iterator[int]:
    """Answer commands on a loopback port for a while; yields the port.

    Args:
        connections: the reply to CLIENT LIST.
        certificate: a file with a certificate and its key, for a server with TLS.
    """
    with _Server((host, port), answer, connections, certificate) as server:
        thread = threading.Thread(target=server.serve_forever, args=(ENDS_WITHIN_S,), daemon=True)
        thread.start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()
            thread.join()
