"""Drain the proxies before a planned change, so that every write gets its reply.

Each proxy subscribes to a channel on its master, and answers a message by subscribing to further
channels; see redis_ha/proxy/notices.py. It also lets each message expire, so a change that dies
leaves nothing to revert. A proxy that does not answer gets fixed times instead.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Protocol

from .heir import Declined
from .server import UNPAUSE, client_fields
from .stream import Command
from .view import NAME

CHANNEL = "__sentinel__:drain:"
"""The ACL keeps applications from publishing under `__sentinel`. The master's address follows,
because its replicas repeat each message."""
LISTENER = f"{NAME}-listener"
"""The name of a proxy's subscription. With this prefix, it does not count as an application."""
FULL_PROXY = "redis-ha-full-proxy:"
"""A proxy at its connection limit keeps a connection with this name, followed by its node."""
HOLD, CLOSE, RESUME = "hold", "close", "resume"
"""The messages: send nothing more; writes are paused, and the connections will be closed; go on."""
ANSWERS = {HOLD: (f"{CHANNEL}held",), CLOSE: (f"{CHANNEL}held", f"{CHANNEL}closed")}
"""The channels to which a proxy subscribes once all its replies have arrived and are confirmed."""
HOLD_MS, CLOSE_MS = 900, 1700
"""When the messages expire. `CLOSE` lasts until a check has seen the master step down."""
TICK_MS = 100
"""The unit in which a proxy measures time, so a message can expire this much earlier."""
PAUSE_MS = 1000
"""The timeout of the write pause, so that Redis resumes by itself if the change dies."""
ATTEMPTS = 2
"""How often a hand-over may send `HOLD`."""
ANSWER_S = 0.3
"""How long the proxies get to answer each message."""
REPLIES_S, REACTION_S = 0.08, 0.07
"""Without an answer to `HOLD`: the time for the last replies ahead of `CLOSE`, and the time to act
on that message. The proxy of 0.11.0 needs both, while `up` has not replaced it."""
RESUBSCRIBE_S = 1.0
"""How long the proxies get to subscribe to the new master."""
POLL_S = 0.002


class Expired(Declined):
    """The hand-over has stalled, and clients may be using the master again."""


class Server(Protocol):
    """A connection to a Redis, like `Connection`."""

    def call(self, *command: object) -> Any: ...
    def batch(self, *commands: Command) -> list[Any]: ...


class Clock(Protocol):
    """The time, like the module of that name."""

    def monotonic(self) -> float: ...
    def sleep(self, seconds: float, /) -> None: ...


class Drain:
    """The proxies that listen to a master. Methods raise `OSError` if the master fails."""

    def __init__(self, master: Server, address: str, clock: Clock) -> None:
        self._master, self._channel, self._clock = master, f"{CHANNEL}{address}", clock
        self._held_until_s: float | None = None
        self._have_answered, self._listener_count = False, 0

    def hold(self) -> None:
        """Have the proxies stop sending, and wait for the requests in progress."""
        expiry_s = self._expiry_s(HOLD_MS)
        self._master.call("PUBLISH", self._channel, HOLD)
        self._held_until_s = expiry_s
        self._have_answered = self._wait_for_answers(HOLD, listeners(self._master))

    def close(self, paused_until_s: float) -> None:
        """Tell the holding proxies that writes are paused, and wait until they can do without it.

        A pause blocks `PUBLISH` too, so one packet lifts it, publishes, and restores it. Redis runs
        no other command in between, and drops the paused writes of a closed connection.

        Raises:
            Expired: the hold has ended, or the pause would end before the proxies are done.
        """
        if self._held_until_s is None:
            return
        self._allow_unless_answered(REPLIES_S)
        subscriptions = listeners(self._master)
        self._listener_count = len(subscriptions)
        self.check_hold()
        remaining_s = paused_until_s - self._clock.monotonic()
        if remaining_s < ANSWER_S + REACTION_S:
            raise Expired("the hand-over took too long")
        self._held_until_s = self._expiry_s(CLOSE_MS)
        pause = ("CLIENT", "PAUSE", int(remaining_s * 1000), "WRITE")
        self._master.batch(UNPAUSE, ("PUBLISH", self._channel, CLOSE), pause)
        self._wait_for_answers(CLOSE, subscriptions)
        self._allow_unless_answered(REACTION_S)

    def resume(self) -> None:
        """End the pause, and let the proxies go on with the same master."""
        self._master.batch(UNPAUSE, ("PUBLISH", self._channel, RESUME))

    def wait_for_listeners(self, new_master: Server) -> None:
        """Wait until the drained proxies listen to the new master, so that it can drain them."""
        deadline_s = self._clock.monotonic() + RESUBSCRIBE_S
        while self._listener_count and self._clock.monotonic() < deadline_s:
            if len(listeners(new_master)) >= self._listener_count:
                return
            self._clock.sleep(POLL_S)

    def check_hold(self) -> None:
        """Raise `Expired` if the proxies may have let requests through again."""
        if self._held_until_s is not None and self._clock.monotonic() > self._held_until_s:
            raise Expired("the hand-over took too long")

    def _expiry_s(self, lifetime_ms: int) -> float:
        """Return the earliest time at which a message that is sent now can expire."""
        return self._clock.monotonic() + (lifetime_ms - TICK_MS) / 1000

    def _allow_unless_answered(self, seconds: float) -> None:
        if not self._have_answered:
            self._clock.sleep(seconds)

    def _wait_for_answers(self, message: str, ids: Collection[str]) -> bool:
        """Wait until these subscriptions have answered or ended; return False on a timeout."""
        deadline_s, answered = self._clock.monotonic() + ANSWER_S, str(1 + len(ANSWERS[message]))
        while ids and self._clock.monotonic() < deadline_s:
            self._clock.sleep(POLL_S)
            clients = _clients(self._master, "ID", *ids)
            ids = [client["id"] for client in clients if client["sub"] != answered]
        return not ids


@contextmanager
def drained(master: Server, address: str, clock: Clock) -> Iterator[None]:
    """Let the block close connections on a master, without an error for the proxies' clients.

    The proxies connect again afterwards, and repeat each client's login. The block has about half
    a second.
    """
    if not listeners(master):
        yield
        return
    drain = Drain(master, address, clock)
    drain.hold()
    try:
        paused_until_s = clock.monotonic() + PAUSE_MS / 1000
        master.call("CLIENT", "PAUSE", PAUSE_MS, "WRITE")
        with suppress(Expired):  # the proxies then close the clients, as after any other kill
            drain.close(paused_until_s)
        yield
    finally:
        drain.resume()


def listeners(server: Server) -> list[str]:
    """Return the IDs of the proxies' subscriptions on a server."""
    subscribers = _clients(server, "TYPE", "pubsub")
    return [client["id"] for client in subscribers if client["name"] == LISTENER]


def _clients(server: Server, *selection: str) -> list[dict[str, str]]:
    lines = server.call("CLIENT", "LIST", *selection).splitlines()
    return [client_fields(line) for line in lines]
