"""Delete the temporary files of dead rewrites and syncs, before their Redis starts again.

Redis never deletes them, so a server that is killed in each rewrite would fill its disk. In doubt
a file stays, and `status` reports it.

This module runs on nodes before each start of Redis: Python 3.9, and few imports.
"""
# pathlib would slow each start
# ruff: noqa: PTH107, PTH113, PTH116, PTH121, PTH123, PTH208

from __future__ import annotations

import fcntl
import os
import re
import stat
from collections.abc import Iterator
from contextlib import suppress

TEMPORARY = re.compile(r"/temp-(?:rewriteaof-(?:bg-)?|\d+\.)?(?P<pid>\d+)\.(?:aof|rdb)$")
"""As in `stray_files`, which nodes do not have."""
CONFIG_FOLDERS = ("/etc/redis", "/etc/valkey")
SERVER = re.compile(rb"(?:[^\0]*/)?(?:redis|valkey)-server(?!.*(?:\[|--)sentinel)")
"""The command line of a server. Its child processes have other titles."""


def delete_leftovers(data: str, manifest: str) -> Iterator[str]:
    """Delete the leftovers in the directory of a stopped Redis, and yield a log line for each."""
    try:
        paths = _entries(data)
        leftovers = [path for path in paths if TEMPORARY.search(path)]
        has_snapshot = any(path.endswith(".rdb") for path in {*paths} - {*leftovers})
        # Without other data, a temporary file may be the last copy.
        if not leftovers or not (has_snapshot or os.path.isfile(manifest)) or _is_shared(data):
            return
    except OSError:
        return
    for path in leftovers:
        with suppress(OSError):
            if _is_own_file(path):
                _require_closed(path)
                os.remove(path)
                yield f"deleted {path}, which an interrupted rewrite or sync had left"


def _entries(folder: str) -> list[str]:
    return [f"{folder}/{name}" for name in sorted(os.listdir(folder))]


def _read(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def _is_shared(data: str) -> bool:
    """Return True if another Redis may use the directory, whether it is running or not."""
    processes = (f"/proc/{name}" for name in os.listdir("/proc") if name.isdigit())
    files = (path for folder in filter(os.path.isdir, CONFIG_FOLDERS) for path in _configs(folder))
    return (
        any(_may_run_in(process, data) for process in processes)
        or sum(_names_directory(path, data) for path in files) > 1
    )


def _may_run_in(process: str, data: str) -> bool:
    """Return True for a Redis in this directory, or one of our account that a sandbox hides."""
    with suppress(FileNotFoundError, ProcessLookupError):  # it has exited
        try:
            is_server = SERVER.match(_read(f"{process}/cmdline"))
            return bool(is_server) and os.path.samefile(f"{process}/cwd", data)
        except PermissionError:
            return os.stat(process).st_uid == os.geteuid()
    return False


def _configs(folder: str) -> set[str]:
    """Return the configuration files in a folder; none if it belongs to another account."""
    paths = _entries(folder) if os.access(folder, os.R_OK) else ()
    return {os.path.realpath(path) for path in paths if path.endswith(".conf")}


def _names_directory(config: str, data: str) -> bool:
    """Return True if a file configures a Redis, not a Sentinel, with this `dir`.

    A file that we may not read is for another account's server, whose files are never deleted.
    """
    with suppress(FileNotFoundError, PermissionError):
        text = _read(config)
        folders = re.findall(rb"""(?mi)^\s*dir\s+["']?(/.*?)["']?\s*$""", text)
        if folders and not re.search(rb"(?mi)^\s*sentinel\s", text):
            return os.path.samefile(folders[-1], data)
    return False


def _is_own_file(path: str) -> bool:
    status = os.lstat(path)
    return stat.S_ISREG(status.st_mode) and status.st_uid == os.geteuid()


def _require_closed(path: str) -> None:
    """Take a write lease, which Linux grants only if no other process has the file open.

    Raises:
        OSError: one has, or the file system cannot tell.
    """
    from signal import SIGURG  # only a start with leftovers pays for this import

    with open(path, "rb") as file:
        fcntl.fcntl(file, fcntl.F_SETSIG, SIGURG)  # by default, a broken lease kills its holder
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
