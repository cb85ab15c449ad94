"""Rules about a TYPO3 site: its databases, timeouts, and scheduler tasks."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace

from redis_ha.finding import Finding, Severity, worst_first
from redis_ha.optional.typo3.check import option_rules, server_rules
from redis_ha.optional.typo3.check.site import Origin, RedisUse, Site
from redis_ha.places import CMD
from redis_ha.wait import DAY_S

LONG_TIMEOUT_S = 30
"""Visitors and most web servers do not wait longer for a page."""
BETTER_TIMEOUT_S = 10
"""Longer than a proxy holds a connection."""
EXTENSION = "RedisHa\\Typo3Sentinel\\"
"""The namespace of the extension `redis_sentinel`, which has its own timeouts."""
SESSIONS_COMMAND = "redis:sessions"
READABLE_BY_OTHERS = 0o004
REDIS_WORDS = ("REDIS", "VALKEY", "KEYDB", "CACHE", "SESSION", "PLATFORM")
"""Environment variables with these words in their names probably configure Redis."""


def site_version(site: Site) -> Iterator[Finding]:
    """Check that the TYPO3 version gets security fixes."""
    if site.version and not site.version.is_secure:
        why = "free security fixes have ended: further fixes require paid support"
        yield Finding("TYPO3", Severity.NOTE, str(site.typo3), "13.4 or 14.3", why)


def required_variables(site: Site) -> Iterator[Finding]:
    """Check that the environment variables that configure Redis are set."""
    parts = [part for part in site.parts if part.depends_on(*part.options)]
    if names := missing_variables(site):
        affected = ", ".join(part.name for part in parts)
        need = f"{affected} need" if parts else "Redis may need"
        better = "`--env FILE`, or the site as docker://CONTAINER"
        why = f"the settings of {need} it, and only the site's own PHP has it"
        yield Finding(
            f"environment: {', '.join(names)}", Severity.RISKY, "not set here", better, why
        )


def missing_variables(site: Site) -> tuple[str, ...]:
    """Return the environment variables that configure Redis but are not set here."""
    values = (value for part in site.parts for value in part.options.values())
    used = tuple(dict.fromkeys(name for value in values for name in value.variables))
    if used or not site.variables.names_redis:
        return used
    missing = tuple(name for name in site.variables.missing if name not in site.variables.unrelated)
    likely = tuple(name for name in missing if any(word in name for word in REDIS_WORDS))
    return likely or (() if any(site.parts) else missing)


def unknown_backends(site: Site) -> Iterator[Finding]:
    """Yield classes that redis-ha does not recognize."""
    for part in site.parts:
        is_of_core = part.backend.startswith(option_rules.CORE_NAMESPACES)
        if part.origin is Origin.UNKNOWN and not part.failure and not is_of_core:
            why = "its class is not installed here: only the option `database` is checked"
            better = "check the folder of the installed site"
            yield Finding("backend", Severity.NOTE, part.backend, better, why).of(part.name)


def socket_timeout(site: Site) -> Iterator[Finding]:
    """Check that pages do not wait a minute for a server that hangs."""
    parts = [part for part in site.parts if not part.backend.startswith(EXTENSION)]
    if parts and site.socket_timeout_s >= LONG_TIMEOUT_S:
        why = "TYPO3 sets no read timeout: if a server hangs, each page waits for this time"
        now = f"{site.socket_timeout_s} s, in php.ini of the command line"
        better = f"{BETTER_TIMEOUT_S}, also in php.ini of php-fpm"
        yield Finding("default_socket_timeout", Severity.RISKY, now, better, why)


def garbage_task(site: Site) -> Iterator[Finding]:
    """Check that a scheduler task deletes the tag sets of each cache class: they never expire."""
    known = (part for part in site.used_caches if part.is_like_core or part.is_of_extension)
    classes = dict.fromkeys(part.backend for part in known)
    if classes and site.garbage.trouble:
        why = "cannot tell whether old tag sets are deleted"
        yield _garbage_finding(classes, Severity.NOTE, site.garbage.trouble, why)
        return
    for backend in classes:
        if lapse := _lapse(site.garbage.ago_s.get(backend)):
            why = "tag sets never expire, and fill the memory until Redis refuses writes"
            yield _garbage_finding([backend], Severity.RISKY, lapse, why)


def sessions_task(site: Site) -> Iterator[Finding]:
    """Check that a scheduler task removes the extension's old sessions: they never expire."""
    if not any(part.is_of_extension for part in site.sessions):
        return
    setting, better = f"scheduler: {SESSIONS_COMMAND}", "a nightly task for this command"
    if site.garbage.trouble and not site.garbage.lacks_scheduler:
        why = "cannot tell whether old sessions are removed"
        yield Finding(setting, Severity.NOTE, site.garbage.trouble, better, why)
    elif lapse := _lapse(site.garbage.ago_s.get(SESSIONS_COMMAND)):
        why = "sessions never expire in Redis, and fill the memory until no login works"
        yield Finding(setting, Severity.RISKY, lapse, better, why)


def _lapse(ago_s: float | None) -> str | None:
    """Return what is wrong with a nightly task, None if it runs."""
    if ago_s is None:
        return "no task"
    if ago_s <= 2 * DAY_S:
        return None
    ago = "never" if ago_s == float("inf") else f"{ago_s // DAY_S:.0f} days ago"
    return f"ran {ago}; does cron start `scheduler:run`?"


def _garbage_finding(backends: Iterable[str], severity: Severity, now: str, why: str) -> Finding:
    names = ", ".join(backend.rpartition("\\")[2] for backend in backends)
    better = f"a nightly task for {names}"
    return Finding("scheduler: garbage of caches", severity, now, better, why)


def readable_settings(site: Site) -> Iterator[Finding]:
    """Check that only the owner and the group can read files with passwords."""
    for name, mode in site.modes.items():
        if mode & READABLE_BY_OTHERS:
            why = "every account on the machine can read the passwords in it"
            yield Finding(name, Severity.RISKY, f"{mode:04o}", "0640", why)


def unread_files(site: Site) -> Iterator[Finding]:
    """Yield the files of extensions that may set Redis: only TYPO3 itself can run them."""
    for name in site.unread:
        why = "the check does not run this file, so it cannot tell what it sets"
        better = "set Redis in additional.php"
        yield Finding(name, Severity.RISKY, "mentions Redis, not checked", better, why)


def uses_redis(site: Site) -> Iterator[Finding]:
    """Check that the site uses Redis. That is wrong only if it has the printed settings."""
    if any(site.parts) or missing_variables(site):
        return
    if site.variables.has_printed_settings:
        better = "password files that this account can read; with Sentinels also the extension"
        why = (
            "the settings have fallen back to files, or additional.php does not include them: "
            "this account reaches neither the caches nor the sessions in Redis"
        )
        yield Finding("Redis", Severity.WRONG, "not used here", better, why)
        return
    if site.unread:
        return
    if site.variables.names_redis:
        now, why = (
            "not used here",
            "the settings mention it, but a condition is not met or a key is misspelled",
        )
    else:
        now, why = "not in the settings", "the check does not see what extensions set later"
    yield Finding("Redis", Severity.NOTE, now, f"the output of `{CMD} typo3.settings`", why)


def fallbacks(site: Site) -> Iterator[Finding]:
    """Yield the last day's notes of processes that worked without Redis."""
    for note in (note for note in site.fallbacks if note.age_s < DAY_S):
        process, severity = (
            ("a command", Severity.RISKY)
            if note.is_of_command
            else ("a web request", Severity.WRONG)
        )
        now = f"worked without Redis {note.age_s} s ago"
        yield Finding(process, severity, now, f"fix the cause, then delete {note.path}", note.cause)


def web_servers(site: Site) -> Iterator[Finding]:
    """Check that a web server has used the extension. It may have another php.ini or account."""
    if site.web_servers == 0:
        better = "request a page, and repeat the check"
        why = "if none appears then, the web server does not use Redis"
        yield Finding("web servers", Severity.NOTE, "none seen in 5 minutes", better, why)


def other_sites(site: Site) -> Iterator[Finding]:
    """Check that no site with another SQL database uses the same keys."""
    for other in site.other_sites:
        now = f"used the keys of {', '.join(other.parts)} {other.age_s} s ago"
        better = "another prefix for one of them in redis.local.php, then `cache:flush` in both"
        why = (
            f"{other.folder} has another SQL database, but shares pages or sessions with this "
            "site. If it is a former release of this site, an imported dump has replaced its "
            "token: run `redis:status` in that folder, or wait an hour"
        )
        yield Finding("another site", Severity.WRONG, now, better, why)


def local_settings(site: Site) -> Iterator[Finding]:
    """Check that the site's settings read its `redis.local.php`."""
    if site.ignores_local_settings:
        better = f"a new redis.php from `{CMD} typo3.settings`, in the same folder"
        why = "its prefix and databases have no effect, so this site may use another site's keys"
        yield Finding("redis.local.php", Severity.WRONG, "not read", better, why)


def database_names(site: Site) -> Iterator[Finding]:
    """Check that sessions set their database, even 0. Caches always select theirs."""
    for part in site.sessions:
        is_shared = _flushes(part, site.caches)
        if part.is_core and "database" not in part.options and not is_shared:
            why = "a persistent connection still uses the database that was selected last"
            yield Finding("database", Severity.RISKY, "not set", "a number", why).of(part.name)


def sessions_apart(site: Site) -> Iterator[Finding]:
    """Check that no cache flush deletes sessions."""
    for part in site.sessions:
        if flushing := _flushes(part, site.caches):
            is_certain = any(cache.is_like_core for cache in flushing)
            why = f"each flush of {_part_names(flushing)} deletes them and logs all users out"
            severity = Severity.WRONG if is_certain else Severity.RISKY
            yield _shared_database(part, flushing, severity, why)


def locks_apart(site: Site) -> Iterator[Finding]:
    """Check that no cache flush deletes locks."""
    for part in site.locks:
        if flushing := _flushes(part, site.used_caches):
            why = f"a flush of {_part_names(flushing)} releases all locks"
            yield _shared_database(part, flushing, Severity.RISKY, why)


def caches_apart(site: Site) -> Iterator[Finding]:
    """Check that caches do not flush each other; yield one finding for each database."""
    databases = defaultdict(list)
    for part in site.used_caches:
        if part.address:
            databases[part.place].append(part)
    for caches in databases.values():
        shared = [part for part in caches if _is_flushed_by_others(part, caches)]
        if shared:
            why = "a flush of one of them empties the others as well"
            names = ", ".join(part.name for part in shared)
            now = f"{_database_of(shared[0])} for all"
            yield Finding("database", Severity.RISKY, now, "one for each", why).of(names)


def _flushes(part: RedisUse, caches: Iterable[RedisUse]) -> list[RedisUse]:
    """Return the caches whose flush deletes the keys of `part`."""
    keys = part.prefix + part.keys
    return [
        cache
        for cache in caches
        if part.address and cache.place == part.place and keys.startswith(cache.prefix)
    ]


def _is_flushed_by_others(cache: RedisUse, others: Iterable[RedisUse]) -> bool:
    return any(
        cache.prefix.startswith(other.prefix) or other.prefix.startswith(cache.prefix)
        for other in others
        if other is not cache
    )


def _shared_database(
    part: RedisUse, caches: list[RedisUse], severity: Severity, why: str
) -> Finding:
    now = f"{_database_of(part)}, shared with {_part_names(caches)}"
    return Finding("database", severity, now, "a database of its own", why).of(part.name)


def _database_of(part: RedisUse) -> str:
    value = part.options.get("database")
    return str(value) if value else "0"


def _part_names(parts: Iterable[RedisUse]) -> str:
    return ", ".join(f"`{part.name}`" for part in parts)


Rule = Callable[[Site], Iterator[Finding]]
RULES: tuple[Rule, ...] = (
    option_rules.option_values,
    option_rules.empty_options,
    option_rules.unknown_options,
    option_rules.misplaced_options,
    option_rules.lock_options,
    option_rules.core_classes,
    option_rules.fixed_caches,
    option_rules.old_caches,
    option_rules.lifetimes,
    option_rules.lost_groups,
    option_rules.prefixes,
    database_names,
    sessions_apart,
    caches_apart,
    locks_apart,
    server_rules.php_extension,
    server_rules.usable_server,
    server_rules.connect_timeout,
    server_rules.eviction_policy,
    server_rules.memory,
    server_rules.apcu,
    server_rules.address_of_replica,
    server_rules.address_of_one_node,
    server_rules.install_tool_sessions,
    server_rules.unreachable_server,
    site_version,
    required_variables,
    unknown_backends,
    socket_timeout,
    garbage_task,
    sessions_task,
    readable_settings,
    unread_files,
    uses_redis,
    fallbacks,
    web_servers,
    other_sites,
    local_settings,
)


def check_typo3(site: Site) -> list[Finding]:
    """Return the findings of all rules, one for each cause, the worst first."""
    findings = [finding for rule in RULES for finding in rule(site)]
    explained = {finding.part for finding in findings if finding.is_wrong}
    findings += (
        finding for finding in server_rules.refused_commands(site) if finding.part not in explained
    )
    return worst_first(_join(_relevant(site, findings)))


def _relevant(site: Site, findings: Iterable[Finding]) -> Iterator[Finding]:
    """Yield the findings; an error of a cache that TYPO3 does not have only breaks flushes."""
    unused = {cache.name for cache in site.caches} - {cache.name for cache in site.used_caches}
    why = "no page uses this cache, but `cache:flush` connects to all caches, and fails"
    for finding in findings:
        is_unused = finding.is_wrong and finding.part in unused
        yield replace(finding, severity=Severity.RISKY, why=why) if is_unused else finding


def _join(findings: Iterable[Finding]) -> Iterator[Finding]:
    """Yield one finding for several parts that have the same problem with the same option."""
    groups = defaultdict(list)
    for finding in findings:
        groups[replace(finding, setting="", part="")].append(finding.part or finding.setting)
    for finding, parts in groups.items():
        names = ", ".join(parts)
        yield replace(finding, setting=f"{names}: {finding.kind}" if finding.kind else names)
