"""Find append-only files that have half a transaction or a hole in their middle.

The quick check before a start does not detect such a gap. Only a start without the repair leaves
half a transaction, but nothing on a node rules that out: an earlier release may have run there.
"""

from collections.abc import Mapping
from pathlib import PurePosixPath

from redis_ha.cluster.changing import data_files
from redis_ha.cluster.reading.client import redis_client
from redis_ha.guard import disk
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.python import run_python
from redis_ha.providers import Log
from redis_ha.roles import aof_repair
from redis_ha.text import last_line


def find(node: Node, manifest: PurePosixPath, log: Log, check: str = "gaps") -> list[str]:
    """Run a check of `redis-repair` on the files of a manifest. Warn if the node cannot."""
    entries = disk.parse_manifest(node.read(str(manifest))[str(manifest)] or "")
    files = [str(manifest.with_name(name)) for name, _, kind in entries if kind == "i"]
    if not files:
        return []
    with node.upload(aof_repair.as_folder()) as program:
        result = run_python(node, program, check, *files)
    if not result.ok:
        log(
            f"warning: {node.name} cannot check its append-only file for half a transaction "
            f"({last_line(result.stderr)}); if it has had a power cut, run BGREWRITEAOF on it "
            "before a restart"
        )
    return result.stdout.splitlines()


def exist(node: Node, settings: Mapping[str, str], log: Log) -> bool:
    """Return True if the files of a running Redis have a gap.

    Args:
        settings: its reply to CONFIG GET.
    """
    if settings.get(data_files.APPEND_ONLY) != "yes" or not settings.keys() >= {*disk.PLACES}:
        return False
    name = f"{settings['appendfilename']}.manifest"
    return bool(find(node, PurePosixPath(settings["dir"], settings["appenddirname"], name), log))


def close(environment: Environment, node: Node, log: Log) -> None:
    """Rewrite the files of a running Redis, whose memory has the right data.

    Raises:
        CheckFailed: it cannot write them.
    """
    log(
        f"{node.name}: Redis is rewriting its append-only file, which contains half a transaction "
        "or a hole"
    )
    with redis_client(environment, node) as client:
        data_files.write(client, node, data_files.REWRITE)


def leave_notice(node: Node, manifest: PurePosixPath) -> None:
    """Have the next start of a stopped Redis parse its files, and remove a gap or fail."""
    account = node.layout.as_redis if node.is_machine else ()
    node.run(*account, "touch", str(manifest.with_suffix(aof_repair.NOTICE)), sudo=True)
