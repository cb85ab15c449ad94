"""The Redis of a guard's own node: read it, hold it, release it."""

from __future__ import annotations

import socket
import time

from . import disk, mark
from .config import Config
from .connection import Command, Connection, Refused, checked, pairs
from .survey import INFO, parse_info, parse_server
from .view import CHANGES, HELD, NO_MASTER, Report, Server, released_user

SETTINGS = ("masteruser", "masterauth", "replica-priority", "min-replicas-to-write", *disk.PLACES)
HANDSHAKE_S = 1.0
"""The longest time for which a server is released."""
POLL_S = 0.005
ENDS_WITHIN = 20
"""The attempts to connect after which a process that has ended must refuse connections."""
DROP_REPLICAS = ("CLIENT", "KILL", "TYPE", "replica")


class OwnServer:
    """Commands for the guard's own Redis. All raise `OSError` if it does not answer or refuses."""

    def __init__(self, config: Config) -> None:
        self.connection = Connection(config, config.address, config.port, config.redis)
        self.info: dict[str, str] = {}
        self.settings: dict[str, str] = {}
        self._config = config
        self._online = 0
        self._marked = "", 0

    def read(self) -> Server:
        """Read its state and settings."""
        commands = (INFO, ("CONFIG", "GET", *SETTINGS), mark.READ)
        info, settings, reply = self.connection.pipeline(*commands)
        checked([info, settings])
        self.info, self.settings = parse_info(info), pairs(settings)
        server = parse_server(self._config.address, self.info, reply)
        self._online = server.replicas
        return server

    def has_ended(self, error: OSError) -> bool:
        """Say whether the cause of an error is that its process has ended."""
        for _ in range(ENDS_WITHIN):
            if isinstance(error, (ConnectionRefusedError, Refused, socket.timeout)):
                break
            try:
                self.read()
            except OSError as next_error:  # a process closes its sockets one after the other
                error = next_error
                self.connection.wait_closed(POLL_S)
            else:
                break
        return isinstance(error, ConnectionRefusedError)

    def publish(self, report: Report) -> None:
        """Tell the other guards a report, if it is new."""
        if (name := str(report)) != self.connection.name:
            self.connection.call("CLIENT", "SETNAME", name)
            self.connection.name = name

    def hold(self) -> None:
        """Let its logins to a master fail. A link that is up continues."""
        user, password = self.settings["masteruser"], self.settings["masterauth"]
        if user.partition(":")[0] != HELD:
            self.connection.call("CONFIG", "SET", "masteruser", f"{HELD}:{user}")
        if not password:  # without one it would not log in at all
            self.connection.call("CONFIG", "SET", "masterauth", HELD)

    def release(self, *then: Command) -> None:
        """Let it log in to a master."""
        user = released_user(self.settings["masteruser"], self._config.replica_user)
        password = ("masterauth", "") if self.settings["masterauth"] == HELD else ()
        self.connection.transaction(("CONFIG", "SET", "masteruser", user, *password), *then)

    def join(self, address: str, compared: Server) -> None:
        """Release it for one handshake with a master, unless it has changed since the comparison.

        Only a change of master makes it connect at once. It keeps its replication history.
        """
        if self.read().position != compared.position:
            return
        self.release(("REPLICAOF", *NO_MASTER), ("REPLICAOF", address, self._config.port))
        deadline_s = time.monotonic() + HANDSHAKE_S
        while not self.connection.wait_closed(POLL_S) and time.monotonic() < deadline_s:
            server = self.read()
            if server.is_linked or server.is_copying or server.follows != address:
                break
        self.read()
        self.hold()

    def step_down(self) -> None:
        """Make it a replica without a master, unless it has got its replicas meanwhile."""
        if self.read().replicas < max(1, self.min_replicas):
            never = ("CONFIG", "SET", "replica-priority", 0)
            self.connection.transaction(("REPLICAOF", *NO_MASTER), never, DROP_REPLICAS)

    def forget_downtime(self) -> None:
        """Reset the time without a master: Sentinel does not promote a replica with a long one."""
        self.connection.transaction(("REPLICAOF", "NO", "ONE"), ("REPLICAOF", *NO_MASTER))

    @property
    def min_replicas(self) -> int:
        return int(self.settings["min-replicas-to-write"])

    @property
    def has_changed(self) -> bool:
        """Say whether data have changed since the last mark, or a replica has copied them.

        A copy has the mark in its base file, which hides later writes. A snapshot resets the count.
        """
        changes, online = self._marked
        return self.info[CHANGES] not in ("0", changes) or self._online != online

    @property
    def is_rewriting(self) -> bool:
        return "1" in (self.info["aof_rewrite_in_progress"], self.info["aof_rewrite_scheduled"])

    def write_mark(self, new: mark.Mark) -> None:
        """Write a mark."""
        _, info = checked(self.connection.pipeline(new.command, ("INFO", "persistence")))
        self._marked = parse_info(info)[CHANGES], self._online
