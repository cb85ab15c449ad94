"""The login with which a program asks the Sentinels for the master."""

from redis_ha.inventory.access import Access
from redis_ha.nodes.environment import Environment
from redis_ha.roles import users

IN_SENTINELS = {
    users.APP: users.APP,
    users.OPERATOR: users.APP,
    users.CONSOLE: users.CONSOLE,
    users.DEFAULT: users.DEFAULT,
}
"""The other users of redis-ha ask as `monitor`, who can read no data."""


def sentinel_user(environment: Environment, user: str) -> str:
    """Return a user of the Sentinels whose password opens no more data than that of `user`."""
    if user in users.USERS or user == users.DEFAULT:
        return IN_SENTINELS.get(user, users.MONITOR)
    access = environment.topology.table(Access)
    is_known = user in (application.name for application in access.applications)
    if access.default:
        return users.DEFAULT  # its password for the Sentinels opens no data
    return user if is_known else users.MONITOR
