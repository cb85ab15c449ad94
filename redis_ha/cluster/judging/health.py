"""Find the problems in a snapshot of the set. Nothing here connects to a server."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from redis_ha import version
from redis_ha.cluster.judging import replication, witnesses
from redis_ha.cluster.reading import acl, peers, redis_replies
from redis_ha.cluster.state import (
    HEARD_S,
    KnownServer,
    MissingPermission,
    RedisState,
    SentinelState,
    Snapshot,
)
from redis_ha.errors import CheckFailed, Diagnosis
from redis_ha.kinds import Effect, Kind
from redis_ha.places import CMD
from redis_ha.roles.users import DEFAULT

SOON_S = 3.0
"""The longest time between a refused login and the end of the last connection to the server."""
RECONNECTS_S = 15.0
"""The time that all Sentinels need to reconnect after a start."""
PROVISION = f"`{CMD} provision` sets it"
STALE_FACTOR = 10
"""Sentinel skips a replica whose link broke this many down-after periods before it noticed."""
TILT_S = 30
"""TILT absorbs a clock jump that is shorter than this."""
CLIENT_SHARE = 0.8
"""A server gets a warning when this share of `maxclients` is in use."""
SEE_LOG = "check its log: the usual cause is a full disk, or too little memory to fork"
INFO_FAILURES = {
    "rdb_last_bgsave_status": ("could not write its last snapshot", SEE_LOG),
    "aof_last_bgrewrite_status": (
        "could not rewrite its append-only file, which keeps growing",
        SEE_LOG,
    ),
    "unexpected_error_replies": (
        "failed to run commands from its master or its append-only file, so its data may differ",
        "its log lists them; run `CONFIG RESETSTAT` on it to clear this warning",
    ),
}
"""The INFO fields for failures that do not block writes, each with the problem and the fix."""
ServerState = RedisState | SentinelState


def diagnose(snapshot: Snapshot) -> list[Diagnosis]:
    """Return all problems of the servers."""
    return [
        *(Diagnosis(text, kind=Kind.VERSION) for text in version.too_old(snapshot.versions)),
        *failures(snapshot),
        *_other_settings(snapshot, is_low_quorum=True),
        *_hidden_problems(snapshot),
        *peers.peer_problems(snapshot),
    ]


def failures(snapshot: Snapshot) -> list[Diagnosis]:
    """Return the problems that keep servers from working. Commands wait for these to clear."""
    if len(snapshot.silent) == len(snapshot.nodes) + len(snapshot.sentinels):
        return [Diagnosis("no Redis and no Sentinel answers", kind=Kind.DOWN)]
    sentinels = (_sentinel_problem(sentinel, snapshot) for sentinel in snapshot.sentinels)
    return [
        *_master_problems(snapshot),
        *_replica_problems(snapshot),
        *filter(None, sentinels),
        *(
            finding
            for node in snapshot.nodes
            for finding in _missing_rights(node, denials(node, snapshot))
        ),
        *_wrong_sentinels(snapshot),
    ]


def connectivity_problem(snapshot: Snapshot) -> Diagnosis | None:
    """Return why this machine cannot reach any Redis, unless they are known to be down.

    From outside, a firewall that rejects connections looks like a server that has stopped.
    """
    if snapshot.stopped or not all(node.is_down for node in snapshot.nodes):
        return None
    errors = [sentinel.error for sentinel in snapshot.sentinels if sentinel.error]
    if refused := [error.problem for error in errors if error.kind == Kind.UNTRUSTED]:
        problem = f"a certificate is refused:{refused[0].partition(':')[2]}"
        fix = f"this machine needs the current CA; `{CMD} monitor.services` writes it for services"
        return Diagnosis(problem, fix=fix, kind=Kind.UNTRUSTED)
    masters = [sentinel.master_seen for sentinel in snapshot.sentinels if sentinel.master_seen]
    if masters and not all(map(witnesses.is_heard, masters)):
        return None
    servers = "Redis, although the Sentinels reach the master" if masters else "Redis or Sentinel"
    fix = (
        "check that the servers are running, that the network works, and that "
        "`access.allow_from` includes this machine"
    )
    return Diagnosis(
        f"this machine cannot connect to any {servers}", fix=fix, kind=Kind.UNREACHABLE
    )


def warnings(snapshot: Snapshot) -> Iterator[Diagnosis]:
    """Yield failures in INFO, servers near `maxclients`, chained replicas, and renamed commands."""
    yield from map(_many_clients, crowded_servers(snapshot))
    known = {f"{node.address}:{node.port}" for node in snapshot.nodes}
    for node in snapshot.nodes:
        for name, (problem, fix) in INFO_FAILURES.items():
            if node.info.get(name, 0) not in (0, "ok"):
                yield _about(node, Kind.SERVER_ERROR, problem, fix)
        if renamed := [
            one for one in _needed(node, snapshot) if one not in denials(node, snapshot)
        ]:
            fix = "check that each sentinel.conf has `sentinel rename-command` for it"
            yield _about(
                node, Kind.RENAMED_COMMAND, f"has renamed or disabled {_commands(renamed)}", fix
            )
        if node.role != "replica":
            continue
        for address in node.serves:
            if address not in known and not address.endswith(":0"):  # a backup announces no port
                problem = f"replicates from the replica {node.name}, so it does not confirm writes"
                fix = "point it at the master, where Sentinel can discover it, or stop it"
                yield Diagnosis(problem, f"replica {address}", node.name, fix, Kind.CHAINED_REPLICA)


def crowded_servers(snapshot: Snapshot) -> list[ServerState]:
    """Return the Redis servers and Sentinels that will soon reject new connections."""
    servers: list[ServerState] = [*snapshot.nodes, *snapshot.sentinels]
    return [one for one in servers if 0 < CLIENT_SHARE * one.max_clients <= one.clients]


def _many_clients(server: ServerState) -> Diagnosis:
    problem = f"has {server.clients} connections, and `maxclients` is {server.max_clients}"
    fix = "`CLIENT LIST` shows where they come from; close leaked connections, or raise the limit"
    return _about(server, Kind.MANY_CLIENTS, problem, fix)


def _wrong_sentinels(snapshot: Snapshot) -> Iterator[Diagnosis]:
    """Yield Sentinels that share an ID, or whose settings differ from the inventory."""
    for sentinels in _with_same_myid(snapshot):
        yield Diagnosis(
            "have the same myid and count as one",
            f"Sentinels {' and '.join(sentinel.name for sentinel in sentinels)}",
            fix="on one of them, stop Sentinel, remove the lines `sentinel myid` and "
            "`sentinel known-sentinel` from its sentinel.conf, and start it again",
            kind=Kind.SAME_MYID,
        )
    yield from _other_settings(snapshot, is_low_quorum=False)


def _other_settings(snapshot: Snapshot, *, is_low_quorum: bool) -> Iterator[Diagnosis]:
    """Yield the settings of Sentinels that differ from the inventory.

    Args:
        is_low_quorum: only a lower quorum, or only the rest. A set that has grown still works with
            its former quorum, so no command waits for that.
    """
    for sentinel in snapshot.sentinels:
        for name, value in sentinel.settings.items():
            expected = snapshot.watched.get(name, value)
            if value != expected and is_low_quorum == (name == "quorum" and value < expected):
                problem = f"runs with {name} {value}, but the inventory has {expected}"
                yield _about(sentinel, Kind.SENTINEL_SETTING, problem, PROVISION)


def _about(state: ServerState, kind: Kind, problem: str, fix: str = "") -> Diagnosis:
    """Return a problem of one server."""
    if isinstance(state, SentinelState):
        return Diagnosis(problem, f"Sentinel {state.name}", state.node, fix, kind)
    return Diagnosis(problem, state.name, state.name, fix, kind)


def denials(node: RedisState, snapshot: Snapshot) -> list[MissingPermission]:
    """Return the commands that Sentinels definitely cannot run on a Redis.

    Existing Sentinels may be configured with a renamed command's new name, but no reply shows that.
    """
    return [one for one in _needed(node, snapshot) if snapshot.is_managed or not one.is_unknown]


def _needed(node: RedisState, snapshot: Snapshot) -> list[MissingPermission]:
    """Return the denied commands that these Sentinels send."""
    aborts = any(str(sentinel.server_version) == "Valkey 9.0.0" for sentinel in snapshot.sentinels)
    return [denial for denial in node.denials if aborts or denial.rule != acl.ABORT]


def _missing_rights(node: RedisState, missing: list[MissingPermission]) -> Iterator[Diagnosis]:
    if unknown := [permission for permission in missing if permission.is_unknown]:
        problem = (
            f"has renamed or disabled {_commands(unknown)}, which Sentinel needs, "
            "and cannot take part in a failover"
        )
        fix = "remove `rename-command` from its redis.conf and restart it"
        yield _about(node, Kind.MISSING_COMMAND, problem, fix)
    by_effect = defaultdict(list)
    for permission in missing:
        if not permission.is_unknown:
            by_effect[permission.user, permission.effect].append(permission)
    for (user, result), denied in by_effect.items():
        problem = f"denies {_commands(denied)} to Sentinel's user {user}, and {result}"
        rules = " ".join(permission.rule for permission in denied)
        kind, fix = Kind.USER_RIGHTS, f"run `ACL SETUSER {user} {rules}` on it"
        if user == DEFAULT or denied[0].is_managed:
            kind, fix = Kind.SENTINEL_RIGHTS, f"`{CMD} provision` restores its permissions"
        yield _about(node, kind, problem, fix)


def _commands(permissions: list[MissingPermission]) -> str:
    return ", ".join(permission.command for permission in permissions)


def _with_same_myid(snapshot: Snapshot) -> list[list[SentinelState]]:
    by_id = defaultdict(list)
    for sentinel in snapshot.sentinels:
        by_id[sentinel.myid].append(sentinel)
    return [sentinels for myid, sentinels in by_id.items() if myid and len(sentinels) > 1]


def _lost_redis(sentinel: SentinelState, snapshot: Snapshot) -> Diagnosis | None:
    """Return why a Sentinel cannot use a Redis that answers."""
    lost = [
        (node, entry)
        for entry in sentinel.servers_seen
        for node in snapshot.nodes
        if entry.node == node.name
        and not (entry.is_usable or node.has_error or denials(node, snapshot))
        and not _is_down_for_its_role(node, entry)
    ]
    if protected := ", ".join(node.name for node, _ in lost if _is_protected(node)):
        problem = f"cannot use {protected}: protected mode blocks remote connections"
        return _about(sentinel, Kind.PROTECTED, problem, "set a password to allow them")
    no_login = "cannot log in to {}: its `auth-pass` is rejected"
    no_route = (
        "cannot use {}, which is up: the network between them is cut, one of them is slow, or a "
        "command that it needs is denied"
    )
    return _lost_connection(sentinel, lost, no_login, no_route)


def _is_down_for_its_role(node: RedisState, entry: KnownServer) -> bool:
    """Return True if a Sentinel hears its master, but finds a replica, as while the guards wait."""
    return "master" in entry.flags and node.role == "replica" and entry.unheard_s <= HEARD_S


def _is_protected(node: RedisState) -> bool:
    return node.settings.get("protected-mode") == "yes" and acl.is_open(node.users)


def _lost_peers(sentinel: SentinelState, snapshot: Snapshot) -> Diagnosis | None:
    """Return why a Sentinel cannot use other Sentinels that answer."""
    duplicates = {peer.name for group in _with_same_myid(snapshot) for peer in group}
    lost = [
        (peer, entry)
        for entry in sentinel.peers_seen
        for peer in snapshot.sentinels
        if (entry.node, entry.port) == (peer.node, peer.port)
        if not (entry.is_usable or peer.error or peer.name in duplicates)
    ]
    no_login = "cannot log in to Sentinels {}: its `sentinel-pass` is wrong"
    no_route = (
        "cannot reach Sentinels {}, which are up: the network between them is cut, or a Sentinel "
        "is slow"
    )
    if any(acl.is_open(peer.users) for peer, _ in lost):
        no_route += ", or they are in protected mode"
    elif lost and not (snapshot.is_managed or sentinel.running.get("sentinel-pass")):
        no_route += ", or they need a password, and it has no `sentinel-pass`"
    return _lost_connection(sentinel, lost, no_login, no_route)


def _lost_connection(
    sentinel: SentinelState,
    lost: Sequence[tuple[ServerState, KnownServer]],
    no_login: str,
    no_route: str,
) -> Diagnosis | None:
    """Return why a Sentinel lost servers. `no_login` and `no_route` are message templates."""
    if not lost:
        return None
    if refusing := ", ".join(
        server.name for server, entry in lost if _has_refused_login(server, entry)
    ):
        return _about(sentinel, Kind.SENTINEL_LOGIN, no_login.format(refusing), PROVISION)
    names = ", ".join(server.name for server, _ in lost)
    if _has_just_started(sentinel) or all(_has_just_started(server) for server, _ in lost):
        problem = f"has not yet reconnected to {names} after a restart"
        return _about(sentinel, Kind.RECONNECTING, problem, "this takes a few seconds")
    fix = f"`{CMD} ports --test` finds blocked ports; if a drill left the cut, run `{CMD} heal`"
    return _about(sentinel, Kind.NETWORK, no_route.format(names), fix)


def _has_just_started(server: ServerState) -> bool:
    # The uptime is negative if the clock was set back.
    return server.uptime_s is not None and 0 <= server.uptime_s < RECONNECTS_S


def _has_refused_login(server: ServerState, entry: KnownServer) -> bool:
    """Return True if a server refused a login since the Sentinel lost it, or just before."""
    age_s = server.refused_login_s
    return age_s is not None and age_s <= entry.unheard_s + SOON_S


def _hidden_problems(snapshot: Snapshot) -> Iterator[Diagnosis]:
    """Yield the problems that clients notice only after the loss of the master.

    Commands do not wait for these to clear: all servers work, and the command that repairs them
    must be able to run.
    """
    for node in snapshot.nodes:
        others = [other for other in snapshot.nodes if other.priority or other.role == "master"]
        refusing = [
            other.name for other in others if other is not node and refuses_login(other, node)
        ]
        if masters := ", ".join(refusing):
            problem = f"could not replicate from {masters}: its `masterauth` is rejected"
            yield _about(node, Kind.REPLICA_LOGIN, problem, PROVISION)
    for replica in snapshot.replicas:
        if snapshot.master and (setting := _standby_setting(replica, snapshot)):
            problem = f"would reject writes as master, because of its `{setting}`"
            yield _about(replica, Kind.STANDBY_SETTING, problem, PROVISION)
    for sentinel in snapshot.sentinels:
        if any(acl.denies_vote(sentinel.users, peer.running) for peer in snapshot.sentinels):
            fix = f"`{CMD} provision` restores their user's permissions"
            problem = f"denies `{acl.VOTE}` to the other Sentinels, so it cannot vote"
            yield _about(sentinel, Kind.SENTINEL_RIGHTS, problem, fix)


def refuses_login(master: RedisState, replica: RedisState) -> bool:
    """Return True if `master` is certain to reject the replication login of `replica`."""
    is_known = bool(master.users) and "masterauth" in replica.settings
    return is_known and not acl.accepts(master.users, replica.settings)


def _standby_setting(replica: RedisState, snapshot: Snapshot) -> str | None:
    """Return the setting that differs from the master's and would stop writes."""
    master, name = snapshot.masters[0], "min-replicas-to-write"
    if not replica.priority:
        return None
    allowed = max(len(snapshot.nodes) - 2, int(master.settings.get(name, 0)))
    if int(replica.settings.get(name, 0)) > allowed:
        return name
    differs = replica.info.get("maxmemory") != master.info.get("maxmemory")
    return "maxmemory" if differs and redis_replies.memory_error(replica.info) else None


def problems(snapshot: Snapshot) -> list[str]:
    """Return the result of `diagnose` as sentences."""
    return [*map(str, diagnose(snapshot))]


def require_master(snapshot: Snapshot) -> str:
    """Return the name of the master.

    Raises:
        CheckFailed: there is none, or more than one.
    """
    if snapshot.master is None:
        raise CheckFailed(*diagnose(snapshot))
    return snapshot.master


def all_servers_up(snapshot: Snapshot) -> bool:
    """Return True if all servers work. Old versions and unexpected servers are ignored."""
    return not failures(snapshot)


def priorities_known(snapshot: Snapshot) -> bool:
    """Return True if all servers work, and every Sentinel has read every replica's priority.

    A replica has priority 0 until it has synced, and Sentinel reads it every 10 s.
    """
    return all_servers_up(snapshot) and not unsettled_servers(snapshot)


def unsettled_servers(snapshot: Snapshot) -> list[str]:
    """Describe the replicas whose priority is about to change, or is outdated in a Sentinel."""
    pending = [
        f"the guard of {replica.name} has not yet raised its `replica-priority` from 0"
        for replica in snapshot.replicas
        if replica.is_priority_pending
    ]
    return pending + [
        f"Sentinel {sentinel.name} still has {known} as {name}'s `replica-priority`, not {real}"
        for sentinel in snapshot.sentinels
        for name, real in snapshot.replicas_of(sentinel)
        if (known := dict(sentinel.replicas).get(name, "no priority")) != real
    ]


def silent_servers(snapshot: Snapshot) -> list[str]:
    """Return the names of the servers that do not answer."""
    sentinels = [f"Sentinel {state.name}" for state in snapshot.sentinels if state.error]
    return [*(state.name for state in snapshot.nodes if state.has_error), *sentinels]


def sole_refusals(snapshot: Snapshot) -> list[Diagnosis]:
    """Return why servers refuse commands although all answer. A silent one may be the cause."""
    return [] if snapshot.silent else [state.refusal for state in snapshot.nodes if state.refusal]


def needs_intervention(snapshot: Snapshot) -> bool:
    """Return True if there is a problem that will not clear by itself."""
    return any(node.stays_refused for node in snapshot.nodes) or any(
        problem.kind.effect is Effect.FAILOVER for problem in failures(snapshot)
    )


def sentinels_agree(snapshot: Snapshot) -> bool:
    """Return True if every Sentinel that answers reports the current master."""
    masters = {sentinel.master for sentinel in snapshot.sentinels if not sentinel.error}
    return snapshot.master is not None and masters == {snapshot.master}


def _master_problems(snapshot: Snapshot) -> Iterator[Diagnosis]:
    for node in snapshot.nodes:
        if node.has_error:
            yield node.refusal or _about(node, Kind.DOWN, "is down")
    masters = snapshot.masters
    is_unknown = not masters and any(node.role == "unknown" for node in snapshot.nodes)
    if len(masters) != 1 and not is_unknown:
        names = ", ".join(node.name for node in masters) or "none"
        problem = f"expected one master, but found {len(masters)} ({names})"
        yield Diagnosis(problem, kind=Kind.MASTERS)


def _replica_problems(snapshot: Snapshot) -> Iterator[Diagnosis]:
    replicas = snapshot.replicas
    for replica in replicas:
        yield from _replica_problem(replica, snapshot)
    # The inventory or maintenance may exclude every replica from a promotion. That is intended.
    candidates = ", ".join(
        replica.name for replica in replicas if replica.priority and not replica.is_in_maintenance
    )
    are_blocked = all(replica.running_priority == 0 for replica in replicas)
    if candidates and are_blocked and any(replica.follows for replica in replicas):
        problem = f"no replica can be promoted: `replica-priority` is 0 on {candidates}"
        yield Diagnosis(problem, kind=Kind.NO_CANDIDATE)


def _replica_problem(replica: RedisState, snapshot: Snapshot) -> Iterator[Diagnosis]:
    if replica.follows is None and not replica.refusal:
        yield _about(replica, Kind.HELD, "has started, and is waiting for its guard to admit it")
        return
    master = snapshot.masters[0] if len(snapshot.masters) == 1 else None
    if master and replica.follows and replica.follows != master.address:
        problem = f"replicates from {replica.follows}, not {master.name}"
        yield _about(replica, Kind.OTHER_MASTER, problem)
    if replica.refusal:  # already a problem; it explains the link, for example while data load
        return
    if replica.link != "up":
        cause = master and replication.info_cause(master, replica)
        problem = f"the link to its master is {replica.link}" + (f": {cause}" if cause else "")
        yield Diagnosis(problem, node=replica.name, kind=Kind.LINK)
    elif not replica.is_in_sync:
        yield _about(replica, Kind.LAG, f"is not in sync ({replica.lag_bytes} bytes behind)")


def _sentinel_problem(sentinel: SentinelState, snapshot: Snapshot) -> Diagnosis | None:
    """Return a Sentinel's first problem, which may be the cause of others."""
    if sentinel.error:
        return sentinel.error
    fix = ""
    if sentinel.master is None or (snapshot.master and sentinel.master != snapshot.master):
        kind, problem = Kind.OTHER_MASTER, f"reports {_master_name(sentinel, snapshot)} as master"
    elif sentinel.set_back_s > TILT_S:
        kind, fix = Kind.CLOCK_SET_BACK, f"correct the clock, or restart it with `{CMD} heal`"
        problem = (
            f"will not check any server for {sentinel.set_back_s:.0f} s: its clock was set back"
        )
    elif sentinel.is_in_tilt:
        kind, problem = Kind.TILT, "is in TILT mode: it keeps monitoring, but takes no action"
        fix = f"wait: TILT ends by itself {TILT_S} s after the last stall or clock jump"
    elif (
        blocker := _lost_redis(sentinel, snapshot)
        or _lost_peers(sentinel, snapshot)
        or _stale_replicas(sentinel, snapshot)
    ):
        return blocker
    elif not sentinel.quorum_ok and not peers.outnumber(sentinel):
        kind, problem = Kind.NO_QUORUM, "cannot reach a quorum"
    elif missing := [*_missing_servers(sentinel, snapshot)]:
        kind, problem = Kind.UNKNOWN_SERVERS, f"has not discovered {', '.join(missing)}"
    else:
        return None
    return _about(sentinel, kind, problem, fix)


def _stale_replicas(sentinel: SentinelState, snapshot: Snapshot) -> Diagnosis | None:
    """Return why a Sentinel that noticed the loss of the master late will never replace it.

    Sets with guards recover from this state by themselves.
    """
    master, name = sentinel.master_seen, sentinel.running.get("name")
    ages_s = [replica.unlinked_s for replica in sentinel.replicas_seen if replica.is_usable]
    if snapshot.is_managed or not (master and master.down_s and ages_s):
        return None
    late_s = min(ages_s) - master.down_s
    if late_s * 1000 <= STALE_FACTOR * sentinel.settings["down-after-milliseconds"]:
        return None
    problem = (
        f"will not promote any replica: it noticed the loss of the master {late_s:.0f} s after "
        f"they did, as can happen after TILT, and the limit is {STALE_FACTOR} times "
        "`down-after-milliseconds`"
    )
    fix = (
        f"send it `SENTINEL SET {name} down-after-milliseconds {round(late_s * 200)}` and "
        f"`SENTINEL FAILOVER {name}`, then restore the old value"
    )
    return _about(sentinel, Kind.STALE_REPLICAS, problem, fix)


def _master_name(sentinel: SentinelState, snapshot: Snapshot) -> str:
    """Return the node that a Sentinel reports as master, or the address of an unknown server."""
    server = sentinel.master_seen
    if sentinel.master or not server:
        return sentinel.master or "no server"
    remark = ", which is not in the inventory," if snapshot.is_managed else ""
    return f"{server.address}:{server.port}{remark}"


def _missing_servers(sentinel: SentinelState, snapshot: Snapshot) -> Iterator[str]:
    """Yield the servers of the inventory that a Sentinel has not discovered."""
    known = {*dict(sentinel.replicas), sentinel.master}
    yield from (node.name for node in snapshot.nodes if node.name not in known)
    if sentinel.known_sentinels < len(snapshot.sentinels) + len(sentinel.strangers_of("Sentinel")):
        names = {peer.name for peer in snapshot.sentinels} - {sentinel.name, *sentinel.peers}
        yield from (f"Sentinel {name}" for name in sorted(names))
