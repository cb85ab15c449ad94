"""Find the lines of a configuration file that keep a server from starting, and disable them."""

import re
from collections.abc import Collection, Iterator

DISABLED = "# Damaged: "
DIRECTIVE = re.compile(r"save|[a-z][\w.-]*[ \t][^\x00-\x08\x0a-\x1f]+", re.IGNORECASE | re.ASCII)
"""A name with values."""
SENTINEL_VALUES = {
    "monitor": r"\S+ \S+ \d+ \d+",
    "myid": r"\S{40}",
    "current-epoch": r"\d+",
    "config-epoch": r"\S+ \d+",
    "leader-epoch": r"\S+ \d+",
    "known-replica": r"\S+ \S+ \d+",
    "known-sentinel": r"\S+ \S+ \d+( \S+)?",
}
"""The values of the lines with Sentinel's own state."""


def damaged_lines(text: str) -> list[int]:
    """Return the numbers of the lines that are incomplete, binary, or repeat a known server."""
    return list(_damaged_lines(text))


def _damaged_lines(text: str) -> Iterator[int]:
    servers = set()
    for number, line in enumerate((line.strip() for line in text.split("\n")), 1):
        if not line or line.startswith("#"):
            continue
        words = line.replace('"', "").replace(" known-slave ", " known-replica ").split()
        server = _known_server(words)
        if not DIRECTIVE.fullmatch(line) or not _is_complete(words) or server in servers:
            yield number
        elif server:
            servers.add(server)


def _is_complete(words: list[str]) -> bool:
    match words:
        case ["sentinel", name, *values] if name in SENTINEL_VALUES:
            return bool(re.fullmatch(SENTINEL_VALUES[name], " ".join(values)))
    return True


def _known_server(words: list[str]) -> tuple[str, ...] | None:
    """Return what Sentinel accepts only once: the address of a replica, the ID of a Sentinel."""
    match words:
        case ["sentinel", "known-replica", *place]:
            return tuple(place)
        case ["sentinel", "known-sentinel", master, _, _, sentinel_id]:
            return master, sentinel_id
    return None


def without_lines(text: str, numbers: Collection[int]) -> str:
    """Return the file with these lines commented out and stripped of unprintable characters."""
    return "\n".join(
        DISABLED + re.sub(r"[^ -~]", "", line) if number in numbers else line
        for number, line in enumerate(text.split("\n"), 1)
    )


def repaired(text: str) -> str:
    """Return a file in which the damaged lines are comments."""
    numbers = damaged_lines(text)
    return without_lines(text, numbers).removesuffix("\n") + "\n" if numbers else text
