"""A TYPO3 site on the web node: packages, settings, and services."""

from collections.abc import Iterator
from typing import Annotated, Any, Literal

from pydantic import BeforeValidator, Field

from redis_ha import roles
from redis_ha.optional.web.role import ACCOUNT, LINKED, PROGRAM, SESSIONS, SITE
from redis_ha.roles import redis, sentinel, users
from redis_ha.roles.connection import Connection
from redis_ha.roles.file import File, Then, copies, unit
from redis_ha.roles.process import Process, Program
from redis_ha.roles.role import Role, Spec, Topology
from redis_ha.templates import PROJECT
from redis_ha.tool import Tool
from redis_ha.values import Contradiction, TextPattern, Unique, table

NAME = roles.TYPO3
FOLDER = "/etc/redis-ha/typo3"
SYSTEM = f"{SITE}/config/system"
PASSWORD_FILE = f"{FOLDER}/redis-password"
SENTINEL_PASSWORD_FILE = f"{FOLDER}/sentinel-password"
STATE_FOLDER = "/var/lib/redis-ha/site"
"""The folder with the digest of the site's packages and its version."""
CONSOLE = f"{LINKED}/typo3"
"""TYPO3's command line, run by the account of the site."""
LOOP = f"{LINKED}/site-scheduler.sh"
SCHEDULER, WATCH = "scheduler", "watch"
SOURCES = PROJECT / "php" / "site"
PHP_PACKAGES = (
    *("php-cli", "php-gd", "php-intl", "php-mbstring", "php-sqlite3", "php-xml", "php-zip"),
)
"""What a site on local nodes needs on this machine."""
PACKAGE = "/usr/local/share/redis-ha/site"
"""The package of redis-ha with the pages of the site."""
GRACEFUL, LOCKS = "b13/graceful-cache", "b13/distributed-locks"
SENTINEL = "sentinel"
"""The mode in which the extension `redis_sentinel` finds the master by itself."""
EDITOR, VISITOR = "typo3_editor", "typo3_visitor"
"""Additional passwords. The administrator's is named after the role."""
OUTGOING = f"{FOLDER}/outgoing.nft"
"""The rules that block outgoing connections of the site's account."""
OUTGOING_UNIT = "redis-site-outgoing.service"
Source = Annotated[
    str,
    TextPattern(
        r"^([^\x00-\x1f\x7f ][^\x00-\x1f\x7f]{0,1000})?$", "a path relative to the inventory"
    ),
]


@table
class Typo3:
    """The TYPO3 site."""

    version: Annotated[Literal["12.4", "13.4", "14.3"], BeforeValidator(str)] = "13.4"
    """The version of TYPO3. A higher one upgrades the site, which cannot be undone. 12.4 gets no
    free security fixes."""
    packages: Annotated[
        tuple[
            Annotated[
                str,
                Field(max_length=100),
                TextPattern(
                    r"^[a-z0-9._-]+/[a-z0-9._-]+$", "a package such as `b13/distributed-locks`"
                ),
            ],
            ...,
        ],
        *Unique,
    ] = ()
    """More Composer packages for the site, in the newest compatible version."""
    mode: Literal["proxy", "sentinel", "direct"] = "proxy"
    """How the site connects to Redis: through the proxy, with the extension `redis_sentinel`, which
    asks the Sentinels for the master, or directly to the first Redis node, which does not follow a
    failover."""
    project: Source = ""
    """Your own Composer project instead of the sample: a folder, or the address of a Git
    repository. The node gets a copy. Paths in this table are relative to the inventory."""
    database: Source = ""
    """The dump of your project's database, from MySQL or MariaDB; also compressed."""
    files: Source = ""
    """The folder with the files of your editors; by default `fileadmin` in the project."""
    after_import: Source = ""
    """A script that anonymizes the imported data before the site opens: SQL if its name
    ends in `.sql`, otherwise a program that runs in the site's folder."""
    scheduler: bool = False
    """Run the scheduler tasks of your project. The sample's tasks always run."""
    outgoing: bool = False
    """Let the copy of your project open connections to other machines."""

    @property
    def runs_scheduler(self) -> bool:
        """Return True if the tasks of the scheduler run."""
        return self.scheduler or not self.project

    @property
    def is_closed_in(self) -> bool:
        """Return True if outgoing connections are blocked."""
        return bool(self.project) and not self.outgoing


OF_PROJECT = ("database", "files", "after_import", "scheduler", "outgoing")
"""The keys that only a project of one's own needs."""


def runs_scheduler(topology: Any) -> bool:
    """Return True if the tasks of the site's scheduler run."""
    return bool(topology.table(Typo3).runs_scheduler)


def blocks_outgoing(topology: Any) -> bool:
    """Return True if the site may not open connections to other machines."""
    return bool(topology.table(Typo3).is_closed_in)


def asks_sentinels(topology: Any) -> bool:
    """Return True if the site asks the Sentinels for the master."""
    return bool(topology.table(Typo3).mode == SENTINEL)


def loses_flushes(topology: Any) -> bool:
    """Return True if a failover can lose a cache flush, so that a service has to repeat it."""
    return not asks_sentinels(topology)


WATCH_SETTINGS = f"{FOLDER}/watch.json"
SCHEDULER_PROCESS = Process(
    role=NAME,
    name=SCHEDULER,
    # The service that the timer starts has its own log.
    units=("redis-site-scheduler.timer", "redis-site-scheduler.service"),
    config=f"{SYSTEM}/redis.php",
    program=Program(("bash", f"{{root}}{LOOP}", f"{{root}}{CONSOLE}")),
)
WATCH_PROCESS = Process(
    role=NAME,
    name=WATCH,
    units=("redis-site-watch.service",),
    config=WATCH_SETTINGS,
    program=Program(
        ("php", f"{{root}}{PROGRAM}/bin/typo3-watch.php", f"{{root}}{WATCH_SETTINGS}"),
        environment={"REDIS_HA_SESSIONS": f"{{root}}{SESSIONS}"},
    ),
)


def processes(spec: Spec, topology: Topology) -> tuple[Process, ...]:
    """Return the scheduler, and the service that flushes stale pages after a failover."""
    del spec
    return (
        *([SCHEDULER_PROCESS] if runs_scheduler(topology) else []),
        *([WATCH_PROCESS] if loses_flushes(topology) else []),
    )


def contradictions(topology: Any) -> Iterator[Contradiction]:
    """Check the other roles of the node, and the packages for the version of TYPO3."""
    nodes = [node for node in topology.nodes if ROLE.is_on(node)]
    site = topology.table(Typo3)
    if len(nodes) > 1:
        yield Contradiction(
            "nodes.roles", "only one node can have typo3: two sites would share caches and sessions"
        )
    needed = ("web", "proxy") if site.mode == "proxy" else ("web",)
    for node in nodes:
        for role in needed:
            if role not in node.roles:
                yield Contradiction(
                    "nodes.roles", f"typo3 on {node.name} also needs the role {role} there"
                )
    if nodes and GRACEFUL in site.packages and site.version != "12.4":
        yield Contradiction(
            "typo3.packages", f"{GRACEFUL} supports TYPO3 12.4, not `{site.version}`"
        )
    if not nodes:
        return
    yield from _project_contradictions(site)
    unfit = {GRACEFUL, LOCKS} if site.mode == SENTINEL else set()
    for package in unfit.intersection(site.packages):
        yield Contradiction(
            "typo3.packages",
            f'{package} cannot be used with `typo3.mode = "{SENTINEL}"`: remove it',
        )


def _project_contradictions(site: Typo3) -> Iterator[Contradiction]:
    """Check that the keys for a project fit together."""
    if not site.project:
        for key in OF_PROJECT:
            if getattr(site, key):
                yield Contradiction(
                    f"typo3.{key}", "only for a project of your own: set `typo3.project`"
                )
        return
    if not site.database:
        yield Contradiction(
            "typo3.project", "needs `typo3.database`, a dump of the project's database"
        )
    if site.packages:
        yield Contradiction(
            "typo3.packages",
            "cannot be used with `typo3.project`, whose composer.json lists the packages",
        )


def connections(topology: Any) -> Iterator[Connection]:
    """Return the connections of a site without the proxy."""
    if asks_sentinels(topology):
        yield Connection(redis.NAME, "site")
        yield Connection(sentinel.NAME, "site")
    elif topology.table(Typo3).mode == "direct":
        first = next(node.name for node in topology.nodes if redis.ROLE.is_on(node))
        yield Connection(redis.NAME, "site", node=first)


ROLE = Role(
    name=NAME,
    table=Typo3,
    contradictions=contradictions,
    after=("proxy", "web"),
    processes=processes,
    files=(
        *copies(SOURCES, ("**/*",), PACKAGE),
        File("typo3/redis-password.j2", PASSWORD_FILE, mode=0o640, group=ACCOUNT),
        File(
            *("typo3/sentinel-password.j2", SENTINEL_PASSWORD_FILE),
            mode=0o640,
            group=ACCOUNT,
            needed=asks_sentinels,
        ),
        File("typo3/additional.php.j2", f"{SYSTEM}/additional.php", mode=0o640, group=ACCOUNT),
        File("typo3/site-redis.php.j2", f"{SYSTEM}/redis.php", mode=0o640, group=ACCOUNT),
        File("typo3/typo3.sh.j2", CONSOLE, mode=0o755),
        File("typo3/site-scheduler.sh", LOOP, mode=0o755),
        *(
            unit(f"typo3/{name}", then=Then.NOTHING)
            for name in ("redis-site-scheduler.service", "redis-site-scheduler.timer")
        ),
        File("typo3/outgoing.nft.j2", OUTGOING, only_machines=True, needed=blocks_outgoing),
        unit(f"typo3/{OUTGOING_UNIT}", then=Then.NOTHING, needed=blocks_outgoing),
        File(
            "typo3/outgoing.conf",
            "/etc/systemd/system/redis-web-php.service.d/20-outgoing.conf",
            only_machines=True,
            needed=blocks_outgoing,
        ),
        File(
            *("typo3/watch.json.j2", WATCH_SETTINGS),
            then=Then.RESTART,
            process=WATCH,
            needed=loses_flushes,
        ),
        unit("typo3/redis-site-watch.service", process=WATCH, needed=loses_flushes),
    ),
    prepare=("provision/typo3/1-provision.sh",),
    configure="provision/typo3/2-configure.sh",
    tools=(
        Tool("composer", (), "the site's packages", "apt-get install composer"),
        Tool(
            "php", (), "the site on the local provider", f"apt-get install {' '.join(PHP_PACKAGES)}"
        ),
    ),
    secrets=(NAME, EDITOR, VISITOR),
    optional="site",
    connections=connections,
    has_tls_fallback=True,
    users=(users.APP,),
)
