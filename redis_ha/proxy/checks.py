"""Ask each Redis and Sentinel for its state, again and again, on connections that stay open."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from functools import partial
from typing import NamedTuple

from redis_ha.guard.config import Login
from redis_ha.guard.connection import checked, pairs
from redis_ha.guard.stream import Refused, encode
from redis_ha.guard.survey import parse_info

from .choice import Candidate, Vote
from .commands import IS_FULL
from .config import Config, Server
from .link import Link, Replies
from .loop import Loop

INFO = encode(("INFO", "server", "clients", "persistence", "replication"))
RETRY_S = 0.4
"""After this silence, a second connection asks too. TCP retransmits too slowly after an outage."""
HURRIED_RETRY_S = 0.05
"""A promotion closes the connection, but during a rewrite Redis 7.0 leaves its socket open."""


class Position(NamedTuple):
    """A place in a replication stream."""

    history: str
    offset: int


class Reading(NamedTuple):
    """A server's reply to `INFO`, and the loop's time at which it was asked."""

    info: Mapping[str, str]
    asked_s: float

    @property
    def identity(self) -> tuple[str, str, str]:
        """Return what changes if a master restarts or steps down."""
        return self.info["role"], self.info["run_id"], self.info["master_replid"]

    @property
    def position(self) -> Position:
        return Position(self.info["master_replid"], int(self.info["master_repl_offset"]))

    @property
    def is_master(self) -> bool:
        return self.info["role"] == "master"

    @property
    def is_full(self) -> bool:
        return int(self.info["connected_clients"]) >= int(self.info["maxclients"])

    def is_writable(self, min_replicas: int) -> bool:
        info = self.info
        # A server that needs no replicas does not count the good ones.
        has_replicas = (
            int(info.get("min_slaves_good_slaves", info["connected_slaves"])) >= min_replicas
        )
        return self.is_master and info["loading"] == "0" and has_replicas

    def has(self, position: Position) -> bool:
        """Return True if the server has all writes up to a position, also after its promotion."""
        info = self.info
        if info["master_replid"] == position.history:
            return info["loading"] == "0" and int(info["master_repl_offset"]) >= position.offset
        is_heir = info["master_replid2"] == position.history and info["loading"] == "0"
        return is_heir and int(info["second_repl_offset"]) > position.offset

    def replicas_at(self, offset: int) -> int:
        """Return how many of a master's replicas have acknowledged an offset."""
        lines = (self.info.get(f"slave{n}", "") for n in range(int(self.info["connected_slaves"])))
        replicas = (dict(word.partition("=")[::2] for word in line.split(",")) for line in lines)
        return sum(
            one.get("state") == "online" and int(one["offset"]) >= offset for one in replicas
        )


class Check:
    """The questions to one server.

    Args:
        on_result: is called after each reply or failure, with True if the state has changed.

    Attributes:
        ca: the CA file with which the server has last answered; empty without TLS.
        error: why the last attempt has failed; empty after a reply.
        summary: the last result, for the log.
    """

    error = summary = ""
    is_reachable = True
    _asked_s = float("-inf")
    _unanswered_s: float | None = None
    _proven: Link | None = None
    """The connection of the last reply."""
    _question, _reply_count = b"", 1

    def __init__(
        self, loop: Loop, server: Server, config: Config, on_result: Callable[[bool], None]
    ) -> None:
        self.server, self._loop, self._on_result = server, loop, on_result
        self._links: list[Link] = []
        self.configure(config)

    @property
    def login(self) -> Login:
        return self._config.redis_login

    @property
    def silent_s(self) -> float:
        """Return the time since the first unanswered question."""
        return 0 if self._unanswered_s is None else self._loop.now_s - self._unanswered_s

    def configure(self, config: Config) -> None:
        """Take new settings, and log in again."""
        self._config = config
        if not (config.may_be_plain and self.summary):
            self.ca = self._next_ca = config.ca
        self.close()

    def close(self) -> None:
        """Close its connections."""
        while self._links:
            self._links.pop().close()

    def connect(self, name: str) -> Link:
        """Open another connection to the server. Raise `OSError` if that fails at once."""
        return Link(self._loop, self.server, self.ca, self.login, name)

    def poll(self, *, is_hurried: bool) -> None:
        """Ask again, unless a reply is still due."""
        links, waited_s = self._links, self._loop.now_s - self._asked_s
        retry_s = HURRIED_RETRY_S if is_hurried and links == [self._proven] else RETRY_S
        if links and not links[-1].is_busy:
            self._ask(links[-1])
        elif not links or (len(links) == 1 and waited_s > retry_s):
            self._ask_on_new_link()
        elif waited_s > self._config.timing.proxy_silence_s:
            # A slow server replies first on the oldest connection, which needs no TLS handshake.
            may_be_slow = self.silent_s < self._config.timing.proxy_patience_s
            links.pop(-1 if may_be_slow else 0).close()
        elif waited_s > RETRY_S and not links[-1].is_connected:
            self.is_reachable = links[0].is_connected and self.silent_s < 2 * RETRY_S
            links.pop().close()

    def _ask_on_new_link(self) -> None:
        ca = self._next_ca
        if self._config.may_be_plain:  # until one of them works
            self._next_ca = "" if ca else self._config.ca
        try:
            link = Link(self._loop, self.server, ca, self.login)
        except OSError as error:
            self._note_question()
            self._fail(error, is_reachable=False)
            return
        link.on_close = partial(self._lose, link)
        self._links.append(link)
        self._ask(link)

    def _ask(self, link: Link) -> None:
        self._note_question()
        link.request(self._question, self._reply_count, partial(self._receive, link, self._asked_s))

    def _note_question(self) -> None:
        self._asked_s = self._loop.now_s
        if self._unanswered_s is None:
            self._unanswered_s = self._asked_s

    def _receive(self, link: Link, asked_s: float, replies: Replies) -> None:
        self._links.remove(link)
        self.close()
        self.ca, self._next_ca, self._proven = link.ca, link.ca, link
        if self._config.may_be_plain:  # the server may change its protocol for new connections
            link.close()
        else:
            self._links.append(link)
        try:
            summary = self._store(checked(replies), asked_s)
        except Refused as error:
            self._fail(error, is_reachable=True)
            return
        self.error, self.is_reachable, self._unanswered_s = "", True, None
        self._on_result(self._report(summary))

    def _lose(self, link: Link, error: OSError) -> None:
        self._links.remove(link)
        if link is self._proven:  # as after a promotion. The next connection shows the reason.
            self._on_result(True)
        else:
            self._fail(error, is_reachable=link.is_connected)

    def _fail(self, error: OSError, *, is_reachable: bool) -> None:
        has_worked = not self.error
        self.error, self.is_reachable = error.strerror or str(error), is_reachable
        if self.error.startswith(IS_FULL):  # it still serves its clients
            self._unanswered_s = None
        self._report(f"fails: {self.error}")
        self._on_result(has_worked)

    def _report(self, summary: str) -> bool:
        """Log a result if it is new, and return whether it is."""
        is_new, self.summary = summary != self.summary, summary
        if is_new:
            logging.info("%s %s", self, summary)
        return is_new

    def _store(self, replies: Replies, asked_s: float) -> str:
        """Keep the replies, and return their summary. Raise `Refused` if they are of no use."""
        raise NotImplementedError


class RedisCheck(Check):
    """The last reading of a Redis; None if it has none, or the process has ended."""

    reading: Reading | None = None
    _question = INFO

    def __str__(self) -> str:
        return f"Redis on {self.server.name}"

    @property
    def candidate(self) -> Candidate:
        is_writable = bool(self.reading and self.reading.is_writable(self._config.min_replicas))
        return Candidate(is_writable, self.silent_s)

    def _store(self, replies: Replies, asked_s: float) -> str:
        reading = Reading(parse_info(replies[0]), asked_s)
        is_writable = reading.is_writable(self._config.min_replicas)
        self.reading = reading
        return "is a writable master" if is_writable else "is not a writable master"

    def _fail(self, error: OSError, *, is_reachable: bool) -> None:
        # A server that turns TLS on or off also closes its port for a moment.
        may_be_running = self._links or self._config.may_be_plain
        if isinstance(error, ConnectionRefusedError) and not may_be_running:
            self.reading = None
        super()._fail(error, is_reachable=is_reachable)


class SentinelCheck(Check):
    """The master that a Sentinel last named."""

    _master: tuple[str, int] | None = None
    _is_down, _reply_count = False, 2

    def __str__(self) -> str:
        return f"Sentinel {self.server.name}"

    @property
    def login(self) -> Login:
        return self._config.sentinel_login

    @property
    def vote(self) -> Vote | None:
        return Vote(self._master, self._is_down, self.silent_s) if self._master else None

    def configure(self, config: Config) -> None:
        questions = ("GET-MASTER-ADDR-BY-NAME", "MASTER")
        self._question = b"".join(
            encode(("SENTINEL", one, config.master_name)) for one in questions
        )
        super().configure(config)

    def _store(self, replies: Replies, asked_s: float) -> str:
        del asked_s
        if not replies[0]:
            raise Refused("it names no master")
        (address, port), fields = replies
        self._master, self._is_down = (address, int(port)), "o-down-time" in pairs(fields)
        return f"names {address} port {port}{', which is down' if self._is_down else ''}"
