"""Check a set without being scraped, and report what changes through `monitor.notify`."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import Event, Thread

from redis_ha import debug
from redis_ha.errors import Diagnosis, RedisHaError
from redis_ha.inventory.model import Monitor
from redis_ha.kinds import Kind
from redis_ha.monitor import reading, symptoms
from redis_ha.monitor.alerts import INTERVAL_S, Alerts
from redis_ha.monitor.message import INFO, format_line
from redis_ha.monitor.outbox import Outbox
from redis_ha.monitor.proxies import Proxies
from redis_ha.monitor.source import Find
from redis_ha.monitor.trends import Trends

STARTED = format_line(INFO, "STARTED", "the monitor is running; it reports problems here")


class Notifier:
    """Turns the readings of one set into lines for its outbox.

    Args:
        complete: makes the commands that a line suggests select this set.
    """

    def __init__(
        self, find: Find, outbox: Outbox, proxies: Proxies, complete: Callable[[str], str] = str
    ) -> None:
        self._find, self._outbox, self._complete = find, outbox, complete
        self._alerts, self._trends, self._proxies = Alerts(), Trends(), proxies

    def check(self) -> None:
        """Read the set once if it has a command. New credentials may add or change that."""
        outbox, command = self._outbox, self._outbox.command
        masked: Callable[[str], str] = str
        state = heartbeat = ""
        lines: list[str] = []
        try:
            environment = self._find()
            settings = environment.topology.table(Monitor)
            command, masked = settings.notify, environment.secrets.masked
            if command or settings.heartbeat:
                state, lines = self._judge(reading.read(environment, self._proxies))
            heartbeat = settings.heartbeat
        except reading.PlannedOutage as error:
            state, lines = self._blind(error)
            heartbeat = settings.heartbeat
        except RedisHaError as error:
            state, lines = self._blind(error)
        except Exception as error:  # a monitor that has stopped checking would tell no one
            state, lines = self._blind(RedisHaError(debug.describe(error)))
        outbox.state = self._complete(masked(state))
        previous, outbox.command = outbox.command, command
        if command and command != previous:
            outbox.add(STARTED, at_once=True)
        if command:
            for line in lines:
                outbox.add(self._complete(masked(line)))
        else:
            self._alerts = Alerts()  # a command that is added later gets the present problems
        outbox.heartbeat = heartbeat

    def _judge(self, now: reading.Reading) -> tuple[str, list[str]]:
        """Return the state of the set in one line, and the lines to send."""
        verdict, snapshot = now.verdict, now.verdict.snapshot
        silent = {node.name for node in snapshot.nodes if not node.info}

        def is_visible(finding: Diagnosis) -> bool:
            if finding.kind == Kind.LOW_MEMORY:  # a full master has a problem instead
                return verdict.takes_writes
            if finding.kind == Kind.PROXY_DOWN:
                return snapshot.master is not None
            return (finding.node or finding.server) not in silent

        events = [
            format_line(event.rule.severity, "EVENT", event.finding)
            for event in self._trends.observe(now)
        ]
        present = [*symptoms.of_reading(now), *self._trends.symptoms()]
        writes = f"{snapshot.master} accepts" if verdict.takes_writes else "no master accepts"
        failover = "would work" if verdict.is_ready else "would not work"
        state = f"Now {writes} writes, and a failover {failover}."
        return state, [*events, *self._alerts.update(present, is_visible)]

    def _blind(self, error: RedisHaError) -> tuple[str, list[str]]:
        lines = self._alerts.update([symptoms.of_error(error)], lambda _: False)
        return "The state of the set is unknown.", lines


@contextmanager
def checking(notifier: Notifier) -> Iterator[None]:
    """Check the set in a thread during the block, so that a slow command delays no reading."""
    has_ended = Event()

    def run() -> None:
        while not has_ended.is_set():
            notifier.check()
            has_ended.wait(INTERVAL_S)

    thread = Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()  # a thread that uses TLS during exit can crash the program
