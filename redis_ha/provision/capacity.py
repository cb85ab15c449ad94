"""Refuse settings that leave no room for the keys: fewer databases, and a lower `maxmemory`."""

from collections.abc import Collection, Mapping
from typing import Any


def databases_in_use(info: Mapping[str, Any]) -> dict[int, int]:
    """Return the number of keys of each database that is not empty."""
    return {
        int(name.removeprefix("db")): int(value["keys"])
        for name, value in info.items()
        if name.removeprefix("db").isdigit()
    }


def database_refusal(databases: int, used: Collection[int]) -> str | None:
    """Return why the number of databases is too low, None if it is not.

    Args:
        used: the numbers of the databases that have keys.
    """
    if not (removed := sorted(number for number in used if number >= databases)):
        return None
    return (
        f"`redis.databases = {databases}` removes databases with keys "
        f"({', '.join(map(str, removed))}): set at least {removed[-1] + 1}, or move or delete the "
        "keys first"
    )
