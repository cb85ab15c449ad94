"""What `up` does for the proxy besides installing its files."""

import re
from collections.abc import Mapping
from dataclasses import replace

from redis_ha.errors import NotStarted, RedisHaError
from redis_ha.nodes import Node, read_file
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import haproxy
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.role import CONFIG, FORMER_CONFIG, NAME
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines
from redis_ha.provision import hooks

STATUS_PORT = re.compile(r'"status_port": (\d+)')


@hooks.IS_ESSENTIAL.offer
def is_essential(environment: Environment) -> bool:
    """Return True if `up` must fail without this role: production applications need it."""
    return isinstance(environment.provider, ExistingMachines)


@hooks.REQUIRE_SOURCES.offer
def require_sources(environment: Environment) -> None:
    """Check that no template would be ignored, before `up` changes any server."""
    if environment.nodes_with(NAME):
        haproxy.require_no_template()


@hooks.VARIABLES.offer
def variables(
    environment: Environment, node: Node, files: Mapping[str, str | None]
) -> Mapping[str, object]:
    """Return the template variables of the proxy."""
    del files
    haproxy.require_no_template()
    port = environment.topology.redis.port
    return {
        "listen": proxy_service.address(node),
        "grace_s": f"{proxy_service.grace_s(environment.topology):g}",
        "servers": [_entry(server.name, server, port) for server in environment.redis_nodes],
        "sentinels": [
            _entry(f"{server.name}-{port}" if position else server.name, server, port)
            for server in environment.sentinel_nodes
            for position, port in enumerate(server.spec.sentinels)
        ],
    }


def _entry(name: str, node: Node, port: int) -> Mapping[str, object]:
    return {"name": name, "address": node.address, "port": port}


@hooks.SETTLE.offer
def settle(environment: Environment, node: Node) -> None:
    """Wait until the proxy works with its new files, and has finished its first checks.

    Raises:
        NotStarted: it refuses its configuration; the previous one has been restored.
        TimedOut: it runs, but has no result.
    """
    if node.name in environment.provider.pending_restarts().after:
        return  # its old command line still runs
    former = node.path(FORMER_CONFIG)
    port = STATUS_PORT.search(read_file(node, FORMER_CONFIG) or "")
    try:
        proxy_service.wait_ready(environment, node, int(port[1]) if port else None)
    except NotStarted as error:
        # A proxy that was not running has no previous file.
        if node.run("mv", "-f", former, node.path(CONFIG), sudo=True, check=False).ok:
            _send_reload(node)  # it then forgets the error
            error.revise(
                lambda it: replace(it, problem=f"{it.problem}; restored the previous file")
            )
        raise
    node.run("rm", "-f", former, sudo=True)


@hooks.RUNS_OLD_PROGRAM.offer
def runs_old_program(environment: Environment, node: Node) -> bool:
    """Return True if the proxy's files or its Python were replaced after it loaded them."""
    try:
        return proxy_service.read_status(environment, node).runs_old_program
    except RedisHaError:
        if node.units.is_active(NAME) and not haproxy.is_on(node):
            raise
        return False


@hooks.RELOAD.offer
def reload(environment: Environment, node: Node) -> None:
    """Make the proxy run its installed program, and wait until it has checked all servers.

    Raises:
        RedisHaError: the new program does not start.
    """
    _send_reload(node)
    proxy_service.wait_ready(environment, node)
    if runs_old_program(environment, node):
        fix = f"`{CMD} logs.proxy` has the reason"
        raise NotStarted("the proxy still runs its old program", node=node.name, fix=fix)


def _send_reload(node: Node) -> None:
    if not node.units.is_active(NAME):
        return
    if node.is_machine:
        node.run("systemctl", "reload", node.processes.named(NAME).unit, sudo=True)
    else:
        node.run("kill", "-HUP", str(node.units.pid(NAME)))
