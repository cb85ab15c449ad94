"""Products and versions of servers, and the oldest supported ones."""

import re
from collections.abc import Mapping
from dataclasses import dataclass

FLOOR = {"Redis": (7, 0), "Valkey": (8,)}
"""The oldest supported version of each product."""

NEEDED = " or ".join(f"{name} {'.'.join(map(str, oldest))}" for name, oldest in FLOOR.items())
"""The oldest supported versions in words, for messages."""

VALKEY_CANNOT_READ = (7, 4)
"""The first version of Redis whose data Valkey cannot load."""

_PRINTED = re.compile(r"(?:(\w+) )?server v=(\d\S*)", re.IGNORECASE)


@dataclass(frozen=True)
class Version:
    """The product of a server, `Redis` or `Valkey`, and its version number."""

    product: str
    number: str

    @property
    def numbers(self) -> tuple[int, ...]:
        """Return the version as numbers, for comparisons."""
        return tuple(int(part) for part in re.findall(r"\d+", self.number))

    @property
    def series(self) -> tuple[str, tuple[int, ...]]:
        """Return the product and the first two numbers, which determine the default settings."""
        return self.product, self.numbers[:2]

    @property
    def is_supported(self) -> bool:
        """Return True if it is a known product and not too old."""
        return self.product in FLOOR and self.numbers >= FLOOR[self.product]

    @property
    def problem(self) -> str | None:
        """Return the message for an unsupported version, None for a supported one."""
        return None if self.is_supported else f"{self}; this needs {NEEDED} or newer"

    def loads(self, writer: "Version") -> bool:
        """Return True if it can load the data and configuration of another version."""
        if self.product == writer.product:
            return self.numbers[:2] >= writer.numbers[:2]
        return self.product == "Valkey" and writer.numbers < VALKEY_CANNOT_READ

    def __str__(self) -> str:
        return f"{self.product} {self.number}"


def too_old(versions: Mapping[str, Version]) -> list[str]:
    """Return a message for each unsupported version, with the names of its nodes."""
    nodes: dict[Version, list[str]] = {}
    for name, version in versions.items():
        nodes.setdefault(version, []).append(name)
    return [
        f"{version} on {', '.join(names)}; this needs {NEEDED} or newer"
        for version, names in nodes.items()
        if not version.is_supported
    ]


def printed(output: str) -> Version | None:
    """Parse the output of `redis-server --version`; None if it has no version.

    The output of Valkey 7 has no product.
    """
    match = _PRINTED.search(output)
    return Version(match[1] or "Valkey", match[2]) if match else None


def of_info(info: Mapping[str, object]) -> Version:
    """Return the version in INFO. Valkey's `redis_version` only states compatibility."""
    if valkey := info.get("valkey_version"):
        return Version("Valkey", str(valkey))
    return Version("Redis", str(info["redis_version"]))
