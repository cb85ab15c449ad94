"""The server that checks backups: a copy of a Redis node's program, with its libraries.

So it has the set's product and version, on any distribution and without a package.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import PurePosixPath

from redis_ha import templates, version
from redis_ha.backup.transfer import RemoteNode
from redis_ha.concurrency import run_each
from redis_ha.nodes import Node, read_file
from redis_ha.nodes.environment import Environment
from redis_ha.optional.monitor.role import SERVER_FOLDER
from redis_ha.version import Version

LIBRARY = re.compile(r"^\s*(\S+)(?: => (/\S+))? \(0x", re.MULTILINE)
"""Matches the name and the path in a line of `ldd`. The loader's name is its path."""


@dataclass(frozen=True)
class InstalledServer:
    """The program of a Redis node."""

    node: Node
    path: str
    version: Version


def payload(environment: Environment, node: Node, *, is_check: bool) -> dict[str, bytes]:
    """Return the files of the set's newest server; none if the node has it, or cannot run it."""
    processor = _processor(node)
    results = run_each(environment.redis_nodes, lambda other: _read_server(other, processor))
    servers = [result for result in results.values() if isinstance(result, InstalledServer)]
    newest = max(servers, key=lambda server: server.version.numbers, default=None)
    if not newest or read_file(node, f"{SERVER_FOLDER}/version") == str(newest.version):
        return {}
    files = {} if is_check else dict(_download(newest))
    files["version"] = str(newest.version).encode()
    files["redis-server"] = templates.read_source("monitor/redis-server.sh").encode()
    return {f"server/{name}": content for name, content in files.items()}


def _processor(node: Node) -> str:
    return node.run("uname", "-m").stdout


def _read_server(node: Node, processor: str) -> InstalledServer | None:
    if _processor(node) != processor:
        return None
    program = node.processes.program("redis-server")
    path = node.run("sh", "-c", 'command -v "$0"', program, sudo=True).stdout.strip()
    installed = version.printed(node.run(path, "--version", sudo=True).stdout)
    return InstalledServer(node, path, installed) if installed else None


def _download(server: InstalledServer) -> Iterator[tuple[str, bytes]]:
    node, paths = server.node, {"server": server.path}
    libraries = node.run("ldd", server.path, sudo=True, check=False).stdout  # it may be static
    for name, path in LIBRARY.findall(libraries):
        if PurePosixPath(name).is_absolute():
            paths["loader"] = name
        elif path:
            paths[name] = path
    if isinstance(node, RemoteNode):
        for name, path in paths.items():
            with node.download(path) as stream:
                yield f"lib/{name}", stream.read()
