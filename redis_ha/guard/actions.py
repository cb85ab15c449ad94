"""Carry out the guard's decisions."""

from __future__ import annotations

from collections.abc import Callable

from . import terms
from .backoff import SyncBackoff
from .config import Config
from .connection import LONGEST_TIMEOUT_S, exchange
from .election import Announcer
from .mark import Mark
from .reporter import Reporter
from .risk import Risk, setback
from .rules import Action, Step
from .server import (
    DROP_CLIENTS,
    DROP_MASTER,
    DROP_REPLICAS,
    LIST_MASTER,
    LIST_REPLICAS,
    PROMOTE,
    OwnServer,
    is_out_of_memory,
    kill_commands,
    link_source,
    write_mark_when_full,
)
from .stream import Refused
from .survey import Survey, parse_info
from .system import System
from .view import JOINING, ServerView, View

FULL_S = 1.0
"""The interval between attempts to mark a master at `maxmemory`. Redis logs a warning for each."""
HANDSHAKE_S = 1.0
"""How long a server is released for a handshake, before any allowance for latency."""
HANDSHAKE_TRIPS = 5
"""The number of round trips in a replication handshake."""
ATTACH_S = 0.2
"""How long the first mark of a term waits for the replicas, before any allowance for latency."""
IGNORED_S = 60
"""How long the guard requests failovers instead, after the Sentinels ignored an announcement."""
ASKED_S = 0.3
"""Time for a Sentinel to start a requested failover."""


class Actions:
    """Runs the steps that change a server or a Sentinel.

    Attributes:
        marked_s: the time of the last mark.
        round_trip_s: how long the last survey took.
    """

    def __init__(
        self, config: Config, system: System, own: OwnServer, survey: Survey, reporter: Reporter
    ) -> None:
        self._config, self._system, self._own = config, system, own
        self._survey, self._reporter = survey, reporter
        self.marked_s = self.round_trip_s = 0.0
        self._handshake_s = HANDSHAKE_S
        self._ignored_until_s = self._refused_until_s = 0.0
        self._kept_data: object = None
        self._backoff = SyncBackoff()
        self._steps: dict[Step, Callable[[Action, View, ServerView], None]] = {
            Step.LEAD: self._lead,
            Step.JOIN: self._join_when_due,
            Step.COPY: self._join,
            Step.DROP_LINK: self._drop_link,
            Step.REPLACE_LINK: self._replace_link,
            Step.RESUME: self._promote,
            Step.SHARE_DATA: self._promote,
            Step.TAKE_OVER: self._take_over,
            Step.ANNOUNCE: self._announce,
            Step.END_FAILOVER: self._end_failover,
            Step.CORRECT: self._correct,
            Step.ASK: self._ask,
            Step.STEP_DOWN: self._step_down,
            Step.WAIT: self._wait,
        }

    @property
    def may_announce(self) -> bool:
        """False for a while after the Sentinels have ignored an announcement."""
        return self._system.monotonic() >= self._ignored_until_s

    def run(self, action: Action, view: View, own: ServerView) -> None:
        """Carry out an action that was decided on this view."""
        if own.is_linked:
            self._backoff.reset()
        if lost := setback(view, own):
            self._reporter.raise_alarm(lost)
        if step := self._steps.get(action.step):
            step(action, view, own)

    def _lead(self, action: Action, _: View, own: ServerView) -> None:
        """Write the master's next mark if one is due, or if the data have changed."""
        now_s = self._system.monotonic()
        if action.mark is None or now_s < self._refused_until_s:
            return
        may_repeat = not self._own.is_full or now_s - self.marked_s >= FULL_S
        if terms.is_due(action.mark, own.stored_mark) or (self._own.has_changed and may_repeat):
            self._write_mark(action.mark, own)

    def _write_mark(self, mark: Mark, own: ServerView) -> None:
        """Write a mark. If the master is full and still rejects it, try again later."""
        try:
            self._own.write_mark(mark)
        except Refused:
            if not self._own.is_full:
                raise
            self._refused_until_s = self._system.monotonic() + FULL_S  # clients cannot write either
        else:
            self.marked_s = self._system.monotonic()
            self._reporter.observe(own._replace(stored_mark=mark), self.marked_s)

    def _join_when_due(self, action: Action, view: View, own: ServerView) -> None:
        """Join the master, but back off if its data may not fit on the disk, and syncs fail."""
        master = view.server(action.target)
        free_mib = self._system.storage.free_mib_now(self._own.settings)
        if master and 0 <= free_mib <= master.dataset_mib:
            stats = parse_info(self._survey.connection(master.address).call("INFO", "stats"))
            syncs, now_s = int(stats["sync_full"]), self._system.monotonic()
            # Unlike `free_mib`, the reported space does not dip after each failed sync.
            if not self._backoff.allows(master.run_id, syncs, own.details.free_mib, now_s):
                return
        self._join(action, view, own)

    def _join(self, action: Action, _: View, own: ServerView) -> None:
        """Save the data at risk and join the master, writing its first mark if it needs one."""
        self._system.history.interrupt()
        self._keep_data(action.risk, own)
        master = self._survey.connection(action.target)
        latency_s = min(HANDSHAKE_TRIPS * self.round_trip_s, LONGEST_TIMEOUT_S)
        attach_s = ATTACH_S + latency_s
        if action.mark:  # WAIT returns once the replicas are linked, before they confirm any write
            master.send(("WAIT", self._own.min_replicas, int(attach_s * 1000)), action.mark.command)
        try:
            if action.step is Step.JOIN:
                self._connect_to_master(action.target, own, latency_s)
        finally:
            if action.mark:
                self._finish_first_mark(action.target, action.mark, attach_s)

    def _connect_to_master(self, master: str, own: ServerView, latency_s: float) -> None:
        """Connect the server to its master, retrying once if the guard is disconnected."""
        self._reporter.memory.join()
        try:
            self._try_handshake(master, own, latency_s)
        except ConnectionError:
            # A hand-over closes the connection to wake this guard, and waits for this replica.
            self._own.read()  # reconnects
            self._try_handshake(master, own, latency_s)

    def _try_handshake(self, master: str, own: ServerView, latency_s: float) -> None:
        """Release the server for one handshake. After a timeout, allow more time for the next."""
        self._own.publish(own.details._replace(state=JOINING, tail=-1, is_exact=False))
        if self._own.join(master, own, self._handshake_s + latency_s):
            self._handshake_s = HANDSHAKE_S
        else:
            self._handshake_s = min(2 * self._handshake_s, LONGEST_TIMEOUT_S)
        # A full sync changes no data until it is loaded. The master's guard needs this tail to
        # prove its term, and the sync may be over before the next tick reports it.
        if self._own.info.get("master_sync_in_progress") == "1":
            self._own.publish(own.details._replace(state=JOINING))

    def _finish_first_mark(self, master: str, mark: Mark, attach_s: float) -> None:
        """Read the reply to the first mark, and write it again if the master was out of memory.

        Other errors are ignored: the master then has too few replicas, and accepts no writes
        either.
        """
        connection = self._survey.connection(master)
        replicas, reply = connection.receive(2, attach_s)
        has_replicas = isinstance(replicas, str) and int(replicas) >= self._own.min_replicas
        if has_replicas and is_out_of_memory(reply):
            write_mark_when_full(connection, mark)

    def _keep_data(self, risk: Risk, own: ServerView) -> None:
        """Save the server's files if a sync may replace data that the master does not have.

        If saving fails and the files may contain confirmed writes, the error prevents the join.
        """
        data = own.run_id, own.stored_mark, own.details.tail
        if risk is Risk.NOTHING or data == self._kept_data:  # a join may need several attempts
            return
        alarms = risk is Risk.CONFIRMED
        try:
            path = self._system.replaced.keep(self._own.settings, alarms=alarms)
        except OSError as error:
            if alarms:
                raise
            # No confirmed write is at risk, so the sync matters more than the old files.
            self._system.log(f"cannot save the current data before the sync: {error}")
            path = None
        self._kept_data = data
        if path:
            warning = ": the files may contain confirmed writes" if alarms else ""
            self._system.log(f"saved the current data as {path}{warning}", "keeps")

    def _drop_link(self, *_: object) -> None:
        self._own.connection.batch(DROP_MASTER)

    def _replace_link(self, action: Action, _: View, own: ServerView) -> None:
        """Close both ends of a dead link, so that the server can join again.

        The master would keep its end for a minute, and count this replica twice, also for `WAIT`.
        """
        master = self._survey.connection(action.target)
        source = link_source(*self._own.connection.batch(LIST_MASTER))
        if kills := kill_commands(master.call(*LIST_REPLICAS), {own.address, source}):
            master.batch(*kills)
        self._drop_link()

    def _promote(self, *_: object) -> None:
        self._own.connection.batch(PROMOTE)

    def _take_over(self, action: Action, view: View, own: ServerView) -> None:
        self._promote()
        self._announce(action, view, own)

    def _announce(self, _: Action, view: View, own: ServerView) -> None:
        self._announce_master(own.address, view)

    def _correct(self, action: Action, view: View, _: ServerView) -> None:
        self._announce_master(action.target, view)

    def _end_failover(self, _: Action, view: View, own: ServerView) -> None:
        """Announce the promoted server, and wake the other guards so that their servers join it.

        The announcement ends the leader's failover, so Sentinel will not reconfigure the replicas.
        """
        self._announce_master(own.address, view)
        if self.may_announce:
            replicas = (server.address for server in view.servers if server.follows == view.named)
            connections = map(self._survey.connection, replicas)
            exchange(dict.fromkeys(connections, (DROP_MASTER, *DROP_CLIENTS)))

    def _announce_master(self, master: str, view: View) -> None:
        """Announce a master to the Sentinels in a new epoch, and back off if they ignore it."""
        connections = {
            sentinel: self._survey.connection(sentinel.name) for sentinel in view.sentinels
        }
        announcer, epoch = Announcer(self._config, connections.values()), view.epoch + 1
        # A leader that is replacing this server ignores its address, and would use the new epoch
        # for its own failover. So end that failover first, by announcing its promoted replica.
        leaders = [
            sentinel for sentinel in connections if sentinel.replaces == master != sentinel.master
        ]
        for leader in leaders:
            announcer.announce(leader.master, epoch, only=connections[leader])
        if not announcer.announce(master, epoch + 1 if leaders else epoch):
            self._ignored_until_s = self._system.monotonic() + IGNORED_S
            self._system.log("the Sentinels ignored the announcement")

    def _ask(self, action: Action, *_: object) -> None:
        """Ask a Sentinel for a failover. Reset the server's downtime if that disqualifies it."""
        command = ("SENTINEL", "FAILOVER", self._config.master_name)
        (reply,) = self._survey.connection(action.target).pipeline(command)
        down_s = int(self._own.info.get("master_link_down_since_seconds", 0))
        if str(reply).startswith("NOGOODSLAVE") and down_s * 1000 > 5 * self._config.down_after_ms:
            self._own.forget_downtime()
        self._own.connection.wait_closed(ASKED_S)

    def _step_down(self, _: Action, __: View, own: ServerView) -> None:
        self._own.step_down(own)

    def _wait(self, _: Action, __: View, own: ServerView) -> None:
        """Disconnect any replicas of a waiting replica."""
        if own.replicas and not own.is_master:
            self._own.connection.batch(DROP_REPLICAS)  # to their guards, the link looks healthy
