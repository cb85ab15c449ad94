"""The login with which the proxies find the master and confirm writes."""

from collections.abc import Iterator

from redis_ha import roles
from redis_ha.cluster.reading import acl, query
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import NotApplicable
from redis_ha.guard import drain
from redis_ha.nodes.accounts import Phase, hashed
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.provision import guard
from redis_ha.provision.access.users import next_phase
from redis_ha.provision.scripts import ScriptRun
from redis_ha.proxy.barrier import CHANNEL as BARRIER
from redis_ha.roles.users import DEFAULT, PROXY, secret

RIGHTS = {
    "+info": "INFO",
    "+client|setname": "CLIENT SETNAME proxy",
    "+client|no-evict": "CLIENT NO-EVICT on",
    f"+subscribe &{drain.CHANNEL}*": f"SUBSCRIBE {drain.CHANNEL}any",
    "+unsubscribe": "UNSUBSCRIBE",
    f"+spublish &{BARRIER}": f"SPUBLISH {BARRIER} message",
    "+wait": "WAIT 1 1",
}
"""The ACL rules that the proxy needs on Redis, each with a sample command."""


def require_working(run: ScriptRun) -> None:
    """Check that the servers accept the proxies' login, unless the run itself sees to that.

    Raises:
        NotApplicable: a server lacks the user, or one of its rights.
    """
    environment = run.environment
    if not environment.nodes_with(roles.PROXY):
        return
    if next_phase(environment) is Phase.ONE_PASSWORD:
        _require_rights(environment)
    elif environment.accounts.has_users and not (run.has_servers or run.is_check):
        _require_user(environment)


def _require_rights(environment: Environment) -> None:
    """Check the rights on adopted servers, whose users redis-ha does not change."""
    user = environment.accounts.of("redis", PROXY).user or DEFAULT
    nodes = [node for node in environment.redis_nodes if node.servers.adopted]
    denied = for_each(nodes, lambda node: guard.denied_rules(environment, node, user, RIGHTS))
    if lines := [f"{name}: ACL SETUSER {user} {rules}" for name, rules in denied.items() if rules]:
        raise NotApplicable(
            "the proxy lacks rights that it needs to confirm writes; nothing was changed",
            fix="make sure that its commands are not renamed, then run and save this:",
            details=lines,
        )


def _require_user(environment: Environment) -> None:
    password = hashed(environment.secrets[secret(PROXY)])
    for name, _, rules in _proxy_users(query.read_snapshot(environment)):
        if password not in rules:
            raise NotApplicable(
                f"does not accept the proxy's user `{PROXY}` yet",
                server=name,
                fix=f"`{CMD} up` creates the user, and then updates the proxies",
            )


def require_free_name(environment: Environment, snapshot: Snapshot) -> None:
    """Check that a set of an earlier release has no user `proxy` for another purpose.

    Raises:
        NotApplicable: it has one, which would lose its password and its rights.
    """
    found = [*_proxy_users(snapshot)] if environment.accounts.has_users else []
    if any(BARRIER in rule for _, _, rules in found for rule in rules):
        return
    password = hashed(environment.secrets[secret(PROXY)])
    for name, is_redis, rules in found:
        # An interrupted run may have reached only the Sentinels.
        if rules and (is_redis or password not in rules):
            raise NotApplicable(
                f"already has a user `{PROXY}`, and the proxy needs that name",
                server=name,
                fix=f"move its clients to another user, then run `ACL DELUSER {PROXY}` on each "
                "Redis and Sentinel",
            )


def _proxy_users(snapshot: Snapshot) -> Iterator[tuple[str, bool, acl.Rules]]:
    """Yield the name of each server that answers, whether it is a Redis, and the user's rules."""
    servers = [(state.name, True, state.users) for state in snapshot.nodes]
    servers += [(state.name, False, state.users) for state in snapshot.sentinels]
    for name, is_redis, lines in servers:
        if lines:
            yield name, is_redis, acl.parse_users(lines).get(PROXY, frozenset())
