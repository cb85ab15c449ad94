"""Let a running Redis rewrite an append-only file that has half a transaction in its middle.

Its memory has the right data, and its next start would not. Only a node that starts Redis without
`transactions.py` can get such a file.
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
from redis_ha.roles.redis import TRANSACTIONS, TRANSACTIONS_SOURCE
from redis_ha.text import last_line


def exist(node: Node, settings: Mapping[str, str], log: Log) -> bool:
    """Say whether the files of a running Redis have a gap. Warn if the node cannot check them.

    Args:
        settings: its reply to CONFIG GET.
    """
    if settings.get(data_files.APPEND_ONLY) != "yes" or not settings.keys() >= {*disk.PLACES}:
        return False
    folder = PurePosixPath(settings["dir"], settings["appenddirname"])
    manifest = f"{folder}/{settings['appendfilename']}.manifest"
    installed = node.path(TRANSACTIONS.path)
    texts = node.read(manifest, installed)
    entries = disk.parse_manifest(texts[manifest] or "")
    files = [str(folder / name) for name, _, kind in entries if kind == "i"]
    if texts[installed] or not files:
        return False
    with node.upload({"gaps.py": TRANSACTIONS_SOURCE.read_bytes()}) as upload:
        result = run_python(node, f"{upload}/gaps.py", "gaps", *files)
    if not result.ok:
        log(
            f"warning: {node.name} cannot check its append-only file for half a transaction "
            f"({last_line(result.stderr)}); if it has had a power cut, run BGREWRITEAOF there "
            "before a restart"
        )
    return bool(result.stdout)


def close(environment: Environment, node: Node, log: Log) -> None:
    """Rewrite the files of a running Redis.

    Raises:
        CheckFailed: it cannot write them.
    """
    log(f"{node.name}: Redis rewrites its append-only file, which has half a transaction")
    with redis_client(environment, node) as client:
        data_files.write(client, node, data_files.REWRITE)
