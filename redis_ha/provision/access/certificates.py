"""Install certificates on the nodes, and make running servers use them.

Redis can reload its certificate. Sentinel needs a restart, so the nodes change one at a time.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

import redis

from redis_ha import roles
from redis_ha.cluster.changing import gate, hung, wait
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.certificates import served_certificates
from redis_ha.cluster.reading.client import Server, redis_client, send
from redis_ha.cluster.reading.config_file import has_tls
from redis_ha.cluster.reading.liveness import Liveness
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import NoAnswer, RedisHaError
from redis_ha.inventory.access import ON_NODES, Access
from redis_ha.kinds import Kind
from redis_ha.nodes import Node, identity, read_from_all
from redis_ha.nodes.certificates import Store, join_authorities, require_not_older
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.own_certificates import read_own, strict_warning
from redis_ha.nodes.tls import NODE_CA, NODE_CERTIFICATE
from redis_ha.places import CMD
from redis_ha.provision import application_servers, run_hooks
from redis_ha.provision.access import node_certificates
from redis_ha.provision.files import NodeFile, TargetFile
from redis_ha.provision.plan import Stage, Task, optional_roles
from redis_ha.provision.scripts import ScriptRun, skipped_in_check
from redis_ha.roles import PROXY
from redis_ha.roles.file import File, Then
from redis_ha.roles.layout import HAPROXY_CONFIG
from redis_ha.roles.redis import ACCOUNT, CONFIG
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.role import Role
from redis_ha.roles.sentinel import NAME as SENTINEL

ROLE = Role(name="certificates")
"""A placeholder role for the certificate files, which belong to no real role."""
CA = File("", NODE_CA, then=Then.RESTART)
CLIENT_CA = replace(CA, then=Then.RELOAD)
PAIR = File("", NODE_CERTIFICATE, mode=0o640, group=ACCOUNT, then=Then.RESTART)
NEW_CA = "a new CA"
REACHABLE_FLAGS = ("master",)
"""The flags that a Sentinel shows for a master that it can reach."""
REJECTED = (Kind.CERTIFICATE, Kind.UNTRUSTED)
"""The problems of a certificate that the other servers reject as well."""


def store_of(environment: Environment) -> Store:
    """Return the certificate store of an environment."""
    topology = environment.topology
    name = topology.table(Access).certificates
    own = None if name in ("", ON_NODES) else topology.path.parent / name
    return Store(environment.folder, topology.name, own)


def check(environment: Environment) -> None:
    """Validate the certificates that redis-ha does not issue itself. Change nothing.

    Raises:
        RedisHaError: a certificate is not valid for its node.
    """
    store, access = store_of(environment), environment.topology.table(Access)
    if store.own:
        _, pairs = read_own(store.own, environment.server_nodes)
        for name, installed in read_from_all(environment.server_nodes, NODE_CERTIFICATE).items():
            require_not_older(environment.nodes[name], pairs[name], installed)
    elif access.certificates == ON_NODES:
        for_each(environment.server_nodes, node_certificates.read_serial)


def install(run: ScriptRun) -> None:
    """Install the certificates on all nodes, and make running servers use them.

    A node keeps a valid certificate that redis-ha issued; missing ones are created. If the CA
    changes, every program first trusts both CAs, then the servers get their new certificates, and
    finally the old CA is removed. Without TLS this does nothing.

    Raises:
        RedisHaError: a certificate from the operator is invalid, and nothing was changed; or a
            server rejects its certificate, and the other nodes keep theirs.
    """
    environment = run.environment
    if not environment.tls.is_used:
        return
    store = store_of(environment)
    if environment.topology.table(Access).certificates == ON_NODES:
        _reload_renewed(run, store)
        return
    if store.own and (warning := strict_warning(store.own, environment.server_nodes)):
        run.log(warning)
    drops_old_ca = _change_authorities(run, store)
    _install(run, store, [*environment.nodes.values()] if drops_old_ca else run.nodes)


@skipped_in_check
def _change_authorities(run: ScriptRun, store: Store) -> bool:
    """Complete the store. Return True if the nodes now trust an old CA that is to be removed."""
    environment = run.environment
    follow_nodes(environment, store)
    wanted = join_authorities(store.complete(environment.server_nodes))
    both = join_authorities(store.trusted, wanted)
    if store.trusted and both != join_authorities(store.trusted):
        application_servers.require_no_lockout(environment, NEW_CA)
    if both != wanted:
        nodes = [*environment.nodes.values()]
        _trust(run, store, both)
        _install(run, store, nodes, only_ca=True)
        _install(run, store, nodes)
    _trust(run, store, wanted)
    return both != wanted


def follow_nodes(environment: Environment, store: Store) -> None:
    """Update the store with the certificates that are installed on the nodes."""
    for name, installed in read_from_all(environment.server_nodes, NODE_CERTIFICATE).items():
        store.follow(environment.nodes[name], installed)


def _trust(run: ScriptRun, store: Store, authorities: str) -> None:
    """Change the CAs that clients trust. The store comes last, so that a failure is retried."""
    if store.trusted and join_authorities(store.trusted) != authorities:
        # Also the roles outside this run: they need a new CA before any server uses it.
        for role in optional_roles(run.environment):
            if install_authorities := run_hooks.INSTALL_AUTHORITIES.of(role.name):
                install_authorities(run, authorities)
    store.trust(authorities)
    identity.publish(run.environment)


@skipped_in_check
def _reload_renewed(run: ScriptRun, store: Store) -> None:
    """Make the servers use certificates that another tool has installed on the nodes."""
    environment = run.environment
    _trust(run, store, node_certificates.read_authorities(environment))
    for node in environment.redis_nodes:
        reload(environment, node)
    for node, process in node_certificates.outdated_sentinels(environment):
        restart = partial(run.step, node, process, partial(node.units.restart, process))
        gate.at_once(environment, Intent.IN_PLACE, run.log, [Stop(node, [process])], restart)
        wait_for_sentinels(environment, node)


def _install(run: ScriptRun, store: Store, nodes: Sequence[Node], *, only_ca: bool = False) -> None:
    """Update all nodes at once, or one at a time if running Sentinels have to restart.

    With an expired certificate all change at once: they cannot reach each other until then.
    """
    environment = run.environment
    nodes = [node for node in nodes if not all(role.keeps_own_ca for role in roles.of(node.spec))]
    tasks = for_each(nodes, lambda node: _task(node, store, only_ca=only_ca)).values()
    restarting = [task for task in tasks if task.changed_files and task.processes]
    is_changing = any(task.changed_files and environment.node(task.node).servers for task in tasks)
    if is_changing and not run.is_check:
        hung.require_none(environment)
    served = served_certificates(environment) if restarting else []
    problems = [entry.diagnosis.kind for entry in served if entry.diagnosis]
    if any(kind in REJECTED for kind in problems):
        restarting = []
    # Beside stopped servers, a Sentinel may have no master or no quorum to return to.
    before = query.read_snapshot(environment) if restarting and problems else None
    stages = [tuple(task for task in tasks if task not in restarting)]
    for stage in filter(None, [*stages, *((task,) for task in restarting)]):
        _configure(run, stage, saving=() if problems or run.is_check else restarting)
        _activate(run, stage, restarting, before)


@skipped_in_check
def _activate(
    run: ScriptRun, stage: Sequence[Task], restarting: Sequence[Task], before: Snapshot | None
) -> None:
    """Have the servers load their new files, and wait for the restarted Sentinels."""
    for task in stage:
        node = run.environment.nodes[task.node]
        reload(run.environment, node)
        if task in restarting and node.servers and (not before or _are_ready(node, before)):
            wait_for_sentinels(run.environment, node)


def _configure(run: ScriptRun, tasks: tuple[Task, ...], saving: Sequence[Task]) -> None:
    """Run tasks, of which `saving` restart Sentinels that this machine can ask to save first."""
    environment, install = run.environment, partial(run.configure, Stage(tasks))
    stops = (
        Stop(environment.node(task.node), task.processes, saves=task in saving) for task in tasks
    )
    gate.at_once(environment, Intent.IN_PLACE, run.log, stops, install)


def _task(node: Node, store: Store, *, only_ca: bool) -> Task:
    """Return the installation task for a node, with the running processes that already use TLS."""
    configs = {
        process.name: node.path(process.config) for process in node.processes.of(SENTINEL, PROXY)
    }
    haproxy = node.path(HAPROXY_CONFIG)
    texts = node.read(node.path(NODE_CA), node.path(NODE_CERTIFICATE), haproxy, *configs.values())
    if PROXY in configs and texts[haproxy]:
        configs[PROXY] = haproxy
    names = [
        name for name, path in configs.items() if node.layout.path(NODE_CA) in (texts[path] or "")
    ]
    users = tuple(sorted(node.units.active(*names))) if names else ()
    sentinels = tuple(name for name in users if name in node.processes.of(SENTINEL).names)
    trusted = CA if sentinels else CLIENT_CA
    files = [_file(node, trusted, store.trusted, texts, users)]
    if node.servers and not only_ca:
        installed = texts[node.path(NODE_CERTIFICATE)] or ""
        pair = installed if store.can_reuse(node, installed) else store.text_for(node)
        files.append(_file(node, PAIR, pair, texts, sentinels))
    return Task(node.name, (ROLE,), users, tuple(files))


def _file(
    node: Node, file: File, text: str, texts: dict[str, str | None], processes: tuple[str, ...]
) -> NodeFile:
    current = texts[node.path(file.path)]
    target = TargetFile(ROLE, file, file.path, None).within(node.layout)
    return NodeFile(target, text, current, processes_to_restart=processes)


def reload(environment: Environment, node: Node) -> None:
    """Make a running Redis with TLS reload its certificate. Connections stay open.

    A hung Redis is skipped: it reads the files when it restarts.

    Raises:
        RedisHaError: Redis rejects the files, and keeps using the old ones.
    """
    if not node.processes.of(REDIS):
        return
    path = node.path(CONFIG.format(process=REDIS))
    text = node.read(path)[path] or ""
    # A Redis whose port changes will restart, and read the files then.
    has_port = str(environment.redis_port(node)) in identity.PORT_LINE.findall(text)
    if not (has_tls(text) and has_port and node.units.is_active(REDIS)):
        return
    server = Server(node, REDIS, environment.redis_port(node))
    state = gate.ask(environment, server, partial(_set_files, environment, node))
    if state not in (None, Liveness.HUNG, Liveness.STOPPED):
        raise NoAnswer(f"{state}, so it has not reloaded its certificate", server=node.name)


def _set_files(environment: Environment, node: Node) -> None:
    pair, trusted = node.path(NODE_CERTIFICATE), node.path(NODE_CA)
    with redis_client(environment, node) as client:
        try:
            # Set both in one command, because Redis checks that the key matches the certificate.
            send(client, "CONFIG", "SET", "tls-cert-file", pair, "tls-key-file", pair)
            send(client, "CONFIG", "SET", "tls-ca-cert-file", trusted)
        except redis.ResponseError as error:
            raise RedisHaError(f"refuses its new certificate: {error}", server=node.name) from None


def wait_for_sentinels(environment: Environment, node: Node, *, needs_quorum: bool = True) -> None:
    """Wait until a node's Sentinels reach the master, and enough peers for a failover.

    Raises:
        RedisHaError: they do not in time; the other nodes are unchanged.
    """
    are_ready = partial(_are_ready, node, needs_quorum=needs_quorum)
    if not are_ready(wait.wait_for(environment, are_ready)):
        raise RedisHaError(
            f"the Sentinel on {node.name} cannot reach the others after its restart; "
            f"check its log with `{CMD} logs.sentinel`"
        )


def _are_ready(node: Node, snapshot: Snapshot, *, needs_quorum: bool = True) -> bool:
    return all(
        (sentinel.quorum_ok or not needs_quorum)
        and sentinel.master_seen
        and sentinel.master_seen.flags == REACHABLE_FLAGS
        for sentinel in snapshot.sentinels
        if sentinel.node == node.name
    )
