"""Files in the data directory that no Redis loads, and that an operator has to review.

No command deletes them: another Redis may share the directory, and a cut file may hold good data.
The next start of Redis deletes the temporary files that are certainly its own (`backup.leftovers`).
"""

import re
import shlex
from collections.abc import Iterator

from redis_ha.concurrency import run_each
from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind
from redis_ha.nodes import Node, facts
from redis_ha.nodes.environment import Environment
from redis_ha.text import printable

TEMPORARY = re.compile(r"/temp-(?:rewriteaof-(?:bg-)?|\d+\.)?(?P<pid>\d+)\.(?:aof|rdb)$")
"""The file of a rewrite, a snapshot or a full sync, named after the process that writes it."""
RENAMED_MINUTES = "0.05"
"""After this time, Redis has renamed the file of a child process that has finished."""


def diagnose(environment: Environment) -> list[Diagnosis]:
    """Return the warnings for the nodes on which commands can be run."""
    results = run_each(environment.redis_nodes, lambda node: [*_warnings(node)]).values()
    return [warning for result in results if isinstance(result, list) for warning in result]


def _warnings(node: Node) -> Iterator[Diagnosis]:
    folder = node.path(node.layout.data)
    names = ("-name", "*.cut", "-o", "-name", "temp-*", "-mmin", f"+{RENAMED_MINUTES}")
    paths = sorted(_find(node, f"{folder}/", "-maxdepth", "2", "-type", "f", "(", *names, ")"))
    if cut := [path for path in paths if path.endswith(".cut")]:
        yield Diagnosis(
            f"the repair at startup moved writes to {printable(', '.join(cut))}; "
            "redis-ha 0.5.0 could move valid writes by mistake",
            node=node.name,
            fix="review the files as described in docs/troubleshooting.md#cut-files, "
            "then delete them",
            kind=Kind.CUT_FILES,
        )
    writers = {path: f"/proc/{match['pid']}" for path in paths if (match := TEMPORARY.search(path))}
    running = _find(node, *writers.values(), "-maxdepth", "0") if writers else []
    if abandoned := [path for path, writer in writers.items() if writer not in running]:
        command = f"{node.manual_command('rm')} {shlex.join(abandoned)}"
        yield Diagnosis(
            "a Redis that was killed left temporary files behind, which take up disk space",
            node=node.name,
            fix=f"delete them on that node with `{printable(command)}`",
            kind=Kind.TEMPORARY_FILES,
        )


def _find(node: Node, *args: str) -> list[str]:
    return facts.listing(node, "find", *args)
