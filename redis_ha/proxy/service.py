"""The running proxy: its listening sockets, its limits, and the turns of its loop."""

from __future__ import annotations

import resource
import socket
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from functools import partial
from select import EPOLLIN

from redis_ha.guard.drain import FULL_PROXY

from .barrier import OVERDUE_S
from .config import Config
from .link import Link
from .loop import Loop, ignore, set_options
from .router import Router
from .status import Document, StatusPage

OWN_FILES = 200
"""Open files for the checks, the pool and the status page."""
IP_FREEBIND = 15
"""Linux's socket option for an address that the machine gets later."""
BACKLOG = 65535
"""The kernel lowers it to its own limit."""
REQUESTS_S, STOP_S = 0.25, 3.0
"""At a stop, short connections get the first time to end by themselves, and writes the second."""
Endpoint = tuple[str, int]


class CannotApply(Exception):
    """The settings do not work on this machine."""


class Service:
    """Accepts clients, and runs the loop.

    Args:
        inherited: the listening sockets of the program that this one replaces.
        document: returns the content of the status page.
    """

    _full_marker: Link | None = None
    _is_accepting = _is_stopping = False

    def __init__(
        self, config: Config, inherited: Iterable[socket.socket], document: Callable[[], Document]
    ) -> None:
        self.loop, self._page = Loop(), StatusPage(document)
        self.listeners = {_endpoint_of(listener): listener for listener in inherited}
        self._listen(config)
        self.router = Router(self.loop, config)
        self._tidied_s = self.loop.now_s
        self._regulate()

    def configure(self, config: Config) -> None:
        """Take new settings. Raise `CannotApply` before any change if they do not work."""
        self._listen(config)
        self.router.configure(config)
        self._regulate()

    def run(self, must_end: Callable[[], bool]) -> None:
        """Serve until the function returns True. It is asked about ten times a second."""
        loop, router = self.loop, self.router
        while True:
            master = router.master
            if master and master.barrier.is_due:
                master.barrier.send()
                router.due_s = min(router.due_s, loop.now_s + 2 * OVERDUE_S)
            timeout_s = router.due_s - loop.now_s
            loop.turn(timeout_s if timeout_s > 0 else 0)
            if loop.now_s >= router.due_s:
                router.update()
                self._tidy()
                if must_end():
                    return
            elif not self._is_accepting:
                self._regulate()

    def drain(self) -> None:
        """Stop accepting, and close each client once its requests have their replies."""
        self._is_stopping = True
        self._regulate()
        self._run_until_empty(REQUESTS_S)
        for client in list(self.router.clients):
            client.stop()
        self._run_until_empty(STOP_S - REQUESTS_S)

    def _run_until_empty(self, timeout_s: float) -> None:
        deadline_s = self.loop.now_s + timeout_s
        self.router.hurry()
        self.run(lambda: not self.router.clients or self.loop.now_s > deadline_s)

    def _listen(self, config: Config) -> None:
        _raise_file_limit(2 * config.max_connections + OWN_FILES)
        status = (config.addresses[0], config.status_port)
        wanted = [*((address, config.port) for address in config.addresses), status]
        with ExitStack() as on_error:
            new = {
                endpoint: self.listeners.get(endpoint) or on_error.enter_context(_bind(endpoint))
                for endpoint in wanted
            }
            on_error.pop_all()
        for endpoint, listener in self.listeners.items():
            self.loop.watch(listener.fileno(), 0, ignore)
            if endpoint not in new:
                listener.close()
        self.listeners, self._status, self._is_accepting = new, new[status], False
        self.loop.watch(self._status.fileno(), EPOLLIN, self._accept_reader)

    def _regulate(self) -> None:
        """Accept clients while there is room. The others wait in the kernel."""
        has_room = len(self.router.clients) < self.router.config.max_connections
        is_accepting = has_room and not self._is_stopping
        if is_accepting is not self._is_accepting:
            self._is_accepting = is_accepting
            for listener in self.listeners.values():
                if listener is not self._status:
                    events = EPOLLIN if is_accepting else 0
                    self.loop.watch(listener.fileno(), events, partial(self._accept, listener))

    def _accept(self, listener: socket.socket, _: int) -> None:
        with suppress(OSError):
            self.router.add(listener.accept()[0])
        self._regulate()

    def _accept_reader(self, _: int) -> None:
        with suppress(OSError):
            self._page.serve(self._status.accept()[0])

    def _tidy(self) -> None:
        """Once a second, close idle clients, and report whether the proxy is full."""
        router, now_s = self.router, self.loop.now_s
        self._regulate()
        if now_s - self._tidied_s < 1:
            return
        self._tidied_s = now_s
        router.log_closed()
        if limit_s := router.config.idle_timeout_s:
            for client in [one for one in router.clients if now_s - one.active_s > limit_s]:
                client.close()
        self._mark_full(is_full=len(router.clients) >= router.config.max_connections)

    def _mark_full(self, *, is_full: bool) -> None:
        marker, master = self._full_marker, self.router.master
        if marker and not (is_full and marker.is_open):
            marker.close()
            self._full_marker = None
        if is_full and master and not self._full_marker:
            with suppress(OSError):
                self._full_marker = master.check.connect(FULL_PROXY + self.router.config.node)


def _bind(endpoint: Endpoint) -> socket.socket:
    address, port = endpoint
    listener = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.setsockopt(socket.IPPROTO_IP, IP_FREEBIND, 1)
        set_options(listener)
        listener.bind(endpoint)
        listener.listen(BACKLOG)
    except OSError as error:
        listener.close()
        raise CannotApply(f"cannot listen on {address}:{port}: {error.strerror}") from None
    listener.setblocking(False)
    return listener


def _endpoint_of(listener: socket.socket) -> Endpoint:
    address, port, *_ = listener.getsockname()
    return address, port


def _raise_file_limit(needed: int) -> None:
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if limit < needed:
        raise CannotApply(f"it needs {needed} open files, but its limit is {limit}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
