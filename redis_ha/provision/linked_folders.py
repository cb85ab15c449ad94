"""The real paths of folders that are links, as to another disk."""

from functools import cache

from redis_ha.cluster.reading import config_file
from redis_ha.nodes import Node, facts

DIR = ("dir",)
REAL_DATA = "real_data"
"""The name of the fact that holds the data folder with all links resolved. It need not exist."""


def read_facts(node: Node) -> dict[str, str | None]:
    """Return `REAL_DATA` for a machine, whose units need it."""
    return {REAL_DATA: _real_data(node)} if node.is_machine else {}  # type: ignore[arg-type]


@cache
def _real_data(node: Node) -> str:
    return node.run("realpath", "-m", node.layout.data, sudo=True).stdout.removesuffix("\n")


def with_current_dir(node: Node, text: str, current: str | None) -> str:
    """Return a rendered file with the `dir` of the current one, if that is the same folder.

    A server that rewrites its file replaces a link with the real path.
    """
    new, old = _dir_line(text), _dir_line(current or "")
    if not (new and old):
        return text
    wanted, found = (" ".join(config_file.parse_config(line)[DIR][0]) for line in (new, old))
    if wanted != found and facts.is_true(node, "test", wanted, "-ef", found, sudo=True):
        return text.replace(f"\n{new}\n", f"\n{old}\n")
    return text


def _dir_line(text: str) -> str:
    return next((line for line in reversed(text.splitlines()) if line.startswith("dir ")), "")
