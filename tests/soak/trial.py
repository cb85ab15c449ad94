"""A running sequence: the three checks, and the exceptions that its faults earn."""

import re
from collections import Counter
from collections.abc import Collection, Iterator
from contextlib import contextmanager, nullcontext
from itertools import combinations
from signal import SIGCONT, SIGSTOP

from redis_ha.wait import poll
from tests.contract.inv import Result
from tests.soak.disk import Disk
from tests.soak.nodes import MACHINE, REDIS, Nodes, Setup
from tests.soak.writer import RETURNS_S, Writer, in_memory

QUESTION, ACKNOWLEDGE = "--data-from", "--acknowledge"
FULL = "(OOM)"
ADVICE = re.compile(r"`\./inv ((?:up|provision|heal|restart|switchover)[^`]*)`")
"""A command that `status` or `doctor` advises, and that changes the set."""


class Violation(Exception):
    """A check says no."""

    def __init__(self, check: str, details: str) -> None:
        super().__init__(f"{check}: {details}")
        self.check = check


def may_ask(setup: Setup, holdings: Collection[set[int]], damaged: int) -> bool:
    """Return whether `up` may ask: two nodes each have their own writes, or too few are intact."""
    have_diverged = any(one - other and other - one for one, other in combinations(holdings, 2))
    return have_diverged or damaged > setup.min_replicas


class Trial:
    """Nodes under a writer.

    Attributes:
        excused: the numbers of writes that may be lost.
        damaged: the nodes that have lost data since the set was last healthy.
        in_maintenance: the nodes that may be in maintenance.
        older: an earlier state of the data and the notes of each node.
    """

    def __init__(self, nodes: Nodes) -> None:
        self.nodes, self.writer = nodes, Writer(nodes)
        self.disks = {name: Disk(nodes, name) for name in nodes.names}
        self.excused: set[int] = set()
        self.damaged: set[str] = set()
        self.in_maintenance: set[str] = set()
        self._unsaved: dict[int, set[int]] = {}
        self.remember_disks()

    def remember_disks(self) -> None:
        self.older = {
            name: (disk.read_notes(), disk.read_data()) for name, disk in self.disks.items()
        }

    def holdings(self) -> dict[str, set[int]]:
        """Return the writes that each node has on its disk or in memory."""
        return {name: disk.numbers() | self._memory(name) for name, disk in self.disks.items()}

    def _memory(self, name: str) -> set[int]:
        if name in self.nodes.answering(REDIS):
            return in_memory(self.nodes, name)
        pids = self.nodes.pids([name], REDIS)
        return {number for pid in pids for number in self._unsaved.get(pid, ())}

    def freeze(self, names: list[str], *roles: str) -> None:
        """Stop processes. Note the writes of a Redis without a file: it cannot be asked later."""
        nodes = self.nodes
        running = set(names) & set(nodes.answering(REDIS))
        without_file = [name for name in running if nodes.info(name).get("aof_enabled") == 0]
        with self.writer.paused() if without_file else nullcontext():
            for name in without_file:
                self._unsaved |= dict.fromkeys(nodes.pids([name], REDIS), in_memory(nodes, name))
            nodes.signal(SIGSTOP, names, *roles)

    @contextmanager
    def destroying(self, *, with_note: bool = False) -> Iterator[None]:
        """Excuse the writes whose last copy the block destroys.

        Args:
            with_note: a disk is set back together with its note. Its node seems intact, so this
                also excuses its writes that now have too few copies.
        """
        confirmed = self.writer.confirmed.copy()
        before = self.holdings()
        yield
        sent = set(self.writer.sent)
        after = self.holdings()
        copies = Counter(number for numbers in after.values() for number in numbers)
        lost_earlier = confirmed.difference(*before.values())
        self.excused |= sent - copies.keys() - lost_earlier
        for name in after:
            if lost := before[name] - after[name]:
                self.damaged.add(name)
            if with_note:
                needed = self.nodes.setup.min_replicas + 1
                self.excused |= {number for number in lost if copies[number] < needed}

    def run(self, *words: str, statuses: int = 3) -> Result:
        """Run a command. It may refuse or fail, but not crash."""
        result = self.nodes.run(*words)
        if "Traceback" in result.err or result.status not in range(statuses):
            raise Violation("a command crashes", f"{words[0]}: {result.err}")
        return result

    def apply_inventory(self, task: str, *words: str) -> Result:
        return self.run(task, "--yes", "--confirm", self.nodes.inventory.stem, *words)

    def check_up(self) -> None:
        """Check that `up` ends the present state, and asks only where it may or for room."""
        self.nodes.signal(SIGCONT, self.nodes.setup.machines, *MACHINE)
        result = self.apply_inventory("up")
        if result.status and QUESTION in result.err:
            holdings = self.holdings()
            if not may_ask(self.nodes.setup, holdings.values(), len(self.damaged)):
                raise Violation("`up` asks without need", _last_lines(result))
            best = max(holdings, key=lambda name: len(holdings[name] & self._owed()))
            result = self.apply_inventory("up", QUESTION, best)
        if result.status and FULL in result.err and poll(self.writer.make_room, timeout_s=10):
            result = self.apply_inventory("up")
        if result.status:
            raise Violation("`up` does not end the state", _last_lines(result))
        self.damaged.clear()

    def check_advice(self, task: str) -> None:
        """Check that the first command that `status` or `doctor` advises works in this state."""
        self.nodes.signal(SIGCONT, self.nodes.setup.machines, *MACHINE)
        result = self.run(task, "--json")
        if not result.status or not (advice := ADVICE.search(result.out + result.err)):
            return
        command, *words = advice[1].partition(" --inventory ")[0].split()
        if command == "up":
            self.check_up()
            return
        run = self.apply_inventory if command == "provision" else self.run
        if (result := run(command, *words)).status == 2:
            raise Violation("the advice does not work", f"{advice[1]}: {_last_lines(result)}")

    def check_whole(self, timeout_s: float = RETURNS_S) -> None:
        """Check that `status` is healthy after `up`, once an operator has acknowledged alarms."""

        def problems() -> list[str]:
            found = self.run("status", "--json").record["problems"]
            if any(ACKNOWLEDGE in problem for problem in found):
                self.run("heal", ACKNOWLEDGE)
            return found

        if found := poll(problems, accept=[].__eq__, timeout_s=timeout_s, interval_s=1):
            raise Violation("`up` does not end the state", "; ".join(found))

    def check_healthy(self, timeout_s: float = RETURNS_S) -> None:
        """Check that a set that `status` calls healthy replaces its master."""
        if not (result := self.run("status", "--json")).status:
            self._check_failover(result.record["master"], timeout_s)

    def check_monitor(self) -> None:
        """Check the same for a set that `monitor` calls OK."""
        if not self.run("monitor", "--once", statuses=4).status and (master := self.nodes.master()):
            self._check_failover(master, RETURNS_S)

    def _check_failover(self, old: str, timeout_s: float) -> None:
        nodes = self.nodes
        self.damaged.clear()
        with self.destroying():
            nodes.kill([old], REDIS)
        is_replaced = nodes.setup.size == 1 or poll(nodes.master, timeout_s=timeout_s)
        if nodes.setup.size - 1 <= nodes.setup.min_replicas:  # no write without this node
            nodes.start([old], REDIS)
        if not (is_replaced and self.writer.write(1, timeout_s)):
            raise Violation("`healthy` is not true", f"no master takes writes after {old}")
        nodes.start([old], REDIS)

    def check_writes(self, timeout_s: float = RETURNS_S) -> None:
        """Check that the master has every confirmed write, with the known exceptions."""
        nodes = self.nodes
        if not self.writer.write(1, timeout_s):
            raise Violation("`up` does not end the state", "no master takes writes")
        if nodes.setup.proxy and not self.writer.write_through_proxy(timeout_s):
            raise Violation("`up` does not end the state", "the proxy takes no writes")
        if repeated := self.writer.repeated:
            raise Violation("writes through the proxy ran twice", f"numbers {sorted(repeated)}")
        if nodes.setup.min_replicas < nodes.setup.size // 2:
            return
        owed = self._owed()
        lost = poll(
            lambda: owed - in_memory(nodes, master) if (master := nodes.master()) else owed,
            accept=lambda lost: not lost,
            timeout_s=min(timeout_s, 10),  # a busy master may not answer at once
        )
        if lost:
            details = f"{len(lost)} of {len(owed)}, numbers {min(lost)} to {max(lost)}"
            raise Violation("confirmed writes are lost", details)

    def _owed(self) -> set[int]:
        return self.writer.confirmed.copy() - self.excused


def _last_lines(result: Result) -> str:
    return " | ".join([*result.out.splitlines()[-3:], *result.err.splitlines()[-3:]])
