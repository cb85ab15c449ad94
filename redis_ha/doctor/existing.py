"""Checks of existing servers: would a failover work now, and which settings are risky."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from redis_ha.cluster.judging.existing import BY_HAND, ExistingSet
from redis_ha.cluster.reading import acl
from redis_ha.cluster.state import RedisState, SentinelState, Snapshot
from redis_ha.doctor import hooks, loading, rules, server_rules
from redis_ha.doctor.eviction import contents_of
from redis_ha.doctor.settings import (
    Config,
    RedisSettings,
    SentinelSettings,
    Settings,
    hostnames,
    read_redis,
)
from redis_ha.finding import Finding, Requirement
from redis_ha.roles.users import DEFAULT
from redis_ha.verdict import differences

RIGHTS: Mapping[str, str] = {
    "CONFIG GET": "persistence, passwords and `min-replicas-to-write` are not checked",
    "ACL LIST": "the users and the rights of Sentinel are not checked",
}
"""Commands that may be denied to a user, each with what the report then leaves out."""


def doctor_report(environment: ExistingSet, snapshot: Snapshot) -> Iterator[Requirement]:
    """Yield the commands that the user may not run, and the version of each server."""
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
    for name, version in snapshot.versions.items():
        detail = version.problem or str(version)
        yield Requirement(f"supported server on {name}", version.is_supported, detail, False, "")


def examine_settings(environment: ExistingSet, snapshot: Snapshot) -> list[Finding]:
    """Return the findings about the running settings, the worst first."""
    servers = [node for node in snapshot.nodes if node.info]
    read = _by_config if all(node.settings for node in servers) else _by_info
    sentinels = tuple(_sentinel(sentinel) for sentinel in snapshot.sentinels if not sentinel.error)
    settings = Settings(
        environment.topology, tuple(map(read, servers)), sentinels, contents_of(snapshot)
    )
    unfit: list[hooks.Rule] = [rules.retry_budget]  # it needs an inventory
    if not all(node.settings for node in snapshot.nodes):
        unfit.append(rules.enough_replicas)
    if len(sentinels) < len(snapshot.sentinels):
        unfit += [rules.number_of_sentinels, rules.loss_of_a_host, rules.partition]
    found = rules.check_settings(settings, without=unfit) if servers and sentinels else []
    found += [*server_rules.check_running(snapshot), *differences.node_differences(snapshot)]
    found += loading.skipped_commands(snapshot)
    advised = [
        replace(finding, better=BY_HAND.get(finding.kind, finding.better)) for finding in found
    ]
    return rules.join_findings({"": advised})


def _by_config(node: RedisState) -> RedisSettings:
    """Return the settings in CONFIG GET. ACL LIST also shows which users have passwords."""
    config = Config({(name,): (tuple(text.split(" ")),) for name, text in node.settings.items()})
    settings = read_redis(node.name, config)
    return replace(settings, has_password=not acl.is_open(node.users)) if node.users else settings


def _by_info(node: RedisState) -> RedisSettings:
    """Return the few settings in INFO. Without CONFIG GET, passwords are assumed to be correct."""
    return RedisSettings(
        node.name,
        priority=node.priority,
        maxmemory=int(node.info.get("maxmemory", 0)),
        policy=str(node.info.get("maxmemory_policy", RedisSettings.policy)),
        appendonly=bool(node.info.get("aof_enabled")),
        has_password=True,
        has_master_password=True,
    )


def _sentinel(sentinel: SentinelState) -> SentinelSettings:
    """Return the settings of a Sentinel. The verdict shows whether its `auth-pass` is right."""
    running = sentinel.running
    return SentinelSettings(
        sentinel.node,
        quorum=int(running["quorum"]),
        down_after_ms=int(running["down-after-milliseconds"]),
        failover_timeout_ms=int(running["failover-timeout"]),
        parallel_syncs=int(running["parallel-syncs"]),
        resolve_hostnames=running.get("resolve-hostnames") == "yes",
        announce_hostnames=running.get("announce-hostnames") == "yes",
        has_password=not acl.is_open(sentinel.users),
        has_master_password=True,
        names=hostnames([running["ip"]]),
    )
