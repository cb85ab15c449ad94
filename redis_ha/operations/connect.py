"""What an application needs to connect: addresses and logins, as settings or as a program."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import quote

import redis

from redis_ha import roles, state
from redis_ha.cluster.reading import certificates, query
from redis_ha.cluster.reading.client import PATIENT_S, connection
from redis_ha.errors import CheckFailed, NotApplicable, RedisHaError
from redis_ha.inventory import Inventory
from redis_ha.inventory.access import Access
from redis_ha.inventory.site import DEFAULT_SITE, SESSIONS_KIND, SITE_NAME, Site
from redis_ha.nodes import Node, loopback
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import CERTIFICATES, TRUSTED
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Log, no_log
from redis_ha.provision import cache_databases, session_prefixes
from redis_ha.provision.access.logins import sentinel_user
from redis_ha.provision.session_prefixes import Prefixes
from redis_ha.roles import HAS_PHP_SESSIONS, Hook, users
from redis_ha.templates import render
from redis_ha.text import endpoint, shorten, unknown_name
from redis_ha.tool import locate

PASSWORDS = "passwords"
"""The directory in the state folder with one file for each password that a client reads."""
FORMS_WITH_PASSWORDS = ("env", SESSIONS_KIND)
CLIENTS = ("redis-cli", "valkey-cli")


@dataclass(frozen=True)
class ClientLogin:
    """A user with its password. An empty user stands for `default`.

    Args:
        file: where `save` writes the password.
    """

    user: str
    password: str = field(repr=False)
    file: Path

    @property
    def name(self) -> str:
        return self.user or users.DEFAULT

    def save(self) -> None:
        """Write the password to its private file."""
        self.file.parent.mkdir(state.PRIVATE, exist_ok=True)
        state.write_private(self.file, self.password)


@dataclass(frozen=True)
class ProxyAddress:
    """The address of a proxy. If the node is a machine, it is reachable only from there."""

    node: Node
    address: str
    port: int

    def __str__(self) -> str:
        place = f" on {self.node.name}" if self.node.is_machine else ""
        return endpoint(self.address, self.port) + place

    def url(self, login: ClientLogin) -> str:
        """Return a URL with the login, in the form that most libraries accept."""
        password = quote(login.password, safe="")
        return f"redis://{login.name}:{password}@{endpoint(self.address, self.port)}"


@dataclass(frozen=True)
class ApplicationAccess:
    """The addresses and logins of an application.

    Args:
        ca: the CA certificate file, or None without TLS.
    """

    sentinels: tuple[tuple[str, int], ...]
    master_name: str
    redis: ClientLogin
    sentinel: ClientLogin
    ca: Path | None
    proxies: tuple[ProxyAddress, ...]

    @property
    def sentinel_endpoints(self) -> list[str]:
        return [endpoint(*sentinel) for sentinel in self.sentinels]


@dataclass(frozen=True)
class SiteOptions:
    """The options that tell a site from others, and from its copies. Each may be missing.

    Args:
        no_cache: the application keeps no cache here, and so needs no name.

    Raises:
        RedisHaError: the name cannot be part of a key.
    """

    name: str = ""
    sql_database: str = ""
    no_cache: bool = False

    def __post_init__(self) -> None:
        if self.name and not re.fullmatch(SITE_NAME.pattern, self.name):
            raise RedisHaError(f"--site: takes {SITE_NAME.words}, not `{shorten(self.name)}`")


NO_SITE = SiteOptions()
SITE_SETTINGS = Hook[Callable[[Environment, ApplicationAccess, str, SiteOptions], str]](
    "settings", "for_application"
)
"""Returns the settings that `connect SERVICE` prints for a user and a site."""


def application_access(environment: Environment, user: str = "") -> ApplicationAccess:
    """Return the addresses and logins for an application, by default for the user `app`.

    Raises:
        RedisHaError: there is no such user.
    """
    topology, user = environment.topology, _known_user(environment, user)
    return ApplicationAccess(
        tuple(
            (node.address, port)
            for node in environment.sentinel_nodes
            for port in node.spec.sentinels
        ),
        topology.sentinel.master_name,
        _login(environment, "redis", user),
        _login(environment, "sentinel", sentinel_user(environment, user)),
        _ca_file(environment),
        tuple(
            ProxyAddress(node, loopback(node), node.processes.named(role.name).port or 0)
            for role in roles.registry().values()
            if role.is_proxy
            for node in environment.nodes_with(role.name)
            if _is_running(node, role.name)
        ),
    )


def _is_running(node: Node, process: str) -> bool:
    try:
        return node.units.is_active(process)
    except RedisHaError:  # the machine is down
        return False


def _known_user(environment: Environment, user: str) -> str:
    if not user:
        return users.APP
    if user == users.DEFAULT:
        if not environment.topology.table(Access).default:
            raise NotApplicable(
                "--user: these servers refuse clients that send only a password",
                fix="set `access.default = true`, or name another user",
            )
        return user
    if not environment.accounts.has_users:
        raise NotApplicable("--user: these servers have no ACL users; `access.users` adds them")
    applications = environment.topology.table(Access).applications
    names = [*users.USERS, users.DEFAULT, *(application.name for application in applications)]
    if user not in names:
        raise RedisHaError(unknown_name("user", user, names))
    if users.secret(user) in environment.secrets.unsaved:
        raise NotApplicable(f"the servers have no user `{user}` yet", fix=f"`{CMD} up` adds it")
    return user


def _ca_file(environment: Environment) -> Path | None:
    return environment.folder / CERTIFICATES / TRUSTED if environment.tls.is_used else None


def _login(environment: Environment, role: str, user: str) -> ClientLogin:
    folder, accounts = environment.folder / PASSWORDS, environment.accounts
    if user == users.DEFAULT:
        return ClientLogin("", environment.secrets[role], folder / role)
    account = accounts.of(role, user)
    name = users.secret(user) if accounts.has_users else role
    return ClientLogin(account.user, account.password, folder / name)


def printed_form(
    environment: Environment,
    form: str,
    user: str = "",
    site: SiteOptions = NO_SITE,
    log: Log = no_log,
) -> str:
    """Return settings or sample code. Forms that contain no password read it from a file.

    Raises:
        RedisHaError: there is no such user, the site has no name, or a change of TLS is unfinished.
    """
    if environment.tls.is_changing:
        raise NotApplicable("a change of TLS is unfinished", fix=f"`{CMD} up` finishes it")
    access = application_access(environment, user)
    if form not in FORMS_WITH_PASSWORDS:
        access.redis.save()
        access.sentinel.save()
    if form in roles.OPTIONAL:
        settings = SITE_SETTINGS.required_of(form)(environment, access, user, site)
        for note in eviction_notes(environment):
            log(note)
        return settings
    if form == SESSIONS_KIND:
        return sessions_login(environment, _session_prefixes(environment, user, site.name), user)
    return render(
        f"connect/{form}.j2",
        access=access,
        replicas=environment.topology.redis.min_replicas_to_write,
        prefix=f"{_key_prefix(environment, user)}example:",
        cache=_cache(environment, user, site) if form == "env" else None,
    )


def _cache(environment: Environment, user: str, site: SiteOptions) -> tuple[str, int] | None:
    """Return a site with the database of its cache, or None for the logins alone.

    Without that database, Laravel clears its cache by emptying that of the PHP sessions.
    """
    if site.name:
        return site.name, cache_databases.reserve(environment, site.name)
    is_application = user == users.APP or user not in users.USERS
    if is_application and not site.no_cache and _suits_sites(environment.topology):
        raise RedisHaError(
            "--site is needed, so that each application clears only its own cache",
            fix="add `--site NAME`, such as `--site shop`: only equal names share a cache. "
            "`--no-cache` prints the logins alone",
        )
    return None


def _suits_sites(topology: Inventory) -> bool:
    """Return True for a set that is meant for caches, or for PHP sessions."""
    has_handler = HAS_PHP_SESSIONS.required_of(roles.PROXY)(topology)
    evicts = topology.redis.maxmemory_policy != "noeviction"
    return evicts or has_handler or bool(topology.nodes_with(roles.WEB))


def eviction_notes(environment: Environment) -> Iterator[str]:
    """Yield the line of the inventory that TYPO3's caches need, if the set lacks it."""
    if environment.topology.redis.maxmemory_policy == "noeviction":
        yield (
            "this set evicts nothing, so TYPO3's caches can fill it: unless they are in another "
            f'set, add `maxmemory_policy = "volatile-ttl"` to [redis], and run `{CMD} up`'
        )


def sessions_login(environment: Environment, prefixes: Prefixes, user: str = "") -> str:
    """Return a site's login file for PHP sessions. A change of TLS does not affect it."""
    return render(
        f"connect/{SESSIONS_KIND}.j2",
        login=_login(environment, "redis", _known_user(environment, user)),
        prefixes=prefixes,
        session_database=session_database(environment),
    )


def session_database(environment: Environment) -> int:
    """Return the database of the PHP sessions of all sites."""
    return min(1, environment.topology.redis.databases - 1)


def _session_prefixes(environment: Environment, user: str, site: str) -> Prefixes:
    """Return the prefixes of a site. A user with keys of its own can stand for its name."""
    if user_prefix := _key_prefix(environment, user):
        return Prefixes.of(site or DEFAULT_SITE, user_prefix)
    sites = session_prefixes.read(environment)[0].sites
    if not site:
        plain = session_prefixes.owner(sites, Prefixes()) or DEFAULT_SITE
        raise RedisHaError(
            "--site is needed: only logins with the same name share their sessions",
            fix=f"a site that has the prefix `{Prefixes.prefix}` keeps its sessions with `--site "
            f"{plain}`. Give a new site a name of its own, such as `--site shop`",
            details=[f"`{name}` has a login from `up`" for name in sites],
        )
    logins = environment.topology.table(Site).session_logins
    if site not in sites and any(login.site == site for login in logins):
        raise NotApplicable(f"the site `{site}` has no prefix yet", fix=f"`{CMD} up` records it")
    return session_prefixes.of_site(sites, site)


def _key_prefix(environment: Environment, user: str) -> str:
    """Return a key prefix that a user may write to: `shop:` for `shop:*`."""
    applications = environment.topology.table(Access).applications
    pattern = next((item.keys[0] for item in applications if item.name == user), "")
    return re.split(r"[*?\[]", pattern)[0]


@dataclass(frozen=True)
class ClientCommand:
    """A redis-cli command line, and the environment variables that pass its password."""

    master: str
    argv: tuple[str, ...]
    variables: dict[str, str] = field(repr=False)


@contextmanager
def client_command(environment: Environment, user: str = "") -> Iterator[ClientCommand]:
    """Yield a command that connects to the master, through an SSH tunnel on existing machines.

    Raises:
        RedisHaError: the program is not installed, or there is no such user.
        CheckFailed: there is no master.
    """
    program = _require_client()
    login = _login(environment, "redis", _known_user(environment, user))
    master, port = _current_master(environment), environment.topology.redis.port
    ca = _ca_file(environment)
    options = (
        *(("--user", login.user) if login.user else ()),
        *(("--tls", "--cacert", str(ca)) if ca else ()),
    )
    variables = dict.fromkeys(("REDISCLI_AUTH", "VALKEYCLI_AUTH"), login.password)
    has_tunnel = isinstance(environment.provider, ExistingMachines)
    target = (master.address, port)
    with master.forwarded(*target) if has_tunnel else nullcontext(target) as (host, port):
        argv = (program, "-h", host, "-p", str(port), *options)
        yield ClientCommand(master.name, argv, variables)


@contextmanager
def master_client(environment: Environment, user: str = "") -> Iterator[tuple[str, redis.Redis]]:
    """Yield the name of the master, and a client with the same login as `client_command`."""
    login = _login(environment, "redis", _known_user(environment, user))
    master, port = _current_master(environment), environment.topology.redis.port
    options = {"user": login.user or None, "name": None, **environment.tls.client_options()}
    with connection(
        master.name, master.address, port, login.password, timeout_s=PATIENT_S, **options
    ) as client:
        yield master.name, client


def find_client() -> str | None:
    """Return the path of redis-cli or valkey-cli, None if neither is installed."""
    return next(filter(None, map(locate, CLIENTS)), None)


def _require_client() -> str:
    if program := find_client():
        return program
    raise RedisHaError(
        f"the prompt and options need {' or '.join(CLIENTS)}, and neither is installed",
        fix="install one (Debian, Ubuntu: `apt-get install redis-tools`, Enterprise Linux: `dnf "
        f"install valkey`, macOS: `brew install redis`); `{CMD} connect -- PING` needs neither",
    )


def _current_master(environment: Environment) -> Node:
    snapshot = query.read_snapshot(environment, environment.provider.running())
    name = snapshot.named_master() or snapshot.master
    if name not in [server.name for server in snapshot.masters]:
        if expired := certificates.expired(snapshot):
            raise CheckFailed(*expired)
        raise CheckFailed("there is no master now", fix=f"`{CMD} status` shows the cause")
    return environment.node(str(name))
