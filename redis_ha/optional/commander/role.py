"""Redis Commander, the console."""

from collections.abc import Iterator
from typing import Annotated, Any, Literal

from pydantic import Field

from redis_ha import roles
from redis_ha.roles import users
from redis_ha.roles.connection import Connection, Outside
from redis_ha.roles.file import File, Then, unit
from redis_ha.roles.process import Process, Program
from redis_ha.roles.redis import Redis
from redis_ha.roles.role import Role, Spec, Topology
from redis_ha.tool import Tool
from redis_ha.values import Contradiction, Natural, Network4, Port, TextPattern, Unique, Word, table

NAME = roles.COMMANDER
ACCOUNT = "redis-commander"
FOLDER = "/etc/redis-commander"
PROGRAM = "/opt/redis-commander"
SETTINGS = f"{FOLDER}/local-development.json"


@table
class Commander:
    """Redis Commander, a web console for Redis."""

    port: Port = 8081
    """The port of the console."""
    listen: Literal["loopback", "node", "all"] = "loopback"
    """The address on which it listens: the node's loopback address, the node's address, or all."""
    allow_from: Annotated[tuple[Network4, ...], *Unique] = ()
    """Networks that may connect, besides the node itself. Local nodes ignore this."""
    user: Word = "operator"
    """The login name. The password is generated."""
    read_only: bool = True
    """Whether commands that write are refused."""
    databases: Annotated[tuple[Natural, ...], Field(min_length=1), *Unique] = (0,)
    """The databases that it shows, all below `redis.databases`. Each needs a connection."""
    url_prefix: Annotated[
        str,
        Field(max_length=100),
        TextPattern(r"^(/[A-Za-z0-9_-][A-Za-z0-9._-]*)*$", "a path such as `/redis`"),
    ] = ""
    """The path of the console, if it is behind a reverse proxy."""
    trusted_proxies: Annotated[tuple[Network4, ...], *Unique] = ()
    """Reverse proxies whose `X-Forwarded-*` headers are accepted."""


def processes(spec: Spec, topology: Topology) -> tuple[Process, ...]:
    """Return the console of a node."""
    del spec
    return (
        Process(
            role=NAME,
            name=NAME,
            units=("redis-commander.service",),
            port=topology.table(Commander).port,
            port_key="commander.port",
            config=SETTINGS,
            program=Program(
                (
                    "node",
                    "--require",
                    f"{{root}}{PROGRAM}/preload.js",
                    f"{{root}}{PROGRAM}/bin/redis-commander.js",
                ),
                {
                    "NODE_ENV": "production",
                    "NODE_CONFIG_ENV": "development",
                    "NODE_CONFIG_DIR": f"{{root}}{PROGRAM}/config:{{root}}{FOLDER}",
                },
                ready_s=0,  # its page is requested after the start
            ),
        ),
    )


def contradictions(topology: Any) -> Iterator[Contradiction]:
    """Check that Redis has the databases."""
    last = topology.table(Redis).databases - 1
    for database in topology.table(Commander).databases:
        if database > last:
            yield Contradiction(
                "commander.databases", f"at most {last} (redis.databases), not `{database}`"
            )


def connections(topology: Any) -> Iterator[Connection]:
    """Return the console's connections, and connections from browsers unless it needs a tunnel."""
    yield Connection("redis", "console")
    yield Connection("sentinel", "address of the master")
    table = topology.table(Commander)
    if table.listen != "loopback":
        for source in table.allow_from or (Outside.NETWORKS,):
            yield Connection(NAME, "console in a browser", source)


ROLE = Role(
    name=NAME,
    table=Commander,
    contradictions=contradictions,
    after=("redis",),
    processes=processes,
    files=(
        File(
            "redis-commander/local-development.json.j2",
            SETTINGS,
            mode=0o640,
            group=ACCOUNT,
            then=Then.RESTART,
        ),
        File(
            "redis-commander/firewall.nft.j2",
            f"{FOLDER}/firewall.nft",
            then=Then.RESTART,
            only_machines=True,
        ),
        unit("redis-commander/redis-commander.service"),
    ),
    prepare=("provision/commander/1-provision.sh",),
    configure="provision/redis/3-redis-commander.sh",
    tools=(
        Tool("npm", (), "packing the console, once", "apt-get install npm"),
        Tool("node", (), "the console on the local provider", "apt-get install nodejs"),
        Tool("chromium", (), "the sessions `commander`", "apt-get install chromium"),
    ),
    secrets=(NAME,),
    optional="console",
    connections=connections,
    users=(users.CONSOLE,),
)
