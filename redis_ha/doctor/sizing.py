"""Rules for large sets: what their replication buffers can absorb."""

from collections.abc import Iterator, Sequence

from redis_ha.cluster.reading import config_file
from redis_ha.cluster.state import Snapshot
from redis_ha.finding import Finding, Severity
from redis_ha.provision import buffers
from redis_ha.roles.redis import BACKLOG_SIZE, Redis
from redis_ha.text import MIB, as_size

SYNC_BYTES_PER_S = 50 * MIB
"""How much memory a full sync copies, with its snapshot and its load, on an idle machine."""
ADVICE = "backlog_advice"
"""The kind of the finding that recommends a backlog."""


def check_inventory(settings: Redis) -> list[Finding]:
    """Return the findings for a set that does not run."""
    size = settings.maxmemory_bytes
    limit = buffers.chosen_limit(settings) or buffers.limit_for(size)
    return [*_findings(size, settings.backlog_bytes, limit)]


def check_running(snapshot: Snapshot) -> list[Finding]:
    """Return the findings for the servers that answer, each once."""
    used = max((int(node.info.get("used_memory", 0)) for node in snapshot.nodes), default=0)
    findings = (
        finding
        for node in snapshot.nodes
        if "repl_backlog_size" in node.info
        for finding in _findings(
            int(node.info.get("maxmemory", 0)) or used,
            int(node.info["repl_backlog_size"]),
            (config_file.read_values(node.settings, buffers.LIMIT) or "").split(),
        )
    )
    return [*dict.fromkeys(findings)]


def _findings(size: int, backlog: int, limit: Sequence[str]) -> Iterator[Finding]:
    if better := buffers.better_backlog(size, backlog):
        why = f"{buffers.SMALL_BACKLOG}; a larger backlog takes its room from `maxmemory`"
        yield Finding(BACKLOG_SIZE, Severity.NOTE, as_size(backlog), better, why, kind=ADVICE)
    match [int(word) for word in limit if word.isdecimal()]:
        case [hard, soft, soft_s] if size > buffers.LARGE:
            yield from _write_rate(size, backlog, hard, soft, soft_s)


def _write_rate(size: int, backlog: int, hard: int, soft: int, soft_s: int) -> Iterator[Finding]:
    """Yield the write rate at which a full sync overflows the replica's output buffer."""
    sync_s = size / SYNC_BYTES_PER_S
    rates = [max(hard, backlog) / sync_s] if hard else []  # Redis raises it to the backlog
    if soft and sync_s > soft_s:
        rates.append(soft / (sync_s - soft_s))
    if not rates:
        return
    advised, advised_soft, seconds = map(int, buffers.limit_for(size))
    is_low = 0 < hard < advised // 2 or 0 < soft < advised_soft // 2
    better = f"replica {advised // MIB}mb {advised_soft // MIB}mb {seconds}"
    yield Finding(
        buffers.LIMIT[0],
        Severity.RISKY if is_low else Severity.NOTE,
        f"replica {as_size(hard)} {as_size(soft)} {soft_s}",
        better if is_low else "higher limits if clients write more",
        f"a full sync of {size / MIB:,.0f} MiB takes an estimated {sync_s:,.0f} s, and can finish "
        f"while clients write up to {min(rates) / 1e6:.1f} MB/s",
    )
