"""Sockets of working and broken container engines."""

import json
import socketserver
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

PONG = b"HTTP/1.0 200 OK\r\n\r\nOK"


@contextmanager
def answering(
    path: Path,
    answer: bytes = PONG,
    info: dict[str, object] | None = None,
    containers: bytes = b"HTTP/1.0 200 OK\r\n\r\n[]",
) -> Iterator[None]:
    """Answer on a unix socket as an engine would.

    Args:
        info: what it says of itself.
        containers: the answer to a request for the list of containers.
    """

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            question = self.request.recv(1024)
            if question.startswith(b"GET /_ping "):
                self.request.sendall(answer)
            elif question.startswith(b"GET /containers/json?all=1&filters="):
                self.request.sendall(containers)
            elif question.startswith(b"GET /info "):
                self.request.sendall(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps(info or {}).encode())

    with socketserver.UnixStreamServer(str(path), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True)
        thread.start()
        try:
            yield
        finally:
            server.shutdown()
            thread.join()
