"""Check that the servers' ACL users have the permissions that they need."""

from collections.abc import Iterator, Mapping

from redis_ha.cluster.reading.acl import HELLO
from redis_ha.cluster.reading.client import Server, answering_servers, send, server_connection
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import run_each
from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.roles.users import PEER, REPLICA

Rights = Mapping[str, Mapping[str, str]]
"""By the role of the server: ACL rules, each with a command that needs it."""
PUBLISH = {f"+publish &{HELLO}": f"PUBLISH {HELLO} message"}
OF_SERVERS: Rights = {
    "redis": {"+replconf": "REPLCONF ACK 0"},
    "sentinel": {"+ping": "PING", **PUBLISH},
}
"""What replicas and Sentinels need besides PSYNC and the vote, which a snapshot shows."""


def missing_rules(
    environment: Environment, snapshot: Snapshot, users: Mapping[str, str], rights: Rights
) -> Iterator[tuple[Server, str]]:
    """Yield each responding server whose user is missing permissions, with the missing rules."""

    def ask(server: Server) -> str:
        with server_connection(environment, server) as client:
            return " ".join(
                rule
                for rule, command in rights[server.role].items()
                if send(client, "ACL", "DRYRUN", users[server.role], *command.split()) != "OK"
            )

    servers = answering_servers(environment, snapshot)
    for server, rules in zip(servers, run_each(servers, ask).values(), strict=True):
        if isinstance(rules, str) and rules:
            yield server, rules


def diagnose(environment: Environment, snapshot: Snapshot) -> list[Diagnosis]:
    """Return the servers that deny commands to other servers; none without ACL users."""
    if not environment.accounts.has_users:
        return []
    users, fix = (
        {"redis": REPLICA, "sentinel": PEER},
        f"`{CMD} provision` restores its permissions",
    )
    return [
        Diagnosis(
            f"denies {rules} to the user {users[server.role]}",
            server.name,
            server.node.name,
            fix,
            Kind.SERVER_RIGHTS,
        )
        for server, rules in missing_rules(environment, snapshot, users, OF_SERVERS)
    ]
