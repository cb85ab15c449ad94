"""Let the nodes hold the files of an undo until it is finished. `held_files` does the work."""

import json
from collections.abc import Collection, Iterator
from contextlib import contextmanager

from redis_ha.backup import history, trial
from redis_ha.backup.held_files import IDS
from redis_ha.concurrency import run_each
from redis_ha.errors import RedisHaError
from redis_ha.guard.history import HELD
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.provision.files import DATA
from redis_ha.text import last_line, printable


class Hold:
    """The files for the undo of some deletions, on all nodes that can hold them.

    Attributes:
        is_needed: the undo is unfinished, so the files stay after the command.
    """

    def __init__(self, environment: Environment, ids: Collection[str], log: Log) -> None:
        self._environment, self._log = environment, log
        self.is_needed = False
        self._new_ids = {*ids} - self._call("hold", begins=[*ids])

    def finish(self, ids: Collection[str]) -> None:
        """Note that the undo of some deletions is finished, also an earlier one."""
        self._new_ids, self.is_needed = {*self._new_ids, *ids}, False

    def end(self) -> None:
        """Release the files, unless an unfinished undo needs them."""
        if self._new_ids and not self.is_needed:
            self._call("release", ends=[*self._new_ids])

    def _call(self, action: str, **request: object) -> set[str]:
        """Return the ids for which the nodes had held files."""

        def call(node: Node) -> list[str]:
            paths = history.paths_on(self._environment, node)
            result = trial.run_module(node, "held_files", {**paths, **request})
            if not result.ok:
                raise RedisHaError(last_line(result.stderr))
            return list(json.loads(last_line(result.stdout)))

        ids: set[str] = set()
        for name, reply in run_each(self._environment.redis_nodes, call).items():
            if isinstance(reply, list):
                ids.update(reply)
            else:
                self._log(f"warning: {name} cannot {action} the files of the undo: {reply}")
        return ids


@contextmanager
def holding(environment: Environment, ids: Collection[str], log: Log) -> Iterator[Hold]:
    """Hold the files during a block. They stay after Ctrl-C, and while they are needed."""
    hold = Hold(environment, ids, log)
    try:
        yield hold
    except RedisHaError:
        hold.end()
        raise
    hold.end()


def notes(environment: Environment) -> list[str]:
    """Return the files that unfinished undos hold, in words. Nodes that fail are left out."""

    def read(node: Node) -> tuple[str, str | None]:
        folder = f"{node.path(DATA)}/{HELD}"
        return folder, node.read(f"{folder}/{IDS}")[f"{folder}/{IDS}"]

    nodes: dict[tuple[str, str], list[str]] = {}
    for name, reply in run_each(environment.redis_nodes, read).items():
        if isinstance(reply, tuple) and reply[1]:
            nodes.setdefault((reply[0], reply[1]), []).append(name)
    return [
        f"{', '.join(names)}: an unfinished undo holds append-only files in {folder}; "
        f"`{CMD} restore --without {printable(ids)}` finishes it, and `rm -r {folder}` there "
        "releases them"
        for (folder, ids), names in nodes.items()
    ]
