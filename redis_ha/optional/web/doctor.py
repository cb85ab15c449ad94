"""Rules about web nodes: their proxy, timeouts, connections and session lifetimes."""

from collections.abc import Iterator, Mapping
from math import ceil

from redis_ha.doctor import hooks
from redis_ha.doctor.settings import Settings
from redis_ha.finding import Finding, Severity
from redis_ha.inventory import Inventory
from redis_ha.optional.proxy.role import NAME as PROXY
from redis_ha.optional.proxy.role import Proxy
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.role import MAX_CHILDREN, NAME, Web

SHARE = 0.8
"""PHP may use this share of the connections that a server accepts."""
VOLATILE_TTL = "volatile-ttl"


def missing_proxy(settings: Settings) -> Iterator[Finding]:
    """Check that each web node has a proxy."""
    for node in settings.topology.nodes_with(NAME):
        if PROXY not in node.roles:
            why = "PHP connects to Redis through the proxy on its own node, and there is none"
            better = f"{node.name} proxy, web"
            yield Finding("nodes.roles", Severity.WRONG, f"{node.name} web", better, why)


def timeouts(settings: Settings) -> Iterator[Finding]:
    """Check that proxy connections and session locks last longer than a page."""
    topology = settings.topology
    if not topology.nodes_with(NAME):
        return
    limits, web = web_service.web_timeouts(topology), topology.table(Web)
    idle_s = topology.table(Proxy).idle_timeout_s
    if idle_s and idle_s <= limits.terminate_s:
        why = f"a page may take {limits.terminate_s} s; the proxy closes its connection earlier"
        better = str(2 * limits.terminate_s)
        yield Finding("proxy.idle_timeout_s", Severity.RISKY, str(idle_s), better, why)
    if web.session_lock_s <= limits.read_s:
        why = (
            f"a page may wait {limits.hold_s:g} s for a new master; its session lock expires "
            "before that, and another page changes the same session"
        )
        now, better = str(web.session_lock_s), str(ceil(2 * limits.read_s))
        yield Finding("web.session_lock_s", Severity.RISKY, now, better, why)


def connections(settings: Settings) -> Iterator[Finding]:
    """Check that the proxy and each Redis accept the connections of all PHP processes."""
    topology = settings.topology
    web, nodes = topology.table(Web), topology.nodes_with(NAME)
    if not nodes:
        return
    children = web.children or MAX_CHILDREN
    per_node = children * web.connections
    total = per_node * len(nodes)
    processes = f"{children} PHP processes with {web.connections} connections each"
    limit = topology.table(Proxy).max_connections
    if per_node > SHARE * limit:
        why = f"{processes} need {per_node}, the proxy accepts {limit}; more pages have to wait"
        better = str(ceil(per_node / SHARE))
        yield Finding("proxy.max_connections", Severity.RISKY, str(limit), better, why)
    limit = min(redis.maxclients for redis in settings.redis)
    if total > SHARE * limit:
        why = f"{processes} on {len(nodes)} web nodes need {total}; Redis rejects the rest"
        better = str(ceil(total / SHARE))
        yield Finding("maxclients", Severity.RISKY, str(limit), better, why)


def lifetimes(settings: Settings) -> Iterator[Finding]:
    """Check that Redis evicts cache entries before sessions when its memory is full."""
    topology = settings.topology
    web = topology.table(Web)
    policies = {redis.policy for redis in settings.redis}
    if not topology.nodes_with(NAME) or VOLATILE_TTL not in policies:
        return
    has_ttl = web.sessions == "php-redis"  # our own handler gives Redis nothing to evict
    if not has_ttl or web.session_lifetime_s > web.cache_lifetime_s:
        return
    yield Finding(
        "web.session_lifetime_s",
        Severity.RISKY,
        f"{web.session_lifetime_s} with caches of {web.cache_lifetime_s}",
        str(2 * web.cache_lifetime_s),
        f"{VOLATILE_TTL} first evicts the keys that expire soonest: sessions before cache entries, "
        "which logs visitors out",
    )


@hooks.FINDINGS_ON.offer
def findings_on(topology: Inventory, timeouts_s: Mapping[str, int]) -> Iterator[Finding]:
    """Compare `default_socket_timeout` of each node with the time that the proxy holds connections.

    redis-ha does not set this value, because mail and HTTP clients use it too.
    """
    limits = web_service.web_timeouts(topology)
    for node, now_s in timeouts_s.items():
        if now_s < limits.read_s:
            why = (
                f"PHP programs without a timeout of their own give up after {now_s} s, while the "
                f"proxy may hold their connection for {limits.hold_s:g} s"
            )
            now = f"{now_s} ({node})"
            yield Finding("default_socket_timeout", Severity.RISKY, now, "60", why)


RULES = hooks.RULES.offer(
    (
        missing_proxy,
        timeouts,
        connections,
        lifetimes,
    )
)
