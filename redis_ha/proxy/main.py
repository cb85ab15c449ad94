"""The two commands of `redis-proxy`: run the proxy, and check that it could."""

from __future__ import annotations

import gc
import logging
import os
import signal
import socket
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from redis_ha.guard.stream import tls_context
from redis_ha.guard.watchdog import notify_systemd

from . import status
from .config import Config
from .service import CannotApply, Service

NAME = "redis-proxy"
SOCKETS = "REDIS_PROXY_SOCKETS"
"""The environment variable with the descriptors that a new program takes over."""
SIGNALS = (signal.SIGHUP, signal.SIGINT, signal.SIGTERM)


def main(arguments: Sequence[str]) -> None:
    """Run `CONFIG` or `CONFIG check`. Exit with status 2 if the proxy cannot start."""
    logging.basicConfig(  # as in the log of Redis, so that logs can be merged by time
        stream=sys.stdout,
        level=logging.INFO,
        format="%(process)d:P %(asctime)s.%(msecs)03d * %(message)s",
        datefmt="%d %b %Y %H:%M:%S",
    )
    try:
        if arguments[1:] == ["check"]:
            _read(Path(arguments[0]))
        else:
            Process(Path(arguments[0])).run()
    except CannotApply as error:
        sys.stdout.write(f"cannot start: {error}\n")
        sys.exit(2)


class Process:
    """The proxy's process: its signals, and its replacement by a new program."""

    def __init__(self, path: Path) -> None:
        self._path, self._parent, self._program = path, os.getppid(), _program_files()
        self._config_error: str | None = None
        self._signals: set[int] = set()
        for number in SIGNALS:
            signal.signal(number, lambda number, _: self._signals.add(number))
        signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
        descriptors = os.environ.pop(SOCKETS, "").split()
        inherited = [socket.socket(fileno=int(descriptor)) for descriptor in descriptors]
        for listener in inherited:
            listener.setblocking(False)
        self._service = Service(_read(path), inherited, self._describe)

    def run(self) -> None:
        """Serve until SIGTERM or SIGINT, or until the supervisor exits. SIGHUP reloads."""
        with suppress(OSError):
            Path("/proc/self/comm").write_text(NAME)
        if address := os.environ.get("NOTIFY_SOCKET"):
            notify_systemd(address, b"READY=1")
        gc.freeze()
        logging.info("started")
        while True:
            self._service.run(lambda: bool(self._signals) or os.getppid() != self._parent)
            if self._signals != {signal.SIGHUP}:
                break
            self._signals.remove(signal.SIGHUP)
            self._reload()
        logging.info("stopping")
        self._service.drain()

    def _reload(self) -> None:
        try:
            self._service.configure(_read(self._path))
        except CannotApply as error:
            self._config_error = str(error)
            logging.error("keeping the previous settings: %s", error)
            return
        self._config_error = None
        logging.info("reloaded its settings")
        if self._runs_old_program():
            self._replace_program()

    def _replace_program(self) -> None:
        """Run the installed program in this process. New clients wait in the listening sockets."""
        logging.info("changing over to the new program")
        self._service.drain()
        signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
        if self._signals - {signal.SIGHUP}:
            sys.exit(0)
        listeners = self._service.listeners.values()
        for listener in listeners:
            listener.set_inheritable(True)
        os.environ[SOCKETS] = " ".join(str(listener.fileno()) for listener in listeners)
        os.execv(sys.executable, [sys.executable, "-ES", *sys.argv])  # noqa: S606

    def _runs_old_program(self) -> bool:
        return any(_version(path) != version for path, version in self._program.items())

    def _describe(self) -> status.Document:
        return {
            **status.describe(self._service.router),
            "config_error": self._config_error,
            "runs_old_program": self._runs_old_program(),
        }


def _read(path: Path) -> Config:
    try:
        config = Config.read(path)
        if config.ca:
            tls_context(config.ca)
    except (OSError, ValueError, TypeError, KeyError) as error:
        raise CannotApply(f"cannot read {path} or its CA: {error}") from None
    return config


def _program_files() -> dict[str, tuple[int, int] | None]:
    """Return the version of Python's file, and of each of ours that it has loaded."""
    ours = (module for name, module in sys.modules.items() if name.startswith("redis_ha."))
    paths = [sys.executable, sys.argv[0], *(getattr(module, "__file__", None) for module in ours)]
    return {path: _version(path) for path in paths if path}


def _version(path: str) -> tuple[int, int] | None:
    with suppress(OSError):
        stat = Path(path).stat()
        return stat.st_ino, stat.st_mtime_ns
    return None
