"""Listen for a master's planned changes, and answer them. redis_ha/guard/drain.py sends them."""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from redis_ha.guard import drain
from redis_ha.guard.stream import Refused, encode

from .checks import RedisCheck
from .link import Link, Replies
from .loop import Loop

RENEWAL_S = 8
"""A new subscription replaces a dead one, and shows the monitor that the proxy is alive."""
RETRY_S = 0.1
TIMEOUT_S = 3
"""The time for a new subscription, and between attempts that the server refuses."""
OVERLAP_S = 0.1
"""The old subscription stays so long, because it may have an unread message."""
LIFETIMES_S = {drain.HOLD: drain.HOLD_MS / 1000, drain.CLOSE: drain.CLOSE_MS / 1000}


class Notices:
    """The subscription on one master.

    Attributes:
        step: the message that is in force; empty for none.
        step_s: when it arrived.
        is_answered: the proxy has done what it asks.
        has_connected: the first attempt to subscribe has ended.
    """

    step, step_s = "", 0.0
    is_answered = has_connected = False
    _link: Link | None = None
    _next: Link | None = None
    _next_subscribed_s: float | None = None
    _renew_s = float("-inf")

    def __init__(self, loop: Loop, check: RedisCheck, on_change: Callable[[], None]) -> None:
        self._loop, self._check, self._on_change = loop, check, on_change
        self._channel = f"{drain.CHANNEL}{check.server.address}"

    def poll(self) -> None:
        """Let the message expire, and renew the subscription."""
        now_s = self._loop.now_s
        if self.step and now_s - self.step_s > LIFETIMES_S[self.step]:
            self._begin("")
        if self._next is not None:
            self._end_attempt(self._next)
        if self._next is None and now_s >= self._renew_s and not (self.step and self._link):
            self._subscribe()

    def answer(self) -> None:
        """Report that the message has been carried out. The sender counts the subscriptions."""
        self.is_answered = True
        if self._link:
            self._link.send(encode(("SUBSCRIBE", *drain.ANSWERS[self.step])))

    def renew(self) -> None:
        """Subscribe again soon, with the current login."""
        if self._next_subscribed_s is None:
            self._keep_only(self._link)  # Ends an attempt with the old login.
        self._renew_s = self._loop.now_s

    def close(self) -> None:
        """Close its connections."""
        self._keep_only(None)

    def _subscribe(self) -> None:
        self._renew_s, self._next_subscribed_s = self._loop.now_s + RETRY_S, None
        with suppress(OSError):
            link = self._next = self._check.connect(drain.LISTENER)
            link.on_close = lambda _: self._drop(link)
            link.on_message = partial(self._receive, link)
            link.request(encode(("SUBSCRIBE", self._channel)), 1, partial(self._subscribed, link))
            return
        self.has_connected = True

    def _subscribed(self, link: Link, replies: Replies) -> None:
        self.has_connected = True
        # A refused link stays until the next attempt, so that the monitor sees the proxy.
        if not isinstance(replies[0], Refused):
            self._renew_s, self._next_subscribed_s = self._loop.now_s + RENEWAL_S, self._loop.now_s
            if self._link is None:
                self._keep_only(link)
        self._on_change()

    def _end_attempt(self, link: Link) -> None:
        """Give up a new link, or let it replace the old one, once its time has come."""
        now_s = self._loop.now_s
        if self._next_subscribed_s is None:
            if now_s - link.opened_s > TIMEOUT_S:
                self._drop(link)
        elif now_s - self._next_subscribed_s > OVERLAP_S:
            self._keep_only(link)

    def _drop(self, link: Link) -> None:
        link.close()
        self._keep_only(self._link if link is self._next else None)
        self.has_connected = True
        self._renew_s = min(self._renew_s, self._loop.now_s)
        self._on_change()

    def _keep_only(self, kept: Link | None) -> None:
        for link in (self._link, self._next):
            if link and link is not kept:
                link.close()
        self._link, self._next = kept, None

    def _receive(self, link: Link, message: object) -> None:
        for step in (drain.HOLD, drain.CLOSE, drain.RESUME):
            if message == ["message", self._channel, step]:
                logging.info("a planned change on %s: %s", self._check.server.name, step)
                self._keep_only(link)
                self._begin("" if step == drain.RESUME else step)

    def _begin(self, step: str) -> None:
        if self._link and self.step and (self.step, step) != (drain.HOLD, drain.CLOSE):
            self._link.send(encode(("UNSUBSCRIBE", *drain.ANSWERS[drain.CLOSE])))
        self.step, self.step_s, self.is_answered = step, self._loop.now_s, False
        self._on_change()
