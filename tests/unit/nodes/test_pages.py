"""Requests for pages."""

import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from redis_ha.nodes import pages


class Page(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()

    def log_message(self, *words: object) -> None:
        """Print no log."""


def test_requests_ignore_the_http_proxy_of_the_user(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:9")
    with HTTPServer(("127.0.0.1", 0), Page) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            url = f"http://127.0.0.1:{server.server_port}/"
            assert pages.responds(url)
        finally:
            server.shutdown()
    assert not pages.responds(url)
