"""End the sessions that a restore has brought back: those of our PHP handler, and TYPO3's."""

import re
from collections.abc import Iterator

import redis

from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision.capacity import databases_in_use

PHP = re.compile(r"(?P<site>.*:)?session:(?P<id>[A-Za-z0-9,-]{22,})")
TYPO3 = re.compile(r".*typo3_ses_[BF]E_[0-9a-f]{40}_.+")
PHP_DATABASE = 1
"""Elsewhere, such a name is ours only beside the index of our handler."""
BATCH, CONFIRM_MS = 1000, 2000


def end(environment: Environment, master: Node) -> int:
    """Delete these sessions, and return their number.

    Raises:
        RedisHaError: some may remain.
    """
    with redis_client(environment, master) as client:
        databases = databases_in_use(client.info("keyspace"))
    return sum(_end_in(environment, master, database) for database in databases)


def _end_in(environment: Environment, master: Node, database: int) -> int:
    needed, count = environment.topology.redis.min_replicas_to_write, 0
    with redis_client(environment, master, database=database) as client:
        for names in _batches(client):
            php = [match for name in names if (match := PHP.fullmatch(name))]
            if database != PHP_DATABASE:
                php = [one for one in php if client.exists(_lock(one, "<expiry>"))]
            if keys := [*(one[0] for one in php), *filter(TYPO3.fullmatch, names)]:
                # Without its lock, a running request cannot write the session back.
                send(client, "UNLINK", *keys, *(_lock(one, one["id"]) for one in php))
                count += len(keys)
        if count and send(client, "WAIT", str(needed), str(CONFIRM_MS)) < needed:
            raise RedisHaError("too few replicas have confirmed the deletion", node=master.name)
    return count


def _lock(session: re.Match[str], name: str) -> str:
    return f"{session['site'] or ''}session-lock:{name}"


def _batches(client: redis.Redis) -> Iterator[list[str]]:
    cursor = None
    while cursor != 0:
        cursor, names = client.scan(cursor or 0, match="*ses*", count=BATCH)
        yield [*map(str, names)]
