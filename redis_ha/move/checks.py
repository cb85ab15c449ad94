"""Reasons to refuse a move. No check changes the source."""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from ipaddress import ip_address

from redis_ha import ports, version
from redis_ha.errors import NotApplicable, ServerRefused, Unreachable
from redis_ha.inventory.access import Access
from redis_ha.kinds import Kind
from redis_ha.move.source import (
    CLOSED,
    MAX_LAG,
    MIN_REPLICAS,
    NAME,
    Info,
    Source,
    SourceAddress,
    data_bytes,
    error_reply,
)
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.unfinished_move import PURGE, MoveRecord
from redis_ha.places import CMD
from redis_ha.providers import local
from redis_ha.provision import capacity
from redis_ha.text import MIB

OLDEST = (6, 2, 7)
"""In older versions, scripts ignore `min-replicas-to-write`."""
WITH_DUMP = (
    f"move in with a dump: run `{CMD} up`, test a dump with `{CMD} restore FILE --check`, then "
    f"stop the source and load its last dump with `{CMD} restore FILE`"
)
ABANDON_WITH_DUMP = f"run {PURGE}, and {WITH_DUMP}"
BUNDLED_MODULES = {
    "ReJSON": ("json.",),
    "bf": ("bf.", "cf.", "cms.", "topk.", "tdigest."),
    "search": ("ft.", "_ft."),
    "timeseries": ("ts.",),
    "vectorset": ("vadd", "vsim"),
}
"""The modules that Redis's official image always loads, with the prefixes of their commands."""
PROBES = {
    "+info": ("INFO", "server"),
    "+ping": ("PING",),
    "+replconf": ("REPLCONF", "capa", "eof"),
    "+psync": ("PSYNC", "?", "-1", "FAILOVER"),
    "+config|get": ("CONFIG", "GET", MIN_REPLICAS),
    "+config|set": ("CONFIG", "SET", MIN_REPLICAS, "invalid"),
}
"""A harmless command for each permission that a move needs. A server checks the permission before
it rejects the invalid arguments."""


def require_suitable(
    environment: Environment, source: Source, record: MoveRecord, *, may_evict: bool
) -> Info:
    """Check what the source and the inventory show; return the source's INFO.

    Raises:
        NotApplicable: this source cannot be copied to this set.
    """
    if source.address.has_tls and not environment.topology.table(Access).tls:
        raise NotApplicable(
            "`rediss://` needs a set with TLS",
            fix=f"set `access.tls = true`, use a plain port of the source, or {WITH_DUMP}",
        )
    info = read_info(source)
    _refuse(_kind_problems(info))
    _require_permissions(source, *PROBES)
    _refuse(_setting_problems(source, record))
    if environment.choice.name == local.LocalProvider.name:
        _require_loadable("this machine", local.find_server()[1], version.of_info(info))
    require_room(environment, {NAME: info}, may_evict=may_evict)
    return info


def read_info(source: Source) -> Info:
    """Return the source's INFO, or name the permission that is missing for it."""
    _require_permissions(source, "+info")
    return source.info("all")


def _refuse(problems: Iterator[tuple[str, str]]) -> None:
    for problem, fix in problems:
        raise NotApplicable(problem, server=NAME, fix=fix)


def _require_permissions(source: Source, *rules: str) -> None:
    with source.connect() as client:
        replies = {rule: error_reply(client, *PROBES[rule]) for rule in rules}
    for rule, reply in replies.items():
        if re.search("unknown command|unknown subcommand", reply, re.IGNORECASE):
            problem = f"has disabled or renamed {PROBES[rule][0]}, as hosted services do"
            raise NotApplicable(problem, server=NAME, fix=WITH_DUMP)
    if denied := [rule for rule, reply in replies.items() if reply.startswith("NOPERM")]:
        user = source.address.user or "default"
        raise NotApplicable(
            f"denies the user {user} commands that a move needs",
            server=NAME,
            fix=f"run `ACL SETUSER {user} {' '.join(denied)}` there, or name another user",
        )


def _kind_problems(info: Info) -> Iterator[tuple[str, str]]:
    mode = info.get("redis_mode") or info.get("server_mode")
    if mode == "sentinel":
        yield "is a Sentinel", "use its master instead"
    if mode == "cluster":
        yield "is part of a cluster", "only a single master can be copied"
    if info["role"] != "master":
        yield (
            "is a replica",
            f"use its master, {info['master_host']}:{info['master_port']}",
        )
    if (found := version.of_info(info)).numbers < OLDEST:
        yield f"runs {found}, and a move needs 6.2.7 or newer", f"upgrade it, or {WITH_DUMP}"


def _setting_problems(source: Source, record: MoveRecord) -> Iterator[tuple[str, str]]:
    if source.setting(MAX_LAG) == "0":
        yield (
            f"has `{MAX_LAG} 0`, so its writes cannot be stopped for the switch",
            f"run `CONFIG SET {MAX_LAG} 10` there",
        )
    if source.setting(MIN_REPLICAS) == str(CLOSED):
        yield (
            "is still closed by an earlier move, and that set may have newer data",
            f"to copy it anyway, first run `{record.reopen_command}`",
        )
    # A replica always presents its certificate, and the source does not know the set's CA.
    if source.address.has_tls and source.setting("tls-auth-clients") != "no":
        yield (
            "checks client certificates",
            f"run `CONFIG SET tls-auth-clients no` there, or {WITH_DUMP}",
        )


def require_room(environment: Environment, infos: Mapping[str, Info], *, may_evict: bool) -> None:
    """Check that the data of these servers fit the set's databases and memory.

    A replica ignores `maxmemory`, so its promotion would evict whatever exceeds the limit.
    """
    settings = environment.topology.redis
    for name, info in infos.items():
        if highest := [n for n in capacity.databases_in_use(info) if n >= settings.databases]:
            raise NotApplicable(
                f"has keys in database {max(highest)}",
                server=name,
                fix=f"set `redis.databases` to at least {max(highest) + 1}",
            )
        needed = data_bytes(info) + settings.backlog_bytes
        if not 0 < settings.maxmemory_bytes < needed:
            continue
        evictable = _evictable_share(info, settings.maxmemory_policy)
        if not (may_evict and evictable):
            evict = ", or accept evictions with `--evict`" if evictable == 1 else ""
            refusal = f"; with {settings.maxmemory_policy} the set could refuse all writes"
            raise NotApplicable(
                f"the data need {needed / MIB:,.0f} MiB with the replication backlog, and "
                f"`redis.maxmemory` is {settings.maxmemory}{'' if evict else refusal}",
                fix=f"raise it and repeat the command{evict}",
            )


def _evictable_share(info: Info, policy: str) -> float:
    """Return the share of the keys that a policy may evict."""
    if not policy.startswith("volatile"):
        return float(policy.startswith("allkeys"))
    keys = capacity.databases_in_use(info)
    return sum(int(info[f"db{n}"]["expires"]) for n in keys) / max(1, sum(keys.values()))


def require_compatible(source: Info, nodes: Mapping[str, Info]) -> None:
    """Check that each node can load the source's snapshot."""
    for name, info in nodes.items():
        _require_loadable(name, version.of_info(info), version.of_info(source))
        require_modules(name, info, source, ignored=_idle_modules(source))


def require_modules(name: str, node: Info, source: Info, ignored: Iterable[str] = ()) -> None:
    """Check that a node has the source's modules."""
    if missing := ", ".join(sorted(_modules(source) - _modules(node) - {*ignored})):
        raise NotApplicable(
            f"is missing modules that the source has loaded: {missing}",
            server=name,
            fix=f"load them on all nodes and repeat the command; if no application needs them, "
            f"run {PURGE}, delete their keys, restart the source without them, and move again",
        )


def _idle_modules(info: Info) -> Iterator[str]:
    """Yield the bundled modules that no client has called. If one has keys, the sync fails."""
    called = [key.lower().removeprefix("cmdstat_") for key in info if key.startswith("cmdstat_")]
    for module, prefixes in BUNDLED_MODULES.items():
        if called and not any(command.startswith(prefixes) for command in called):
            yield module


def _require_loadable(name: str, reader: version.Version, writer: version.Version) -> None:
    if not reader.loads(writer):
        raise NotApplicable(
            f"has {reader}, which cannot load the data of the source's {writer}",
            server=name,
            fix=f"use nodes with {writer} or newer; {PURGE} removes the current ones",
        )


def _modules(info: Info) -> set[str]:
    return {module["name"] for module in info.get("modules", ())}


def require_node_address(environment: Environment, address: SourceAddress) -> None:
    """Refuse a loopback address if the nodes have a loopback interface of their own."""
    host = address.host
    try:
        is_loopback = ip_address(host).is_loopback
    except ValueError:
        is_loopback = host == "localhost"
    if is_loopback and environment.choice.name in ("docker", "vagrant"):
        raise NotApplicable(
            f"--from: on a node, {host} is the node itself",
            fix="use an address of this machine that the nodes can reach, and add it to the "
            "source's `bind`",
        )


def require_scheme(address: SourceAddress) -> None:
    """Refuse `rediss://` for a port that answers without TLS. No password is sent to it."""
    if not address.has_tls:
        return
    try:
        Source(replace(address, user="", has_tls=False)).accepts_login()
    except Unreachable:
        return
    except ServerRefused as error:
        if error.diagnosis.kind is Kind.TLS:
            return
    raise NotApplicable(
        f"does not use TLS on port {address.port}",
        server=NAME,
        fix="begin its address with redis://, or name its TLS port",
    )


def require_route(first: Node, source: Source) -> None:
    """Check that the first node can connect to the source."""
    endpoint = source.address.endpoint
    if ports.try_from(first, [endpoint])[endpoint] is not ports.Reachability.OPEN:
        raise NotApplicable(
            f"cannot connect to the source at {endpoint}",
            server=first.name,
            fix=f"check the source's `bind`, and allow {first.address} in its firewall; then "
            "repeat the command",
        )


def require_applied(nodes: Mapping[str, Info]) -> None:
    """Check that no node has rejected a command of the replication stream."""
    for name, info in nodes.items():
        if info.get("unexpected_error_replies"):
            raise NotApplicable(
                "could not apply a write of the source, so its copy differs",
                server=name,
                fix=f"`{CMD} logs.redis` shows the command; {ABANDON_WITH_DUMP}",
            )


def sync_cost(source: Source, info: Info) -> str:
    """Return what a full sync needs on the source's machine."""
    size = f"{max(1, info['used_memory'] / MIB):,.0f} MiB"
    is_diskless = source.setting("repl-diskless-sync") == "yes"
    disk = "no disk space" if is_diskless else f"up to {size} of disk space for its snapshot"
    return f"during the full sync, the source needs up to {size} of additional memory, and {disk}"
