"""The loop of a guard: look, decide, act."""

from __future__ import annotations

import json
import os
import signal
import sys
import time
from contextlib import nullcontext, suppress
from pathlib import Path

from . import watchdog
from .config import Config
from .handover import Handover, turn
from .heir import Declined
from .history import History
from .mark import Mark
from .priority import Priority
from .reporter import Reporter
from .rules import NEVER, Action, Step, decide, is_agreed, is_due
from .server import DROP_REPLICAS, OwnServer
from .survey import Survey
from .view import Report, Server, View

TICK_S = 0.1
"""The time between two looks at the own server, and between two marks."""
IDLE_S = 0.25
"""The same for a replica with a link, and for a master without writes."""
SLOW_S = 1.0
"""The time between two notes, and between two surveys in a state that lasts."""
LASTING_S = 60
"""A state lasts if it is this old."""
CALM_S = 5
"""The time between two surveys of a master that takes writes."""
STALE_S = 1.0
"""A guard that needed this long for a decision looks again before it acts."""
ANSWER_S = (0.03, 0.4)
"""How long a survey waits: the first time for a decision to join, the second for any other."""
ATTACH_MS = 200
"""How long the first mark of a reign waits for the replicas."""
STATES = {
    Step.LEAD: "master",
    Step.FOLLOW: "replica",
    Step.JOIN: "joining",
    Step.COPY: "joining",
    Step.RESUME: "taking-over",
    Step.ASK: "taking-over",
}


def log(message: str) -> None:
    """Write a line in the format of Redis, so that logs can be merged by time."""
    seconds, milliseconds = divmod(int(time.time() * 1000), 1000)
    stamp = time.strftime(f"%d %b %Y %H:%M:%S.{milliseconds:03}", time.localtime(seconds))
    sys.stdout.write(f"{os.getpid()}:G {stamp} * {message}\n")
    sys.stdout.flush()


class Guard:
    """The guard of one server."""

    def __init__(self, config: Config) -> None:
        self.config = config
        self.own, self.survey = OwnServer(config), Survey(config)
        self.reporter = Reporter(self.own, config.state)
        self.priority = Priority(self.own, config.state)
        self.handover = Handover(config, self.own, self.survey)
        self.history = History(config.history_hours)
        self.led_s: float | None = None
        """When it last saw its server as a master that takes writes; None if it has been none."""
        self.action = Action(Step.WAIT, target="it starts")
        self.error = ""
        self.situation: tuple[object, ...] = ()
        self.is_agreed = False
        self.since_s = self.surveyed_s = self.saved_s = self.marked_s = 0.0
        self.kept: object = None
        """The data that were kept last: a join may need several attempts."""

    def tick(self) -> None:
        """Look, decide and act once; log an error if it is new."""
        try:
            with turn(self.config) if self.config.hands_over else nullcontext():
                self._tick()
            self.error = ""
        except OSError as error:
            self._hand_over_after_crash(error)
            if str(error) != self.error:
                log(f"cannot go on: {error}")
            self.error = str(error)
            if self.error.startswith("OOM"):  # each refused mark counts as an error in INFO
                self.own.connection.wait_closed(SLOW_S)

    @property
    def pause_s(self) -> float:
        is_idle = self.action.step is Step.LEAD and time.monotonic() - self.marked_s > SLOW_S
        is_calm = not self.error and (is_idle or self.action.step is Step.FOLLOW)
        return IDLE_S if is_calm else TICK_S

    def end(self) -> None:
        """Release a server that is part of the set: then it fails over as with Sentinel alone."""
        with suppress(OSError):
            server = self.own.read()
            if server.is_linked or (server.is_master and self.action.step is Step.LEAD):
                self.own.release()
                log("ends, and has released its server")

    def _hand_over_after_crash(self, error: OSError) -> None:
        if not self.config.hands_over or self.led_s is None or not self.own.has_ended(error):
            return
        led_s, self.led_s = self.led_s, None
        try:
            log(f"hands over to {self.handover.after_crash(self.since_s, led_s)}: Redis has ended")
        except (Declined, OSError) as reason:
            log(f"leaves the failover to the Sentinels: {reason}")

    def _tick(self) -> None:
        start_s, server = time.monotonic(), self.own.read()
        self.led_s = self.led_s if server.is_master else None
        self.own.hold()
        self._observe(server)
        is_barred = self.priority.is_barred or self.priority.is_in_maintenance
        is_eligible = self.config.is_eligible and not is_barred
        state = STATES.get(self.action.step, "waiting")
        report = self.reporter.report(server, state, is_eligible=is_eligible)
        report = report._replace(maintenance=self.priority.maintenance)
        self.own.publish(report)
        action = self._decide(server._replace(report=report))
        if (action.step, action.target) != (self.action.step, self.action.target):
            separator = " " if action.step in (Step.JOIN, Step.COPY) else ": "
            log(separator.join(filter(None, (action.step.value, action.target))))
        self.action = action
        self.led_s = start_s if action.step is Step.LEAD else None
        self.priority.set(action.priority if is_eligible or report.is_chosen else NEVER)
        if time.monotonic() - start_s < STALE_S:
            self._act(action, server, report)

    def _observe(self, server: Server) -> None:
        now_s = time.monotonic()
        situation = server.author, server.is_master, server.is_linked, server.is_loading
        if situation != self.situation:
            self.situation, self.since_s, self.is_agreed = situation, now_s, False
        self.priority.read_maintenance(server.address)
        self.priority.observe(server.author)
        self.reporter.observe(server, now_s)
        with suppress(OSError):
            self.history.follow(self.own, server)
        if now_s - self.saved_s >= SLOW_S or now_s == self.since_s:
            self.saved_s = now_s
            with suppress(OSError):  # a full disk must not stop the guard
                for path in self.reporter.replaced.prune():
                    log(f"removes {path}")
            with suppress(OSError):
                self.history.prune(self.own.settings)
            with suppress(OSError):
                self.reporter.save()

    def _decide(self, own: Server) -> Action:
        """Ask the others only if the own server alone does not tell that all is well."""
        now_s = time.monotonic()
        view = View(
            servers=(own,),
            size=len(self.config.servers),
            min_replicas=self.own.min_replicas,
            sentinel_count=len(self.config.sentinels),
            address=own.address,
            waited_s=now_s - self.since_s,
            down_after_s=self.config.down_after_ms / 1000,
            now_ms=int(time.time() * 1000),
            is_durable=self.config.is_durable,
        )
        action = decide(view)
        if own.is_loading or action.step is Step.FOLLOW:
            return action
        age_s, is_lasting = now_s - self.surveyed_s, view.waited_s > LASTING_S
        if action.step is Step.LEAD and age_s < CALM_S and (self.is_agreed or is_lasting):
            return action
        if self.action.step is action.step is Step.WAIT and age_s < SLOW_S and is_lasting:
            return self.action
        self.surveyed_s = now_s
        return self._survey(view, own)

    def _survey(self, view: View, own: Server) -> Action:
        self.survey.begin()
        order = self.config.servers.index
        for timeout_s in ANSWER_S:
            servers, sentinels = self.survey.collect(timeout_s)
            servers = sorted((own, *servers), key=lambda server: order(server.address))
            view = view._replace(servers=tuple(servers), sentinels=tuple(sentinels))
            action = decide(view)
            if action.step is Step.JOIN and view.has_majority:
                break
        self.is_agreed = own.is_master and is_agreed(view, own)
        return action

    def _act(self, action: Action, server: Server, report: Report) -> None:
        if action.step is Step.LEAD:
            self._lead(action.mark, server)
        elif action.step in (Step.JOIN, Step.COPY):
            self._join(action, server, report)
        elif action.step is Step.RESUME:
            self.own.connection.call("REPLICAOF", "NO", "ONE")
        elif action.step is Step.STEP_DOWN:
            self.own.step_down()
        elif action.step is Step.ASK:
            self._ask(action.target)
        elif action.step in (Step.RESET, Step.ANNOUNCE):
            self.survey.correct(action)
        elif server.replicas and not (server.is_master or server.is_linked):
            self.own.connection.call(*DROP_REPLICAS)  # their guards see only a link that is up

    def _lead(self, mark: Mark | None, server: Server) -> None:
        if mark and (is_due(mark, server.loaded) or self.own.has_changed):
            self.own.write_mark(mark)
            self.marked_s = time.monotonic()
            self.reporter.observe(server._replace(loaded=mark), self.marked_s)

    def _join(self, action: Action, server: Server, report: Report) -> None:
        self.history.interrupt()
        if action.keeps and self.kept != (server.author, server.loaded, report.tail):
            self._keep(alarms=action.alarms)
            self.kept = server.author, server.loaded, report.tail
        master = self.survey.connection(action.target)
        if action.mark:  # it follows the first acknowledgement of a replica
            master.send(("WAIT", self.own.min_replicas, ATTACH_MS), action.mark.command)
        try:
            if action.step is Step.JOIN:
                self.reporter.memory.join()
                self.own.publish(report._replace(state=STATES[Step.JOIN], tail=-1, is_exact=False))
                self.own.join(action.target, server)
        finally:
            if action.mark:
                master.receive(2)

    def _keep(self, *, alarms: bool) -> None:
        """Without an alarm, the copy is more important than the old files."""
        try:
            path = self.reporter.replaced.keep(self.own.settings, alarms=alarms)
        except OSError as error:
            if alarms:
                raise
            log(f"cannot keep its data: {error}")
            return
        if path:
            log(f"keeps its data as {path}" + ": confirmed writes may be among them" * alarms)
        self.saved_s = 0

    def _ask(self, sentinel: str) -> None:
        command = ("SENTINEL", "FAILOVER", self.config.master_name)
        (reply,) = self.survey.connection(sentinel).pipeline(command)
        down_s = int(self.own.info.get("master_link_down_since_seconds", 0))
        if str(reply).startswith("NOGOODSLAVE") and down_s * 1000 > 5 * self.config.down_after_ms:
            self.own.forget_downtime()


def main(path: str) -> None:
    """Run a guard until SIGTERM, or until its supervisor has ended."""
    guard, parent = Guard(Config.read(Path(path))), os.getppid()
    signals: list[int] = []
    is_alive = watchdog.start()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda number, _: signals.append(number))
    while not signals and os.getppid() == parent:
        guard.tick()
        is_alive()
        guard.own.connection.wait_closed(guard.pause_s)
    guard.end()


def hand_over(path: str, wanted: str = "") -> None:
    """Let a master that runs pass its role on; print the result as JSON. It is `ExecStop` too."""
    config = Config.read(Path(path))
    try:
        result = Handover(config, OwnServer(config), Survey(config)).before_stop(wanted)._asdict()
    except (Declined, OSError) as reason:
        result = {"declined": str(reason)}
    sys.stdout.write(f"{json.dumps(result)}\n")
