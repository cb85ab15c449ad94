"""Differences between master and replicas that clients would notice after a failover."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping

from redis_ha.cluster.reading import acl, config_file, logs
from redis_ha.cluster.reading.acl import Rules, Users
from redis_ha.cluster.state import RedisState, Snapshot
from redis_ha.finding import Finding, Severity, worst_first
from redis_ha.kinds import Kind
from redis_ha.places import CMD
from redis_ha.version import Version

NODE_SETTINGS = frozenset(
    {
        *("bind", "bind-source-addr", "port", "tls-port", "unixsocket", "unixsocketperm"),
        *("dir", "logfile", "pidfile", "aclfile", "supervised", "daemonize", "syslog-ident"),
        *("replicaof", "slaveof", "replica-priority", "slave-priority", "availability-zone"),
        *("replica-announce-ip", "slave-announce-ip", "replica-announce-port"),
        *("slave-announce-port", "replica-announced", "io-threads", "oom-score-adj-values"),
        *("tls-ca-cert-file", "tls-cert-file", "tls-key-file"),
        *("tls-client-cert-file", "tls-client-key-file"),
        *("server_cpulist", "bio_cpulist", "aof_rewrite_cpulist", "bgsave_cpulist"),
        *("server-cpulist", "bio-cpulist", "aof-rewrite-cpulist", "bgsave-cpulist"),
        *("requirepass", "masterauth", "primaryauth"),
    }
)
"""Settings that may differ between nodes. Client passwords are compared with the ACL users."""
LOCKED_OUT = "after a failover its clients cannot log in"
USER_PARTS: Mapping[str, tuple[Callable[[Rules], Rules], str]] = {
    "password": (acl.passwords, LOCKED_OUT),
    "rights": (acl.user_rights, "after a failover its clients have other permissions"),
}
"""Parts of a user that may differ between nodes, each with the effect."""


def node_differences(snapshot: Snapshot, ignored: Collection[str] = ()) -> list[Finding]:
    """Return the findings of all rules, the worst first; none unless there is exactly one master.

    Args:
        ignored: settings that are compared elsewhere.
    """
    if snapshot.master is None:
        return []
    master = snapshot.masters[0]
    candidates = [replica for replica in snapshot.replicas if replica.priority]
    rules = (clock_difference, user_differences, setting_differences, version_difference)
    findings = [finding for rule in rules for finding in rule(master, candidates)]
    return worst_first(finding for finding in findings if finding.setting not in ignored)


def clock_difference(master: RedisState, candidates: Iterable[RedisState]) -> Iterator[Finding]:
    """Compare the clocks, because keys expire by the master's clock."""
    for replica in candidates:
        if ahead_s := logs.ahead_s(replica, master):
            yield Finding(
                "clock",
                Severity.WRONG if ahead_s > 0 else Severity.RISKY,
                logs.compare_clocks(replica, master),
                logs.SYNC_CLOCKS,
                logs.EARLY_EXPIRY if ahead_s > 0 else logs.LATE_EXPIRY,
                node=replica.name,
                kind=Kind.CLOCK_DIFFERS,
            )


def user_differences(master: RedisState, candidates: Iterable[RedisState]) -> Iterator[Finding]:
    """Check that all nodes have the same users with the same rules."""
    users = acl.parse_users(master.users)
    replicas = {
        replica.name: acl.parse_users(replica.users) for replica in candidates if replica.users
    }
    if users:
        yield from _only_on_replicas(master.name, users, replicas)
        for user, rules in users.items():
            yield from _user_difference(master.name, user, rules, replicas)


def _only_on_replicas(
    master: str, users: Users, replicas: Mapping[str, Users]
) -> Iterator[Finding]:
    for user in sorted({name for others in replicas.values() for name in others} - users.keys()):
        nodes = ", ".join(node for node, others in replicas.items() if user in others)
        yield Finding(
            f"user {user}",
            Severity.RISKY,
            f"on {nodes}, not on the master {master}",
            f"`ACL DELUSER {user}` on {nodes}, or create the user on every node",
            "a failover would give this user access to the master",
            kind=Kind.USER_DIFFERS,
        )


def _user_difference(
    master: str, user: str, rules: Rules, replicas: Mapping[str, Users]
) -> Iterator[Finding]:
    better = (
        f"`ACL SETUSER {user}` on those nodes, with the rules that `ACL LIST` shows on {master}"
    )

    def finding(kind: Kind, now: str, why: str) -> Finding:
        return Finding(f"user {user}", Severity.WRONG, now, better, why, kind=kind)

    if missing := [node for node, users in replicas.items() if user not in users]:
        yield finding(
            Kind.USER_DIFFERS, f"on the master {master}, not on {', '.join(missing)}", LOCKED_OUT
        )
    for name, (part, why) in USER_PARTS.items():
        others = [
            node for node, users in replicas.items() if part(users.get(user, rules)) != part(rules)
        ]
        if others:
            now = f"{name} mismatch between {master} and {', '.join(others)}"
            yield finding(Kind.RULES_DIFFER, now, why)


def setting_differences(master: RedisState, candidates: Iterable[RedisState]) -> Iterator[Finding]:
    """Check that the replicas have the same settings as the master.

    Versions have different defaults, so only servers of the same version are compared.
    """
    series = master.server_version and master.server_version.series
    comparable = [
        candidate
        for candidate in candidates
        if candidate.server_version and candidate.server_version.series == series
    ]
    for name in sorted(master.settings.keys() - NODE_SETTINGS - config_file.NAMES.keys()):
        others = [replica for replica in comparable if _differs(name, replica, master)]
        if others:
            yield Finding(
                name,
                Severity.RISKY,
                _values(name, [master, *others]),
                f"`CONFIG SET {name}` with the same value on all nodes, or `redis.directives` in "
                "the inventory",
                "a failover changes it",
                kind=Kind.SETTING_DIFFERS,
            )


def _differs(name: str, server: RedisState, master: RedisState) -> bool:
    """Compare the parsed values, because one value can be written in several ways."""
    value, expected = server.settings.get(name), master.settings[name]
    if value is None or value == expected:
        return False
    if master.is_held and (name, expected, value) == ("appendfsync", "everysec", "always"):
        return False  # the guards set it by role
    first, second = (config_file.parse_config(f"{name} {text}") for text in (value, expected))
    return first != second


def _may_be_secret(name: str) -> bool:
    """Judge a setting by its name. `notify-keyspace-events` only happens to contain `key`."""
    return bool(config_file.SECRET.search(name)) and name != "notify-keyspace-events"


def _values(name: str, servers: Iterable[RedisState]) -> str:
    if _may_be_secret(name):
        return f"differs between {', '.join(server.name for server in servers)}"
    return ", ".join(f"{server.name} {server.settings[name] or '(empty)'}" for server in servers)


def version_difference(master: RedisState, candidates: Iterable[RedisState]) -> Iterator[Finding]:
    """Check that the current master could replicate from a promoted replica."""
    for replica in candidates:
        old, new = master.server_version, replica.server_version
        if old and new and not old.loads(new):
            yield Finding(
                "version",
                Severity.RISKY,
                f"{old} on the master {master.name}, {new} on {replica.name}",
                _upgrade_advice(master.name, old, new),
                f"after a failover to {replica.name} the older server cannot replicate from it",
                node=replica.name,
                kind=Kind.VERSION_DIFFERS,
            )


def _upgrade_advice(master: str, old: Version, new: Version) -> str:
    """Return how to upgrade. `upgrade` stays within the major version of the OS release."""
    if (old.product, old.numbers[0]) == (new.product, new.numbers[0]):
        return f"`{CMD} upgrade`, or upgrade the OS of {master} if it has no such package"
    return f"finish the major upgrade: upgrade the OS of each older node, {master} last"
