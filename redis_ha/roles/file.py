"""A file that a role installs on a node, as data."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from enum import StrEnum
from functools import cache, partial
from pathlib import Path
from typing import Any

TEMPLATE = ".j2"
UNITS = "/etc/systemd/system"
PER_PROCESS = "{process}"
"""In a path: the role has one such file for each process."""


class Then(StrEnum):
    """What a process does after a change of its file."""

    NOTHING = "nothing"
    RELOAD = "reload"
    RESTART = "restart"


TextFunction = Callable[[Any], str | None]


def in_all(topology: Any) -> bool:
    """Return True: by default, every inventory needs a file."""
    del topology
    return True


@dataclass(frozen=True)
class File:
    """One file of a role.

    Args:
        source: the path below `files/`; a template if it ends in `.j2`.
        path: the path on the node; `{process}` creates one file for each process of the role.
        mode, owner, group: on containers and machines; on local nodes the files are private.
        then: what the processes do after a change.
        only_machines: not on local nodes, such as systemd units.
        made: returns the text for an inventory, instead of `source`; None for no file.
        process: the process that uses it; by default all processes of the role.
        is_rewritten: the server rewrites the file. It is compared by meaning, and lines that the
            server has added stay.
        needed: returns True if an inventory needs the file; by default all do.
        is_secret: a diff does not show its lines.
    """

    source: str
    path: str
    mode: int = 0o644
    owner: str = "root"
    group: str = "root"
    then: Then = Then.NOTHING
    only_machines: bool = False
    made: TextFunction | None = None
    process: str = ""
    is_rewritten: bool = False
    needed: Callable[[Any], bool] = in_all
    is_secret: bool = False

    @property
    def is_template(self) -> bool:
        return self.source.endswith(TEMPLATE)

    @property
    def is_per_process(self) -> bool:
        return PER_PROCESS in self.path

    def path_for(self, process: str) -> str:
        """Return the path of the file for one process."""
        return self.path.replace(PER_PROCESS, process)


def unit(
    source: str,
    *,
    then: Then = Then.RESTART,
    process: str = "",
    needed: Callable[[Any], bool] = in_all,
) -> File:
    """Return a systemd unit. Local nodes do not get it."""
    name = Path(source).name.removesuffix(TEMPLATE)
    return File(
        *(source, f"{UNITS}/{name}"),
        then=then,
        only_machines=True,
        process=process,
        needed=needed,
    )


def copies(
    folder: Path,
    patterns: Iterable[str],
    to: str,
    *,
    then: Then = Then.NOTHING,
    process: str = "",
) -> tuple[File, ...]:
    """Return the files of a folder that match a pattern, for unchanged copies below `to`."""
    paths = {path for pattern in patterns for path in folder.glob(pattern) if path.is_file()}
    return tuple(
        File(
            "",
            f"{to}/{path.relative_to(folder)}",
            mode=0o755 if path.parent.name == "bin" else 0o644,
            then=then,
            made=partial(_text, path),
            process=process,
        )
        for path in sorted(paths)
    )


def _text(path: Path, topology: Any) -> str:
    del topology
    return _read_once(path)


@cache
def _read_once(path: Path) -> str:
    return path.read_text(encoding="utf-8")
