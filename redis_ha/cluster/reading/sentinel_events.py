"""Events of existing Sentinels, which publish them to subscribers. Their logs are not read."""

import threading
from collections.abc import Iterator
from datetime import datetime, timedelta
from queue import Empty, SimpleQueue

from redis_ha.cluster.reading.client import Server, all_sentinels, server_connection
from redis_ha.cluster.reading.logs import KINDS, LOOK_S, SentinelEvent, event_text
from redis_ha.cluster.reading.sentinel import SentinelInfo, sentinel_client
from redis_ha.concurrency import run_each
from redis_ha.errors import RedisHaError, SeveralFailed
from redis_ha.nodes.environment import Environment
from redis_ha.text import endpoint

SWITCH_MASTER = "+switch-master"


def _event(sentinel: str, age_ms: str, event: str, detail: str, text: str = "") -> SentinelEvent:
    at = (datetime.now() - timedelta(milliseconds=int(age_ms))).isoformat(timespec="milliseconds")
    says = text or event_text(event, detail, endpoint)
    return SentinelEvent(at, sentinel.removeprefix("Sentinel "), event, detail, says)


def lasting_events(environment: Environment) -> list[SentinelEvent]:
    """Return an event for each server that a Sentinel cannot reach, and for its last failover.

    Raises:
        RedisHaError: no Sentinel answers.
    """

    def read(sentinel: Server) -> list[SentinelEvent]:
        with sentinel_client(environment, sentinel.node, sentinel.port) as client:
            return [*_events_in(sentinel.name, client.info())]

    results = run_each(all_sentinels(environment), read)
    errors = {name: result for name, result in results.items() if isinstance(result, RedisHaError)}
    if len(errors) == len(results):
        raise SeveralFailed(errors)
    return [event for events in results.values() if isinstance(events, list) for event in events]


def _events_in(sentinel: str, reply: SentinelInfo) -> Iterator[SentinelEvent]:
    """Yield the servers that a Sentinel does not reach, and a change of master since its start."""
    master = " ".join(reply.master[key] for key in ("name", "ip", "port"))
    entries = {"master": [reply.master], "slave": reply.replicas, "sentinel": reply.peers}
    for kind, servers in entries.items():
        for entry in (entry for entry in servers if "s-down-time" in entry):
            server = " ".join(entry[key] for key in ("name", "ip", "port"))
            detail = f"master {master}" if kind == "master" else f"{kind} {server} @ {master}"
            yield _event(sentinel, entry["s-down-time"], "+sdown", detail)
    age_ms = reply.master["role-reported-time"]
    if reply.master["config-epoch"] != "0" and int(age_ms) / 1000 + 1 < (reply.uptime_s or 0):
        address = endpoint(reply.master["ip"], reply.master["port"])
        text = f"reports {address} as master after a failover"  # it does not keep the old one
        yield _event(sentinel, age_ms, SWITCH_MASTER, master, text)


def follow_events(environment: Environment) -> Iterator[SentinelEvent]:
    """Yield new events of all Sentinels, without end.

    Raises:
        RedisHaError: a Sentinel cannot be followed any more.
    """
    queue: SimpleQueue[SentinelEvent | RedisHaError] = SimpleQueue()

    def listen(sentinel: Server) -> None:
        try:
            for event in _subscribe(environment, sentinel):
                queue.put(event)
        except RedisHaError as error:
            queue.put(error)

    for sentinel in all_sentinels(environment):
        threading.Thread(target=listen, args=(sentinel,), daemon=True).start()
    while True:
        try:
            event = queue.get(timeout=LOOK_S)
        except Empty:
            continue
        if isinstance(event, RedisHaError):
            raise event
        yield event


def _subscribe(environment: Environment, sentinel: Server) -> Iterator[SentinelEvent]:
    with server_connection(environment, sentinel) as client:
        subscription = client.pubsub(ignore_subscribe_messages=True)
        subscription.psubscribe("*")
        while True:
            if message := subscription.get_message(timeout=LOOK_S):
                event = _event(sentinel.name, "0", message["channel"], str(message["data"]))
                if _master_of(event) in (None, environment.topology.name):
                    yield event


def _master_of(event: SentinelEvent) -> str | None:
    """Return the name of the master in an event, None for an event about the Sentinel itself."""
    words = event.detail.split()
    if words and words[0] in KINDS:
        return words[words.index("@") + 1] if "@" in words else words[1]
    return words[0] if event.event == SWITCH_MASTER else None
