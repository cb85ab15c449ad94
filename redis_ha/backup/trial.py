"""Verify data by loading them into a temporary server, on this machine or on a node."""

import json
import shlex
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath
from tempfile import TemporaryDirectory
from typing import Any

from pydantic import TypeAdapter

from redis_ha import interrupt, proc, progress
from redis_ha.backup.merge.master import Access
from redis_ha.backup.temporary_server import PROGRESS
from redis_ha.concurrency import for_each
from redis_ha.errors import ProviderError, RedisHaError
from redis_ha.nodes import TRANSFER_S, Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.python import run_python
from redis_ha.places import CMD
from redis_ha.proc import OnLine, Result
from redis_ha.providers.local import find_tool, locate_server
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.text import last_line

PACKAGE = Path(__file__).parents[1]
NODE_MODULES = (
    *(f"backup/{name}.py" for name in ("clock", "deletions", "held_files", "legacy_runs")),
    *("backup/history_files.py", "backup/history_reader.py", "backup/sync.py"),
    *("backup/aof.py", "backup/transactions.py", "backup/temporary_server.py", "backup/merge/*.py"),
    *(f"guard/{name}.py" for name in ("disk", "history", "mark", "view")),
)
"""The files of `redis_ha` that `run_module` copies to nodes."""
CHECK = "redis-check-rdb"
SNAPSHOT = "trial.snapshot"
"""The data as a temporary server has loaded them. The real one may read the files differently."""
Counts = dict[int, int]
"""The number of keys in each database that has any."""


@dataclass(frozen=True)
class Trial:
    """What a temporary server makes of data.

    Args:
        error: why it refuses them.
        obstacle: why it could not try, or could not finish. This says nothing about the data.
        counts, expired: the keys that have not expired, and the number of the others.
        failures: the first command of append-only files that has failed, with its error.
        used_memory: the bytes that it has taken so far.
        maxmemory: the limit in the configuration of the node, 0 for none.
        is_saved: the `SNAPSHOT` has replaced the files.
        mark: the guard's mark in the data, empty if they have none.
    """

    error: str = ""
    obstacle: str = ""
    counts: Counts = field(default_factory=dict)
    expired: int = 0
    used_memory: int = 0
    maxmemory: int = 0
    failures: tuple[str, ...] = ()
    is_saved: bool = False
    mark: str = ""

    @property
    def keys(self) -> Counts | None:
        """Return the counts, None if the server could not finish."""
        return None if self.obstacle else self.counts


def load_here(snapshot: Path, databases: int) -> Trial:
    """Load a snapshot with the server of this machine."""
    try:
        options = (f"--server={locate_server()}", f"--databases={databases}", "--", str(snapshot))
    except ProviderError:
        return Trial(obstacle="this machine has no redis-server; install it to check backups")
    with TemporaryDirectory(prefix="redis-ha.") as folder:
        for name, content in _program({"args": options}).items():
            Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
            Path(folder, name).write_bytes(content)
        command = (sys.executable, "-I", "-B", folder, "temporary_server")
        with _showing_progress("this machine") as on_line:
            return _read(proc.run(*command, check=False, timeout_s=TRANSFER_S, on_line=on_line))


def load_on(
    node: Node,
    files: Sequence[str],
    databases: int,
    manifest: str = "",
    config: str = "",
    *,
    saves: bool = False,
) -> Trial:
    """Load files of a node with the program and the settings of its Redis.

    Args:
        databases: their number, if the node has lost its configuration.
        manifest: the lines that list append-only files; empty for a snapshot.
        config: a file of the node with other settings.
        saves: replace the files by the `SNAPSHOT` in their folder.
    """
    options = [*server_options(node, databases, config), f"--manifest={manifest}"]
    if saves:
        options.append(f"--snapshot={PurePosixPath(files[0]).with_name(SNAPSHOT)}")
    with _showing_progress(node.name) as on_line:
        return _read(run_module(node, "temporary_server", {"args": [*options, *files]}, on_line))


@contextmanager
def _showing_progress(place: str) -> Iterator[OnLine]:
    """Yield a function that takes the lines of `temporary_server`, and shows its progress."""
    latest: list[progress.Progress] = []

    def read(line: str) -> None:
        if line.startswith(PROGRESS):
            latest[:] = [progress.Progress(place, *json.loads(line.removeprefix(PROGRESS)))]

    with progress.showing(latest.copy):
        yield read


def access_to(environment: Environment, node: Node) -> Access:
    """Return how a module on a node logs in to the Redis of this node."""
    options: Mapping[str, Any] = environment.client_options("redis")
    if options.get("may_be_plain"):
        raise RedisHaError("a change of TLS is not finished", fix=f"`{CMD} up` finishes it")
    logins = [(options.get("user"), options["password"])]
    logins += [(other.user, other.password) for other in options.get("others", ())]
    return Access(
        node.address,
        environment.redis_port(node),
        [(user or "default", password) for user, password in logins],
        environment.tls.trusted if options.get("tls") else "",
        environment.topology.redis.min_replicas_to_write,
    )


def server_options(node: Node, databases: int, config: str = "") -> tuple[str, ...]:
    """Return the options of `temporary_server` for a server like the node's own."""
    return (
        f"--server={server_program(node)}",
        f"--config={config or node.path(node.processes.named(REDIS).config)}",
        f"--databases={databases}",
        f"--account={node.layout.owner if node.is_machine else ''}",
    )


def run_module(
    node: Node, module: str, request: Mapping[str, object], on_line: OnLine | None = None
) -> Result:
    """Call `main` of one of the `NODE_MODULES` as root on a node. Ctrl-C stops it there too.

    Args:
        request: its argument. It travels in a private file, so it may have passwords.
    """

    def run(_: Node) -> Result:
        with interrupt.resumable():
            return run_python(node, folder, module, on_line=on_line)

    with node.upload(_program(request)) as folder:
        return for_each([node], run)[node.name]


def _program(request: Mapping[str, object]) -> dict[str, bytes]:
    """Return the files of a folder that Python can run, with the name of a module."""
    sources = (path for pattern in NODE_MODULES for path in PACKAGE.glob(pattern))
    files = {f"redis_ha/{path.relative_to(PACKAGE)}": path.read_bytes() for path in sources}
    return files | {
        "redis_ha/__init__.py": b"",
        "redis_ha/backup/__init__.py": b"",
        "redis_ha/guard/__init__.py": b"",
        "__main__.py": (PACKAGE / "backup/on_node.py").read_bytes(),
        "request.json": json.dumps(request).encode(),
    }


def server_program(node: Node) -> str:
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
    with progress.step(node.name, f"running {tool}"):
        return node.run(*command, path, sudo=True, check=False, timeout_s=TRANSFER_S)
