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
from redis_ha.cluster.reading import query
from redis_ha.concurrency import for_each
from redis_ha.errors import ConfirmationNeeded, RedisHaError, Unreachable
from redis_ha.move import checks, clients, replication, switch
from redis_ha.move.replication import CopyState, Replication
from redis_ha.move.settings import Comparison, inventory_policy
from redis_ha.move.source import Info, Source, SourceAddress
from redis_ha.nodes import kept_defaults, read_file, read_from_all, unfinished_move, write_file
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.unfinished_move import GATE, PURGE, MoveRecord, Phase
from redis_ha.operations import lifecycle
from redis_ha.operations.lifecycle import Display
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Log
from redis_ha.provision import apply, other_instances, plan
from redis_ha.provision.access import firewall
from redis_ha.provision.records.keys import tables_of
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.wait import poll

Ask = Callable[[str, Callable[[], object]], bool]
"""Asks whether to switch, and calls the callback several times a second while it waits."""


def move_in(run: ScriptRun, source: Source, wanted: MoveRecord, ask: Ask, display: Display) -> None:
    """Start or resume a move, until the set accepts writes. `lifecycle.up` does the rest.

    Args:
        wanted: the address and the login that this command names.

    Raises:
        NotApplicable: this source cannot be copied to this set.
        ConfirmationNeeded: the operator declined the switch; the nodes keep replicating.
        CheckFailed: the switch is over, and the source may have taken writes since.
    """
    environment = run.environment
    with environment.changing(during_move=True, may_downgrade=run.request.may_downgrade):
        record = unfinished_move.read(environment.folder)
        if record and record.is_promoted:
            _repeat(run, source, record, wanted, display)
            return
        switch.reopen_source(environment, lambda: source, run.log)
        run = _with_policy_of(source, run)
        with display:
            info = _check_source(run, source, wanted)
            run = lifecycle.start_nodes(run)
            record = _install(run, source, wanted, info)
        _copy_and_switch(run, source, record, info, ask)


def _repeat(
    run: ScriptRun, source: Source, record: MoveRecord, wanted: MoveRecord, display: Display
) -> None:
    """Continue a move after its promotion. It never copies again: the set may have new writes."""
    current = record.with_login_of(wanted)
    if switch.check_source(source, current):
        record = current.save(run.environment.folder)
        if record.phase is not Phase.DONE:
            switch.keep_closed(source, run.log)
    if record.phase is not Phase.DONE:
        with display:
            _start_with_copy(run, record)


def _with_policy_of(source: Source, run: ScriptRun) -> ScriptRun:
    """Return a run with the source's eviction policy, unless the inventory names one."""
    environment = run.environment
    if kept_defaults.POLICY not in environment.assumed_keys:
        return run
    policy = inventory_policy(checks.read_info(source).get("maxmemory_policy", "noeviction"))
    is_new = policy != environment.topology.redis.maxmemory_policy
    impact = f"the set takes the source's policy `{policy}`, which evicts sessions and jobs too"
    if is_new and policy.startswith("allkeys") and not run.request.confirm(impact):
        fix = "confirm with `--yes`, or name a `redis.maxmemory_policy` in the inventory"
        raise ConfirmationNeeded(impact, fix=fix)
    return replace(run, environment=environment.with_values({kept_defaults.POLICY: policy}))


def _check_source(run: ScriptRun, source: Source, wanted: MoveRecord) -> Info:
    """Check that the source can be copied to these nodes, and say what that means for it."""
    info = checks.require_suitable(run.environment, source, wanted, may_evict=run.request.may_evict)
    _require_new(run.environment)
    firewall.confirm_lockout(clients.locked_out(run.environment, source), run.request.confirm)
    run.log(checks.sync_cost(source, info))
    _log_differences(run, source)
    return info


def _install(run: ScriptRun, source: Source, wanted: MoveRecord, info: Info) -> MoveRecord:
    """Install the set without starting its guards and Sentinels."""
    environment, folder = run.environment, run.environment.folder
    _require_new(environment, are_up=True)  # stopped nodes could not be checked earlier
    checks.require_route(replication.first_node(environment), source)
    earlier = unfinished_move.read(folder) or MoveRecord(wanted.url)
    record = earlier.with_login_of(wanted).save(folder)
    for_each(environment.server_nodes, lambda node: write_file(node, GATE, f"{record.url}\n"))
    digest = hashlib.sha256(json.dumps(tables_of(environment.topology)).encode()).hexdigest()
    if record.inventory != digest or not _all_running(environment):
        _provision(run)
        record = record.save(folder, inventory=digest)
    checks.require_compatible(info, replication.wait_for_nodes(environment))
    return record


def _log_differences(run: ScriptRun, source: Source) -> None:
    if lines := [*Comparison.read(run.environment.topology, source).differences()]:
        run.log("applications may notice these differences; the lines for [redis] remove them:")
        for line in lines:
            run.log(f"  {line}")


def _require_new(environment: Environment, *, are_up: bool = False) -> None:
    """Refuse nodes with data, unless the data are this move's copy and cannot have changed."""
    record = unfinished_move.read(environment.folder)
    names = new_set.nodes_with_data(environment, are_up=are_up)
    nodes = map(environment.node, names)
    gates = for_each(nodes, lambda node: read_file(node, GATE)) if record else {}
    if others := ", ".join(name for name in names if not gates.get(name)):
        if record and not any(gates.values()):  # the move is over, or was for another set
            (environment.folder / unfinished_move.FILE).unlink()
        raise RedisHaError(
            f"`--from` is for new nodes, and there are data on {others}",
            fix=f"they were not changed: {_advice_on_data(environment, names)}",
        )


def _advice_on_data(environment: Environment, names: list[str]) -> str:
    """Return the ways on. A purge leaves the files of a Redis that we did not install."""
    nodes = map(environment.node, names)
    if any(node.is_machine and REDIS in other_instances.not_installed(node) for node in nodes):
        data = environment.topology.layout.data
        return f"move the files of that earlier Redis out of {data}, and repeat the command"
    return f"`{CMD} up` starts the set with them, and {PURGE} removes them"


def _all_running(environment: Environment) -> bool:
    return all(node.units.is_active(REDIS) for node in environment.redis_nodes)


def _provision(run: ScriptRun) -> None:
    """Install what applications need as soon as the source closes: servers, proxies and logins."""
    environment = run.environment
    with suppress(Unreachable):
        replication.detach(environment)  # provisioning may save the running settings to the file
    available = plan.available_roles(environment)
    for_clients = [role for role in available if role.is_proxy or role.serves_applications]
    request = replace(run.request, starts_only_redis=True)
    for selected in filter(None, (plan.required_roles(), for_clients)):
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
        if not ask(_question(environment, source, state), lambda: copy.step(is_quiet=True)):
            raise ConfirmationNeeded(
                "the source still takes the writes, and the nodes keep replicating from it",
                fix=f"`{record.command}` asks again",
            )
        _require_exact_copy(run, copy.wait_ready())
        switch.require_no_failover(environment, source, record)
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
    switch.keep_closed(source, run.log)
    record.save(folder, phase=Phase.DONE)
    if poll(lambda: takes_writes(environment), timeout_s=switch.JOIN_S):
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


def _question(environment: Environment, source: Source, state: CopyState) -> str:
    """Return what the operator has to know before the switch."""
    lines = [
        "All nodes have caught up with the source, and have the data on disk.",
        *Comparison.read(environment.topology, source).eviction_warnings(),
        *switch.replica_warnings(environment, state.source),
        "The switch makes the source reject writes. Applications must then use the set.",
    ]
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
    lock = run.environment.changing(during_move=True, may_downgrade=run.request.may_downgrade)
    with lock, display:
        _start_with_copy(run, record.save(run.environment.folder, phase=Phase.PROMOTED))


def _start_with_copy(run: ScriptRun, record: MoveRecord) -> None:
    """Leave the choice of the master to the guards, which `lifecycle.up` starts."""
    run = lifecycle.start_nodes(run)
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


def forget_unstarted(environment: Environment) -> None:
    """Delete the record of a move that has changed no machine. 0.7.0 left one at a refusal."""
    record = unfinished_move.find(environment.folder)
    if not record or record.inventory or not isinstance(environment.provider, ExistingMachines):
        return
    environment.provider.log_in()
    with environment.changing(only_here=True):
        gates = read_from_all(environment.server_nodes, GATE)
        if all(gates.get(node.name) == "" for node in environment.server_nodes):
            (environment.folder / unfinished_move.FILE).unlink()


def has_replaced_source(environment: Environment, record: MoveRecord) -> bool:
    """Return True if the source's address and port now belong to a Redis of the set."""
    address = SourceAddress.parse(record.url)
    topology = environment.topology
    hosts = {str(node.address) for node in topology.nodes if REDIS in node.roles}
    return address.host in hosts and address.port == topology.redis.port


def takes_writes(environment: Environment) -> bool:
    """Return True if the set has a master that accepts writes."""
    try:
        running = environment.provider.running()
        snapshot = query.read_snapshot(environment, running, requires_password=False)
    except RedisHaError:
        return False
    return any(not master.has_error for master in snapshot.masters)
