"""The steps of a hand-over: win an election, promote a replica, let the others join, announce it.

The other servers stay held. Their guards compare the data and join as after any failover, so a
hand-over that stops at any step loses no confirmed write.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from typing import NamedTuple

from . import heir
from .config import Config
from .connection import TIMEOUT_S, Connection, exchange
from .disk import STAY
from .drain import ATTEMPTS, PAUSE_MS, Drain, Expired, listeners
from .election import Election
from .heir import Declined, NotYet
from .server import (
    DEMOTE,
    DROP_CLIENTS,
    DROP_MASTER,
    DROP_REPLICAS,
    POLL_S,
    PROMOTE,
    UNPAUSE,
    OwnServer,
)
from .survey import Survey, parse_info
from .system import System
from .view import ELECTED, HANDING_OVER, ServerView, View

STAY_S = 600
"""The `STAY` file expires after this time, in case the command that wrote it was killed."""
ANSWER_S = 0.4
"""The minimum timeout of a survey. At the promotion, a decision may be twice the timeout old."""
CATCH_UP_S = 0.5
"""How long to wait for a replica to receive all writes."""
LAST_WRITES_S = 0.05
"""How long the replicas get to read a crashed master's last writes, if their links stay open."""
FIRST_REPLICAS_S = 0.4
"""How long the announcement waits for the new master to get enough replicas to accept writes."""
JOIN_S = 3.0
"""How long a planned hand-over waits for the former replicas to join the new master."""


class HandoverResult(NamedTuple):
    """The new master, the wall-clock time at which writes were paused, and the pause's length.

    The pause begins when the proxies hold requests, and ends when the new master accepts writes.
    """

    master: str
    at_s: float
    held_s: float


class Handover:
    """Hands the master role from this node's server to a replica.

    Its methods raise `Declined` or `OSError` if the hand-over does not complete.
    """

    def __init__(self, config: Config, system: System, own: OwnServer, survey: Survey) -> None:
        self._config, self._system, self._own, self._survey = config, system, own, survey
        self._view = View((), 0, 0)
        self._viewed_s = 0.0
        self.paused_at_s: float | None = None
        """When a planned hand-over paused the writes, by the monotonic clock."""
        self._answer_s = max(ANSWER_S, config.down_after_ms / 4000)

    def after_crash(self, first_s: float, last_s: float) -> str:
        """Replace a crashed master, which served from `first_s` to `last_s`; return the new one."""
        self._check_permission()
        history = self._own.info["master_replid"]

        def choose() -> str:
            view = self._take_survey()._replace(waited_s=self._system.monotonic() - last_s)
            return heir.after_crash(view, history, last_s - first_s)

        if self._own.has_child:
            try:
                self._retry(choose, LAST_WRITES_S)
            except NotYet:
                self._unlink_replicas()
        master = self._retry(choose, CATCH_UP_S)
        election = self._election()
        self._promote(master, election)
        self._announce(master, election)
        return master

    def before_stop(self, wanted: str) -> HandoverResult:
        """Replace a running master without losing any acknowledged write."""
        for _ in range(ATTEMPTS - 1):
            with suppress(Expired):  # no role has changed yet, so it can start over
                return self._attempt_before_stop(wanted)
        return self._attempt_before_stop(wanted)

    def _attempt_before_stop(self, wanted: str) -> HandoverResult:
        own, system = self._own, self._system
        if not self._config.hands_over:
            raise Declined("the guard's configuration does not enable `sentinel.handover`")
        if not (server := own.read()).is_master:
            raise Declined("the server is not a master")
        self._check_permission()
        with suppress(NotYet):  # find hung peers now, so that later surveys do not wait for them
            heir.before_stop(self._take_survey(TIMEOUT_S), server, wanted)
        drain = self._hold_connections(server, wanted)
        with ExitStack() as pause:
            with system.lock():  # keeps the guard's loop from acting until there is a new master
                start_s = self.paused_at_s = self.paused_at_s or system.monotonic()
                paused_until_s = pause.enter_context(self._paused())
                drain.close(paused_until_s)
                master, election = self._replace(wanted, drain)
            is_writable = self._announce(master, election)
            self._release_clients()
        if not is_writable:
            with suppress(OSError):
                self._survey.connection(master).open()
                self._wait_writable(master, JOIN_S)
        held_s = system.monotonic() - start_s
        result = HandoverResult(master, system.time() - held_s, held_s)
        with suppress(NotYet):
            self._retry(lambda: self._check_joined(master, server.replicas), JOIN_S)
        endpoint = (master, self._config.port)
        connection = Connection(self._config, system, endpoint, self._config.redis)
        with suppress(OSError), closing(connection):
            drain.wait_for_listeners(connection)
        return result

    def _hold_connections(self, server: ServerView, wanted: str) -> Drain:
        """Begin to drain the proxies, after all checks that are possible without a pause."""
        drain = Drain(self._own.connection, self._config.address, self._system)
        with suppress(OSError):  # the hand-over also works without it
            if not listeners(self._own.connection):
                return drain
            self._retry(lambda: heir.before_stop(self._take_survey(), server, wanted), CATCH_UP_S)
            self._election()  # declines unless the Sentinels accept vote requests
            self.paused_at_s = self.paused_at_s or self._system.monotonic()
            drain.hold()
        return drain

    def _check_permission(self) -> None:
        """Raise `Declined` if a command has recently turned the hand-over off for this process."""
        disk = self._system.disk
        if (disk.read(STAY) or "").strip() == self._own.info["run_id"] and disk.age_s(
            STAY
        ) < STAY_S:
            raise Declined("a redis-ha command has turned the hand-over off")

    def _take_survey(self, extra_s: float = 0) -> View:
        """Survey the other servers and the Sentinels, and remember the view and its time."""
        self._viewed_s = self._system.monotonic()
        self._survey.begin()
        servers, sentinels = self._survey.collect(self._answer_s + extra_s)
        view = self._survey.empty_view(self._own.min_replicas)
        self._view = view._replace(servers=tuple(servers), sentinels=tuple(sentinels))
        return self._view

    def _election(self) -> Election:
        view, run_id = self._view, self._system.random_id()
        sentinels = [self._survey.connection(sentinel.name) for sentinel in view.sentinels]
        return Election(self._config, sentinels, heir.votes_needed(view), view.epoch, run_id)

    @contextmanager
    def _paused(self) -> Iterator[float]:
        """Pause the master's writes for the duration of the block; yield when the pause expires."""
        expiry_s = self._system.monotonic() + PAUSE_MS / 1000
        self._own.connection.call("CLIENT", "PAUSE", PAUSE_MS, "WRITE")
        try:
            yield expiry_s
        finally:
            with suppress(OSError):
                self._own.connection.call(*UNPAUSE)

    def _replace(self, wanted: str, drain: Drain) -> tuple[str, Election]:
        """Step down once a replica has all writes, and promote that replica.

        The pause may have expired by then, so the offset is checked again after stepping down. If
        the hand-over stops there, the Sentinels still name this server, and its guard resumes it.
        """
        own = self._own

        def choose() -> str:
            drain.check_hold()
            return heir.before_stop(self._take_survey(), own.read(), wanted)

        self._retry(choose, CATCH_UP_S)
        election = self._election()
        drain.check_hold()
        own.connection.batch(DEMOTE, DROP_REPLICAS)
        server = own.read()
        if own.has_child:
            self._unlink_replicas()
        master = heir.before_stop(self._view, server, wanted)
        exchange({self._survey.connection(master): [UNPAUSE]})
        self._promote(master, election)
        with suppress(OSError):  # from now on the guard may let this server join, but not resume
            own.connection.call("CLIENT", "SETNAME", HANDING_OVER)
        return master, election

    def _unlink_replicas(self) -> None:
        """Close the replicas' ends of their links, because a child keeps the other ends open."""
        replicas = (one for one in self._view.servers if one.follows == self._config.address)
        exchange({self._survey.connection(one.address): [DROP_MASTER] for one in replicas})

    def _promote(self, master: str, election: Election) -> None:
        """Win the election, then promote the replica."""
        self._check_age()
        election.win()
        self._make_master(master)

    def _make_master(self, master: str) -> None:
        self._check_age()
        name = ("CLIENT", "SETNAME", ELECTED)  # signals to the other guards that they may join it
        self._survey.connection(master).batch(name, PROMOTE, *DROP_CLIENTS)

    def _announce(self, master: str, election: Election) -> bool:
        """Let the replicas join the new master, then announce it to the Sentinels.

        In the opposite order, clients would get `NOREPLICAS`. Return whether it accepts writes yet.
        """
        with closing(self._survey.connection(master)):
            self._wake_guards(master)
            is_writable = self._wait_writable(master, FIRST_REPLICAS_S)
            election.announce(master)
        return is_writable

    def _wake_guards(self, master: str) -> None:
        """Wake the other guards by closing their connections, so that their servers join now."""
        others = [server.address for server in self._view.servers if server.address != master]
        connections = [self._survey.connection(address) for address in others]
        if len(others) < self._own.min_replicas:  # the old master is needed as a replica
            connections.append(self._own.connection)
        exchange(dict.fromkeys(connections, DROP_CLIENTS))

    def _wait_writable(self, master: str, timeout_s: float) -> bool:
        """Wait until the new master accepts writes; return False on a timeout."""
        with suppress(NotYet):
            self._retry(lambda: self._check_writable(self._survey.connection(master)), timeout_s)
            return True
        return False

    def _check_writable(self, master: Connection) -> str:
        """Raise `NotYet` unless the new master has enough replicas to accept writes."""
        (info,) = master.batch(("INFO", "replication"))
        if int(parse_info(info).get("min_slaves_good_slaves", 0)) < self._own.min_replicas:
            raise NotYet("the replicas have not joined")
        return ""

    def _release_clients(self) -> None:
        """Disconnect the old master's clients before the pause ends, or they would get READONLY."""
        with suppress(OSError):
            self._own.connection.pipeline(*DROP_CLIENTS)

    def _check_age(self) -> None:
        """Raise `Declined` if the last survey is too old to act on."""
        if self._system.monotonic() - self._viewed_s > 2 * self._answer_s:
            raise Declined("the hand-over took too long")

    def _check_joined(self, master: str, replicas: int) -> str:
        """Raise `NotYet` until enough of the other replicas have joined the new master.

        The old master may be its only replica so far, and stopping it would block writes again.
        """
        others = sum(
            server.is_linked and server.follows == master for server in self._take_survey().servers
        )
        if others < min(replicas - 1, max(1, self._own.min_replicas)):
            raise NotYet("the replicas have not joined")
        return master

    def _retry(self, attempt: Callable[[], str], timeout_s: float) -> str:
        """Repeat an attempt until it no longer raises `NotYet`, or the timeout expires."""
        deadline_s = self._system.monotonic() + timeout_s
        while self._system.monotonic() < deadline_s:
            with suppress(NotYet):
                return attempt()
            self._system.sleep(POLL_S)
        return attempt()
