"""Why a replica's full sync does not finish, judging by INFO and the logs."""

import re
from collections.abc import Iterable, Mapping

from redis_ha.cluster.reading.redis_replies import replica_states
from redis_ha.cluster.state import RedisState
from redis_ha.places import CMD
from redis_ha.roles.redis import NEWER_DUMP
from redis_ha.text import MIB

SLOW_S = 5
"""A child process of the master is worth reporting once it has run for this long."""
RETRIES = 3
"""More full syncs than this per replica suggest that they keep failing."""
RAISE_LIMIT = "raise `client-output-buffer-limit replica` on all nodes"


def info_cause(master: RedisState, replica: RedisState) -> str | None:
    """Return what INFO shows about a replica whose link is down."""
    state = replica_states(master.info).get(f"{replica.address}:{replica.port}")
    if not (state or replica.is_syncing):
        return _failed_snapshot(master)
    received = int(replica.info.get("master_sync_read_bytes", 0))
    progress = f"it has received {received / MIB:.1f} MiB of a full sync" if received > 0 else None
    return _joined(progress, master_cause(master))


def master_cause(master: RedisState) -> str | None:
    """Return what the master's INFO shows about full syncs that do not finish."""
    return _joined(_slow_child(master), _repeated_copies(master))


def _joined(*causes: str | None) -> str | None:
    return "; ".join(filter(None, causes)) or None


def _repeated_copies(master: RedisState) -> str | None:
    """Return why full syncs fail, judging by the master's counters since it started."""
    copies = int(master.info.get("sync_full", 0))
    if copies <= RETRIES * max(1, len(master.serves)):
        return _failed_snapshot(master)
    text = f"the master has started {copies} full syncs"
    closed = master.info.get("client_output_buffer_limit_disconnections")  # since Redis 7.2
    if closed:
        return f"{text}, and closed {closed} connections at their buffer limit: {RAISE_LIMIT}"
    causes = "a failing fork or `repl-timeout`"
    if closed is None:
        causes = f"`client-output-buffer-limit replica`, {causes}"
    return (
        _failed_snapshot(master)
        or f"{text}; if they keep failing, check the logs for a full disk, {causes}"
    )


def _failed_snapshot(master: RedisState) -> str | None:
    is_diskless = master.settings.get("repl-diskless-sync") == "yes"
    if is_diskless or master.info.get("rdb_last_bgsave_status", "ok") == "ok":
        return None
    return (
        "the master's last snapshot failed: its disk is full, or it has too little memory to fork"
    )


CHILDREN = {
    "rdb_current_bgsave_time_sec": "snapshot",
    "aof_current_rewrite_time_sec": "rewrite of the append-only file",
}


def _slow_child(master: RedisState) -> str | None:
    info = master.info
    for name, work in CHILDREN.items():
        if (duration_s := int(info.get(name, 0))) >= SLOW_S:
            done, keys = (info.get(f"current_save_keys_{word}") for word in ("processed", "total"))
            progress = f"{done} of {keys} keys"
            return f"the master's {work} has been running for {duration_s} s ({progress})"
    return None


COPIED = re.compile(r"sync: Finished with success|Successful partial resync")
"""A successful sync in the log of a replica. Earlier errors no longer apply."""
REPLICA_CAUSES = {
    NEWER_DUMP: "it is older than its master and cannot read its data; install the master's "
    "version on it",
    "No space left on device": "its disk is full; free some disk space",
    "Read-only file system": "its file system is read-only; remount it read-write",
    "Permission denied": f"it cannot write to its data directory; `{CMD} provision` fixes that",
    "Timeout receiving bulk data": "its master has sent nothing for `repl-timeout`; the master's "
    "snapshot or the network has stalled",
}
"""The reasons and fixes, by regular expressions for the log of a replica."""
MASTER_CAUSES = {
    "flags=S .* output buffer limits": "writes during the full sync overflow the master's output "
    f"buffer; {RAISE_LIMIT}",
    "Can't save in background: fork": "its master cannot fork; give that machine more memory, and "
    "set `vm.overcommit_memory` to 1",
    "Background (transfer|saving) terminated by signal 9": "the master's child process was "
    "killed, most often for lack of memory",
    "Background saving error": "its master cannot write the snapshot; check the master's log",
}
"""The same for the log of the master."""


def replica_log_cause(lines: Iterable[str]) -> str | None:
    """Return the cause of the last error in a replica's log since its last sync, or None."""
    newest = None
    for line in lines:
        newest = None if COPIED.search(line) else _cause(line, REPLICA_CAUSES) or newest
    return newest


def master_log_cause(lines: Iterable[str], replica: RedisState) -> str | None:
    """Return the error in a master's log that preceded a replica's latest request for a sync."""
    error = cause = None
    for line in lines:
        if f"{replica.address}:{replica.port} asks for sync" in line:
            error, cause = None, error
        elif re.search("Synchronization with replica .* succeeded", line):
            error = None
        else:
            error = _cause(line, MASTER_CAUSES) or error
    return cause


def _cause(line: str, causes: Mapping[str, str]) -> str | None:
    return next((text for pattern, text in causes.items() if re.search(pattern, line)), None)
