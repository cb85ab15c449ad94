"""`up --from redis://…`: install a new set, copy a running server, and switch over to the set."""

import hashlib
import json
import ssl
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from redis_ha import input_files
from redis_ha.backup import new_set
from redis_ha.cluster.reading.redis_replies import replica_entries
from redis_ha.concurrency import for_each
from redis_ha.errors import ConfirmationNeeded, RedisHaError, Unreachable
from redis_ha.move import checks, replication, switch
from redis_ha.move.replication import CopyState, Replication
from redis_ha.move.source import Info, Source
from redis_ha.nodes import read_from_all, unfinished_move, write_file
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.unfinished_move import GATE, MoveRecord, Phase
from redis_ha.operations import lifecycle
from redis_ha.operations.lifecycle import Display
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.provision import apply, plan
from redis_ha.provision.records.keys import tables_of
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.text import endpoint

Ask = Callable[[str, Callable[[], object]], bool]
"""Asks whether to switch, and calls the callback several times a second while it waits."""


def move_in(run: ScriptRun, source: Source, wanted: MoveRecord, ask: Ask, display: Display) -> None:
    """Start or resume a move, until the set accepts writes. `lifecycle.up` does the rest.

    Args:
        wanted: the record for a new move.

    Raises:
        NotApplicable: this source cannot be copied to this set.
        ConfirmationNeeded: the operator declined the switch; the nodes keep replicating.
    """
    environment = run.environment
    with environment.changing(during_move=True):
        record = unfinished_move.read(environment.folder)
        if record and record.is_promoted:
            switch.require_source_closed(source)
            with display:
                _start_with_copy(run, record)
            return
        switch.reopen_source(environment, lambda: source, run.log)
        with display:
            record, info = _install(run, source, wanted)
        _copy_and_switch(run, source, record, info, ask)


def _install(run: ScriptRun, source: Source, wanted: MoveRecord) -> tuple[MoveRecord, Info]:
    """Check the source, and install the set without starting its guards and Sentinels."""
    info = checks.require_suitable(run.environment, source, may_evict=run.request.may_evict)
    _require_new(run.environment)
    folder = run.environment.folder
    earlier = unfinished_move.read(folder) or wanted
    record = wanted.save(folder, inventory=earlier.inventory, run_id=earlier.run_id)
    run.log(checks.sync_cost(source, info))
    lifecycle.start_nodes(run)
    environment = run.environment
    _require_new(environment)  # stopped nodes could not be checked earlier
    checks.require_route(replication.first_node(environment), source)
    for_each(environment.server_nodes, lambda node: write_file(node, GATE, f"{record.url}\n"))
    digest = hashlib.sha256(json.dumps(tables_of(environment.topology)).encode()).hexdigest()
    if record.inventory != digest or not _all_running(environment):
        _provision(run)
        record = record.save(folder, inventory=digest)
    checks.require_compatible(info, replication.read_nodes(environment))
    return record, info


def _require_new(environment: Environment) -> None:
    """Refuse nodes with data, unless the data are this move's copy and cannot have changed."""
    record, names = unfinished_move.read(environment.folder), new_set.nodes_with_data(environment)
    gates = read_from_all(map(environment.node, names), GATE) if record else {}
    if others := ", ".join(name for name in names if not gates.get(name)):
        if record and not any(gates.values()):  # the move is over, or was for another set
            (environment.folder / unfinished_move.FILE).unlink()
        raise RedisHaError(
            f"`--from` is for new nodes, and there are data on {others}",
            fix=f"they were not changed: `{CMD} up` starts the set with them, and "
            f"`{CMD} down --purge` removes them",
        )


def _all_running(environment: Environment) -> bool:
    return all(node.units.is_active(REDIS) for node in environment.redis_nodes)


def _provision(run: ScriptRun) -> None:
    """Install the servers and the proxies, which applications need as soon as the source closes."""
    environment = run.environment
    with suppress(Unreachable):
        replication.detach(environment)  # provisioning may save the running settings to the file
    proxies = [role for role in plan.available_roles(environment) if role.is_proxy]
    request = replace(run.request, starts_only_redis=True)
    for selected in filter(None, (plan.required_roles(), proxies)):
        apply.provision(environment, selected, run.on_step, run.log, request)


def _copy_and_switch(
    run: ScriptRun, source: Source, record: MoveRecord, info: Info, ask: Ask
) -> None:
    environment, folder = run.environment, run.environment.folder
    _prepare_link(run, source, record)
    has_begun = bool(record.run_id)
    record = record.save(folder, run_id=record.run_id or info["run_id"])
    copy = Replication(environment, source, record.run_id, run.log, has_begun=has_begun)
    try:
        state = _require_exact_copy(run, copy.wait_ready())
        if not ask(_question(environment, state), lambda: copy.step(is_quiet=True)):
            raise ConfirmationNeeded(
                "the source still takes the writes, and the nodes keep replicating from it",
                fix=f"`{record.command}` asks again",
            )
        _require_exact_copy(run, copy.wait_ready())
        record = switch.close_source(environment, record, source, copy)
        _require_exact_copy(run, copy.read())  # also checks that the source has not restarted
        record = record.save(folder, phase=Phase.PROMOTED)
    finally:
        switch.reopen_source(environment, lambda: source, run.log)
        copy.hold_released()
        if not copy.has_begun:  # the operator may have to restart the source to admit the node
            record.save(folder, run_id="")
    switch.promote(environment)
    switch.start_services(environment)
    record.save(folder, phase=Phase.DONE)
    run.log("the source rejects writes, and the set takes them")


def _prepare_link(run: ScriptRun, source: Source, record: MoveRecord) -> None:
    """Hold any servers that a killed command released, and make the first node trust the source."""
    environment, first = run.environment, replication.first_node(run.environment)
    for_each(environment.redis_nodes, lambda node: replication.hold(environment, node))
    if source.address.has_tls:
        authorities = record.ca or ssl.get_default_verify_paths().cafile or ""
        trusted = environment.tls.trusted + input_files.read_pem(Path(authorities))
        write_file(first, replication.SOURCE_CA, trusted, mode="644")
    elif environment.tls.is_used:
        run.log("warning: the source does not use TLS, so its password and data are not encrypted")


def _require_exact_copy(run: ScriptRun, state: CopyState) -> CopyState:
    """Check that the nodes have an exact copy, and would evict none of it after a promotion."""
    checks.require_applied(state.nodes)
    checks.require_room(run.environment, state.nodes, may_evict=run.request.may_evict)
    return state


def _question(environment: Environment, state: CopyState) -> str:
    """Return what the operator has to know before the switch."""
    first = replication.first_node(environment).address
    own_ports = (0, environment.topology.redis.port)  # a node with TLS has no plain port
    replicas = [
        endpoint(entry["ip"], entry["port"])
        for entry in replica_entries(state.source)
        if not (entry["ip"] == first and entry["port"] in own_ports)
    ]
    lines = [
        "All nodes have caught up with the source, and have the data on disk.",
        "The switch makes the source reject writes. Applications must then use the set.",
    ]
    if replicas:
        lines.append(
            f"The source has other replicas: {', '.join(replicas)}. Stop their Sentinels first, "
            "or they may promote one of them."
        )
    return "\n".join(lines)


def keep_copy(run: ScriptRun, record: MoveRecord, display: Display) -> None:
    """Finish a move without its source: start the set with the data copied so far.

    Raises:
        ConfirmationNeeded: the operator has not confirmed it.
    """
    impact = (
        f"the set starts with its copy of {record.url}, without any later writes; stop the "
        "source first"
    )
    if not run.request.confirm(impact):
        raise ConfirmationNeeded(impact, fix="confirm with `--yes`")
    with run.environment.changing(during_move=True), display:
        _start_with_copy(run, record.save(run.environment.folder, phase=Phase.PROMOTED))


def _start_with_copy(run: ScriptRun, record: MoveRecord) -> None:
    """Leave the choice of the master to the guards, which `lifecycle.up` starts."""
    lifecycle.start_nodes(run)
    with suppress(Unreachable):  # it forgets the source when it starts again
        replication.detach(run.environment)
    switch.open_gates(run.environment)
    record.save(run.environment.folder, phase=Phase.DONE)


def interrupt(environment: Environment, log_in: Callable[[], Source], log: Log) -> None:
    """Prepare for `down` during a move: reopen the source unless the set was already promoted."""
    with environment.changing(during_move=True):
        try:
            switch.reopen_source(environment, log_in, log)
        except RedisHaError as error:
            log(f"warning: {error}")
        with suppress(RedisHaError):
            replication.detach(environment)  # `down` saves the running settings to the file
