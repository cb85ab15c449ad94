"""The nodes of a simulated set, two clients, and the record of their writes."""

from collections import Counter
from dataclasses import dataclass
from random import Random

from redis_ha.guard.mark import Mark
from redis_ha.guard.timing import fenced_lag_s
from tests.unit.guard.simulation.clock import Clock
from tests.unit.guard.simulation.node import Node
from tests.unit.guard.simulation.sentinel import DOWN_AFTER_S, FAILOVER_TIMEOUT_S

NOTICED_S = 5
"""By Design, a guard notices the loss of a mark that it has watched for this long."""


class Violation(AssertionError):
    pass


@dataclass(frozen=True)
class Setup:
    """A set.

    Args:
        excluded: the node with `priority = 0`.
        upgraded: the node with a newer version of Redis.
        syncs_always: `appendfsync always`.
        syncs_replicas: the guards set `appendfsync` by role.
        sentinels: `refuse` the votes of guards, or `ignore` their announcements.
        timing: the seed of all delays.
        witnesses: how many more Sentinels it has than it needs.
        quorum: 0 for the majority.
        round_trip_s: between two nodes.
        has_tls: a new connection takes one more round trip.
        forks: servers may have a child. Guards then poll for late replies, which is slow to play.
    """

    size: int = 3
    min_replicas: int = 1
    hands_over: bool = False
    is_large: bool = False
    excluded: str = ""
    upgraded: str = ""
    syncs_always: bool = False
    syncs_replicas: bool = False
    sentinels: str = ""
    timing: int = 0
    witnesses: int = 0
    quorum: int = 0
    down_after_s: float = DOWN_AFTER_S
    round_trip_s: float = 0
    has_tls: bool = False
    forks: bool = False

    @property
    def sentinel_count(self):
        return (self.size | 1) + self.witnesses

    @property
    def majority(self):
        return self.sentinel_count // 2 + 1

    @property
    def max_lag_s(self):
        return fenced_lag_s(self.down_after_s) if self.hands_over else 1

    @property
    def fenced_s(self):
        """By Guarantees, a guard stops a master that is cut off within this time."""
        return max(self.down_after_s, 2) + 0.5

    @property
    def has_guarantee(self):
        return self.min_replicas >= max(1, self.size // 2)


class World:
    """Everything but the code of the guards.

    Attributes:
        is_rough: packets and guards are sometimes late.
        excused: by reason, the confirmed writes that may be lost.
        lost: the confirmed writes without which a master has confirmed later ones.
        overlooked: the writes of servers that answered while another one took over without them.
        errors: the error replies that the client of the Sentinels has got.
        served_s: when that client last got a confirmation.
        overruled_s: when an operator last forced a failover or reset the Sentinels.
        overlaps: the excused kinds of two masters that have occurred.
        tap: is called in a guard before it sends commands to a server, or logs a line.
    """

    def __init__(self, setup):
        self.setup, self.random, self.clock = setup, Random(setup.timing), Clock()
        everything = [Node(self, number + 1) for number in range(setup.sentinel_count)]
        self.nodes, self.sentinel_nodes = everything[: setup.size], everything
        self.by_address = {node.address: node for node in everything}
        self.by_name = {node.name: node for node in everything}
        self.is_rough = self.is_full = self.is_idle = False
        self.in_maintenance, self.lines, self.violations = [], [], []
        self.confirmed = self.lost = self.overlooked = self.served_s = self.longest_pause_s = (
            self.handovers
        ) = 0
        self.excused, self.errors = Counter(), Counter()
        self.overruled_s, self.overlaps = 0, set()
        self.countdown = self.interrupted = self.kept_connection = None
        self.tap = lambda program, commands, server: None
        self._ids, self._next_write, self._followed_write = 0, 1, 0
        if setup.upgraded:
            self.by_name[setup.upgraded].version = 8
        self.clock.after(0, self._run_clients)

    @property
    def masters(self):
        return [node for node in self.nodes if node.redis.is_alive and node.redis.is_master]

    def log(self, text):
        self.lines.append((self.clock.now, text))

    def report(self):
        """Return what has happened, with one line for writes that follow each other."""
        lines = self.lines
        following = [text for _, text in lines[1:]]
        return "\n".join(
            f"{at_s - 1000:7.3f} {text}"
            for (at_s, text), after in zip(lines, [*following, ""], strict=True)
            if not ("confirms" in text and after.startswith(text.rpartition(" ")[0]))
        )

    def new_id(self):
        self._ids += 1
        return f"{self._ids:08}"

    def stop(self):
        for node in self.sentinel_nodes:
            for process in node.processes:
                process.kill()

    def is_due(self, program, is_change):
        """Count the moments between two commands of guards; stop the clock at the wanted one."""
        if self.countdown is None or not (is_change or self.countdown.counts_reads):
            return False
        self.countdown.left -= 1
        if self.countdown.left > 0:
            return False
        self.countdown, self.interrupted = None, program.node
        self.clock.interrupt()
        return True

    # Clients

    def _run_clients(self):
        self.clock.after(self.random.uniform(0.02, 0.3), self._run_clients)
        self._watch_marks()
        if not self.is_idle:
            self.write()

    def write(self):
        """One client asks a Sentinel for each write. Another one keeps its connection."""
        sentinels = [node.sentinel for node in self.sentinel_nodes if node.sentinel.is_alive]
        sentinels = [one for one in sentinels if not one.is_frozen]
        named = self.random.choice(sentinels).named.redis if sentinels else None
        if named and named.is_alive:
            self._followed_write |= self._next_write
            named.soon(self._write, named, named.client_kills, self._next_write)
            self._next_write <<= 1
        kept, kills = self.kept_connection or (None, 0)
        if not self.has_client(kept):
            # With Sentinel alone too, a client stays with a replica that a late Sentinel names.
            is_usable = named and named.is_alive and not named.follows
            self.kept_connection = (named, named.client_kills) if is_usable else None
        elif kept is not named and not kept.is_frozen:
            kept.soon(self._write, kept, kills, self._next_write)
            self._next_write <<= 1

    def has_client(self, redis):
        """Return whether the client that keeps its connection has one to this server."""
        return bool(redis and redis.is_alive) and self.kept_connection == (
            redis,
            redis.client_kills,
        )

    def _write(self, redis, kills, bit):
        if redis.client_kills != kills:
            return
        if redis.is_paused:
            redis.after(0.02, self._write, redis, kills, bit)
        elif refusal := redis.refusal():
            self.errors[refusal] += bool(bit & self._followed_write)
        else:
            redis.unconfirmed |= bit
            mark = Mark.parse(redis.data.mark)
            if self.is_without_guard(redis.node) and (not mark or mark.master_id != redis.run_id):
                self.excused["unmarked"] |= bit
            redis.append(redis.data.with_write(bit))
            self._check_fence(redis)

    def _check_fence(self, master):
        """By Guarantees, a guard stops its master before a successor takes writes."""
        node, setup, now = master.node, self.setup, self.clock.now
        is_hindered = now - node.hindered_s < setup.fenced_s
        if is_hindered or not (setup.hands_over and setup.has_guarantee):
            return
        rivals = (one.redis for one in self.masters if one.redis.promoted_s > master.promoted_s)
        for rival in (rival for rival in rivals if not rival.refusal()):
            if excuse := self._excuse_for_overlap(master, rival):
                self.overlaps.add(excuse)
            else:
                self.violations.append(f"{node} acknowledges a write beside its successor")

    def _excuse_for_overlap(self, master, rival):
        """Return the limit of the fence that applies, by its name in Design."""
        if self.clock.now - master.node.cut_s > self.setup.fenced_s:
            return None
        is_forced = 0 <= rival.promoted_s - self.overruled_s < FAILOVER_TIMEOUT_S
        return "overlap: forced" if is_forced else None

    def confirm(self, master, writes):
        self.confirmed |= writes
        self.lost |= self.confirmed & ~master.data.writes
        if writes & self._followed_write:
            pause_s = self.clock.now - (self.served_s or self.clock.now)
            self.served_s, self.longest_pause_s = self.clock.now, max(pause_s, self.longest_pause_s)
        self.log(f"  {master.node} confirms write {writes.bit_length()}")

    # What the checks need to know

    def is_without_guard(self, node):
        return not node.guard.is_alive or node.guard.is_frozen

    def _watch_marks(self):
        now = self.clock.now
        for node in self.nodes:
            redis = node.redis
            if self.is_without_guard(node) or node.is_slow or getattr(redis, "is_frozen", True):
                node.hindered_s = now
            if self.is_without_guard(node) or not redis.is_alive or not redis.is_running:
                node.watched.clear()
            elif redis.is_linked or (redis.is_master and not redis.refusal()):
                node.watched.append((now, redis.data.marked))
                node.is_damaged &= node.watched[0][0] > now - 0.5  # its guard has seen the link
                while node.watched[0][0] < now - NOTICED_S:
                    node.noted = node.watched.popleft()[1]
            else:
                node.watched.clear()

    def record_copy(self, replica, master):
        self.log(f"  {replica.node} loads a copy of {master.node}")
        replica.node.noted = 0
        replica.node.watched.clear()
        if replica.node.answers_since_s < master.promoted_s - 1:
            self.overlooked |= replica.data.writes & ~master.data.writes & ~master.lost_before
        if self.is_without_guard(replica.node) and not replica.node.has_stopped_guard:
            self.excused["released"] |= replica.data.writes & ~master.data.writes

    def record_promotion(self, redis, program):
        """Check a hand-over."""
        by_node = program.node
        if by_node is redis.node or redis.is_master:
            return
        self.handovers += 1
        old = by_node.redis
        if len(program.voters) <= len(self.sentinel_nodes) // 2:
            self.violations.append(f"{by_node} hands over without the votes of the Sentinels")
        lacking = self.confirmed & old.data.writes & ~redis.data.writes
        # By Design, a cut link may delay the promotion until the old master has resumed.
        has_resumed = old.is_master and old.promoted_s > program.elected_s
        if lacking and self.setup.min_replicas and not has_resumed:
            self.violations.append(
                f"{by_node} hands over to a replica that lacks a confirmed write"
            )
