"""ACL users: compare a server with its file, and check the permissions of Sentinel's user."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import PurePosixPath
from typing import Any

import redis

from redis_ha.cluster.reading import config_file
from redis_ha.cluster.reading.client import SENTINELS, send
from redis_ha.cluster.reading.config_file import DEFAULT_USER
from redis_ha.cluster.state import NO_FAILOVER, MissingPermission
from redis_ha.guard.connection import pairs
from redis_ha.guard.view import BLOCKED_USER
from redis_ha.nodes.accounts import hashed

CHANNELS = frozenset({"&*", "resetchannels"})
"""Every line of ACL LIST has one of these."""
LOGIN = frozenset({"on", "nopass"})
"""Rules for the login of a user, besides the password hashes."""

Rules = frozenset[str]
Users = Mapping[str, Rules]
"""ACL users and their rules, by name."""


def acl_file(text: str) -> str | None:
    """Return the path of the ACL file set in a configuration file, or None."""
    config = config_file.parse_config(text)
    if not (paths := config.get(("aclfile",))):
        return None
    folder = config.get(("dir",), (("/",),))[-1]
    return str(PurePosixPath(" ".join(folder), " ".join(paths[-1])))


def acl_drift(file_lines: Iterable[str], server_lines: Iterable[str]) -> list[str]:
    """Return the server's users that are missing from its file, or have different rules there."""
    file_users = parse_users(file_lines)
    return [
        f"user {name}"
        for name, rules in parse_users(server_lines).items()
        if file_users.get(name) != rules
    ]


def rewrite_users(text: str, server_lines: Iterable[str]) -> list[str]:
    """Return the users that differ in a configuration file; `requirepass` counts for `default`."""
    lines = text.splitlines()
    keys = {config_file.read_line(line) for line in lines}
    return [
        name
        for name in acl_drift(lines, server_lines)
        if name != " ".join(DEFAULT_USER) or DEFAULT_USER in keys
    ]


def parse_users(lines: Iterable[str]) -> Users:
    """Return the users that lines define, with normalized rules."""
    return {
        words[1]: config_file.user_rules(words[2:])
        for words in map(str.split, lines)
        if len(words) > 1 and words[0] == config_file.USER
    }


def has_deleted(info: Mapping[str, object]) -> bool:
    """Return True if INFO shows that a Redis has run ACL DELUSER since it started."""
    return "cmdstat_acl|deluser" in info


def deleted_users(file_lines: Iterable[str], server_lines: Iterable[str]) -> frozenset[str]:
    """Return the users that a server wrote to a file, but no longer has.

    A line in a different format was written by an operator. The server may not have read it yet.
    """
    users = parse_users(server_lines)
    if not users:  # ACL LIST is not permitted: every server has `default`
        return frozenset()
    return frozenset(parse_users(filter(_is_rewritten_user, file_lines)).keys() - users.keys())


def without_users(text: str, names: Collection[str]) -> str:
    """Return a file without the lines of these users."""
    keys = {(config_file.USER, name) for name in names}
    lines = text.splitlines(keepends=True)
    return "".join(line for line in lines if config_file.read_line(line) not in keys)


def _is_rewritten_user(line: str) -> bool:
    """Return True if a server wrote this line: it has password hashes and a channel rule."""
    words = line.split()
    return bool(CHANNELS & {*words}) and not any(word.startswith(">") for word in words)


def passwords(rules: Rules) -> Rules:
    """Return the rules for the login of a user."""
    return frozenset(rule for rule in rules if rule.startswith("#") or rule in LOGIN)


def accepts(lines: Iterable[str], settings: Mapping[str, str]) -> bool:
    """Return True if a server with these users lets a replica with these settings log in and sync.

    Without a password a replica does not log in. AUTH without a user fails if none is needed.
    """
    password = settings.get("masterauth", "")
    user = settings.get("masteruser", "") if password else ""
    rules = parse_users(lines).get(user or DEFAULT_USER[1], frozenset())
    is_valid = bool(user or not password) if "nopass" in rules else hashed(password) in rules
    return is_valid and "on" in rules and not _denies(rules, "psync")


VOTE = "sentinel|is-master-down-by-addr"


def denies_vote(lines: Iterable[str], peer: Mapping[str, str]) -> bool:
    """Return True if a Sentinel with these users denies its vote to one with these settings."""
    rules = parse_users(lines).get(peer.get("sentinel-user") or DEFAULT_USER[1])
    return bool("sentinel-user" in peer and rules and _denies(rules, VOTE))


def _denies(rules: Rules, command: str) -> bool:
    """Return True if the rules deny an administrative command. The most specific rule wins."""
    levels = ((command,), command.split("|")[:1], ("@admin", "@dangerous", "@slow"), ("@all",))
    for names in levels:
        if signs := {rule[0] for rule in rules if rule[0] in "+-" and rule[1:] in names}:
            return "+" not in signs
    return True


def is_open(lines: Iterable[str]) -> bool:
    """Return True if a server with these users needs no password."""
    return parse_users(lines).get(DEFAULT_USER[1], frozenset()) >= LOGIN


def user_rights(rules: Rules) -> Rules:
    """Return the rules for the commands, keys and channels of a user."""
    return rules - passwords(rules)


HELLO = "__sentinel__:hello"
"""The channel on which Sentinels discover each other."""

ABORT = "+failover"
"""Only the Sentinel of Valkey 9.0.0 needs this permission."""
NEEDED = {
    "+ping": "PING",
    "+info": "INFO",
    f"+subscribe &{HELLO}": f"SUBSCRIBE {HELLO}",
    "+slaveof": "SLAVEOF NO ONE",
    "+config|rewrite": "CONFIG REWRITE",
    "+client|kill": "CLIENT KILL TYPE normal",
    "+exec": "EXEC",
    ABORT: "FAILOVER ABORT",
    "+publish": f"PUBLISH {HELLO} 1",
    "+client|setname": "CLIENT SETNAME 1",
}
"""The permissions that Sentinel's user needs, each with a command that requires it."""
SMALLER_EFFECTS = {
    "+publish": "keeps new Sentinels from discovering the others",
    "+client|setname": "cannot tell Sentinels from clients",
}
"""Any other missing permission breaks a failover, whose commands form one transaction."""
ACL_LOG = 1
"""The index of ACL LOG in the replies to `add_rights`."""
LOG_LENGTH = "10"
RECENT_S = 30.0
"""A Sentinel repeats a denied command within 10 s."""


def add_rights(pipeline: redis.Redis, account: str) -> None:
    """Add the queries for Sentinel's connections, denied commands and the rights of a user.

    The list has subscribers only. These are few, even with many clients.

    Args:
        account: the ACL user of the Sentinels.
    """
    send(pipeline, "CLIENT", "LIST", "TYPE", "pubsub")
    send(pipeline, "ACL", "LOG", LOG_LENGTH)
    send(pipeline, "PUBSUB", "NUMSUB", HELLO)
    _add_dry_runs(pipeline, account)


def read_rights(
    client: redis.Redis, replies: Sequence[Any], account: str
) -> tuple[MissingPermission, ...]:
    """Return the missing permissions; needs another query if Sentinels use another user.

    Args:
        replies: the replies to the commands of `add_rights`.
    """
    connections, log, subscribers, *dry_runs = replies
    users = {*_connected_users(connections, subscribers), *_denied_users(log)}
    return tuple(
        permission
        for user in sorted(users) or [account]
        for permission in _missing_permissions(client, user, dry_runs if user == account else None)
    )


def refused_login_s(log: Any) -> float | None:
    """Return the seconds since the last refused login, None if the log has none.

    The login of a held server fails on purpose.
    """
    ages = [
        float(entry["age-seconds"])
        for entry in log_entries(log)
        if entry["reason"] == "auth" and entry["username"].partition(":")[0] != BLOCKED_USER
    ]
    return min(ages, default=None)


def _add_dry_runs(pipeline: redis.Redis, user: str) -> None:
    for command in NEEDED.values():
        send(pipeline, "ACL", "DRYRUN", user, *command.split())


def _missing_permissions(
    client: redis.Redis, user: str, replies: Sequence[Any] | None
) -> Iterator[MissingPermission]:
    if replies is None:
        pipeline = client.pipeline(transaction=False)
        _add_dry_runs(pipeline, user)
        replies = pipeline.execute(raise_on_error=False)
    for (rule, command), reply in zip(NEEDED.items(), replies, strict=True):
        permission = MissingPermission(user, command, rule, SMALLER_EFFECTS.get(rule, NO_FAILOVER))
        if isinstance(reply, redis.ResponseError):
            if "not found" in str(reply) and "Command" in str(reply):
                yield replace(permission, is_unknown=True)
        elif reply != "OK":
            yield permission


def _connected_users(connections: Any, subscribers: Any) -> Iterator[str]:
    """Yield the users of the Sentinels' connections.

    A Sentinel that may not run CLIENT SETNAME has unnamed connections. They count as Sentinels if
    there are as many of them as the channel has subscribers without a Sentinel's name.

    Args:
        subscribers: the reply to PUBSUB NUMSUB.
    """
    lines = connections.splitlines() if isinstance(connections, str) else ()
    clients = [fields for fields in map(client_fields, lines) if "user" in fields]
    named = [fields for fields in clients if fields.get("name", "").startswith(SENTINELS)]
    unnamed = [fields for fields in clients if (fields.get("name"), fields.get("sub")) == ("", "1")]
    count = int(subscribers[1]) if isinstance(subscribers, list) else 0
    if len(unnamed) == count - len(named):
        named += unnamed
    yield from (fields["user"] for fields in named)


def _denied_users(log: Any) -> Iterator[str]:
    """Yield the users of Sentinels to which a command was denied."""
    for entry in log_entries(log):
        name = client_fields(entry["client-info"]).get("name", "")
        is_recent = float(entry["age-seconds"]) <= RECENT_S
        if is_recent and entry["reason"] != "auth" and name.startswith(SENTINELS):
            yield entry["username"]


def client_fields(line: str) -> dict[str, str]:
    """Return the fields of a line of CLIENT LIST."""
    return {key: value for key, _, value in (word.partition("=") for word in line.split())}


def log_entries(log: Any) -> list[dict[str, str]]:
    """Return the entries of ACL LOG, none if the command was denied."""
    return [*map(pairs, log)] if isinstance(log, list) else []
