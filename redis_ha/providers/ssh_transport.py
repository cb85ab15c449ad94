"""A Paramiko transport that notices a dead peer, and copes with refused channels."""

import logging
import socket
from contextlib import suppress
from threading import Lock, Thread, local
from typing import Any

from paramiko import ChannelException, Message, SSHException, Transport
from paramiko.channel import Channel
from paramiko.packet import Packetizer

from redis_ha import interrupt
from redis_ha.wait import now_s, poll

PING_S = 2.0
DEAD_S = 60.0
"""A peer that has sent nothing for this long is dead. sshd answers pings beside any command."""
INTERRUPTED_S = 6.0
"""After Ctrl-C, this replaces the longer limits."""
FREE_SESSION_S = 120.0
"""The longest wait for another command to end, where sshd allows few at a time."""
CLOSING_S = 2.0
"""sshd frees a session a moment after it has closed its channel."""
LASTING = "lasting"
"""The name of a channel that does not end by itself, so that waiting for it is pointless."""
logger = logging.getLogger(__name__)


class TooFewSessions(SSHException):
    """sshd refuses another command, and waiting has not helped."""


class _CountingPacketizer(Packetizer):
    received = 0

    def read_message(self) -> tuple[int, Message]:
        message = super().read_message()
        self.received += 1
        return message


class WatchedTransport(Transport):
    """Closes itself when its peer stops answering, which ends every call on it.

    Paramiko's own keepalive expects no reply, and that of TCP ends at a jump host.

    Attributes:
        is_dead: it was closed for that reason.
        is_limited: sshd has refused a session, so commands take turns.
    """

    packetizer: _CountingPacketizer

    def __init__(self, connection: socket.socket | Channel) -> None:
        super().__init__(connection, packetizer_class=_CountingPacketizer)
        self.is_dead = self.is_limited = False
        self._opening, self._refusals = local(), dict[int, ChannelException]()
        self._sessions: set[Channel] = set()
        self._most_sessions, self._turn = 1, Lock()

    def watch(self, place: str) -> None:
        """Start watching after the login. Pings have their own thread, as sending may block."""
        Thread(target=self._ping, daemon=True).start()
        Thread(target=self._close_if_silent, args=(place,), daemon=True).start()

    def has_closed(self) -> bool:
        """Return True if the connection has ended. Paramiko ends its calls a moment earlier."""
        return poll(lambda: not self.is_active(), timeout_s=0.1)

    def _next_interval(self) -> bool:
        self.join(PING_S)
        return self.is_active()

    def _ping(self) -> None:
        while self._next_interval():
            with suppress(SSHException, EOFError, OSError):
                self.global_request("keepalive@openssh.com")

    def _close_if_silent(self, place: str) -> None:
        # Intervals are counted: by the clock, a suspended command would blame its peer.
        received, silent_s = 0, 0.0
        while self._next_interval():
            before, received = received, self.packetizer.received
            silent_s = silent_s + PING_S if received == before else 0
            if silent_s >= _limit(DEAD_S):
                logger.debug("%s has been silent for %.0f s: disconnecting", place, silent_s)
                self.is_dead = True
                with suppress(SSHException, EOFError, OSError):  # a jump host may be dead too
                    self.close()

    def open_session(self, *args: Any, **options: Any) -> Channel:
        """Open a channel for a command. Once sshd has refused one, wait for a free one.

        Raises:
            TooFewSessions: none becomes free.
        """
        if not self.is_limited and (channel := self._try_session(*args, **options)):
            return channel
        with self._turn:
            start_s = busy_s = now_s()
            while now_s() < min(busy_s + CLOSING_S, start_s + _limit(FREE_SESSION_S)):
                was_busy = any(other.get_name() != LASTING for other in self._open_sessions())
                poll(self._has_room, timeout_s=CLOSING_S / 4, interval_s=0.005)
                if channel := self._try_session(*args, **options):
                    return channel
                busy_s = now_s() if was_busy else busy_s
                self.join(0.01)
        needed = max(2, len(self._open_sessions()) + 1)
        raise TooFewSessions(f"sshd refuses another session: set `MaxSessions` to {needed} or more")

    def _try_session(self, *args: Any, **options: Any) -> Channel | None:
        try:
            channel = super().open_session(*args, **options)
        except ChannelException:
            self.is_limited = True
            return None
        self._sessions.add(channel)
        self._most_sessions = max(self._most_sessions, len(self._open_sessions()))
        return channel

    def _has_room(self) -> bool:
        return len(self._open_sessions()) < self._most_sessions

    def _open_sessions(self) -> set[Channel]:
        self._sessions -= {channel for channel in self._sessions.copy() if channel.closed}
        return self._sessions.copy()

    def open_channel(self, *args: Any, **options: Any) -> Channel:
        """Open a channel. Paramiko keeps one refusal for all threads, so each is recorded here.

        Raises:
            ChannelException: sshd refuses this channel.
            TimeoutError: it has not answered, and the connection is still open.
            SSHException: the connection is closed.
        """
        self._opening.number = None
        try:
            return super().open_channel(*args, **options)
        except SSHException:
            if refusal := self._refusals.pop(self._opening.number, None):
                raise refusal from None
            if self.is_active():
                raise TimeoutError("timed out") from None
            raise SSHException("the connection was lost") from None

    def _send_user_message(self, data: Message) -> None:
        """End a broken connection. Paramiko would raise anywhere, even in `Channel.close`."""
        try:
            super()._send_user_message(data)  # type: ignore[misc]
        except EOFError:
            self.packetizer.close()

    def _next_channel(self) -> int:
        number: int = super()._next_channel()  # type: ignore[misc]
        self._opening.number = number
        return number

    def _parse_channel_open_failure(self, message: Message) -> None:
        fields = Message(message.get_remainder())
        number = fields.get_int()
        self._refusals[number] = ChannelException(fields.get_int(), fields.get_text())
        super()._parse_channel_open_failure(message)  # type: ignore[misc]


def _limit(seconds: float) -> float:
    return min(seconds, INTERRUPTED_S) if interrupt.was_requested() else seconds
