"""Other Redis instances on existing machines. Commands leave their processes and files alone.

Debian's `redis-server@NAME` shares /var/lib/redis and /etc/redis with our Redis. So scripts are
given the names of our data files, and a command refuses to run if another instance may use one.
"""

import re
from collections.abc import Iterator
from functools import partial

from redis_ha.cluster.judging import units
from redis_ha.cluster.reading.config_file import MANAGED
from redis_ha.concurrency import for_each
from redis_ha.errors import Diagnosis, RedisHaError
from redis_ha.nodes import Node, facts, unit_files, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.providers import ExistingMachines
from redis_ha.provision import stored_data
from redis_ha.provision.files import DATA
from redis_ha.roles.process import Process
from redis_ha.roles.redis import NAME as REDIS

SCRIPT = "provision/redis/other-instances.sh"
UNKNOWN_NAMES = "."
"""The script prints this for an instance with unknown settings that uses the data directory."""


def require_separate(environment: Environment, *, touches_data: bool = True) -> None:
    """Check that our servers and their data can be told apart from other instances.

    Raises:
        RedisHaError: they share a unit or a file.
    """
    if not isinstance(environment.provider, ExistingMachines):
        return
    find = partial(conflicts, environment, touches_data=touches_data)
    results = for_each(environment.server_nodes, lambda node: [*find(node)])
    if found := [conflict for result in results.values() for conflict in result]:
        raise RedisHaError(*found)


def conflicts(
    environment: Environment, node: Node, *, touches_data: bool = True
) -> Iterator[Diagnosis]:
    """Yield the units and the files of a node that another instance uses too."""
    for process in map(node.processes.named, not_installed(node)):
        # Check every name of the unit: an alias exists only while the unit is enabled.
        if facts.is_true(node, "systemctl", "is-active", "--quiet", *process.units):
            problem = f"redis-ha did not install the Redis that runs there: {process.units[-1]}"
            yield Diagnosis(problem, node=node.name, fix="nothing was changed")
    if not touches_data or not (used := used_names(environment, node)):
        return
    own = {*stored_data.own_names(environment, node), stored_data.UPLOAD_FOLDER}
    for name, instance in used.items():
        if name == UNKNOWN_NAMES:
            usage, fix = f"has unknown files in {node.path(DATA)}", "another `dir`"
        elif name in own:
            usage = f"also uses {node.path(DATA)}/{name}"
            fix = "a `dir` of its own, or its own `dbfilename` and `appenddirname`"
        elif name == node.processes.named(REDIS).config:
            usage, fix = f"includes {name}", "a copy of that file"
        else:
            continue
        yield Diagnosis(
            f"another Redis ({instance}) {usage}",
            node=node.name,
            fix=f"nothing was changed: give that instance {fix}, or disable it and move its "
            "configuration away; do not purge its package, which would delete the data of both",
        )


def foreign_units(node: Node) -> list[Diagnosis]:
    """Return the handwritten units that a first installation would take over."""
    servers = [*map(node.processes.named, not_installed(node))]
    return [*units.handwritten(node, servers, unit_files.read(node, servers))]


def not_installed(node: Node) -> tuple[str, ...]:
    """Return the servers of a node that have neither our configuration nor our drop-in."""
    servers = [process for process in node.servers if not process.adopted]
    paths = [path for process in servers for path in (process.config, *_drop_ins(node, process))]
    texts = node.read(*paths) if paths else {}
    return tuple(
        process.name
        for process in servers
        if MANAGED not in (texts[process.config] or "")
        and all(texts[path] is None for path in _drop_ins(node, process))
    )


def _drop_ins(node: Node, process: Process) -> list[str]:
    """Return the possible paths of our drop-in for the unit of a server, or for its template."""
    return [node.layout.drop_in_of(re.sub(r"@\d+", "@", unit)) for unit in process.units]


def used_names(environment: Environment, node: Node) -> dict[str, str]:
    """Return the names that other instances use in a node's data directory, with one user each."""
    if not (isinstance(environment.provider, ExistingMachines) and node.processes.of(REDIS)):
        return {}
    redis = node.processes.named(REDIS)
    flags = ("--config", redis.config, "--units", ",".join(redis.units))
    with uploaded(node, SCRIPT) as script:
        lines = script.run(*flags, *node.provision_flags()).stdout.splitlines()
    return dict(line.split("\t", 1) for line in lines)
