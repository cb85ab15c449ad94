"""A sequence of steps: how it is drawn, written, run and shortened."""

import json
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from random import Random
from typing import Self

from redis_ha.wait import now_s
from tests import periods
from tests.servers import SERVERS
from tests.soak.nodes import SENTINEL, Nodes, Setup, started
from tests.soak.steps import HANDOVER, ONE, STEPS, take
from tests.soak.trial import Trial, Violation

SERVERS_BY_NAME = {server.name: server for server in SERVERS}
SIZES = ((3, 1),) * 6 + ((1, 0), (2, 0), (2, 1), (5, 2), (5, 2))
"""The numbers of nodes, each with `min_replicas_to_write`."""
MAXMEMORY_MB = 64
"""A set of this size is quickly filled and copied."""
QUICK_PERIODS = [word for pair in periods.QUICK.items() for word in pair]


@dataclass(frozen=True)
class Plan:
    """New nodes, and the steps that they go through."""

    server: str
    setup: Setup
    steps: tuple[str, ...]

    @classmethod
    def draw(
        cls,
        seed: str,
        servers: Sequence[str],
        length: int,
        *,
        handover: bool = False,
        proxy: bool = True,
    ) -> Self:
        random = Random(seed)
        setup = Setup(*random.choice(SIZES), users=random.random() < 0.6, tls=random.random() < 0.3)
        setup = replace(setup, maxmemory_mb=MAXMEMORY_MB, proxy=proxy, handover=handover)
        names = [name for name in STEPS if handover or name not in HANDOVER]
        weights = [STEPS[name].weight for name in names]
        steps = []
        for name in random.choices(names, weights, k=length):
            target = random.choice(STEPS[name].targets or [""])
            target = random.choice(setup.names) if target == ONE else target
            steps.append(f"{name}:{target}" if target else name)
        return cls(random.choice(servers), setup, tuple(steps))

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read the text of `str`. Settings with their default may be left out."""
        server, *words = text.split()
        settings = dict(word.split("=") for word in words if "=" in word)
        steps = tuple(word for word in words if "=" not in word)
        if server not in SERVERS_BY_NAME or any(s.partition(":")[0] not in STEPS for s in steps):
            raise ValueError(text)
        return cls(server, Setup(**{key: json.loads(settings[key]) for key in settings}), steps)

    def __str__(self) -> str:
        settings = (f"{key}={json.dumps(value)}" for key, value in asdict(self.setup).items())
        return " ".join([self.server, *settings, *self.steps])

    def run(self, checkout: Path, title: str) -> Violation | None:
        """Take the steps under a writer, end with `up`, and check the result.

        Args:
            title: the name of the folder for the logs of a failure.
        """
        variables = SERVERS_BY_NAME[self.server].variables
        with started(self.setup, checkout=checkout, variables=variables) as nodes:
            try:
                self._take_steps(Trial(nodes))
            except subprocess.TimeoutExpired as error:
                violation = Violation("a command does not end", str(error.cmd[1]))
            except Violation as error:
                violation = error
            else:
                return None
            nodes.save_logs(title)
            return violation

    def _take_steps(self, trial: Trial) -> None:
        with trial.writer.running():
            for step in ("write", *self.steps, "up", "end-maintenance"):
                _shorten_periods(trial.nodes)
                trial.nodes.log(step)
                take(trial, step)
            trial.check_whole()
            trial.check_healthy()
        trial.check_writes()


def _shorten_periods(nodes: Nodes) -> None:
    for name in nodes.answering(SENTINEL):
        nodes.ask(name, "SENTINEL", "DEBUG", *QUICK_PERIODS, role=SENTINEL)


def shortest(plan: Plan, fails: Callable[[Plan], bool], limit_s: float) -> Plan:
    """Leave out ever smaller runs of steps while the plan still fails, until the time is over."""
    deadline_s = now_s() + limit_s
    length = len(plan.steps)
    while length > 1:
        length = (length + 1) // 2
        for start in reversed(range(0, len(plan.steps), length)):
            if now_s() >= deadline_s:
                return plan
            shorter = replace(plan, steps=plan.steps[:start] + plan.steps[start + length :])
            if fails(shorter):
                plan = shorter
    return plan
