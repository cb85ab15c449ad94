"""The key prefixes that keep the PHP sessions of sites apart.

A site's prefixes follow from its name, unless it had others before it got that name. So the server
nodes record those of each login that `up` has installed.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal, Self

from pydantic import TypeAdapter, ValidationError

from redis_ha.errors import RedisHaError
from redis_ha.inventory.site import DEFAULT_SITE
from redis_ha.nodes import read_from_all
from redis_ha.nodes.environment import Environment
from redis_ha.roles.layout import DEFAULT_LAYOUT

FILE = f"{DEFAULT_LAYOUT.state}/sites.json"


@dataclass(frozen=True)
class Prefixes:
    """What the keys of a site's sessions and of their locks begin with, as in `sessions.json`."""

    prefix: str = "session:"
    lock_prefix: str = "session-lock:"

    @classmethod
    def of(cls, site: str, user_prefix: str = "") -> Self:
        """Return the prefixes that follow from a site's name, below that of its ACL user."""
        start = user_prefix + ("" if site == DEFAULT_SITE else f"{site}:")
        return cls(start + cls.prefix, start + cls.lock_prefix)


@dataclass(frozen=True)
class Record:
    """The prefixes of the sites, by name.

    Args:
        number: grows with each change. A node that was away may have an older record.
    """

    format: Literal[1] = 1
    number: int = 0
    sites: dict[str, Prefixes] = field(default_factory=dict)

    @property
    def text(self) -> str:
        return _RECORD.dump_json(self, indent=2).decode() + "\n"


_RECORD = TypeAdapter(Record)


def read(environment: Environment) -> tuple[Record, dict[str, Record]]:
    """Return the newest record, and that of each server node that answers.

    Raises:
        RedisHaError: no node answers, or a record is damaged.
    """
    texts = read_from_all(environment.server_nodes, FILE)
    if not texts:
        raise RedisHaError("the prefixes of the sites are unknown, because no server node answers")
    records = {node: _parse(node, text) for node, text in texts.items()}
    return max(records.values(), key=lambda record: record.number), records


def _parse(node: str, text: str) -> Record:
    try:
        return _RECORD.validate_json(text) if text else Record()
    except ValidationError:
        raise RedisHaError(
            f"{FILE} is damaged, or of a newer release",
            node=node,
            fix="update redis-ha, or delete the file: `up` writes it again",
        ) from None


def owner(sites: Mapping[str, Prefixes], prefixes: Prefixes) -> str | None:
    """Return the site whose sessions have this prefix, None if there is none."""
    return next((name for name, own in sites.items() if own.prefix == prefixes.prefix), None)


def of_site(sites: Mapping[str, Prefixes], site: str) -> Prefixes:
    """Return the recorded prefixes of a site, or else those that follow from its name.

    Raises:
        RedisHaError: those belong to another site.
    """
    if site in sites:
        return sites[site]
    if other := owner(sites, Prefixes.of(site)):
        raise RedisHaError(
            f"the sessions of `{site}` now belong to the site `{other}`",
            fix=f"name it `{other}` if it is the same site, or else choose a new name",
        )
    return Prefixes.of(site)
