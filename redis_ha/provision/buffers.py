"""The replication buffers of a large set: the replicas' output limit, and the backlog."""

from collections.abc import Iterator

from redis_ha.cluster.reading import config_file
from redis_ha.roles.redis import BACKLOG_SIZE, Redis, advised_backlog
from redis_ha.templates import read_source
from redis_ha.text import as_size

LIMIT = (*config_file.LIMITS, "replica")
DEFAULT_LIMIT = config_file.LIMIT_DEFAULTS["replica"]
LARGE = 1 << 30
"""Up to this `maxmemory`, the default buffers are large enough."""
HARD_PARTS, SOFT_PARTS = 4, 8
"""The two output limits, as fractions (1/N) of `maxmemory`."""
REWRITE_FACTOR = 2
"""While Redis has a forked child, each memory page that clients change exists twice."""
SMALL_BACKLOG = (
    "a replica that falls further behind needs a full sync, and after a failover writes may wait "
    "for it"
)


def limit_for(maxmemory: int) -> tuple[str, str, str]:
    """Return the hard limit and the soft limit in bytes, and the seconds of the soft one."""
    if maxmemory <= LARGE:
        return DEFAULT_LIMIT
    return str(maxmemory // HARD_PARTS), str(maxmemory // SOFT_PARTS), DEFAULT_LIMIT[-1]


def chosen_limit(settings: Redis) -> tuple[str, ...] | None:
    """Return the limit in the inventory's directives, if there is one."""
    return config_file.parse_config("\n".join(settings.lines)).get(LIMIT, (None,))[-1]


def limit_line(settings: Redis, current: str) -> str:
    """Return the directive for a server with this file; empty if its limit stays as it is."""
    config = config_file.parse_config(current if config_file.MANAGED in current else "")
    wanted, found = limit_for(settings.maxmemory_bytes), config.get(LIMIT, (DEFAULT_LIMIT,))[-1]
    if chosen_limit(settings) or wanted == found == DEFAULT_LIMIT or _is_in_template():
        return ""
    is_ours = (
        found == wanted
        or config_file.checksums({LIMIT: (found,)}) <= config_file.template_checksums(current)
        or (wanted != DEFAULT_LIMIT and LIMIT[0] in config_file.from_inventory(current))
    )
    is_unset = found == DEFAULT_LIMIT and ("include",) not in config  # another file may set it
    if not (is_ours or is_unset):
        return ""
    hard, soft, seconds = wanted
    return " ".join((*LIMIT, as_size(int(hard)), as_size(int(soft)), seconds))


def _is_in_template() -> bool:
    return LIMIT in config_file.parse_config(read_source("redis/redis.conf.j2"))


def better_backlog(maxmemory: int, backlog: int) -> str:
    """Return the recommended size of the backlog; empty if it is large enough."""
    advised = advised_backlog(maxmemory)
    return as_size(advised) if maxmemory > LARGE and backlog < advised else ""


def advice(settings: Redis) -> Iterator[str]:
    """Yield what the inventory of a new set should have before its memory fills."""
    is_small = better_backlog(settings.maxmemory_bytes, settings.backlog_bytes)
    if is_small and not settings.chosen_backlog:
        yield (
            f'for a set of this size, add `{BACKLOG_SIZE} = "auto"` to [redis.directives]; '
            f"the backlog has {settings.backlog_size}: {SMALL_BACKLOG}"
        )


def memory_needed(maxmemory: int) -> int:
    """Return the bytes that a server can take during a full sync, with our output limit."""
    return REWRITE_FACTOR * maxmemory + (maxmemory // HARD_PARTS if maxmemory > LARGE else 0)


def largest_maxmemory(settings: Redis, memory: int) -> int:
    """Return the largest `maxmemory` with which a server fits into this memory."""
    hard = (chosen_limit(settings) or ("0",))[0]
    if hard.isdecimal() and int(hard):
        return (memory - int(hard)) // REWRITE_FACTOR
    return max(
        min(memory // REWRITE_FACTOR, LARGE), int(memory / (REWRITE_FACTOR + 1 / HARD_PARTS))
    )
