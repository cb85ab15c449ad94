"""Site settings that a rule reports, and similar ones it accepts."""

from dataclasses import replace
from typing import Any

import pytest

from redis_ha.finding import Severity
from redis_ha.optional.typo3.check import option_rules, server_rules, site_rules
from redis_ha.optional.typo3.check.site import (
    SESSION_KEY_PREFIX,
    Failure,
    Fallback,
    Garbage,
    NamedServer,
    Origin,
    OtherSite,
    RedisUse,
    Site,
    TrialStage,
    Value,
    Variables,
    read_site,
)
from redis_ha.optional.typo3.check.site_rules import RULES, Rule, check_typo3

Stage = TrialStage
WRONG, RISKY, NOTE = Severity.WRONG, Severity.RISKY, Severity.NOTE
BACKEND = "TYPO3\\CMS\\Core\\Cache\\Backend\\RedisBackend"
PHP = {int: "int", bool: "bool", str: "string", float: "float"}
MASKED = Value("string")
"""A secret value."""


def as_value(option: object) -> Value:
    if isinstance(option, Value):
        return option
    return Value(PHP[type(option)], option == "", option)


def part(name: str, **options: object) -> RedisUse:
    settings = {"hostname": "127.0.0.1", "port": 6379, "password": MASKED, **options}
    values = {key: as_value(value) for key, value in settings.items() if value is not None}
    return RedisUse(name, values, BACKEND)


def cache(name: str = "pages", **options: object) -> RedisUse:
    return part(name, **{"database": 5, "connectionTimeout": 1, **options})


def sessions(**options: object) -> RedisUse:
    return replace(part("sessions FE", **{"database": 2, **options}), keys=SESSION_KEY_PREFIX)


def failing(part: RedisUse, stage: Stage, why: str = "no", **changed: Any) -> RedisUse:
    return replace(part, failure=Failure(stage, why, changed.pop("tolerant", False)), **changed)


def garbage_run(ago_s: float | None) -> Garbage:
    return Garbage(ago_s={BACKEND: ago_s})


REDIS = NamedServer(
    policy="volatile-ttl", maxmemory=1 << 28, role="master", replicas=2, direct=False
)
GOOD = Site(
    typo3="13.4.22",
    socket_timeout_s=10,
    caches=(cache(),),
    sessions=(sessions(),),
    locks=(part("locks", database=3),),
    servers={"127.0.0.1:6379": REDIS},
    garbage=garbage_run(3600),
    modes={"settings.php": 0o640},
)


def site(version: str = "13.4.22", **changed: Any) -> Site:
    return replace(GOOD, typo3=version, **changed)


def with_cache(version: str = "13.4.22", name: str = "pages", **options: object) -> Site:
    return site(version, caches=(cache(name, **options),))


def with_sessions(version: str = "13.4.22", **options: object) -> Site:
    return site(version, sessions=(sessions(**options),))


def with_locks(**options: object) -> Site:
    return site(locks=(part("locks", **{"database": 3, **options}),))


def changed_cache(**changed: Any) -> Site:
    return site(caches=(replace(cache(), **changed),))


def with_server(**changed: Any) -> Site:
    return site(servers={"127.0.0.1:6379": replace(REDIS, **changed)})


WITH_EXTENSION = changed_cache(origin=Origin.EXTENSION)


def with_sessions_task(garbage: Garbage) -> Site:
    return site(sessions=(replace(sessions(), origin=Origin.EXTENSION),), garbage=garbage)


def with_fallback(kind: str, age_s: int = 60) -> Site:
    return site(fallbacks=(Fallback(f"/site/var/redis-fallback-{kind}-33", "no password", age_s),))


REPORTED: dict[str, tuple[Rule, Site, Severity]] = {
    "port as text": (option_rules.option_values, with_cache(port="6379"), WRONG),
    "port as text, TYPO3 12": (
        option_rules.option_values,
        with_cache("12.4.45", port="6379"),
        RISKY,
    ),
    "session port as text, TYPO3 12": (
        option_rules.option_values,
        with_sessions("12.4.45", port="6379"),
        WRONG,
    ),
    "database as text, TYPO3 12": (
        option_rules.option_values,
        with_cache("12.4.45", database="5"),
        WRONG,
    ),
    "fraction as timeout": (
        option_rules.option_values,
        with_cache("12.4.45", connectionTimeout=0.5),
        WRONG,
    ),
    "number instead of true": (
        option_rules.option_values,
        with_cache("14.3.0", persistentConnection=1),
        WRONG,
    ),
    "number instead of true, TYPO3 13": (
        option_rules.option_values,
        with_cache(persistentConnection=1),
        RISKY,
    ),
    "port as text, unknown version": (
        option_rules.option_values,
        with_cache("", port="6379"),
        WRONG,
    ),
    "empty password, TYPO3 14": (
        option_rules.empty_options,
        with_cache("14.3.0", password=Value("string", True)),
        WRONG,
    ),
    "empty user, TYPO3 14": (
        option_rules.empty_options,
        with_sessions("14.3.0", username=""),
        WRONG,
    ),
    "prefix, TYPO3 12": (
        option_rules.unknown_options,
        with_cache("12.4.45", keyPrefix="a_"),
        WRONG,
    ),
    "cache with a user, TYPO3 13": (
        option_rules.unknown_options,
        with_cache(username="typo3"),
        WRONG,
    ),
    "sessions with a user, TYPO3 13": (
        option_rules.unknown_options,
        with_sessions(username="typo3"),
        RISKY,
    ),
    "sessions with a timeout": (
        option_rules.unknown_options,
        with_sessions(connectionTimeout=1),
        NOTE,
    ),
    "cache with PHP code": (option_rules.fixed_caches, with_cache(name="fluid_template"), WRONG),
    "rate limiter": (option_rules.fixed_caches, with_cache(name="ratelimiter"), RISKY),
    "rootline without a lifetime": (option_rules.lifetimes, with_cache(name="rootline"), NOTE),
    "prefix with a pattern": (option_rules.prefixes, with_cache(keyPrefix="site*"), WRONG),
    "prefix with a colon": (option_rules.prefixes, with_cache(keyPrefix="site:"), RISKY),
    "sessions without a database": (site_rules.database_names, with_sessions(database=None), RISKY),
    "sessions in the database of a cache": (
        site_rules.sessions_apart,
        with_sessions(database=5),
        WRONG,
    ),
    "all in database 0": (
        site_rules.sessions_apart,
        site(caches=(cache(database=None),), sessions=(sessions(database=0),)),
        WRONG,
    ),
    "two caches in one database": (
        site_rules.caches_apart,
        site(caches=(cache(), cache("hash"))),
        RISKY,
    ),
    "prefix is the start of another": (
        site_rules.caches_apart,
        site(caches=(cache(keyPrefix="a_"), cache("hash", keyPrefix="a_b_"))),
        RISKY,
    ),
    "locks in the database of a cache": (site_rules.locks_apart, with_cache(database=3), RISKY),
    "no connection timeout": (
        server_rules.connect_timeout,
        with_cache(connectionTimeout=None),
        RISKY,
    ),
    "connection timeout of 0": (
        server_rules.connect_timeout,
        with_cache(connectionTimeout=0),
        RISKY,
    ),
    "policy evicts sessions": (
        server_rules.eviction_policy,
        with_server(policy="allkeys-lru"),
        WRONG,
    ),
    "policy evicts nothing": (
        server_rules.eviction_policy,
        with_server(policy="noeviction"),
        RISKY,
    ),
    "address of a replica": (server_rules.address_of_replica, with_server(role="slave"), WRONG),
    "Install Tool on one node": (
        server_rules.install_tool_sessions,
        replace(with_server(direct=True), install_tool_address="127.0.0.1:6379"),
        RISKY,
    ),
    "address of one node": (server_rules.address_of_one_node, with_server(direct=True), RISKY),
    "unreachable server": (server_rules.unreachable_server, with_server(trouble="no INFO"), NOTE),
    "PHP without the redis extension": (
        server_rules.php_extension,
        site(caches=(failing(cache(), Stage.EXTENSION),)),
        WRONG,
    ),
    "wrong password": (
        server_rules.usable_server,
        site(caches=(failing(cache(), Stage.PASSWORD),)),
        WRONG,
    ),
    "wrong password, tolerant class": (
        server_rules.usable_server,
        site(caches=(failing(cache(), Stage.PASSWORD, tolerant=True),)),
        RISKY,
    ),
    "wrong password, unknown class": (
        server_rules.usable_server,
        site(caches=(failing(cache(), Stage.PASSWORD, origin=Origin.UNKNOWN),)),
        RISKY,
    ),
    "cache cannot connect": (
        server_rules.usable_server,
        site(caches=(failing(cache(), Stage.CONNECT),)),
        RISKY,
    ),
    "sessions cannot connect": (
        server_rules.usable_server,
        site(sessions=(failing(sessions(), Stage.CONNECT),)),
        WRONG,
    ),
    "hostname of a container": (
        server_rules.usable_server,
        site(sessions=(failing(sessions(hostname="redis"), Stage.CONNECT, "getaddrinfo failed"),)),
        RISKY,
    ),
    "internal hostname of a platform": (
        server_rules.usable_server,
        site(
            sessions=(
                failing(sessions(hostname="redis.internal"), Stage.CONNECT, "getaddrinfo failed"),
            )
        ),
        RISKY,
    ),
    "old cache name": (option_rules.old_caches, with_cache(name="cache_pages"), NOTE),
    "removed cache": (option_rules.old_caches, with_cache(name="imagesizes"), NOTE),
    "version without security fixes": (site_rules.site_version, site("12.4.45"), NOTE),
    "hostname from a missing variable": (
        site_rules.required_variables,
        with_cache(hostname=Value("string", variables=("REDIS_HOST",))),
        RISKY,
    ),
    "Redis depends on a missing variable": (
        site_rules.required_variables,
        site(caches=(), sessions=(), locks=(), variables=Variables(("DB", "WITH_CACHE"), True)),
        RISKY,
    ),
    "unknown class": (
        site_rules.unknown_backends,
        changed_cache(backend="Shop\\OwnBackend", origin=Origin.UNKNOWN),
        NOTE,
    ),
    "missing class of core": (
        option_rules.core_classes,
        changed_cache(backend=f"{BACKEND}s", origin=Origin.UNKNOWN),
        WRONG,
    ),
    "cache class for sessions": (
        option_rules.core_classes,
        site(sessions=(replace(sessions(), origin=Origin.OTHER),)),
        WRONG,
    ),
    "frontend of an old version": (
        option_rules.core_classes,
        changed_cache(frontend="TYPO3\\CMS\\Core\\Cache\\Frontend\\StringFrontend"),
        WRONG,
    ),
    "compression level above the limit": (
        option_rules.option_values,
        with_cache(compressionLevel=10),
        WRONG,
    ),
    "negative lifetime": (option_rules.option_values, with_cache(defaultLifetime=-1), WRONG),
    "negative database of sessions": (
        option_rules.option_values,
        with_sessions(database=-1),
        WRONG,
    ),
    "unknown option, unknown version": (
        option_rules.unknown_options,
        with_cache("", host="redis"),
        WRONG,
    ),
    "sessions that cannot log in because of another name for the password": (
        option_rules.unknown_options,
        site(sessions=(failing(sessions(password=None, auth=MASKED), Stage.PASSWORD),)),
        WRONG,
    ),
    "unknown option of locks": (option_rules.unknown_options, with_locks(keyspace="a"), RISKY),
    "option beside the table of options": (
        option_rules.misplaced_options,
        changed_cache(misplaced=("database",)),
        RISKY,
    ),
    "locks without a database": (option_rules.lock_options, with_locks(database=None), WRONG),
    "locks with a list as password": (
        option_rules.lock_options,
        with_locks(password=Value("array")),
        WRONG,
    ),
    "user who may not write": (
        server_rules.usable_server,
        site(caches=(failing(cache(), Stage.RIGHTS, "NOPERM"),)),
        WRONG,
    ),
    "server that refuses writes": (
        server_rules.usable_server,
        site(caches=(failing(cache(), Stage.WRITE, "MISCONF"),)),
        WRONG,
    ),
    "cluster": (
        server_rules.usable_server,
        site(sessions=(failing(sessions(), Stage.CLUSTER),)),
        WRONG,
    ),
    "missing database of locks": (
        server_rules.usable_server,
        site(locks=(failing(part("locks", database=99), Stage.DATABASE),)),
        RISKY,
    ),
    "long socket timeout": (site_rules.socket_timeout, site(socket_timeout_s=60), RISKY),
    "no garbage task": (site_rules.garbage_task, site(garbage=garbage_run(None)), RISKY),
    "garbage task never ran": (
        site_rules.garbage_task,
        site(garbage=garbage_run(float("inf"))),
        RISKY,
    ),
    "garbage task ran long ago": (site_rules.garbage_task, site(garbage=garbage_run(10**6)), RISKY),
    "no sessions task": (site_rules.sessions_task, with_sessions_task(garbage_run(60)), RISKY),
    "sessions task never ran": (
        site_rules.sessions_task,
        with_sessions_task(Garbage(ago_s={"redis:sessions": float("inf")})),
        RISKY,
    ),
    "no scheduler": (
        site_rules.sessions_task,
        with_sessions_task(Garbage("no table", lacks_scheduler=True)),
        RISKY,
    ),
    "sessions task unknown": (site_rules.sessions_task, with_sessions_task(Garbage("no")), NOTE),
    "fallback of a web request": (site_rules.fallbacks, with_fallback("web"), WRONG),
    "fallback of a command": (site_rules.fallbacks, with_fallback("command"), RISKY),
    "unread local file": (site_rules.local_settings, site(ignores_local_settings=True), WRONG),
    "no web server": (site_rules.web_servers, site(web_servers=0), NOTE),
    "another site": (
        site_rules.other_sites,
        site(other_sites=(OtherSite("web:/srv/staging", ("pages",), 5),)),
        WRONG,
    ),
    "garbage tasks unknown": (site_rules.garbage_task, site(garbage=Garbage("no answer")), NOTE),
    "settings readable by all": (
        site_rules.readable_settings,
        site(modes={"settings.php": 0o664}),
        RISKY,
    ),
    "lost group pages": (option_rules.lost_groups, changed_cache(lost_groups=("pages",)), WRONG),
    "lost group system": (option_rules.lost_groups, changed_cache(lost_groups=("system",)), RISKY),
    "caches without a limit": (server_rules.memory, with_server(maxmemory=0), NOTE),
    "full, and no key expires": (server_rules.memory, with_server(used_memory=1 << 28), RISKY),
    "extension without APCu": (server_rules.apcu, replace(WITH_EXTENSION, has_apcu=False), RISKY),
    "Redis in an extension": (site_rules.unread_files, site(unread=("ext_localconf.php",)), RISKY),
    "missing database of the extension": (
        server_rules.usable_server,
        changed_cache(origin=Origin.EXTENSION, failure=Failure(Stage.DATABASE, "no")),
        WRONG,
    ),
    "site without Redis": (site_rules.uses_redis, site(caches=(), sessions=(), locks=()), NOTE),
}
ACCEPTED: dict[str, tuple[Rule, Site]] = {
    "options of another class": (
        option_rules.unknown_options,
        site(caches=(replace(cache(readTimeout=2), origin=Origin.EXTENDS),)),
    ),
    "default options of sessions": (
        option_rules.unknown_options,
        with_sessions(table="fe_sessions"),
    ),
    "cache without a database": (site_rules.database_names, with_cache(database=None)),
    "current cache name": (option_rules.old_caches, GOOD),
    "PHP with the redis extension": (server_rules.php_extension, GOOD),
    "sessions with an option of caches": (
        option_rules.option_values,
        with_sessions(compression="yes"),
    ),
    "sessions without a password": (
        option_rules.option_values,
        with_sessions(password=Value("null")),
    ),
    "password of another type": (
        server_rules.usable_server,
        site(caches=(failing(cache(password=Value("bool")), Stage.PASSWORD),)),
    ),
    "working login": (server_rules.usable_server, GOOD),
    "password from a missing variable": (
        server_rules.usable_server,
        site(
            caches=(
                failing(cache(password=Value("string", variables=("SECRET",))), Stage.PASSWORD),
            )
        ),
    ),
    "version with security fixes": (site_rules.site_version, GOOD),
    "missing variable without Redis": (
        site_rules.required_variables,
        site(variables=Variables(("DB_HOST",), True)),
    ),
    "known class": (site_rules.unknown_backends, GOOD),
    "replica as address of a Sentinel client": (
        server_rules.address_of_replica,
        site(
            caches=(replace(cache(), is_direct=False),),
            sessions=(),
            locks=(),
            servers={"127.0.0.1:6379": replace(REDIS, role="slave")},
        ),
    ),
    "port as number": (option_rules.option_values, GOOD),
    "user and password as list": (option_rules.option_values, with_cache(password=Value("array"))),
    "empty password, TYPO3 13": (
        option_rules.empty_options,
        with_cache(password=Value("string", True)),
    ),
    "password, TYPO3 14": (option_rules.empty_options, with_cache("14.3.0")),
    "prefix, TYPO3 13": (option_rules.unknown_options, with_cache(keyPrefix="a_")),
    "user, TYPO3 14": (option_rules.unknown_options, with_cache("14.3.0", username="typo3")),
    "option of some versions, unknown version": (
        option_rules.unknown_options,
        with_cache("", username="typo3", keyPrefix="a_"),
    ),
    "sessions with a user that is null": (
        option_rules.unknown_options,
        with_sessions(username=Value("null")),
    ),
    "options in their table": (option_rules.misplaced_options, GOOD),
    "locks with all options": (option_rules.lock_options, GOOD),
    "classes of core": (
        option_rules.core_classes,
        changed_cache(frontend="TYPO3\\CMS\\Core\\Cache\\Frontend\\VariableFrontend"),
    ),
    "password with another name is reported once": (
        server_rules.usable_server,
        site(sessions=(failing(sessions(password=None, auth=MASKED), Stage.PASSWORD),)),
    ),
    "hostname beside the table of options is reported once": (
        server_rules.usable_server,
        site(caches=(failing(cache(), Stage.CONNECT, misplaced=("hostname",)),)),
    ),
    "cache without PHP code": (option_rules.fixed_caches, GOOD),
    "rootline with a lifetime": (
        option_rules.lifetimes,
        with_cache(name="rootline", defaultLifetime=2592000),
    ),
    "cache without a default lifetime": (option_rules.lifetimes, GOOD),
    "prefix with letters": (option_rules.prefixes, with_cache(keyPrefix="site_")),
    "database 0 is set": (site_rules.database_names, with_cache(database=0)),
    "separate databases": (site_rules.sessions_apart, GOOD),
    "same database on another server": (
        site_rules.sessions_apart,
        with_sessions(database=5, port=6380),
    ),
    "cache with a prefix": (
        site_rules.sessions_apart,
        site(caches=(cache(keyPrefix="a_"),), sessions=(sessions(database=5),)),
    ),
    "caches in separate databases": (
        site_rules.caches_apart,
        site(caches=(cache(), cache("hash", database=4))),
    ),
    "caches with different prefixes": (
        site_rules.caches_apart,
        site(caches=(cache(keyPrefix="a_"), cache("hash", keyPrefix="b_"))),
    ),
    "locks in a separate database": (site_rules.locks_apart, GOOD),
    "no locks": (site_rules.locks_apart, site(locks=())),
    "connection timeout of 1 s": (server_rules.connect_timeout, GOOD),
    "policy evicts expiring keys": (
        server_rules.eviction_policy,
        with_server(policy="volatile-lru"),
    ),
    "unknown policy": (server_rules.eviction_policy, with_server(policy="")),
    "address of a master": (server_rules.address_of_replica, GOOD),
    "Install Tool behind a proxy": (
        server_rules.install_tool_sessions,
        replace(GOOD, install_tool_address="127.0.0.1:6379"),
    ),
    "address of a proxy": (server_rules.address_of_one_node, GOOD),
    "server without replicas": (
        server_rules.address_of_one_node,
        with_server(direct=True, replicas=0),
    ),
    "unknown kind of address": (server_rules.address_of_one_node, with_server(direct=None)),
    "reachable server": (server_rules.unreachable_server, GOOD),
    "short socket timeout": (site_rules.socket_timeout, GOOD),
    "long socket timeout, and only the extension": (
        site_rules.socket_timeout,
        site(
            socket_timeout_s=60,
            caches=(replace(cache(), backend=f"{site_rules.EXTENSION}Cache"),),
            sessions=(),
            locks=(),
        ),
    ),
    "long socket timeout without Redis": (
        site_rules.socket_timeout,
        site(socket_timeout_s=60, caches=(), sessions=(), locks=()),
    ),
    "sessions task ran": (
        site_rules.sessions_task,
        with_sessions_task(Garbage(ago_s={"redis:sessions": 3600})),
    ),
    "no sessions task without the extension": (site_rules.sessions_task, GOOD),
    "local file read or missing": (site_rules.local_settings, site()),
    "fallback of last week": (site_rules.fallbacks, with_fallback("web", 7 * 86_400)),
    "a web server": (site_rules.web_servers, site(web_servers=1)),
    "no other site": (site_rules.other_sites, GOOD),
    "garbage task ran": (site_rules.garbage_task, GOOD),
    "no garbage task without a cache": (
        site_rules.garbage_task,
        site(garbage=garbage_run(None), caches=()),
    ),
    "settings readable by the group": (
        site_rules.readable_settings,
        site(modes={"settings.php": 0o660}),
    ),
    "all groups": (option_rules.lost_groups, GOOD),
    "full of keys that expire": (
        server_rules.memory,
        with_server(used_memory=1 << 28, has_expiring_keys=True),
    ),
    "no eviction of sessions": (
        server_rules.eviction_policy,
        replace(with_server(policy="noeviction"), caches=()),
    ),
    "extension with APCu": (server_rules.apcu, WITH_EXTENSION),
    "core without APCu": (server_rules.apcu, site(has_apcu=False)),
    "no Redis in extensions": (site_rules.unread_files, GOOD),
    "site uses Redis": (site_rules.uses_redis, GOOD),
}


@pytest.mark.parametrize(("rule", "settings", "severity"), REPORTED.values(), ids=REPORTED)
def test_risky_setting_is_reported_with_a_better_value(
    rule: Rule, settings: Site, severity: Severity
) -> None:
    (finding,) = rule(settings)
    assert finding.severity is severity
    assert all((finding.now, finding.better, finding.why))


@pytest.mark.parametrize(("rule", "settings"), ACCEPTED.values(), ids=ACCEPTED)
def test_sufficient_setting_is_accepted(rule: Rule, settings: Site) -> None:
    assert list(rule(settings)) == []


def test_all_rules_are_tested() -> None:
    assert (
        {case[0] for case in REPORTED.values()}
        == {case[0] for case in ACCEPTED.values()}
        == set(RULES)
    )


def test_findings_are_sorted_by_severity() -> None:
    assert check_typo3(GOOD) == []
    risky = replace(with_cache(port="6379", connectionTimeout=None), modes={"settings.php": 0o664})
    assert [finding.severity for finding in check_typo3(risky)] == [WRONG, RISKY, RISKY]


def test_problem_of_several_caches_is_one_finding() -> None:
    caches = (cache("pages", port="6379", database=5), cache("hash", port="6379", database=6))
    assert [finding.setting for finding in check_typo3(site(caches=caches))] == [
        "pages, hash: port"
    ]


def test_error_of_typo3_is_reported_unless_a_rule_explains_it() -> None:
    refused = failing(cache(), Stage.TYPO3, "no zlib")
    (finding,) = check_typo3(site(caches=(refused,)))
    assert (finding.severity, finding.now) == (WRONG, "no zlib")
    (finding,) = check_typo3(site(caches=(failing(cache(port="6379"), Stage.TYPO3),)))
    assert finding.setting == "pages: port"


def test_missing_class_is_reported_with_its_effect() -> None:
    missing = {"backend": "Shop\\OwnBackend", "origin": Origin.UNKNOWN}
    failed = site(
        caches=(failing(cache(), Stage.TYPO3, 'Class "Shop\\OwnBackend" not found', **missing),),
        locks=(failing(part("locks"), Stage.TYPO3, "no class", **missing),),
    )
    findings = {finding.setting: finding for finding in check_typo3(failed)}
    assert "install the package" in findings["pages: backend"].better
    assert findings["locks: backend"].severity is NOTE
    no_frontend = failing(cache(), Stage.TYPO3, 'Class "Shop\\OwnFrontend" not found')
    (finding,) = check_typo3(site(caches=(no_frontend,)))
    assert finding.setting == "pages: frontend"


@pytest.mark.parametrize(
    ("hostname", "port", "option", "better"),
    [
        ("/run/redis.sock", 6379, "port", "0,"),
        ("rediss://cache.example", 6380, "hostname", "`tls://HOST`"),
        ("redis://cache.example", 6379, "hostname", "without `://`"),
        ("cache.example:6380", 6379, "hostname", "the port as `port`"),
        ("tls://cache.example", 6379, "hostname", "an address that answers"),
        ("cache.example", 6379, "hostname", "an address that answers"),
    ],
)
def test_wrong_form_of_an_address_is_explained(
    hostname: str, port: int, option: str, better: str
) -> None:
    failed = failing(sessions(hostname=hostname, port=port), Stage.CONNECT)
    (finding,) = server_rules.usable_server(site(sessions=(failed,)))
    assert finding.setting == f"sessions FE: {option}"
    assert better in finding.better


def test_unneeded_password_is_explained() -> None:
    reply = "ERR AUTH <password> called without any password configured for the default user"
    (finding,) = server_rules.usable_server(site(caches=(failing(cache(), Stage.PASSWORD, reply),)))
    assert "leave it out" in finding.better


def test_addresses_of_one_server_are_compared_by_its_id() -> None:
    caches = (replace(cache(), server="a"),)
    same = replace(sessions(hostname="localhost", database=5), server="a")
    assert [*site_rules.sessions_apart(site(caches=caches, sessions=(same,)))]
    other = replace(sessions(database=5), server="b")
    assert not [*site_rules.sessions_apart(site(caches=caches, sessions=(other,)))]


def test_error_of_an_unused_cache_does_not_break_pages() -> None:
    unused = failing(cache("cache_pages"), Stage.PASSWORD)
    findings = {finding.setting: finding for finding in check_typo3(site(caches=(unused,)))}
    assert findings["cache_pages: password"].severity is RISKY
    assert "cache:flush" in findings["cache_pages: password"].why


def test_each_backend_class_needs_a_garbage_task() -> None:
    own = replace(cache("hash", database=6), backend="Own\\GracefulBackend")
    (finding,) = check_typo3(site(caches=(cache(), own)))
    assert finding.now == "no task"
    assert "GracefulBackend" in finding.better


def test_site_is_read_from_the_report_of_php() -> None:
    option = {"kind": "int", "empty": False, "value": 5, "variables": {}}
    pages = {
        "backend": BACKEND,
        "frontend": "",
        "misplaced": {},
        "origin": "core",
        "direct": True,
        "options": {"database": option},
        "failure": {"stage": "password", "why": "NOAUTH"},
        "tolerant": False,
    }
    report = {
        "typo3": "14.3.0",
        "socket_timeout_s": 60,
        "caches": {"pages": pages},
        "sessions": {},
        "locks": {},
        "servers": {"127.0.0.1:6379": {"policy": "volatile-ttl", "direct": None}},
        "garbage": {"ran": {BACKEND: 100, "Own": None, "New": 0}, "now": 160},
        "modes": {"settings.php": 0o640},
        "variables": {"missing": {"0": "REDIS_HOST"}, "redis": True},
    }
    settings = read_site(report)
    assert settings.version
    assert settings.version.name == "14.3"
    (part,) = settings.caches
    assert part.options == {"database": Value("int", False, 5)}
    assert part.place == ("127.0.0.1:6379", 5)
    assert part.failure == Failure(Stage.PASSWORD, "NOAUTH")
    assert settings.garbage == Garbage(ago_s={BACKEND: 60, "Own": None, "New": float("inf")})
    assert settings.servers["127.0.0.1:6379"] == NamedServer(policy="volatile-ttl")
    assert settings.variables == Variables(("REDIS_HOST",), True)
    assert read_site({**report, "garbage": {"trouble": "no"}}).garbage == Garbage("no")
    assert read_site({**report, "typo3": None}).version is None
