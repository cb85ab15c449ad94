"""Stop a master that is cut off, before its successor takes writes.

Redis sees only that its replicas are late, which they also are when they are busy. The Sentinels
tell the two cases apart. This check has its own thread and connections, because the guard's loop
waits for seconds when the other nodes are silent.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from .config import Config, Login
from .connection import Connection, pairs
from .server import DROP_REPLICAS, client_fields
from .stream import Refused
from .survey import Peer, address_of, parse_info, place_of
from .system import System
from .view import replicas_in

SILENT_S = 1.6
"""A replica or a Sentinel is silent this long after its last reply. Replicas send one each second,
and no Sentinel with the shipped settings begins a failover within 2 s."""
LOOK_S, REPLICA_LOOK_S = 0.1, 0.5
"""The time between two looks at a master, and at any other server."""
ASK_S = 0.15
"""The least time between two questions to the Sentinels and the replicas."""
SHORTEST_QUESTION = ("INFO", "cluster")
"""The guard has no right to send PING."""


class Ack(NamedTuple):
    """The last acknowledgement of a replica, with its `offset` and `lag` in INFO."""

    at_s: float
    offset: int
    lag: int


class Opinion(NamedTuple):
    """The last reply of a Sentinel.

    Args:
        names_it: it names this master, and runs no failover.
        reached_s: the last time at which it had no unanswered ping to its master.
    """

    at_s: float
    names_it: bool
    is_down: bool
    reached_s: float
    quorum: int


def last_ack(before: Ack | None, replica: Mapping[str, str], now_s: float) -> Ack:
    """Return the last acknowledgement. `lag` alone is too coarse: it counts whole seconds."""
    offset, lag = int(replica["offset"]), int(replica["lag"])
    if before is None:
        at_s = now_s
    elif offset != before.offset or lag < before.lag:
        at_s = now_s - max(0, lag - 1)
    else:  # on an idle set, an acknowledgement may change neither value
        at_s = max(before.at_s, now_s - lag - 1)
    return Ack(at_s, offset, lag)


def is_supported(opinions: list[Opinion], sentinel_count: int, now_s: float) -> bool:
    """Say whether most Sentinels name the master, and too few could agree to replace it."""
    naming = [one for one in opinions if one.names_it and now_s - one.at_s < SILENT_S]
    if len(naming) <= sentinel_count // 2:
        return False
    # One that waits for a reply to its ping counts early: its verdict would come too late.
    reaching = sum(not one.is_down and now_s - one.reached_s < SILENT_S for one in naming)
    return sentinel_count - reaching < min(one.quorum for one in opinions)


class Fence:
    """Drops the late replicas of a master that the Sentinels do not support.

    Redis then refuses writes at once. This changes no setting, so a guard that dies leaves nothing
    to revert.
    """

    def __init__(self, config: Config, system: System) -> None:
        self._config, self._system = config, system
        self._redis = Connection(config, system, (config.address, config.port), config.redis)
        self._sentinels = [
            self._peer(name, place_of(name), config.sentinel, self._ask_sentinel)
            for name in config.sentinels
        ]
        self._servers = {
            address: self._peer(address, (address, config.port), config.redis, self._ask_replica)
            for address in config.servers
        }
        self._opinions: dict[str, Opinion] = {}
        self._acks: dict[str, Ack] = {}
        self._replied_s: dict[str, float] = {}
        self._suspects: set[str] = set()
        self._asked_s = 0.0

    def run(self) -> None:
        """Watch the server for as long as the guard runs."""
        while True:
            try:
                is_master = self._look()
            except OSError:  # the guard's loop reports a server that does not answer
                is_master = bool(self._acks)
            self._redis.wait_closed(LOOK_S if is_master else REPLICA_LOOK_S)

    def _look(self) -> bool:
        """Say whether the server is master."""
        info = parse_info(self._redis.call("INFO", "replication"))
        now_s, is_master = self._system.monotonic(), info["role"] == "master"
        # Redis has this field only if writes need replicas.
        replicas = replicas_in(info) if is_master and "min_slaves_good_slaves" in info else []
        self._follow([replica for replica in replicas if replica["state"] == "online"], now_s)
        # Right after a stall of this machine, all others seem silent. So it takes two looks.
        before, self._suspects = self._suspects, self._find_suspects(now_s)
        if late := before & self._suspects:
            self._drop(late)
        return is_master

    def _follow(self, replicas: list[Mapping[str, str]], now_s: float) -> None:
        """Note the acknowledgements of the replicas, and begin the next questions."""
        self._acks = {
            one["ip"]: last_ack(self._acks.get(one["ip"]), one, now_s) for one in replicas
        }
        known = [address for address in self._servers if address in self._acks]
        self._replied_s = {address: self._replied_s.get(address, now_s) for address in known}
        if replicas and now_s - self._asked_s >= ASK_S:
            self._asked_s = now_s
            for peer in (*self._sentinels, *(self._servers[address] for address in known)):
                peer.ask()

    def _find_suspects(self, now_s: float) -> set[str]:
        """Return the silent replicas, unless the Sentinels show that they are only busy."""
        if is_supported(list(self._opinions.values()), len(self._sentinels), now_s):
            return set()
        return {
            address
            for address, ack in self._acks.items()
            if now_s - min(ack.at_s, self._replied_s.get(address, now_s)) >= SILENT_S
        }

    def _drop(self, late: set[str]) -> None:
        """Drop late replicas even if enough others remain: those may leave for a successor."""
        setting, clients = self._redis.batch(
            ("CONFIG", "GET", "min-replicas-to-write"), ("CLIENT", "LIST", "TYPE", "replica")
        )
        if len(self._acks) - len(late) < int(setting[1]):
            self._redis.batch(DROP_REPLICAS)
            self._system.log("stops taking writes: it is cut off", "stops")
        elif kills := [
            ("CLIENT", "KILL", "ID", client["id"])
            for client in map(client_fields, clients.splitlines())
            if place_of(client["addr"])[0].strip("[]") in late
        ]:
            self._redis.batch(*kills)
            self._system.log(f"drops the silent replicas {', '.join(sorted(late))}")

    def _peer(
        self,
        name: str,
        place: tuple[str, int],
        login: Login,
        ask: Callable[[str, Connection], None],
    ) -> Peer:
        connection = Connection(self._config, self._system, place, login)
        return Peer(self._system, connection, partial(ask, name, connection))

    def _ask_replica(self, address: str, connection: Connection) -> None:
        """An acknowledgement still arrives when only the master's own packets are lost."""
        with suppress(Refused):  # an error is a reply too
            connection.call(*SHORTEST_QUESTION)
        self._replied_s[address] = self._system.monotonic()

    def _ask_sentinel(self, name: str, connection: Connection) -> None:
        asked_s = self._system.monotonic()
        master = pairs(connection.call("SENTINEL", "MASTER", self._config.master_name))
        is_own = address_of(master["ip"]) == self._config.address
        self._opinions[name] = Opinion(
            at_s=self._system.monotonic(),
            names_it=is_own and "failover-state" not in master,
            is_down="s-down-time" in master,
            reached_s=asked_s - int(master["last-ping-sent"]) / 1000,
            quorum=int(master["quorum"]),
        )
