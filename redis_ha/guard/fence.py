"""Stop a master that is cut off, before its successor accepts writes.

Redis sees only that its replicas are late, which also happens when they are busy. The fence asks
the Sentinels to tell the two cases apart. It has its own thread and connections, because the
guard's loop blocks for seconds when other nodes do not respond.
"""

from __future__ import annotations

import math
from functools import partial
from typing import Any, NamedTuple

from . import support
from .config import Config
from .connection import HANG_S, Connection, checked, pairs
from .probe import Probe
from .server import DROP_REPLICAS, LIST_MASTER, LIST_REPLICAS, kill_commands, link_source
from .stream import Command, Refused
from .support import Link, Opinion, Patience, Stall
from .survey import address_of, parse_endpoint, parse_info
from .system import System
from .timing import MARGIN_S, SHORTEST_DOWN_AFTER_S, silent_s
from .view import replicas_in

TICK_S, QUICK_TICK_S, REPLICA_TICK_S = 0.15, 0.05, 0.5
"""The fence's interval on a master, on a master that it may soon stop, and on a replica."""
HURRY_S = 0.6
"""This long before a deadline, the fence hurries to reconnect to silent peers."""
STALL_S = 0.25
"""A tick that is this late means that the guard has stalled."""
FAILOVER_S = 3
"""How long a failover may be in progress after the master has lost the Sentinels' support."""
URGENT_S = 0.25
"""During a possible failover, a replica is late after this time plus two round trips."""
READ_STATE = (("INFO", "replication"), ("CONFIG", "GET", "min-replicas-to-write"))


class Reading(NamedTuple):
    """The latest reading of the master on the current connection.

    Args:
        known_s: the master had read all acknowledgements that arrived before this time.
        history: its replication ID.
    """

    asked_s: float
    known_s: float
    duration_s: float
    history: str
    min_replicas: int


class Position(NamedTuple):
    """What a replica reports about itself."""

    is_master: bool = False
    history: str = ""
    offset: int = 0
    source: str = ""


class Fence:
    """Disconnects the late replicas of a master that has lost the Sentinels' support.

    With too few replicas, Redis rejects writes at once. No setting changes, so a guard that dies
    leaves nothing to revert.
    """

    def __init__(self, config: Config, system: System) -> None:
        self._config, self._system = config, system
        connect = partial(Connection, config, system)
        self._redis = connect((config.address, config.port), config.redis)
        self._sentinels = [
            Probe(
                system, partial(connect, parse_endpoint(name), config.sentinel), self._ask_sentinel
            )
            for name in config.sentinels
        ]
        self._servers = {
            address: Probe(
                system, partial(connect, (address, config.port), config.redis), _ask_replica
            )
            for address in config.servers
            if address != config.address
        }
        self._reading: Reading | None = None
        self._links: dict[str, Link] = {}
        self._late: set[str] = set()
        self._stalls: list[Stall] = []
        self._tick_s = self._urgent_until_s = 0.0
        """When the next tick is due, and until when a failover may be under way."""

    def run(self) -> None:
        """Watch the server for as long as the guard runs."""
        while True:
            try:
                self._tick()
                self._read_server()
                self._drop_late_replicas()
            except ConnectionRefusedError:
                self._reading, self._links = None, {}
            except OSError:  # the guard's loop reports an unresponsive server
                self._reading = None
            if self._redis.wait_closed(self._time_to_tick()):
                self._reading = None

    # The master

    def _request(self, *commands: Command) -> list[Any]:
        """Send commands to the master and return its replies. Keep ticking while it is busy."""
        self._redis.open()
        self._redis.send(*commands)
        sent_s = self._system.monotonic()
        while not self._redis.wait_readable(self._time_to_tick()):
            self._tick(len(commands), self._system.monotonic() - sent_s)
        return checked(self._redis.receive(len(commands)))

    def _read_server(self) -> None:
        """Read the server's replication state, and update the links to its replicas."""
        asked_s = self._system.monotonic()
        text, setting = self._request(*READ_STATE)
        info, now_s, min_replicas = parse_info(text), self._system.monotonic(), int(setting[1])
        # After a stall, Redis may reply to the guard before it reads its other connections.
        known_s = min(asked_s, self._reading.asked_s + TICK_S) if self._reading else -math.inf
        self._reading = Reading(
            asked_s, known_s, now_s - asked_s, info["master_replid"], min_replicas
        )
        is_master, sent = info["role"] == "master", int(info["master_repl_offset"])
        needs_replicas = "min_slaves_good_slaves" in info
        self._links = {
            one["ip"]: support.follow_link(
                self._links.get(one["ip"]),
                one,
                self._received(one["ip"], self._reading),
                sent,
                now_s,
            )
            for one in (replicas_in(info) if is_master and needs_replicas else ())
            if one["state"] == "online"
        }
        if not is_master:
            self._tick_s = now_s + REPLICA_TICK_S

    def _stop(self, replies_due: int) -> None:
        """Stop writes by disconnecting all replicas, without waiting for pending replies."""
        self._redis.send(DROP_REPLICAS)
        self._links = {}
        checked(self._redis.receive(replies_due + 1, HANG_S))
        self._system.log("stopped accepting writes: this master is cut off", "stops")
        if replies_due:  # the pending request's replies were consumed above, so abort it
            self._redis.close()

    def _drop_late_replicas(self) -> None:
        """Disconnect the late replicas even though enough others remain.

        The others may leave for a successor, and the late ones must not keep this master writable.
        """
        if not self._late & self._links.keys():
            return
        (clients,) = self._request(LIST_REPLICAS)
        late = self._late
        sources = {self._position(address).source for address in late}
        if kills := kill_commands(clients, late | sources):
            self._request(*kills)
            self._system.log(f"dropped unresponsive replicas: {', '.join(sorted(late))}")

    # The decision

    def _time_to_tick(self) -> float:
        return max(0, self._tick_s - self._system.monotonic())

    def _tick(self, replies_due: int = 0, waited_s: float = 0) -> None:
        """Stop the master if too few replicas are left; otherwise poll the peers again.

        Args:
            replies_due, waited_s: the size and age of a request that the master has yet to answer.
        """
        now_s = self._system.monotonic()
        self._stalls = [stall for stall in self._stalls if stall.end_s + support.GRACE_S > now_s]
        if now_s - self._tick_s > STALL_S:
            self._stalls.append(Stall(self._tick_s, now_s))
        self._tick_s, self._late = now_s + TICK_S, set()
        if not self._links:
            self._urgent_until_s = 0
            return
        patience = self._patience(waited_s)
        drops_s, is_urgent = self._drop_times(patience, now_s)
        self._late = _due(drops_s, now_s)
        if self._leaves_too_few(self._late):
            self._stop(replies_due)
            return
        next_drop_s = min((one for one in drops_s.values() if one > now_s), default=math.inf)
        is_hurried = next_drop_s - now_s < HURRY_S
        if is_hurried or is_urgent or self._is_stranded(patience, now_s):
            self._tick_s = min(now_s + QUICK_TICK_S, next_drop_s)
        for sentinel in self._sentinels:
            sentinel.poll(is_hurried=is_hurried and not is_urgent)
        for address, server in self._servers.items():
            if address in self._links:
                server.poll(is_hurried=is_hurried and not is_urgent)

    @property
    def _opinions(self) -> list[Opinion]:
        return [probe.answer for probe in self._sentinels if probe.answer]

    @property
    def _down_after_s(self) -> float:
        """The smallest `down-after-milliseconds` of the guard and the Sentinels, in seconds.

        The values differ while the setting changes, and during a planned restart.
        """
        own_s = self._config.down_after_ms / 1000
        return min([own_s, *(opinion.down_after_s for opinion in self._opinions)])

    @property
    def _is_tolerant(self) -> bool:
        return self._down_after_s >= SHORTEST_DOWN_AFTER_S

    def _patience(self, waited_s: float) -> Patience:
        """Return the current time limits, allowing for how slowly the master responds."""
        lead_s = (
            max(waited_s, self._reading.duration_s) if self._reading and self._is_tolerant else 0
        )
        return Patience(silent_s(self._down_after_s), lead_s, self._stalls)

    def _drop_times(self, patience: Patience, now_s: float) -> tuple[dict[str, float], bool]:
        """Return when to drop each replica, and whether a failover may be in progress."""
        support_s = support.supported_until(self._opinions, len(self._sentinels), patience)
        if support_s > now_s or (self._urgent_until_s > now_s and self._is_down(patience, now_s)):
            self._urgent_until_s = now_s + FAILOVER_S
        is_urgent = support_s <= now_s < self._urgent_until_s and self._quorum_may_fail_over(
            patience, now_s
        )
        late_s = {
            one: self._late_s(one, patience, now_s, is_urgent=is_urgent) for one in self._links
        }
        is_replaced = is_urgent and any(self._position(one).is_master for one in self._links)
        # Sentinels that ping late must not delay the stop of a master whose links are long dead.
        is_lost = self._leaves_too_few(_due(late_s, now_s)) and self._is_overdue(patience, now_s)
        if is_replaced or is_lost:
            return dict.fromkeys(self._links, now_s), is_urgent
        return {address: max(support_s, one) for address, one in late_s.items()}, is_urgent

    def _leaves_too_few(self, late: set[str]) -> bool:
        """Return True if dropping these replicas would leave too few to accept writes."""
        needed = self._reading.min_replicas if self._reading else 0
        return bool(late) and len(self._links) - len(late) < needed

    def _is_stranded(self, patience: Patience, now_s: float) -> bool:
        """Return True if too few replicas respond to confirm a write.

        The other guards may then announce a successor, even if no quorum has lost this master.
        """
        late_s = {one: self._late_s(one, patience, now_s, is_urgent=False) for one in self._links}
        return self._leaves_too_few(_due(late_s, now_s))

    def _recent_opinions(self, patience: Patience, now_s: float) -> list[Opinion]:
        return [one for one in self._opinions if now_s - one.asked_s < patience.silent_s]

    def _is_overdue(self, patience: Patience, now_s: float) -> bool:
        """Return True if a quorum has waited for the master beyond a short disturbance.

        The wait starts again when an outage ends, because TCP has yet to retransmit the ping.
        """
        recent = self._recent_opinions(patience, now_s)
        waits_s = (one.asked_s - max(one.reached_s, one.returned_s) for one in recent)
        count = sum(wait_s > patience.silent_s - MARGIN_S for wait_s in waits_s)
        return self._is_tolerant and count >= support.quorum(self._opinions)

    def _is_down(self, patience: Patience, now_s: float) -> bool:
        """Return True if a quorum has recently reported the master as down."""
        recent = self._recent_opinions(patience, now_s)
        return sum(one.is_down for one in recent) >= support.quorum(self._opinions)

    def _quorum_may_fail_over(self, patience: Patience, now_s: float) -> bool:
        """Return True if a quorum of running Sentinels may be replacing the master."""
        running = (probe.answer for probe in self._sentinels if not probe.is_refused)
        doubts = sum(not one or support.reaches_until(one, patience) <= now_s for one in running)
        return self._is_tolerant and doubts >= support.quorum(self._opinions)

    def _late_s(self, address: str, patience: Patience, now_s: float, *, is_urgent: bool) -> float:
        """Return when a replica becomes late. It must both receive data and answer the guard."""
        link, limit_s = self._links[address], patience.silent_s
        heard_s = link.alive_s + now_s - (self._reading.known_s if self._reading else -math.inf)
        if probe := self._servers.get(address):
            heard_s = min(heard_s, max(probe.asked_s, link.since_s))
            if is_urgent and probe.asked_s >= link.since_s:
                limit_s = min(limit_s, URGENT_S + 2 * probe.round_trip_s)
        return max(heard_s + limit_s, patience.grace_until(heard_s))

    # The peers

    def _position(self, address: str) -> Position:
        """Return a replica's latest position; an empty one if it predates the current link."""
        probe, link = self._servers.get(address), self._links.get(address)
        is_current = probe and link and probe.asked_s >= link.since_s
        return (probe.answer if probe and is_current else None) or Position()

    def _received(self, address: str, reading: Reading) -> int | None:
        """Return the offset that a replica reports for this master's data, or None if unusable."""
        position = self._position(address)
        return (
            position.offset if position.history == reading.history and self._is_tolerant else None
        )

    def _ask_sentinel(self, connection: Connection, before: Opinion | None) -> Opinion:
        """Ask a Sentinel for its opinion of this master."""
        asked_s = self._system.monotonic()
        master = pairs(connection.call("SENTINEL", "MASTER", self._config.master_name))
        is_own = address_of(master["ip"]) == self._config.address
        # A delayed reply makes this estimate too early, so keep the previous one if it is later.
        reached_s = asked_s - int(master["last-ping-sent"]) / 1000
        return Opinion(
            asked_s=asked_s,
            reached_s=max(reached_s, before.reached_s) if before and before.names_it else reached_s,
            names_it=is_own and "failover-state" not in master,
            is_down=is_own and "s-down-time" in master,
            quorum=int(master["quorum"]),
            down_after_s=int(master["down-after-milliseconds"]) / 1000,
            returned_s=support.last_return(before, asked_s),
        )


def _due(times_s: dict[str, float], now_s: float) -> set[str]:
    """Return the addresses whose deadline has passed."""
    return {address for address, time_s in times_s.items() if time_s <= now_s}


def _ask_replica(connection: Connection, _: Position | None) -> Position:
    """Ask a replica for its role, its replication offset and the source of its link."""
    try:
        text, link = checked(connection.pipeline(("INFO", "replication"), LIST_MASTER))
    except Refused:  # even an error shows that the replica is reachable
        return Position()
    info = parse_info(text)
    offset = int(info["master_repl_offset"])
    return Position(info["role"] == "master", info["master_replid"], offset, link_source(link))
