"""A database for the cache of each site, because frameworks clear a cache with FLUSHDB.

The server nodes record them, so that a database stays reserved while it is empty. The state
folder has a copy for rebuilt machines.
"""

from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Literal

from pydantic import TypeAdapter, ValidationError

from redis_ha import state
from redis_ha.cluster.reading import query
from redis_ha.concurrency import for_each
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.inventory.model import Monitor
from redis_ha.nodes import read_from_all, unfinished_move, write_file
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.provision.capacity import databases_in_use
from redis_ha.roles.layout import DEFAULT_LAYOUT

NAME = "caches.json"
FILE = f"{DEFAULT_LAYOUT.state}/{NAME}"
FIRST = 14
"""Queues, sessions and TYPO3 have the databases up to 11. Recipes up to 0.11.0 took 12 and 13."""
ROOMY = 64
"""A number of databases that is enough for many sites. An empty one costs almost nothing."""


@dataclass(frozen=True)
class _Record:
    format: Literal[1] = 1
    sites: dict[str, int] = field(default_factory=dict)


_RECORD = TypeAdapter(_Record)


@dataclass(frozen=True)
class _Copies:
    """The databases of the sites, by name.

    Args:
        nodes: as each server node that answers has them; None without a record.
        folder: as the state folder has them.
    """

    nodes: dict[str, dict[str, int] | None]
    folder: dict[str, int] | None

    @property
    def sites(self) -> dict[str, int]:
        """Return those of the nodes. The folder may be outdated, and counts only without them."""
        records = [sites for sites in self.nodes.values() if sites is not None]
        merged = {site: number for sites in records for site, number in sites.items()}
        return merged if records else {**(self.folder or {})}


def _read(environment: Environment) -> _Copies:
    texts = read_from_all(environment.server_nodes, FILE)
    path = environment.folder / NAME
    return _Copies(
        {node: _parse(text, f"{FILE} on {node}") for node, text in texts.items()},
        _parse(path.read_bytes(), str(path)) if path.exists() else None,
    )


def _parse(text: str | bytes, place: str) -> dict[str, int] | None:
    try:
        return _RECORD.validate_json(text).sites if text else None
    except ValidationError:
        problem = f"{place} is damaged, or of a newer release"
        raise RedisHaError(problem, fix="update redis-ha, or delete that copy") from None


def _write(environment: Environment, copies: _Copies, sites: dict[str, int]) -> None:
    """Update the copies that differ."""
    text = _RECORD.dump_json(_Record(sites=sites), indent=2).decode() + "\n"
    behind = [environment.node(name) for name, own in copies.nodes.items() if (own or {}) != sites]
    for_each(behind, lambda node: write_file(node, FILE, text))
    if (copies.folder or {}) != sites:
        state.write_private(environment.folder / NAME, text)


def reserved(environment: Environment) -> dict[str, int]:
    """Return the database of each site that has one."""
    return _read(environment).sites


def spread(environment: Environment) -> None:
    """Give the record to new nodes and to the state folder. The caller holds the lock."""
    copies = _read(environment)
    _write(environment, copies, copies.sites)


def reserve(environment: Environment, site: str) -> int:
    """Return the database of a site's cache. A new site gets the highest one that is free.

    Raises:
        RedisHaError: none is free, too few nodes answer to tell, or another command has the lock.
    """
    if number := reserved(environment).get(site):
        return number
    with _locked(environment):
        copies = _read(environment)
        if 2 * len(copies.nodes) <= len(environment.server_nodes):  # the others may have more
            raise RedisHaError("too few nodes answer", fix=f"see `{CMD} status`, and repeat this")
        sites = copies.sites
        sites[site] = sites.get(site) or _free(environment, {*sites.values()})
        _write(environment, copies, sites)
    return sites[site]


def _locked(environment: Environment) -> AbstractContextManager[None]:
    """Lock the record. A move keeps the usual lock while its operator prepares the applications."""
    if unfinished_move.find(environment.folder):
        return state.exclusive(environment.folder, f"{NAME}.lock")
    return environment.changing()


def _free(environment: Environment, taken: set[int]) -> int:
    topology = environment.topology
    named = (purpose.partition(" = ")[2].partition("/")[0] for purpose in topology.redis.purposes)
    taken |= {*topology.table(Monitor).precious, *map(int, filter(str.isdigit, named))}
    taken |= _in_use(environment)
    if free := [n for n in range(FIRST, topology.redis.databases) if n not in taken]:
        return free[-1]
    more = max(ROOMY, 2 * topology.redis.databases)
    fix = f"set `redis.databases = {more}`, run `{CMD} up`, and repeat this"
    raise NotApplicable(f"no database from {FIRST} on is empty and unassigned", fix=fix)


def _in_use(environment: Environment) -> set[int]:
    running = environment.provider.running()
    servers = query.read_snapshot(environment, running, requires_password=False).nodes
    if not any(
        (server.role == "master" or server.link == "up") and not server.info.get("loading")
        for server in servers
    ):
        raise RedisHaError("no Redis has the data", fix=f"see `{CMD} status`, and repeat this")
    return {number for server in servers for number in databases_in_use(server.info)}
