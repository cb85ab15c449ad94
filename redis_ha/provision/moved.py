"""Handle moved and cloned machines, whose servers are configured for another address.

Such a server cannot restart with its old file, and no other server can reach it. So it is stopped,
and the rest of the run starts it like any other stopped server. Its data are kept.
"""

import re
from functools import partial

from redis_ha.cluster.changing import gate, persist
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.reading import config_file
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.nodes import Node
from redis_ha.providers import ExistingMachines
from redis_ha.provision import current_master, files, machines
from redis_ha.provision.scripts import ScriptRun, skipped_in_check
from redis_ha.roles.sentinel import NAME as SENTINEL

ANNOUNCED = re.compile(r'^(?:replica-|sentinel )announce-ip "?([0-9a-fA-F.:]+)"?$', re.MULTILINE)
MEMBERSHIP = re.compile(r"^sentinel (myid|known-\S+) .*\n", re.MULTILINE)
"""The ID of a Sentinel, and the servers that it has discovered."""


def stop_servers(run: ScriptRun, snapshot: Snapshot) -> None:
    """Stop the services of machines whose address differs from the one in their files.

    Raises:
        RedisHaError: a machine does not have the inventory's address; nothing was stopped.
    """
    environment = run.environment
    if not (run.has_servers and isinstance(environment.provider, ExistingMachines)):
        return
    names = {name for name, _ in snapshot.silent}
    silent = [node for node in environment.server_nodes if node.name in names]
    former = for_each(silent, _former_address)
    moved = [node for node in silent if former[node.name]]
    for node in moved:
        machines.require_usable(environment, node)
        run.log(
            f"{node.name} is configured for {former[node.name]}: its servers will restart at "
            f"{node.address}"
        )
    if moved:
        _stop(run, snapshot, moved)


@skipped_in_check
def _stop(run: ScriptRun, snapshot: Snapshot, moved: list[Node]) -> None:
    stop = partial(machines.stop_services, moved, run.log)
    gate.at_once(run.environment, Intent.REMOVAL, run.log, map(Stop, moved), stop)
    master = current_master.find_master(run.environment, snapshot)
    for_each(moved, lambda node: _renew_sentinels(run, node, master))
    for node in moved:
        run.changes.add(node.name)


def _former_address(node: Node) -> str | None:
    """Return the address that a node's servers announce, if it differs from the node's."""
    if node.servers.adopted:
        return None
    texts = (text or "" for text in files.read_configs(node).values())
    found = ANNOUNCED.findall("\n".join(text for text in texts if config_file.MANAGED in text))
    return next((address for address in found if address != node.address), None)


def _renew_sentinels(run: ScriptRun, node: Node, master: str) -> None:
    """Give a node's Sentinels their own IDs. On a clone they still have the original's."""
    for process in node.processes.of(SENTINEL):
        if text := persist.read_config_file(node, process.config):
            own = files.initial_sentinel_config(run.environment, node, process, master)
            persist.replace_config(node, process.config, MEMBERSHIP.sub("", text) + own)
