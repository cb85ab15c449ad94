"""The users of an environment, and the login that each of them uses for the Sentinels."""

from redis_ha.inventory.access import Access
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.environment import Environment
from redis_ha.roles import users
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.sentinel import NAME as SENTINEL

IN_SENTINELS = {
    users.APP: users.APP,
    users.OPERATOR: users.APP,
    users.CONSOLE: users.CONSOLE,
    users.DEFAULT: users.DEFAULT,
}
"""All other redis-ha users log in to the Sentinels as `monitor`, which cannot read data."""


def user_names(environment: Environment) -> list[str]:
    """Return the users who can log in."""
    if environment.phase is Phase.ONE_PASSWORD:
        return [users.DEFAULT]
    access = environment.topology.table(Access)
    default = [users.DEFAULT] if access.default else []
    return [*users.USERS, *default, *(user.name for user in access.applications)]


def secrets_of(user: str) -> tuple[str, ...]:
    """Return the names of a user's passwords; `default` has one on Redis and one on Sentinel."""
    return (REDIS, SENTINEL) if user == users.DEFAULT else (users.secret(user),)


def rotating_users(environment: Environment) -> list[str]:
    """Return the users who still have an old password alongside their new one."""
    rotating = {*environment.secrets.rotating}
    return [user for user in user_names(environment) if rotating & {*secrets_of(user)}]


def sentinel_user(environment: Environment, user: str) -> str:
    """Return a Sentinel user whose password gives no more access to data than `user` has."""
    if user in users.USERS or user == users.DEFAULT:
        return IN_SENTINELS.get(user, users.MONITOR)
    access = environment.topology.table(Access)
    is_known = user in (application.name for application in access.applications)
    if access.default:
        return users.DEFAULT  # its Sentinel password gives no access to data
    return user if is_known else users.MONITOR
