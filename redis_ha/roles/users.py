"""The ACL users of Redis and Sentinel: one for each kind of program, with a password of its own.

Their rights are in `files/access/redis-users.j2` and `files/access/sentinel-users.j2`.
"""

DEFAULT = "default"
"""The user of clients that send only a password."""
APP = "app"
OPERATOR = "operator"
REPLICA = "replica"
SENTINEL = "sentinel"
PEER = "peer"
CONSOLE = "console"
MONITOR = "monitor"
BACKUP = "backup"
GUARD = "guard"
PROXY = "proxy"
USERS = {
    APP: "applications: all commands for data, none for administration",
    OPERATOR: "this tool",
    REPLICA: "replicas, to copy the data of their master",
    SENTINEL: "Sentinels, to watch Redis and change the master",
    PEER: "Sentinels among each other",
    CONSOLE: "the console",
    MONITOR: "your monitoring: state without data",
    BACKUP: "`redis-cli --rdb`",
    GUARD: "the service that lets a server copy or take over",
    PROXY: "the proxy, to find the master and to confirm writes",
}
"""The purpose of each user, by name."""


def secret(user: str) -> str:
    """Return the name of a user's password in the environment's secrets."""
    return f"user_{user}"


SECRETS = tuple(map(secret, USERS))
SAVED_BY_SENTINEL = frozenset({"redis", "sentinel", secret(SENTINEL), secret(PEER)})
"""The passwords that Sentinel writes to its file. Redis 8.0 does so without quotes, and would not
start with a quote or a space in one."""
