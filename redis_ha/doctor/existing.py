"""Checks of existing servers: would a failover work now, and which settings are unwise."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from redis_ha.cluster import acl, existing, health
from redis_ha.cluster.existing import ExistingSet
from redis_ha.cluster.state import RedisState, SentinelState, Snapshot
from redis_ha.cluster.verdict import Verdict, read_verdict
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
    verdict = read_verdict(environment)
    checks = [
        Requirement("able to fail over", verdict.is_ready, verdict.failover_text, True, ""),
        *_problems(verdict),
        *_missing_rights(environment, verdict.snapshot),
        *_versions(verdict.snapshot),
    ]
    return checks, examine_settings(environment, verdict.snapshot)


def _problems(verdict: Verdict) -> Iterator[Requirement]:
    """Yield the problems that `status` reports; a remembered replica does not hinder a failover."""
    for diagnosis in verdict.problems:
        name = diagnosis.server if diagnosis.kind in existing.REMEMBERED.values() else "healthy"
        needed = diagnosis.kind != existing.REMEMBERED["replica"]
        if diagnosis.kind != "replica_login":  # it is among the settings
            yield Requirement.failed(name, diagnosis, needed=needed)
    yield from map(Requirement.warning, verdict.warnings)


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
    return rules.join_findings(
        {
            "": [
                *(_for_existing(finding) for finding in found if finding.setting not in unknown),
                *replication_passwords(snapshot),
                *server_rules.check_running(snapshot),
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
        if refusing := health.refusing_masters(node, snapshot):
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
