"""Logs and clocks of the nodes, and the events that Sentinels write to their logs.

The texts follow the list of events in Sentinel's documentation ("Sentinel API", Pub/Sub messages).
"""

import re
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass
from datetime import datetime
from functools import partial
from itertools import islice
from queue import Empty, SimpleQueue
from typing import Any

from redis_ha.cluster.reading import peers
from redis_ha.cluster.reading.client import redis_client
from redis_ha.cluster.state import RedisState
from redis_ha.concurrency import run_each
from redis_ha.errors import RedisHaError, SeveralFailed
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.roles.process import Process
from redis_ha.wait import now_s, ticks

SAMPLES = 20
EVERY_S = 0.01
APART_S = 3.0
"""Smaller differences between clocks do not count: a busy server's reply may be a second old."""
EARLY_EXPIRY = "promoting the node that is ahead deletes every key whose TTL is shorter than that"
LATE_EXPIRY = "after a failover to the node that is behind, keys and locks expire that much later"
SYNC_CLOCKS = "correct the wrong clock; `timedatectl` on that node shows whether NTP works"


def clock_of_info(info: Mapping[str, Any], sent_s: float) -> float | None:
    """Return a server's time of day when this machine's clock was 0, None if INFO omits it.

    Args:
        sent_s: the time of the INFO command, by this machine's clock.
    """
    time_us = info.get("server_time_usec")
    return int(time_us) / 1e6 - sent_s if time_us else None


def ahead_s(node: RedisState, other: RedisState) -> float:
    """Return how far a node's clock is ahead of another's; 0 if they agree or one is unknown."""
    if node.clock_s is None or other.clock_s is None:
        return 0.0
    apart_s = node.clock_s - other.clock_s
    return apart_s if abs(apart_s) >= APART_S else 0.0


def compare_clocks(node: RedisState, other: RedisState) -> str:
    """Describe the difference between the clocks of two nodes."""
    apart_s = ahead_s(node, other)
    side = "ahead of" if apart_s > 0 else "behind"
    return f"{node.name}'s clock is {abs(apart_s):.0f} s {side} {other.name}'s"


def clock_offsets_s(environment: Environment) -> dict[str, float]:
    """Return, by node, this machine's clock (`wait.now_s`) minus the node's clock (Unix time).

    The fastest of several replies is used: its error is at most half its round trip. The result
    has only nodes with Redis or a Sentinel, and only those that answer.
    """
    offsets = run_each(environment.server_nodes, lambda node: _clock_offset(environment, node))
    return {name: offset for name, offset in offsets.items() if isinstance(offset, float)}


def _clock_offset(environment: Environment, node: Node) -> float:
    try:
        return _offset_by_redis(environment, node)
    except RedisHaError:  # the node has no Redis, or it does not answer
        return _sample_clock(lambda: float(node.run("date", "+%s.%N").stdout))[1]


def _offset_by_redis(environment: Environment, node: Node) -> float:
    with redis_client(environment, node) as client:

        def server_time_s() -> float:
            seconds, microseconds = client.time()
            return float(seconds + microseconds / 1e6)

        server_time_s()  # opens the connection
        return min(_sample_clock(server_time_s) for _ in islice(ticks(EVERY_S), SAMPLES))[1]


def _sample_clock(read_s: Callable[[], float]) -> tuple[float, float]:
    """Read a clock; return how long that took, and its offset."""
    start_s = now_s()
    time_s = read_s()
    end_s = now_s()
    return end_s - start_s, (start_s + end_s) / 2 - time_s


STAMP = re.compile(r"^\d+:[XCSMG] (\d\d \w{3} \d{4} \d\d:\d\d:\d\d\.\d{3}) ")
"""`pid:role date`, the start of a log line of the guard, and of every Redis and Sentinel."""
DATE = "%d %b %Y %H:%M:%S.%f"
LOOK_S = 0.5

Line = tuple[str, str]
"""The name of the log and the text."""
MissingLog = Callable[[str, RedisHaError], object]
"""Gets the name of a log that cannot be read, and the reason."""


@dataclass(frozen=True)
class EndOfLog:
    """The end of a log that cannot be followed any more."""

    name: str
    error: RedisHaError


@dataclass(frozen=True)
class LogSource:
    """The log of one process on one node.

    Args:
        is_added: it is shown together with the logs of another role.
    """

    node: Node
    process: Process
    is_added: bool = False

    @property
    def name(self) -> str:
        """Return the node's name, with a suffix if it has several processes of the role."""
        role = "" if self.is_added else self.process.role
        suffix = self.process.name.removeprefix(role).removeprefix("-")
        return f"{self.node.name}:{suffix}" if suffix else self.node.name

    def command(self, lines: int, *, follow: bool) -> tuple[str, ...]:
        """Return the command that prints it on the node."""
        return self.node.units.log_command(self.process.name, lines, follow=follow)


def log_sources(environment: Environment, role: str) -> list[LogSource]:
    """Return every log of a role's processes."""
    return [
        LogSource(node, process)
        for node in environment.nodes.values()
        for process in node.processes.of(role)
    ]


def merge_logs(
    logs: list[LogSource], lines: int, on_missing: MissingLog | None = None
) -> list[Line]:
    """Return the last lines of each log, sorted by time.

    Args:
        on_missing: is called for each log that cannot be read; the result has the others.

    Raises:
        RedisHaError: no log can be read, or one cannot and `on_missing` is None.
    """
    results = run_each(logs, lambda log: log.node.run(*log.command(lines, follow=False)).stdout)
    errors = {name: error for name, error in results.items() if isinstance(error, RedisHaError)}
    if errors and (on_missing is None or len(errors) == len(results)):
        raise SeveralFailed.of(errors)
    for name, error in errors.items():
        if on_missing:
            on_missing(name, error)
    entries = [
        (time, name, line)
        for name, text in results.items()
        if isinstance(text, str)
        for time, line in _with_time(text.splitlines())
    ]
    return [(name, line) for _, name, line in sorted(entries, key=lambda entry: entry[0])]


def follow_logs(logs: list[LogSource], on_missing: MissingLog | None = None) -> Iterator[Line]:
    """Yield new lines until no log can be followed any more.

    Args:
        on_missing: is called for a log that ends; the others continue.

    Raises:
        RedisHaError: the last log has ended, or one has and `on_missing` is None.
    """
    queue: SimpleQueue[Line | EndOfLog] = SimpleQueue()
    open_logs = len(logs)
    for log in logs:
        threading.Thread(target=partial(_follow_log, log, queue), daemon=True).start()
    while True:
        try:
            item = queue.get(timeout=LOOK_S)
        except Empty:
            continue
        if not isinstance(item, EndOfLog):
            yield item
            continue
        open_logs -= 1
        if on_missing is None or not open_logs:
            raise item.error
        on_missing(item.name, item.error)


def _follow_log(log: LogSource, queue: "SimpleQueue[Line | EndOfLog]") -> None:
    try:
        log.node.follow(
            *log.command(0, follow=True), on_line=lambda line: queue.put((log.name, line))
        )
    except RedisHaError as error:
        queue.put(EndOfLog(log.name, error))


def _with_time(lines: list[str]) -> Iterator[tuple[datetime, str]]:
    """Yield each line with its time; a line without one belongs to the line before it."""
    time = datetime.min
    for line in lines:
        if match := STAMP.match(line):
            time = datetime.strptime(match[1], DATE)
        yield time, line


EVENT = re.compile(
    r"^\d+:X (?P<at>\d\d \w{3} \d{4} [\d:.]+) [*#.-] (?P<event>[+-]\S+) ?(?P<detail>.*)$"
)
"""A log line of a Sentinel with an event; other lines are about the process."""
GUARD_LINE = re.compile(
    r"^\d+:G (?P<at>\d\d \w{3} \d{4} [\d:.]+) \* (?:\[(?P<name>[\w-]+)\] )?(?P<detail>.*)$"
)
"""A log line of a guard. One about a change of master or about replaced data has a name."""
KINDS = {"master": "master", "slave": "replica", "sentinel": "Sentinel"}
"""Sentinel's words for servers, mapped to this tool's."""

ServerName = Callable[[str, str], str]
"""Returns the name of the server at an address and port."""


@dataclass(frozen=True)
class SentinelEvent:
    """An event in the log of a Sentinel or a guard.

    Args:
        at: the time by the node's clock, ISO 8601 with milliseconds.
        sentinel: the Sentinel's node, with its port if the node has several.
        event: Sentinel's name for it, such as `+odown`; for a guard `guard-` and the name
            in its log.
        detail: the rest of the line.
        says: the event in plain words.
    """

    at: str
    sentinel: str
    event: str
    detail: str
    says: str

    def as_json(self) -> dict[str, str]:
        """Return the record."""
        return asdict(self)


TEXTS: Mapping[str, str] = {
    "+sdown": "{it} does not answer",
    "-sdown": "{it} answers again",
    "+odown": "{it} is down: {agree} Sentinels agree, the quorum is {quorum}",
    "-odown": "{it} is no longer considered down by a quorum",
    "+new-epoch": "election {detail} begins",
    "+try-failover": "starts a failover of {it}",
    "+vote-for-leader": "votes in election {last}",
    "+elected-leader": "is elected to replace {it}",
    "+failover-state-select-slave": "looks for the best replica of {it}",
    "+selected-slave": "selected {it}",
    "+failover-state-send-slaveof-noone": "promotes {it}",
    "+failover-state-wait-promotion": "waits until {it} reports that it is master",
    "+promoted-slave": "{it} is master now",
    "+failover-state-reconf-slaves": "reconfigures the other replicas of {it}",
    "+slave-reconf-sent": "pointed {it} at the new master",
    "+slave-reconf-inprog": "{it} is connecting to the new master",
    "+slave-reconf-done": "{it} follows the new master",
    "+failover-detected": "sees that another Sentinel is replacing {it}",
    "+failover-end": "the failover of {it} is done",
    "+failover-end-for-timeout": "the failover of {it} timed out before every replica followed",
    "-failover-abort-no-good-slave": "aborts the failover of {it}: no replica can be promoted",
    "-failover-abort-not-elected": "aborts the failover of {it}: it was not elected",
    "-failover-abort-slave-timeout": "aborts the failover of {it}: the replica was not promoted",
    "-failover-abort-master-is-back": "aborts the failover of {it}: the master is back",
    "+switch-master": "switched the master from {old} to {new}",
    "+config-update-from": "learns the new master from {it}",
    "+slave": "discovered {it}",
    "+sentinel": "discovered {it}",
    "+dup-sentinel": "removes {it}, a duplicate of a Sentinel with another address",
    "+sentinel-address-switch": "a Sentinel that monitors {it} has changed its address ({tail})",
    "+sentinel-invalid-addr": "{it} no longer has a valid address",
    "+convert-to-slave": "makes {it} a replica again",
    "+fix-slave-config": "corrects {it}, which followed the wrong server",
    "+reboot": "{it} was restarted",
    "+role-change": "{it} now reports the expected role",
    "-role-change": "{it} reports an unexpected role",
    "+monitor": "monitors {it}",
    "+reset-master": "resets its list of replicas and Sentinels of {it}",
    "+set": "changed a setting of {it} ({tail})",
    "+script-error": "a notification or reconfiguration script failed ({detail})",
    "+script-timeout": "stopped a notification or reconfiguration script that took too long "
    "({detail})",
    "+tilt": "takes no action: its clock jumped, or it was stopped (TILT)",
    "-tilt": "acts again (end of TILT)",
}
"""By event. `{it}` is the server, `{tail}` the words after it, `{last}` the last word."""


def read_events(environment: Environment, lines: Iterable[Line]) -> Iterator[SentinelEvent]:
    """Yield the events in log lines of Sentinels and guards."""
    server_name = peers.ServerNames(environment).name
    for sentinel, line in lines:
        if match := EVENT.match(environment.secrets.masked(line)):
            at = datetime.strptime(match["at"], DATE).isoformat(timespec="milliseconds")
            text = event_text(match["event"], match["detail"], server_name)
            yield SentinelEvent(at, sentinel, match["event"], match["detail"], text)
        elif event := _guard_event(sentinel.partition(":")[0], line):
            yield event


def _guard_event(node: str, line: str) -> SentinelEvent | None:
    """Return the event in a log line of a guard, None if it has none."""
    match = GUARD_LINE.match(line)
    if match is None or match["name"] is None:
        return None
    name, detail = match["name"], match["detail"]
    at = datetime.strptime(match["at"], DATE).isoformat(timespec="milliseconds")
    return SentinelEvent(at, node, f"guard-{name}", detail, f"guard: {detail}")


def event_text(event: str, detail: str, server_name: ServerName) -> str:
    """Return an event in plain words; an unknown one is returned as it is."""
    if event not in TEXTS:
        return f"{event} {detail}".strip()
    words = detail.split()
    last = words[-1] if words else ""
    agree, _, quorum = last.partition("/")  # +odown ends with `#quorum N/M`
    old = new = "?"
    match words:
        case [_, old_address, old_port, new_address, new_port]:  # +switch-master
            old, new = server_name(old_address, old_port), server_name(new_address, new_port)
    return TEXTS[event].format(
        it=_server(words, server_name),
        detail=detail,
        last=last,
        tail=" ".join(words[4:]),
        agree=agree,
        quorum=quorum,
        old=old,
        new=new,
    )


def _server(words: list[str], server_name: ServerName) -> str:
    """Return the server of `KIND NAME ADDRESS PORT …` in words."""
    match words:
        case [kind, _, address, port, *_] if kind in KINDS:
            return f"{KINDS[kind]} {server_name(address, port)}"
    return " ".join(words)
