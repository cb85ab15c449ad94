"""Rules about the options and classes of a TYPO3 site's caches, sessions and locks."""

from collections.abc import Iterator, Mapping

from redis_ha.finding import Finding, Severity
from redis_ha.optional.typo3.check.site import RedisUse, Site, Value
from redis_ha.optional.typo3.check.variables import NULL
from redis_ha.optional.typo3.versions import (
    FIXED,
    LIFETIMES,
    LIMITS,
    LOCK_OPTIONS,
    OLD_PREFIX,
    OPTIONS,
    PREFIX,
    SESSION_OPTIONS,
    USER,
    VERSIONS,
    Kind,
)
from redis_ha.text import similar_name

SECURE_VERSIONS = [version for version in VERSIONS.values() if version.is_secure]
PHP_TYPES = {int: "int", bool: "bool", str: "string"}
TYPE_NAMES = {int: "a whole number", bool: "true or false", str: "text"}
TYPE_CASTS = {int: "(int)", bool: "(bool)"}
PATTERN = frozenset("*?[]\\")
"""Characters with a meaning in the patterns of Redis. A cache flush uses the prefix in one."""
ALL_OPTIONS: Mapping[str, Kind] = {**OPTIONS, **PREFIX, **USER}
SESSION_TYPES: Mapping[str, Kind] = {**SESSION_OPTIONS, **PREFIX, **USER}
SESSION_DEFAULTS = ("table", "has_anonymous")
"""TYPO3 core merges its own defaults for these options into the sessions' options."""
OTHER_NAMES = {
    "host": "hostname",
    "server": "hostname",
    "auth": "password",
    "db": "database",
    "timeout": "connectionTimeout",
    "persistent": "persistentConnection",
    "lifetime": "defaultLifetime",
    "prefix": "keyPrefix",
    "user": "username",
    "username": "password",  # in versions without that option
}
"""Other names that people use for options of TYPO3."""
REQUIRED_BY_LOCKS = {"hostname": "the address of Redis", "database": "a number"}
FIXED_SEVERITY = {"ratelimiter": Severity.RISKY, "di": Severity.NOTE}
"""Caches that must not be in Redis, but do not break requests there."""
PAGES_FAIL = "every page that needs it fails"


def faulty_options(site: Site, part: RedisUse) -> set[str]:
    """Return the options that are wrong or have another name, as other rules report them."""
    meant = (name for name in _unknown_options(site, part).values() if name)
    return {*_refused_values(site, part), *_lock_faults(site, part), *part.misplaced, *meant}


def option_values(site: Site) -> Iterator[Finding]:
    """Check the types and limits of options: some TYPO3 versions convert types, others fail."""
    versions = (site.version,) if site.version else SECURE_VERSIONS
    lenient = {name for version in versions for name in version.lenient}
    for part in _core_parts(site):
        for name, better in _refused_values(site, part).items():
            value = part.options[name]
            severity, why = Severity.WRONG, PAGES_FAIL
            if part in site.caches and name in lenient:
                severity, why = Severity.RISKY, "the next version refuses it"
            now = f"{value}, {value.kind}" if str(value) != value.kind else value.kind
            yield Finding(name, severity, now, better, why).of(part.name)


def _refused_values(site: Site, part: RedisUse) -> dict[str, str]:
    """Return the options whose value TYPO3 refuses, with the values that it accepts."""
    if part not in _core_parts(site):
        return {}
    is_session = part in site.sessions
    types = SESSION_TYPES if is_session else ALL_OPTIONS  # sessions ignore other options
    refused = {}
    for name, value in part.options.items():
        if name not in types:
            continue
        expected = TYPE_NAMES[types[name]]
        lowest, highest = LIMITS.get(name, (None, None))
        if value.kind == NULL and (is_session or name == "hostname"):
            continue  # as if it was not set
        if value.kind != PHP_TYPES[types[name]]:
            if name == "password" and value.kind == "array":
                continue  # a list of user and password
            cast = TYPE_CASTS.get(types[name]) if value.variables else None
            refused[name] = f"{expected}: `{cast}`" if cast else expected
        elif lowest is not None and not value.variables and not _is_within(value, lowest, highest):
            refused[name] = f"{lowest} to {highest}" if highest else f"{lowest} or more"
    return refused


def _is_within(value: Value, lowest: int, highest: int | None) -> bool:
    return bool(lowest <= value.shown <= (value.shown if highest is None else highest))


def empty_options(site: Site) -> Iterator[Finding]:
    """Check that TYPO3 14 has no empty password or user, because it sends them to Redis."""
    if not site.version or not site.version.has_user:
        return
    for part in _core_parts(site):
        for name in ("password", "username"):
            if (value := part.options.get(name)) and value.is_empty:
                why = f"TYPO3 {site.version.name} logs in with it, and Redis refuses that"
                yield Finding(name, Severity.WRONG, "empty", "leave it out", why).of(part.name)


def unknown_options(site: Site) -> Iterator[Finding]:
    """Check for unknown options: caches fail with them, sessions and locks ignore them."""
    typo3 = f"TYPO3 {site.version.name}" if site.version else "TYPO3"
    for part in site.parts:
        for name, meant in _unknown_options(site, part).items():
            kind = "sessions" if part in site.sessions else "locks"
            severity, why = Severity.RISKY, f"{typo3} ignores it for {kind}"
            if part in site.caches:
                severity, why = Severity.WRONG, f"{typo3} rejects unknown cache options"
            elif part.failure and meant in part.failure.causes:
                severity, why = Severity.WRONG, f"{why}, and {PAGES_FAIL}"
            elif name in OPTIONS:  # of caches, and harmless here
                severity = Severity.NOTE
            better = f"`{meant}`" if meant and meant not in part.options else "leave it out"
            if name == "username":
                better = "['USER', 'PASSWORD'] as password"
            yield Finding(name, severity, "set", better, why).of(part.name)


def _unknown_options(site: Site, part: RedisUse) -> dict[str, str | None]:
    """Return the options that its class does not have, with those that are probably meant."""
    versions = (site.version,) if site.version else VERSIONS.values()
    if not part.is_core:
        return {}
    if part in site.locks:
        known = {*LOCK_OPTIONS}
    elif part in site.caches:
        known = {name for version in versions for name in version.options}
    else:
        known = {name for version in versions for name in version.session_options}
        known |= {*SESSION_DEFAULTS}
    unknown = (
        name
        for name, value in part.options.items()
        if name not in known and (part in site.caches or value.kind != NULL)
    )
    return {name: _meant_option(name, known) for name in unknown}


def _meant_option(name: str, known: set[str]) -> str | None:
    other = OTHER_NAMES.get(name.lower())
    return other if other in known else similar_name(name, known)


def misplaced_options(site: Site) -> Iterator[Finding]:
    """Check that options are in the table `options`."""
    for part in site.parts:
        for name in part.misplaced:
            severity, why = Severity.RISKY, "TYPO3 ignores it there"
            if part.failure and part not in site.caches:
                severity, why = Severity.WRONG, f"{why}, and {PAGES_FAIL}"
            yield Finding(name, severity, "beside `options`", "in `options`", why).of(part.name)


def lock_options(site: Site) -> Iterator[Finding]:
    """Check the options that b13/distributed-locks needs."""
    for part in site.locks:
        for name, (now, better) in _lock_faults(site, part).items():
            yield Finding(name, Severity.WRONG, now, better, PAGES_FAIL).of(part.name)


def _lock_faults(site: Site, part: RedisUse) -> dict[str, tuple[str, str]]:
    """Return the wrong options of locks, with their state and a better one."""
    if part not in site.locks or not part.is_core:
        return {}
    known = {*part.options, *_unknown_options(site, part).values()}
    missing = REQUIRED_BY_LOCKS.keys() - known
    faults = {name: ("not set", REQUIRED_BY_LOCKS[name]) for name in missing}
    if (password := part.options.get("password")) and password.kind == "array":
        faults["password"] = ("array", "text, and the user as `username`")
    return faults


def _core_parts(site: Site) -> list[RedisUse]:
    """Return the caches and sessions with classes of TYPO3 core; others have their own options."""
    return [part for part in (*site.caches, *site.sessions) if part.is_core]


CORE_NAMESPACES = ("TYPO3\\CMS\\Core\\", "t3lib_")
CORE_FRONTENDS = ("VariableFrontend", "PhpFrontend", "NullFrontend")


def core_classes(site: Site) -> Iterator[Finding]:
    """Check that TYPO3 has the configured classes in its own namespace."""
    for part in site.parts:
        if part.backend.startswith(CORE_NAMESPACES) and not part.is_like_core:
            better = "RedisSessionBackend" if part in site.sessions else "RedisBackend"
            why = f"TYPO3 has no such class for this: {PAGES_FAIL}"
            yield Finding("backend", Severity.WRONG, part.backend, better, why).of(part.name)
        name = part.frontend.rpartition("\\")[2]
        if part.frontend.startswith(CORE_NAMESPACES) and name not in CORE_FRONTENDS:
            why = f"TYPO3 has no such class any more: {PAGES_FAIL}"
            yield Finding("frontend", Severity.WRONG, name, CORE_FRONTENDS[0], why).of(part.name)


def fixed_caches(site: Site) -> Iterator[Finding]:
    """Check that Redis has no cache that must keep its default backend."""
    for part in site.caches:
        if part.is_core and (why := FIXED.get(part.name)):
            severity = FIXED_SEVERITY.get(part.name, Severity.WRONG)
            yield Finding("backend", severity, "in Redis", "TYPO3's default", why).of(part.name)


def old_caches(site: Site) -> Iterator[Finding]:
    """Check that the TYPO3 version has each cache; all unknown names are one finding."""
    unused = [part.name for part in site.caches if part not in site.used_caches]
    if not unused:
        return
    version = site.version.name if site.version else "12.4 or newer"
    renamed = (name.removeprefix(OLD_PREFIX) for name in unused if name.startswith(OLD_PREFIX))
    absent = site.version.absent if site.version else ()
    better = ", ".join(name for name in renamed if name in LIFETIMES and name not in absent)
    why = f"TYPO3 {version} has no cache of that name: the setting has no effect"
    yield Finding(", ".join(unused), Severity.NOTE, "in Redis", better or "leave it out", why)


def lifetimes(site: Site) -> Iterator[Finding]:
    """Check that caches with new options still have TYPO3's default lifetime."""
    for part in site.used_caches:
        lifetime = LIFETIMES.get(part.name)
        if part.is_core and lifetime is not None and "defaultLifetime" not in part.options:
            now, better = "not set (3600)", str(lifetime)
            why = "new options replace TYPO3's defaults: entries expire after an hour"
            yield Finding("defaultLifetime", Severity.NOTE, now, better, why).of(part.name)


def lost_groups(site: Site) -> Iterator[Finding]:
    """Check that caches still have their groups: an assignment of the whole entry drops them."""
    for part in site.used_caches:
        for group in part.lost_groups:
            severity, why = Severity.RISKY, f"a flush of the group `{group}` skips it"
            if group == "pages":
                severity, why = Severity.WRONG, "an edit does not flush it: pages stay outdated"
            better = "assign `backend` and `options`, not the whole entry"
            yield Finding("groups", severity, f"without `{group}`", better, why).of(part.name)


def prefixes(site: Site) -> Iterator[Finding]:
    """Check that prefixes contain neither pattern characters nor colons."""
    for part in site.caches:
        if part.is_of_extension:
            continue  # it takes any prefix
        now = f"'{part.prefix}'"
        if PATTERN & set(part.prefix):
            why = "a flush uses it as a pattern and deletes no keys, or the wrong ones"
            yield Finding("keyPrefix", Severity.WRONG, now, "letters", why).of(part.name)
        elif ":" in part.prefix:
            why = "garbage collection splits keys at colons and does not delete old tag sets"
            yield Finding("keyPrefix", Severity.RISKY, now, "no colon", why).of(part.name)
