"""Rules about the Redis servers that a TYPO3 site uses."""

import re
from collections.abc import Iterator

from redis_ha.doctor.eviction import Contents, policy_findings
from redis_ha.finding import Finding, Severity
from redis_ha.optional.typo3.check.option_rules import PAGES_FAIL, faulty_options
from redis_ha.optional.typo3.check.site import Failure, Origin, RedisUse, Site, TrialStage

FULL = 0.9
"""The share of `maxmemory` from which a Redis that can evict nothing counts as full."""
BETTER = {
    TrialStage.SENTINELS: "Sentinels that answer, with their `master` and `sentinelPassword`",
    TrialStage.CONNECT: "an address that answers",
    TrialStage.PASSWORD: "the password of that server",
    TrialStage.CLUSTER: "a server without cluster mode: TYPO3 does not support Redis Cluster",
    TrialStage.DATABASE: "one that the server has",
    TrialStage.RIGHTS: "a user who may read and write",
    TrialStage.WRITE: "a server that accepts writes",
}
ADDRESS_FORMS = (
    (re.compile(r"(rediss|valkeys)://.*"), "hostname", "`tls://HOST`, and the port as `port`"),
    (re.compile(r"(redis|valkey|https?)://.*"), "hostname", "the name without `://`"),
    (re.compile(r"/.*:\d+"), "port", "0, as the address is a socket"),
    (re.compile(r"(\w+://)?[^:]+:\d+:\d+"), "hostname", "the name only, and the port as `port`"),
)
"""Wrong forms of an address with its port: the option, and a better value."""
ADDRESS = ("hostname", "host", "port", "sentinels")
"""If one of these depends on a missing variable, PHP has tried the wrong server."""
NO_PASSWORD = "without any password configured"  # noqa: S105 - part of a reply of Redis
NO_CLASS = re.compile(r'Class "[\w\\]+" not found')
CONTAINER_DOMAINS = (".internal", ".local", ".svc")
"""Domains that platforms with containers use for themselves."""


def php_extension(site: Site) -> Iterator[Finding]:
    """Check that PHP has the extension redis."""
    if any(_failed_at(part, TrialStage.EXTENSION) for part in site.parts):
        why = "without it, every page fails; `--php` selects the PHP of the site"
        better = "install php-redis"
        yield Finding("extension redis", Severity.WRONG, "not in this PHP", better, why)


def usable_server(site: Site) -> Iterator[Finding]:
    """Check that caches, sessions and locks can use their databases with their passwords."""
    for part in site.parts:
        failure = part.failure
        if not failure or not failure.causes or part.depends_on(*ADDRESS, *failure.causes):
            continue
        if not faulty_options(site, part).isdisjoint(failure.causes):
            continue
        option, better = _fix(part, failure)
        if _is_container_name(part, failure):
            severity, better = Severity.RISKY, "check the site in its container: docker://CONTAINER"
            why = "it looks like the name of a container, which only other containers can resolve"
        else:
            severity, why = _page_effect(site, part, failure)
        now = f"{part.address}: {failure.why}" if part.is_direct else failure.why
        yield Finding(option, severity, now, better, why).of(part.name)


def _fix(part: RedisUse, failure: Failure) -> tuple[str, str]:
    """Return the option that most likely causes a failure, and a better value."""
    if part.is_of_extension and failure.causes[0] == "hostname":
        return "server", "a master that accepts writes"
    if failure.stage is TrialStage.CONNECT:
        for form, option, better in ADDRESS_FORMS:
            if form.fullmatch(str(part.address)):
                return option, better
    if NO_PASSWORD in failure.why:
        return "password", "leave it out: the server has none"
    return failure.causes[0], BETTER[failure.stage]


def refused_commands(site: Site) -> Iterator[Finding]:
    """Yield TYPO3's own error messages, for causes that no other rule covers."""
    for part in site.parts:
        failure = part.failure
        if not failure or not _failed_at(part, TrialStage.TYPO3) or part.depends_on(*part.options):
            continue
        setting, now, better = "options", failure.why, "options that its class accepts"
        severity, why = Severity.WRONG, PAGES_FAIL
        if part.origin is Origin.UNKNOWN:
            setting, now, better = "backend", part.backend, "install the package of this class"
            why = f"its class is not installed: {PAGES_FAIL}"
            if part in site.locks:  # only the package itself adds it to the locks that TYPO3 uses
                severity, why = Severity.NOTE, "its class is not installed: it has no effect"
        elif NO_CLASS.fullmatch(failure.why):
            setting, better = "frontend", "a class that is installed"
        yield Finding(setting, severity, now, better, why).of(part.name)


def _failed_at(part: RedisUse, stage: TrialStage) -> bool:
    return part.failure is not None and part.failure.stage is stage


def _page_effect(site: Site, part: RedisUse, failure: Failure) -> tuple[Severity, str]:
    """Return the effect of a failure on pages: TYPO3's caches only handle failed connections."""
    if part.is_of_extension:
        if part in site.sessions:
            return Severity.WRONG, "each request with a session fails"
        return Severity.WRONG, "TYPO3 continues without it, and generates pages again"
    if part in site.locks and part.is_core and failure.stage is TrialStage.DATABASE:
        return Severity.RISKY, "the locks are in database 0 instead"
    is_handled = failure.stage is TrialStage.CONNECT and part in site.caches
    if failure.tolerant or is_handled:
        why = "TYPO3 continues without it: it renders every page again, and flushes are lost"
        return Severity.RISKY, why
    if not part.is_like_core and part not in site.locks:
        return Severity.RISKY, "redis-ha does not recognize its class: any page may fail"
    return Severity.WRONG, PAGES_FAIL


def _is_container_name(part: RedisUse, failure: Failure) -> bool:
    """Return True if PHP cannot resolve a hostname that only containers have."""
    host = str(part.address).rpartition("://")[2].partition(":")[0]
    is_internal = "." not in host or host.endswith(CONTAINER_DOMAINS)
    is_name = bool(host) and not host.startswith("/")
    return (
        failure.stage is TrialStage.CONNECT
        and "getaddrinfo" in failure.why
        and is_name
        and is_internal
    )


def connect_timeout(site: Site) -> Iterator[Finding]:
    """Check that caches have a short timeout for connections."""
    for part in site.used_caches:
        value = part.options.get("connectionTimeout")
        if part.is_like_core and (not value or value.shown == 0):
            why = "if the machine is down, each request waits for `default_socket_timeout`"
            now = "not set" if not value else "0"
            yield Finding("connectionTimeout", Severity.RISKY, now, "1", why).of(part.name)


def eviction_policy(site: Site) -> Iterator[Finding]:
    """Check that Redis only evicts keys that expire, such as cache entries."""
    for address, server in site.servers.items():
        has_caches = _has_caches(site, address)
        # The site cannot tell whose keys have filled a server.
        contents = Contents(needs_allkeys=server.used_memory >= FULL * server.maxmemory)
        for finding in policy_findings(
            server.policy, server.maxmemory, has_caches=has_caches, contents=contents
        ):
            yield finding.of(address)


def memory(site: Site) -> Iterator[Finding]:
    """Check that caches have a limit on their memory, and that Redis has or can free memory."""
    for address, server in site.servers.items():
        kind = server.policy.partition("-")[0]
        can_evict = kind == "allkeys" or (kind == "volatile" and server.has_expiring_keys)
        if not server.maxmemory and server.policy and _has_caches(site, address):
            why = "caches grow until the machine has no memory left"
            yield Finding("maxmemory", Severity.NOTE, "0", "a limit", why).of(address)
        elif server.maxmemory and server.used_memory >= FULL * server.maxmemory and not can_evict:
            now = f"{server.used_memory / server.maxmemory:.0%} used"
            why = "Redis cannot evict any key, and refuses every write when it is full"
            yield Finding("maxmemory", Severity.RISKY, now, "more", why).of(address)


def _has_caches(site: Site, address: str) -> bool:
    """Return True if a cache uses the server at this address, maybe by another address."""
    names = {address, site.servers[address].id}
    return any(cache.place[0] in names for cache in site.caches)


def apcu(site: Site) -> Iterator[Finding]:
    """Check that the extension `redis_sentinel` has APCu."""
    if not site.has_apcu and any(part.is_of_extension for part in site.parts):
        why = "without it each request waits for a server that hangs, and generates its page"
        better = "install php-apcu, with `apc.enabled = 1`"
        yield Finding("extension apcu", Severity.RISKY, "not in this PHP", better, why)


def address_of_replica(site: Site) -> Iterator[Finding]:
    """Check that no address leads to a replica."""
    for address, server in site.servers.items():
        if server.role == "slave" and _has_direct_client(site, address):
            why = "a replica refuses writes: pages for logged-in users and the backend fail"
            yield Finding(address, Severity.WRONG, "a replica", "the proxy's address", why)


def address_of_one_node(site: Site) -> Iterator[Finding]:
    """Check that the address of a replicated server follows a failover."""
    for address, server in site.servers.items():
        is_master = server.direct and server.role == "master" and server.replicas
        if is_master and _has_direct_client(site, address):
            why = "after a failover this server is a replica or stopped, and the site still uses it"
            now = f"one server, with {server.replicas} replicas"
            yield Finding(address, Severity.RISKY, now, "the proxy's address", why)


def install_tool_sessions(site: Site) -> Iterator[Finding]:
    """Check that the Install Tool follows a change of master. Its handler cannot ask Sentinel."""
    server = site.servers.get(site.install_tool_address or "")
    if server and (server.role == "slave" or (server.direct and server.replicas)):
        now = f"{site.install_tool_address}, one server of a set"
        better = "files, which are the default, or the proxy's address"
        why = "the Install Tool answers 500 whenever this server is a replica"
        yield Finding("installToolSessionHandler", Severity.RISKY, now, better, why)


def _has_direct_client(site: Site, address: str) -> bool:
    """Return True if something connects to that address without asking Sentinel for the master."""
    return any(part.is_direct for part in site.parts if part.address == address)


def unreachable_server(site: Site) -> Iterator[Finding]:
    """Yield the servers whose settings cannot be read."""
    for address, server in site.servers.items():
        if server.trouble:
            why = "its settings could not be read, so they were not checked"
            yield Finding(address, Severity.NOTE, server.trouble, "an answer", why)
