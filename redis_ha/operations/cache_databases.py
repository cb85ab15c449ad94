"""A database for the cache of each site, because frameworks clear a cache with FLUSHDB.

The server nodes record them, so that a database stays reserved while it is empty.
"""

from dataclasses import dataclass, field
from typing import Literal

from pydantic import TypeAdapter, ValidationError

from redis_ha.cluster.reading import query
from redis_ha.concurrency import for_each
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.inventory.model import Monitor
from redis_ha.nodes import read_from_all, write_file
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.provision.capacity import databases_in_use
from redis_ha.roles.layout import DEFAULT_LAYOUT

FILE = f"{DEFAULT_LAYOUT.state}/caches.json"
FIRST = 14
"""Queues, sessions and TYPO3 have the databases up to 11. Recipes up to 0.11.0 took 12 and 13."""


@dataclass(frozen=True)
class _Record:
    format: Literal[1] = 1
    sites: dict[str, int] = field(default_factory=dict)


_RECORD = TypeAdapter(_Record)


def _read(environment: Environment) -> dict[str, dict[str, int]]:
    """Return the databases of the sites, as each server node that answers has them."""
    texts = read_from_all(environment.server_nodes, FILE)
    try:
        return {node: _RECORD.validate_json(text or "{}").sites for node, text in texts.items()}
    except ValidationError:
        problem = f"{FILE} on a node is damaged, or of a newer release"
        raise RedisHaError(problem, fix="update redis-ha, or delete that copy") from None


def _merged(copies: dict[str, dict[str, int]]) -> dict[str, int]:
    return {site: number for sites in copies.values() for site, number in sites.items()}


def reserved(environment: Environment) -> dict[str, int]:
    """Return the database of each site that has one."""
    return _merged(_read(environment))


def reserve(environment: Environment, site: str) -> int:
    """Return the database of a site's cache. A new site gets the highest one that is free.

    Raises:
        RedisHaError: none is free, or too few nodes answer to tell.
    """
    copies = _read(environment)
    sites = _merged(copies)
    if site not in sites:
        if 2 * len(copies) <= len(environment.server_nodes):  # the others may have reserved it
            raise RedisHaError("too few nodes answer", fix=f"see `{CMD} status`, and repeat this")
        sites[site] = _free(environment, {*sites.values()})
    text = _RECORD.dump_json(_Record(sites=sites), indent=2).decode() + "\n"
    behind = [environment.node(name) for name in copies if copies[name] != sites]
    for_each(behind, lambda node: write_file(node, FILE, text))
    return sites[site]


def _free(environment: Environment, taken: set[int]) -> int:
    topology = environment.topology
    named = (purpose.partition(" = ")[2].partition("/")[0] for purpose in topology.redis.purposes)
    taken |= {*topology.table(Monitor).precious, *map(int, filter(str.isdigit, named))}
    taken |= _in_use(environment)
    if free := [n for n in range(FIRST, topology.redis.databases) if n not in taken]:
        return free[-1]
    more = max(FIRST, topology.redis.databases) + 8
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
