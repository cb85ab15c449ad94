"""Query every Redis and every Sentinel of an environment in parallel."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial

from redis_ha import version
from redis_ha.cluster.reading import acl, maintenance, patience, peers, phases, redis_replies
from redis_ha.cluster.reading.client import (
    Server,
    all_servers,
    redis_client,
    server_error,
    with_address,
)
from redis_ha.cluster.reading.config_file import NAMES
from redis_ha.cluster.reading.redis_replies import RedisReplies
from redis_ha.cluster.reading.sentinel import own_user, sentinel_client
from redis_ha.cluster.state import SHARED_SETTINGS, RedisState, SentinelState, Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import Diagnosis, ServerRefused, SeveralFailed, Unreachable, WrongPassword
from redis_ha.guard.view import BLOCKED_USER
from redis_ha.kinds import Kind
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.providers import EXISTING
from redis_ha.roles.users import DEFAULT, REPLICA, SENTINEL

READINGS = 3
"""The most attempts to read all servers without an interruption."""


def read_snapshot(
    environment: Environment,
    running: Collection[str] | None = None,
    *,
    requires_password: bool = True,
) -> Snapshot:
    """Query every Redis and every Sentinel in parallel.

    Args:
        running: the nodes that run, None for all. A stopped node gets no connection and no
            password, because another program may have its address.
        requires_password: fail if one server refuses the password. Otherwise fail only if no
            Redis or no Sentinel accepts it.

    Raises:
        WrongPassword: servers refuse this environment's password.
    """
    names = frozenset(environment.nodes if running is None else running)
    states = _read_states(environment, names)
    nodes = [state for state in states if isinstance(state, RedisState)]
    sentinels = tuple(state for state in states if isinstance(state, SentinelState))
    _check_password(nodes, sentinels, of_all=requires_password)
    settings = environment.topology.sentinel
    watched = settings.quorum, settings.down_after_ms, settings.failover_timeout_ms
    return Snapshot(
        redis_replies.with_busy_time(_with_lag(nodes), sentinels),
        sentinels,
        settings.quorum,
        dict(zip(SHARED_SETTINGS, watched, strict=True)),
        frozenset(environment.nodes) - names,
    )


def _read_states(
    environment: Environment, running: Collection[str]
) -> list[RedisState | SentinelState]:
    """Read all servers, and again if a patient command was held up: the other replies are old."""
    for _ in range(READINGS):
        interruptions = patience.interruptions()
        states = for_each(all_servers(environment), partial(_read_state, environment, running))
        if patience.interruptions() == interruptions:
            break
    return [*states.values()]


def _check_password(*groups: Sequence[RedisState | SentinelState], of_all: bool) -> None:
    """Check that all servers accept the password, or at least one of each group."""
    errors = {
        state.name: WrongPassword(state.refusal)
        for states in groups
        if of_all or not any(map(_has_answered, states))
        for state in states
        if state.is_locked and state.refusal
    }
    if errors:
        raise SeveralFailed.of(errors)


def _check_default_user(
    environment: Environment, role: str, server: str, users: Iterable[str]
) -> None:
    """Check the password of `default` if this tool has logged in as another user.

    Otherwise `provision` with a forgotten variable would replace the password of applications.

    Raises:
        WrongPassword: it is not the password of this environment.
    """
    accounts = environment.accounts
    if not accounts.has_users:
        return
    hashes = {rule for rule in acl.parse_users(users).get(DEFAULT, ()) if rule.startswith("#")}
    if hashes and hashes.isdisjoint(accounts.rule(role).split()):
        raise server_error(server, "", f"WRONGPASS for the user `{DEFAULT}`")


def _has_answered(state: RedisState | SentinelState) -> bool:
    if isinstance(state, RedisState):
        return state.role in ("master", "replica")
    return state.error is None


def _read_state(
    environment: Environment, running: Collection[str], server: Server
) -> RedisState | SentinelState:
    node = server.node
    if server.role == "redis":
        down = RedisState(node.name, node.address, "down", server.port, node.spec.priority)
        return _redis_state(environment, node, down) if node.name in running else down
    if node.name in running:
        return _sentinel_state(environment, node, server.port)
    error = Diagnosis(
        f"does not answer: {node.name} is not running", server.name, node.name, kind=Kind.DOWN
    )
    return SentinelState(node.name, server.port, None, False, error=error)


def _redis_state(environment: Environment, node: Node, down: RedisState) -> RedisState:
    try:
        with redis_client(environment, node) as client:
            account = environment.accounts.of("redis", SENTINEL).user or DEFAULT
            replies = redis_replies.ask_redis(client, account, own_user(environment, "redis"))
            replies = redis_replies.with_hidden(
                client, replies, environment.topology.redis.directives
            )
            if replies.priority == 0:
                down = maintenance.explain_priority(client, down)
        server = with_address(node.name, node.address, down.port)
        _check_default_user(environment, "redis", server, replies.users)
    except ServerRefused as error:
        is_busy = error.reply.startswith(redis_replies.BUSY)
        return replace(
            down,
            role="unknown",
            refusal=replace(error.diagnosis, node=node.name),
            stays_refused=not error.diagnosis.is_temporary,
            is_locked=isinstance(error, WrongPassword),
            busy_s=redis_replies.function_s(environment, node) if is_busy else None,
        )
    except Unreachable:
        return down
    _record_loads(environment, down, replies.info)
    return _running_state(environment, down, replies)


def _record_loads(environment: Environment, server: RedisState, info: phases.Info) -> None:
    """Allow a longer silence to a server that loads or syncs, and to its syncing replicas."""
    is_loading = info.get("loading") or info.get("master_sync_in_progress")
    syncing = phases.full_syncs(info)
    for node in environment.redis_nodes:
        if silence := Server(node, "redis", environment.redis_port(node)).silence:
            if node.address in syncing or (node.name == server.name and is_loading):
                silence.limit_s = patience.LOADING_S + phases.uncounted_s(info)
            elif node.name == server.name:
                silence.limit_s = patience.HUNG_S


def _running_state(environment: Environment, down: RedisState, replies: RedisReplies) -> RedisState:
    info, is_replica = replies.info, replies.info["role"] == "slave"
    server = version.of_info(info)
    error = redis_replies.write_refusal(replies, len(environment.redis_nodes) - 1)
    return replace(
        down,
        role="replica" if is_replica else "master",
        link=info["master_link_status"] if is_replica else None,
        offset=info["slave_repl_offset"] if is_replica else info["master_repl_offset"],
        version=server.number,
        server=server.product,
        follows=info["master_host"] if is_replica and info.get("master_port") != 0 else None,
        is_syncing=bool(is_replica and info["master_sync_in_progress"]),
        running_priority=replies.priority,
        is_held=_is_held(replies.settings) if "masteruser" in replies.settings else None,
        refusal=replace(error, server=down.name, node=down.name) if error else None,
        stays_refused=bool(error and not error.is_temporary),
        denials=tuple(
            replace(denial, is_managed=environment.accounts.has_users and denial.user == SENTINEL)
            for denial in replies.denials
        ),
        refused_login_s=replies.refused_login_s,
        serves=replies.replicas,
        settings=_released(environment, replies),
        users=replies.users,
        clock_s=replies.clock_s,
        info=info,
    )


def _is_held(settings: Mapping[str, str]) -> bool:
    return settings.get("masteruser", "").partition(":")[0] == BLOCKED_USER


def _released(environment: Environment, replies: RedisReplies) -> Mapping[str, str]:
    """Return a held server's settings with the login that its guard sets when it may sync."""
    if not _is_held(settings := replies.settings):
        return settings
    _, has_user, user = settings["masteruser"].partition(":")
    if not has_user and environment.choice.name == EXISTING:  # no inventory lists its users
        user = REPLICA if REPLICA in acl.parse_users(replies.users) else ""
    elif not has_user:
        user = environment.accounts.of("redis", REPLICA).user
    password = "" if settings["masterauth"] == BLOCKED_USER else settings["masterauth"]
    login = {"masteruser": user, "masterauth": password}
    return {name: login.get(NAMES.get(name, name), value) for name, value in settings.items()}


def _with_lag(nodes: list[RedisState]) -> tuple[RedisState, ...]:
    offsets = [node.offset for node in nodes if node.role == "master" and node.offset is not None]
    newest = max(offsets, default=None)

    def lag(node: RedisState) -> int | None:
        return None if newest is None or node.offset is None else max(0, newest - node.offset)

    return tuple(replace(node, lag_bytes=lag(node)) for node in nodes)


def _sentinel_state(environment: Environment, node: Node, port: int) -> SentinelState:
    try:
        with sentinel_client(environment, node, port) as sentinel:
            info = sentinel.info()
        server = with_address(f"Sentinel {node.name}:{port}", node.address, port)
        _check_default_user(environment, "sentinel", server, info.users)
    except ServerRefused as error:
        refusal = replace(error.diagnosis, node=node.name)
        state = SentinelState(node.name, port, None, False, error=refusal, refusal=refusal)
        return replace(state, is_locked=isinstance(error, WrongPassword))
    except Unreachable as error:
        silence = replace(error.diagnosis, node=node.name, kind=error.diagnosis.kind or Kind.DOWN)
        return SentinelState(node.name, port, None, False, error=silence)
    master = info.master
    master_node = environment.node_at(master["ip"], master["port"])
    names = peers.ServerNames(environment)
    return SentinelState(
        node.name,
        port,
        master_node.name if master_node else None,
        info.quorum_problem is None,
        epoch=int(master["config-epoch"]),
        replicas=names.known_replicas(info.replicas),
        known_sentinels=int(master["num-other-sentinels"]) + 1,
        is_in_tilt=info.is_in_tilt,
        myid=info.myid,
        settings={name: int(master[name]) for name in SHARED_SETTINGS},
        master_seen=names.known_server(master),
        replicas_seen=tuple(map(names.known_server, info.replicas)),
        peers_seen=tuple(map(names.known_server, info.peers)),
        refused_login_s=info.refused_login_s,
        strangers=(
            *names.unexpected("replica", info.replicas),
            *names.unexpected("Sentinel", info.peers),
        ),
        running={**info.settings, **master},
        users=info.users,
        uptime_s=info.uptime_s,
        server_version=info.server_version,
        clients=info.clients,
        max_clients=info.max_clients,
    )
