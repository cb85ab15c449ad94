"""Find the node with the newest data: compare the data of all nodes."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cached_property
from typing import Any

from redis_ha.cluster.state import IN_SYNC_BYTES, RedisState, Snapshot
from redis_ha.concurrency import run_each
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.roles.redis import NOTES

NO_HISTORY = "0" * 40
"""The value of `master_replid2` in INFO without an earlier history."""


@dataclass(frozen=True)
class ReplicationNote:
    """The last known position of a Redis in its replication history.

    Args:
        time: the time of this state, in seconds since the epoch.
        is_synced: true for a master, and for a replica after its first copy since its start.
        history: the replication ID. Offsets compare within one history only.
        parent: the earlier history of a promoted replica, shared up to before `parent_offset`.
        earlier: the histories before a restart, each with its last offset. A server that restarts
            begins a new history without a link to the old one.
        keys: the number of keys, for display only.
    """

    history: str
    offset: int
    time: int = 0
    role: str = "master"
    is_synced: bool = True
    parent: str | None = None
    parent_offset: int = -1
    earlier: tuple[tuple[str, int], ...] = ()
    keys: int | None = field(default=None, compare=False)

    @classmethod
    def read(cls, text: str) -> "ReplicationNote | None":
        """Parse the note of a node; None if it is missing, truncated or damaged."""
        words = dict(word.split("=", 1) for word in text.split() if "=" in word)
        try:
            return cls(
                history=words["history"],
                offset=int(words["offset"]),
                time=int(words["time"]),
                role=words["role"],
                is_synced=words["synced"] == "yes",
                parent=_history(words.get("parent")),
                parent_offset=int(words.get("parent_offset", -1)),
                earlier=tuple(_history_points(words.get("earlier", ""))),
                keys=int(words["keys"]) if "keys" in words else None,
            )
        except (KeyError, ValueError):
            return None

    @classmethod
    def of_info(cls, info: Mapping[str, Any], time: int = 0) -> "ReplicationNote":
        """Return the same for a running server, from its INFO."""
        is_master = info["role"] == "master"
        is_copying = bool(info.get("master_sync_in_progress"))
        # -1 where the link has not been up since the server started
        was_up = info.get("master_link_down_since_seconds", 0) != -1
        return cls(
            history=str(info["master_replid"]),
            offset=int(info["master_repl_offset"]),
            time=time,
            role="master" if is_master else "replica",
            is_synced=is_master or (was_up and not is_copying),
            parent=_history(info.get("master_replid2")),
            parent_offset=int(info.get("second_repl_offset", -1)),
            keys=sum(
                database["keys"]
                for name, database in info.items()
                if name.startswith("db") and name[2:].isdecimal()
            ),
        )

    @property
    def origins(self) -> dict[str, int]:
        """Return the earlier histories of these data, each with its last offset."""
        parent = {self.parent: self.parent_offset - 1} if self.parent else {}
        return {**dict(self.earlier), **parent}


def _history(replication_id: object) -> str | None:
    return None if replication_id in (None, "", NO_HISTORY) else str(replication_id)


def _history_points(text: str) -> Iterator[tuple[str, int]]:
    """Yield each history and offset of `ID:OFFSET,ID:OFFSET`."""
    for point in filter(None, text.split(",")):
        history, _, offset = point.partition(":")
        yield history, int(offset)


FOLDER = "/var/lib/redis"
REPLACED = "*.replaced-*"
"""The names of old data that provision/redis/keep-data.sh has saved."""
STOPS_S = 60
"""The longest time between the last note of a Redis and its last write to a file."""


@dataclass(frozen=True)
class DataFile:
    """A data file of a node.

    Args:
        name: its path below the data folder.
        written_s: the last change of its content, in seconds since the epoch.
        put_s: the last time that it was changed, renamed or copied there.
        is_loaded: it is the snapshot of a Redis without an append-only file.
    """

    name: str
    size: int
    written_s: float
    put_s: float
    is_loaded: bool = False

    @property
    def is_snapshot(self) -> bool:
        """Say whether a Redis with an append-only file ignores this file."""
        return self.name.endswith(".rdb") and "/" not in self.name and not self.is_loaded


@dataclass(frozen=True)
class NodeData:
    """The data of one node.

    Args:
        note: their position in the replication history, None if unknown.
        files: the files that Redis would load, or a single snapshot that an operator copied there.
        is_running: whether its Redis answers.
    """

    node: str
    note: ReplicationNote | None = None
    files: tuple[DataFile, ...] = ()
    is_running: bool = False

    @property
    def exists(self) -> bool:
        """Say whether there are any data."""
        return self.is_running or bool(self.files)

    @property
    def snapshot(self) -> str | None:
        """Return the snapshot of a node without other data. Redis does not load it by itself."""
        is_alone = not self.is_running and len(self.files) == 1 and self.files[0].is_snapshot
        return self.files[0].name if is_alone else None

    @property
    def written_s(self) -> float:
        return max((file.written_s for file in self.files), default=0)

    @property
    def size(self) -> int:
        return sum(file.size for file in self.files)

    def __str__(self) -> str:
        if self.snapshot:
            return f"{self.node} has only {self.snapshot}, of {_utc(self.written_s)}"
        if self.note is None:
            return f"{self.node} has data, last written {_utc(self.written_s)}"
        when = "now" if self.is_running else _utc(self.note.time)
        return f"{self.node} has {self.note.keys} keys, {when}"


def read_data(environment: Environment, snapshot: Snapshot) -> list[NodeData]:
    """Return the data of each node that takes commands."""
    states = {state.name: state for state in snapshot.nodes}
    nodes, dump = environment.redis_nodes, environment.topology.redis.dump
    results = run_each(nodes, lambda node: _read_node(node, states[node.name], dump))
    return [data for data in results.values() if not isinstance(data, RedisHaError)]


def _read_node(node: Node, state: RedisState, dump: str | None) -> NodeData:
    path = node.path(NOTES)
    note = ReplicationNote.read(node.read(path)[path] or "")
    if state.info:
        if note is None and _is_new_replica(node, state.info):
            return NodeData(state.name)
        return NodeData(state.name, running_note(state.info, note), is_running=True)
    files = _data_files(node)
    if dump:
        files = [replace(file, is_loaded=True) for file in files if file.name == dump]
    return stopped_data(state.name, note, files)


def _is_new_replica(node: Node, info: Mapping[str, Any]) -> bool:
    """Say whether a running Redis is empty, also on its disk, and waits for its first copy."""
    current = ReplicationNote.of_info(info)
    if current.is_synced or current.keys or info.get("loading"):
        return False
    return sum(file.size for file in _data_files(node)) <= EMPTY_BYTES


def running_note(info: Mapping[str, Any], note: ReplicationNote | None) -> ReplicationNote:
    """Return the position by INFO, with the earlier histories, which only the note has.

    The note may be older than the present history: files/guard/guard.sh adds that within a second.
    """
    current = ReplicationNote.of_info(info)
    if note is None:
        return current
    if not current.is_synced:  # its last data are still on its disk
        return note
    if note.history == current.history:
        return replace(current, earlier=note.earlier)
    if current.role == "master" or current.parent == note.history:
        return replace(current, earlier=((note.history, note.offset), *note.earlier))
    return current


def stopped_data(name: str, note: ReplicationNote | None, files: Sequence[DataFile]) -> NodeData:
    """Return the data of a stopped node.

    A replica keeps the snapshot of its last copy besides its append-only file. A note does not
    apply to files that were copied there after it.
    """
    loaded = tuple(file for file in files if not file.is_snapshot)
    if loaded:
        put_s = max(file.put_s for file in loaded)
        return NodeData(name, note if note and put_s <= note.time + STOPS_S else None, loaded)
    restored = [file for file in files if note is None or file.put_s > note.time]
    newest = sorted(restored, key=lambda file: file.put_s)[-1:]
    return NodeData(name, None if newest else note, tuple(newest))


def _data_files(node: Node) -> list[DataFile]:
    """Return the data files of a node that are not empty."""
    excluded = ("-path", "*/vendor-*", "-o", "-path", REPLACED, "-o", "-name", "temp-*")
    is_data = ("(", "-name", "*.rdb", "-o", "-name", "*.aof", ")")
    find = ("find", node.path(FOLDER), "-maxdepth", "2", "(", *excluded, ")", "-prune", "-o")
    output = ("-printf", r"%s %T@ %C@ %P\n")
    result = node.run(*find, *is_data, "-size", "+0", *output, sudo=True, check=False)
    fields = (line.split(" ", 3) for line in result.stdout.splitlines())
    return [
        DataFile(name, int(size), float(written_s), float(put_s))
        for size, written_s, put_s, name in fields
    ]


def _utc(epoch_s: float) -> str:
    return f"{datetime.fromtimestamp(epoch_s, UTC):%Y-%m-%d %H:%M:%S} UTC"


TOGETHER_S = 60
"""File times this close do not decide: replicas write at the same time as their master."""
EMPTY_BYTES = 200
"""The largest size of the files of a server without keys."""


@dataclass(frozen=True)
class ClusterData:
    """The data of several nodes, for a comparison.

    Args:
        named_master: the master by the Sentinels. It is preferred if other nodes have the same
            data, or if a node has no note.
    """

    nodes: tuple[NodeData, ...]
    named_master: str | None = None

    @property
    def newest(self) -> str | None:
        """Return the node whose data may replace those of all others, None without one."""
        candidates = [
            one
            for one in self.with_data
            if all(self._may_replace(one, other) for other in self.with_data)
        ]
        if any(data.node == self.named_master for data in candidates):
            return self.named_master
        return max(candidates, key=_data_rank).node if candidates else None

    @cached_property
    def with_data(self) -> tuple[NodeData, ...]:
        """Return the nodes that have data."""
        return tuple(node for node in self.nodes if node.exists)

    def replaced_by(self, master: str) -> list[NodeData]:
        """Return the nodes with data that the master lacks or may lack."""
        (one,) = (node for node in self.nodes if node.node == master)
        return [
            other for other in self.with_data if other is not one and self._may_lack(one, other)
        ]

    def _may_lack(self, one: NodeData, other: NodeData) -> bool:
        if one.note and other.note:
            return self.missing_bytes(one.note, other.note) != 0
        return not self._may_replace(one, other)

    def _may_replace(self, one: NodeData, other: NodeData) -> bool:
        """Say whether one node's data may replace another's."""
        if one is other:
            return True
        if one.note is None or other.note is None:
            return self._may_replace_by_files(one, other)
        missing = self.missing_bytes(one.note, other.note)
        # A promoted replica may lack the last writes of the master that crashed.
        allowed = 0 if one.note.history == other.note.history else IN_SYNC_BYTES
        return one.note.is_synced and missing is not None and missing <= allowed

    def _may_replace_by_files(self, one: NodeData, other: NodeData) -> bool:
        """Decide for nodes without a note, by the Sentinels and the file times."""
        if one.snapshot or other.snapshot:
            return False
        if one.note and one.note.keys == 0 and other.size > EMPTY_BYTES:
            return False
        if any(node.node == self.named_master for node in self.with_data):
            return one.node == self.named_master
        return one.is_running or one.written_s >= other.written_s - TOGETHER_S

    def missing_bytes(self, one: ReplicationNote, other: ReplicationNote) -> int | None:
        """Return how many bytes of another node's history one lacks, None if they share none."""
        if one.history == other.history:
            return 0 if one.role == "master" else max(0, other.offset - one.offset)
        shared = self._shared(one.history, other.history)
        if shared is None and other.offset == 0 and other.earlier:
            # The other server restarted and has had no write since: compare its earlier history.
            (history, offset), *earlier = other.earlier
            before = replace(other, history=history, offset=offset, earlier=tuple(earlier))
            return self.missing_bytes(one, before)
        return None if shared is None else max(0, other.offset - shared)

    def _shared(self, history: str, earlier: str) -> int | None:
        """Return the offset up to which a history continues an earlier one."""
        todo, done = [history], {history}
        while todo:
            origins = self._origins.get(todo.pop(), {})
            if earlier in origins:
                return origins[earlier]
            todo += origins.keys() - done
            done |= origins.keys()
        return None

    @cached_property
    def _origins(self) -> Mapping[str, Mapping[str, int]]:
        """Return the earlier histories of each history, by the notes of all nodes."""
        origins: dict[str, dict[str, int]] = {}
        for note in (node.note for node in self.nodes if node.note):
            origins.setdefault(note.history, {}).update(note.origins)
        return origins


def _data_rank(data: NodeData) -> tuple[bool, float]:
    """Return the sort key for nodes with the same data: the master first, then the file time.

    Notes are up to a second old. A replica's may be newer than that of its master, which has more.
    """
    return bool(data.note and data.note.role == "master"), data.written_s


def newest_node(environment: Environment, snapshot: Snapshot) -> str | None:
    """Return the node whose data include those of all others, None if unknown.

    Nodes that take no commands do not count.
    """
    return ClusterData(tuple(read_data(environment, snapshot)), snapshot.named_master()).newest
