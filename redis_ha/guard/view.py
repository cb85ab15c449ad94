"""What a guard sees: servers, the reports of their guards, and Sentinels."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from .mark import Mark, reaches

HELD = "held"
"""As `masteruser`, this unknown user keeps a server from copying. `held:USER` has the real one."""
NO_MASTER = ("127.0.0.1", "0")
"""The master with which a server starts. No program can listen on this port."""
NAME = "redis-ha-guard"
"""The beginning of the names of a guard's connections."""
CHANGES = "rdb_changes_since_last_save"
LOADING = -1
LARGE_BYTES = 32 << 20
"""From this size, a full copy to all replicas takes longer than a failover."""
ALL = "all"
"""In place of an address: all servers are in maintenance."""


def released_user(masteruser: str, default: str = "") -> str:
    """Return the user with which a server logs in to its master when it is not held."""
    return default if masteruser == HELD else masteruser.removeprefix(f"{HELD}:")


class Report(NamedTuple):
    """What a guard tells the others, by the name of its connection.

    Args:
        state: what it does, for display.
        note: the mark that its server had before, if it has lost data.
        had: the mark of its data, if a client or a late first mark has removed or replaced it.
        tail: the bytes of writes after the mark, -1 while the server takes writes.
        is_exact: the append-only file has the mark. Otherwise there may be more than `tail`.
        is_eligible: the server may become master.
        is_chosen: an operator has selected its data.
        kept: the number of replaced data sets on the node.
        alarms: how many of them may have confirmed writes, and are not acknowledged.
        changes: `CHANGES` when the tail was measured, or `LOADING`.
        least: the last `tail` after this mark. It remains true as a lower limit.
        free: the free space of the disk with the data in whole percent, -1 if unknown.
        maintenance: the addresses of the servers in maintenance, or `ALL`, separated by `+`.
    """

    state: str = "waiting"
    note: Mark | None = None
    had: Mark | None = None
    tail: int = -1
    is_exact: bool = False
    is_eligible: bool = True
    is_chosen: bool = False
    kept: int = 0
    alarms: int = 0
    changes: int = 0
    least: int = 0
    free: int = -1
    maintenance: str = ""

    @property
    def in_maintenance(self) -> set[str]:
        return set(self.maintenance.split("+"))

    def at(self, changes: int) -> Report | None:
        """Return what is still valid. A report from before the data were loaded is not."""
        if changes == self.changes:
            return self
        return None if self.changes == LOADING else self._replace(tail=-1, is_exact=False)

    @classmethod
    def parse(cls, name: str) -> Report | None:
        """Return the report in the name of a connection, None for other names."""
        if not name.startswith(f"{NAME}:"):
            return None
        try:
            words = dict(word.split("=") for word in name.partition(":")[2].split(","))
            return cls(
                words["state"],
                Mark.parse(words["note"]),
                Mark.parse(words["had"]),
                int(words["tail"]),
                words["is_exact"] == "True",
                words["is_eligible"] == "True",
                words["is_chosen"] == "True",
                int(words["kept"]),
                int(words["alarms"]),
                int(words["changes"]),
                int(words["least"]),
                int(words.get("free", -1)),
                words.get("maintenance", ""),
            )
        except (KeyError, ValueError):
            return None

    def __str__(self) -> str:
        return f"{NAME}:" + ",".join(f"{name}={value}" for name, value in self._asdict().items())


class Server(NamedTuple):
    """A Redis that answers.

    Args:
        author: the beginning of its `run_id`.
        loaded: the mark in its data.
        follows: the address of its master; empty if it has none.
        is_linked: its link to that master is up.
        is_copying: it receives a full copy.
        replicas: the number of its replicas that are online.
        syncing: the addresses of those that wait for a full copy, or receive it.
        offsets: how far it has each replication history, the present one first.
        is_running: it has taken part in replication since its start.
        report: None if it has no guard.
    """

    address: str
    author: str = ""
    is_master: bool = False
    is_loading: bool = False
    loaded: Mark | None = None
    has_keys: bool = False
    is_large: bool = False
    follows: str = ""
    is_linked: bool = False
    is_copying: bool = False
    replicas: int = 0
    syncing: tuple[str, ...] = ()
    offsets: tuple[tuple[str, int], ...] = ()
    is_running: bool = False
    report: Report | None = None

    @classmethod
    def of(
        cls, address: str, info: Mapping[str, Any], mark: str | None, names: Iterable[str] = ()
    ) -> Server:
        """Return a server by its replies to INFO and `mark.READ`, and the names of its clients."""
        entries = (info.get(f"slave{n}") for n in range(int(info["connected_slaves"])))
        replicas = [_fields(entry) for entry in entries if entry]
        offsets = (
            (str(info["master_replid"]), int(info["master_repl_offset"])),
            (str(info["master_replid2"]), int(info["second_repl_offset"]) - 1),
        )
        is_loading = bool(int(info["loading"]) or int(info.get("async_loading", 0)))
        report = next(filter(None, map(Report.parse, names)), None)
        return cls(
            address=address,
            author=str(info["run_id"])[:8],
            is_master=info["role"] == "master",
            is_loading=is_loading,
            loaded=Mark.parse(mark),
            has_keys=any(name.startswith("db") for name in info),
            is_large=int(info["used_memory_dataset"]) > LARGE_BYTES,
            follows=info["master_host"] if int(info.get("master_port", 0)) else "",
            is_linked=info.get("master_link_status") == "up",
            is_copying=bool(int(info.get("master_sync_in_progress", 0))),
            replicas=sum(replica["state"] == "online" for replica in replicas),
            syncing=tuple(replica["ip"] for replica in replicas if replica["state"] != "online"),
            offsets=tuple(point for point in offsets if point[1] > 0),
            is_running=bool(int(info["repl_backlog_active"])),
            report=report and report.at(LOADING if is_loading else int(info.get(CHANGES, 0))),
        )

    @property
    def mark(self) -> Mark | None:
        """Return the age of its data."""
        had = self.report.had if self.report else None
        return had if had and not reaches(self.loaded, had) else self.loaded

    @property
    def note(self) -> Mark | None:
        """Return the mark that it had before, if it has lost data."""
        return self.report.note if self.report else None

    @property
    def position(self) -> tuple[object, ...]:
        """Return what changes with a restart, a promotion or a write."""
        return self.author, self.is_master, self.offsets

    @property
    def is_empty(self) -> bool:
        return not self.has_keys and self.mark is None

    @property
    def is_chosen(self) -> bool:
        return self.report is not None and self.report.is_chosen

    @property
    def is_intact(self) -> bool:
        """Say whether it still has all writes that it has confirmed."""
        if self.is_loading or self.note:
            return False
        return self.is_running or (self.report is not None and self.mark is not None)


def _fields(entry: str | Mapping[str, str]) -> Mapping[str, str]:
    """Return the fields of a replica in INFO; some clients have parsed them already."""
    if isinstance(entry, str):
        return dict(field.split("=", 1) for field in entry.split(","))
    return entry


class Sentinel(NamedTuple):
    """A Sentinel that answers.

    Args:
        name: its address and port.
        master: the address of the master that it names.
        epoch: the configuration epoch of that master.
        is_down: it considers that master down.
        replaces: the old master, while it runs a failover.
        is_patient: it waits longer than the inventory says, because the master restarts in place.
        preferred: the addresses of the replicas of which it has read the priority 1.
    """

    name: str
    master: str
    epoch: int
    is_down: bool = False
    replaces: str = ""
    is_patient: bool = False
    preferred: tuple[str, ...] = ()
    quorum: int = 2

    @property
    def is_promoting(self) -> bool:
        """Say whether it runs a failover, and has not promoted a replica yet."""
        return self.replaces == self.master


class View(NamedTuple):
    """All that a decision depends on.

    Args:
        servers: those that answer, in the order in which the inventory prefers them as master.
        size: the number of servers in the set.
        min_replicas: `min-replicas-to-write`.
        sentinels: those that answer.
        sentinel_count: the number of Sentinels in the set.
        address: that of the guard's own server.
        waited_s: the time since that server was loaded, or changed its role, or lost its link.
        is_durable: the servers have an append-only file.
    """

    servers: tuple[Server, ...]
    size: int
    min_replicas: int
    sentinels: tuple[Sentinel, ...] = ()
    sentinel_count: int = 0
    address: str = ""
    waited_s: float = 0
    down_after_s: float = 2
    now_ms: int = 0
    is_durable: bool = True

    def server(self, address: str) -> Server | None:
        """Return a server if it answers."""
        for server in self.servers:
            if server.address == address:
                return server
        return None

    @property
    def epoch(self) -> int:
        return max((sentinel.epoch for sentinel in self.sentinels), default=0)

    @property
    def named(self) -> str:
        """Return the master of most Sentinels with the newest epoch; empty if none answers."""
        epoch = self.epoch
        newest = [sentinel for sentinel in self.sentinels if sentinel.epoch == epoch]
        calm = [sentinel for sentinel in newest if not sentinel.replaces]
        names = sorted(sentinel.master for sentinel in calm or newest)
        return max(names, key=names.count, default="")

    @property
    def has_majority(self) -> bool:
        """Say whether most Sentinels answer."""
        return len(self.sentinels) > self.sentinel_count // 2
