"""Let a running Redis write the data files that it loads at its next start."""

from contextlib import suppress
from typing import Any

import redis

from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.errors import CheckFailed, ServerRefused, Unreachable
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.wait import wait_until

APPEND_ONLY = "appendonly"
SNAPSHOT, REWRITE = "BGSAVE", "BGREWRITEAOF"
STATUS = {SNAPSHOT: "rdb_last_bgsave_status", REWRITE: "aof_last_bgrewrite_status"}
"""The field of INFO with the result of each command that writes a data file."""
WRITE_S = 3600
"""The longest wait for a snapshot, or for the first append-only file."""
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
    raise _not_written(node)


def write(client: redis.Redis, node: Node, command: str) -> None:
    """Write a data file by one of `STATUS`, and wait until it is complete.

    Raises:
        CheckFailed: Redis cannot write it.
    """
    _wait_written(client, node, command)
    send(client, command)
    if not _wait_written(client, node, command):
        raise _not_written(node)


def prepare_stop(environment: Environment, node: Node, log: Log) -> None:
    """Let a Redis that has its data only in memory write them, up to its stop.

    Raises:
        CheckFailed: it cannot write them.
    """
    if node not in environment.redis_nodes:
        return
    with suppress(ServerRefused, Unreachable), redis_client(environment, node) as client:
        if client.config_get(APPEND_ONLY)[APPEND_ONLY] == "yes":
            return
        if not node.servers.adopted:
            restore_append_only(client, node, log)
        elif not client.config_get("save")["save"]:
            log(f"{node.name}: Redis has no save point, and gets one until it stops")
            write(client, node, SNAPSHOT)
            send(client, "CONFIG", "SET", "save", SAVE_POINT)


def restore_append_only(client: redis.Redis, node: Node, log: Log) -> None:
    """Turn on an append-only file that an operator has turned off: the next start loads it.

    Raises:
        CheckFailed: Redis cannot write it.
    """
    log(f"{node.name}: Redis runs without its append-only file, and writes it now")
    begin_append_only(client, node)


def _wait_written(client: redis.Redis, node: Node, command: str) -> bool:
    """Wait until a Redis has written its data; say whether the last such command succeeded."""
    status = STATUS[command]

    def has_ended(info: Any) -> bool:
        is_writing = info["aof_rewrite_in_progress"] or info["rdb_bgsave_in_progress"]
        return not is_writing and (info[status] != "ok" or not info["aof_rewrite_scheduled"])

    info = wait_until(
        lambda: client.info("persistence"),
        accept=has_ended,
        show=lambda _: "it still writes",
        what=f"{node.name} has written its data",
        timeout_s=WRITE_S,
    )
    return bool(info[status] == "ok")


def _not_written(node: Node) -> CheckFailed:
    return CheckFailed(
        f"cannot write its data, so it keeps running, and `{APPEND_ONLY}` stays as it was",
        server=node.name,
        fix=f"`{CMD} logs.redis` has the reason",
    )
