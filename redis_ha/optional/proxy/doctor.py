"""Rules about the proxy: the Sentinels that it needs, its hold time, and what its checks cost."""

from collections.abc import Iterator

from redis_ha.cluster.judging import failover_time
from redis_ha.doctor import hooks
from redis_ha.doctor.settings import Settings
from redis_ha.finding import Finding, Severity
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.role import NAME as PROXY

CHECK_COST = 0.0025
"""The share of a core that one proxy's checks take on each Redis and Sentinel, at most."""
MAX_CHECK_COST = 0.1


def sentinel_majority(settings: Settings) -> Iterator[Finding]:
    """Check that a majority of all Sentinels remains when any machine is lost."""
    topology = settings.topology
    if not topology.nodes_with(PROXY) or not (critical := proxy_service.critical_nodes(topology)):
        return
    counts = ", ".join(f"{name} {len(topology.node(name).sentinels)}" for name in critical)
    needed, count = proxy_service.majority(topology), proxy_service.sentinel_count(topology)
    yield Finding(
        "proxy",
        Severity.RISKY,
        f"{counts} of {count} Sentinels",
        "a third machine with a Sentinel",
        f"if one of these machines is lost, the proxy finds no master: {needed} of {count} "
        "Sentinels must agree on one",
    )


def hold_time(settings: Settings) -> Iterator[Finding]:
    """Check that the proxy holds connections for as long as a recovery may take."""
    topology = settings.topology
    if not topology.nodes_with(PROXY) or not proxy_service.sentinel_count(topology):
        return
    hold_s = proxy_service.grace_s(topology)
    slowest_s = failover_time.estimate_lost_machine(topology).high_s
    if hold_s < slowest_s:
        now = str(topology.sentinel.down_after_ms)
        why = f"a recovery may take {slowest_s:.1f} s, the proxy holds connections for {hold_s:g} s"
        yield Finding("down-after-milliseconds", Severity.NOTE, now, "2000", why)


def check_cost(settings: Settings) -> Iterator[Finding]:
    """Check that the health checks of all proxies leave the servers time for their work."""
    count, limit = len(settings.topology.nodes_with(PROXY)), round(MAX_CHECK_COST / CHECK_COST)
    if count > limit:
        why = (
            f"their health checks take about {count * CHECK_COST:.0%} of the time of each Redis "
            "and Sentinel; have additional applications ask the Sentinels directly"
        )
        yield Finding("proxy", Severity.RISKY, f"{count} proxies", f"at most {limit}", why)


RULES = hooks.RULES.offer((sentinel_majority, hold_time, check_cost))
