"""Switch the writes from the source to the set, so that the two never take writes together.

1. Wait until all nodes have caught up, and have rewritten their append-only files. Until then, a
   replica's disk has the data from before its full sync.
2. Save the source's `min-replicas-to-write`, raise it, and check that a write is rejected.
3. Read the source's replication ID and offset once, and wait until all nodes have reached them.
   Expiry, eviction and pings keep moving the offset.
4. Check the run ID, the role and the memory again. A replica ignores `maxmemory`, so its promotion
   could evict keys.
5. Commit to the promotion. A failure before this step lets the source accept writes again; a later
   one never does.
6. Remove the gates, and promote the first node. The others are held, so no write is confirmed
   before the guards have written a mark.
7. Start the guards, and once the replicas have joined, the Sentinels.
8. Have the source save its refusal, so that it outlasts a restart.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from redis_ha.cluster.reading.client import redis_client, send, with_long_timeout
from redis_ha.cluster.reading.redis_replies import replica_entries
from redis_ha.concurrency import for_each
from redis_ha.errors import CheckFailed, NotApplicable, RedisHaError, Unreachable
from redis_ha.kinds import Kind
from redis_ha.move import replication
from redis_ha.move.replication import Replication
from redis_ha.move.source import MIN_REPLICAS, Info, Source
from redis_ha.move.source import NAME as SOURCE
from redis_ha.nodes import Node, unfinished_move
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.unfinished_move import GATE, PURGE, MoveRecord, Phase
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.roles.guard import NAME as GUARD
from redis_ha.roles.sentinel import NAME as SENTINEL
from redis_ha.text import endpoint, printable
from redis_ha.wait import poll, wait_until

CATCH_UP_S = 10
"""How long the source rejects writes while the nodes receive its last ones."""
JOIN_S = 10
"""How long the Sentinels wait for the replicas to join the new master."""
POLL_S = 0.01


def _other_replicas(environment: Environment, source: Info) -> str:
    """Return the addresses of the source's replicas, except the first node."""
    first = replication.first_node(environment).address
    own_ports = (0, environment.topology.redis.port)  # a node with TLS has no plain port
    return ", ".join(
        endpoint(entry["ip"], entry["port"])
        for entry in replica_entries(source)
        if not (entry["ip"] == first and entry["port"] in own_ports)
    )


def replica_warnings(environment: Environment, source: Info) -> Iterator[str]:
    """Yield a warning if the source has replicas. Not every login can see their Sentinels."""
    if replicas := _other_replicas(environment, source):
        yield (
            f"The source has other replicas: {replicas}. Stop their Sentinels first, "
            "or they may promote one of them."
        )


def require_no_failover(environment: Environment, source: Source, record: MoveRecord) -> None:
    """Refuse the switch while Sentinels could promote a replica, which would take writes."""
    replicas = _other_replicas(environment, source.info())
    if replicas and (count := source.count_sentinels()):
        raise NotApplicable(
            f"has running Sentinels ({count}) that could promote {replicas}, so the switch did "
            "not happen",
            server=SOURCE,
            fix=f"stop and disable them; then `{record.command}` continues",
        )


def close_source(
    environment: Environment, record: MoveRecord, source: Source, copy: Replication
) -> MoveRecord:
    """Stop the writes on the source, and wait until every node has all of them.

    The caller has to call `reopen_source` if the promotion does not follow.
    """
    min_replicas = int(source.setting(MIN_REPLICAS))
    record = record.save(environment.folder, phase=Phase.CLOSED, min_replicas=min_replicas)
    source.close()
    record = replace(record, seal=source.seal())
    # Expiry, eviction, PUBLISH and pings keep moving the offset, so it is read only once.
    offset = copy.read().source["master_repl_offset"]
    wait_until(
        copy.read,
        accept=lambda state: all(state.has_reached(name, offset) for name in state.nodes),
        what="all nodes have the last write of the source",
        timeout_s=CATCH_UP_S,
        interval_s=POLL_S,
    )
    if not source.is_closed:
        raise CheckFailed(f"takes writes again: its `{MIN_REPLICAS}` was changed", server=SOURCE)
    return record


def reopen_source(environment: Environment, log_in: Callable[[], Source], log: Log) -> None:
    """Let a closed source take writes again, unless the promotion is recorded.

    Raises:
        RedisHaError: it stays closed; the message has the command that opens it.
    """
    record = unfinished_move.read(environment.folder)
    if not record or record.phase is not Phase.CLOSED:
        return
    try:
        log_in().reopen(record.min_replicas)
    except RedisHaError as error:
        raise RedisHaError(
            f"the source may still reject writes: {error.diagnosis.statement}",
            fix=record.reopen_advice,
        ) from None
    record.save(environment.folder, phase=Phase.COPYING)
    log("the switch did not happen, and the source takes writes again")


def keep_closed(source: Source, log: Log) -> None:
    """Have a closed source save its refusal. The move is done, so a failure is only a warning."""
    try:
        error = source.save_settings()
    except RedisHaError as failure:
        error = failure.diagnosis.statement
    if error:
        log(
            f"warning: the source cannot save its refusal ({printable(error)}), so it would take "
            "writes again after a restart: stop and disable it"
        )


def check_source(source: Source, record: MoveRecord) -> bool:
    """Check that the source has taken no write since the switch; return False if it is down.

    Raises:
        CheckFailed: it may have taken some.
    """
    try:
        change = _change_since_switch(source, record)
    except Unreachable as error:
        if error.diagnosis.kind is not Kind.DOWN:
            raise
        return False
    if change:
        finish = f"{CMD} up" if record.phase is Phase.DONE else record.command
        raise CheckFailed(
            f"{change}, and the set may have other data by now; nothing was copied",
            server=SOURCE,
            fix=f"to keep the set's data and lose the source's writes since the switch, stop the "
            f"source and run `{finish}`. To keep the source's data and lose the set's writes and "
            f"passwords, run {PURGE}, and then `{record.command}`",
        )
    return True


def _change_since_switch(source: Source, record: MoveRecord) -> str:
    info = source.info()
    if info["role"] != "master":
        return "has become a replica of a master that may take writes"
    if not source.is_closed:
        return "takes writes again"
    if info["run_id"] != record.run_id:
        return "has restarted since the switch, so it may have taken writes"
    if record.seal and record.seal != source.seal():
        return "was changed since the switch, so it may have taken writes"
    return ""


def promote(environment: Environment) -> None:
    """Make the first node master. The others stay held until their guards have marked the data."""
    open_gates(environment)
    with redis_client(
        with_long_timeout(environment), replication.first_node(environment)
    ) as client:
        send(client, "REPLICAOF", "NO", "ONE")


def open_gates(environment: Environment) -> None:
    """Allow guards and Sentinels to start. A node without its gate may have taken writes."""

    def remove(node: Node) -> None:
        paths = (node.path(GATE), node.path(replication.SOURCE_CA))
        node.run("rm", "-f", *paths, sudo=True)

    for_each(environment.server_nodes, remove)


def start_services(environment: Environment) -> None:
    """Start the guards, and then the Sentinels.

    A Sentinel that starts before the replicas have joined takes 10 s to discover them.
    """
    _start(environment.redis_nodes, GUARD)
    first = replication.first_node(environment)
    with redis_client(with_long_timeout(environment), first) as client:
        poll(
            lambda: client.info("replication")["connected_slaves"],
            accept=lambda replicas: replicas >= len(environment.redis_nodes) - 1,
            timeout_s=JOIN_S,
            interval_s=POLL_S,
        )
    _start(environment.sentinel_nodes, SENTINEL)


def _start(nodes: Sequence[Node], role: str) -> None:
    def start(node: Node) -> None:
        for name in node.processes.of(role).names:
            node.units.start(name)

    for_each(nodes, start)
