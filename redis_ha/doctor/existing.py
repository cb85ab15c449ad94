"""Checks of existing servers: would a failover work now, and which settings are unwise."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from redis_ha.cluster import acl, existing, health
from redis_ha.cluster.existing import ExistingSet
from redis_ha.cluster.state import NO_FAILOVER, RedisState, SentinelState, Snapshot
from redis_ha.doctor import differences, rules, server_rules
from redis_ha.doctor.finding import Finding, Requirement, Severity
from redis_ha.doctor.settings import read_settings
from redis_ha.roles.redis import directive_lines
from redis_ha.roles.users import DEFAULT

SET = "set"
"""Stands for a password in the settings that the rules read."""
PASSWORDS = frozenset({"requirepass", "masterauth"})
RIGHTS: Mapping[str, str] = {
    "CONFIG GET": "persistence, passwords and `min-replicas-to-write` are not checked",
    "ACL LIST": "the users and the rights of Sentinel are not checked",
}
"""Commands that a user may lack, each with what the report then leaves out."""
NEED_CONFIG = frozenset({"min-replicas-to-write", "requirepass", "masterauth"})
"""Findings that need CONFIG GET; INFO has the other settings."""
NOT_VISIBLE = frozenset({"client.retry_budget_ms"})
"""Findings about the inventory."""
ADVICE: Mapping[str, Mapping[str, str]] = {
    "difference": {"better": "`CONFIG SET {setting}` with the same value on all nodes"},
    "no_limit": {
        "better": "the value that `memory` with the same options recommends",
        "why": "Redis grows until the kernel kills it",
    },
}
"""Texts for existing servers, by the kinds of findings whose own texts name an inventory."""


def examine(environment: ExistingSet) -> tuple[list[Requirement], list[Finding]]:
    """Return whether a failover would work, all problems and versions, and unwise settings."""
    snapshot = existing.read_snapshot(environment)
    obstacles = failover_obstacles(snapshot)
    detail = "; ".join(obstacles) or f"{successor(snapshot)} would replace {snapshot.master}"
    checks = [
        Requirement("able to fail over", not obstacles, detail, True, ""),
        *_problems(environment, snapshot),
        *_missing_rights(environment, snapshot),
        *_versions(snapshot),
    ]
    return checks, examine_settings(environment, snapshot)


def failover_obstacles(snapshot: Snapshot) -> list[str]:
    """Return in words why no replica would replace the master if it failed now."""
    if snapshot.master is None:
        return ["there is no master that answers"]
    obstacles = []
    if not candidates(snapshot):
        obstacles.append("no replica is connected, in sync and allowed to become master")
    known = max(sentinel.known_sentinels for sentinel in snapshot.sentinels)
    needed = max(known // 2 + 1, snapshot.quorum)
    voters = sum(_can_vote(sentinel, snapshot) for sentinel in snapshot.sentinels)
    if voters < needed:
        obstacles.append(f"it takes {needed} of {known} Sentinels, and {voters} can take part")
    return obstacles


def candidates(snapshot: Snapshot) -> list[RedisState]:
    """Return the replicas that Sentinel could promote."""
    return [
        replica
        for replica in snapshot.replicas
        if replica.priority
        and replica.is_in_sync
        and not replica.refusal
        and not any(denial.effect == NO_FAILOVER for denial in replica.denials)
    ]


def successor(snapshot: Snapshot) -> str:
    """Return the replica that Sentinel would select: by priority, offset and run id."""
    return min(
        candidates(snapshot),
        key=lambda node: (node.priority, -(node.offset or 0), str(node.info.get("run_id"))),
    ).name


def _can_vote(sentinel: SentinelState, snapshot: Snapshot) -> bool:
    """Say whether a Sentinel answers, names the master, and reaches the other servers."""
    return (
        not sentinel.error
        and not sentinel.is_in_tilt
        and sentinel.master == snapshot.master
        and not health.sentinel_blocker(sentinel, snapshot)
    )


def _problems(environment: ExistingSet, snapshot: Snapshot) -> Iterator[Requirement]:
    """Yield the problems that `status` reports; a remembered replica does not hinder a failover."""
    for diagnosis in existing.diagnose(environment, snapshot):
        name = diagnosis.server if diagnosis.kind in existing.REMEMBERED.values() else "healthy"
        needed = diagnosis.kind != existing.REMEMBERED["replica"]
        yield Requirement.failed(name, diagnosis, needed=needed)


def _missing_rights(environment: ExistingSet, snapshot: Snapshot) -> Iterator[Requirement]:
    """Yield the commands that the user may not run, each with what the report leaves out."""
    servers = [node for node in snapshot.nodes if node.info]
    user = environment.login.users.get("redis") or DEFAULT
    denied = {
        "CONFIG GET": [node.name for node in servers if not node.settings],
        "ACL LIST": [node.name for node in servers if not node.users],
    }
    for command, names in denied.items():
        if names:
            detail = f"denied to {user} on {', '.join(names)}: {RIGHTS[command]}"
            yield Requirement(f"right to {command}", False, detail, False, "another --user")


def _versions(snapshot: Snapshot) -> Iterator[Requirement]:
    for name, version in snapshot.versions.items():
        detail = version.problem or str(version)
        yield Requirement(f"supported server on {name}", version.is_supported, detail, False, "")


def examine_settings(environment: ExistingSet, snapshot: Snapshot) -> list[Finding]:
    """Return the findings about the running settings, the worst first."""
    texts = {name: files for name, files in _config_texts(environment, snapshot) if files}
    settings = read_settings(environment.topology, texts)
    unknown = set(NOT_VISIBLE)
    if any(node.info and not node.settings for node in snapshot.nodes):
        unknown |= NEED_CONFIG
    if not all(node.info for node in snapshot.nodes):
        unknown.add("min-replicas-to-write")  # it depends on the number of replicas
    if any(sentinel.error for sentinel in snapshot.sentinels):
        unknown |= {"Sentinels", "Sentinels per node"}
    found = rules.check_settings(settings) if settings.redis and settings.sentinels else []
    info = {node.name: node.info for node in snapshot.nodes if node.info}
    return rules.join_findings(
        {
            "": [
                *(_for_existing(finding) for finding in found if finding.setting not in unknown),
                *replication_passwords(snapshot),
                *server_rules.check_limits(info),
                *map(_for_existing, differences.node_differences(snapshot)),
            ]
        }
    )


def _for_existing(finding: Finding) -> Finding:
    """Return a finding with texts that fit servers of another tool."""
    advice = ADVICE.get(finding.kind, {})
    better = advice["better"].format(setting=finding.setting) if advice else finding.better
    return replace(finding, better=better, why=advice.get("why", finding.why))


def replication_passwords(snapshot: Snapshot) -> Iterator[Finding]:
    """Check that each Redis could log in to every other one after a failover."""
    for node in snapshot.nodes:
        user = node.settings.get("masteruser") or DEFAULT
        password = node.settings.get("masterauth", "")
        refusing = [
            other.name
            for other in snapshot.nodes
            if other is not node and node.settings and other.users
            if not acl.accepts(other.users, node.settings)
        ]
        if refusing:
            yield Finding(
                "masterauth",
                Severity.WRONG,
                f"{'another password' if password else 'not set'} on {node.name}",
                f"the password of {user} on all nodes",
                f"it cannot replicate from {', '.join(refusing)} after a failover",
                node=node.name,
            )


def _config_texts(
    environment: ExistingSet, snapshot: Snapshot
) -> Iterator[tuple[str, dict[str, str]]]:
    """Yield the running settings of each node in the form of configuration files."""
    servers = {node.name: node for node in snapshot.nodes if node.info}
    sentinels = {
        (sentinel.node, sentinel.port): sentinel
        for sentinel in snapshot.sentinels
        if not sentinel.error
    }
    for spec in environment.topology.nodes:
        files = {}
        for process in environment.topology.processes(spec):
            if process.role == "redis" and spec.name in servers:
                files[process.name] = _redis_text(servers[spec.name])
            elif sentinel := sentinels.get((spec.name, process.port or 0)):
                files[process.name] = _sentinel_text(environment, sentinel)
        yield spec.name, files


def _redis_text(node: RedisState) -> str:
    """Return the settings of a Redis; without CONFIG GET those in INFO."""
    info = node.info
    settings = node.settings or {
        "replica-priority": str(node.priority),
        "maxmemory": str(info.get("maxmemory", 0)),
        "maxmemory-policy": str(info.get("maxmemory_policy", "noeviction")),
        "appendonly": "yes" if info.get("aof_enabled") else "no",
        "maxclients": str(info.get("maxclients", 10_000)),
    }
    masked = {name: SET for name in PASSWORDS if settings.get(name)}
    return "\n".join([*directive_lines({**settings, **masked}), *_user_lines(node.users)])


def _user_lines(users: tuple[str, ...]) -> list[str]:
    """Return the lines for ACL users. If `default` is off, every client needs a password."""
    default = acl.parse_users(users).get(DEFAULT, acl.LOGIN)
    return [*users] if "on" in default else [*users, f"requirepass {SET}"]


def _sentinel_text(environment: ExistingSet, sentinel: SentinelState) -> str:
    """Return the settings of a Sentinel. Whether its `auth-pass` is right shows its state."""
    name, running, master = environment.topology.name, sentinel.running, sentinel.master_seen
    address = f"{master.address} {master.port}" if master else ""
    of_master = ("down-after-milliseconds", "failover-timeout", "parallel-syncs")
    general = ("resolve-hostnames", "announce-hostnames")
    lines = [
        f"sentinel monitor {name} {address} {running['quorum']}",
        f"sentinel auth-pass {name} {SET}",
        *(f"sentinel {word} {name} {running[word]}" for word in of_master),
        *(f"sentinel {word} {running[word]}" for word in general if word in running),
        *_user_lines(sentinel.users),
    ]
    if not sentinel.users:
        lines.append(f"requirepass {SET}")  # ACL LIST is denied, so some user has a password
    return "\n".join(lines)
