"""Compare the files of Redis and Sentinel with the vendor's, or else with the built-in defaults."""

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache, partial
from itertools import groupby
from pathlib import Path

from redis_ha.backup.trial import server_program
from redis_ha.cluster.reading import config_file
from redis_ha.cluster.reading.config_file import Key, Values
from redis_ha.concurrency import for_each
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.python import run_python
from redis_ha.places import CMD
from redis_ha.roles.sentinel import NAME as SENTINEL
from redis_ha.text import last_line

DEFAULTS_SCRIPT = Path(__file__).with_name("server_defaults.py")
SENTINEL_MODE = {"port": "26379", "protected-mode": "no"}
"""The defaults in which a Sentinel differs from Redis (sentinel.c)."""


@dataclass(frozen=True)
class VendorDiff:
    """How a server's file differs from the vendor's.

    Args:
        vendor_path: None if the node has no such file; the built-in defaults take its place.
        lines: the vendor's settings after `-`, and the node's after `+`, with masked passwords.
    """

    node: str
    path: str
    vendor_path: str | None
    lines: tuple[str, ...]


def compare(environment: Environment, nodes: Iterable[Node]) -> list[VendorDiff]:
    """Return the differences of each Redis and Sentinel on these nodes."""
    results = for_each(nodes, lambda node: [*_compare_node(environment, node)])
    return [diff for diffs in results.values() for diff in diffs]


def _compare_node(environment: Environment, node: Node) -> Iterator[VendorDiff]:
    defaults = cache(partial(_read_defaults, node))
    for server in node.servers:
        path = node.path(server.config)
        texts = node.read(path, f"{path}.vendor")
        current, vendor = texts[path], texts[f"{path}.vendor"]
        if current is None:
            raise RedisHaError(f"{path} is missing", node=node.name, fix=f"`{CMD} up` installs it")
        vendor_path = None if vendor is None else f"{server.config}.vendor"
        if vendor is None:
            mode = SENTINEL_MODE if server.role == SENTINEL else {}
            vendor = with_defaults(current, defaults() | mode)
        lines = map(environment.secrets.masked, changed_lines(vendor, current))
        yield VendorDiff(node.name, server.config, vendor_path, tuple(lines))


def _read_defaults(node: Node) -> dict[str, str]:
    with node.upload({DEFAULTS_SCRIPT.name: DEFAULTS_SCRIPT.read_bytes()}) as folder:
        result = run_python(node, f"{folder}/{DEFAULTS_SCRIPT.name}", server_program(node))
    if not result.ok:
        problem = f"cannot read the server's defaults: {last_line(result.stderr)}"
        raise RedisHaError(problem, node=node.name)
    return dict(json.loads(result.stdout))


def with_defaults(config: str, defaults: Mapping[str, str]) -> str:
    """Return a file with the default for each setting of `config` that has one."""
    lines = []
    for key, values in config_file.parse_config(config).items():
        if key[0] == "sentinel":
            default = config_file.SENTINEL_DEFAULTS.get("".join(key[1:2]))
        else:
            default = config_file.read_values(defaults, key)
        if default or (default == "" and values == (("",),)):
            lines.append(" ".join([*key, default or '""']))
    return "\n".join(lines)


def changed_lines(vendor: str, current: str) -> Iterator[str]:
    """Yield the lines of the settings that differ. Order, quotes and units do not count."""
    old, new = config_file.parse_config(vendor), config_file.parse_config(current)
    changed = [key for key in {**new, **old} if _values(old, key) != _values(new, key)]
    sides = {"-": _lines_by_setting(vendor), "+": _lines_by_setting(current)}
    yield from dict.fromkeys(
        f"{sign}{line}"
        for key in changed
        if key[:2] not in config_file.LEARNED
        for sign, lines in sides.items()
        for line in lines.get(key, ())
    )


def _values(config: Mapping[Key, Values], key: Key) -> Values:
    """Return the values of a setting without repetitions: Valkey saves some under two names."""
    return tuple(value for value, _ in groupby(config.get(key, ())))


def _lines_by_setting(config: str) -> dict[Key, list[str]]:
    lines: dict[Key, list[str]] = {}
    for line in config.splitlines():
        for key in config_file.parse_config(line):  # a line may have several buffer limits
            lines.setdefault(key, []).append(line.strip())
    return lines
