"""The web node: nginx, PHP-FPM with sessions in Redis, and MariaDB."""

from collections.abc import Iterator
from typing import Annotated, Any, Literal

from pydantic import Field

from redis_ha import roles
from redis_ha.roles import redis, sentinel, users
from redis_ha.roles.connection import Connection, Outside
from redis_ha.roles.file import File, Then, copies, unit
from redis_ha.roles.process import Process, Program
from redis_ha.roles.redis import Redis
from redis_ha.roles.role import Role, Spec, Topology
from redis_ha.templates import PROJECT
from redis_ha.tool import Tool
from redis_ha.values import Contradiction, Natural, Port, table

NAME = roles.WEB
ACCOUNT = "site"
NGINX_ACCOUNT = "www-data"
FOLDER = "/etc/redis-ha/web"
SESSIONS = f"{FOLDER}/sessions.json"
"""The settings of the session handler."""
PROGRAM = "/usr/local/share/redis-ha/php"
LINKED = "/usr/local/lib/redis-ha"
SITE = "/srv/site"
PHP_FPM = "php-fpm"
NGINX, PHP, MARIADB = "nginx", "php", "mariadb"
MAX_CHILDREN = 50
"""The maximum number of PHP processes if it is derived from the node's memory."""
VERSIONS = ("8.5", "8.4", "8.3", "8.2", "8.1")
"""The versions of PHP; Debian's programs have them in their names."""
SOURCES = PROJECT / "php"
INSTALLED = ("autoload.php", "prepend.php", "src/**/*", "sentinel/src/*", "public/**/*", "bin/**/*")
"""The files of `php/` that nodes get."""


@table
class Web:
    """The web node: nginx and PHP-FPM."""

    port: Port = 8080
    """The port of nginx."""
    listen: Literal["loopback", "node", "all"] = "node"
    """The addresses on which nginx listens: the node's loopback address, also the node's address,
    or all."""
    sessions: Literal["redis-ha", "php-redis"] = "redis-ha"
    """The session handler of PHP: redis-ha's own, or the one in the extension php-redis."""
    mode: Literal["proxy", "sentinel"] = "proxy"
    """How the session handler of redis-ha finds the master: through the proxy, or by asking the
    Sentinels."""
    session_database: Natural = 1
    """The Redis database of the sessions, below `redis.databases`. No cache may use it, because a
    flush would delete the sessions."""
    session_lifetime_s: Annotated[int, Field(ge=60, le=365 * 86400)] = 172_800
    """Unused sessions expire after this time, in seconds."""
    cache_lifetime_s: Annotated[int, Field(ge=1, le=10 * 365 * 86400)] = 86400
    """The longest lifetime of the site's cache entries, in seconds. Only `doctor` uses it: the
    sessions of `php-redis` should live longer."""
    session_lock_s: Annotated[int, Field(ge=1, le=3600)] = 30
    """A session lock expires after this time, in seconds. If a request takes longer, another one
    can change the same session."""
    page_s: Annotated[int, Field(ge=1, le=3600)] = 240
    """The longest time for a request in PHP, in seconds, without the time for Redis."""
    children: Annotated[int, Field(ge=0, le=1000)] = 0
    """The number of PHP processes; 0 for as many as fit into the node's memory."""
    connections: Annotated[int, Field(ge=1, le=100)] = 4
    """The connections to Redis of each PHP process, for sessions, locks and caches. Only `doctor`
    uses it."""


PHP_PROGRAM = Program(
    (
        PHP_FPM,
        "--nodaemonize",
        "--allow-to-run-as-root",
        # Relative paths begin where it starts: the path of a socket has at most 107 bytes.
        *("--prefix", "."),
        *("--fpm-config", f"{{root}}{FOLDER}/php-fpm.conf"),
    ),
    reload="USR2",
    also=tuple(f"{PHP_FPM}{version}" for version in VERSIONS),
)
NGINX_PROGRAM = Program(
    ("nginx", "-e", "stderr", "-c", f"{{root}}{FOLDER}/nginx.conf", "-g", "daemon off;")
)


def processes(spec: Spec, topology: Topology) -> tuple[Process, ...]:
    """Return nginx, PHP-FPM and MariaDB of a node."""
    del spec
    return (
        Process(
            role=NAME,
            name=PHP,
            units=("redis-web-php.service",),
            config=f"{FOLDER}/php-fpm.conf",
            program=PHP_PROGRAM,
        ),
        Process(
            role=NAME,
            name=NGINX,
            units=("redis-web.service",),
            port=topology.table(Web).port,
            port_key="web.port",
            config=f"{FOLDER}/nginx.conf",
            program=NGINX_PROGRAM,
        ),
        Process(role=NAME, name=MARIADB, units=("mariadb.service",), only_machines=True),
    )


def contradictions(topology: Any) -> Iterator[Contradiction]:
    """Check that Redis has the session database, and that the handler supports the mode."""
    nodes = [node for node in topology.nodes if ROLE.is_on(node)]
    if not nodes:
        return
    if topology.table(Web).mode == sentinel.NAME and topology.table(Web).sessions == "php-redis":
        yield Contradiction(
            "web.mode", "the handler of php-redis cannot ask Sentinels; remove `web.sessions`"
        )
    last = topology.table(Redis).databases - 1
    if (database := topology.table(Web).session_database) > last:
        yield Contradiction(
            "web.session_database", f"at most {last} (redis.databases), not `{database}`"
        )


def connections(topology: Any) -> Iterator[Connection]:
    """Return the connections of sessions without the proxy, and of browsers on other machines."""
    if topology.table(Web).mode == sentinel.NAME:
        yield from (Connection(role, "sessions") for role in (redis.NAME, sentinel.NAME))
    if topology.table(Web).listen != "loopback":
        yield Connection(NAME, "website", Outside.ANYBODY)


ROLE = Role(
    name=NAME,
    table=Web,
    contradictions=contradictions,
    after=("redis", "proxy"),
    processes=processes,
    files=(
        *copies(SOURCES, INSTALLED, PROGRAM, then=Then.RELOAD, process=PHP),
        File(
            "web/sessions.json.j2",
            SESSIONS,
            mode=0o640,
            group=ACCOUNT,
            then=Then.RELOAD,
            process=PHP,
        ),
        File("web/page.json.j2", f"{FOLDER}/page.json"),
        File("web/php-fpm.conf.j2", f"{FOLDER}/php-fpm.conf", then=Then.RELOAD, process=PHP),
        File("web/children.conf.j2", f"{FOLDER}/children.conf", then=Then.RELOAD, process=PHP),
        File(
            "web/pool.conf.j2",
            f"{FOLDER}/pool.conf",
            mode=0o640,
            group=ACCOUNT,
            then=Then.RELOAD,
            process=PHP,
        ),
        unit("web/redis-web-php.service", process=PHP),
        File(
            "web/htpasswd.j2",
            f"{FOLDER}/htpasswd",
            mode=0o640,
            group=NGINX_ACCOUNT,
            process=NGINX,
        ),
        File("web/nginx.conf.j2", f"{FOLDER}/nginx.conf", then=Then.RELOAD, process=NGINX),
        unit("web/redis-web.service", process=NGINX),
        File(
            "web/mariadb.cnf",
            "/etc/mysql/mariadb.conf.d/90-redis-ha.cnf",
            then=Then.RESTART,
            only_machines=True,
            process=MARIADB,
        ),
    ),
    prepare=("provision/web/1-provision.sh",),
    in_image=True,
    configure="provision/web/2-configure.sh",
    tools=(
        Tool("nginx", (), "the site on the local provider", "apt-get install nginx-light"),
        Tool(
            "php", (), "the site on the local provider", "apt-get install php-fpm php-cli php-redis"
        ),
    ),
    secrets=(NAME,),
    optional="site",
    connections=connections,
    has_tls_fallback=True,
    users=(users.APP,),
)
