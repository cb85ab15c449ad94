"""Control the guard's own Redis: read it, hold or release it, change its role, write marks."""

from __future__ import annotations

import socket
from collections.abc import Collection, Mapping

from . import disk, mark
from .config import Config
from .connection import Connection, checked, pairs
from .storage import DISKLESS_LOAD
from .stream import Command, Refused
from .survey import INFO, parse_endpoint, parse_info, parse_server
from .system import System
from .view import (
    BLOCKED_USER,
    CHANGES,
    HANDING_OVER,
    NAME,
    NO_MASTER,
    Report,
    ServerView,
    is_rewriting,
    released_user,
)

SETTINGS = (
    *("masteruser", "masterauth", "replica-priority", "min-replicas-to-write", "appendfsync"),
    *(*disk.PLACES, DISKLESS_LOAD),
)
CHILDREN = ("aof_rewrite_in_progress", "rdb_bgsave_in_progress", "module_fork_in_progress")
POLL_S = 0.005
EXIT_CHECKS = 20
"""The number of connection attempts within which an exited process must refuse one."""
PROMOTE, DEMOTE = ("REPLICAOF", "NO", "ONE"), ("REPLICAOF", *NO_MASTER)
LIST_REPLICAS = ("CLIENT", "LIST", "TYPE", "replica")
LIST_MASTER = ("CLIENT", "LIST", "TYPE", "master")
DROP_REPLICAS = ("CLIENT", "KILL", "TYPE", "replica")
DROP_MASTER = ("CLIENT", "KILL", "TYPE", "master")
DROP_CLIENTS = (("CLIENT", "KILL", "TYPE", "normal"), ("CLIENT", "KILL", "TYPE", "pubsub"))
"""Makes clients look up the master again, and wakes the server's guard."""
UNPAUSE = ("CLIENT", "UNPAUSE")
"""Also sent to the next master: `monitor` counts it to tell a planned change from a failover."""
LOGIN = ("NULL", "auth", "hello")
"""The `cmd` values of a connection that is still logging in, and has not set its name."""


class OwnServer:
    """The guard's own Redis. Methods raise `OSError` if it does not respond, or returns an error.

    Attributes:
        is_full: it was at `maxmemory` on the last attempt to write a mark.
    """

    def __init__(self, config: Config, system: System) -> None:
        self.connection = Connection(config, system, (config.address, config.port), config.redis)
        self.info: dict[str, str] = {}
        self.settings: dict[str, str] = {}
        self.is_full = self._has_restarted = False
        self._config, self._system = config, system
        self._changes_at_mark, self._replicas_at_mark, self._replicas = "", 0, 0

    def read(self) -> ServerView:
        """Read the server's state and settings, and send the watchdog a heartbeat."""
        self._system.beat()
        commands = (INFO, ("CONFIG", "GET", *SETTINGS), mark.READ)
        info, settings, reply = self.connection.pipeline(*commands)
        checked([info, settings])
        fields = parse_info(info)
        self._check_process(fields["run_id"])
        self.info, self.settings = fields, pairs(settings)
        server = parse_server(self._config.address, self.info, reply)
        self._replicas = server.replicas
        return server

    def _check_process(self, run_id: str) -> None:
        """Raise `ConnectionError` once if a child has hidden a crash until after the restart."""
        is_new = self.connection.was_abandoned and run_id != self.info.get("run_id")
        self._has_restarted = is_new and not self._has_restarted
        if self._has_restarted:
            raise ConnectionError("Redis has restarted")
        self.connection.was_abandoned = False

    def has_ended(self) -> bool:
        """Return True if the Redis process has exited: it refuses connections, or is a new one."""
        for _ in range(EXIT_CHECKS):
            if self._has_restarted:
                return True
            try:
                self.read()
            except ConnectionRefusedError:
                return True
            except (Refused, socket.timeout):
                break
            except OSError:  # an exiting process closes its sockets one by one
                self.connection.wait_closed(POLL_S)
            else:
                break
        return False

    def is_handing_over(self) -> bool:
        """Return True if a hand-over that has promoted another server is still running."""
        (clients,) = self.connection.batch(("CLIENT", "LIST", "TYPE", "normal"))
        return f" name={HANDING_OVER} " in clients

    def publish(self, report: Report) -> None:
        """Publish a report as the connection's name, if it has changed."""
        if (name := str(report)) != self.connection.name:
            self.connection.batch(("CLIENT", "SETNAME", name))
            self.connection.name = name

    def hold(self) -> None:
        """Block new replication links by making the login to a master fail. A live link stays."""
        user, password = self.settings["masteruser"], self.settings["masterauth"]
        if user.partition(":")[0] != BLOCKED_USER:
            self.connection.call("CONFIG", "SET", "masteruser", f"{BLOCKED_USER}:{user}")
        if not password:  # without a password, Redis would skip the login
            self.connection.call("CONFIG", "SET", "masterauth", BLOCKED_USER)

    def _release_command(self) -> Command:
        """Return the command that restores the server's login to its master."""
        user = released_user(self.settings["masteruser"], self._config.replica_user)
        password = ("masterauth", "") if self.settings["masterauth"] == BLOCKED_USER else ()
        return "CONFIG", "SET", "masteruser", user, *password

    def join(self, address: str, compared: ServerView, timeout_s: float) -> bool:
        """Release the server for one handshake with a master; return False if that times out.

        Do nothing if its role or offsets have changed since `compared`: the comparison no longer
        holds.
        """
        server = self.read()
        if not server.has_role_of(compared) or server.offsets != compared.offsets:
            return True
        # Redis connects at once only if its master changes. It keeps its replication history.
        follow = ("REPLICAOF", address, self._config.port)
        self.connection.batch(DEMOTE, self._release_command(), follow)
        is_in_time = self._wait_for_handshake(address, timeout_s)
        self.read()
        self.hold()
        return is_in_time

    def _wait_for_handshake(self, address: str, timeout_s: float) -> bool:
        """Wait until the handshake succeeds or the server is reconfigured; False on a timeout."""
        deadline_s = self._system.monotonic() + timeout_s
        while self._system.monotonic() < deadline_s:
            if self.connection.wait_closed(POLL_S):
                return True
            server = self.read()
            if server.is_linked or server.is_copying or server.follows != address:
                return True
        return False

    def step_down(self, compared: ServerView) -> None:
        """Make the server a replica without a master, and disconnect its clients and replicas.

        Do nothing if it has changed its role or gained replicas since `compared`.
        """
        server = self.read()
        if server.has_role_of(compared) and server.replicas <= compared.replicas:
            never = ("CONFIG", "SET", "replica-priority", 0)
            self.connection.batch(DEMOTE, never, DROP_REPLICAS, *DROP_CLIENTS)

    def drop_applications(self) -> None:
        """Disconnect applications, but not Sentinels, replication, guards or redis-ha commands."""
        (clients,) = self.connection.batch(("CLIENT", "LIST"))
        entries = filter(is_application, map(client_fields, clients.splitlines()))
        if kills := [
            ("CLIENT", "KILL", "ID", entry["id"]) for entry in entries if not _is_logging_in(entry)
        ]:
            self.connection.batch(*kills)

    def forget_downtime(self) -> None:
        """Reset the link's downtime: Sentinel will not promote a long-disconnected replica."""
        self.connection.batch(PROMOTE, DEMOTE)

    @property
    def min_replicas(self) -> int:
        return int(self.settings["min-replicas-to-write"])

    @property
    def has_changed(self) -> bool:
        """True if the data or the number of replicas have changed since the last mark.

        A newly synced replica has the mark in its base file, which hides later writes, so it needs
        a new one. A change count of 0 is ignored, because a snapshot resets the count.
        """
        has_writes = self.info[CHANGES] not in ("0", self._changes_at_mark)
        return has_writes or self._replicas != self._replicas_at_mark

    @property
    def is_rewriting(self) -> bool:
        return is_rewriting(self.info)

    @property
    def has_child(self) -> bool:
        """True if a forked child may keep the server's connections open after they have ended."""
        return has_child(self.info) or self.connection.was_abandoned

    def write_mark(self, new: mark.Mark) -> None:
        """Write a mark, lifting `maxmemory` for it if necessary."""
        read_changes = ("INFO", "persistence")
        self.connection.send(new.command, read_changes)
        reply, info = self.connection.receive(2)
        self.is_full = is_out_of_memory(reply)
        if self.is_full:
            write_mark_when_full(self.connection, new)
            reply, info = None, self.connection.call(*read_changes)
        checked([reply, info])
        self._changes_at_mark, self._replicas_at_mark = parse_info(info)[CHANGES], self._replicas


def client_fields(line: str) -> dict[str, str]:
    """Return the fields of a line of `CLIENT LIST`."""
    return dict(word.partition("=")[::2] for word in line.split())


def link_source(clients: str) -> str:
    """Return the address and port of a replica's end of its link, from its reply to `LIST_MASTER`.

    That address can differ from the inventory's if the node has several.
    """
    return client_fields(clients).get("laddr", "")


def kill_commands(clients: str, sources: Collection[str]) -> list[Command]:
    """Return the commands that close connections in a `CLIENT LIST`, by `ADDRESS[:PORT]`."""
    return [
        ("CLIENT", "KILL", "ID", client["id"])
        for client in map(client_fields, clients.splitlines())
        if client["addr"] in sources or parse_endpoint(client["addr"])[0].strip("[]") in sources
    ]


def is_application(client: dict[str, str]) -> bool:
    """Return True if an entry of `CLIENT LIST` belongs to an application."""
    is_own = client["name"] == "redis-ha" or client["name"].startswith((NAME, "sentinel-"))
    is_replication = "M" in client["flags"] or "S" in client["flags"]
    return not (is_own or is_replication)


def _is_logging_in(client: dict[str, str]) -> bool:
    # Redis subtracts whole seconds, so a connection of a few milliseconds can have the age 1.
    return int(client["age"]) <= 1 and client.get("cmd") in LOGIN


def has_child(info: Mapping[str, object]) -> bool:
    """Return True if a server has forked for a rewrite or a snapshot."""
    return any(str(info.get(field)) == "1" for field in CHILDREN)


def is_out_of_memory(reply: object) -> bool:
    """Return True if a reply is the error of a server at `maxmemory`."""
    return isinstance(reply, Refused) and str(reply).startswith("OOM")


def write_mark_when_full(master: Connection, new: mark.Mark) -> None:
    """Write a mark to a full master by lifting `maxmemory` for one command.

    A full master still confirms deletions, and those need a mark. Redis runs a packet in one go
    unless `CLIENT PAUSE` blocks one of its writes, so the packet begins with a write: if the
    connection closes during a pause, the limit has not been changed yet.
    """
    get_limit = ("CONFIG", "GET", "maxmemory")
    set_limit = ("CONFIG", "SET", "maxmemory")
    ((_, limit),) = master.batch(get_limit)
    master.send(new.command, get_limit, (*set_limit, 0), new.command, (*set_limit, limit))
    _, (_, actual_limit), *replies = master.receive(5)
    if actual_limit != limit:  # an operator has just changed it
        master.call(*set_limit, actual_limit)
    checked(replies)
