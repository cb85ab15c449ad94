"""Findings about the data directories: damaged append-only files, and too little free space."""

import math
from collections.abc import Iterator, Mapping

from redis_ha.cluster.state import RedisState, Snapshot
from redis_ha.errors import Diagnosis
from redis_ha.guard.storage import HOLE, MISSING, SHORT, STALE, Info
from redis_ha.guard.view import Report
from redis_ha.kinds import Kind
from redis_ha.places import CMD
from redis_ha.text import MIB

LOW_DISK = 5
"""A disk with this percentage of free space, or less, gets a warning whatever the data need."""
DAMAGE = {
    MISSING: "append-only files are missing",
    SHORT: "append-only files are shorter than what Redis has written",
    STALE: "append-only files predate the last full sync",
    HOLE: "append-only files have a hole from a full disk",
}
FREE_SPACE = "free disk space or enlarge the disk, but keep the append-only files"
WRITES = {
    "aof_last_write_status": "append to its file",
    "aof_last_bgrewrite_status": "rewrite its append-only file",
    "rdb_last_bgsave_status": "write a snapshot",
}
"""The fields of INFO with the result of the last write of each kind."""


def diagnose(snapshot: Snapshot, reports: Mapping[str, Report]) -> Iterator[Diagnosis]:
    """Yield the findings about files and disks. They come first, because they cause others."""
    yield from full_disks(snapshot, reports)
    for node in snapshot.nodes:
        if node.has_lost_folder:
            yield lost_folder(node.name)
        elif report := reports.get(node.name):
            yield from _damaged_files(node, report)
            yield from _low_disk(node, report, snapshot)


def lost_folder(name: str) -> Diagnosis:
    """Return the problem of a node whose Redis can write no file until it restarts."""
    return Diagnosis(
        "the data folder was deleted, so this Redis has its data only in memory",
        node=name,
        fix=f"do not restart Redis or its machine: `{CMD} up` gets the data back to the disk",
        kind=Kind.LOST_FOLDER,
    )


def reported_damage(info: Info, report: Report) -> str:
    """Return the damage that a guard reports, unless Redis has started a rewrite since."""
    return report.damage if report.rewrites == info.get("aof_rewrites") else ""


def _damaged_files(node: RedisState, report: Report) -> Iterator[Diagnosis]:
    if damage := reported_damage(node.info, report):
        problem = f"{DAMAGE.get(damage, 'append-only files are damaged')}, so a restart loses data"
        fix = f"`{CMD} up` rewrites them from memory; do not stop Redis by hand before that"
        yield Diagnosis(problem, node=node.name, fix=fix, kind=Kind.DAMAGED_FILES)


def snapshot_mib(info: Info) -> int:
    """Estimate the size of a snapshot, which rarely exceeds the data in memory or on disk."""
    in_memory = int(info.get("used_memory_dataset", 0))
    may_be_stale = info.get("aof_last_bgrewrite_status") == "err"
    on_disk = in_memory if may_be_stale else int(info.get("aof_current_size", in_memory))
    return math.ceil(min(in_memory, on_disk) / MIB)


def rewrite_shortage(info: Info, report: Report) -> str:
    """Return the free and the required space if a rewrite may not fit, otherwise ""."""
    return _shortage(report, snapshot_mib(info), "rewrite")


def _sync_shortage(node: RedisState, report: Report, snapshot: Snapshot) -> str:
    """Return the same for a full sync, which even the master needs after its next restart.

    Redis stores the master's snapshot, deletes the previous one, and then rewrites its own files.
    """
    size = snapshot_mib((snapshot.masters or [node])[0].info)
    has_two_files = report.dump_mib >= 0 and "aof_current_size" in node.info
    needed = max(size, 2 * size - report.dump_mib) if has_two_files else size
    return _shortage(report, needed, "full sync")


def _shortage(report: Report, needed_mib: int, write: str) -> str:
    if not 0 <= report.free_mib < needed_mib:
        return ""
    return f"{report.free_mib:,} MiB are free, and a {write} needs up to {needed_mib:,} MiB"


def _failed_write(info: Info) -> str:
    return next((write for field, write in WRITES.items() if info.get(field) == "err"), "")


def _low_disk(node: RedisState, report: Report, snapshot: Snapshot) -> Iterator[Diagnosis]:
    shortage = rewrite_shortage(node.info, report) or _sync_shortage(node, report, snapshot)
    usage = f"{100 - report.free} % full" if 0 <= report.free <= LOW_DISK else ""
    if shortage or usage:
        problem = f"the data disk is {usage or 'running out of space'}"
        problem += f": {shortage}" if shortage else ""
        yield Diagnosis(problem, node=node.name, fix=FREE_SPACE, kind=Kind.LOW_DISK)


def full_disks(snapshot: Snapshot, reports: Mapping[str, Report]) -> Iterator[Diagnosis]:
    """Yield the full disks that explain a failed write or a replication link that is down."""
    masters = {master.address for master in snapshot.masters}
    for node in snapshot.nodes:
        if not (report := reports.get(node.name)):
            continue
        write, shortage = _failed_write(node.info), rewrite_shortage(node.info, report)
        is_unlinked = node.follows in masters and node.link != "up"
        if is_unlinked and not (write and shortage):
            # Only the snapshot has to fit for the link to come up.
            size = snapshot_mib(snapshot.masters[0].info) if report.dump_mib >= 0 else 0
            write, shortage = "store the master's data", _shortage(report, size, "full sync")
        stops_service = is_unlinked or (node.refusal and node.refusal.kind == Kind.DISK)
        if write and shortage and stops_service:
            problem = f"the data disk is too full for Redis to {write}: {shortage}"
            yield Diagnosis(problem, node=node.name, fix=FREE_SPACE, kind=Kind.DISK_FULL)
