"""Disable the lines that keep a stopped server from starting, and that only it can detect."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from redis_ha.cluster.changing import persist
from redis_ha.cluster.reading import config_damage
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.provision import config_check
from redis_ha.provision.files import NodeFile
from redis_ha.provision.scripts import ScriptRun

INVALID_DIRECTIVE = re.compile(
    "Bad directive|Unbalanced quotes|Unrecognized sentinel configuration"
)
"""A line with another error, such as a missing module, is left to the operator."""


def disable_refused_lines(
    run: ScriptRun, snapshot: Snapshot, files: Mapping[str, Sequence[NodeFile]]
) -> dict[str, list[NodeFile]]:
    """Test the unmanaged lines of stopped servers, disable invalid ones, and return all files."""
    stopped = snapshot.silent

    def repaired(node: Node) -> Iterator[NodeFile]:
        for file in files[node.name]:
            is_stopped = any(name == node.name and file.is_config_of(at) for name, at in stopped)
            yield _repair(run, node, file) if is_stopped else file

    return {node.name: list(repaired(node)) for node in run.nodes}


def _repair(run: ScriptRun, node: Node, file: NodeFile) -> NodeFile:
    before = file
    while refused := _refused_line(run, node, file):
        text = file.current or ""
        numbers = [n for n, line in enumerate(text.split("\n"), 1) if line.strip() == refused]
        run.log(f"{node.name}: disabling line {numbers[0]} of {file.path}: not a valid directive")
        file = replace(file, current=config_damage.without_lines(text, numbers))
    if file is not before:
        write = partial(persist.replace_config, node, node.path(file.path), file.current or "")
        run.step(node, file.path.rpartition("/")[2], write)
    return file


def _refused_line(run: ScriptRun, node: Node, file: NodeFile) -> str | None:
    if not file.unmanaged:
        return None
    as_new = replace(file, text=file.new_text, current=None)
    try:
        config_check.test_configs(
            replace(run, only_on=frozenset({node.name})), {node.name: [as_new]}
        )
    except RedisHaError as error:
        message, masked = error.diagnosis.problem, run.environment.secrets.masked
        lines = (line for line in file.unmanaged if masked(f"'{line}'") in message)
        return next(lines, None) if INVALID_DIRECTIVE.search(message) else None
    return None
