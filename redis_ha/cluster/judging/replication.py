"""Why the full copy to a replica does not finish, by INFO and by the logs."""

import re
from collections.abc import Iterable, Mapping

from redis_ha.cluster.reading.redis_replies import replica_states
from redis_ha.cluster.state import RedisState
from redis_ha.places import CMD
from redis_ha.roles.redis import NEWER_DUMP
from redis_ha.text import MIB

SLOW_S = 5
"""A child process of the master that runs for this long is worth a word."""
RETRIES = 3
"""More full copies than this for each replica suggest that they break off."""
RAISE_LIMIT = "raise `client-output-buffer-limit replica` on all nodes"


def info_cause(master: RedisState, replica: RedisState) -> str | None:
    """Return what INFO tells about a replica without a link."""
    state = replica_states(master.info).get(f"{replica.address}:{replica.port}")
    if not (state or replica.is_syncing):
        return _failed_snapshot(master)
    received = int(replica.info.get("master_sync_read_bytes", 0))
    progress = f"it has received {received / MIB:.1f} MiB of a full copy" if received > 0 else None
    return _joined(progress, master_cause(master))


def master_cause(master: RedisState) -> str | None:
    """Return what the master's INFO tells about copies that do not finish."""
    return _joined(_slow_child(master), _repeated_copies(master))


def _joined(*causes: str | None) -> str | None:
    return "; ".join(filter(None, causes)) or None


def _repeated_copies(master: RedisState) -> str | None:
    """Return why full copies fail, by the counters of the master since its start."""
    copies = int(master.info.get("sync_full", 0))
    if copies <= RETRIES * max(1, len(master.serves)):
        return _failed_snapshot(master)
    text = f"the master has begun {copies} full copies"
    closed = master.info.get("client_output_buffer_limit_disconnections")  # since Redis 7.2
    if closed:
        return f"{text}, and closed {closed} connections at their buffer limit: {RAISE_LIMIT}"
    causes = "a failing fork or `repl-timeout`"
    if closed is None:
        causes = f"`client-output-buffer-limit replica`, {causes}"
    return (
        _failed_snapshot(master)
        or f"{text}; if they break off, the logs show a full disk, {causes}"
    )


def _failed_snapshot(master: RedisState) -> str | None:
    is_diskless = master.settings.get("repl-diskless-sync") == "yes"
    if is_diskless or master.info.get("rdb_last_bgsave_status", "ok") == "ok":
        return None
    return "the master's last snapshot failed: it lacks disk space, or memory for a fork"


CHILDREN = {
    "rdb_current_bgsave_time_sec": "snapshot",
    "aof_current_rewrite_time_sec": "rewrite of the append-only file",
}


def _slow_child(master: RedisState) -> str | None:
    info = master.info
    for name, work in CHILDREN.items():
        if (duration_s := int(info.get(name, 0))) >= SLOW_S:
            done, keys = (info.get(f"current_save_keys_{word}") for word in ("processed", "total"))
            return f"the master's {work} has run for {duration_s} s, and has {done} of {keys} keys"
    return None


COPIED = re.compile(r"sync: Finished with success|Successful partial resync")
"""A successful copy in the log of a replica. Errors before it are over."""
REPLICA_CAUSES = {
    NEWER_DUMP: "its server is older than its master and cannot read its data; install the "
    "master's version there",
    "No space left on device": "its disk is full; make room there",
    "Read-only file system": "its file system is read-only; mount it for writing",
    "Permission denied": f"it may not write its data folder; `{CMD} provision` repairs that",
    "Timeout receiving bulk data": "its master has sent nothing for `repl-timeout`; the master's "
    "snapshot hangs, or the network does",
}
"""The reasons and fixes, by regular expressions for the log of a replica."""
MASTER_CAUSES = {
    "flags=S .* output buffer limits": "writes during the copy exceed the master's buffer for it; "
    f"{RAISE_LIMIT}",
    "Can't save in background: fork": "its master cannot fork; give that machine memory, and set "
    "`vm.overcommit_memory` to 1",
    "Background (transfer|saving) terminated by signal 9": "the master's child process was "
    "killed, most often for lack of memory",
    "Background saving error": "its master cannot write the snapshot; its log says why",
}
"""The same for the log of the master."""


def replica_log_cause(lines: Iterable[str]) -> str | None:
    """Return the last error in a replica's log, None without one since its last copy."""
    newest = None
    for line in lines:
        newest = None if COPIED.search(line) else _cause(line, REPLICA_CAUSES) or newest
    return newest


def master_log_cause(lines: Iterable[str], replica: RedisState) -> str | None:
    """Return the error in a master's log after which a replica has asked for its newest copy."""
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
