"""The phases in which a Redis loads, syncs or rewrites its data, and how far it is."""

from collections.abc import Iterator, Mapping
from typing import Any

from redis_ha.cluster.reading.redis_replies import replica_entries
from redis_ha.cluster.state import IN_SYNC_BYTES, Snapshot
from redis_ha.progress import Progress

Info = Mapping[str, Any]
LOADING = "loading its data"
WAITING = "waiting for the master's snapshot"
SAVING = "writing a snapshot"
RECEIVING = "receiving the master's snapshot"
DISCARDING = "discarding its old data"
LOADING_SNAPSHOT = "loading the master's snapshot"
CATCHING_UP = "catching up with the master"
REWRITING = "rewriting its append-only file"
FORKS = {"rdb_bgsave_in_progress": SAVING, "aof_rewrite_in_progress": REWRITING}
"""The phases of a child process, by their fields in INFO. The server keeps working meanwhile."""
UNCOUNTED_S_PER_GIB = 30
"""The time for work that has no counter. Discarding data takes about 4 s per GiB."""
SIZES = ("used_memory", "loading_total_bytes")


def of_set(snapshot: Snapshot) -> Iterator[Progress]:
    """Yield the current phases of all servers."""
    syncing = {address for master in snapshot.masters for address in full_syncs(master.info)}
    for server in snapshot.nodes:
        yield from of_server(server.name, server.info)
        if server.is_down and server.address in syncing:
            yield Progress(server.name, DISCARDING)
        elif server.link == "up" and (lag := server.lag_bytes or 0) > IN_SYNC_BYTES:
            yield Progress(server.name, CATCHING_UP, done=-lag)  # it grows as the gap shrinks


def is_syncing(snapshot: Snapshot) -> bool:
    """Return True if a server is loading, or is on its way to the master's data."""
    return any(item.phase not in FORKS.values() for item in of_set(snapshot))


def of_server(name: str, info: Info) -> Iterator[Progress]:
    """Yield the phases that a server's own INFO shows."""

    def counted(phase: str, done: str, total: str) -> Progress:
        return Progress(name, phase, int(info.get(done, 0)), int(info.get(total, 0)))

    has_sync = info.get("master_sync_in_progress")
    if info.get("loading") or info.get("async_loading"):
        phase = LOADING_SNAPSHOT if has_sync else LOADING
        yield counted(phase, "loading_loaded_bytes", "loading_total_bytes")
    elif has_sync:
        phase = RECEIVING if info.get("master_sync_read_bytes") else WAITING
        yield counted(phase, "master_sync_read_bytes", "master_sync_total_bytes")
    for field, phase in FORKS.items():
        if info.get(field):
            yield counted(phase, "current_save_keys_processed", "current_save_keys_total")


def full_syncs(master: Info) -> dict[str, str]:
    """Return the state of each replica that has not loaded a master's snapshot yet, by address."""
    return {
        entry["ip"]: entry["state"]
        for entry in replica_entries(master)
        if entry["state"] != "online" or entry.get("offset") == 0
    }


def uncounted_s(*infos: Info) -> float:
    """Return the extra time that servers with this much data get for a phase without a counter."""
    size = max((int(info.get(field, 0)) for info in infos for field in SIZES), default=0)
    return UNCOUNTED_S_PER_GIB * size / 2**30
