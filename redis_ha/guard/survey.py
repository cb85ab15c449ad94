"""Ask the other servers and the Sentinels at the same time. One that hangs delays no other."""

from __future__ import annotations

import re
import socket
import threading
import time
from collections.abc import Callable
from typing import Any

from . import mark
from .config import Config
from .connection import Connection, checked, pairs
from .election import hello
from .rules import PREFERRED, Action, Step
from .view import NAME, Sentinel, Server

INFO = ("INFO", "server", "memory", "persistence", "replication", "keyspace")
REPORTS = re.compile(rf" name=({NAME}:\S+)")


def parse_info(text: str) -> dict[str, str]:
    """Return the fields of a reply to INFO."""
    return dict(line.split(":", 1) for line in text.split("\r\n") if ":" in line)


def parse_server(address: str, info: dict[str, str], reply: object, clients: str = "") -> Server:
    """Return a server by its INFO, its reply to `mark.READ`, and its list of clients.

    Raises:
        OSError: it does not tell whether it has a mark, as while a script runs.
    """
    if isinstance(reply, OSError) and not re.match("LOADING|ERR Function not found", str(reply)):
        raise reply
    text = reply if isinstance(reply, str) else None
    server = Server.of(address, info, text, REPORTS.findall(clients))
    return server._replace(
        follows=_address(server.follows),
        syncing=tuple(map(_address, server.syncing)),
        is_loading=server.is_loading or str(reply).startswith("LOADING"),
    )


def _address(host: str) -> str:
    """Return the address of a host: adopted servers may announce names."""
    if not re.search("[g-z]", host):
        return host
    try:
        return socket.gethostbyname(host)
    except OSError:
        return host


class Peer:
    """A server or Sentinel, which a thread asks."""

    def __init__(self, name: str, connection: Connection, read: Callable[[Peer], Any]) -> None:
        self.name, self.connection, self._read = name, connection, read
        self._answers: list[Any] = []
        self._is_silent = False
        self._thread: threading.Thread | None = None

    def ask(self) -> None:
        """Begin a new question, unless the last one is open: its answer would be too old."""
        self._answers = []
        if not (self._thread and self._thread.is_alive()):
            self._thread = threading.Thread(target=self._run, args=(self._answers,), daemon=True)
            self._thread.start()

    def answers(self, deadline_s: float) -> list[Any]:
        """Return its answer, or none. One that did not answer the last time gets no time."""
        if self._thread and not self._is_silent:
            self._thread.join(max(0, deadline_s - time.monotonic()))
        return list(self._answers)

    def _run(self, answers: list[Any]) -> None:
        try:
            answers.append(self._read(self))
            self._is_silent = False
        except OSError as error:
            self._is_silent = isinstance(error, socket.timeout)


class Survey:
    """The other servers and all Sentinels."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._servers = [
            Peer(address, Connection(config, address, config.port, config.redis), _read_server)
            for address in config.servers
            if address != config.address
        ]
        self._sentinels = [
            Peer(name, Connection(config, host, int(port), config.sentinel), self._read_sentinel)
            for name in config.sentinels
            for host, _, port in [name.rpartition(":")]
        ]

    def begin(self) -> None:
        """Ask all."""
        for peer in (*self._servers, *self._sentinels):
            peer.ask()

    def collect(self, timeout_s: float) -> tuple[list[Server], list[Sentinel]]:
        """Return the answers that arrive within a time."""
        deadline_s = time.monotonic() + timeout_s
        return (
            [answer for peer in self._servers for answer in peer.answers(deadline_s)],
            [answer for peer in self._sentinels for answer in peer.answers(deadline_s)],
        )

    def connection(self, name: str) -> Connection:
        """Return the connection of a server or Sentinel that has answered."""
        peers = (*self._servers, *self._sentinels)
        return next(peer.connection for peer in peers if peer.name == name)

    def correct(self, action: Action) -> None:
        """End the failover of a Sentinel, or tell it of this master as another Sentinel would."""
        config, sentinel = self._config, self.connection(action.target)
        if action.step is Step.RESET:
            sentinel.call("SENTINEL", "RESET", config.master_name)
            return
        for sender in sentinel.call("SENTINEL", "SENTINELS", config.master_name)[:1]:
            sentinel.call(*hello(config, sender, config.address, action.epoch))

    def _read_sentinel(self, peer: Peer) -> Sentinel:
        questions = ("MASTER", "GET-MASTER-ADDR-BY-NAME", "REPLICAS")
        commands = [("SENTINEL", question, self._config.master_name) for question in questions]
        fields, named, replicas = checked(peer.connection.pipeline(*commands))
        master, replicas = pairs(fields), list(map(pairs, replicas))
        flags = {server["ip"]: server["flags"].split(",") for server in (*replicas, master)}
        is_busy = "failover_in_progress" in flags[master["ip"]]
        return Sentinel(
            name=peer.name,
            master=_address(named[0]),
            epoch=int(master["config-epoch"]),
            is_down="s_down" in flags.get(named[0], ()),
            replaces=_address(master["ip"]) if is_busy else "",
            is_patient=int(master["down-after-milliseconds"]) > self._config.down_after_ms,
            preferred=tuple(
                _address(replica["ip"])
                for replica in replicas
                if replica.get("slave-priority") == str(PREFERRED)
            ),
            quorum=int(master["quorum"]),
        )


def _read_server(peer: Peer) -> Server:
    clients = ("CLIENT", "LIST", "TYPE", "normal")
    info, reply, names = peer.connection.pipeline(INFO, mark.READ, clients)
    checked([info, names])
    return parse_server(peer.name, parse_info(info), reply, names)
