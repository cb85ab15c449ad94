"""The steps of a hand-over: win an election, promote a replica, tell the Sentinels.

The other servers stay held. Their guards compare the data and join as after any failover, so a
hand-over that stops at any step loses no confirmed write.
"""

from __future__ import annotations

import fcntl
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import NamedTuple

from . import disk, heir
from .config import Config
from .connection import TIMEOUT_S
from .election import Election, exchange
from .heir import Declined, NotYet
from .server import DROP_REPLICAS, POLL_S, OwnServer
from .survey import Survey
from .view import NO_MASTER, View

STAY = "stay"
"""A file in the guard's folder with the `run_id` of a Redis that must not hand over."""
STAY_S = 600
"""That file counts for this time, because the command that wrote it may have been killed."""
ANSWER_S = 0.4
"""How long a survey waits at least. A decision may be twice as old at the promotion."""
CATCH_UP_S = 0.5
PAUSE_MS = 1000
"""Redis ends the pause of writes by itself if the hand-over stops."""
JOIN_S = 3.0
"""How long a stop waits until the former replicas have joined the new master."""
UNPAUSE = ("CLIENT", "UNPAUSE")
"""The next master gets it too. By its count, `monitor` tells a planned change from a failover."""
DROP_CLIENTS = (("CLIENT", "KILL", "TYPE", "normal"), ("CLIENT", "KILL", "TYPE", "pubsub"))
"""Clients then look for the master again, and the server's guard wakes up."""


class Result(NamedTuple):
    """The new master, the time of day at which writes were paused, and for how long."""

    master: str
    at_s: float
    held_s: float


@contextmanager
def turn(config: Config) -> Iterator[None]:
    """Let one process of a node act: the guard would resume a master that is being handed over.

    The lock is that of the configuration file, which other accounts cannot open.
    """
    with ExitStack() as stack:
        with suppress(FileNotFoundError):  # without it, no other process starts
            fcntl.flock(stack.enter_context(config.path.open()), fcntl.LOCK_EX)
        yield


class Handover:
    """Passes the role of this node's master on.

    Its methods raise `Declined` or `OSError` if they do not.
    """

    def __init__(self, config: Config, own: OwnServer, survey: Survey) -> None:
        self._config, self._own, self._survey = config, own, survey
        self._view = View((), 0, 0)
        self._viewed_s = 0.0
        self._answer_s = max(ANSWER_S, config.down_after_ms / 4000)

    def after_crash(self, first_s: float, last_s: float) -> str:
        """Replace a server that was master between these times; return the new one."""
        self._check_server()
        history = self._own.info["master_replid"]

        def choose() -> str:
            view = self._look()._replace(waited_s=time.monotonic() - last_s)
            return heir.after_crash(view, history, last_s - first_s)

        master = _soon(choose)
        self._promote(master, self._election())
        return master

    def before_stop(self, wanted: str) -> Result:
        """Replace a master that runs. It loses no acknowledged write."""
        own = self._own
        if not self._config.hands_over:
            raise Declined("its configuration does not have `sentinel.handover`")
        if not (server := own.read()).is_master:
            raise Declined("its Redis is no master")
        self._check_server()
        with suppress(NotYet):  # later surveys do not wait for those that hang in this one
            heir.before_stop(self._look(TIMEOUT_S), server, wanted)
        with turn(self._config):
            at_s, start_s = time.time(), time.monotonic()
            with self._paused():
                master = self._replace(wanted)
            result = Result(master, at_s, time.monotonic() - start_s)
        with suppress(NotYet):
            _soon(lambda: self._joined(master, server.replicas), JOIN_S)
        return result

    def _check_server(self) -> None:
        info, stay = self._own.info, self._config.state / STAY
        product = "valkey" if "valkey_version" in info else "redis"
        if not heir.is_drilled(product, version := info[f"{product}_version"]):
            raise Declined(f"no drill has tested the hand-over with {product} {version}")
        is_named = (disk.read(stay) or "").strip() == info["run_id"]
        if is_named and time.time() - stay.stat().st_mtime < STAY_S:
            raise Declined("a command of redis-ha has turned the hand-over off")

    def _look(self, extra_s: float = 0) -> View:
        config, self._viewed_s = self._config, time.monotonic()
        self._survey.begin()
        servers, sentinels = self._survey.collect(self._answer_s + extra_s)
        self._view = View(
            servers=tuple(servers),
            size=len(config.servers),
            min_replicas=self._own.min_replicas,
            sentinels=tuple(sentinels),
            sentinel_count=len(config.sentinels),
            address=config.address,
            down_after_s=config.down_after_ms / 1000,
        )
        return self._view

    def _election(self) -> Election:
        view = self._view
        sentinels = [self._survey.connection(sentinel.name) for sentinel in view.sentinels]
        return Election(self._config, sentinels, heir.votes_needed(view), view.epoch)

    @contextmanager
    def _paused(self) -> Iterator[None]:
        self._own.connection.call("CLIENT", "PAUSE", PAUSE_MS, "WRITE")
        try:
            yield
        finally:
            with suppress(OSError):
                self._own.connection.call(*UNPAUSE)

    def _replace(self, wanted: str) -> str:
        """Step down when a replica has all writes, and go on as after a crash.

        The pause may have ended by then, so the final offset decides. If the hand-over stops after
        that, the Sentinels still name this server, and its guard resumes.
        """
        own = self._own
        _soon(lambda: heir.before_stop(self._look(), own.read(), wanted))
        election = self._election()
        own.connection.transaction(("REPLICAOF", *NO_MASTER), DROP_REPLICAS)
        master = heir.before_stop(self._view, own.read(), wanted)
        exchange({self._survey.connection(master): [UNPAUSE]})
        self._promote(master, election)
        exchange({own.connection: DROP_CLIENTS})
        return master

    def _promote(self, master: str, election: Election) -> None:
        self._check_age()
        election.win()
        self._make_master(master)
        election.announce(master)
        self._wake(master)

    def _make_master(self, master: str) -> None:
        self._check_age()
        self._survey.connection(master).transaction(("REPLICAOF", "NO", "ONE"), *DROP_CLIENTS)

    def _wake(self, master: str) -> None:
        others = (one.address for one in self._view.servers if one.address != master)
        exchange(dict.fromkeys(map(self._survey.connection, others), DROP_CLIENTS))

    def _check_age(self) -> None:
        if time.monotonic() - self._viewed_s > 2 * self._answer_s:
            raise Declined("the hand-over has taken too long")

    def _joined(self, master: str, replicas: int) -> str:
        """The old master may be the only replica so far. Its stop would stop the writes again."""
        others = sum(one.is_linked and one.follows == master for one in self._look().servers)
        if others < min(replicas - 1, max(1, self._own.min_replicas)):
            raise NotYet("the replicas have not joined")
        return master


def _soon(choose: Callable[[], str], timeout_s: float = CATCH_UP_S) -> str:
    """Repeat a choice while its obstacle may end."""
    deadline_s = time.monotonic() + timeout_s
    while time.monotonic() < deadline_s:
        with suppress(NotYet):
            return choose()
        time.sleep(POLL_S)
    return choose()
