"""Events of existing Sentinels, which publish them to subscribers. Their logs are not read."""

import threading
from collections.abc import Iterator
from datetime import datetime, timedelta
from queue import Empty, SimpleQueue
from typing import Any

from redis_ha.cluster.client import sentinel_connection
from redis_ha.cluster.existing import ExistingSet
from redis_ha.cluster.logs import LOOK_S, SentinelEvent, event_text
from redis_ha.cluster.sentinel import SentinelInfo, sentinel_client
from redis_ha.concurrency import run_each
from redis_ha.errors import RedisHaError, SeveralFailed
from redis_ha.nodes import Node
from redis_ha.text import endpoint

DOWN = "+sdown"
KINDS = ("master", "slave", "sentinel")
"""The first word of an event about a server."""


class _Sentinel:
    """One Sentinel of a set; the name lets `run_each` query all in parallel."""

    def __init__(self, environment: ExistingSet, node: Node, port: int) -> None:
        self.environment, self.node, self.port = environment, node, port
        self.name = f"{node.name}:{port}"

    def info(self) -> SentinelInfo:
        with sentinel_client(self.environment, self.node, self.port) as client:
            return client.info()

    def event(self, at: datetime, event: str, detail: str) -> SentinelEvent:
        text = event_text(event, detail, endpoint)
        return SentinelEvent(at.isoformat(timespec="milliseconds"), self.name, event, detail, text)

    def listen(self, queue: "SimpleQueue[SentinelEvent | RedisHaError]") -> None:
        """Put each new event about this master into a queue, and at the end an error."""
        try:
            self._subscribe(queue)
        except RedisHaError as error:
            queue.put(error)

    def _subscribe(self, queue: "SimpleQueue[SentinelEvent | RedisHaError]") -> None:
        with sentinel_connection(self.environment, self.node, self.port) as client:
            subscription = client.pubsub(ignore_subscribe_messages=True)  # type: ignore[no-untyped-call]
            subscription.psubscribe("*")
            while True:
                message: dict[str, Any] | None = subscription.get_message(timeout=LOOK_S)
                if message and self._is_about_master(str(message["data"])):
                    event = self.event(datetime.now(), message["channel"], message["data"])
                    queue.put(event)

    def _is_about_master(self, detail: str) -> bool:
        """Say whether an event is about this master, its servers, or the Sentinel itself."""
        words, name = detail.split(), self.environment.topology.name
        if words[:1] and words[0] in KINDS:
            return name == (words[words.index("@") + 1] if "@" in words else words[1])
        return len(words) != len(("name", "old", "port", "new", "port")) or words[0] == name


def _sentinels(environment: ExistingSet) -> list[_Sentinel]:
    return [
        _Sentinel(environment, node, port)
        for node in environment.sentinel_nodes
        for port in node.spec.sentinels
    ]


def names(environment: ExistingSet) -> list[str]:
    """Return the names of all Sentinels in events."""
    return [sentinel.name for sentinel in _sentinels(environment)]


def lasting_events(environment: ExistingSet) -> list[SentinelEvent]:
    """Return since when each Sentinel does not reach a server, and its last failover, by time.

    Raises:
        RedisHaError: no Sentinel answers.
    """
    sentinels, now = _sentinels(environment), datetime.now()
    replies = run_each(sentinels, _Sentinel.info)
    errors = {name: reply for name, reply in replies.items() if isinstance(reply, RedisHaError)}
    if len(errors) == len(replies):
        raise SeveralFailed(errors)
    events = [
        sentinel.event(now - timedelta(milliseconds=int(entry["s-down-time"])), DOWN, detail)
        for sentinel in sentinels
        if isinstance(reply := replies[sentinel.name], SentinelInfo)
        for entry, detail in _down_servers(reply)
    ]
    for sentinel in sentinels:
        if isinstance(reply := replies[sentinel.name], SentinelInfo):
            events += _last_failover(sentinel, reply, now)
    return sorted(events, key=lambda event: event.at)


def _last_failover(sentinel: _Sentinel, reply: SentinelInfo, now: datetime) -> list[SentinelEvent]:
    """Return the change of master since a Sentinel's start. It does not keep the old master."""
    master = reply.master
    age = timedelta(milliseconds=int(master["role-reported-time"]))
    if master["config-epoch"] == "0" or age.total_seconds() + 1 >= (reply.uptime_s or 0):
        return []
    detail = " ".join(master[key] for key in ("name", "ip", "port"))
    text = f"names {endpoint(master['ip'], master['port'])} as master after a failover"
    at = (now - age).isoformat(timespec="milliseconds")
    return [SentinelEvent(at, sentinel.name, "+switch-master", detail, text)]


def _down_servers(reply: SentinelInfo) -> Iterator[tuple[dict[str, str], str]]:
    """Yield the entries of servers that a Sentinel does not reach, with the event's detail."""
    master = " ".join(reply.master[key] for key in ("name", "ip", "port"))
    entries = {
        "master": [reply.master],
        "slave": reply.replicas,
        "sentinel": reply.peers,
    }
    for kind, servers in entries.items():
        for entry in servers:
            if "s-down-time" in entry:
                place = "" if kind == "master" else f" @ {master}"
                server = " ".join(entry[key] for key in ("name", "ip", "port"))
                yield entry, f"{kind} {server}{place}"


def follow_events(environment: ExistingSet) -> Iterator[SentinelEvent]:
    """Yield new events of all Sentinels, without end.

    Raises:
        RedisHaError: a Sentinel cannot be followed any more.
    """
    queue: SimpleQueue[SentinelEvent | RedisHaError] = SimpleQueue()
    for sentinel in _sentinels(environment):
        threading.Thread(target=sentinel.listen, args=(queue,), daemon=True).start()
    while True:
        try:
            event = queue.get(timeout=LOOK_S)
        except Empty:
            continue
        if isinstance(event, RedisHaError):
            raise event
        yield event
