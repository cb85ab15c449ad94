"""Remove redis-ha from existing machines. Redis and Sentinel keep running."""

from collections.abc import Iterator
from dataclasses import replace

from redis_ha import roles, secrets, state
from redis_ha.cluster.changing import persist, wait
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading.certificates import served_certificates
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.cluster.reading.patience import patient
from redis_ha.cluster.state import RedisState
from redis_ha.concurrency import for_each, for_reachable
from redis_ha.guard import history, mark
from redis_ha.inventory.access import Access
from redis_ha.nodes import Node, audit, facts, neighbours, uploaded
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import HOSTS, Log
from redis_ha.provision import hooks
from redis_ha.provision.access import firewall
from redis_ha.provision.scripts import run_script
from redis_ha.roles.guard import CANDIDATE
from redis_ha.roles.layout import DEFAULT_LAYOUT
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.redis import Syncing, syncing
from redis_ha.roles.role import Role
from redis_ha.roles.sentinel import NAME as SENTINEL

LEAVE = "provision/redis/leave.sh"
REPLACED = f"{DEFAULT_LAYOUT.state}/replaced"
"""The copies of the files that `provision` has replaced."""


@patient()
def leave(environment: Environment, log: Log, *, opens_ports: bool, is_check: bool) -> None:
    """Remove the guard with its mark and history, the scripts and the drop-ins. No server restarts.

    The next run resumes an interrupted one.

    Args:
        opens_ports: also remove the firewall.
        is_check: change nothing, and log what would be removed.

    Raises:
        CheckFailed, TimedOut: the set is not healthy; nothing was changed. A Redis that is down
            would stay held.
    """
    snapshot = wait.wait_healthy(environment, wait.STUCK_S)
    saved = persist.read_saved(environment, snapshot)
    if opens_ports:
        access = replace(environment.topology.table(Access), allow_from=())
        firewall.apply(environment.with_tables(access), lambda _: None, log, is_check=is_check)
    for role, remove in _removable_roles():  # first: a monitor would report the missing guards
        for node in environment.nodes_with(role.name):
            remove(node, log, is_check=is_check)
    for node in environment.server_nodes:
        _remove_files(environment, node, log, is_check=is_check)
    for node in environment.redis_nodes:
        _remove_history(node, log, is_check=is_check)
    if syncing(environment.topology) is Syncing.REPLICAS:
        log("sets `appendfsync everysec` on all servers: a power cut can lose the last second")
    log(f"removes the function library {mark.LIBRARY} from the data")
    if is_check:
        return
    for_each(snapshot.nodes, lambda state: _release(environment, state))
    persist.save_role(environment, saved)
    _remove_mark(environment)
    (environment.folder / state.APPLIED).unlink(missing_ok=True)
    state.forget(environment.topology.name, HOSTS)


def remove_unlisted_roles(environment: Environment, log: Log) -> None:
    """Remove the roles that machines have lost, as far as these roles can be removed."""

    def remove_all(node: Node) -> None:
        for role, remove in _removable_roles():
            if not role.is_on(node.spec):
                remove(node, log, is_check=False)

    for_reachable([node for node in environment.nodes.values() if node.is_machine], remove_all)


def _removable_roles() -> Iterator[tuple[Role, hooks.Removal]]:
    for role in roles.registry().values():
        if remove := hooks.REMOVE.of(role.name):
            yield role, remove


def _remove_files(environment: Environment, node: Node, log: Log, *, is_check: bool) -> None:
    shared = ("--keep-shared",) if neighbours.on_node(environment, node) else ()
    with uploaded(node, LEAVE) as script:
        run_script(node, script, (*shared, "--check") if is_check else shared, lambda _: None, log)
    if not is_check:
        neighbours.deregister(node)


def _release(environment: Environment, state: RedisState) -> None:
    """Set what a Redis needs without a guard. An adopted one gets its own priority back."""
    node, priority = environment.node(state.name), state.priority
    if priority and not node.servers.adopted:
        priority = CANDIDATE
    with redis_client(environment, node) as client:
        send(client, "CONFIG", "SET", "replica-priority", str(priority), *state.login)
        if syncing(environment.topology) is Syncing.REPLICAS:  # nothing would follow its role
            send(client, "CONFIG", "SET", "appendfsync", "everysec")


def _remove_mark(environment: Environment) -> None:
    master = environment.node(health.require_master(wait.wait_healthy(environment)))
    with redis_client(environment, master) as client:
        if send(client, "FUNCTION", "LIST", "LIBRARYNAME", mark.LIBRARY):
            send(client, "FUNCTION", "DELETE", mark.LIBRARY)


def irreversible(environment: Environment) -> Iterator[str]:
    """Yield the effects of `leave` that cannot be undone."""
    if any(_histories(node) for node in environment.redis_nodes):
        yield "the history is deleted for good, so no earlier mistake can be undone"
    if environment.tls.is_used:
        yield f"redis-ha cannot manage this set again, because `{CMD} adopt` does not support TLS"


def remaining(environment: Environment, *, opens_ports: bool) -> Iterator[str]:
    """Yield what `leave` does not remove."""
    handled = {REDIS, SENTINEL, *(role.name for role, _ in _removable_roles())}
    for node in environment.nodes.values():
        if others := [role for role in node.spec.roles if role not in handled]:
            yield f"{node.name} keeps {', '.join(others)}: clients may depend on it"
        if not opens_ports and firewall.installed_rules(node):
            yield f"{node.name} keeps its firewall; `{CMD} leave --open-ports` removes it"
    for node in environment.redis_nodes:
        if names := [name for name in _data_files(node) if ".replaced-" in name]:
            yield f"{node.name} keeps replaced data in {node.layout.data}: {', '.join(names)}"
    if environment.phase is not Phase.ONE_PASSWORD:
        yield "the ACL users stay, including the ones that redis-ha created"
    if environment.tls.is_used:
        ends = [
            certificate.until
            for certificate in served_certificates(environment)
            if certificate.until
        ]
        when = f" before {min(ends):%Y-%m-%d}" if ends else ""
        yield f"TLS stays on: renew the certificates yourself{when}"
    replaced = environment.topology.layout.path(REPLACED)
    yield f"each machine keeps {audit.LOG}, and earlier files with passwords in {replaced}"
    yield f"the passwords stay in {environment.folder / secrets.FILE}"


def _data_files(node: Node) -> list[str]:
    """Return the names in a node's data directory."""
    return facts.listing(node, "ls", node.layout.data)


def _remove_history(node: Node, log: Log, *, is_check: bool) -> None:
    """Remove the history: it contains deleted data, and nothing prunes it without the guard."""
    for name in _histories(node):
        path = f"{node.layout.data}/{name}"
        log(f"{node.name}: removes {path}")
        if not is_check:
            node.run("rm", "-rf", path, sudo=True)


def _histories(node: Node) -> list[str]:
    """Return the directories that hold a node's history and the files of an unfinished undo."""
    return sorted({history.FOLDER, history.UNDO_FOLDER} & {*_data_files(node)})
