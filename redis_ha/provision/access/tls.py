"""Switch a running set from plain connections to TLS, or back, while clients keep writing.

The ports stay the same. Established connections keep working until they are closed.

1. The roles with `has_tls_fallback` get a configuration that works with both.
2. Every Redis accepts only the new kind of connections, the replicas first.
3. The Sentinels restart one at a time.
4. The replicas reconnect one at a time.
5. Everything else gets its new configuration, and remaining plain connections are closed.

The next run resumes an interrupted change.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial

import redis

from redis_ha import proc, roles
from redis_ha.cluster.changing import gate, persist, wait
from redis_ha.cluster.changing.disconnect import close_connections
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.judging.health import silent_servers, sole_refusals
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import Server, is_client, redis_client, send, server_connection
from redis_ha.cluster.reading.config_file import TLS_DEFAULTS
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import ConfirmationNeeded, NotApplicable, NotStarted, RedisHaError
from redis_ha.inventory.access import Access
from redis_ha.nodes import Node, identity
from redis_ha.nodes.accounts import Account
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import NODE_CA, NODE_CERTIFICATE, TlsPhase, save_phase
from redis_ha.provision import current_master
from redis_ha.provision import files as provision_files
from redis_ha.provision.access import certificates
from redis_ha.provision.access.clients import other_clients
from redis_ha.provision.access.users import renew_links
from redis_ha.provision.plan import Confirm, Stage, Task
from redis_ha.provision.scripts import ScriptRun, skipped_in_check
from redis_ha.roles.process import Process
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.role import Role
from redis_ha.roles.sentinel import ROLE as SENTINEL_ROLE
from redis_ha.wait import now_s, pause_until

STEP = "TLS"
RESTART_GAP_S = 1.0
"""Minimum delay between two Sentinel restarts, so that clients can always reach one."""
TRIAL = ("--port", "0", "--tls-port", "1", "--save", "")
"""Options that make a server exit at once: it has either no certificate or no TLS support."""
NO_CERTIFICATE = "No tls-cert-file configured"
TRIAL_S = 10
Apply = Callable[[ScriptRun, Sequence[Role]], object]
"""Applies the inventory to the nodes of these roles."""


def require_support(environment: Environment) -> None:
    """Check that the server binary of local nodes supports TLS, if the inventory enables it.

    Raises:
        NotApplicable: it was built without TLS.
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


def begin_stopped(run: ScriptRun, snapshot: Snapshot) -> ScriptRun:
    """Switch at once if no server is running: all of them start with their new files."""
    end = run.environment.next_tls.end
    if end is run.environment.tls.phase or _answering(snapshot):
        return run
    if run.is_check:
        return replace(run, environment=run.environment.with_tls(end))
    save_phase(run.environment.folder, end)
    return run


def is_interrupted(run: ScriptRun, snapshot: Snapshot) -> bool:
    """Return True if an interrupted change can be resumed, which needs every server to be up."""
    return run.environment.tls.is_changing and run.has_servers and _all_answer(snapshot)


def _all_answer(snapshot: Snapshot) -> bool:
    """Return True if all servers respond. During a change the master may still reject writes."""
    are_loaded = all(state.info.get("loading") == 0 for state in snapshot.nodes)
    return are_loaded and not any(state.error for state in snapshot.sentinels)


@skipped_in_check
def save_changed(run: ScriptRun, snapshot: Snapshot) -> None:
    """Save the ports of running servers, in case a change was interrupted before it saved them."""
    environment = run.environment
    if environment.tls.is_changing:
        for state in snapshot.nodes:
            if state.info:
                node = environment.nodes[state.name]
                with redis_client(environment, node) as client:
                    persist.rewrite_config(client, {}, node)


@skipped_in_check
def start_servers(run: ScriptRun, snapshot: Snapshot) -> Snapshot:
    """Start the servers that an interrupted change needs, and return the new snapshot."""
    environment, stopped = run.environment, snapshot.silent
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
    """Start a server. If its file is incomplete, first install the final one of the change."""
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
    """Switch all servers to TLS or to plain connections, as the inventory specifies.

    Raises:
        NotApplicable: a server does not respond; nothing further was changed.
    """
    environment = run.environment
    phase = environment.next_tls
    if phase is phase.end:
        return
    if run.is_check:
        _show(run, phase)
        return
    snapshot = wait.snapshot_after_stall(environment)
    if not is_interrupted(run, snapshot):
        _require_all(environment, snapshot)
    save_phase(environment.folder, phase)
    identity.publish(environment)
    certificates.install(run)
    apply(run, [role for role in run.roles if role.has_tls_fallback])
    begun_s = now_s()
    _change_servers(run, phase)
    apply(replace(run, environment=environment.with_tls(phase.end)), run.roles)
    if phase is TlsPhase.ADDING:
        for_each(
            environment.redis_nodes,
            lambda node: _close_plain_connections(environment, node, begun_s),
        )
    save_phase(environment.folder, phase.end)
    identity.publish(environment)


def confirm_clients(environment: Environment, snapshot: Snapshot, confirm: Confirm) -> None:
    """List the clients that a change would lock out, and ask for confirmation.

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
        f"will only be able to connect {kind}"
    )
    if not confirm(impact):
        raise ConfirmationNeeded(f"{impact}; add `--confirm {environment.topology.name}`")


def _show(run: ScriptRun, phase: TlsPhase) -> None:
    kind = "only TLS" if phase is TlsPhase.ADDING else "only plain connections"
    for node in run.environment.server_nodes:
        run.log(f"last: {node.name} accepts {kind}; its Sentinel restarts")
        run.step(node, STEP, lambda: None)


def _require_all(environment: Environment, snapshot: Snapshot) -> None:
    """Check that every server responds: one that comes back later could not replicate.

    Raises:
        NotApplicable: a server does not respond, or refuses commands.
    """
    direction = "on" if environment.topology.table(Access).tls else "off"
    if refusals := sole_refusals(snapshot):
        raise NotApplicable(f"TLS cannot be turned {direction} yet", *refusals)
    if silent := silent_servers(snapshot):
        raise NotApplicable(f"{', '.join(silent)} must answer before TLS is turned {direction}")


def _change_servers(run: ScriptRun, phase: TlsPhase) -> None:
    environment = run.environment
    snapshot = query.read_snapshot(environment)
    master = current_master.find_master(environment, snapshot)
    for node in sorted(environment.redis_nodes, key=lambda node: node.name == master):
        run.step(node, STEP, partial(_change_redis, environment, node, phase))
    for node in environment.sentinel_nodes:
        snapshot = query.read_snapshot(environment)  # a failover may have happened meanwhile
        master, begun_s = current_master.find_master(environment, snapshot), now_s()
        _install(run, node, SENTINEL_ROLE, master)
        if snapshot.master == master:  # otherwise none finds a master until all have changed
            # The first Sentinel cannot reach the others until they have changed too.
            certificates.wait_for_sentinels(environment, node, needs_quorum=False)
        pause_until(begun_s + RESTART_GAP_S)
    for state in query.read_snapshot(environment).masters:
        renew_links(environment, environment.nodes[state.name], Account("", ""), is_old=True)


def _change_redis(environment: Environment, node: Node, phase: TlsPhase) -> None:
    """Make a Redis accept only the new kind of connection, and save that in its file."""
    with node.journaled("provision", STEP), redis_client(environment, node) as client:
        for settings in _settings(environment, node, phase):
            try:
                send(client, "CONFIG", "SET", *settings)
            except redis.ResponseError as error:
                raise RedisHaError(f"refuses {settings[0]}: {error}", server=node.name) from None
        persist.rewrite_config(client, {}, node)


def _settings(environment: Environment, node: Node, phase: TlsPhase) -> Iterator[tuple[str, ...]]:
    """Yield the arguments of CONFIG SET in order.

    The certificates are set before the port that needs them, and a port is closed before its number
    is reused.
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
    """Install the files that a node's servers need after the change, which restarts them."""
    planned = run.environment.with_tls(run.environment.tls.phase.end)
    names = node.processes.of(role.name).names

    def install() -> None:
        files = provision_files.read_files(planned, node, master, [role])
        run.configure(Stage((Task(node.name, (role,), names, tuple(files)),)))

    gate.at_once(run.environment, Intent.IN_PLACE, run.log, [Stop(node, names)], install)


def _close_plain_connections(environment: Environment, node: Node, begun_s: float) -> None:
    """Close the client connections that were opened before the switch to TLS."""
    server = Server(node, REDIS, environment.redis_port(node))
    with server_connection(environment, server) as client:
        age_s, clients = now_s() - begun_s, filter(is_client, client.client_list())
        plain = [entry for entry in clients if int(entry["age"]) >= age_s]
        close_connections(server, client, plain)
