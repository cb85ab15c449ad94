"""Simulated nodes that record all actions, in an environment of any size."""

import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from secrets import token_hex
from tempfile import TemporaryDirectory
from typing import Any

from redis_ha import inventory, roles
from redis_ha.errors import Unreachable
from redis_ha.faults import disk
from redis_ha.nodes import NodeMarks
from redis_ha.nodes.environment import Environment
from redis_ha.proc import Result
from redis_ha.roles.layout import DEFAULT_LAYOUT
from tests.unit import builders
from tests.unit.builders import StaticProvider

Log = list[str]
STATES = TemporaryDirectory(prefix="redis-ha-unit.")
"""Folder for the state of environments."""
NODE: Any = inventory.NodeSpec  # mypy does not recognize the dataclass


class Blows:
    """Records actions from any thread; those that start with `fails` raise an error."""

    def __init__(self, fails: str = "") -> None:
        self.lines: Log = []
        self._fails, self._lock = fails, threading.Lock()

    def note(self, line: str) -> None:
        with self._lock:
            self.lines.append(line)
        if self._fails and line.startswith(self._fails):
            raise Unreachable(f"no {line}")

    def of(self, name: str) -> Log:
        """Return the actions on one node, in order."""
        return [line.removeprefix(f"{name}: ") for line in self.lines if line.startswith(name)]


class Units:
    def __init__(self, name: str, blows: Blows) -> None:
        self._name, self._blows = name, blows

    def __getattr__(self, verb: str) -> Any:
        return lambda unit: self._blows.note(f"{self._name}: {verb} {unit}")

    def is_active(self, unit: str) -> bool:
        return True

    def is_paused(self, unit: str) -> bool:
        return True

    def kill(self, *units: str) -> float:
        return self._hit("kill", units)

    def crash(self, unit: str) -> float:
        return self._hit("crash", (unit,))

    def pause(self, *units: str) -> float:
        return self._hit("pause", units)

    def _hit(self, verb: str, units: Sequence[str]) -> float:
        self._blows.note(f"{self._name}: {verb} {' '.join(units)}")
        return time.time()


class MachineNode:
    """A simulated machine."""

    layout = DEFAULT_LAYOUT
    is_machine = True

    def __init__(
        self, spec: inventory.NodeSpec, topology: inventory.Inventory, blows: Blows
    ) -> None:
        self.processes = self.servers = topology.processes(spec).of(*roles.clustered())
        self.spec, self.name, self.address = spec, spec.name, f"10.0.0.{spec.host}"
        self.marks: dict[str, str] = {}
        self.units, self._blows = Units(spec.name, blows), blows

    def run(
        self, *argv: str, sudo: bool = False, check: bool = True, timeout_s: float = 60, **_: object
    ) -> Result:
        words = " ".join(argv).removeprefix("bash /upload/provision/faults/")
        self._blows.note(f"{self.name}: {words}")
        return Result(argv, 0, f":: struck {time.time()}")

    def path(self, absolute: str) -> str:
        return absolute

    @contextmanager
    def upload(self, files: Mapping[str, bytes]) -> Iterator[str]:
        yield "/upload"

    def mark(self, name: str, text: str, *, survives_restart: bool) -> None:
        self.marks[name] = text

    def unmark(self, name: str) -> None:
        self.marks.pop(name, None)

    def read_marks(self) -> NodeMarks:
        return NodeMarks(self.marks)

    def close(self) -> None:
        self._blows.note(f"{self.name}: close")


class FolderNode(MachineNode):
    is_machine = False


class HealthyRedis:
    """A connection to a Redis that takes every command, and has the clock of this machine."""

    def __init__(self, *address: object, **options: object) -> None:
        pass

    def info(self, section: str) -> dict[str, object]:
        return disk.HEALTHY | disk.FLUSHED

    def time(self) -> tuple[float, float]:
        return divmod(time.time() * 1e6, 1e6)

    def execute_command(self, *words: str) -> None:
        pass

    def close(self) -> None:
        pass


class PoweredProvider(StaticProvider):
    name = "docker"
    loses_cache = False

    def __init__(self, blows: Blows) -> None:
        super().__init__(())
        self._blows = blows

    def cut_power(self, names: Sequence[str]) -> None:
        self._blows.note(f"cut {' '.join(names)}")

    def restore_power(self, names: Sequence[str]) -> None:
        self._blows.note(f"restore {' '.join(names)}")


def powered(environment: Environment, *, loses_cache: bool) -> None:
    """Replace the provider by one with power control."""
    assert environment.nodes  # created by the old provider
    provider = PoweredProvider(Blows())
    provider.loses_cache = loses_cache
    object.__setattr__(environment, "provider", provider)


def environment(
    blows: Blows,
    *,
    machines: bool = True,
    topology: inventory.Inventory | None = None,
) -> Environment:
    """Return an environment of simulated machines, or of simulated local nodes."""
    built = builders.folders(Path(STATES.name, token_hex(8)), topology)
    built.folder.mkdir()
    kind = MachineNode if machines else FolderNode
    built = replace(
        built,
        connect=HealthyRedis,
        given_nodes={spec.name: kind(spec, built.topology, blows) for spec in built.topology.nodes},
    )
    if machines:
        built = replace(built, provider=PoweredProvider(blows))
    return built


def sized(count: int, **changes: object) -> inventory.Inventory:
    """Return an inventory of `count` Redis nodes with a Sentinel each, and a web node."""
    nodes = [NODE(f"redis{n}", 10 + n, ("redis",), 100 - n, (26379,)) for n in range(1, count + 1)]
    nodes.append(NODE("web1", 99, ("web",)))
    return builders.changed(inventory.load("default"), nodes=tuple(nodes), **changes)
