"""The protocol that Sentinels speak to each other: votes, and announcements of a master."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from .config import Config
from .connection import Connection, exchange, pairs
from .heir import Declined
from .stream import Command

CANDIDATE = "guard-"
"""The prefix of a guard's candidate ID, as shown in Sentinel's `+vote-for-leader` event."""


class Announcer:
    """Announces a master to the Sentinels in a hello message, as another Sentinel would.

    Attributes:
        senders: for each Sentinel, a known peer to send as. It would register an unknown sender as
            a new Sentinel.
    """

    def __init__(self, config: Config, sentinels: Iterable[Connection]) -> None:
        self._config = config
        question = ("SENTINEL", "SENTINELS", config.master_name)
        replies = exchange(dict.fromkeys(sentinels, (question,)))
        self.senders = {
            sentinel: pairs(others[0]) for sentinel, (others,) in replies.items() if others
        }
        if len(self.senders) < len(replies):
            self._introduce(list(replies))

    def _introduce(self, sentinels: Sequence[Connection]) -> None:
        """Give a real peer to each Sentinel that knows none, as after `SENTINEL RESET`.

        Without a master, they would never find each other again.
        """
        for peer, (run_id,) in exchange(dict.fromkeys(sentinels, (("SENTINEL", "MYID"),))).items():
            address, port = peer.endpoint
            sender = {"ip": address, "port": str(port), "runid": run_id}
            for sentinel in sentinels:
                if sentinel is not peer:
                    self.senders.setdefault(sentinel, sender)

    def announce(self, master: str, epoch: int, only: Connection | None = None) -> bool:
        """Announce a master; return True if any Sentinel then has it, or has a later epoch."""
        read_back = ("SENTINEL", "MASTER", self._config.master_name)
        sentinels = [sentinel for sentinel in self.senders if only in (None, sentinel)]
        replies = exchange(
            {sentinel: (self._hello(sentinel, master, epoch), read_back) for sentinel in sentinels}
        )
        states = (pairs(fields) for _, fields in replies.values())
        known = [(int(state["config-epoch"]), state["ip"]) for state in states]
        return (epoch, master) in known or any(other > epoch for other, _ in known)

    def _hello(self, sentinel: Connection, master: str, epoch: int) -> Command:
        sender = self.senders[sentinel]
        origin = sender["ip"], sender["port"], sender["runid"], epoch
        announcement = self._config.master_name, master, self._config.port, epoch
        return "PUBLISH", "__sentinel__:hello", ",".join(map(str, (*origin, *announcement)))


class Election:
    """An election in which this guard is the candidate. Each Sentinel has one vote in an epoch.

    Args:
        needed: the number of votes required to win.
        epoch: the configuration epoch of the master.

    Raises:
        Declined: too few Sentinels accept vote requests from the guard.
    """

    def __init__(
        self, config: Config, sentinels: Sequence[Connection], needed: int, epoch: int, run_id: str
    ) -> None:
        self._config, self._needed, self._id = config, needed, f"{CANDIDATE}{run_id}"
        self._announcer = Announcer(config, sentinels)
        # A request for epoch 0 changes nothing, but returns the epoch of the last vote.
        replies = exchange(dict.fromkeys(self._announcer.senders, (self._request(0),)))
        if len(replies) < needed:
            raise Declined("too few Sentinels have found a peer and allow IS-MASTER-DOWN-BY-ADDR")
        self._voters = list(replies)
        self.epoch = 1 + max(epoch, *(int(vote[2]) for (vote,) in replies.values()))

    def win(self) -> None:
        """Request the votes. A Sentinel that has voted starts no failover for a while.

        Raises:
            Declined: too few Sentinels voted for this guard.
        """
        replies = exchange(dict.fromkeys(self._voters, (self._request(self.epoch),)))
        votes = sum(vote[1:] == [self._id, str(self.epoch)] for (vote,) in replies.values())
        if votes < self._needed:
            raise Declined(
                f"the guard got {votes} of {self._needed} required votes in epoch {self.epoch}"
            )

    def announce(self, master: str) -> None:
        """Announce the new master to the Sentinels.

        Raises:
            Declined: all of them ignored it.
        """
        if not self._announcer.announce(master, self.epoch):
            raise Declined("the Sentinels ignored the announcement")

    def _request(self, epoch: int) -> Command:
        """Return the command that requests a vote in an epoch."""
        config = self._config
        return "SENTINEL", "IS-MASTER-DOWN-BY-ADDR", config.address, config.port, epoch, self._id
