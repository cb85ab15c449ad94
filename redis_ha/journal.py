"""The journal of temporary changes: an entry is written before a change and deleted after its undo.

A command that is killed (SIGKILL, a lost machine) leaves its entries behind: `status` and `doctor`
report the changes that are still there, `up` and `heal` undo them. Each entry is a separate file in
the environment's state, locked for as long as its process runs. Changes that persist on a node
are also marked there, so that another machine can find them.
"""

import fcntl
import json
import os
import secrets
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Protocol, TypeVar

from redis_ha.errors import RedisHaError

FOLDER = "intents"
KEPT_DOWN = "held"
"""The kind of change for a killed process that may not start again."""
SURVIVES_RESTART = {
    KEPT_DOWN: False,
    "stopped": False,
    "cut": False,
    "disk": False,
    "switchover": False,
    "priority": True,
    "min-replicas": True,
    "reboot-period": True,
    "slow-load": True,
}
"""The kinds of changes that persist on a node; true if they survive a restart of the node."""
Item = TypeVar("Item")
Value = TypeVar("Value")


class MarkerStore(Protocol):
    """A node that stores marks."""

    def mark(self, name: str, text: str, *, survives_restart: bool) -> None:
        """Store a line of text."""

    def unmark(self, name: str) -> None:
        """Delete it."""


def _no_marker() -> Mapping[str, MarkerStore]:
    return {}


@dataclass(frozen=True, order=True)
class Change:
    """One temporary change.

    Args:
        since: time of the entry (UTC, ISO 8601).
        kind: a key of `recover.KINDS`.
        node: name of the node.
        detail: what is changed there, such as a process, a folder or a value.
        command: the command line, without the program.
    """

    since: str
    kind: str
    node: str
    detail: str
    command: str

    @classmethod
    def read(cls, text: str) -> "Change | None":
        """Parse the result of `as_text`; return None for any other text."""
        try:
            return cls(**json.loads(text))
        except (TypeError, ValueError):
            return None

    def as_text(self) -> str:
        """Return the change as one line of JSON."""
        return json.dumps(asdict(self))


@dataclass(frozen=True)
class ActiveChange:
    """An entry that this process has locked."""

    path: Path
    descriptor: int
    node: MarkerStore | None = None
    """The node with its mark."""

    def end(self) -> None:
        """Delete the entry after the undo. It stays if the node does not reply."""
        with suppress(RedisHaError, OSError):
            if self.node:
                self.node.unmark(self.path.stem)
            self.path.unlink()
        with suppress(OSError):
            os.close(self.descriptor)


@dataclass(frozen=True)
class Journal:
    """The journal of one environment.

    Args:
        folder: the state of the environment.
        nodes: returns the nodes that store marks, by name.
    """

    folder: Path
    nodes: Callable[[], Mapping[str, MarkerStore]] = _no_marker

    def begin(self, kind: str, node: str, detail: str = "") -> ActiveChange:
        """Write an entry before a change.

        The change continues if the node cannot store a mark: the entry here is enough.

        Raises:
            OSError: the entry cannot be written; then nothing must be changed.
        """
        since = datetime.now(UTC).isoformat(timespec="seconds")
        text = Change(since, kind, node, detail, command_line()).as_text()
        folder = self.folder / FOLDER
        folder.mkdir(mode=0o700, exist_ok=True)
        path = folder / f"{secrets.token_hex(8)}.json"
        draft = path.with_suffix(".draft")
        descriptor = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        os.write(descriptor, text.encode())
        draft.rename(path)
        store = self.nodes().get(node) if kind in SURVIVES_RESTART else None
        with suppress(RedisHaError, OSError):
            if store:
                store.mark(path.stem, text, survives_restart=SURVIVES_RESTART[kind])
        return ActiveChange(path, descriptor, store)

    @contextmanager
    def during(self, kind: str, node: str, detail: str = "") -> Iterator[None]:
        """Keep an entry during a change that undoes itself in any case."""
        entry = self.begin(kind, node, detail)
        try:
            yield
        finally:
            entry.end()

    def temporary(
        self, undo: Callable[[], object], kind: str, *places: tuple[str, str]
    ) -> Callable[[], None]:
        """Write entries before a change; return a function that undoes it and deletes them.

        The entries stay if the undo fails.

        Args:
            places: node and detail of each entry.
        """
        entries = _in_parallel(lambda place: self.begin(kind, *place), places)

        def undo_and_delete() -> None:
            undo()
            _in_parallel(ActiveChange.end, entries)

        return undo_and_delete

    @contextmanager
    def reverting(
        self, undo: Callable[[], object], kind: str, *places: tuple[str, str]
    ) -> Iterator[None]:
        """Undo a change at the end; see `temporary`."""
        undo_and_delete = self.temporary(undo, kind, *places)
        try:
            yield
        finally:
            undo_and_delete()

    def unfinished(self) -> dict[Path, Change]:
        """Return the entries of commands that are no longer running, oldest first."""
        return self._entries(_is_unlocked)

    def every(self) -> dict[Path, Change]:
        """Return all entries, including running commands' entries."""
        return self._entries(lambda _: True)

    def _entries(self, accept: Callable[[int], bool]) -> dict[Path, Change]:
        entries = {}
        for path in (self.folder / FOLDER).glob("*.json"):
            with ExitStack() as stack, suppress(FileNotFoundError):
                descriptor = os.open(path, os.O_RDONLY)
                stack.callback(os.close, descriptor)
                if accept(descriptor):
                    entries[path] = Change(**json.loads(path.read_text(encoding="utf-8")))
        return dict(sorted(entries.items(), key=lambda entry: entry[1]))

    def forget(self, *paths: Path) -> None:
        """Delete these entries, by default all that `unfinished` returns."""
        for path in paths or self.unfinished():
            path.unlink(missing_ok=True)


def _is_unlocked(descriptor: int) -> bool:
    """Return True if the process that wrote an entry has exited, which released the lock."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def command_line() -> str:
    """Return the arguments of the user, without a leading `--search-root`."""
    arguments = sys.argv[1:]
    return " ".join(arguments[2:] if arguments[:1] == ["--search-root"] else arguments)


def _in_parallel(function: Callable[[Item], Value], items: Iterable[Item]) -> list[Value]:
    """Call a function for all items at once: a node may be slow."""
    arguments = list(items)
    with ThreadPoolExecutor(max(1, len(arguments))) as pool:
        return list(pool.map(function, arguments))
