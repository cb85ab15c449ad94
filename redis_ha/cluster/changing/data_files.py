"""Have a running Redis write the data files that it loads at its next start."""

import shlex
import sys
from contextlib import suppress
from pathlib import PurePosixPath
from typing import Any

import redis

from redis_ha.cluster.changing import wait
from redis_ha.cluster.changing.deadline import Deadline
from redis_ha.cluster.judging.data_disks import find_fault
from redis_ha.cluster.judging.storage import (
    DAMAGE,
    FREE_SPACE,
    lost_folder,
    reported_damage,
    rewrite_shortage,
)
from redis_ha.cluster.reading.client import ignoring_refusal, redis_client, send, server_reply
from redis_ha.cluster.state import RedisState, Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import CheckFailed, RedisHaError, ServerRefused, TimedOut, Unreachable
from redis_ha.guard import disk, storage
from redis_ha.guard.survey import REPORTS
from redis_ha.guard.view import NO_REPORT, Report
from redis_ha.nodes import Node, facts
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.wait import timed_out

APPEND_ONLY = "appendonly"
SNAPSHOT, REWRITE = "BGSAVE", "BGREWRITEAOF"
STATUS = {SNAPSHOT: "rdb_last_bgsave_status", REWRITE: "aof_last_bgrewrite_status"}
"""The field of INFO with the result of each command that writes a data file."""
SERVE_STALE_DATA = ("CONFIG", "SET", "replica-serve-stale-data")
REWRITE_STATE = ("aof_enabled", "aof_rewrites", "aof_rewrite_in_progress")
"""The INFO fields of which at least one changes when Redis switches to new files."""
WRITE_S = 3600
"""The longest wait for a data file without progress. Its final fsync has no counter."""
SAVE_POINT = "3600 1"
"""With any save point a Redis writes a snapshot when it stops."""


def begin_append_only(client: redis.Redis, node: Node) -> None:
    """Turn the append-only file on, and wait until it has all data.

    Raises:
        CheckFailed: Redis cannot write it; it stays off.
    """
    with suppress(redis.ResponseError):
        send(client, "CONFIG", "SET", APPEND_ONLY, "yes")
        # Redis repeats a first rewrite that fails.
        if _wait_written(client, node, REWRITE):
            return
        send(client, "CONFIG", "SET", APPEND_ONLY, "no")
    raise _not_written(client, node, f", and `{APPEND_ONLY}` is unchanged")


def write(client: redis.Redis, node: Node, command: str) -> None:
    """Write a data file with one of the commands in `STATUS`, and wait until it is complete.

    Raises:
        CheckFailed: Redis cannot write it.
    """
    _wait_written(client, node, command)
    try:
        start(client, command)
    except redis.ResponseError as error:
        if "already in progress" not in str(error):  # Redis may just have started one itself
            raise _not_written(client, node, f" ({error})") from None
    if not _wait_written(client, node, command):
        raise _not_written(client, node)


def start(client: redis.Redis, command: str) -> None:
    """Start a command in `STATUS`, also on a server that refuses it because it has no master.

    Redis runs the commands of one packet without interruption, so no client reads old data.
    """
    try:
        send(client, command)
    except redis.ResponseError as error:
        if not (server_reply(error) or "").startswith("MASTERDOWN"):
            raise
        pipeline = client.pipeline(transaction=False)
        for words in ((*SERVE_STALE_DATA, "yes"), (command,), (*SERVE_STALE_DATA, "no")):
            send(pipeline, *words)
        _, reply, _ = pipeline.execute(raise_on_error=False)
        if isinstance(reply, redis.ResponseError):
            raise reply from None


def find_damage(client: redis.Redis, node: Node) -> str:
    """Return why a restart could not load all data from the append-only files; "" if it could.

    The result is a key of `DAMAGE`. A rewrite that is running may be about to fix it.
    """
    while storage.is_appending(info := _persistence(client)):
        report = _guard_report(client)
        damage = _inspect_files(client, node, info, report) or reported_damage(info, report)
        if not damage or _is_hidden(node):
            break
        now = _persistence(client)
        if all(now[field] == info[field] for field in REWRITE_STATE):
            return damage  # otherwise a rewrite has replaced the files while they were read
    return ""


def has_lost_folder(client: redis.Redis) -> bool:
    """Return True if a Redis reports that its working directory was deleted."""
    with suppress(redis.ResponseError):
        return client.config_get("dir") == {"dir": ""}
    return False


def _is_hidden(node: Node) -> bool:
    """Return True if a mount hides the files. Those that it shows only seem damaged."""
    with suppress(Unreachable):
        fault = find_fault(node)
        return fault is not None and fault.is_mounted
    return False


def repair(client: redis.Redis, node: Node, damage: str, log: Log) -> None:
    """Have Redis rewrite damaged append-only files, unless a running rewrite replaces them.

    Raises:
        CheckFailed: they are still damaged, so Redis must keep running.
    """
    try:
        if has_lost_folder(client):
            raise CheckFailed(lost_folder(node.name))
        _wait_written(client, node, REWRITE)
        if not find_damage(client, node):
            return
        log(f"{node.name}: {DAMAGE[damage]}; Redis is rewriting them from memory")
        write(client, node, REWRITE)
        if damage := find_damage(client, node):
            raise _not_written(client, node, f" ({DAMAGE[damage]} even after a rewrite)")
    except (redis.RedisError, TimedOut) as error:  # the gate would stop a server that hangs
        problem = f"{DAMAGE[damage]}, and their rewrite did not finish, so Redis keeps running"
        raise CheckFailed(
            f"{problem}: {error}", node=node.name, fix="run the command again"
        ) from None


def repair_if_damaged(client: redis.Redis, node: Node, log: Log) -> None:
    """Check the append-only files, and `repair` them if necessary."""
    if damage := find_damage(client, node):
        repair(client, node, damage, log)


def repair_all(environment: Environment, log: Log) -> None:
    """Repair the files of every Redis that answers.

    Raises:
        CheckFailed: one cannot write them.
    """

    def repair_node(node: Node) -> None:
        with suppress(ServerRefused, Unreachable), redis_client(environment, node) as client:
            repair_if_damaged(client, node, log)

    for_each(environment.redis_nodes, repair_node)


def wait_complete(client: redis.Redis, node: Node, log: Log) -> None:
    """Wait until the append-only files have all data, as they do some time after a full sync.

    Raises:
        CheckFailed: Redis cannot write them.
    """
    _wait_written(client, node, REWRITE)
    repair_if_damaged(client, node, log)


def _inspect_files(client: redis.Redis, node: Node, info: storage.Info, report: Report) -> str:
    """Check the files on the node itself, because its guard may be stopped or too old."""
    settings: Any = client.config_get(*disk.PLACES)
    if not settings["dir"]:  # Redis's reply once its working directory has been deleted
        return storage.MISSING
    folder = PurePosixPath(settings["dir"], settings["appenddirname"])
    path = str(folder / f"{settings['appendfilename']}.manifest")
    try:
        manifest = node.read(path)[path] or ""
        files = [str(folder / name) for name, _, _ in disk.parse_manifest(manifest)]
        sizes = facts.listing(node, "stat", "-Lc", "%s", *files) if files else []
    except (RedisHaError, OSError) as error:
        if report is NO_REPORT and not isinstance(error, Unreachable):
            raise
        return ""  # no access to the files: rely on the guard's check
    return storage.find_damage(info, manifest, [*map(int, sizes)], report.trimmed)


def _guard_report(client: redis.Redis) -> Report:
    names = REPORTS.findall(str(send(client, "CLIENT", "LIST")))
    return next(filter(None, map(Report.parse, names)), NO_REPORT)


def _persistence(client: redis.Redis) -> Any:
    return client.info("persistence")


def prepare_stop(environment: Environment, node: Node, log: Log) -> None:
    """Make sure that a Redis whose data are only in memory writes them before it stops.

    Raises:
        CheckFailed: it cannot write them.
        NoAnswer: it does not answer.
    """
    with ignoring_refusal(), redis_client(environment, node) as client:
        if client.config_get(APPEND_ONLY)[APPEND_ONLY] == "yes":
            return
        if not node.servers.adopted:
            restore_append_only(client, node, log)
        elif not client.config_get("save")["save"]:
            log(f"{node.name}: Redis has no save point; adding one so that it saves when it stops")
            write(client, node, SNAPSHOT)
            send(client, "CONFIG", "SET", "save", SAVE_POINT)


def restore_append_only(client: redis.Redis, node: Node, log: Log) -> None:
    """Turn on an append-only file that an operator has turned off: the next start loads it.

    Raises:
        CheckFailed: Redis cannot write it.
    """
    log(f"{node.name}: the append-only file was turned off; Redis is writing it now")
    begin_append_only(client, node)


def _wait_written(client: redis.Redis, node: Node, command: str) -> bool:
    """Wait until a Redis has written its data; return True if the last such command succeeded."""
    status = STATUS[command]

    def has_ended(info: Any) -> bool:
        is_writing = info["aof_rewrite_in_progress"] or info["rdb_bgsave_in_progress"]
        return not is_writing and (info[status] != "ok" or not info["aof_rewrite_scheduled"])

    def read() -> Snapshot:
        state = RedisState(node.name, node.address, "unknown", 0, 0, info=_persistence(client))
        return Snapshot((state,), (), 0)

    what = f"{node.name} has written its data"
    last = wait.while_progressing(
        read, lambda now: has_ended(now.nodes[0].info), Deadline(WRITE_S), what
    )
    if not has_ended(info := last.nodes[0].info):
        raise timed_out(what, WRITE_S, "it is still writing")
    return bool(info[status] == "ok")


def _not_written(client: redis.Redis, node: Node, detail: str = "") -> CheckFailed:
    """Return the error for a failed write. If the disk is too full, the error says that first."""
    problem = f"cannot write its data, so it was left running{detail}"
    by_hand = ""
    with suppress(redis.RedisError):
        info: Any = client.info()
        if info.get("master_link_status") == "up":
            by_hand = (
                f"; to stop it anyway and rely on the master's data, run `{_stop_command(node)}` "
                f"on {node.name}"
            )
        if shortage := rewrite_shortage(info, _guard_report(client)):
            problem = f"the data disk is too full ({shortage}): Redis {problem}"
            return CheckFailed(problem, node=node.name, fix=FREE_SPACE + by_hand)
    return CheckFailed(problem, server=node.name, fix=f"`{CMD} logs.redis` shows why{by_hand}")


def _stop_command(node: Node) -> str:
    """Return the command that stops a Redis, and kills it if it refuses to exit."""
    if node.is_machine:
        return f"sudo systemctl stop {node.processes.named('redis').unit}"
    _, config, *_ = node.service_flags()
    program = sys.executable, "-m", "supervisor.supervisorctl"
    return shlex.join((*program, "-c", config, "stop", f"{node.name}:redis"))
