"""The protocol of the Sentinels among each other: votes, and the news of another master."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from .config import Config
from .connection import Command, Connection, Refused, pairs
from .heir import Declined

CANDIDATE = "guard-"
"""The beginning of the ID for which the Sentinels vote, as in their event `+vote-for-leader`."""


def hello(config: Config, sender: Sequence[str], master: str, epoch: int) -> Command:
    """Return a message that names a master. The sender is an entry of SENTINEL SENTINELS."""
    other = pairs(sender)
    origin = other["ip"], other["port"], other["runid"], epoch
    news = config.master_name, master, config.port, epoch
    return "PUBLISH", "__sentinel__:hello", ",".join(map(str, (*origin, *news)))


def exchange(commands: Mapping[Connection, Sequence[Command]]) -> dict[Connection, list[Any]]:
    """Send commands to all at the same time; return the replies of those that refuse none."""
    replies = {}
    for connection, its_commands in commands.items():
        with suppress(OSError):
            connection.write(its_commands)
    for connection, its_commands in commands.items():
        with suppress(OSError):
            replies[connection] = connection.receive(len(its_commands))
    return {
        connection: its_replies
        for connection, its_replies in replies.items()
        if not any(isinstance(reply, Refused) for reply in its_replies)
    }


class Election:
    """An election in which this guard is the candidate. Each Sentinel has one vote in an epoch.

    Args:
        needed: the number of votes.
        epoch: the configuration epoch of the master.

    Raises:
        Declined: too few Sentinels let it ask for a vote.
    """

    def __init__(
        self, config: Config, sentinels: Sequence[Connection], needed: int, epoch: int
    ) -> None:
        self._config, self._needed = config, needed
        self._id = f"{CANDIDATE}{os.urandom(8).hex()}"
        # The reply to a request for epoch 0 has the epoch of the last vote, and changes nothing.
        questions = self._request(0), ("SENTINEL", "SENTINELS", config.master_name)
        replies = exchange(dict.fromkeys(sentinels, questions))
        self._senders = {one: others[0] for one, (_, others) in replies.items() if others}
        if len(self._senders) < needed:
            raise Declined("too few Sentinels know another one and allow IS-MASTER-DOWN-BY-ADDR")
        self.epoch = 1 + max(epoch, *(int(vote[2]) for vote, _ in replies.values()))

    def win(self) -> None:
        """Ask for the votes. A Sentinel that has voted starts no failover for a while.

        Raises:
            Declined: too few have voted for this guard.
        """
        replies = exchange(dict.fromkeys(self._senders, (self._request(self.epoch),)))
        votes = sum(vote[1:] == [self._id, str(self.epoch)] for (vote,) in replies.values())
        if votes < self._needed:
            raise Declined(f"it has {votes} of {self._needed} votes in election {self.epoch}")

    def announce(self, master: str) -> None:
        """Tell the Sentinels the new master. They ignore that after a later election."""
        config, senders = self._config, self._senders
        exchange({one: [hello(config, senders[one], master, self.epoch)] for one in senders})

    def _request(self, epoch: int) -> Command:
        config = self._config
        return "SENTINEL", "IS-MASTER-DOWN-BY-ADDR", config.address, config.port, epoch, self._id
