"""Let a replica that has fallen behind apply all pending writes with a single sync.

With `appendfsync always`, Redis syncs after each read from its master. A read gets some 30 kB, and
with TLS one record, which is often a single write. A master that does not sync is much faster.

During a write pause, a replica goes on reading but applies nothing. Afterwards it applies all that
it has read, syncs once, and only then acknowledges. No setting changes, so no write is at risk.
"""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from threading import Thread

from .config import Config
from .connection import HANG_S, Connection, checked
from .durability import ALWAYS
from .server import POLL_S, UNPAUSE, OwnServer
from .survey import parse_info
from .system import System
from .view import CHANGES, ServerView

LAG_S = 0.25
"""A replica is behind if it lacks what its master had this long ago."""
MIN_BYTES = 2048
"""A smaller backlog has few writes. A pause would only delay a replica on a busy machine."""
READ_S = 0.25
"""The longest time for which it reads ahead. This limits the memory and the time to apply."""
PAUSE = ("CLIENT", "PAUSE", 2000, "WRITE")
"""The guard ends it much earlier. Its time must outlast a slow sync, which delays the reply."""
SYNCS_S = 3.5
"""A reply may have to wait for two slow syncs. After this time, the server counts as hung."""
INFO = ("INFO", "replication", "persistence")
Info = dict[str, str]


class CatchUp:
    """Watches a replica while it applies writes. A thread does that, because disks can be slow."""

    def __init__(self, config: Config, system: System, own: OwnServer) -> None:
        def connect(address: str) -> Connection:
            connection = Connection(config, system, (address, config.port), config.redis)
            connection.inquires = False  # TLS handshakes would slow a late server down further
            return connection

        self._system, self._own, self._has_tls = system, own, bool(config.ca)
        self._masters = {address: connect(address) for address in config.servers}
        self._observer, self._control = connect(config.address), connect(config.address)
        self._changes = ""
        self._thread: Thread | None = None

    def observe(self, server: ServerView) -> None:
        """Begin to watch if the server is a replica that syncs each write, and has new writes."""
        changes, self._changes = self._changes, self._own.info[CHANGES]
        is_syncing = changes != self._changes and self._own.settings["appendfsync"] == ALWAYS
        is_watching = self._thread and self._thread.is_alive()
        master = self._masters.get(server.follows)
        if master and server.is_linked and is_syncing and not is_watching:
            self._thread = self._system.start_thread(partial(self._watch, master, self._own.info))

    def _watch(self, master: Connection, replica: Info) -> None:
        """Keep the replica close to its master, until the writes stop or a server fails."""
        with suppress(OSError):  # the guard's loop reports unresponsive servers
            self._observer.open()
            self._control.open()  # now, because a login takes several syncs
            while True:
                due = _offset(_read_master(master))
                self._system.sleep(LAG_S)
                self._observer.send(INFO)
                # With one record for each slow sync, the reply itself would come too late.
                while self._has_tls and not self._observer.wait_readable(LAG_S):
                    self._catch_up(master, replica)
                before, replica = replica, parse_info(_receive(self._observer))
                if replica[CHANGES] == before[CHANGES] or not _is_linked(replica):
                    return
                if _read_offset(replica) < due:  # in an operator's pause, it has read ahead
                    self._catch_up(master, replica)

    def _catch_up(self, master: Connection, replica: Info) -> None:
        """Pause the replica until it has read all that its master has now.

        A replica needs a full sync if its link closes during the pause. So the master must have
        just answered, and the pause is as short as possible.
        """
        info = _read_master(master)
        if info["role"] != "master" or info["master_replid"] != replica["master_replid"]:
            return
        if _offset(info) - _offset(replica) < MIN_BYTES:
            return
        with self._paused():
            deadline_s = self._system.monotonic() + READ_S
            while self._is_reading(_offset(info)) and self._system.monotonic() < deadline_s:
                self._system.sleep(POLL_S)

    @contextmanager
    def _paused(self) -> Iterator[None]:
        control = self._control
        control.open()
        control.send(PAUSE)
        if not control.wait_readable(SYNCS_S):
            control.send(UNPAUSE)  # a hung server runs both commands when it wakes
            control.receive(2, HANG_S)
            raise socket.timeout("timed out")
        try:
            _receive(control)
            yield
        finally:
            control.open()  # a promotion closes it
            control.send(UNPAUSE)
            _receive(control)

    def _is_reading(self, offset: int) -> bool:
        """Return True if the replica is linked, and has yet to read up to an offset."""
        self._control.send(INFO)
        replica = parse_info(_receive(self._control))
        return _is_linked(replica) and _read_offset(replica) < offset


def _receive(connection: Connection) -> str:
    """Wait for a reply of the guard's own server. A timeout could leave a pause without its end."""
    return str(checked(connection.receive(1, HANG_S))[0])


def _read_master(master: Connection) -> Info:
    master.open()
    master.send(INFO)
    return parse_info(checked(master.receive(1, SYNCS_S))[0])


def _offset(info: Info) -> int:
    return int(info["master_repl_offset"])


def _read_offset(replica: Info) -> int:
    return int(replica["slave_read_repl_offset"])


def _is_linked(info: Info) -> bool:
    return info.get("master_link_status") == "up"
