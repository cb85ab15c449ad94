"""The intervals at which Sentinels query servers. No file holds them, and a restart resets them."""

from functools import partial

from redis_ha.cluster.reading.client import Server, all_sentinels, send, server_connection
from redis_ha.concurrency import run_each
from redis_ha.errors import RedisHaError
from redis_ha.nodes.environment import Environment
from redis_ha.roles.sentinel import PING_MS


def shorten(environment: Environment) -> float:
    """Set the periods of the Sentinels that accept them; return the longest ping period in s."""
    results = run_each(all_sentinels(environment), partial(_set, environment)).values()
    periods_ms = (PING_MS if isinstance(result, RedisHaError) else result for result in results)
    return max(periods_ms, default=PING_MS) / 1000


def _set(environment: Environment, sentinel: Server) -> int:
    """Set a Sentinel's periods, and return its ping period.

    The periods apply to all its masters, so a Sentinel with several is left unchanged.
    """
    settings = environment.topology.sentinel
    periods = ("INFO-PERIOD", settings.info_ms, "PING-PERIOD", settings.ping_ms)
    with server_connection(environment, sentinel) as client:
        if len(send(client, "SENTINEL", "MASTERS")) > 1:
            return PING_MS
        send(client, "SENTINEL", "DEBUG", *map(str, periods))
    return settings.ping_ms
