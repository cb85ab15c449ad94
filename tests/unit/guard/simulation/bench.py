"""A healthy simulated set, on which a test puts an event just before one command of a guard."""

import re
from types import SimpleNamespace
from typing import NamedTuple

from redis_ha.guard.actions import Actions
from redis_ha.guard.heir import YOUNG_S
from redis_ha.guard.reporter import Reporter
from redis_ha.guard.server import OwnServer
from redis_ha.guard.survey import Survey
from tests.unit.guard.simulation import faults
from tests.unit.guard.simulation.clock import sleep
from tests.unit.guard.simulation.node import Program
from tests.unit.guard.simulation.sequences import Run
from tests.unit.guard.simulation.world import Setup

STEP_S, LONGEST_S = 0.01, 30


class Packet(NamedTuple):
    """The commands that a guard sends together, or a line of its log, which has no server."""

    at_s: float
    node: object
    text: str
    server: object


class Bench:
    """Patterns are regular expressions for the text of a packet. `;` separates its commands."""

    def __init__(self, **setup):
        run = Run(Setup(**setup))
        run.start()
        self.world, self.clock, self.nodes = run.world, run.world.clock, run.world.sentinel_nodes
        self.run(YOUNG_S)
        self.packets, self._traps = [], []
        self.world.tap = self._tap

    def run(self, seconds):
        self.clock.run(seconds)

    def run_until(self, is_done):
        """Return the time that it took."""
        start_s = self.clock.now
        while not is_done():
            assert self.clock.now - start_s < LONGEST_S, "it does not happen"
            self.run(STEP_S)
        return self.clock.now - start_s

    def share_source_address(self):
        """Let all replicas connect from one address, as local nodes do."""
        for port, node in enumerate(self.nodes, 50000):
            node.source = f"127.0.0.1:{port}"
        self.run(1)

    def sent(self, node, pattern):
        """Return the packets of a node's guard since the set was healthy."""
        return [one for one in self.packets if one.node is node and re.search(pattern, one.text)]

    def before(self, node, pattern, event=lambda: None, *, stall_s=0):
        """Call a function before the next such packet, and stall its guard.

        Returns a list that gets the function's result when the guard goes on.
        """
        self._traps.append((node, pattern, event, stall_s, results := []))
        return results

    def _tap(self, program, commands, server):
        text = "; ".join(" ".join(map(str, command)) for command in commands)
        for trap in [*self._traps]:
            node, pattern, event, stall_s, results = trap
            if node is program.node and re.search(pattern, text):
                self._traps.remove(trap)
                result = event()
                if stall_s:
                    sleep(stall_s)
                results.append(result)
        self.packets.append(Packet(self.clock.now, program.node, text, server))

    def in_place_of_guard(self, node, work):
        """Return the result of a function that gets the parts of a guard, or raise its error."""
        faults.kill_guard(node)
        program, config, results = Program(node), node.config, []
        own, survey = OwnServer(config, program), Survey(config, program)
        reporter = Reporter(own, program)
        actions = Actions(config, program, own, survey, reporter)

        def run(_):
            parts = SimpleNamespace(
                own=own, survey=survey, reporter=reporter, actions=actions, system=program
            )
            try:
                results.append(work(parts))
            except OSError as error:
                results.append(error)

        program.start(run)
        self.run_until(lambda: results)
        program.kill()
        if isinstance(results[0], OSError):
            raise results[0]
        return results[0]

    @property
    def names(self):
        """Return the masters that the running Sentinels name."""
        sentinels = (node.sentinel for node in self.nodes)
        return {one.named for one in sentinels if one.is_alive and not one.is_frozen}

    def pause_s(self):
        """Return the time until a write is confirmed."""
        start_s = self.clock.now
        return self.run_until(lambda: self.world.served_s > start_s + STEP_S)
