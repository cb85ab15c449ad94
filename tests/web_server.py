"""A web server on this machine, for visitors of `--site`."""

import ssl
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

Respond = Callable[[BaseHTTPRequestHandler], tuple[int, str]]
"""Returns the status and the body for a request; for a redirect its target."""


@contextmanager
def serving(respond: Respond, address: str = "127.0.0.1", pem: Path | None = None) -> Iterator[str]:
    """Yield the URL of the server, without a slash at the end.

    Args:
        pem: a certificate with its key, for HTTPS.
    """

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            status, text = respond(self)
            self.send_response_only(status)
            if status == 302:
                self.send_header("Location", text)
            self.end_headers()
            self.wfile.write(text.encode())

    with ThreadingHTTPServer((address, 0), Handler) as server:
        if pem:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(pem)
            server.socket = context.wrap_socket(server.socket, server_side=True)
        Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"{'https' if pem else 'http'}://{address}:{server.server_port}"
        finally:
            server.shutdown()
