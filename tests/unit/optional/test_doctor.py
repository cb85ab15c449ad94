"""Settings that a rule reports, and similar ones that it accepts."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

import pytest

from redis_ha import inventory
from redis_ha.doctor.settings import Settings, read_settings
from redis_ha.finding import Finding, Severity
from redis_ha.inventory import Inventory
from redis_ha.optional.proxy import doctor
from redis_ha.optional.proxy.role import Proxy
from redis_ha.optional.typo3 import doctor as typo3_doctor
from redis_ha.optional.typo3.role import Typo3
from redis_ha.optional.web import doctor as web_doctor
from redis_ha.optional.web.role import Web
from redis_ha.provision import files
from redis_ha.roles.redis import Redis
from tests.unit.builders import changed

DEFAULT, TWO = inventory.load("default"), inventory.load("two-nodes")
RISKY = Severity.RISKY
EVICTING = Redis(maxmemory_policy="volatile-ttl")


def read(topology: Inventory) -> Settings:
    return read_settings(topology, files.planned_texts(topology))


def settings(*tables: object, roles: tuple[str, ...] = ("proxy", "web")) -> Settings:
    """Return the default environment with other tables, and other roles of its web node."""
    return read(with_roles(DEFAULT.with_tables(*tables), roles))


def with_roles(topology: Inventory, roles: tuple[str, ...]) -> Inventory:
    nodes = [changed(node, roles=roles) if "web" in node.roles else node for node in topology.nodes]
    return changed(topology, nodes=tuple(nodes))


def slow(topology: Inventory, down_after_ms: int) -> Inventory:
    return changed(topology, sentinel=changed(topology.sentinel, down_after_ms=down_after_ms))


def with_proxies(count: int) -> Settings:
    (web,) = DEFAULT.nodes_with("proxy")
    more = [changed(web, name=f"app{n}", host=100 + n, roles=("proxy",)) for n in range(1, count)]
    return replace(settings(), topology=changed(DEFAULT, nodes=(*DEFAULT.nodes, *more)))


def summary(findings: Iterable[Finding]) -> list[tuple[str, Severity, str]]:
    return [(finding.setting, finding.severity, finding.better) for finding in findings]


REPORTED: dict[str, tuple[Any, Settings, list[tuple[str, Severity, str]]]] = {
    "too many proxies": (doctor.check_cost, with_proxies(41), [("proxy", RISKY, "at most 40")]),
    "no proxy on the web node": (
        web_doctor.missing_proxy,
        settings(roles=("web",)),
        [("nodes.roles", Severity.WRONG, "web1 proxy, web")],
    ),
    "idle timeout shorter than a page": (
        web_doctor.timeouts,
        settings(Proxy(idle_timeout_s=200)),
        [("proxy.idle_timeout_s", RISKY, "518")],
    ),
    "session lock shorter than the hold time": (
        web_doctor.timeouts,
        settings(Web(session_lock_s=8)),
        [("web.session_lock_s", RISKY, "18")],
    ),
    "more connections than the proxy accepts": (
        web_doctor.connections,
        settings(Web(children=250, connections=4)),
        [("proxy.max_connections", RISKY, "1250")],
    ),
    "more connections than Redis accepts": (
        web_doctor.connections,
        replace(settings(), redis=(replace(settings().redis[0], maxclients=240),)),
        [("maxclients", RISKY, "250")],
    ),
    "sessions expire before caches": (
        web_doctor.lifetimes,
        settings(Web(sessions="php-redis", session_lifetime_s=3600), EVICTING),
        [("web.session_lifetime_s", RISKY, "172800")],
    ),
    "sessions expire with caches": (
        web_doctor.lifetimes,
        settings(Web(sessions="php-redis", session_lifetime_s=86400), EVICTING),
        [("web.session_lifetime_s", RISKY, "172800")],
    ),
    "site without security fixes": (
        typo3_doctor.site_version,
        settings(Typo3(version="12.4"), roles=("proxy", "web", "typo3")),
        [("typo3.version", RISKY, "13.4")],
    ),
}
ACCEPTED: dict[str, tuple[Any, Settings]] = {
    "many proxies": (doctor.check_cost, with_proxies(40)),
    "idle timeout longer than a page": (web_doctor.timeouts, settings(Proxy(idle_timeout_s=260))),
    "session lock longer than the hold time": (
        web_doctor.timeouts,
        settings(Web(session_lock_s=9)),
    ),
    "connections that the proxy accepts": (web_doctor.connections, settings(Web(children=200))),
    "connections that Redis accepts": (
        web_doctor.connections,
        replace(settings(), redis=(replace(settings().redis[0], maxclients=250),)),
    ),
    "site with security fixes": (
        typo3_doctor.site_version,
        settings(roles=("proxy", "web", "typo3")),
    ),
    "no site": (typo3_doctor.site_version, settings(Typo3(version="12.4"))),
    "sessions expire after caches": (
        web_doctor.lifetimes,
        settings(Web(sessions="php-redis", session_lifetime_s=86401), EVICTING),
    ),
    "our sessions are not evicted": (
        web_doctor.lifetimes,
        settings(Web(session_lifetime_s=60), EVICTING),
    ),
    "policy does not depend on lifetimes": (
        web_doctor.lifetimes,
        settings(
            Web(sessions="php-redis", session_lifetime_s=3600),
            Redis(maxmemory_policy="volatile-lru"),
        ),
    ),
    "slower recovery within the hold time": (doctor.hold_time, read(slow(DEFAULT, 10_000))),
    "few Sentinels without a proxy": (doctor.sentinel_majority, read(with_roles(TWO, ("web",)))),
    "slow recovery without a proxy": (
        doctor.hold_time,
        read(with_roles(slow(TWO, 60_000), ("web",))),
    ),
}


@pytest.mark.parametrize(("rule", "values", "expected"), REPORTED.values(), ids=REPORTED)
def test_risky_setting_is_reported(
    rule: Any, values: Settings, expected: list[tuple[str, Severity, str]]
) -> None:
    assert summary(rule(values)) == expected


@pytest.mark.parametrize(("rule", "values"), ACCEPTED.values(), ids=ACCEPTED)
def test_sufficient_setting_is_accepted(rule: Any, values: Settings) -> None:
    assert summary(rule(values)) == []


@pytest.mark.parametrize("rule", web_doctor.RULES, ids=lambda rule: rule.__name__)
def test_default_settings_and_nodes_without_the_role_have_no_finding(rule: Any) -> None:
    assert summary(rule(settings())) == []
    risky = Web(children=1000, connections=100, session_lifetime_s=60, session_lock_s=1)
    assert summary(rule(settings(risky, roles=("proxy",)))) == []


def test_two_machines_with_two_sentinels_each_leave_no_majority() -> None:
    (finding,) = doctor.sentinel_majority(read(TWO))
    assert (finding.setting, finding.severity) == ("proxy", RISKY)
    assert finding.now == "redis1 2, redis2 2 of 4 Sentinels"
    assert finding.better == "a third machine with a Sentinel"
    assert "the proxy finds no master: 3 of 4 Sentinels" in finding.why


def test_recovery_longer_than_the_hold_time_is_reported() -> None:
    (finding,) = doctor.hold_time(read(slow(DEFAULT, 30_000)))
    assert (finding.setting, finding.severity) == ("down-after-milliseconds", Severity.NOTE)
    assert "a recovery may take 32.7 s, the proxy holds connections for 15 s" in finding.why


def test_short_default_socket_timeout_of_php_is_reported() -> None:
    (finding,) = web_doctor.findings_on(DEFAULT, {"web1": 60, "web2": 8})
    assert (finding.setting, finding.severity) == ("default_socket_timeout", RISKY)
    assert (finding.now, finding.better) == ("8 (web2)", "60")
    assert "the proxy may hold their connection for 7.25 s" in finding.why
    assert list(web_doctor.findings_on(DEFAULT, {"web1": 9})) == []
