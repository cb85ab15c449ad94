"""Make the nodes hold the files of an undo until it is finished. `held_files` does the work."""

import json
import shlex
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass

from redis_ha.backup import history, trial
from redis_ha.backup.held_files import IDS
from redis_ha.concurrency import run_each
from redis_ha.errors import RedisHaError
from redis_ha.guard.history import UNDO_FOLDER
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.provision.files import DATA
from redis_ha.text import last_line, printable

Request = dict[str, list[str]]
"""Arguments of `held_files.main`."""


class Hold:
    """The files for the undo of some deletions, on all nodes that can hold them.

    Attributes:
        is_needed: the undo has written something and is unfinished, so the files stay after the
            command.
    """

    def __init__(self, environment: Environment, ids: Collection[str], log: Log) -> None:
        self._environment, self._ids, self._log = environment, {*ids}, log
        self.is_needed = False
        self._earlier = {
            name: self._ids if isinstance(ids, RedisHaError) else {*(ids or "").split(",")}
            for name, ids in _read_ids(environment).items()
        }
        """What the nodes hold for earlier commands. It stays until their undo is finished. A node
        that does not reply may hold any of these ids."""

    def begin(self) -> None:
        """Hold the files."""
        self._call(self._environment.redis_nodes, "hold", lambda _: {"begins": [*self._ids]})

    def keep_only_on(self, names: Collection[str]) -> None:
        """Release the files of the other nodes, which cannot serve this undo."""
        self._release(node for node in self._environment.redis_nodes if node.name not in names)

    def finish(self, ids: Collection[str]) -> None:
        """Record that the undo of these deletions is finished, including any earlier attempt."""
        self._ids, self._earlier, self.is_needed = {*self._ids, *ids}, {}, False

    def end(self) -> None:
        """Release the files, unless an unfinished undo needs them."""
        if not self.is_needed:
            self._release(self._environment.redis_nodes)

    def _release(self, nodes: Iterable[Node]) -> None:
        def request(node: Node) -> Request:
            return {"ends": [*self._ids.difference(self._earlier.get(node.name, ()))]}

        self._call(nodes, "release", request)

    def _call(self, nodes: Iterable[Node], action: str, request: Callable[[Node], Request]) -> None:
        replies = run_each(nodes, lambda node: _run_on(self._environment, node, **request(node)))
        for name, reply in replies.items():
            if isinstance(reply, RedisHaError):
                self._log(f"warning: {name} cannot {action} the files of the undo: {reply}")


def _run_on(environment: Environment, node: Node, **request: object) -> bool:
    """Return the reply of `held_files` on a node."""
    result = trial.run_module(node, "held_files", history.paths_on(environment, node) | request)
    if not result.ok:
        raise RedisHaError(last_line(result.stderr))
    return bool(json.loads(last_line(result.stdout)))


@contextmanager
def holding(environment: Environment, ids: Collection[str], log: Log) -> Iterator[Hold]:
    """Hold the files during a block, and afterwards while they are needed."""
    hold = Hold(environment, ids, log)
    try:
        hold.begin()
        yield hold
    finally:
        hold.end()


def _folder(node: Node) -> str:
    return f"{node.path(DATA)}/{UNDO_FOLDER}"


def _read_ids(environment: Environment) -> Mapping[str, str | RedisHaError | None]:
    """Return the comma-separated ids of each node's unfinished undos, or its error."""

    def read(node: Node) -> str | None:
        path = f"{_folder(node)}/{IDS}"
        return node.read(path)[path]

    return run_each(environment.redis_nodes, read)


@dataclass(frozen=True)
class HeldFiles:
    """What a node holds for unfinished undos.

    Args:
        can_continue: the files have all writes up to now.
    """

    node: str
    folder: str
    ids: str
    can_continue: bool

    @property
    def command(self) -> str:
        return f"`{CMD} restore --without {printable(self.ids)}`"


def read_held(environment: Environment) -> list[HeldFiles]:
    """Return what the nodes hold. Nodes that fail are left out."""
    ids = {
        name: ids for name, ids in _read_ids(environment).items() if ids and isinstance(ids, str)
    }
    nodes = [*map(environment.node, ids)]
    replies = run_each(nodes, lambda node: _run_on(environment, node))
    return [
        HeldFiles(node.name, _folder(node), ids[node.name], replies[node.name] is not False)
        for node in nodes
    ]


def notes(environment: Environment) -> list[str]:
    """Describe the files that unfinished undos hold."""
    held = read_held(environment)
    can_continue = any(files.can_continue for files in held)
    nodes: dict[str, list[str]] = {}
    for files in held:
        way_on = (
            f"{files.command} finishes it"
            if can_continue
            else f"it can no longer be finished, because no node has all writes since the "
            f"deletion; `{CMD} history` shows how far `restore --until` can go back with them"
        )
        text = (
            f"an unfinished undo holds append-only files in {files.folder}; {way_on}, and "
            f"`rm -r {shlex.quote(files.folder)}` there releases them"
        )
        nodes.setdefault(text, []).append(files.node)
    return [f"{', '.join(names)}: {text}" for text, names in nodes.items()]


def warnings(environment: Environment, losing: Collection[str]) -> Iterator[str]:
    """Yield a warning if all nodes that can finish an undo are about to lose that ability."""
    held = [files for files in read_held(environment) if files.can_continue]
    if held and all(files.node in losing for files in held):
        yield (
            "an undo is unfinished, and this can make it impossible to finish; run "
            f"{held[0].command} first"
        )
