"""Read the state of a Redis, and whether it accepts connections and writes."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

import redis

from redis_ha.cluster.reading import acl, logs
from redis_ha.cluster.reading.client import HINTS, redis_client, send, server_reply
from redis_ha.cluster.reading.sentinel import PING_S
from redis_ha.cluster.state import MissingPermission, RedisState, SentinelState
from redis_ha.errors import Diagnosis, RedisHaError, ServerRefused, Unreachable
from redis_ha.guard.connection import pairs
from redis_ha.kinds import Kind
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.roles.users import BACKUP, DEFAULT, MONITOR
from redis_ha.text import MIB
from redis_ha.wait import now_s


@dataclass(frozen=True)
class RedisReplies:
    """The replies of one Redis.

    Args:
        info: INFO, parsed by redis-py.
        settings: CONFIG GET, with passwords; empty if it is not permitted.
        denials: the permissions that the Sentinels' user is missing.
        refused_login_s: the seconds since the last refused login.
        users: ACL LIST; empty if it is not permitted.
        clock_s: as in `RedisState`.
        write_error: its reply to a write, if the settings are unknown and it refuses.
    """

    info: Mapping[str, Any]
    settings: Mapping[str, str]
    denials: tuple[MissingPermission, ...] = ()
    refused_login_s: float | None = None
    users: tuple[str, ...] = ()
    clock_s: float | None = None
    write_error: str = ""

    def number(self, setting: str) -> int | None:
        """Return a setting as a number, None if it is unknown."""
        value = self.settings.get(setting)
        return int(value) if value else None

    @property
    def priority(self) -> int | None:
        """Return its `replica-priority`, None if it is unknown."""
        priority: int | None = self.info.get("slave_priority", self.number("replica-priority"))
        return priority

    @property
    def replicas(self) -> tuple[str, ...]:
        """Return the addresses and ports that its replicas announce."""
        return tuple(replica_states(self.info))


def replica_entries(info: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the entries of INFO about the replicas of a server."""
    names = (f"slave{number}" for number in range(int(info.get("connected_slaves", 0))))
    return [info[name] for name in names if name in info]


def replica_states(info: Mapping[str, Any]) -> dict[str, str]:
    """Return the states of a server's replicas, such as `online`, by address and port."""
    return {f"{entry['ip']}:{entry['port']}": entry["state"] for entry in replica_entries(info)}


def ask_redis(client: redis.Redis, account: str = DEFAULT, user: str | None = None) -> RedisReplies:
    """Query a Redis for a snapshot.

    Args:
        account: the ACL user of the Sentinels.
        user: the client's ACL user, if redis-ha manages it. Only permitted commands are sent.

    Raises:
        redis.RedisError: it does not answer, or refuses INFO.
    """
    if user == BACKUP:
        return RedisReplies(client.info("everything"), {})
    pipeline = client.pipeline(transaction=False)
    pipeline.info("everything")
    if user == MONITOR:
        pipeline.acl_users()
    else:
        pipeline.config_get("*")
        pipeline.acl_list()
    acl.add_rights(pipeline, account)
    sent_s = now_s()
    info, *rest = pipeline.execute(raise_on_error=False)
    settings, users, *rights = [None, *rest] if user == MONITOR else rest
    if user == MONITOR and isinstance(users, list):  # it gets the names without their rules
        users = [f"user {name}" for name in users]
    if isinstance(info, redis.RedisError):
        raise info
    if "role" not in info:  # Redis 5 does not support INFO everything
        info = client.info("all")
    return RedisReplies(
        info,
        settings if isinstance(settings, dict) else {},
        acl.read_rights(client, rights, account),
        acl.refused_login_s(rights[acl.ACL_LOG]),
        tuple(users) if isinstance(users, list) else (),
        logs.clock_of_info(info, sent_s),
        "" if isinstance(settings, dict) else _write_error(client, info),
    )


def with_hidden(client: redis.Redis, replies: RedisReplies, names: Iterable[str]) -> RedisReplies:
    """Add those of the named settings that `CONFIG GET *` omits, such as `key-load-delay`."""
    settings = dict(replies.settings)
    for name in {*names} - settings.keys() if settings else ():
        settings |= {str(key): str(value) for key, value in client.config_get(name).items()}
    return replace(replies, settings=settings)


PROBE = "redis-ha:probe"
"""A key that never exists."""


def _write_error(client: redis.Redis, info: Mapping[str, Any]) -> str:
    """Return the reply of a server that refuses writes for a reason that INFO does not show.

    A server checks a write when it queues it, so nothing is executed.
    """
    try:
        if info.get("rdb_last_bgsave_status") == "err":
            client.ping()
        if info["role"] == "master" and "min_slaves_good_slaves" in info:
            send(client, "MULTI")
            try:
                send(client, "DEL", PROBE)
            finally:
                send(client, "DISCARD")
    except redis.ResponseError as error:
        return server_reply(error) or ""
    return ""


def write_refusal(replies: RedisReplies, replicas: int) -> Diagnosis | None:
    """Return why clients cannot connect or write.

    With several reasons, return the one that clients get: the rules follow the order of the
    server's own checks. A replica with a full disk counts too: as master it would reject writes.

    Args:
        replicas: the number of replicas of a master if all nodes run.
    """
    is_master = replies.info["role"] == "master"
    return (
        _loading_error(replies)
        or _connection_error(replies)
        or (memory_error(replies.info) if is_master else None)
        or _disk_error(replies)
        or (_replica_error(replicas, replies) if is_master else None)
    )


def evictable(info: Mapping[str, Any]) -> int:
    """Return the number of keys that the eviction policy may delete."""
    policy = str(info.get("maxmemory_policy", "noeviction"))
    if policy == "noeviction":
        return 0
    return key_count(info, "expires" if policy.startswith("volatile") else "keys")


def key_count(info: Mapping[str, Any], field: str) -> int:
    """Return the number of all `keys`, or of the keys with a TTL (`expires`)."""
    return sum(int(database[field]) for database in keyspace(info).values())


def keyspace(info: Mapping[str, Any]) -> dict[int, Mapping[str, int]]:
    """Return `keys`, `expires` and `avg_ttl` of each database that has keys, by its number."""
    return {int(key[2:]): info[key] for key in info if key.startswith("db") and key[2:].isdigit()}


def memory_counted(info: Mapping[str, Any]) -> int:
    """Return the bytes that count for `maxmemory`: without the buffers of replicas."""
    return int(info.get("used_memory", 0)) - int(info.get("mem_not_counted_for_evict", 0))


def _loading_error(replies: RedisReplies) -> Diagnosis | None:
    if not replies.info.get("loading"):
        return None
    percent = replies.info.get("loading_loaded_perc", 0)
    return replace(
        HINTS["LOADING"], problem=f"is loading its data, {percent} % so far (LOADING)", fix=""
    )


def _connection_error(replies: RedisReplies) -> Diagnosis | None:
    clients, limit = replies.info.get("connected_clients", 0), replies.info.get("maxclients")
    if not limit or clients < limit:
        return None
    problem = f"refuses new connections: {clients} of `maxclients` {limit} are in use"
    return Diagnosis(problem, fix="close some connections or raise the limit", kind=Kind.MAXCLIENTS)


def _replica_error(replicas: int, replies: RedisReplies) -> Diagnosis | None:
    needed = replies.number("min-replicas-to-write") or 0
    good = replies.info.get("min_slaves_good_slaves")
    if replies.write_error.startswith("NOREPLICAS"):
        reason = f"{good} replicas are in sync, fewer than `min-replicas-to-write`"
    elif good is not None and good < needed:
        lag_s = replies.number("min-replicas-max-lag")
        reason = (
            f"{good} replicas have answered within {lag_s} s, "
            f"but `min-replicas-to-write` is {needed}"
        )
    else:
        return None
    problem = f"rejects writes: {reason} (NOREPLICAS)"
    if needed > replicas or 0 < replicas <= int(good or 0):
        return Diagnosis(problem, fix=f"set it to {replicas} at most", kind=Kind.MIN_REPLICAS)
    copying = [place for place, state in replica_states(replies.info).items() if state != "online"]
    if copying and int(good or 0) + len(copying) >= needed:
        fix = f"writes resume after the full sync to {', '.join(copying)}"
        return Diagnosis(problem, fix=fix, kind=Kind.WAITS_FOR_COPY, is_temporary=True)
    return replace(HINTS["NOREPLICAS"], problem=problem, fix=f"`{CMD} up` starts missing nodes")


def _disk_error(replies: RedisReplies) -> Diagnosis | None:
    """Return the failed save that stops writes. Such a server refuses the PING of Sentinels too."""
    info, settings = replies.info, replies.settings
    stops = settings.get("stop-writes-on-bgsave-error") == "yes" and settings.get("save")
    if info.get("aof_last_write_status") == "err":
        reason = "it could not write its append-only file"
    elif info.get("rdb_last_bgsave_status") == "err" and (
        stops or "MISCONF" in replies.write_error
    ):
        reason = "its last snapshot failed"
    else:
        return None
    rejects = "rejects" if info["role"] == "master" else "would reject"
    return replace(HINTS["MISCONF"], problem=f"{rejects} writes: {reason} (MISCONF)")


def memory_error(info: Mapping[str, Any]) -> Diagnosis | None:
    """Return why a server has no memory for the writes of clients, None if it has."""
    limit, used = int(info.get("maxmemory", 0)), memory_counted(info)
    if not limit or used <= limit or evictable(info):
        return None
    policy = info.get("maxmemory_policy")
    return replace(
        HINTS["OOM"],
        problem=f"rejects writes that need memory: {used / MIB:.1f} MiB are in use, `maxmemory` "
        f"is {limit / MIB:.1f} MiB and nothing can be evicted ({policy}) (OOM)",
        fix=f"{HINTS['OOM'].fix}; {room_for_cache(info)}",
    )


def room_for_cache(info: Mapping[str, Any]) -> str:
    """Return the advice for a cache that cannot be evicted. INFO cannot show what is beside it."""
    lifetime = "a lifetime on its keys"
    if info.get("maxmemory_policy") == "noeviction":
        lifetime += " and `volatile-ttl`"
    return (
        f"a cache needs {lifetime} (sessions and locks that expire sooner are evicted first), or a "
        "named set of its own with an `allkeys` policy (any key there can be evicted)"
    )


BUSY = "BUSY"
FUNCTION = "FUNCTION KILL"
"""Part of the reply of a server that is busy with a function; for a script it is SCRIPT KILL."""
MODULE = "module command"
UNKILLABLE = "UNKILLABLE"
FINISHED = "NOTBUSY"


def function_s(environment: Environment, node: Node) -> float:
    """Return the run time of the current function in seconds, 0 for a script."""
    with suppress(Unreachable, ServerRefused), redis_client(environment, node, name=None) as client:
        if running := pairs(send(client, "FUNCTION", "STATS"))["running_script"]:
            return int(pairs(running)["duration_ms"]) / 1000
    return 0.0


def with_busy_time(
    nodes: Iterable[RedisState], sentinels: Iterable[SentinelState]
) -> tuple[RedisState, ...]:
    """Return the nodes, each busy one with a lower bound for how long it has been busy.

    For a script this is the time since its last reply to a Sentinel.
    """
    servers = [server for sentinel in sentinels for server in sentinel.servers_seen]

    def with_time(node: RedisState) -> RedisState:
        if node.busy_s is None:
            return node
        ages_s = [server.unheard_s for server in servers if server.node == node.name]
        busy_s = max(node.busy_s, min(ages_s, default=0.0) - PING_S)
        duration = f" for at least {int(busy_s)} s" if busy_s >= PING_S else ""
        problem = f"{HINTS[BUSY].problem}{duration} (BUSY)"
        refusal = replace(HINTS[BUSY], problem=problem, server=node.name, node=node.name)
        return replace(node, busy_s=round(busy_s, 1), refusal=refusal)

    return tuple(map(with_time, nodes))


def kill_script(environment: Environment, node: Node) -> bool:
    """Kill the script or function that keeps a Redis busy; return False if there is none.

    Raises:
        RedisHaError: the server cannot kill it; the message gives the alternatives.
    """
    reply = _ping_error(environment, node)
    if not reply.startswith(BUSY):
        return False
    if MODULE in reply:
        raise RedisHaError("is busy with a module command: wait for it to finish", server=node.name)
    try:
        with redis_client(environment, node, name=None) as client:
            send(client, *(FUNCTION if FUNCTION in reply else "SCRIPT KILL").split())
    except ServerRefused as error:
        if error.reply.startswith(FINISHED):
            return False
        if error.reply.startswith(UNKILLABLE):
            raise RedisHaError(
                "is busy with a script that has already written, so it cannot be killed: wait for "
                "it to finish, or send SHUTDOWN NOSAVE, which discards the script's writes and all "
                f"others that are not on disk yet, then run `{CMD} heal` again",
                server=node.name,
            ) from None
        raise
    return True


def _ping_error(environment: Environment, node: Node) -> str:
    """Return the error reply of a Redis, an empty one if it has none or does not answer."""
    try:
        with suppress(Unreachable), redis_client(environment, node) as client:
            client.ping()
    except ServerRefused as error:
        return error.reply
    return ""
