"""Sequences of faults: draw one, save it as text, and play it.

In the text, `#` begins a comment, and the first line has the set. Each other line has the seconds
to wait, a fault and its node. With `after=N`, the fault falls at the Nth moment between two
commands of guards that change something; `after-any=N` also counts those that read. The node
`acting` is that of the last command, and `master` is the present master. A link is written
as `redis1-redis2`.
"""

from ast import literal_eval
from collections import Counter
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from random import Random
from typing import NamedTuple

from tests.unit.guard.simulation import checks, faults
from tests.unit.guard.simulation.world import Setup, Violation, World

SAVED = Path(__file__).parent.with_name("sequences")
SETS = ((3, 1),) * 12 + ((5, 2), (5, 2), (3, 2), (2, 1), (2, 0), (1, 0), (3, 0), (5, 1), (4, 2))
"""The number of nodes, and `min-replicas-to-write`."""
ROUND_TRIPS_S = (0, 0, 0.001, 0.005, 0.02, 0.05)
FAULT_COUNT = 9
WAITS_S = (0, 0, 0.1, 0.1, 0.5, 1, 2, 3, 3.5, 4, 8)
COUNTDOWN_S = 4
"""The longest wait for the moment between two commands."""


class Step(NamedTuple):
    wait_s: float
    fault: str
    node: str
    moment: str = ""

    def __str__(self):
        return " ".join(map(str, self)).strip()


@dataclass
class Countdown:
    left: int
    counts_reads: bool


@dataclass
class Sequence:
    setup: Setup
    steps: list

    @classmethod
    def parse(cls, text):
        first, *lines = (line.split() for line in text.strip().splitlines() if line[0] != "#")
        values = {name: literal_eval(value) for name, value in (word.split("=") for word in first)}
        return cls(Setup(**values), [Step(float(wait_s), *rest) for wait_s, *rest in lines])

    def __str__(self):
        values, defaults = asdict(self.setup), asdict(Setup())
        first = (f"{n}={v!r}" for n, v in values.items() if v != defaults[n] or n == "timing")
        return "\n".join([" ".join(first), *map(str, self.steps)])


def draw_setup(random):
    size, min_replicas = random.choice(SETS)
    names = [f"redis{number}" for number in range(2, size + 1)] or [""]
    setup = Setup(
        size,
        min_replicas,
        hands_over=random.random() < 0.6,
        is_large=random.random() < 0.2,
        excluded=random.choice(names) if size > 2 and random.random() < 0.1 else "",
        upgraded=random.choice(names) if random.random() < 0.1 else "",
        syncs_always=random.random() < 0.15,
        timing=random.randrange(1000),
        witnesses=2 if size in (2, 3) and random.random() < 0.2 else 0,
    )
    is_low = random.random() < (0.5 if setup.majority > 2 else 0.05)
    return replace(setup, quorum=setup.majority - 1 if is_low else 0)


def draw_steps(world, random, weights):
    """Yield steps that fit the state of the world."""
    for fault in random.choices([*weights], [*weights.values()], k=FAULT_COUNT):
        if fault in faults.REPAIRS:
            likely = [node for node in world.nodes if not checks.is_working(node)]
            likely += [node for node in world.nodes if world.is_without_guard(node)]
        else:
            is_aimed = fault is faults.hand_over or random.random() < 0.45
            likely = world.masters if is_aimed else []
        step = Step(
            random.choice(WAITS_S), fault.__name__, random.choice(likely or world.nodes).name
        )
        if fault not in faults.REPAIRS and random.random() < 0.3:
            moment = random.choice(
                (f"after={random.randint(1, 30)}",) * 3 + (f"after-any={random.randint(1, 60)}",)
            )
            step = Step(0, step.fault, random.choice((step.node, "acting")), moment)
        yield step


class Run:
    """One sequence on a new set.

    Attributes:
        sequence: the steps so far.
        outcomes: how it has ended.
        errors, longest_pause_s: what the client of the Sentinels has seen until the repair.
    """

    def __init__(self, setup):
        self.world, self.sequence, self.outcomes = World(setup), Sequence(setup, []), Counter()
        self.watch = checks.Watch(self.world)
        self.errors, self.longest_pause_s = Counter(), 0

    def play(self, steps, *, is_short=False):
        """Start the set, inject the faults, repair it, and check it.

        Args:
            is_short: there is no last crash, which checks that "healthy" is true.

        Raises:
            Violation: with the sequence and its log.
        """
        try:
            self.start()
            self.world.is_rough = True
            for step in steps:
                self._inject(step)
            self.world.is_rough = False
            self._check()
            if not is_short:
                checks.check_healthy_is_true(self.watch)
        except Violation as violation:
            raise Violation(f"{violation}\n\n{self.sequence}\n\n{self.log}") from None
        finally:
            self.world.stop()
        return self

    @property
    def log(self):
        return self.world.report()

    def start(self):
        """Let the set become healthy."""
        world = self.world
        for node in world.sentinel_nodes:
            node.start_sentinel()
        for node in world.nodes:
            node.start_redis()
            node.start_guard()
        if not self.watch.run_until(checks.is_healthy, checks.UP_S):
            raise Violation("a new set does not start")
        self.watch.run(world.random.choice((0.3, 3.5, 6)))
        world.errors.clear()

    def _inject(self, step):
        world, watch = self.world, self.watch
        self.sequence.steps.append(step)
        watch.run(step.wait_s)
        if step.moment:
            kind, _, number = step.moment.partition("=")
            world.countdown = Countdown(int(number), kind == "after-any")
            watch.run(COUNTDOWN_S)
            world.countdown = None
        nodes = [self._find(name) for name in step.node.split("-")]
        if not world.is_idle:
            world.write()
        world.log(f"{step.fault} {'-'.join(map(str, nodes))}")
        before = self._existing_writes()
        faults.BY_NAME[step.fault](*nodes)
        world.excused["destroyed"] |= before & ~self._existing_writes()
        watch.restart_count()

    def _find(self, name):
        world = self.world
        roles = {"acting": world.interrupted, "master": next(iter(world.masters), None)}
        return world.by_name.get(name) or roles[name] or world.nodes[0]

    def _existing_writes(self):
        writes = 0
        for node in self.world.nodes:
            writes |= node.file.data.writes | (node.redis.data.writes if node.redis.is_alive else 0)
        return writes

    def _check(self):
        checks.check_lasting_cuts(self.watch)
        checks.check_a_failover_comes(self.watch)
        self.errors, self.longest_pause_s = self.world.errors.copy(), self.world.longest_pause_s
        checks.check_up_ends_it(self.watch, self.outcomes)
        checks.check_writes(self.world, self.outcomes)
        checks.check_clients(self.watch)
        self.outcomes["hand-overs"] += self.world.handovers
        self.outcomes.update(self.world.overlaps)


def play(text, **options):
    sequence = Sequence.parse(text)
    return Run(sequence.setup).play(sequence.steps, **options)


def play_saved(name):
    return play((SAVED / f"{name}.txt").read_text())


def draw_weights(random):
    """Most sequences have only a few kinds of faults: then these meet each other more often."""
    if random.random() < 0.3:
        return faults.WEIGHTS
    kinds = [fault for fault in faults.WEIGHTS if fault not in faults.REPAIRS]
    chosen = random.choices(kinds, [faults.WEIGHTS[fault] ** 0.5 for fault in kinds], k=4)
    return dict.fromkeys(chosen, 2) | {faults.boot: 3, faults.wake: 1.5, faults.lag: 1}


def play_random(seed):
    """Draw a sequence and play it."""
    random = Random(seed)
    network = Random(f"network {seed}")
    setup = replace(draw_setup(random), round_trip_s=network.choice(ROUND_TRIPS_S))
    run = Run(replace(setup, syncs_replicas=not setup.syncs_always and network.random() < 0.6))
    return run.play(draw_steps(run.world, random, draw_weights(random)))
