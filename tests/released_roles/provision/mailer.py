from redis_ha import roles
from redis_ha.errors import RedisHaError


def sender(environment):
    return environment.topology.table(roles.module("roles", "mailer").Mailer).sender


def require_sources(environment):
    if sender(environment) == "unsigned":
        raise RedisHaError("mailer.sender: no key for `unsigned`")


def obstacle(environment):
    return "the relay is closed" if sender(environment) in ("billing", "news") else None


def is_essential(environment):
    return sender(environment) == "billing"
