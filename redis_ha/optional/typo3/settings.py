"""Generate the settings with which a TYPO3 site uses Redis."""

import posixpath
import re
from base64 import b64encode
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import astuple, dataclass, field, replace
from gzip import compress
from itertools import count
from math import ceil
from textwrap import wrap
from typing import Self

from redis_ha import secrets
from redis_ha.archive import Entry, tar
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.inventory import Inventory
from redis_ha.inventory.access import Access, starts_with_users
from redis_ha.inventory.site import DEFAULT_SITE
from redis_ha.nodes import Node
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import NODE_CA, TlsPhase
from redis_ha.operations.connect import SITE_SETTINGS, ApplicationAccess, SiteOptions
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.role import NAME, Proxy
from redis_ha.optional.typo3.role import PASSWORD_FILE, SENTINEL, SENTINEL_PASSWORD_FILE, Typo3
from redis_ha.optional.typo3.versions import (
    FIXED,
    GRACEFUL,
    LIFETIMES,
    LOCKS,
    VERSIONS,
    Typo3Version,
)
from redis_ha.optional.web.provision import sentinel_addresses
from redis_ha.optional.web.role import Web
from redis_ha.provision import cache_databases
from redis_ha.provision.access.logins import sentinel_user
from redis_ha.roles.layout import Layout
from redis_ha.roles.redis import Redis
from redis_ha.roles.users import APP, DEFAULT
from redis_ha.templates import PROJECT, render
from redis_ha.text import endpoint, shorten

SWITCH = "TYPO3_WITHOUT_REDIS"
"""If this environment variable is set, TYPO3's command line works without Redis."""
DEFAULT_DATABASE = 0
"""Not used: other programs use it if they select none."""
DEFAULT_DATABASES = 16
"""How many databases Redis has without the directive `databases`."""
MARGIN_S = 2
"""A client waits for an answer this much longer than the proxy waits for a master."""
CORE = r"\TYPO3\CMS\Core\Cache\Backend\RedisBackend"
PHP = PROJECT / "php"
WATCHER = (
    *("autoload.php", "bin/typo3-watch.php", "bin/typo3-edits.php", "src/*.php"),
    *("src/Session/Settings.php", "src/Page/Settings.php", "src/Watch/*.php"),
    *(f"src/Typo3/{name}.php" for name in ("Database", "Folder", "Part", "Site")),
    *(f"sentinel/src/{name}.php" for name in ("Deadline", "Replication", "Secret", "System")),
)
"""The files of the service that flushes stale pages."""
LINE_LENGTH = 120
VARIABLES = ("REDIS_HOST", "REDIS_PORT", "REDIS_PASSWORD")
PREFIX = re.compile(r"[A-Za-z0-9-]+_")
"""A prefix has one `_`, at the end, so none is the start of another. A flush deletes all keys that
start with the prefix."""
ANY_DATABASE = "any"
"""Instead of an SQL database: no installation counts as a copy."""
QUESTIONS = {
    "--mode": f"`{SENTINEL}` for the extension, which suits most sites, or `proxy`. A site that "
    "uses Redis must keep its mode; settings that were printed without `--mode` have `proxy`",
    "--site": f"`{DEFAULT_SITE}` for the first site: it keeps the keys of settings that were "
    "printed without a name. Each further site needs its own name, such as `blog`",
    "--sql-database": "the `dbname` of the live site. An installation with another one is a copy, "
    f"and gets keys of its own. With `{ANY_DATABASE}`, or with SQLite, copies share the keys",
}
"""The options that decide which keys a site uses. A default could move a site, or mix up two."""
CACHE_NAME = re.compile(r"\w+")
FOLDER = re.compile(r"/[^*'\"`$\\\x00-\x1f]*")
EXTERNAL_TIMEOUT_S = 10
"""The timeout for a Redis outside the environment."""
HUNG_SERVER = "a server that hangs holds each request for as long"
BACKENDS = {GRACEFUL: r"\B13\GracefulCache\Backend\RedisCacheBackend"}


@dataclass(frozen=True)
class Address:
    """The address of Redis for a site.

    Args:
        timeout_s: how long the site waits for an answer.
        why: the reason for the timeout, for a comment in the settings.
    """

    host: str
    port: int
    timeout_s: int
    why: str


@dataclass(frozen=True)
class Cache:
    """A cache that moves to Redis, with its database and its default lifetime in TYPO3."""

    name: str
    database: int
    lifetime: int | None


@dataclass(frozen=True)
class SiteFiles:
    """The files from which a site reads its passwords and the CA."""

    password: str = PASSWORD_FILE
    sentinel_password: str = SENTINEL_PASSWORD_FILE
    ca: str = NODE_CA

    @classmethod
    def of(cls, layout: Layout) -> Self:
        """Return the default files of a set. Each named set has its own."""
        return cls(*map(layout.path, astuple(cls())))

    @classmethod
    def inside(cls, folder: str) -> Self:
        """Return the files with their usual names in another folder of the web server.

        Raises:
            RedisHaError: PHP would not find this folder, or its name would break the settings.
        """
        if not FOLDER.fullmatch(folder):
            raise RedisHaError(
                f"--folder: takes an absolute path without `*` or quotes, not `{shorten(folder)}`"
            )
        return cls(*(posixpath.join(folder, posixpath.basename(path)) for path in astuple(cls())))


@dataclass(frozen=True)
class SettingsRequest:
    """The options of the generated settings.

    Args:
        caches: the core caches to move to Redis; if empty, those recommended for this version.
        packages: installed extensions that the settings support.
        user: the Redis user; empty for the applications' user.
        server: a Redis outside the environment.
        more: caches of extensions that also move to Redis.
        prefix: the prefix of all keys, if several sites share a Redis.
        first_database: the lowest database to use, if several sites share a Redis.
        variables: whether environment variables of PHP can set address and password.
        persistent: whether caches use persistent connections.
        only_caches: whether sessions and locks stay where they are, such as in another set.
        sql_databases: those of the live site. If there are any, other installations are copies.
    """

    version: Typo3Version
    mode: str
    caches: tuple[str, ...] = ()
    packages: tuple[str, ...] = ()
    user: str = ""
    tls: bool = False
    server: Address | None = None
    more: tuple[str, ...] = ()
    prefix: str = ""
    first_database: int = 0
    variables: bool = False
    persistent: bool = False
    files: SiteFiles = field(default_factory=SiteFiles)
    only_caches: bool = False
    sql_databases: tuple[str, ...] = ()

    @property
    def moved_caches(self) -> tuple[str, ...]:
        """Return all caches that move to Redis, in the order of their databases."""
        selected = self.caches or self.version.caches
        return (*(name for name in LIFETIMES if name in selected), *self.more)


def for_site(
    request: SettingsRequest, site: SiteOptions, *, is_watch: bool = False
) -> SettingsRequest:
    """Return the request with the keys of a site. A prefix or databases can stand for its name.

    Args:
        is_watch: it is for the service that flushes stale pages, which has only one mode, and is
            installed for one installation.

    Raises:
        RedisHaError: an option is missing, or the name is invalid.
    """
    names = site.sql_database.replace(",", " ").split()
    answers = {
        "--mode": request.mode or is_watch,
        "--site": site.name or request.prefix or request.first_database,
        "--sql-database": names or is_watch,
    }
    if missing := [option for option, answer in answers.items() if not answer]:
        raise RedisHaError(
            f"add {', '.join(missing)}, so that the site keeps its keys, and shares none",
            details=[f"{option}: {QUESTIONS[option]}" for option in missing],
        )
    return replace(
        request,
        mode=request.mode or NAME,
        prefix=request.prefix if site.name in ("", DEFAULT_SITE) else f"{site.name}_",
        sql_databases=() if ANY_DATABASE in names else tuple(names),
    )


def key_notes(request: SettingsRequest) -> Iterator[str]:
    """Yield what would take a site's sessions away, in case an option is mistaken."""
    if request.prefix:
        yield (
            f"the site's keys begin with `{request.prefix}`; one that has sessions without that "
            f"prefix keeps them only with `--site {DEFAULT_SITE}`"
        )
    if names := " or ".join(f"`{name}`" for name in request.sql_databases):
        yield f"an installation whose `dbname` is not {names} is a copy, and gets other keys"


def find_version(name: str) -> Typo3Version:
    """Return a version of TYPO3 by its name.

    Raises:
        RedisHaError: it is not supported.
    """
    if name not in VERSIONS:
        raise RedisHaError(f"--typo3: one of {', '.join(VERSIONS)}, not `{shorten(name)}`")
    return VERSIONS[name]


def _through_proxy(environment: Environment, node: Node | None) -> Address:
    proxy_node = node or next(iter(environment.nodes_with(NAME)), None)
    if not proxy_node:
        raise NotApplicable(
            f"no node has the role {NAME}",
            fix=f"`--mode {SENTINEL}` prints settings for the extension, which needs no proxy",
        )
    topology = environment.topology
    timeout = ceil(proxy_service.grace_s(topology)) + MARGIN_S
    why = "longer than the proxy lets a connection wait for a master"
    return Address(proxy_service.address(proxy_node), topology.table(Proxy).port, timeout, why)


def _direct(environment: Environment, node: Node | None) -> Address:
    del node
    first = next(iter(environment.nodes_with("redis")))
    return Address(first.address, environment.topology.table(Redis).port, 2, HUNG_SERVER)


MODES: Mapping[str, Callable[[Environment, Node | None], Address]] = {
    "proxy": _through_proxy,
    "direct": _direct,
    SENTINEL: _direct,
}


def external_address(host: str, port: int) -> Address:
    """Return the address of a Redis outside the environment; a socket's path has port 0."""
    return Address(host, port, EXTERNAL_TIMEOUT_S, HUNG_SERVER)


def databases(
    topology: Inventory, first: int = 0, more: tuple[str, ...] = (), *, is_ours: bool = True
) -> dict[str, int]:
    """Return the databases for sessions, locks and caches.

    The numbers do not depend on which core caches move to Redis.

    Args:
        first: the lowest number.
        more: caches of extensions.
        is_ours: whether it is the environment's Redis, whose number of databases is known.

    Raises:
        NotApplicable: Redis has too few databases.
    """
    purposes = ("sessions", "locks", *LIFETIMES, *more)
    reserved = (DEFAULT_DATABASE, topology.table(Web).session_database)
    free = (number for number in count(first) if number not in reserved)
    numbers = dict(zip(purposes, free, strict=False))
    if is_ours and (least := max(numbers.values()) + 1) > topology.table(Redis).databases:
        raise NotApplicable(f"redis.databases: TYPO3 needs at least {least}")
    return numbers


def settings_file(
    environment: Environment, request: SettingsRequest, node: Node | None = None
) -> str:
    """Return the settings file. The password is not in it.

    Args:
        node: the site's node, with its own proxy; None for a site on another machine, which uses
            the first proxy.

    Raises:
        RedisHaError: a cache cannot move to Redis, or an extension does not support this version.
    """
    request = with_user(environment, request)
    numbers = _numbers(environment, request)
    _check_names(request)
    _check_choices("--mode", (request.mode,), MODES, {})
    _check_choices("--with", request.packages, request.version.packages, {})
    _check_choices("--caches", request.caches, request.version.movable, FIXED)
    caches = request.moved_caches
    if request.mode == SENTINEL:
        databases_of_caches = {name: numbers[name] for name in caches}
        return _through_sentinels(environment, request, databases_of_caches, node)
    if request.only_caches:
        raise RedisHaError(f"--only-caches: needs `--mode {SENTINEL}`")
    address = request.server or address_of(environment, request.mode, node)
    ca = _ca_file(environment, request, node)
    return render(
        "typo3/redis.php.j2",
        version=request.version,
        caches=[Cache(name, numbers[name], LIFETIMES.get(name)) for name in caches],
        databases=numbers,
        locks=LOCKS in request.packages,
        backend=next((BACKENDS[name] for name in request.packages if name in BACKENDS), CORE),
        address=address.host,
        hostname=f"tls://{address.host}" if request.tls or ca else address.host,
        port=address.port,
        timeout_s=address.timeout_s,
        why_timeout=address.why,
        tls=request.tls,
        ca=ca,
        user=request.user,
        prefix=request.prefix,
        sql_databases=request.sql_databases,
        persistent=request.persistent,
        variables=VARIABLES if request.variables else (),
        password_file=_on(node, request.files.password),
        switch=SWITCH,
    )


def database_warning(environment: Environment, request: SettingsRequest) -> str | None:
    """Return a warning if another Redis needs more databases than it has by default."""
    highest = _numbers(environment, request)[request.moved_caches[-1]]
    if not request.server or highest < DEFAULT_DATABASES:
        return None
    return (
        f"these settings use database {highest}, but by default Redis has only 0 to "
        f"{DEFAULT_DATABASES - 1}: set `databases {highest + 1}` in its redis.conf, or lower "
        "--first-database"
    )


def require_unreserved(environment: Environment, request: SettingsRequest) -> None:
    """Refuse databases that `connect env` has given to caches, whose flush would empty them."""
    numbers = {*_numbers(environment, request).values()}
    if request.server or max(numbers) < cache_databases.FIRST or not environment.provider.running():
        return
    for site, number in cache_databases.reserved(environment).items():
        if number in numbers:
            raise NotApplicable(
                f"database {number} has the cache of the site `{site}`",
                fix="choose another --first-database, and raise `redis.databases` if necessary",
            )


def as_after_up(environment: Environment) -> Environment:
    """Return an environment with the users and the TLS that its first `up` will give it."""
    if (environment.folder / secrets.FILE).exists():
        return environment
    access = environment.topology.table(Access)
    has_users = access.wants_users or starts_with_users(environment.topology)
    planned = environment.planned(Phase.USERS if has_users else Phase.ONE_PASSWORD)
    return planned.with_tls(TlsPhase.TLS if access.tls else TlsPhase.PLAIN)


def with_user(environment: Environment, request: SettingsRequest) -> SettingsRequest:
    """Return the request with the environment's ACL user for applications, unless it has one.

    In the result `default` is empty: its clients send no name.
    """
    if request.user == DEFAULT:
        return replace(request, user="")
    if request.user or request.server:
        return request
    return replace(request, user=environment.accounts.of("redis", APP).user)


def _ca_file(environment: Environment, request: SettingsRequest, node: Node | None = None) -> str:
    """Return the CA of a site that connects to the environment's servers; empty without TLS."""
    tls = environment.tls
    has_tls = tls.is_used if request.mode == SENTINEL else tls.is_wanted(None)
    if not has_tls or request.server or request.mode == NAME:
        return ""
    return _on(node, request.files.ca)


def _on(node: Node | None, path: str) -> str:
    return node.path(path) if node else path


def _through_sentinels(
    environment: Environment,
    request: SettingsRequest,
    caches: Mapping[str, int],
    node: Node | None,
) -> str:
    """Return the settings of the extension that asks the Sentinels.

    Args:
        caches: the caches to move to Redis, with their databases.
        node: the site's node, None for a site on another machine.
    """
    unused = {
        "--with": request.packages,
        "--env": request.variables,
        "--persistent": request.persistent,
    }
    for option in (name for name, value in unused.items() if value):
        raise RedisHaError(
            f"{option}: cannot be used with `--mode {SENTINEL}`; the extension does not need it"
        )
    numbers, server = _numbers(environment, request), request.server
    files = [_on(node, request.files.password), _on(node, request.files.sentinel_password)]
    asking = sentinel_user(environment, request.user or DEFAULT)
    return render(
        "typo3/sentinel.php.j2",
        version=request.version,
        caches=tuple(caches),
        only_caches=request.only_caches,
        databases={"sessions": numbers["sessions"], "locks": numbers["locks"], **caches},
        server=server and _endpoint(server),
        sentinels=sentinel_addresses(environment),
        master=environment.topology.sentinel.master_name,
        user=request.user,
        sentinel_user=asking if environment.accounts.has_users and asking != DEFAULT else "",
        tls=request.tls,
        ca=_ca_file(environment, request, node),
        wait_s=failover_wait_s(environment.topology),
        is_changing=environment.tls.is_changing,
        min_replicas=environment.topology.table(Redis).min_replicas_to_write,
        prefix=request.prefix,
        sql_databases=request.sql_databases,
        password_file=files[0],
        sentinel_file=files[1],
        files=files[:1] if server else files,
        switch=SWITCH,
    )


def failover_wait_s(topology: Inventory) -> float:
    """Return how long the extension waits for a failover: as long as the proxy would."""
    return proxy_service.grace_s(topology)


def _endpoint(address: Address) -> str:
    """Return an address as the extension expects it. A socket has port 0."""
    return endpoint(address.host, address.port) if address.port else address.host


def _numbers(environment: Environment, request: SettingsRequest) -> dict[str, int]:
    return databases(
        environment.topology, request.first_database, request.more, is_ours=request.server is None
    )


def address_of(environment: Environment, mode: str, node: Node | None = None) -> Address:
    """Return the address of Redis for a site."""
    return MODES[mode](environment, node)


def watch_script(environment: Environment, request: SettingsRequest) -> str:
    """Return a script that installs the service that flushes stale pages on an external server.

    Raises:
        RedisHaError: this version does not support the prefix, or a user or TLS is set.
    """
    _check_names(request)
    _check_choices("--mode", (request.mode,), MODES, {})
    if request.mode == SENTINEL:
        raise RedisHaError(f"--watch: `--mode {SENTINEL}` needs no service: it never loses a flush")
    if request.user not in ("", DEFAULT):
        raise RedisHaError("--watch: the service can only log in as the default user")
    if request.tls:
        raise RedisHaError("--watch: the service cannot use TLS")
    address = request.server or address_of(environment, request.mode)
    request = with_user(environment, request)
    entries = {
        str(path.relative_to(PHP)): Entry(path.read_bytes(), 0o644)
        for pattern in WATCHER
        for path in sorted(PHP.glob(pattern))
    }
    archive = b64encode(compress(tar(entries).read(), mtime=0)).decode()
    return render(
        "typo3/watch.sh.j2",
        address=address.host,
        port=address.port,
        user=request.user,
        ca=_ca_file(environment, request),
        password_file=request.files.password,
        database=_numbers(environment, request)["pages"],
        prefix=request.prefix,
        archive="\n".join(wrap(archive, LINE_LENGTH)),
    )


def removal_script(version: Typo3Version) -> str:
    """Return a script that removes Redis from a site's settings."""
    return render("typo3/off.sh.j2", version=version, switch=SWITCH)


def _check_names(request: SettingsRequest) -> None:
    """Check the prefix, and the names of the extensions' caches."""
    version, prefix = request.version, request.prefix
    if prefix and "keyPrefix" not in version.more and request.mode != SENTINEL:
        raise RedisHaError(
            f"--site, --prefix: TYPO3 {version.name} does not support a prefix; use "
            "--first-database to separate sites"
        )
    if prefix and not PREFIX.fullmatch(prefix):
        raise RedisHaError(f"--prefix: takes letters followed by `_`, not `{shorten(prefix)}`")
    for name in request.more:
        if name in LIFETIMES or name in FIXED or not CACHE_NAME.fullmatch(name):
            raise RedisHaError(
                f"--more: takes caches of extensions, not `{shorten(name)}`; --caches takes "
                f"{', '.join(version.movable)}"
            )


def _check_choices(
    option: str, values: Iterable[str], choices: Iterable[str], reasons: Mapping[str, str]
) -> None:
    names = tuple(choices)
    for value in values:
        if value not in names:
            reason = f": {reasons[value]}" if value in reasons else ""
            raise RedisHaError(
                f"{option}: takes {', '.join(names)}, not `{shorten(value)}`{reason}"
            )


@SITE_SETTINGS.offer
def for_application(
    environment: Environment, access: ApplicationAccess, user: str, site: SiteOptions
) -> str:
    """Return the settings of a site on this machine. With a local proxy it needs no extension."""
    has_proxy = any(not address.node.is_machine for address in access.proxies)
    request = SettingsRequest(
        find_version(Typo3.version),
        "proxy" if has_proxy else "sentinel",
        user=user,
        files=SiteFiles(str(access.redis.file), str(access.sentinel.file), str(access.ca)),
    )
    return settings_file(environment, for_site(request, site))
