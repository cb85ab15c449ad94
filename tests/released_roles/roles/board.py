"""A notice board: one process that serves a folder."""

from typing import Annotated

from redis_ha.roles.file import File, Then, unit
from redis_ha.roles.process import Process, Program, StartProblem
from redis_ha.roles.role import Role
from redis_ha.tool import Tool
from redis_ha.values import Port, TextPattern, table


@table
class Board:
    """A notice board."""

    port: Port = 8098
    """Where it listens."""
    title: Annotated[str, TextPattern(r"^[A-Z][a-z]+$", "a capitalised word")] = "Board"
    """Its heading."""


def processes(spec, topology):
    port = topology.table(Board).port
    serve = ("python3", "-m", "http.server", str(port), "--bind", "{address}")
    yield Process(
        role="board",
        name="board",
        units=("board.service",),
        port=port,
        port_key="board.port",
        config="/srv/board/board.conf",
        program=Program((*serve, "--directory", "{root}/srv/board"), ready_s=0),
        troubles=(StartProblem(pattern=r"stale (?P<file>\S+)", fix="`rm {file}` on {node}"),),
    )
    yield Process("board", "board-filter", ("board-filter.service",), only_machines=True)


def contradictions(topology):
    if topology.table(Board).title == "Redis":
        yield "board.title: another word than `Redis`"


ROLE = Role(
    name="board",
    table=Board,
    contradictions=contradictions,
    after=("motd",),
    processes=lambda spec, topology: tuple(processes(spec, topology)),
    files=(
        File("board/index.html.j2", "/srv/board/index.html", mode=0o640, group="www-data"),
        File("board/process.conf.j2", "/srv/board/{process}.conf", then=Then.RESTART),
        File("", "/srv/board/title", made=lambda topology: topology.table(Board).title),
        File("", "/srv/board/absent", made=lambda topology: None),
        File("", "/etc/board.nft", made=lambda topology: "", then=Then.RELOAD, only_machines=True),
        unit("board/board.service", process="board"),
    ),
    prepare=("provision/board/1-provision.sh",),
    in_image=True,
    configure="provision/board/2-configure.sh",
    secrets=("board",),
    tools=(Tool("board-lint", (), "checking notices", "pip install board-lint"),),
    optional="notice board",
)
