"""What a guard sees: servers, the reports of their guards, and Sentinels."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache
from typing import Any, NamedTuple

from .mark import Mark, reaches

BLOCKED_USER = "held"
"""As `masteruser`, this unknown user keeps a server from copying. `held:USER` has the real one."""
NO_MASTER = ("127.0.0.1", "0")
"""The master with which a server starts. No program can listen on this port."""
NAME = "redis-ha-guard"
"""The beginning of the names of a guard's connections."""
PEER = f"{NAME}-peer"
ELECTED = f"{NAME}-elected"
"""The name of the connection on which a hand-over has promoted a server, until it is announced."""
PASSING = "passing"
"""The state of a guard whose server is master only to pass its data on."""
CHANGES = "rdb_changes_since_last_save"
LOADING = -1
LARGE_BYTES = 32 << 20
"""From this size, a full copy to all replicas takes longer than a failover."""
HELLO_S = 2
"""A master sends the hello message of each Sentinel to its replicas once in this time."""
ALL = "all"
"""In place of an address: all servers are in maintenance."""


def released_user(masteruser: str, default: str = "") -> str:
    """Return the user with which a server logs in to its master when it is not held."""
    return default if masteruser == BLOCKED_USER else masteruser.removeprefix(f"{BLOCKED_USER}:")


FLAG = {"True": True, "False": False}.get


REPORT_WORDS: dict[str, Callable[[str], Any]] = {
    "state": str,
    "note": Mark.parse,
    "had": Mark.parse,
    "tail": int,
    "is_exact": FLAG,
    "is_eligible": FLAG,
    "is_chosen": FLAG,
    "kept": int,
    "alarms": int,
    "changes": int,
    "least": int,
    "free": int,
    "maintenance": str,
    "is_complete": FLAG,
    "undo": FLAG,
    "damage": str,
    "rewrites": int,
    "free_mib": int,
    "dump_mib": int,
    "trimmed": int,
}
"""The word and the parser for each field of `Report`. Guards of all releases read these words."""
REQUIRED_WORDS = 11
"""The oldest guards send only this many."""


class Report(NamedTuple):
    """What a guard tells the others, by the name of its connection.

    Args:
        state: what it does.
        lost_mark: its note, if its server has lost data since.
        last_mark: the mark of its data, if a client or a late first mark has replaced it.
        tail: the bytes of writes after the mark, -1 while the server takes writes.
        is_exact: the append-only file has the mark. Otherwise there may be more than `tail`.
        is_eligible: the server may become master.
        is_chosen: an operator has selected its data.
        kept_copies: the number of replaced data sets on the node.
        alarms: how many of them may have confirmed writes, and are not acknowledged.
        changes: `CHANGES` when the tail was measured, or `LOADING`.
        min_tail: the last `tail` after this mark. It remains true as a lower limit.
        free: the free space of the disk with the data in whole percent, -1 if unknown.
        maintenance: the addresses of the servers in maintenance, or `ALL`, separated by `+`.
        is_complete: no power cut can have taken its writes. Older guards do not tell: None.
        holds_undo_files: the node keeps append-only files for an unfinished undo.
        damage: why a restart could not load all data from the append-only files; empty if it could.
        rewrites: `aof_rewrites` when the damage was found. A later rewrite outdates that finding.
        free_mib: the space for the next rewrite or full sync, -1 if unknown.
        dump_mib: the size of the RDB file that a full sync replaces, -1 if it writes none.
        trimmed: the bytes of a torn command that Redis removed at its start. INFO counts them.
    """

    state: str = "waiting"
    lost_mark: Mark | None = None
    last_mark: Mark | None = None
    tail: int = -1
    is_exact: bool = False
    is_eligible: bool = True
    is_chosen: bool = False
    kept_copies: int = 0
    alarms: int = 0
    changes: int = 0
    min_tail: int = 0
    free: int = -1
    maintenance: str = ""
    is_complete: bool | None = None
    holds_undo_files: bool = False
    damage: str = ""
    rewrites: int = -1
    free_mib: int = -1
    dump_mib: int = -1
    trimmed: int = 0

    @property
    def in_maintenance(self) -> set[str]:
        return set(self.maintenance.split("+"))

    def at(self, changes: int) -> Report | None:
        """Return what is still valid. A report from before the data were loaded is not."""
        if changes == self.changes:
            return self
        return None if self.changes == LOADING else self._replace(tail=-1, is_exact=False)

    @staticmethod
    @lru_cache(maxsize=64)
    def parse(name: str) -> Report | None:
        """Return the report in the name of a connection, None for other names."""
        if not name.startswith(f"{NAME}:"):
            return None
        try:
            texts = dict(pair.split("=") for pair in name.partition(":")[2].split(","))
            values = {
                field: parse(texts[word])
                for field, (word, parse) in zip(Report._fields, REPORT_WORDS.items())
                if word in texts
            }
        except ValueError:
            return None
        return Report(**values) if len(values) >= REQUIRED_WORDS else None

    def __str__(self) -> str:
        return f"{NAME}:" + ",".join(f"{word}={value}" for word, value in zip(REPORT_WORDS, self))


NO_REPORT = Report(is_eligible=False)


class ServerView(NamedTuple):
    """A Redis that answers.

    Args:
        run_id: the beginning of its `run_id`.
        stored_mark: the mark in its data. `mark` corrects it by the report.
        follows: the address of its master; empty if it has none.
        is_linked: its link to that master is up.
        is_copying: it receives a full copy.
        replicas: the number of its replicas that are online.
        syncing: the addresses of those that wait for a full copy, or receive it.
        attached: the addresses of both kinds. One that loads its copy is online already.
            A host name stays unresolved, so that no tick of a healthy master waits for DNS.
        offsets: how far it has each replication history, the present one first.
        has_replicated: it has had a master or a replica since its start.
        report: None if it has no guard.
        version: the major and the minor version.
        silence_s: the time since its master last sent anything on the link.
        is_elected: a hand-over has promoted it, and has not announced it yet.
    """

    address: str
    run_id: str = ""
    is_master: bool = False
    is_loading: bool = False
    stored_mark: Mark | None = None
    has_keys: bool = False
    is_large: bool = False
    follows: str = ""
    is_linked: bool = False
    is_copying: bool = False
    replicas: int = 0
    syncing: tuple[str, ...] = ()
    attached: tuple[str, ...] = ()
    offsets: tuple[tuple[str, int], ...] = ()
    has_replicated: bool = False
    report: Report | None = None
    version: tuple[int, ...] = ()
    silence_s: int = 0
    is_elected: bool = False

    @classmethod
    def of(
        cls, address: str, info: Mapping[str, Any], mark: str | None, names: Iterable[str] = ()
    ) -> ServerView:
        """Return a server by its replies to INFO and `mark.READ`, and the names of its clients."""
        replicas = replicas_in(info)
        offsets = (
            (str(info["master_replid"]), int(info["master_repl_offset"])),
            (str(info["master_replid2"]), int(info["second_repl_offset"]) - 1),
        )
        is_loading = bool(int(info["loading"]) or int(info.get("async_loading", 0)))
        report = next(filter(None, map(Report.parse, names)), None)
        version = str(info.get("valkey_version") or info["redis_version"])
        return cls(
            address=address,
            run_id=str(info["run_id"])[:8],
            is_master=info["role"] == "master",
            is_loading=is_loading,
            stored_mark=Mark.parse(mark),
            has_keys=any(name.startswith("db") for name in info),
            is_large=int(info["used_memory_dataset"]) > LARGE_BYTES,
            follows=info["master_host"] if int(info.get("master_port", 0)) else "",
            is_linked=info.get("master_link_status") == "up",
            is_copying=bool(int(info.get("master_sync_in_progress", 0))),
            replicas=sum(replica["state"] == "online" for replica in replicas),
            syncing=tuple(replica["ip"] for replica in replicas if replica["state"] != "online"),
            attached=tuple(replica["ip"] for replica in replicas),
            offsets=tuple(point for point in offsets if point[1] > 0),
            has_replicated=bool(int(info["repl_backlog_active"])),
            report=report and report.at(LOADING if is_loading else int(info.get(CHANGES, 0))),
            version=tuple(map(int, version.split(".")[:2])),
            silence_s=int(info.get("master_last_io_seconds_ago", 0)),
        )

    @property
    def details(self) -> Report:
        """Return its report, or one that shows nothing."""
        return self.report or NO_REPORT

    @property
    def mark(self) -> Mark | None:
        """Return the age of its data."""
        last = self.details.last_mark
        return last if last and not reaches(self.stored_mark, last) else self.stored_mark

    @property
    def lost_mark(self) -> Mark | None:
        """Return the mark that it had before, if it has lost data."""
        return self.details.lost_mark

    @property
    def is_empty(self) -> bool:
        return not self.has_keys and self.mark is None

    @property
    def is_chosen(self) -> bool:
        return self.details.is_chosen

    @property
    def is_eligible(self) -> bool:
        return self.details.is_eligible

    @property
    def is_complete(self) -> bool:
        """Whether no power cut can have taken writes that it has confirmed."""
        if self.details.is_complete is not None:
            return self.details.is_complete
        has_resumed = self.is_master and not self.offsets[1:]
        return self.has_replicated and not has_resumed

    @property
    def is_intact(self) -> bool:
        """Whether it still has all writes that it has confirmed, but for a power cut."""
        if self.is_loading or self.lost_mark:
            return False
        return self.has_replicated or (self.report is not None and self.mark is not None)

    @property
    def hears_master(self) -> bool:
        return self.is_linked and self.silence_s < 2 * HELLO_S

    def is_replica_of(self, master: ServerView) -> bool:
        """Return whether it has a link to this master. A dead link outlasts a power cut."""
        has_history = not self.offsets or self.offsets[0][0] in dict(master.offsets)
        return self.is_linked and self.follows == master.address and has_history

    def has_role_of(self, earlier: ServerView) -> bool:
        """Return whether it is the same process as at an earlier look, with the same role."""
        return (self.run_id, self.is_master) == (earlier.run_id, earlier.is_master)


def is_rewriting(info: Mapping[str, str]) -> bool:
    """Return whether INFO shows a rewrite of the append-only file that runs or is due."""
    return "1" in (info["aof_rewrite_in_progress"], info["aof_rewrite_scheduled"])


def replicas_in(info: Mapping[str, Any]) -> list[Mapping[str, str]]:
    """Return the fields of each replica in INFO."""
    entries = (info.get(f"slave{n}") for n in range(int(info["connected_slaves"])))
    return [_fields(entry) for entry in entries if entry]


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
        down_s: for how long it has done so.
        replaces: the old master, while it runs a failover.
        is_candidate: it still waits for the votes for that failover. A loser waits for 10 s.
        expects_restart: it waits longer than the inventory says, as the master restarts in place.
        preferred: the addresses of the replicas of which it has read the priority 1.
        unreachable: the addresses of the servers that do not answer it.
        promoted: the address of the replica that it has selected as leader.
        replaced_down_s: for how long it has considered the master down that it replaces.
    """

    name: str
    master: str
    epoch: int
    is_down: bool = False
    down_s: float = 0
    replaces: str = ""
    is_candidate: bool = False
    expects_restart: bool = False
    preferred: tuple[str, ...] = ()
    unreachable: tuple[str, ...] = ()
    quorum: int = 2
    failover_timeout_s: float = 10
    promoted: str = ""
    replaced_down_s: float = 0

    @property
    def host(self) -> str:
        return self.name.rpartition(":")[0]

    @property
    def is_leader(self) -> bool:
        """Whether it runs a failover, and has won its election."""
        return bool(self.replaces) and not self.is_candidate

    @property
    def is_promoting(self) -> bool:
        """Whether it is a leader that has not promoted a replica yet."""
        return self.is_leader and self.replaces == self.master

    def considers_down(self, address: str, duration_s: float) -> bool:
        """Return whether it has considered a master down for some time.

        A leader names the promoted replica, but watches the old master until its failover ends.
        """
        if address == self.master:
            return self.is_down and self.down_s >= duration_s
        return address == self.replaces and self.replaced_down_s > duration_s

    @property
    def opinion(self) -> tuple[str, int, bool, bool]:
        """Return what changes when it names a master, or takes a step as leader.

        A leader ends one failover and begins the next one with the same master and epoch.
        """
        return self.master, self.epoch, self.is_leader, self.is_promoting


class View(NamedTuple):
    """All that a decision depends on.

    Args:
        servers: those that answer, in the order in which the inventory prefers them as master.
        size: the number of servers in the set.
        min_replicas: `min-replicas-to-write`.
        sentinels: those that answer.
        sentinel_count: the number of Sentinels in the set.
        address: that of the guard's own server.
        waited_s: the time since that server was loaded, or its role or its links changed.
        is_durable: the servers have an append-only file.
        steady_s: the time since the guard saw a Sentinel name a master, or take a step as leader.
        may_announce: false if the Sentinels have ignored an announcement of this guard.
        last_witnesses: the witnesses of the guard's own server in its last survey.
        overdue_s: for how long the successor has been free to take over.
        hands_over: `sentinel.handover`.
        unreached: the servers that have answered the guard, but not the Sentinels, for a while.
    """

    servers: tuple[ServerView, ...]
    size: int
    min_replicas: int
    sentinels: tuple[Sentinel, ...] = ()
    sentinel_count: int = 0
    address: str = ""
    waited_s: float = 0
    down_after_s: float = 2
    now_ms: int = 0
    is_durable: bool = True
    steady_s: float = 0
    may_announce: bool = True
    last_witnesses: frozenset[str] = frozenset()
    overdue_s: float = 0
    hands_over: bool = False
    unreached: frozenset[str] = frozenset()

    def server(self, address: str) -> ServerView | None:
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
        idle = [sentinel for sentinel in newest if not sentinel.replaces]
        names = sorted(sentinel.master for sentinel in idle or newest)
        return max(names, key=names.count, default="")

    @property
    def majority(self) -> int:
        return self.sentinel_count // 2 + 1

    @property
    def has_majority(self) -> bool:
        """Whether most Sentinels answer."""
        return len(self.sentinels) >= self.majority

    @property
    def veto(self) -> int:
        """Return how many Sentinels that do not reach a server keep it from becoming master.

        A quorum would replace it again. But after `failover-timeout` without a master, such a
        master is better than none.
        """
        own = self.server(self.address)
        waited_s = self.waited_s if own and not (own.is_linked or own.replicas) else 0
        quorums = [
            sentinel.quorum for sentinel in self.sentinels if waited_s < sentinel.failover_timeout_s
        ]
        return min([self.majority, *quorums])

    def failures(self, address: str) -> int:
        """Return how many Sentinels say that they do not reach a server."""
        return sum(address in sentinel.unreachable for sentinel in self.sentinels)

    def is_stranded(self, master: ServerView) -> bool:
        """Return whether a master cannot get its replicas, because too few nodes reach it.

        The Sentinel of a node shows that, unless the node's guard or replica hears the master.
        """
        cut = {
            sentinel.host for sentinel in self.sentinels if master.address in sentinel.unreachable
        }
        cut -= {self.address, *(server.address for server in self.servers if server.hears_master)}
        others = {server.address for server in self.servers}.union(master.attached) - {
            master.address
        }
        return len(others - cut) < self.min_replicas <= len(others)

    @property
    def has_guarantee(self) -> bool:
        """Whether a write needs so many replicas that only one master can confirm it."""
        return self.min_replicas >= max(1, self.size // 2)

    @property
    def expects_restart(self) -> bool:
        """Whether the master restarts in place."""
        return any(sentinel.expects_restart for sentinel in self.sentinels)
