"""Set the server's `appendfsync`, so that each confirmed write is on a disk.

A replica syncs a write before it acknowledges it. So the master need not, and its reads do not wait
for the disk. After a full sync, however, a replica has no usable file until it has rewritten it.
The master then syncs each write itself.
"""

from __future__ import annotations

from .config import Config
from .server import OwnServer
from .view import ServerView, View

ALWAYS, EVERYSEC, REPLICAS = "always", "everysec", "replicas"


class Durability:
    """Follows the server's role, and the replicas that have their data on disk."""

    def __init__(self, config: Config, own: OwnServer) -> None:
        self._config, self._own = config, own
        self._durable: set[str] = set()
        self._is_starting = True

    def update(self, view: View, own: ServerView) -> None:
        """Record the replicas that a survey has found in sync, and not rewriting their files."""
        self._durable |= {
            server.address
            for server in view.servers
            if server.is_replica_of(own) and not server.is_rewriting
        }

    def apply(self, server: ServerView) -> None:
        """Change the setting if the server needs another value."""
        self._durable &= {*server.attached} - {*server.syncing} if server.is_master else set()
        value = self._value(server)
        if value and value != self._own.settings["appendfsync"]:
            self._own.connection.call("CONFIG", "SET", "appendfsync", value)
        self._is_starting = False

    def _value(self, server: ServerView) -> str:
        """Return the value that the server needs; empty if it keeps its own."""
        if self._config.appendfsync != REPLICAS:
            # The previous guard may have reverted a value that `provision` had just set.
            return self._config.appendfsync if self._is_starting else ""
        if not server.is_master:
            return ALWAYS
        replicas = {*server.attached}.intersection(self._config.servers)
        if replicas - self._durable or not self._own.min_replicas:
            # With `always`, a full disk would end the process.
            return ALWAYS if self._own.info["aof_last_write_status"] == "ok" else ""
        return EVERYSEC if replicas else ""
