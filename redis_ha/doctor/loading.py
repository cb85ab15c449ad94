"""The rule about servers that load transactions with the rights of the user `default`."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from redis_ha.cluster.reading import acl_rules
from redis_ha.cluster.state import Snapshot
from redis_ha.finding import Finding, Severity
from redis_ha.places import CMD
from redis_ha.roles.users import DEFAULT

FIXED = {"Redis": (8, 6), "Valkey": (9, 1, 2)}
"""The first tested version of each product that loads them with all rights."""
ALL_KEYS = "~*"
ADMINISTRATION = ("+flushall", "+swapdb", "+migrate", "+pfdebug", "+restore-asking")
"""The writes that the user `app` lacks. MIGRATE is stored as DEL, and the last two are internal."""
WIDEN = (
    "on each server: `ACL SETUSER default off`, `CLIENT KILL USER default`, "
    "`ACL SETUSER default ~* &* +@all`, and save the users"
)
ON, OFF = "default_on", "default_off"
"""The kinds of the findings."""
BY_HAND = {ON: f"give its clients another user; then, {WIDEN}", OFF: WIDEN}
BY_INVENTORY = {
    ON: f"let its clients log in as `app`, set `access.default = false`, and run `{CMD} up`",
    OFF: f"`{CMD} up` gives it all rights, and it stays off",
}


class Writes(NamedTuple):
    """The commands with which a user may write, and the patterns of its keys."""

    commands: frozenset[str]
    keys: frozenset[str]

    @staticmethod
    def of(rules: Sequence[str]) -> "Writes":
        keys = (rule[rule.index("~") :] for rule in rules if rule.startswith(("~", "%W", "%RW")))
        return Writes(acl_rules.permitted_writes(rules), frozenset(keys))

    def covers(self, other: "Writes") -> bool:
        has_keys = ALL_KEYS in self.keys or other.keys <= self.keys
        return not other.commands or (other.commands <= self.commands and has_keys)


def skipped_commands(snapshot: Snapshot) -> list[Finding]:
    """Check that a restart loads the transactions of every user. Each finding appears once."""
    return [*dict.fromkeys(_of_servers(snapshot))]


def _of_servers(snapshot: Snapshot) -> Iterator[Finding]:
    for server in snapshot.nodes:
        version = server.server_version
        if not (version and server.info.get("aof_enabled")):
            continue
        users = {name: rules for _, name, *rules in map(str.split, server.users)}
        if version.numbers < FIXED[version.product] and (names := _with_more_rights(users)):
            kind = ON if "on" in users[DEFAULT] else OFF
            is_risky = bool(_with_more_rights(users, ADMINISTRATION))
            why = (
                f"at a restart {version} skips the commands of transactions and scripts that "
                "`default` may not run, so keys that they have deleted return, or writes are lost"
                if is_risky
                else f"if {' or '.join(names)} runs FLUSHALL or SWAPDB inside a transaction or "
                f"script, a restart of {version} undoes it; applications are not affected"
            )
            yield Finding(
                "user default",
                Severity.RISKY if is_risky else Severity.NOTE,
                f"{'on' if kind == ON else 'off'}, with fewer rights than {', '.join(names)}",
                BY_HAND[kind],
                why,
                node=server.name,
                kind=kind,
            )


def _with_more_rights(users: dict[str, list[str]], ignored: Sequence[str] = ()) -> list[str]:
    """Return the users who may write something that `default` may not, even with more rules."""
    if DEFAULT not in users:
        return []
    default = Writes.of([*acl_rules.permission_sets(users[DEFAULT])[0], *ignored])
    return [
        name
        for name, rules in sorted(users.items())
        if name != DEFAULT
        and "on" in rules
        and not all(default.covers(Writes.of(part)) for part in acl_rules.permission_sets(rules))
    ]
