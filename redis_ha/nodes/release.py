"""The release of redis-ha that provisioned the Redis nodes.

Its record is one of the files of the guard, so `provision` writes it and `diff` compares it.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from redis_ha import __version__
from redis_ha.concurrency import run_each
from redis_ha.errors import Diagnosis, NotApplicable
from redis_ha.kinds import Kind
from redis_ha.nodes import Node
from redis_ha.places import CMD
from redis_ha.roles import guard, redis

MANAGED = "# Managed by redis-ha"
NUMBER = re.compile(r"\d{1,9}(\.\d{1,9})*")
UPDATE = f"update redis-ha here, or go back to this release with `{CMD} up --downgrade`"


@dataclass(frozen=True)
class Installed:
    """What redis-ha has installed on a node.

    Args:
        release: empty for the releases that left no record.
        has_guard: the first releases had no such service.
    """

    release: str
    has_guard: bool

    @property
    def is_newer(self) -> bool:
        return is_before(__version__, self.release)


def is_before(release: str, other: str) -> bool:
    """Return True if a release is earlier than another one."""
    return _numbers(release) < _numbers(other)


def _numbers(release: str) -> list[int]:
    number = NUMBER.match(release)
    return [*map(int, number[0].split("."))] if number else []


def read_others(nodes: Iterable[Node]) -> dict[str, Installed]:
    """Return the Redis nodes of another release, by name, skipping unreachable ones."""
    results = run_each(nodes, _read)
    return {
        name: installed
        for name, installed in results.items()
        if isinstance(installed, Installed) and installed.release != __version__
    }


def _read(node: Node) -> Installed | None:
    """Return None for a node on which redis-ha has installed nothing yet."""
    config = node.processes.named(redis.NAME).config
    paths = [node.path(path) for path in (guard.RELEASE, guard.PROGRAM, guard.OLD_SCRIPT, config)]
    texts = node.read(*paths)
    record, program, old_script, settings = (texts[path] or "" for path in paths)
    if not (record or program or old_script or MANAGED in settings):
        return None
    number = NUMBER.match(record)
    return Installed(number[0] if number else "", has_guard=bool(program))


def diagnose(others: Mapping[str, Installed]) -> list[Diagnosis]:
    """Return one finding about all nodes of another release; newer ones come first."""
    if newer := {name: installed for name, installed in others.items() if installed.is_newer}:
        releases = ", ".join(sorted({installed.release for installed in newer.values()}))
        problem = (
            f"redis-ha {releases} provisioned {', '.join(newer)}, but you are running {__version__}"
        )
        return [Diagnosis(problem, fix=UPDATE, kind=Kind.RELEASE)]
    if others:
        problem = f"an earlier release of redis-ha provisioned {', '.join(others)}"
        return [Diagnosis(problem, fix=f"run `{CMD} up`", kind=Kind.RELEASE)]
    return []


def require_not_newer(redis_nodes: Iterable[Node]) -> None:
    """Check that this release may change these nodes.

    Raises:
        NotApplicable: a newer release provisioned one of them.
    """
    others = read_others(redis_nodes)
    if any(installed.is_newer for installed in others.values()):
        raise NotApplicable(*diagnose(others))
