"""A web server on this machine, for visitors of `--site`."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

Respond = Callable[[BaseHTTPRequestHandler], tuple[int, str]]
"""Returns the status and the body for a request; for a redirect its target."""


@contextmanager
def serving(respond: Respond, address: str = "127.0.0.1") -> Iterator[str]:
    """Yield the URL of the server, without a slash at the end."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            status, text = respond(self)
            self.send_response_only(status)
            if status == 302:
                self.send_header("Location", text)
            self.end_headers()
            self.wfile.write(text.encode())

    with ThreadingHTTPServer((address, 0), Handler) as server:
        Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"http://{address}:{server.server_port}"
        finally:
            server.shutdown()
