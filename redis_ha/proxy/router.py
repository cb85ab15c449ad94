"""Follow the choice of the master, and let clients wait until there is one."""

from __future__ import annotations

import logging
import socket
from collections import Counter
from typing import TypeVar

from .barrier import OVERDUE_S, Statistics
from .carryover import Carryover
from .checks import Check, Reading, RedisCheck, SentinelCheck
from .choice import Choice, Vote, choose
from .client import Client
from .commands import WRITE
from .config import Config, Server
from .loop import Loop
from .master import Master
from .notices import Notices

CHECK_S, HURRIED_CHECK_S = 0.1, 0.005
"""The interval of the checks, and the one for `HURRY_S` after something has changed."""
HURRY_S = 0.5
FIRST_CHECKS_S = 1.0
CATCH_UP_S = 1.5
"""The time for all replicas to join a new master, and to report their offsets."""
SHORTEST_PATIENCE_S = 1.0
AnyCheck = TypeVar("AnyCheck", bound=Check)


class Router:
    """The checks, the master, and all clients.

    Attributes:
        waiting: the clients that lack a server connection or have unsent requests, in their order.
        blocked_s: since when writes cannot pass; None while they can.
        changed_s: when the master has last changed.
        former_s: when each node has last stopped being the master.
        due_s: when `update` has to be called.
    """

    master: Master | None = None
    choice = Choice()
    _is_check_wanted = False

    def __init__(self, loop: Loop, config: Config) -> None:
        self.loop, self.carryover, self.statistics = loop, Carryover(), Statistics()
        self.clients: set[Client] = set()
        self.waiting: dict[Client, None] = {}
        self.servers: dict[Server, RedisCheck] = {}
        self.sentinels: dict[Server, SentinelCheck] = {}
        self.former_s: dict[str, float] = {}
        self._lingering: list[Master] = []
        self._closed: Counter[str] = Counter()
        self._notices: dict[RedisCheck, Notices] = {}
        self._started_s = self.changed_s = self.due_s = self._swept_s = loop.now_s
        self._hurry_s = self._polled_s = float("-inf")
        self.blocked_s: float | None = loop.now_s
        self.configure(config)

    @property
    def checks(self) -> list[Check]:
        return [*self.servers.values(), *self.sentinels.values()]

    @property
    def votes(self) -> list[Vote]:
        return [vote for check in list(self.sentinels.values()) if (vote := check.vote)]

    @property
    def is_ready(self) -> bool:
        """True once the first checks are over."""
        if self.master:
            return self.master.is_open or self.loop.now_s - self._started_s > FIRST_CHECKS_S
        has_results = all(check.summary for check in self.checks)
        return has_results or self.loop.now_s - self._started_s > FIRST_CHECKS_S

    def configure(self, config: Config) -> None:
        """Take new settings. No client is closed."""
        self.config, self.confirms = config, config.confirms
        self.servers = self._renew(self.servers, config.servers, RedisCheck)
        self.sentinels = self._renew(self.sentinels, config.sentinels, SentinelCheck)
        for notices in self._notices.values():
            notices.renew()
        if self.master:
            self.master.configure(config)
        self.hurry()

    def add(self, connection: socket.socket) -> None:
        """Serve a new client."""
        client = Client(self, connection)
        self.clients.add(client)
        client.advance()

    def remove(self, client: Client, reason: str) -> None:
        """Forget a closed client. If the proxy has closed it, count that for the log."""
        if reason:
            self._closed[reason] += 1
        self.clients.discard(client)
        self.waiting.pop(client, None)

    def log_closed(self) -> None:
        """Log why connections have been closed since the last call."""
        for reason, count in self._closed.items():
            logging.info("closed connections: %d, because %s", count, reason)
        self._closed.clear()

    def hurry(self) -> None:
        """Check more often for a while, because the master may be changing."""
        self._hurry_s = self.due_s = self.loop.now_s

    def check_soon(self) -> None:
        """Bring the next checks forward, because the master has closed a connection."""
        self._is_check_wanted, self.due_s = True, self.loop.now_s

    def is_too_late(self, since_s: float, *, has_left: bool) -> bool:
        """Return True if a client must not wait any longer.

        The requests of one that has left wait only for a short disturbance: it may repeat them.
        """
        config = self.config
        limit_s = (
            max(config.timing.short_stall_s, SHORTEST_PATIENCE_S) if has_left else config.grace_s
        )
        return self.loop.now_s - min(since_s, self.blocked_s or since_s) > limit_s

    def update(self) -> None:
        """Ask the servers that are due, act on their replies, and serve the waiting clients."""
        now_s, before = self.loop.now_s, self._gate()
        self._listen()
        self._follow_choice()
        for master in self._lingering:
            master.linger(self._readings_besides(master))
        self._lingering = [one for one in self._lingering if one.clients or one.barrier.batches]
        is_open = self.master is not None and self.master.is_open
        if self.master and is_open and self.master.highest_effect == WRITE:
            self.blocked_s = None
        elif self.blocked_s is None:
            self.blocked_s = now_s
        self.due_s = self._poll()
        sweep_s = HURRIED_CHECK_S if is_open else CHECK_S
        if self.waiting and (self._gate() != before or now_s - self._swept_s >= sweep_s):
            self._swept_s = now_s
            for client in list(self.waiting):
                client.advance()
        if self.waiting and is_open:
            self.due_s = min(self.due_s, now_s + 2 * HURRIED_CHECK_S)

    def _gate(self) -> object:
        return self.master and (self.master, self.master.is_open, self.master.highest_effect)

    def _interval_s(self) -> float:
        """Return the time between checks. Slow barriers add few: the machine may be busy."""
        is_changing = self._lingering or self.loop.now_s - self._hurry_s < HURRY_S
        if is_changing or self._is_check_wanted:
            return HURRIED_CHECK_S
        is_overdue = self.master and OVERDUE_S < self.master.barrier.age_s < HURRY_S
        return OVERDUE_S if is_overdue else CHECK_S

    def _poll(self) -> float:
        """Ask all servers together, which saves wake-ups; return when to do it again."""
        interval_s = self._interval_s()
        if self.loop.now_s - self._polled_s >= interval_s:
            self._polled_s, self._is_check_wanted = self.loop.now_s, False
            for check in self.checks:
                check.poll(is_hurried=self.master is None and interval_s == HURRIED_CHECK_S)
        return self._polled_s + interval_s

    def _listen(self) -> None:
        """Subscribe on each server that calls itself master. The monitor looks for us there."""
        masters = [one for one in self.servers.values() if one.reading and one.reading.is_master]
        for check in self._notices.keys() - masters:
            self._notices.pop(check).close()
        for check in masters:
            if check not in self._notices:
                self._notices[check] = Notices(self.loop, check, self._notice)
            self._notices[check].poll()

    def _follow_choice(self) -> None:
        candidates = {server: check.candidate for server, check in self.servers.items()}
        self.choice = choose(self.config, candidates, self.votes)
        check = self.servers[self.choice.master] if self.choice.master else None
        reading, master = check and check.reading, self.master
        if master and not (
            check is master.check and reading and reading.identity == master.first.identity
        ):
            self._end(master)
        if check and reading:
            self._update_master(self.master or self._begin(check, reading), reading)

    def _update_master(self, master: Master, reading: Reading) -> None:
        master.update(reading, self._readings_besides(master), is_late=self.choice.is_late)
        self.carryover.synced_replicas = reading.replicas_at(master.first.position.offset)
        self.carryover.is_master_new = self.loop.now_s - master.began_s < CATCH_UP_S

    def _begin(self, check: RedisCheck, reading: Reading) -> Master:
        logging.info("forwarding to %s", check.server.name)
        master = self.master = Master(
            self.loop, check, reading, self._notices[check], self.statistics
        )
        master.configure(self.config)
        self.carryover.cursors.expire()
        self.changed_s = self.loop.now_s
        self.hurry()
        return master

    def _end(self, master: Master) -> None:
        logging.info("no longer forwarding to %s", master.check.server.name)
        self.master = None
        self.changed_s = self.former_s[master.check.server.name] = self.loop.now_s
        self._lingering.append(master)
        master.end()
        self.hurry()

    def _readings_besides(self, master: Master) -> list[Reading]:
        others = (check for check in self.servers.values() if check is not master.check)
        return [check.reading for check in others if check.reading]

    def _notice(self) -> None:
        self.due_s = self.loop.now_s
        if self.master and self.master.notices.step:
            self.hurry()

    def _take_result(self, has_changed: bool) -> None:
        if (
            has_changed
            or self.waiting
            or self.blocked_s is not None
            or self._interval_s() < CHECK_S
        ):
            self.due_s = self.loop.now_s
        if has_changed:
            self.hurry()

    def _renew(
        self, old: dict[Server, AnyCheck], servers: tuple[Server, ...], kind: type[AnyCheck]
    ) -> dict[Server, AnyCheck]:
        """Return a check for each server, and keep what is known of those that stay."""
        by_endpoint = {(server.address, server.port): check for server, check in old.items()}
        checks = {}
        for server in servers:
            check = by_endpoint.pop((server.address, server.port), None)
            checks[server] = check or kind(self.loop, server, self.config, self._take_result)
            checks[server].server = server
            checks[server].configure(self.config)
        for check in by_endpoint.values():
            check.close()
        return checks
