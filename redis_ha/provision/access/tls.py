"""Change a running set from plain connections to TLS and back while clients write.

The ports stay the same. Connections that exist go on until they are renewed.

1. The roles with `has_tls_fallback` get a configuration that works with both.
2. Every Redis accepts only the new kind of connections, the replicas first.
3. The Sentinels restart one after the other.
4. Replicas connect again, one after the other.
5. Everything else gets its new configuration, and older connections without TLS are closed.

An interrupted change continues with the next run.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial

import redis

from redis_ha import proc, roles
from redis_ha.cluster.changing import persist, wait
from redis_ha.cluster.judging.health import silent_servers
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import client_address, is_client, redis_client, send
from redis_ha.cluster.reading.config_file import TLS_DEFAULTS
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import ConfirmationNeeded, NotApplicable, NotStarted, RedisHaError
from redis_ha.inventory.access import Access
from redis_ha.nodes import LOOPBACK, Node, identity
from redis_ha.nodes.accounts import Account
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import NODE_CA, NODE_CERTIFICATE, TlsPhase, save_phase
from redis_ha.provision import current_master
from redis_ha.provision import files as provision_files
from redis_ha.provision.access import certificates
from redis_ha.provision.access.users import renew_links
from redis_ha.provision.plan import Confirm, Stage, Task
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles.process import Process
from redis_ha.roles.role import Role
from redis_ha.roles.sentinel import ROLE as SENTINEL_ROLE
from redis_ha.wait import now_s, pause_until

STEP = "TLS"
APART_S = 1.0
"""The least time between the restarts of two Sentinels: clients find one of them."""
TRIAL = ("--port", "0", "--tls-port", "1", "--save", "")
"""The options of a server that ends at once, because it has no certificate or no TLS."""
NO_CERTIFICATE = "No tls-cert-file configured"
TRIAL_S = 10
Apply = Callable[[ScriptRun, Sequence[Role]], object]
"""Applies the inventory to the nodes of these roles."""


def require_support(environment: Environment) -> None:
    """Check that the server of local nodes has TLS, if the inventory wants it.

    Raises:
        NotApplicable: it has none.
    """
    is_local = not all(node.is_machine for node in environment.server_nodes)
    if not environment.topology.table(Access).tls or not is_local:
        return
    from redis_ha.providers import local  # slow

    server = str(local.locate_server())
    if NO_CERTIFICATE not in proc.run(server, *TRIAL, check=False, timeout_s=TRIAL_S).stdout:
        raise NotApplicable(
            f"access.tls: {server} was built without TLS: install one that has it "
            "(Debian: `apt-get install redis-server`), or use `--provider docker`"
        )


def begin_stopped(run: ScriptRun, snapshot: Snapshot) -> None:
    """Change at once if no server runs: all get their new files at the next start."""
    end = run.environment.next_tls.end
    if end is run.environment.tls.phase or _answering(snapshot):
        return
    if run.is_check:
        run.environment = run.environment.with_tls(end)
    else:
        save_phase(run.environment.folder, end)


def is_interrupted(run: ScriptRun, snapshot: Snapshot) -> bool:
    """Say whether a change has to continue, and can: a server that is down has to start first."""
    return run.environment.tls.is_changing and run.has_servers and _all_answer(snapshot)


def _all_answer(snapshot: Snapshot) -> bool:
    """Say whether all servers answer. In the middle of a change the master may refuse writes."""
    are_loaded = all(state.info.get("loading") == 0 for state in snapshot.nodes)
    return are_loaded and not any(state.error for state in snapshot.sentinels)


def save_changed(environment: Environment, snapshot: Snapshot) -> None:
    """Save the ports of running servers if a change was interrupted right before that."""
    if environment.tls.is_changing:
        for state in snapshot.nodes:
            if state.info:
                node = environment.nodes[state.name]
                with redis_client(environment, node) as client:
                    persist.rewrite_config(client, {}, node)


def start_servers(run: ScriptRun, snapshot: Snapshot) -> Snapshot:
    """Start the servers that an interrupted change needs; return the state afterwards."""
    environment, stopped = run.environment, current_master.stopped_servers(snapshot)
    if not (environment.tls.is_changing and run.has_servers and stopped and _answering(snapshot)):
        return snapshot
    master = current_master.find_master(environment, snapshot)
    try:
        for node in environment.server_nodes:
            for process in node.servers:
                if (node.name, process.port) in stopped:
                    _start(run, node, process, master)
    except NotStarted:  # it may need the files that this run installs
        return query.read_snapshot(environment)
    return wait.wait_for(environment, _all_answer)


def _start(run: ScriptRun, node: Node, process: Process, master: str) -> None:
    """Start a server with its file. If that is not whole, it gets the one for after the change."""
    role = roles.registry()[process.role]
    kinds = (run.environment.with_tls(phase) for phase in (TlsPhase.PLAIN, TlsPhase.TLS))
    files = (
        file for kind in kinds for file in provision_files.read_files(kind, node, master, [role])
    )
    if any(file.is_config_of(process.port or 0) and file.is_whole for file in files):
        run.step(node, process.name, partial(node.units.start, process.name))
    else:
        _install(run, node, role, master)


def _answering(snapshot: Snapshot) -> list[str]:
    sentinels = [f"Sentinel {state.name}" for state in snapshot.sentinels if not state.error]
    return [*(state.name for state in snapshot.nodes if not state.is_down), *sentinels]


def change(run: ScriptRun, apply: Apply) -> None:
    """Change all servers to the kind of connections that the inventory wants.

    Raises:
        NotApplicable: a server does not answer; nothing more was changed.
    """
    environment = run.environment
    phase = environment.next_tls
    if phase is phase.end:
        return
    if run.is_check:
        _show(run, phase)
        return
    snapshot = query.read_snapshot(environment)
    if not is_interrupted(run, snapshot):
        _require_all(environment, snapshot)
    save_phase(environment.folder, phase)
    identity.publish(environment)
    certificates.install(run)
    apply(run, [role for role in run.roles if role.has_tls_fallback])
    begun_s = now_s()
    _change_servers(run, phase)
    run.environment = environment.with_tls(phase.end)
    apply(run, run.roles)
    if phase is TlsPhase.ADDING:
        for_each(environment.redis_nodes, lambda node: _close_older(environment, node, begun_s))
    save_phase(environment.folder, phase.end)
    identity.publish(environment)


def confirm_clients(environment: Environment, snapshot: Snapshot, confirm: Confirm) -> None:
    """Name the clients that a change would shut out, and ask for confirmation.

    Raises:
        ConfirmationNeeded: it was not confirmed.
    """
    phase = environment.next_tls
    if phase in (phase.end, environment.tls.phase) or not (
        clients := other_clients(environment, snapshot)
    ):
        return
    kind = "with TLS" if phase is TlsPhase.ADDING else "without TLS"
    impact = (
        f"{', '.join(clients)} {'is' if len(clients) == 1 else 'are'} connected to Redis, and "
        f"can then connect only {kind}"
    )
    if not confirm(impact):
        raise ConfirmationNeeded(f"{impact}; add `--confirm {environment.topology.name}`")


def other_clients(environment: Environment, snapshot: Snapshot) -> list[str]:
    """Return the addresses of clients that this tool does not configure."""
    own = {node.address for node in environment.nodes.values()}
    if not all(node.is_machine for node in environment.nodes.values()):
        own.add(LOOPBACK)

    def read(node: Node) -> set[str]:
        with redis_client(environment, node) as client:
            return {client_address(entry) for entry in client.client_list() if is_client(entry)}

    names = [state.name for state in snapshot.nodes if not state.has_error]
    found = for_each([environment.nodes[name] for name in names], read)
    return sorted({address for addresses in found.values() for address in addresses} - own)


def _show(run: ScriptRun, phase: TlsPhase) -> None:
    kind = "only TLS" if phase is TlsPhase.ADDING else "no TLS any more"
    for node in run.environment.server_nodes:
        run.log(f"last: {node.name} accepts {kind}; its Sentinel restarts")
        run.step(node, STEP, lambda: None)


def _require_all(environment: Environment, snapshot: Snapshot) -> None:
    """Check that every server answers: one that returns later could not replicate.

    Raises:
        NotApplicable: one does not.
    """
    if silent := silent_servers(snapshot):
        change_name = "change to TLS" if environment.topology.table(Access).tls else "end of TLS"
        raise NotApplicable(f"{', '.join(silent)} must answer before the {change_name}")


def _change_servers(run: ScriptRun, phase: TlsPhase) -> None:
    environment = run.environment
    snapshot = query.read_snapshot(environment)
    master = current_master.find_master(environment, snapshot)
    for node in sorted(environment.redis_nodes, key=lambda node: node.name == master):
        run.step(node, STEP, partial(_change_redis, environment, node, phase))
    for node in environment.sentinel_nodes:
        begun_s = now_s()
        _install(run, node, SENTINEL_ROLE, master)
        if snapshot.master == master:  # or else only all Sentinels together find one
            # The first one does not reach the others until they have changed.
            certificates.wait_for_sentinels(environment, node, needs_quorum=False)
        pause_until(begun_s + APART_S)
    for state in query.read_snapshot(environment).masters:
        renew_links(environment, environment.nodes[state.name], Account("", ""), is_old=True)


def _change_redis(environment: Environment, node: Node, phase: TlsPhase) -> None:
    """Let a Redis accept only the new kind of connections, and save that."""
    with node.journaled("provision", STEP), redis_client(environment, node) as client:
        for settings in _settings(environment, node, phase):
            try:
                send(client, "CONFIG", "SET", *settings)
            except redis.ResponseError as error:
                raise RedisHaError(f"refuses {settings[0]}: {error}", server=node.name) from None
        persist.rewrite_config(client, {}, node)


def _settings(environment: Environment, node: Node, phase: TlsPhase) -> Iterator[tuple[str, ...]]:
    """Yield the arguments of CONFIG SET in order.

    The certificates come before the port that uses them, and a port is closed before its number is
    used again.
    """
    port = str(environment.redis_port(node))
    if phase is TlsPhase.ADDING:
        pair = node.path(NODE_CERTIFICATE)
        yield ("tls-cert-file", pair, "tls-key-file", pair)
        yield ("tls-ca-cert-file", node.path(NODE_CA), "tls-auth-clients", "optional")
        yield ("port", "0", "tls-port", port, "tls-replication", "yes")
    else:
        yield ("tls-port", "0", "port", port, "tls-replication", "no")
        yield ("tls-auth-clients", TLS_DEFAULTS["tls-auth-clients"], "tls-ca-cert-file", "")
        yield ("tls-cert-file", "", "tls-key-file", "")


def _install(run: ScriptRun, node: Node, role: Role, master: str) -> None:
    """Install the files that a node's servers have after the change, which restarts them."""
    planned = run.environment.with_tls(run.environment.tls.phase.end)
    files = provision_files.read_files(planned, node, master, [role])
    names = node.processes.of(role.name).names
    run.configure(Stage((Task(node.name, (role,), names, tuple(files)),)))


def _close_older(environment: Environment, node: Node, begun_s: float) -> None:
    """Close the connections of clients that began without TLS."""
    with redis_client(environment, node) as client:
        age_s = now_s() - begun_s
        for entry in client.client_list():
            if is_client(entry) and int(entry["age"]) >= age_s:
                send(client, "CLIENT", "KILL", "ID", entry["id"])
