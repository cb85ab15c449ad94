"""Serve the proxy's state as JSON. A thread does that, so that a slow reader delays no client."""

from __future__ import annotations

import json
import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from socketserver import BaseServer

from . import choice
from .checks import RedisCheck, SentinelCheck
from .router import Router

TIMEOUT_S = 5
MAX_READERS = 50
Document = dict[str, object]


def describe(router: Router) -> Document:
    """Return the master, the confirmations, and the last result of each check."""
    master, now_s = router.master, router.loop.now_s
    return {
        "node": router.config.node,
        "master": master and master.check.server.name,
        "since_s": round(now_s - router.changed_s, 3),
        "is_ready": router.is_ready,
        "is_late": bool(master and master.is_late),
        "connections": len(router.clients),
        "majority": router.config.majority,
        "config_digest": router.config.digest,
        "confirmation": _confirmation(router),
        "servers": [_server(router, check) for check in router.servers.values()],
        "sentinels": [_sentinel(router, check) for check in router.sentinels.values()],
    }


def _confirmation(router: Router) -> Document:
    statistics, master = router.statistics, router.master
    durations_s = sorted(statistics.durations_s.copy())

    def quantile_ms(share: float) -> float | None:
        index = round(share * (len(durations_s) - 1))
        return round(durations_s[index] * 1000, 3) if durations_s else None

    return {
        "is_on": router.confirms,
        "replicas": router.config.min_replicas,
        "barriers": statistics.count,
        "waiting": len(master.barrier.batches) if master else 0,
        "median_ms": quantile_ms(0.5),
        "p99_ms": quantile_ms(0.99),
        "max_ms": quantile_ms(1),
        "error": statistics.error if router.confirms and statistics.error else None,
    }


def _server(router: Router, check: RedisCheck) -> Document:
    former_s, candidate = router.former_s.get(check.server.name), check.candidate
    is_former = former_s is not None and check.server != router.choice.master
    is_recent = candidate.silent_s <= router.config.timing.proxy_silence_s
    return {
        **check.server._asdict(),
        "is_reachable": check.is_reachable,
        "is_writable": candidate.is_writable and is_recent,
        "votes": choice.count(check.server, choice.recent(router.config, router.votes)),
        "former_master_s": round(router.loop.now_s - former_s, 3)
        if former_s and is_former
        else None,
        "error": check.error or None,
    }


def _sentinel(router: Router, check: SentinelCheck) -> Document:
    votes = choice.recent(router.config, [vote] if (vote := check.vote) else [])
    return {
        **check.server._asdict(),
        "is_reachable": check.is_reachable,
        "is_answering": bool(votes) and not check.error,
        "master": "{}:{}".format(*votes[0].master) if votes else None,
        "error": check.error or None,
    }


class StatusPage:
    """Answers each request with the current document."""

    def __init__(self, document: Callable[[], Document]) -> None:
        class Handler(BaseHTTPRequestHandler):
            timeout, wbufsize = TIMEOUT_S, -1

            def do_GET(self) -> None:
                body = f"{json.dumps(document())}\n".encode()
                self.send_response(HTTPStatus.OK)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_: object) -> None:
                """Log no request."""

        self._handler, self._server = Handler, BaseServer(("", 0), Handler)
        self._readers = threading.Semaphore(MAX_READERS)

    def serve(self, connection: socket.socket) -> None:
        """Answer on a new connection, unless too many are open."""
        if self._readers.acquire(blocking=False):
            threading.Thread(target=self._answer, args=(connection,), daemon=True).start()
        else:
            connection.close()

    def _answer(self, connection: socket.socket) -> None:
        try:
            with connection, suppress(OSError):
                self._handler(connection, ("", 0), self._server)
        finally:
            self._readers.release()
