"""The proxy: an address that always leads to the master, for clients without Sentinel support."""

from collections.abc import Iterator
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path
from typing import Annotated, Any

from pydantic import AfterValidator, Field

from redis_ha import roles
from redis_ha.roles import users
from redis_ha.roles.connection import Connection
from redis_ha.roles.file import File, Then, copies, unit
from redis_ha.roles.guard import LOCAL_PYTHON
from redis_ha.roles.layout import DEFAULT_LAYOUT, PROXY_CONFIG
from redis_ha.roles.process import Process, Program, StartProblem
from redis_ha.roles.role import Role, Spec, Topology
from redis_ha.templates import PROJECT
from redis_ha.values import Contradiction, Port, table

NAME = roles.PROXY
ACCOUNT = DEFAULT_LAYOUT.proxy_account
CONFIG = PROXY_CONFIG
FORMER_CONFIG = f"{CONFIG}.former"
"""provision/proxy/2-configure.sh keeps the running file here, until the new one has worked."""
FOLDER = f"{DEFAULT_LAYOUT.scripts}/proxy"
PROGRAM = f"{FOLDER}/redis-proxy"
MODULES = ("proxy/*.py", "guard/*.py")
STATUS = f"{DEFAULT_LAYOUT.scripts}/proxy-status.sh"
HANDLER = f"{DEFAULT_LAYOUT.scripts}/php-sessions"
HANDLER_SOURCES = (
    *("autoload.php", "prepend.php", "src/*.php", "src/Session/*.php"),
    *(f"sentinel/src/{name}.php" for name in ("Deadline", "Memory", "Secret", "System")),
)
"""The files of `php/` that the session handler needs behind the proxy."""
TROUBLES = (
    StartProblem(
        "cannot listen on", "free that port, or change `proxy.port` or `proxy.status_port`"
    ),
    StartProblem("open files", "lower `proxy.max_connections`, or raise the limit of open files"),
)


def _one_address(text: str) -> str:
    """Return an IP address in its usual form, unless it stands for many or is already in use."""
    try:
        address = ip_address(text)
    except ValueError:
        raise ValueError("takes an IP address such as `172.17.0.1`") from None
    if address.is_unspecified or address.is_multicast or "%" in text:
        raise ValueError("takes a single address of the machine, such as `172.17.0.1`")
    if str(address) == "127.0.0.1":
        raise ValueError("takes an additional address: the proxy always listens on 127.0.0.1")
    return str(address)


ExtraAddress = Annotated[
    str, AfterValidator(_one_address), Field(title="an IP address such as `172.17.0.1`")
]


@table
class Proxy:
    """The proxy, which forwards connections to the master. It listens on loopback."""

    port: Port = 6379
    """The port on which clients on the same node reach the master."""
    extra_address: ExtraAddress | None = None
    """An additional address for that port, such as a container bridge. Anyone who can reach it
    can try to log in, without TLS."""
    status_port: Port = 8404
    """The port on which it reports its state as JSON."""
    max_connections: Annotated[int, Field(ge=10, le=100_000)] = 1000
    """The maximum number of client connections, including those that wait for a master."""
    idle_timeout_s: Annotated[int, Field(ge=10, le=7 * 24 * 3600)] | None = None
    """Closes idle connections after this many seconds, including subscribers and blocking
    commands. Without it, they stay open."""
    confirm_writes: bool = True
    """Whether the reply to a write waits until `redis.min_replicas_to_write` replicas have it.
    Without that, writes are faster, and a failover can lose some. Turn it off only for caches."""
    php_sessions: bool = False
    """Installs redis-ha's session handler beside each proxy, for your own PHP sites."""


@roles.HAS_PHP_SESSIONS.offer
def has_php_sessions(topology: Topology) -> bool:
    """Return True if the session handler is installed beside each proxy."""
    return topology.table(Proxy).php_sessions


def _handler_files() -> Iterator[File]:
    defaults = File("proxy/php-sessions.json.j2", f"{HANDLER}/defaults.json")
    for file in (defaults, *copies(PROJECT / "php", HANDLER_SOURCES, HANDLER)):
        yield replace(file, needed=has_php_sessions)


def processes(spec: Spec, topology: Topology) -> tuple[Process, ...]:
    """Return the proxy of a node."""
    del spec
    config = topology.layout.path(CONFIG)
    return (
        Process(
            role=NAME,
            name=NAME,
            units=(topology.layout.unit(NAME),),
            port=topology.table(Proxy).port,
            port_key="proxy.port",
            other_ports=((topology.table(Proxy).status_port, "proxy.status_port"),),
            config=config,
            troubles=TROUBLES,
            program=Program(
                (f"{{root}}{topology.layout.path(PROGRAM)}", f"{{root}}{config}"),
                wrapper=LOCAL_PYTHON,
                ready_s=0,  # its status is read after the start
            ),
        ),
    )


def contradictions(topology: Any) -> Iterator[Contradiction]:
    """Check that there are Sentinels, and that the status port is free."""
    nodes = [node for node in topology.nodes if ROLE.is_on(node)]
    if nodes and not any(node.sentinels for node in topology.nodes):
        yield Contradiction("nodes", "the proxy needs Sentinels, and no node has one")
    for node in nodes:
        port = topology.table(Proxy).status_port
        if port in {process.port for process in topology.processes(node)}:
            yield Contradiction("proxy.status_port", f"{node.name} uses port {port} already")


ROLE = Role(
    name=NAME,
    table=Proxy,
    contradictions=contradictions,
    after=("redis", "sentinel"),
    processes=processes,
    files=(
        File("proxy/proxy.json.j2", CONFIG, mode=0o640, group=ACCOUNT, then=Then.RELOAD),
        *copies(Path(roles.__file__).parents[1], MODULES, f"{FOLDER}/redis_ha", then=Then.RELOAD),
        File("proxy/redis-proxy", PROGRAM, mode=0o755, then=Then.RELOAD),
        File("proxy/status.sh", STATUS, mode=0o755),
        unit("proxy/redis-proxy.service.j2"),
        *_handler_files(),
    ),
    prepare=("provision/proxy/1-provision.sh",),
    in_image=True,
    configure="provision/proxy/2-configure.sh",
    optional="proxy",
    connections=lambda _: (
        Connection("redis", "proxy"),
        Connection("sentinel", "address of the master"),
    ),
    has_tls_fallback=True,
    is_proxy=True,
    users=(users.PROXY, users.MONITOR),  # it may still be the HAProxy of an earlier release
    suits_named_set=True,
)
