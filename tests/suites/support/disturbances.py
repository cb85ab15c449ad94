"""Draw short disturbances from a seed, and the set that they happen to."""

from dataclasses import dataclass, replace
from random import Random

from redis_ha import roles
from redis_ha.guard.timing import Timing
from tests import servers
from tests.soak.nodes import GUARD, REDIS, SENTINEL, Setup
from tests.suites.support.applications import PROXY_NODE

SEEDS_PER_SET = 10
"""Starting a set takes as long as several rounds, so consecutive seeds share one."""
STALL, PAUSE, OUTAGE, COMMANDS = "stall", "pause", "outage", "slow commands"
PROMISED_OUTAGES_S = {2: 1.0, 2.5: 1.5}
"""From each D on, an outage of this length must pass, even if TCP then delays a Sentinel's ping."""
MASTER, REPLICA, REPLICAS, PROXY, ALL = "master", "a replica", "all replicas", "proxy", "all"
"""The machines that a step affects."""
AWAY = {"replica": (REDIS,), "Sentinel": (SENTINEL,), "machine": (REDIS, SENTINEL, GUARD)}
ALLOW_DEBUG = '[redis.directives]\nenable-debug-command = "yes"\n'
"""`DEBUG SLEEP` is a slow command that needs no processor time."""
LONGEST_ROUND_TRIP_S = 0.05
"""The rule covers an outage only up to this round trip."""


@dataclass(frozen=True)
class Layout(Setup):
    """A set with a proxy on a machine of its own.

    Args:
        away: a key of `AWAY` for each replica's node that has lost these processes.
    """

    down_after_s: float = 2
    failover_timeout_s: int = 10
    handover: bool = True
    server: servers.Server = servers.SERVERS[-1]
    away: tuple[str, ...] = ()

    def inventory(self, network: str) -> str:
        return super().inventory(network) + PROXY_NODE + ALLOW_DEBUG

    def __str__(self) -> str:
        words = [f"{self.size} nodes", f"D {self.down_after_s} s", self.server.name]
        words += ["TLS"] * self.tls + ["users"] * self.users
        return ", ".join([*words, *(f"{one} away" for one in self.away)])


@dataclass(frozen=True)
class Step:
    """One disturbance.

    Args:
        detail: the process of a stall, or the direction of an outage.
        after_s: the time from the start of the round.
        count, gap_s: the number of slow commands, and the time between them.
    """

    kind: str
    target: str
    seconds: float
    detail: str = ""
    after_s: float = 0.0
    count: int = 1
    gap_s: float = 0.0

    def __str__(self) -> str:
        if self.kind == COMMANDS:
            return f"{self.count} commands of {self.seconds:.2f} s, {self.gap_s} s apart"
        what = ": ".join(filter(None, (self.target, self.detail)))
        return f"{self.kind} ({what}) at {self.after_s:.2f} s for {self.seconds:.2f} s"


@dataclass(frozen=True)
class Round:
    """Disturbances that overlap or follow each other closely."""

    steps: tuple[Step, ...]
    round_trip_s: float = 0.0
    is_busy: bool = True

    @property
    def outages_s(self) -> list[float]:
        return [step.seconds for step in self.steps if step.kind == OUTAGE]

    def __str__(self) -> str:
        load = "busy" if self.is_busy else "idle"
        steps = " and ".join(map(str, self.steps))
        return f"{steps}; {load}, round trip {self.round_trip_s * 1000:g} ms"


def draw_layout(seed: int) -> Layout:
    random = Random(f"set {seed // SEEDS_PER_SET}")
    size = random.choice((3, 3, 5))
    absences = [(), (), (), *((one,) for one in AWAY)] + [("machine", "Sentinel")] * (size == 5)
    return Layout(
        size=size,
        min_replicas=size // 2,
        down_after_s=random.choice((2, 2, 2, 3, 5)),
        tls=random.random() < 0.4,
        users=random.random() < 0.5,
        server=random.choice((servers.SERVERS[0], servers.SERVERS[-1])),
        away=random.choice(absences),
    )


def draw_round(seed: int, timing: Timing) -> Round:
    random = Random(f"round {seed}")
    draw = random.choice((_stall, _pause, _outage, _outage, _commands, _migration, _two_steps))
    round_ = Round(draw(random, timing), is_busy=random.random() < 0.6)
    round_trips_s = [0, 0.005, 0.02, LONGEST_ROUND_TRIP_S] + [0.15] * (not round_.outages_s)
    return replace(round_, round_trip_s=random.choice(round_trips_s))


def short_outage_s(timing: Timing) -> float:
    """Return the longest outage that the fence tolerates: TCP's backoff can double the silence."""
    return min(timing.short_stall_s, timing.max_lag_s / 2)


def _length_s(random: Random, limit_s: float) -> float:
    """Return a time below the limit. Most faults show near it."""
    return round(random.triangular(0.2, 0.97, 0.85) * limit_s, 2)


def _stall(random: Random, timing: Timing) -> tuple[Step, ...]:
    target, process = random.choice(
        [
            *((target, one) for target in (MASTER, REPLICA, REPLICAS) for one in AWAY["machine"]),
            (MASTER, REDIS),
            (ALL, SENTINEL),
            (PROXY, roles.PROXY),
        ]
    )
    return (Step(STALL, target, _length_s(random, timing.short_stall_s), process),)


def _pause(random: Random, timing: Timing) -> tuple[Step, ...]:
    target = random.choice((MASTER, MASTER, REPLICA, REPLICAS, ALL))
    return (Step(PAUSE, target, _length_s(random, timing.short_stall_s)),)


def _outage(random: Random, timing: Timing) -> tuple[Step, ...]:
    target = random.choice((MASTER, MASTER, MASTER, REPLICA, REPLICAS, PROXY))
    direction = random.choice(("both", "both", "in", "out"))
    return (Step(OUTAGE, target, _length_s(random, short_outage_s(timing)), direction),)


def _commands(random: Random, timing: Timing) -> tuple[Step, ...]:
    seconds, gap_s = _length_s(random, timing.short_stall_s), random.choice((0, 0.005, 0.05))
    count = random.randint(2, max(2, min(6, int(5 / seconds))))
    return (Step(COMMANDS, MASTER, seconds, count=count, gap_s=gap_s),)


def _migration(random: Random, timing: Timing) -> tuple[Step, ...]:
    """Pause a machine and drop its packets, as a live migration does."""
    target, seconds = random.choice((MASTER, REPLICA)), _length_s(random, short_outage_s(timing))
    return Step(OUTAGE, target, seconds, "both"), Step(PAUSE, target, seconds)


def _two_steps(random: Random, timing: Timing) -> tuple[Step, ...]:
    """Add a stall to another disturbance. Together they stay within the limit."""
    (first,), (stall,) = random.choice((_pause, _outage))(random, timing), _stall(random, timing)
    after_s = round(random.uniform(0, 0.97 * timing.short_stall_s - stall.seconds), 2)
    return first, replace(stall, after_s=after_s)
