"""The unit files of a machine. A process may have several unit names, of which one is real."""

from collections.abc import Iterable
from dataclasses import dataclass

from redis_ha.nodes import CommandRunner
from redis_ha.roles.process import Process

PROPERTIES = ("Id", "FragmentPath", "Description", "LoadState", "ActiveState", "UnitFileState")
"""The fields of `UnitFile` in `systemctl show`."""


@dataclass(frozen=True)
class UnitFile:
    """What systemd knows about a unit."""

    name: str
    path: str
    description: str
    load_state: str
    active_state: str
    file_state: str

    @property
    def is_loaded(self) -> bool:
        return self.load_state == "loaded"


def read(node: CommandRunner, processes: Iterable[Process]) -> list[UnitFile]:
    """Return the existing units of these processes, in the order of their names and each once."""
    names = [name for process in processes for name in process.units]
    command = ("systemctl", "show", f"--property={','.join(PROPERTIES)}", "--", *names)
    blocks = node.run(*command).stdout.split("\n\n") if names else []
    units = {unit.name: unit for unit in map(_parse, blocks) if unit.path}
    return [units[name] for name in names if name in units]


def _parse(block: str) -> UnitFile:
    values = {key: value for key, _, value in (line.partition("=") for line in block.splitlines())}
    return UnitFile(*(values.get(key, "") for key in PROPERTIES))


def real_name(node: CommandRunner, process: Process) -> str:
    """Return the name of a process's unit that is no alias, or the first if it is not installed.

    An alias exists only while its unit is enabled. Scripts use `unit_of` in services.sh.
    """
    units = read(node, [process]) if len(process.units) > 1 else []
    return max(units, key=lambda unit: unit.is_loaded).name if units else process.unit
