"""A set with guards, whose confirmed writes a test checks after a fault."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from redis_ha.wait import poll, wait_until
from tests.soak.nodes import MACHINE, REDIS, Nodes
from tests.soak.writer import RETURNS_S, Writer, in_memory

HEAD_START_S = 9
"""The time in which Sentinel would promote a server that returns first, at its second attempt."""
TimeLimit = Callable[[float, float], None]


@dataclass(frozen=True)
class Case:
    """A healthy set at the beginning of a test."""

    nodes: Nodes
    writer: Writer
    master: str
    replicas: list[str]

    def write(self) -> None:
        assert self.writer.write(), "no master confirms a write"

    def pad(self) -> None:
        wait_until(self.writer.pad, what="the master takes the padding", timeout_s=RETURNS_S)

    def wait_written(self) -> None:
        """Wait until each Redis that runs has its writes in its file.

        With `appendfsync everysec` it keeps them in memory while the disk is busy. A kill then
        takes them, which is a limit of the guard.
        """
        for name in self.nodes.answering(REDIS):
            wait_until(
                partial(self.nodes.info, name),
                accept=lambda info: not info.get("aof_buffer_length"),
                show=lambda info: info["aof_buffer_length"],
                what=f"{name} has written its buffer",
                timeout_s=RETURNS_S,
                interval_s=0.01,
            )

    def kill_everywhere(self, *roles: str) -> None:
        """Kill processes on all nodes, so that only the files have the confirmed writes."""
        with self.writer.paused():
            self.wait_written()
            self.nodes.kill(self.nodes.names, *roles)

    def give_head_start(self, *names: str, timeout_s: float = HEAD_START_S) -> None:
        """Wait until one of these nodes is the master, if it ever will be."""
        poll(lambda: self.nodes.master() in names, timeout_s=timeout_s, interval_s=0.3)

    def fail_over(self, *roles: str) -> str:
        """Kill processes of the master, and return the master that takes the next write."""
        self.nodes.kill([self.master], *roles)
        self.write()
        return wait_until(self.nodes.master, what="a master", timeout_s=RETURNS_S)

    def assert_nothing_lost(self, *, may_alarm: bool = True) -> None:
        """Start all processes, wait until the set is whole, and look for every confirmed write.

        A killed master may return with a mark or write that no replica has got. If restarted
        servers have taken over, its guard cannot tell that from a loss, and raises the alarm.
        """
        nodes = self.nodes
        nodes.start(nodes.names, *MACHINE)
        self.write()
        wait_until(
            lambda: sum(map(nodes.is_linked, nodes.names)) == 2,
            what="both replicas have a link",
            timeout_s=RETURNS_S,
        )
        lost = poll(
            self._count_lost, accept=lambda lost: not any(lost.values()), timeout_s=RETURNS_S
        )
        assert lost == dict.fromkeys(nodes.names, 0)
        wait_until(
            lambda: self._problems(may_alarm),
            accept=lambda problems: not problems,
            what="status is healthy",
            timeout_s=RETURNS_S,
            interval_s=0.5,
        )

    def _problems(self, may_alarm: bool) -> list[str]:
        record = self.nodes.run("status", "--json").record
        if may_alarm and any(data["is_alarm"] for data in record["replaced"]):
            self.nodes.run("heal", "--acknowledge")
        return record["problems"]

    def _count_lost(self) -> dict[str, int]:
        confirmed = self.writer.confirmed.copy()
        return {name: len(confirmed - in_memory(self.nodes, name)) for name in self.nodes.names}
