"""The guard's template variables, its requirements on adopted servers, and its obsolete files."""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from redis_ha.cluster.judging import handover_obstacles
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.errors import NotApplicable, ServerRefused, Unreachable
from redis_ha.guard import mark
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision import hooks, linked_folders
from redis_ha.provision.files import NodeFile
from redis_ha.roles.guard import OLD_NOTE, STATE
from redis_ha.roles.layout import DEFAULT_LAYOUT
from redis_ha.roles.users import DEFAULT, GUARD

CONFIG_NAME = "guard.conf"
OLD_SCRIPTS = ("guard.sh", "check-data.sh", "block-promotion.sh", "transactions.py")
RIGHTS = {
    "+info": "INFO",
    "+fcall_ro": " ".join(mark.READ),
    "+function|load": "FUNCTION LOAD code",
    "+wait": "WAIT 1 1",
    "+client|setname": "CLIENT SETNAME guard",
    "+client|list": "CLIENT LIST",
    "+client|kill": "CLIENT KILL TYPE replica",
    "+config|get": "CONFIG GET masteruser",
    "+config|set": "CONFIG SET masteruser held",
    "+multi": "MULTI",
    "+exec": "EXEC",
    "+replicaof": "REPLICAOF NO ONE",
}
"""The ACL rights that the guard needs on Redis, each with a sample command."""
HANDOVER_RIGHTS = handover_obstacles.RIGHTS["redis"]
VOTE_RIGHT = "+sentinel|is-master-down-by-addr"
SENTINEL_RIGHTS = (
    "+client|setname +sentinel|get-master-addr-by-name +sentinel|master +sentinel|replicas "
    "+sentinel|failover +sentinel|reset +sentinel|sentinels +sentinel|myid +publish "
    "&__sentinel__:hello"
)


@hooks.FACTS.offer
def facts(environment: Environment, node: Node) -> dict[str, str | None]:
    """Return the real data folder, which the guard's sandbox has to admit."""
    del environment
    return linked_folders.read_facts(node)


@hooks.VARIABLES.offer
def variables(
    environment: Environment, node: Node, files: Mapping[str, str | None]
) -> Mapping[str, object]:
    """Return the servers (preferred master first), the Sentinels, and the guard's folders."""
    servers = sorted(environment.redis_nodes, key=lambda node: node.spec.priority)
    return {
        "servers": [server.address for server in servers],
        "sentinels": [
            f"{node.address}:{port}"
            for node in environment.sentinel_nodes
            for port in node.spec.sentinels
        ],
        "state": node.path(STATE),
        "real_data": files.get(linked_folders.REAL_DATA) or node.layout.data,
    }


def requirements(environment: Environment) -> Iterator[str]:
    """Yield what a new guard adds to an adopted server besides files, and what it needs there."""
    redis, sentinel = (_user(environment, role) for role in ("redis", "sentinel"))
    yield f"the guard adds its mark to the data: the function library {mark.LIBRARY}, and no key"
    yield "the guard needs Python 3.9 or newer; without it, the package python3 is installed"
    yield f"the guard logs in to Redis as {redis}, and needs {' '.join(_rights(environment))}"
    vote = f" {VOTE_RIGHT}" if environment.topology.sentinel.handover else ""
    yield f"the guard logs in to the Sentinels as {sentinel}, and needs {SENTINEL_RIGHTS}{vote}"


def _rights(environment: Environment) -> dict[str, str]:
    return RIGHTS | HANDOVER_RIGHTS if environment.topology.sentinel.handover else RIGHTS


def _user(environment: Environment, role: str) -> str:
    return environment.accounts.of(role, GUARD).user or DEFAULT


def missing_rights(environment: Environment, node: Node) -> list[str]:
    """Describe the rights that an adopted Redis denies its guard; empty if it does not respond."""
    user = _user(environment, "redis")
    if not (rules := denied_rules(environment, node, user, _rights(environment))):
        return []
    return [f"the guard needs `ACL SETUSER {user} {rules}`, and these commands must not be renamed"]


def denied_rules(environment: Environment, node: Node, user: str, rights: Mapping[str, str]) -> str:
    """Return the rules whose sample command a Redis denies a user; none if it does not respond."""
    with suppress(ServerRefused, Unreachable), redis_client(environment, node) as client:
        pipeline = client.pipeline(transaction=False)
        for command in rights.values():
            send(pipeline, "ACL", "DRYRUN", user, *command.split())
        replies = zip(rights, pipeline.execute(raise_on_error=False), strict=True)
        return " ".join(rule for rule, reply in replies if reply != "OK")
    return ""


def require_rights(environment: Environment, node: Node) -> None:
    """Check the guard's rights on an adopted Redis, which would otherwise stay held at a start.

    Raises:
        NotApplicable: a right is missing.
    """
    if node.servers.adopted:
        for problem in missing_rights(environment, node):
            raise NotApplicable(problem, node=node.name)


def history_hours(config: str | None) -> int:
    """Return the value of `backup.history_hours` in a guard's configuration file."""
    match = re.search(r"^history_hours (\d+)$", config or "", re.MULTILINE)
    return int(match[1]) if match else 0


def history_losses(files: Mapping[str, Sequence[NodeFile]]) -> Iterator[str]:
    """Yield a line for each loss of history that the guards' new files would cause."""
    losses = defaultdict(list)
    for name, node_files in files.items():
        for file in node_files:
            if file.path.endswith(f"/{CONFIG_NAME}"):
                old, new = map(_kept_hours, (file.current, file.text))
                if new < old:
                    losses[old, new].append(name)
    for (old, new), names in losses.items():
        loss = f"is shortened to {new} h: older writes are deleted" if new else "is deleted"
        yield f"{', '.join(names)}: the history of {old} h {loss}"


def _kept_hours(config: str | None) -> int:
    """Return the hours of history that a guard keeps: none without an append-only file."""
    return 0 if "appendonly no" in (config or "").splitlines() else history_hours(config)


def remove_old_files(node: Node) -> None:
    """Remove the scripts and the guard's note that earlier releases left behind."""
    scripts = (f"{DEFAULT_LAYOUT.scripts}/{name}" for name in OLD_SCRIPTS)
    node.run("rm", "-f", *map(node.path, (*scripts, OLD_NOTE)), sudo=True)
