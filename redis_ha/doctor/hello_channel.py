"""The rule about applications that may publish on the channel of the Sentinels."""

from collections.abc import Iterable, Iterator

from redis_ha.cluster.reading.acl import HELLO
from redis_ha.cluster.reading.acl_rules import may_publish, permitted_commands
from redis_ha.cluster.state import Snapshot
from redis_ha.finding import Finding, Severity
from redis_ha.places import CMD
from redis_ha.roles.users import OPERATOR, PEER, PROXY, SENTINEL, USERS

WHY = "Sentinels trust the messages there, so its clients can make them name another master"
BY_INVENTORY = f"`{CMD} up` denies it to the users that it manages, if they have the pattern `*`"
BY_HAND = "give the user channel patterns that do not match it"


def publishers(snapshot: Snapshot) -> list[Finding]:
    """Check that no application can speak as a Sentinel. Each finding appears once."""
    findings = (finding for server in snapshot.nodes for finding in _of_server(server.users))
    return [*dict.fromkeys(findings)]


def _of_server(lines: Iterable[str]) -> Iterator[Finding]:
    """Yield the findings for a reply to ACL LIST.

    On a server without our users, those who may run SLAVEOF count as Sentinels or operators.
    """
    users = {name: rules for _, name, *rules in map(str.split, lines)}
    if has_our_users := users.keys() >= USERS.keys() - {PEER, PROXY}:
        trusted = {OPERATOR, SENTINEL}
    else:
        trusted = {name for name, rules in users.items() if "slaveof" in permitted_commands(rules)}
    for name, rules in users.items():
        if name not in trusted and "on" in rules and may_publish(rules, HELLO):
            better = f"{BY_INVENTORY}; otherwise {BY_HAND}" if has_our_users else BY_HAND
            now = f"may publish on {HELLO}"
            yield Finding(f"user {name} (channels)", Severity.RISKY, now, better, WHY)
