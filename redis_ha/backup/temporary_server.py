"""Load data into a temporary server, and return the fields of `trial.Trial`.

This module also runs on nodes: Python 3.9, standard library only. The server has no port. It loads
as a replica without a master, so it neither evicts nor expires keys meanwhile.
"""

from __future__ import annotations

import argparse
import glob
import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, suppress
from functools import lru_cache
from pathlib import Path
from typing import Any

from redis_ha.backup.merge.protocol import Client, Command, Refused
from redis_ha.guard import mark

DATA_SETTINGS = re.compile(
    r"\s*(databases|maxmemory|loadmodule|rename-command|rdbchecksum|sanitize-dump-payload"
    r"|rdb-version-check|[\w-]+\.[\w.-]+"  # the settings of modules have a dot
    r"|proto-max-bulk-len|list-compress-depth|hll-\S+|(hash|list|set|zset|stream-node)-max-\S+)\s",
    re.IGNORECASE,
)
"""The lines of a configuration that decide whether data load, and how much memory they take."""
PREFIX, SOCKET, LOG, DUMP = "redis-ha-try.", "socket", "log", "trial.snapshot"
OWN_SETTINGS = (
    *("port 0", f"unixsocket {SOCKET}", "replicaof 127.0.0.1 0"),
    *('save ""', f"dbfilename {DUMP}", "aof-load-truncated no"),
    *("notify-keyspace-events Ex", "client-output-buffer-limit pubsub 0 0 0"),
)
PROMOTION = (
    ("CONFIG", "SET", "maxmemory", 0),
    ("CONFIG", "SET", "appendonly", "no"),
    ("REPLICAOF", "NO", "ONE"),
)
"""After these commands the server removes expired keys. It evicts none, and writes no file."""
VISIT_KEYS = "local at = '0' repeat at = redis.call('SCAN', at, 'COUNT', 1000)[1] until at == '0'"
STARTED = "Server initialized"
LOG_WARNING = re.compile(r"^\d+:\w .*? # (?!WARNING|Warning)(.+)", re.MULTILINE)
WRONG_DATABASE = "DB index is out of range"
"""The server only logs this, and applies the next commands of the file to another database."""
FAILED_COMMAND = re.compile(r"== CRITICAL == .*?: ('.*)")
MEMORY_SHARE = 0.75
"""The share of the machine's available memory that the server may take."""
REPLY_S, INTERVAL_S = 600, 0.02
SLOWEST_BYTES_PER_S = 1 << 20
"""A command that visits all keys gets more time than `REPLY_S`, at this rate."""
PROGRESS = "progress "
"""Starts a line of output with the phase, the amount done and the total, as JSON."""
Info = dict[str, str]


def parse_options(args: Sequence[str]) -> argparse.Namespace:
    """Return the options of a command line."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("files", nargs="+", type=Path, help="a snapshot, or append-only files")
    parser.add_argument("--manifest", help="the lines that list the append-only files")
    parser.add_argument("--server", required=True, help="the program")
    parser.add_argument("--databases", required=True, help="unless the configuration has a number")
    parser.add_argument("--config", type=Path, help="the configuration of the real server")
    parser.add_argument("--account", help="USER:GROUP of the server; it gets the files")
    parser.add_argument("--snapshot", type=Path, help="replace the files by this snapshot of them")
    parser.add_argument("--memory", type=float, default=spare_memory(), help="a limit in bytes")
    parser.add_argument("--progress", action="store_true", help="print how far the load is")
    return parser.parse_args(args)


def spare_memory() -> float:
    """Return the bytes that the server may take without harming other programs."""
    with suppress(OSError):
        if kib := re.search(r"MemAvailable: +(\d+)", Path("/proc/meminfo").read_text()):
            return int(kib[1]) * 1024 * MEMORY_SHARE
    return float("inf")


def data_settings(config: Path | None) -> Iterator[str]:
    """Yield the `DATA_SETTINGS` of a file and of the files that it includes."""
    if config is None or not config.is_file():
        return
    for line in config.read_text(errors="replace").splitlines():
        if DATA_SETTINGS.match(line):
            yield line
        elif line.lower().split()[:1] == ["include"]:
            for path in sorted(glob.glob(shlex.split(line)[1])):  # noqa: PTH207 - it is absolute
                yield from data_settings(Path(path))


def count_databases(options: argparse.Namespace) -> int:
    """Return the number of databases that the real server has."""
    lines = (line.lower().replace('"', "").split() for line in data_settings(options.config))
    return int([options.databases, *(args[1] for args in lines if args[0] == "databases")][-1])


def start(
    options: argparse.Namespace, stack: ExitStack, settings: Sequence[str]
) -> subprocess.Popen[bytes]:
    """Start the server in a new folder, which becomes the current one.

    It inherits the open files, because their folder is private. For a snapshot it works beside that
    folder, where the disk has room.
    """
    files = [stack.enter_context(path.open("rb")) for path in options.files]
    lines = [f"databases {options.databases}", *data_settings(options.config), *OWN_SETTINGS]
    lines += settings
    server = Path(shutil.which(options.server) or options.server).absolute()
    place = options.snapshot and options.snapshot.parents[1]
    folder = stack.enter_context(tempfile.TemporaryDirectory(prefix=PREFIX, dir=place))
    stack.callback(os.chdir, Path.cwd())
    os.chdir(folder)
    data = Path("appendonlydir" if options.manifest else ".")
    data.mkdir(exist_ok=True)
    for file, path in zip(files, options.files):  # noqa: B905 - Python 3.9
        (data / (path.name if options.manifest else DUMP)).symlink_to(f"/dev/fd/{file.fileno()}")
    if options.manifest:
        (data / "appendonly.aof.manifest").write_text(options.manifest)
        lines.append("appendonly yes")
    Path("server.conf").write_text("\n".join([*lines, ""]))
    return subprocess.Popen(
        [server, "server.conf"],
        stdin=subprocess.DEVNULL,
        stdout=stack.enter_context(Path(LOG).open("wb")),
        stderr=subprocess.STDOUT,
        pass_fds=[file.fileno() for file in files],
        **hand_over(options.account),
    )


def hand_over(account: str | None) -> dict[str, Any]:
    """Give the current folder to an account; return the options of a process that runs as it."""
    if not account:
        return {}
    user, group = account.split(":")
    for path in (Path(), *Path().rglob("*")):
        shutil.chown(path, user, group)
    return {"user": user, "group": group, "extra_groups": []}


def connect(timeout_s: float | None = None) -> Client:
    """Return a connection to the server in the current folder."""
    with ExitStack() as stack:
        connection = stack.enter_context(socket.socket(socket.AF_UNIX))
        connection.settimeout(timeout_s)
        connection.connect(SOCKET)
        stack.pop_all()
    return Client(connection)


def read_info(*commands: Command, size: int = 0) -> Info:
    """Return INFO of the server, empty if it does not answer.

    Args:
        commands: are sent first, and may fail.
        size: the bytes of memory that they work through.
    """
    with suppress(OSError), closing(connect(REPLY_S + size / SLOWEST_BYTES_PER_S)) as client:
        for command in commands:
            with suppress(Refused):
                client.call(*command)
        return client.info()
    return {}


def read_mark() -> str:
    """Return the guard's mark in the data, empty if they have none."""
    with suppress(OSError), closing(connect(REPLY_S)) as client:
        if isinstance(text := client.call(*mark.READ), bytes):
            return text.decode(errors="replace")
    return ""


@lru_cache(maxsize=1)  # skips repetitions
def report(phase: str, done: int = 0, total: int = 0) -> None:
    """Print the progress for the control machine."""
    sys.stdout.write(f"{PROGRESS}{json.dumps([phase, done, total])}\n")
    sys.stdout.flush()


def count_keys(info: Info) -> dict[str, int]:
    """Return the number of keys in each database."""
    databases = (name for name in info if re.fullmatch(r"db\d+", name))
    return {name[2:]: int(re.findall(r"\d+", info[name])[0]) for name in databases}


def watch(server: subprocess.Popen[bytes], memory: float, *, reports: bool) -> dict[str, Any]:
    """Wait until the server has loaded the data, refuses them, or takes too much memory."""
    info: Info = {}
    while server.poll() is None:
        info = read_info() or info
        if info.get("loading") == "0" or int(info.get("used_memory", 0)) > memory:
            break
        if reports and (total := int(info.get("loading_total_bytes", 0))):
            report("test-loading the data", 100 * int(info["loading_loaded_bytes"]) // total, 100)
        time.sleep(INTERVAL_S)
    log = Path(LOG).read_text(errors="replace")
    if WRONG_DATABASE in log:
        return {"error": "they use more databases than the server has"}
    sizes = {name: info.get(name, 0) for name in ("used_memory", "maxmemory")}
    if info.get("loading") == "0" and int(sizes["used_memory"]) <= memory:
        return {**sizes, "counts": count_keys(info), "failures": FAILED_COMMAND.findall(log)[:1]}
    if server.returncode in (None, -signal.SIGKILL):
        return {**sizes, "obstacle": "the machine has too little free memory"}
    if warning := LOG_WARNING.search(log.partition(STARTED)[2]):
        return {"error": warning[1]}
    return {"obstacle": f"the server does not start: {log.strip()[-200:]}"}


def load(options: argparse.Namespace, stack: ExitStack, *settings: str) -> dict[str, Any]:
    """Start the server, and return what it makes of the data. Closing the stack stops it."""
    server = stack.enter_context(start(options, stack, settings))
    stack.callback(server.kill)
    return watch(server, options.memory, reports=options.progress)


def without_expired(counts: dict[str, int], size: int) -> dict[str, Any]:
    """Make the server remove its expired keys; return the fields that this changes."""
    visits = (
        command
        for database in counts
        for command in (("SELECT", database), ("EVAL", VISIT_KEYS, 0))
    )
    if not (info := read_info(*PROMOTION, *visits, size=size)):
        return {}
    living = {**dict.fromkeys(counts, 0), **count_keys(info)}
    expired = sum(counts.values()) - sum(living.values())
    return {"counts": living, "expired": expired, "used_memory": info["used_memory"]}


def save(options: argparse.Namespace, size: int) -> bool:
    """Replace the files with a snapshot of the server's data; return True on success."""
    report("saving the checked data")
    read_info(["SAVE"], size=size)
    if Path(DUMP).is_symlink() or not Path(DUMP).exists():
        return False
    for path in options.files:
        path.unlink()
    shutil.move(DUMP, options.snapshot)
    return True


def die_first() -> None:
    """Make the OOM killer choose this process and its server before the real server."""
    with suppress(OSError):
        Path("/proc/self/oom_score_adj").write_text("1000")


def main(args: Sequence[str]) -> dict[str, Any]:
    """Return the result for command-line arguments, and leave no server and no folder."""
    options = parse_options(["--progress", *args])
    die_first()
    with ExitStack() as stack:
        result = load(options, stack)
        if "counts" in result:
            size = int(result["used_memory"])
            report("counting the keys")
            result.update(without_expired(result["counts"], size), mark=read_mark())
            result["is_saved"] = bool(options.snapshot) and save(options, size)
        return result
