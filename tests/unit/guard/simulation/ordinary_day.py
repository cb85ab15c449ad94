"""Short disturbances, which must not make the fence act, and then a cut, which must.

The limits come from Guarantees, not from the guard's code.
"""

from collections import Counter
from random import Random

from tests.unit.guard.simulation import faults
from tests.unit.guard.simulation.bench import STEP_S, Bench
from tests.unit.guard.simulation.sequences import ROUND_TRIPS_S
from tests.unit.guard.simulation.world import Violation

DROP = "CLIENT KILL (TYPE replica|ID 10)"
ROUNDS, AFTERMATH_S = 3, 3.5
TURN_S = 0.003
"""Between two commands in a row, Redis serves its other connections once."""
SHIPPED_OUTAGE_S = 1.2


class Day(Bench):
    """A healthy set with the hand-over. Its first node is the master.

    Attributes:
        longest_ping_s: the longest that a Sentinel has waited for the master in this round.
    """

    longest_ping_s = 0

    def __init__(self, **setup):
        super().__init__(hands_over=True, **setup)
        self.master = self.nodes[0]

    def wait(self, seconds):
        """Let time pass, and watch the pings."""
        end_s = self.clock.now + seconds
        while (left_s := end_s - self.clock.now) > 1e-9:
            self.run(min(STEP_S, left_s))
            sentinels = (node.sentinel for node in self.nodes if node.sentinel.is_alive)
            pings_s = [self.clock.now - one.master.ping_s for one in sentinels if one.master.ping_s]
            self.longest_ping_s = max([self.longest_ping_s, *pings_s])

    def stall(self, processes, seconds):
        for process in processes:
            process.is_frozen = True
        self.wait(seconds)
        for process in processes:
            process.thaw()

    def slow_commands(self, seconds, count, gap_s=TURN_S):
        for _ in range(count):
            self.stall([self.master.redis], seconds)
            self.wait(gap_s)

    def outage(self, nodes, seconds, *, is_pause=False):
        """A virtual machine that is paused loses its packets too."""
        for node in nodes:
            faults.cut_off(node)
        self.stall([one for node in nodes if is_pause for one in node.processes], seconds)
        faults.mend_network(self.master)

    @property
    def is_disturbed(self):
        """Whether a client has had an error, or a guard has dropped a replica.

        The link to a machine without power is no loss.
        """
        drops = {packet.text for node in self.nodes for packet in self.sent(node, DROP)}
        dead_links = {f"CLIENT KILL ID {node.address}" for node in self.nodes if not node.has_power}
        return bool(+self.world.errors or drops - dead_links)


def disturb(day, random):
    """Play one disturbance. Return the longest wait for a ping with which it still is short."""
    setup = day.world.setup
    short_s, share = setup.down_after_s - 0.5, random.choice((1, 1, 0.8, random.random()))
    present = [node for node in day.nodes if node.processes]
    nodes = random.choice(
        ([day.master], [day.master], [random.choice(present)], present[1:], present)
    )
    kind = random.choice(("stall", "commands", "pause", "outage", "outage"))
    is_network = kind in ("pause", "outage")
    seconds = share * (min(short_s, setup.max_lag_s / 2 - 0.01) if is_network else short_s)
    day.world.log(f"{kind} of {seconds:.3f} s: {nodes}")
    if is_network:
        day.outage(nodes, seconds, is_pause=kind == "pause")
    elif kind == "stall":
        processes = [process for node in nodes for process in node.processes]
        day.stall(random.choice((processes, [random.choice(processes)])), seconds)
    else:
        day.slow_commands(seconds, random.randint(2, 4), random.choice((TURN_S, 0.05)))
    is_promised = is_network and seconds <= SHIPPED_OUTAGE_S + 1e-6
    return setup.down_after_s if is_promised else short_s + STEP_S


def check_disturbances(day, random):
    """Return the number of rounds that the rule covers, and of those that it does not."""
    outcomes = Counter()
    for _ in range(ROUNDS):
        day.wait(random.random())
        day.longest_ping_s = 0
        allowed_s = disturb(day, random)
        day.wait(AFTERMATH_S)
        is_short = day.longest_ping_s <= allowed_s
        outcomes["short disturbances" if is_short else "longer disturbances"] += 1
        if is_short and day.is_disturbed:
            raise Violation("a short disturbance stops the master, or costs it a replica")
        if day.is_disturbed or day.longest_ping_s >= day.world.setup.down_after_s:
            return outcomes
    check_cut(day)
    return outcomes


def check_cut(day):
    world = day.world
    world.log(f"cut_off {day.master}")
    world.is_idle = False
    faults.cut_off(day.master)
    day.run(world.setup.fenced_s)
    if not day.master.redis.refusal():
        raise Violation(f"the master still takes writes after {world.setup.fenced_s} s")
    if world.violations:
        raise Violation(world.violations[0])


def draw_day(random):
    size = random.choice((3, 3, 5))
    day = Day(
        size=size,
        min_replicas=size // 2,
        quorum=random.choice((0, 2)),
        down_after_s=random.choice((2, 2, 2, 3, 5)),
        round_trip_s=random.choice(ROUND_TRIPS_S),
        has_tls=random.random() < 0.5,
        timing=random.randrange(1000),
    )
    day.world.is_idle = random.random() < 0.3
    last = day.nodes[-1]
    away = random.choice(("nothing", "nothing", "redis", "sentinel", "machine"))
    day.world.log(f"away on {last}: {away}; idle: {day.world.is_idle}")
    if away == "machine":
        faults.cut_power(last)
    elif away != "nothing":
        getattr(last, away).kill()
    day.run(random.choice((0.5, day.world.setup.down_after_s + 1)))
    return day


def play_random(seed):
    """Draw a day and play it.

    Raises:
        Violation: with the set and its log.
    """
    random = Random(f"day {seed}")
    day = draw_day(random)
    try:
        return check_disturbances(day, random)
    except Violation as violation:
        raise Violation(f"{violation}\n\n{day.world.setup}\n\n{day.world.report()}") from None
    finally:
        day.world.stop()
