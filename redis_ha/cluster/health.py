"""Find the problems in a snapshot of the cluster. Nothing here connects to a server."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any

from redis_ha import version
from redis_ha.cluster import acl, peers, redis_replies, replication
from redis_ha.cluster.state import (
    KnownServer,
    MissingPermission,
    RedisState,
    SentinelState,
    Snapshot,
)
from redis_ha.errors import CheckFailed, Diagnosis
from redis_ha.places import CMD
from redis_ha.roles.users import DEFAULT

SOON_S = 3.0
"""The longest time between a refused login and the end of the last connection to the server."""
RECONNECTS_S = 15.0
"""The time that all Sentinels need to reconnect after a start."""
PROVISION = f"`{CMD} provision` sets it"
RENAMED = "renamed_command"
STALE_FACTOR = 10
"""Sentinel promotes no replica that lost its master this many down-after before Sentinel did."""


def blockers(snapshot: Snapshot) -> Iterator[Diagnosis]:
    """Yield every problem that prevents or endangers a failover."""
    yield from cluster_blockers(snapshot)
    for sentinel in snapshot.sentinels:
        if not sentinel.error and (blocker := sentinel_blocker(sentinel, snapshot)):
            yield blocker


def cluster_blockers(snapshot: Snapshot) -> Iterator[Diagnosis]:
    """Yield missing permissions, duplicate Sentinel ids and wrong Sentinel settings."""
    for node in snapshot.nodes:
        yield from _missing_rights(node, denials(node, snapshot))
    for sentinels in _with_same_myid(snapshot):
        yield Diagnosis(
            "have the same myid and count as one",
            f"Sentinels {' and '.join(sentinel.name for sentinel in sentinels)}",
            fix="on one of them, stop Sentinel, take the lines `sentinel myid` and "
            "`sentinel known-sentinel` out of its sentinel.conf, and start it",
            kind="same_myid",
        )
    for sentinel in snapshot.sentinels:
        for name, value in sentinel.settings.items():
            expected = snapshot.watched.get(name, value)
            if value != expected:
                problem = f"runs with {name} {value}, the inventory has {expected}"
                yield _about(sentinel, "sentinel_setting", problem, PROVISION)


def sentinel_blocker(sentinel: SentinelState, snapshot: Snapshot) -> Diagnosis | None:
    """Return why a Sentinel cannot use servers that answer."""
    return _redis_blocker(sentinel, snapshot) or _peer_blocker(sentinel, snapshot)


def _about(state: RedisState | SentinelState, kind: str, problem: str, fix: str = "") -> Diagnosis:
    """Return a problem of one server."""
    if isinstance(state, SentinelState):
        return Diagnosis(problem, f"Sentinel {state.name}", state.node, fix, kind)
    return Diagnosis(problem, state.name, state.name, fix, kind)


def denials(node: RedisState, snapshot: Snapshot) -> list[MissingPermission]:
    """Return the commands that Sentinels cannot run on a Redis for certain.

    Existing Sentinels may have the new name of a renamed command, and no reply tells that.
    """
    return [denial for denial in node.denials if snapshot.watched or not denial.is_unknown]


def renamed_commands(snapshot: Snapshot) -> Iterator[Diagnosis]:
    """Yield the commands whose new names existing Sentinels must have."""
    for node in snapshot.nodes:
        if unknown := [denial for denial in node.denials if denial.is_unknown]:
            problem = f"has no {_commands(unknown)} under this name"
            fix = "check that each sentinel.conf has `sentinel rename-command` for it"
            yield _about(node, RENAMED, problem, fix)


def _missing_rights(node: RedisState, missing: list[MissingPermission]) -> Iterator[Diagnosis]:
    if unknown := [permission for permission in missing if permission.is_unknown]:
        problem = f"has no {_commands(unknown)} for Sentinel, and takes part in no failover"
        fix = "take `rename-command` out of its redis.conf and restart it"
        yield _about(node, RENAMED, problem, fix)
    by_effect = defaultdict(list)
    for permission in missing:
        if not permission.is_unknown:
            by_effect[permission.user, permission.effect].append(permission)
    for (user, effect), denied in by_effect.items():
        problem = f"denies Sentinel's user {user} {_commands(denied)}, and {effect}"
        rules = " ".join(permission.rule for permission in denied)
        kind, fix = "user_rights", f"`ACL SETUSER {user} {rules}` there allows it"
        if user == DEFAULT or denied[0].is_managed:
            kind, fix = "sentinel_rights", f"`{CMD} provision` gives it all rights again"
        yield _about(node, kind, problem, fix)


def _commands(permissions: list[MissingPermission]) -> str:
    return ", ".join(permission.command for permission in permissions)


def _with_same_myid(snapshot: Snapshot) -> list[list[SentinelState]]:
    by_id = defaultdict(list)
    for sentinel in snapshot.sentinels:
        by_id[sentinel.myid].append(sentinel)
    return [sentinels for myid, sentinels in by_id.items() if myid and len(sentinels) > 1]


def _redis_blocker(sentinel: SentinelState, snapshot: Snapshot) -> Diagnosis | None:
    alive = {
        node.name: node
        for node in snapshot.nodes
        if not (node.has_error or denials(node, snapshot))
    }
    lost = {
        server.node: _has_refused_login(alive[server.node], server)
        for server in sentinel.servers_seen
        if server.node and server.node in alive and not server.is_usable
    }
    if protected := ", ".join(name for name in lost if _is_protected(alive[name])):
        problem = f"cannot use {protected}: protected mode refuses other machines"
        return _about(sentinel, "protected", problem, "set a password there")
    return _connection_blocker(
        sentinel,
        lost,
        _has_just_started(sentinel, [alive[name] for name in lost if name]),
        "cannot log in to {names}: its `auth-pass` is wrong there",
        "cannot use {names}, which answers: the network between them is cut, or a command that it "
        "needs is denied",
    )


def _is_protected(node: RedisState) -> bool:
    return node.settings.get("protected-mode") == "yes" and acl.is_open(node.users)


def _peer_blocker(sentinel: SentinelState, snapshot: Snapshot) -> Diagnosis | None:
    duplicates = {peer.name for group in _with_same_myid(snapshot) for peer in group}
    alive = {
        (peer.node, peer.port): peer
        for peer in snapshot.sentinels
        if not peer.error and peer.name not in duplicates
    }
    lost = {
        alive[peer.node, peer.port].name: _has_refused_login(alive[peer.node, peer.port], peer)
        for peer in sentinel.peers_seen
        if peer.node and (peer.node, peer.port) in alive and not peer.is_usable
    }
    others = [peer for peer in alive.values() if peer.name in lost]
    mode = ", or they are in protected mode" * any(acl.is_open(peer.users) for peer in others)
    return _connection_blocker(
        sentinel,
        lost,
        _has_just_started(sentinel, others),
        "cannot log in to Sentinels {names}: its `sentinel-pass` is wrong",
        "cannot reach Sentinels {names}, which answer: the network between them is cut" + mode,
    )


def _has_just_started(
    sentinel: SentinelState, servers: Sequence[RedisState | SentinelState]
) -> bool:
    """Say whether the Sentinel, or every one of these servers, may still have to reconnect."""

    def is_young(server: RedisState | SentinelState) -> bool:
        return server.uptime_s is not None and server.uptime_s < RECONNECTS_S

    return is_young(sentinel) or all(map(is_young, servers))


def _connection_blocker(
    sentinel: SentinelState,
    lost: Mapping[str, bool],
    has_started: bool,
    no_login: str,
    no_route: str,
) -> Diagnosis | None:
    """Return why a Sentinel cannot use servers that answer.

    Args:
        lost: by name of the server, whether it refuses the Sentinel's login.
        has_started: a recent start explains the missing connections.
        no_login, no_route: the messages for a refused login and for other causes, with `{names}`.
    """
    if not lost:
        return None
    if refusing := ", ".join(name for name, refuses in lost.items() if refuses):
        return _about(sentinel, "sentinel_login", no_login.format(names=refusing), PROVISION)
    names = ", ".join(lost)
    if has_started:
        problem = f"has not reconnected to {names} yet after a start"
        blocker = _about(sentinel, "reconnecting", problem, "it does within seconds")
    else:
        fix = f"`{CMD} heal` repairs the network"
        blocker = _about(sentinel, "network", no_route.format(names=names), fix)
    return replace(blocker, is_temporary=True)


def _has_refused_login(server: RedisState | SentinelState, entry: KnownServer) -> bool:
    """Say whether a server has refused a login since the Sentinel lost it, or just before."""
    age_s = server.refused_login_s
    return age_s is not None and age_s <= entry.unheard_s + SOON_S


INTERNAL = {
    "clock_s",
    "denials",
    "follows",
    "info",
    "is_held",
    "is_in_maintenance",
    "is_locked",
    "is_syncing",
    "refused_login_s",
    "serves",
    "settings",
    "stays_refused",
    "users",
}
"""Fields of a Redis that records omit. Some contain passwords."""

SENTINEL_KEYS = ("node", "port", "master", "quorum_ok")
"""Fields of a Sentinel in records, beside its refusal."""


def diagnose(snapshot: Snapshot) -> list[Diagnosis]:
    """Return all problems; an empty list means healthy."""
    return [
        *(Diagnosis(text, kind="version") for text in version.too_old(snapshot.versions)),
        *diagnose_servers(snapshot),
        *hidden_problems(snapshot),
        *peers.peer_problems(snapshot),
    ]


def hidden_problems(snapshot: Snapshot) -> Iterator[Diagnosis]:
    """Yield the problems that clients notice only after the loss of the master.

    No wait depends on them: all servers work, and the command that repairs them has to run.
    """
    for node in snapshot.nodes:
        if masters := ", ".join(refusing_masters(node, snapshot)):
            problem = f"could not replicate from {masters}: its `masterauth` is refused there"
            yield _about(node, "replica_login", problem, PROVISION)
    for replica in snapshot.replicas:
        if snapshot.master and (setting := _standby_setting(replica, snapshot)):
            problem = f"would take no writes as master, because of its `{setting}`"
            yield _about(replica, "standby_setting", problem, PROVISION)
    for sentinel in snapshot.sentinels:
        if any(acl.denies_vote(sentinel.users, peer.running) for peer in snapshot.sentinels):
            fix = f"`{CMD} provision` gives their user all rights again"
            problem = f"denies the other Sentinels `{acl.VOTE}`, and gives no vote"
            yield _about(sentinel, "sentinel_rights", problem, fix)


def refuses_login(master: RedisState, replica: RedisState) -> bool:
    """Say whether it is certain that one server would not let another one copy."""
    is_known = bool(master.users) and "masterauth" in replica.settings
    return is_known and not acl.accepts(master.users, replica.settings)


def refusing_masters(node: RedisState, snapshot: Snapshot) -> list[str]:
    """Return the present and possible masters that refuse the login of a server."""
    return [
        other.name
        for other in snapshot.nodes
        if other is not node and (other.priority or other.role == "master")
        if refuses_login(other, node)
    ]


def _standby_setting(replica: RedisState, snapshot: Snapshot) -> str | None:
    """Return the setting that differs from the master's and would stop writes."""
    master, name = snapshot.masters[0], "min-replicas-to-write"
    if not replica.priority:
        return None
    allowed = max(len(snapshot.nodes) - len((master, replica)), int(master.settings.get(name, 0)))
    if int(replica.settings.get(name, 0)) > allowed:
        return name
    differs = replica.info.get("maxmemory") != master.info.get("maxmemory")
    return "maxmemory" if differs and redis_replies.memory_error(replica.info) else None


def diagnose_servers(snapshot: Snapshot) -> list[Diagnosis]:
    """Return why not all servers work."""
    if all(node.is_down for node in snapshot.nodes) and all(
        sentinel.error for sentinel in snapshot.sentinels
    ):
        return [Diagnosis("no Redis and no Sentinel answers", kind="down")]
    sentinels = (_sentinel_problem(sentinel, snapshot) for sentinel in snapshot.sentinels)
    return [
        *_master_problems(snapshot),
        *_replica_problems(snapshot),
        *filter(None, sentinels),
        *cluster_blockers(snapshot),
    ]


def problems(snapshot: Snapshot) -> list[str]:
    """Return the result of `diagnose` in words."""
    return [*map(str, diagnose(snapshot))]


def failures(snapshot: Snapshot) -> list[str]:
    """Return the result of `diagnose_servers` in words."""
    return [*map(str, diagnose_servers(snapshot))]


def require_master(snapshot: Snapshot) -> str:
    """Return the name of the master.

    Raises:
        CheckFailed: there is none, or more than one.
    """
    if snapshot.master is None:
        raise CheckFailed(*diagnose(snapshot))
    return snapshot.master


def is_healthy(snapshot: Snapshot) -> bool:
    """Say whether there are no problems."""
    return not problems(snapshot)


def all_servers_up(snapshot: Snapshot) -> bool:
    """Say whether all servers work, even with old versions or unexpected servers."""
    return not failures(snapshot)


def priorities_known(snapshot: Snapshot) -> bool:
    """Say whether all servers work and every Sentinel knows every replica's priority.

    A replica has priority 0 until it has synced, and Sentinel reads it every 10 s.
    """
    return all_servers_up(snapshot) and not unsettled_servers(snapshot)


def unsettled_servers(snapshot: Snapshot) -> list[str]:
    """Return in words the replicas for which a Sentinel has an old priority."""
    return [
        f"Sentinel {sentinel.name} has read {priorities.get(name, 'no priority')} as {name}'s "
        f"`replica-priority`, which is {priority}"
        for sentinel in snapshot.sentinels
        for priorities in [dict(sentinel.replicas)]
        for name, priority in snapshot.replicas_of(sentinel)
        if priorities.get(name) != priority
    ]


def silent_servers(snapshot: Snapshot) -> list[str]:
    """Return the names of the servers that do not answer."""
    sentinels = [f"Sentinel {state.name}" for state in snapshot.sentinels if state.error]
    return [*(state.name for state in snapshot.nodes if state.has_error), *sentinels]


def needs_intervention(snapshot: Snapshot) -> bool:
    """Say whether a problem does not end by itself."""
    return any(node.stays_refused for node in snapshot.nodes) or any(
        not blocker.is_temporary for blocker in blockers(snapshot)
    )


def sentinels_agree(snapshot: Snapshot) -> bool:
    """Say whether every Sentinel that answers names the current master."""
    masters = {sentinel.master for sentinel in snapshot.sentinels if not sentinel.error}
    return snapshot.master is not None and masters == {snapshot.master}


def as_json(snapshot: Snapshot) -> dict[str, Any]:
    """Return the cluster's part of the status record."""
    messages = problems(snapshot)
    return {
        "healthy": not messages,
        "problems": messages,
        "master": snapshot.master,
        "nodes": [
            {key: value for key, value in asdict(node).items() if key not in INTERNAL}
            | _refusal(node)
            for node in snapshot.nodes
        ],
        "sentinels": [
            {key: getattr(sentinel, key) for key in SENTINEL_KEYS} | _refusal(sentinel)
            for sentinel in snapshot.sentinels
        ],
        "strangers": [asdict(server) for server in peers.unexpected_servers(snapshot)],
    }


def _refusal(state: RedisState | SentinelState) -> dict[str, str | None]:
    return {"refusal": str(state.refusal) if state.refusal else None}


def _master_problems(snapshot: Snapshot) -> Iterator[Diagnosis]:
    for node in snapshot.nodes:
        if node.has_error:
            yield node.refusal or _about(node, "down", "is down")
    masters = snapshot.masters
    is_unknown = not masters and any(node.role == "unknown" for node in snapshot.nodes)
    if len(masters) != 1 and not is_unknown:
        names = ", ".join(node.name for node in masters) or "none"
        problem = f"there must be one master, there are {len(masters)} ({names})"
        yield Diagnosis(problem, kind="masters")


def _replica_problems(snapshot: Snapshot) -> Iterator[Diagnosis]:
    replicas = snapshot.replicas
    for replica in replicas:
        yield from _replica_problem(replica, snapshot)
    # The inventory or maintenance may exclude every replica from a promotion. That is no problem.
    candidates = ", ".join(
        one.name for one in replicas if one.priority and not one.is_in_maintenance
    )
    are_blocked = all(replica.running_priority == 0 for replica in replicas)
    if candidates and are_blocked and any(replica.follows for replica in replicas):
        problem = f"no replica can be promoted: {candidates} must not run with `replica-priority` 0"
        yield Diagnosis(problem, kind="no_candidate")


def _replica_problem(replica: RedisState, snapshot: Snapshot) -> Iterator[Diagnosis]:
    if replica.follows is None and not replica.refusal:
        yield _about(replica, "held", "has started, and waits until its guard admits it")
        return
    master = snapshot.masters[0] if len(snapshot.masters) == 1 else None
    if master and replica.follows and replica.follows != master.address:
        problem = f"replicates from {replica.follows}, not {master.name}"
        yield _about(replica, "other_master", problem)
    if replica.refusal:  # already a problem; it explains the link, for example while data load
        return
    if replica.link != "up":
        cause = master and replication.info_cause(master, replica)
        problem = f"the link to its master is {replica.link}" + (f": {cause}" if cause else "")
        yield Diagnosis(problem, node=replica.name, kind="link")
    elif not replica.is_in_sync:
        yield _about(replica, "lag", f"is not in sync ({replica.lag_bytes} bytes behind)")


def _sentinel_problem(sentinel: SentinelState, snapshot: Snapshot) -> Diagnosis | None:
    """Return a Sentinel's first problem, which may be the cause of others."""
    if sentinel.error:
        return sentinel.error
    if sentinel.master is None or (snapshot.master and sentinel.master != snapshot.master):
        kind, problem = "other_master", f"names {_master_name(sentinel, snapshot)} as master"
    elif sentinel.is_in_tilt:
        kind, problem = "tilt", "is in TILT: it watches and does not act"
    elif blocker := sentinel_blocker(sentinel, snapshot) or _stale_replicas(sentinel, snapshot):
        return blocker
    elif not sentinel.quorum_ok and not peers.outnumber(sentinel):
        kind, problem = "no_quorum", "sees no quorum"
    elif missing := [*_missing_servers(sentinel, snapshot)]:
        kind, problem = "unknown_servers", f"does not know {', '.join(missing)}"
    else:
        return None
    return _about(sentinel, kind, problem)


def _stale_replicas(sentinel: SentinelState, snapshot: Snapshot) -> Diagnosis | None:
    """Return why a Sentinel that has noticed the loss of the master late never replaces it.

    Guards end this state by themselves.
    """
    master, name = sentinel.master_seen, sentinel.running.get("name")
    ages_s = [replica.unlinked_s for replica in sentinel.replicas_seen if replica.is_usable]
    if snapshot.watched or not (master and master.down_s and ages_s):
        return None
    late_s = min(ages_s) - master.down_s
    if late_s * 1000 <= STALE_FACTOR * sentinel.settings["down-after-milliseconds"]:
        return None
    problem = (
        f"promotes no replica: it noticed the loss of the master {late_s:.0f} s after them, as "
        f"after TILT, and allows {STALE_FACTOR} times `down-after-milliseconds`"
    )
    fix = (
        f"send it `SENTINEL SET {name} down-after-milliseconds {round(late_s * 200)}` and "
        f"`SENTINEL FAILOVER {name}`, then set the old value"
    )
    return _about(sentinel, "stale_replicas", problem, fix)


def _master_name(sentinel: SentinelState, snapshot: Snapshot) -> str | None:
    """Return the node that a Sentinel names as master, or the address of an unknown server."""
    server = sentinel.master_seen
    if sentinel.master or not server:
        return sentinel.master
    remark = ", which is not in the inventory," if snapshot.watched else ""
    return f"{server.address}:{server.port}{remark}"


def _missing_servers(sentinel: SentinelState, snapshot: Snapshot) -> Iterator[str]:
    """Yield the servers of the inventory that a Sentinel does not know."""
    known = {*dict(sentinel.replicas), sentinel.master}
    yield from (node.name for node in snapshot.nodes if node.name not in known)
    if sentinel.known_sentinels < len(snapshot.sentinels) + len(peers.extra_sentinels(sentinel)):
        names = {peer.name for peer in snapshot.sentinels} - {sentinel.name, *sentinel.peers}
        yield from (f"Sentinel {name}" for name in sorted(names))
