"""What must hold in a simulated set. The limits come from the manual, not from the guard's code.

D is `down-after-milliseconds`, and T the recovery of a restarted server. A run fails if:

- A confirmed write is lost outside the limits of the guard, or without kept files, or
  without an alarm where the guard can decide.
- Enough intact servers and a majority of Sentinels work, and no write is confirmed for
  `down-after-milliseconds` + 5 s. While a quorum of Sentinels is absent, `failover-timeout` is
  added. While a node is away, a restarted server counts only after T. The time does not run
  while most Sentinels may not yet replace their dead connections to any of these servers.
- A master takes writes, and a Sentinel names a replica for `down-after-milliseconds` + 5 s,
  although a working guard reaches that Sentinel and enough replicas of the master.
- With `sentinel.handover`, a master with a working guard acknowledges a write while its successor
  takes writes. The exception is "forced": the successor follows within `failover-timeout` of
  `SENTINEL FAILOVER` or a reset of the Sentinels, and the master was cut off at most D + 0.5 s ago.
- A master with a working guard still serves reads 10 s after its successor has confirmed a write.
- A short disturbance makes the fence drop a replica, or a master that is cut off takes writes
  after D + 0.5 s.
- A client that keeps its connection stays with a replica, `maxmemory` stays changed, or the
  watchdog would kill a guard.
- A kind of excused loss or overlap, or a false alarm, is more frequent than its limit below.
"""

from collections import Counter
from functools import reduce
from operator import or_

from redis_ha.guard.disk import OLDER_DATA
from tests.unit.guard.simulation import faults
from tests.unit.guard.simulation.redis_server import LIMIT
from tests.unit.guard.simulation.sentinel import DOWN_AFTER_S, FAILOVER_TIMEOUT_S, RECONNECT_S
from tests.unit.guard.simulation.world import Violation

OUTAGE_S = DOWN_AFTER_S + 5
RECOVERY_S = max(10, 5 * DOWN_AFTER_S)
OLD_READS_S = 10
CUTS_S = 2 * OUTAGE_S
LOOK_S = 0.25
UP_S = 60
WATCHDOG_S = 13
"""It waits 15 s, and hears from the guard every 2 s."""
EXCUSES = ("chosen", "unwritten", "unnoticed", "rewritten", "unmarked", "released", "unsaved copy")
"""The limits of the guard in docs/development/design.md."""
UNDECIDABLE = ("rewritten", "unmarked")
"""Those in which the alarm may be missing."""
LIMITS = {
    "lost: chosen": 0.01,
    "lost: unwritten": 0.002,
    "lost: unnoticed": 0.02,
    "lost: rewritten": 0.002,
    "lost: unmarked": 0.001,
    "lost: released": 0.001,
    "lost: unsaved copy": 0.001,
    "lost without an alarm": 0.001,
    "overlap: forced": 0.002,
    "false alarm": 0.02,
    "up asked": 0.03,
}
"""The share of the sequences in a series that may have each outcome."""


def exceeded_limits(outcomes):
    """Yield the outcomes of a series that are too frequent. One of each may always occur."""
    for name, share in LIMITS.items():
        if outcomes[name] > 1 + share * outcomes["sequences"]:
            yield name


def is_working(node):
    """Return whether a node's Redis and guard run at normal speed, and the network reaches them."""
    redis = node.redis
    is_impaired = node.is_slow or node.lags or node.cut >= set(node.world.nodes) - {node} != set()
    return redis.is_alive and not (redis.is_frozen or node.is_disk_full or is_impaired)


def is_out_of_the_way(node):
    """Return whether a node is plainly absent: the others need not guess about it."""
    is_cut_off = len(node.cut) == len(node.world.sentinel_nodes) - 1 > 0
    return not node.redis.is_alive or node.redis.is_frozen or node.is_disk_full or is_cut_off


def could_take_writes(world):
    """Return whether enough intact servers and Sentinels work, and nothing has to be waited for."""
    setup = world.setup
    present = [node for node in world.nodes if not is_out_of_the_way(node)]
    intact = [node for node in present if not node.is_damaged and node.redis.data.mark]
    sentinels = [
        node
        for node in world.sentinel_nodes
        if _answers(node) and not node.sentinel.is_in_tilt and not node.cut & {*present}
    ]
    needed = setup.size - setup.min_replicas
    if not setup.has_guarantee:
        needed = setup.size
    return (
        not world.is_idle
        and len(intact) >= needed
        and len(present) > setup.min_replicas
        and any(_count_connected(sentinels, node) >= setup.majority for node in intact)
        and any(node not in world.in_maintenance and node.name != setup.excluded for node in intact)
        and all(_is_ready(node, present) for node in present)
        and not any(node.cut and node.sentinel.is_alive for node in world.sentinel_nodes)
    )


def _count_connected(sentinels, server):
    """As Design says, a Sentinel keeps a dead connection until that is 15 s old."""
    now = server.world.clock.now
    routes = (node.sentinel.servers[server].route for node in sentinels)
    return sum(not route.is_forgotten or now - route.opened_s > RECONNECT_S for route in routes)


def awaits_absent_node(world):
    """By Guarantees, a server that has just restarted does not count while another is away."""
    present = [node for node in world.nodes if not is_out_of_the_way(node)]
    intact = [node.redis for node in present if not node.is_damaged and node.redis.data.mark]
    count = sum(one.has_backlog or world.clock.now > one.reported_s + RECOVERY_S for one in intact)
    return len(present) < world.setup.size and count < world.setup.size - world.setup.min_replicas


def _answers(node):
    return node.sentinel.is_alive and not (node.sentinel.is_frozen or node.is_slow)


def longest_outage_s(world):
    """As Design says, the guards wait for `failover-timeout` while a quorum is absent."""
    absent = sum(not _answers(node) for node in world.sentinel_nodes)
    return OUTAGE_S + (FAILOVER_TIMEOUT_S if 0 < world.setup.quorum <= absent else 0)


def misleads_clients(node):
    """Return whether a Sentinel names a replica beside a writable master, and a guard can tell."""
    world = node.world
    if not _answers(node) or not (named := node.sentinel.named.redis).is_alive or named.is_master:
        return False
    guards = [one for one in world.nodes if _has_working_guard(one) and one.reaches(node)]
    masters = [one for one in world.masters if is_working(one) and not one.redis.refusal()]
    return any(_sees_replicas(guard, master) for guard in guards for master in masters)


def serves_old_data(node):
    """Return whether a master with a working guard lacks writes that its successor has."""
    redis, world = node.redis, node.world
    if not (world.setup.has_guarantee and node in world.masters and _is_guarded(node)):
        return False
    successors = (one.redis for one in world.masters if one.redis.promoted_s > redis.promoted_s)
    return any(world.confirmed & one.data.writes & ~redis.data.writes for one in successors)


def _is_guarded(node):
    return not (node.world.is_without_guard(node) or node.is_slow or node.redis.is_frozen)


def _has_working_guard(node):
    return is_working(node) and not (node.redis.is_loading or node.world.is_without_guard(node))


def _sees_replicas(node, master):
    """A guard knows a master by the replicas that follow it."""
    replicas = [link.replica.node for link in master.redis.links if link.is_flowing]
    reached = sum(node.reaches(replica) and is_working(replica) for replica in replicas)
    return reached >= max(1, node.world.setup.min_replicas)


def _is_ready(node, present):
    redis = node.redis
    is_copying = redis.link and not redis.is_linked
    has_guard = not node.world.is_without_guard(node)
    is_impaired = node.is_slow or node.lags or node.cut & {*present}
    return has_guard and not (is_impaired or redis.is_loading or is_copying)


class Watch:
    """Lets time pass, and checks meanwhile what must always hold."""

    def __init__(self, world):
        self.world, self.able_since_s = world, world.clock.now
        self._right_s = dict.fromkeys(world.sentinel_nodes, world.clock.now)
        """When each Sentinel last misled no client."""
        self._current_s = dict.fromkeys(world.nodes, world.clock.now)
        """When each server last served no old data."""

    def restart_count(self):
        """A new fault begins a new outage."""
        self.able_since_s = self.world.clock.now

    def run(self, seconds):
        world, clock = self.world, self.world.clock
        end_s, world.interrupted = clock.now + seconds, None
        while clock.now < end_s - 1e-9 and not world.interrupted:
            clock.run(min(LOOK_S, end_s - clock.now))
            self._check()

    def run_until(self, is_done, timeout_s):
        deadline_s = self.world.clock.now + timeout_s
        while not is_done(self.world):
            if self.world.clock.now > deadline_s:
                return False
            self.run(LOOK_S)
        return True

    def _check(self):
        world, now = self.world, self.world.clock.now
        if world.violations:
            raise Violation(world.violations[0])
        if not could_take_writes(world) or awaits_absent_node(world):
            self.able_since_s = now
        if not world.setup.sentinels:
            self._check_service(now)
        for node in world.nodes:
            self._check_node(node)
            if not serves_old_data(node):
                self._current_s[node] = now
            elif now - self._current_s[node] > OLD_READS_S:
                raise Violation(f"{node} serves old data for {OLD_READS_S} s")

    def _check_service(self, now):
        world, limit_s = self.world, longest_outage_s(self.world)
        if now - max(self.able_since_s, world.served_s) > limit_s:
            raise Violation(f"enough intact servers run, and none confirms a write for {limit_s} s")
        for node in world.sentinel_nodes:
            if not misleads_clients(node):
                self._right_s[node] = now
            elif now - self._right_s[node] > OUTAGE_S:
                raise Violation(f"the Sentinel of {node} names a replica for {OUTAGE_S} s")

    def _check_node(self, node):
        redis, world, guard = node.redis, self.world, node.guard
        if world.is_without_guard(node) or node.lock_owner not in (None, guard) or node.is_slow:
            guard.beat_s = world.clock.now
        elif world.clock.now - guard.beat_s > WATCHDOG_S:
            raise Violation(f"the watchdog kills the guard of {node}")
        is_disturbed = any(other.cut or other.is_slow for other in world.nodes)
        if is_disturbed or not _has_working_guard(node):
            node.answers_since_s = world.clock.now
        if not redis.is_alive:
            return
        if redis.settings["maxmemory"] != LIMIT:
            raise Violation(f"{node} keeps another maxmemory")
        file, data = node.file, redis.data
        is_compared = not redis.is_linked and not (redis.is_master and redis.links)
        if is_compared and (redis.is_rewriting or data.unmarked & file.base.writes):
            world.excused["rewritten"] |= data.unmarked


def serves(world):
    return world.clock.now - world.served_s < LOOK_S


def is_healthy(world):
    """Say what `status` would say."""
    master = world.sentinel_nodes[0].sentinel.named
    sentinels = [node.sentinel for node in world.sentinel_nodes]
    replicas = [node.redis for node in world.nodes if node is not master]
    return (
        master.redis.is_master
        and master.redis.data.mark is not None
        and all(one.named is master and not one.state for one in sentinels)
        and not any(seen.route.is_forgotten for one in sentinels for seen in one.servers.values())
        and all(one.is_linked and one.follows is master for one in replicas)
        and all(one.data is master.redis.data and not one.node.is_damaged for one in replicas)
    )


def check_lasting_cuts(watch):
    """The Sentinels have to agree although links stay cut."""
    if any(node.cut for node in watch.world.sentinel_nodes):
        watch.world.log("the cuts stay")
        watch.run(CUTS_S)


def check_a_failover_comes(watch):
    """The faults last, but for those of the network."""
    world = watch.world
    world.log("the faults stay")
    world.is_idle = False
    faults.mend_network(world.nodes[0])
    watch.restart_count()
    watch.run(0.5)
    watch.run_until(lambda _: serves(world) or not could_take_writes(world), 40)
    world.log("all that runs works again")
    for node in world.sentinel_nodes:
        faults.wake(node)
        node.sentinel.tilt_until_s = min(getattr(node.sentinel, "tilt_until_s", 0), world.clock.now)
    watch.restart_count()
    watch.run(0.5)
    watch.run_until(lambda _: serves(world) or not could_take_writes(world), 40)


def check_up_ends_it(watch, outcomes):
    world = watch.world
    world.log("up")
    faults.end_maintenance(world.nodes[0])
    for node in world.nodes:
        node.version = 8
        if node.redis.is_alive:
            node.redis.version = 8
        faults.boot(node)
    watch.restart_count()
    if watch.run_until(is_healthy, UP_S):
        return
    sets = [node.redis.data.writes for node in world.nodes]
    has_diverged = any(one & ~other and other & ~one for one in sets for other in sets)
    intact = sum(not node.is_damaged and bool(node.redis.data.mark) for node in world.nodes)
    needed = world.setup.size - world.setup.min_replicas
    if intact >= needed and not (has_diverged and not world.setup.has_guarantee):
        raise Violation("up asks, although enough servers are intact")
    outcomes["up asked"] += 1
    _choose_data(watch, world.random.choice(world.nodes))


def _choose_data(watch, node):
    world, writes = watch.world, node.file.data.writes
    world.log(f"up --data-from {node}")
    world.excused["chosen"] |= world.confirmed & ~writes
    world.is_idle = True
    for each in world.nodes:
        faults.crash(each)
        each.start_redis()
    node.files["chosen"] = ""
    if not watch.run_until(is_healthy, UP_S) or _master(world).data.writes != writes:
        raise Violation("up --data-from does not end the wait with these data")
    world.is_idle = False


def _master(world):
    return world.sentinel_nodes[0].sentinel.named.redis


def check_writes(world, outcomes):
    """A confirmed write is lost only within the limits, with its files kept and an alarm."""
    if not world.setup.has_guarantee:
        return
    lost = world.confirmed & ~_master(world).data.writes & ~world.excused["destroyed"]
    alarms = [writes for node in world.nodes for writes in node.kept_files.alarms]
    is_false = alarms and not any(writes & lost for writes in alarms)
    if any(OLDER_DATA in node.files for node in world.nodes):
        outcomes["alarm for older data"] += 1
        is_false = is_false or not world.confirmed & ~_master(world).data.writes
    if is_false and not outcomes["up asked"]:
        outcomes["false alarm"] += 1
    reasons = Counter()
    for reason in EXCUSES:
        # A note that shows too little is no excuse if a server that answers has the write.
        inexcusable = world.overlooked if reason in ("unnoticed", "unwritten") else 0
        if excused := lost & world.excused[reason] & ~inexcusable:
            outcomes[f"lost: {reason}"] += 1
            reasons[reason], lost = excused, lost & ~excused
    if lost:
        raise Violation(f"the confirmed write {lost.bit_length()} is lost")
    for reason, writes in reasons.items():
        _check_alarm(world, reason, writes, alarms, outcomes)


def _check_alarm(world, reason, writes, alarms, outcomes):
    if reason == "released":  # its guard did not run
        return
    kept = reduce(or_, (node.kept_files.writes for node in world.nodes))
    if writes & ~kept:
        raise Violation(f"a copy replaced write {(writes & ~kept).bit_length()}, and kept no files")
    if reason != "chosen" and not any(writes & alarm for alarm in alarms):
        if writes & ~reduce(or_, (world.excused[name] for name in UNDECIDABLE)):
            raise Violation(f"the confirmed write {writes.bit_length()} is lost without an alarm")
        outcomes["lost without an alarm"] += 1


def check_clients(watch):
    """A client that keeps its connection must not stay with a replica."""
    world = watch.world

    def is_released(_):
        return not any(world.has_client(one.redis) and one.redis.follows for one in world.nodes)

    if not watch.run_until(is_released, 1):
        raise Violation("a client that keeps its connection gets READONLY for good")


def check_healthy_is_true(watch):
    world = watch.world
    if len(world.nodes) - 1 <= world.setup.min_replicas or not world.setup.has_guarantee:
        return
    master = _master(world).node
    world.log(f"crash {master}, the master of a healthy set")
    for node in world.sentinel_nodes:
        node.sentinel.tilt_until_s = 0
    faults.crash(master)
    watch.restart_count()
    watch.run(0.5)
    if not watch.run_until(serves, 40):
        raise Violation("the set was healthy, and no new master takes writes")
