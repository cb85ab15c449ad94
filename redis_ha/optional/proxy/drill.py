"""The proxy in a drill: where its clients connect, and whether their writes have to survive."""

from redis_ha.drill import hooks
from redis_ha.inventory import Inventory
from redis_ha.optional.proxy.role import Proxy


@hooks.PROXY_SETTINGS.offer
def proxy_settings(topology: Inventory) -> hooks.ProxySettings:
    """Return the settings that a drill needs."""
    table = topology.table(Proxy)
    confirms = table.confirm_writes and topology.redis.min_replicas_to_write > 0
    return hooks.ProxySettings(table.port, confirms)
