"""Judge data by loading them into a temporary server, on this machine or on a node."""

import shlex
import shutil
import sys
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from pydantic import TypeAdapter

from redis_ha import proc
from redis_ha.errors import ProviderError, RedisHaError
from redis_ha.nodes import TRANSFER_S, Node
from redis_ha.proc import Result
from redis_ha.providers.local import find_tool, locate_server
from redis_ha.roles.redis import ACCOUNT
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.text import last_line

PROGRAM = Path(__file__).with_name("temporary_server.py")
CHECK = "redis-check-rdb"
NODE_PYTHON = "/usr/bin/python3"
Counts = dict[int, int]
"""The number of keys in each database that has any."""


@dataclass(frozen=True)
class Trial:
    """What a temporary server makes of data.

    Args:
        error: why it refuses them.
        obstacle: why it could not try, or not to the end. This says nothing about the data.
        failures: the first command of append-only files that has failed, with its error.
        used_memory: the bytes that it has taken so far.
        maxmemory: the limit in the configuration of the node, 0 for none.
    """

    error: str = ""
    obstacle: str = ""
    counts: Counts = field(default_factory=dict)
    used_memory: int = 0
    maxmemory: int = 0
    failures: tuple[str, ...] = ()


def load_here(snapshot: Path, databases: int) -> Trial:
    """Load a snapshot with the server of this machine."""
    try:
        options = (f"--server={locate_server()}", f"--databases={databases}", "--", str(snapshot))
    except ProviderError:
        return Trial(obstacle="this machine has no redis-server")
    command = (sys.executable, "-I", str(PROGRAM), *options)
    return _read(proc.run(*command, check=False, timeout_s=TRANSFER_S))


def load_on(node: Node, files: Sequence[str], databases: int, manifest: str = "") -> Trial:
    """Load files of a node with the program and the settings of its Redis.

    Args:
        databases: their number, if the node has lost its configuration.
        manifest: the lines that name append-only files; empty for a snapshot.
    """
    adopted = node.servers.adopted
    account = f"{adopted.account}:{adopted.group}" if adopted else f"{ACCOUNT}:{ACCOUNT}"
    options = (
        f"--server={_server_of(node)}",
        f"--config={node.path(node.processes.named(REDIS).config)}",
        f"--databases={databases}",
        f"--manifest={manifest}",
        f"--account={account if node.is_machine else ''}",
    )
    return _read(run_program(node, PROGRAM, *options, *files))


def run_program(node: Node, program: Path, *words: str) -> Result:
    """Run a Python file of this package as root on a node, whatever its exit status."""
    python = NODE_PYTHON if node.is_machine else sys.executable
    with node.upload({program.name: program.read_bytes()}) as folder:
        command = (python, "-I", f"{folder}/{program.name}", *words)
        return node.run(*command, sudo=True, check=False, timeout_s=TRANSFER_S)


def _server_of(node: Node) -> str:
    """Return the program of a node's Redis. A local node may have started with another PATH."""
    if node.is_machine:
        return node.processes.program("redis-server")
    with suppress(RedisHaError):
        if pid := node.units.pid(REDIS):
            return f"/proc/{pid}/exe"
    return str(locate_server())


def _read(result: Result) -> Trial:
    if not result.ok:
        return Trial(obstacle=last_line(result.stderr))
    return TypeAdapter(Trial).validate_json(last_line(result.stdout))


def check_on(node: Node, tool: str, path: str) -> Result:
    """Run a checker on a file of a node. It needs no memory, and passes files that do not load."""
    command = (node.processes.program(tool),) if node.is_machine else shlex.split(find_tool(tool))
    return node.run(*command, path, sudo=True, check=False, timeout_s=TRANSFER_S)


def copy(paths: Sequence[Path], node: Node, folder: str, *, sudo: bool = False) -> list[str]:
    """Copy files of any size to a folder of a node; return their paths there.

    Raises:
        CommandFailed: the node cannot write them.
    """
    for path in paths:
        with path.open("rb") as file:
            command = ("dd", f"of={folder}/{path.name}", "bs=1M", "status=none")
            node.feed(partial(shutil.copyfileobj, file), *command, sudo=sudo).checked(node.name)
    return [f"{folder}/{path.name}" for path in paths]
