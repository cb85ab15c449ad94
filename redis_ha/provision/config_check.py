"""Check new configuration files before any is installed, also with a temporary server."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from redis_ha.cluster.reading import acl, config_file
from redis_ha.concurrency import for_each
from redis_ha.errors import CommandFailed, RedisHaError
from redis_ha.inventory import Inventory
from redis_ha.inventory.access import Access
from redis_ha.nodes import Node, uploaded
from redis_ha.provision import edited_templates
from redis_ha.provision.files import NodeFile, planned_texts
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles import BUILT_IN, redis, sentinel
from redis_ha.roles.adopted import is_adopted
from redis_ha.text import last_line

TRIAL_SCRIPT = "provision/redis/try.sh"
NO_MASTER_ADDRESS = "127.0.0.1 1"
"""A dummy address and port for the master, so that a trial Sentinel cannot contact the others."""
SCRIPT_SETTINGS = (("sentinel", "notification-script"), ("sentinel", "client-reconfig-script"))
"""Left out of a trial: the scripts may not be installed yet."""
REPLICA_OF = ("replicaof",)
"""Left out of a trial: a server that reads it and then `replicaof no one` starts a full sync from
the Redis on its own machine."""
TEMPLATES = {
    redis.NAME: "files/redis/redis.conf.j2",
    sentinel.NAME: "files/sentinel/redis-sentinel.conf.j2",
}


def require_complete_templates(topology: Inventory) -> None:
    """Refuse a template that has lost a line which every set needs."""
    if is_adopted(topology):  # its servers keep their own files
        return
    if (access := topology.table(Access)).wants_users is None:  # a new set then gets users
        topology = topology.with_tables(replace(access, users=()))
    texts = planned_texts(topology)
    for spec in topology.nodes:
        for process in topology.processes(spec).of(*TEMPLATES):
            text = texts[spec.name][process.name]
            if missing := edited_templates.missing_directives(topology, process.role, text):
                raise RedisHaError(
                    f"{TEMPLATES[process.role]} no longer has `{'`, `'.join(missing)}`, which "
                    "data, logins or the failover depend on; nothing was changed",
                    fix="put that back",
                )


def require_lines_in_use(files: Mapping[str, Sequence[NodeFile]]) -> None:
    """Refuse a template that has lost an added line, such as a module, which a server still has."""
    for name, node_files in files.items():
        for file in (file for file in node_files if file.is_managed):
            for key in config_file.dropped_from_template(file.text, file.current or ""):
                if key[0] in config_file.NEVER_DROPPED:
                    raise RedisHaError(
                        f"files/{file.target.file.source} has lost a line `{' '.join(key)}`, which "
                        "data or logins may depend on; no server was changed",
                        node=name,
                        fix=f"put it back, or first remove it from each server and its {file.path}",
                    )


def test_configs(run: ScriptRun, files: Mapping[str, Sequence[NodeFile]]) -> None:
    """Start a server with each changed configuration file, on all nodes in parallel.

    Nothing is installed.

    Raises:
        RedisHaError: a server rejects its file.
    """
    for_each(run.nodes, lambda node: _test_config(run, node, files[node.name]))


def _test_config(run: ScriptRun, node: Node, files: Sequence[NodeFile]) -> None:
    changed = [
        file
        for file in files
        if file.target.role.name in BUILT_IN  # the script starts only Redis and Sentinel
        if file.target.file.is_rewritten and file.affected_processes and file.differs
    ]
    if not changed:
        return
    texts = {
        f"try/{number}.conf": trial_config(file.new_text).encode()
        for number, file in enumerate(changed)
    }
    with uploaded(node, TRIAL_SCRIPT, texts) as script:
        options = [
            word
            for name, file in zip(texts, changed, strict=True)
            for word in (f"--{file.target.role.name}", f"{script.folder}/{name}")
        ]
        try:
            script.run(*options, *node.provision_flags())
        except CommandFailed as error:
            if not (reason := last_line(error.output).partition(": ")[2]):
                raise
            raise RedisHaError(run.environment.secrets.masked(reason), node=node.name) from None


def trial_config(text: str) -> str:
    """Return a version of a configuration that keeps the server from contacting any other.

    It omits the master and everything that a Sentinel has discovered. `aclfile` gets an absolute
    path, because the trial runs in a different directory from the real server.
    """
    lines = []
    for line in text.splitlines():
        key = config_file.read_line(line) or ()
        if key[:2] in config_file.LEARNED or key[:2] in SCRIPT_SETTINGS or key == REPLICA_OF:
            continue
        if key[:2] == config_file.MONITOR:
            words = line.split()
            lines.append(" ".join([*words[:3], NO_MASTER_ADDRESS, *words[5:]]))
        elif key == ("aclfile",):
            lines.append(f'aclfile "{acl.acl_file(text)}"')
        else:
            lines.append(line)
    return "".join(f"{line}\n" for line in lines)
