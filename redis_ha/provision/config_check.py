"""Check configuration files before a server needs them, also with a temporary server."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from redis_ha.cluster.reading import acl, config_file
from redis_ha.concurrency import for_each
from redis_ha.errors import CommandFailed, RedisHaError
from redis_ha.inventory import Inventory
from redis_ha.inventory.access import Access
from redis_ha.nodes import Node, uploaded
from redis_ha.places import CMD
from redis_ha.provision import edited_templates, pending_edits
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
TLS_LINE = re.compile(r"^tls-.*", re.MULTILINE)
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
    changed = _changed_configs(files)
    if reason := refusal(node, [(file.target.role.name, file.new_text) for file in changed]):
        fix = _revert_advice(run.environment.topology, node, changed)
        raise RedisHaError(run.environment.secrets.masked(reason), node=node.name, fix=fix)


def _changed_configs(files: Sequence[NodeFile]) -> list[NodeFile]:
    return [
        file
        for file in files
        if file.target.role.name in BUILT_IN  # the script starts only Redis and Sentinel
        if file.target.file.is_rewritten and file.affected_processes and file.differs
    ]


def require_valid_directives(run: ScriptRun, node: Node) -> None:
    """Refuse a directive of the inventory that the installed server of a node rejects.

    A file may also fail for lack of a package, a folder or a certificate. The run installs those,
    and `test_configs` then has the last word.
    """
    topology = run.environment.topology
    if not (topology.redis.directives or topology.sentinel.directives):
        return
    texts = pending_edits.installed_configs(node)
    if not any(_new_lines(topology, node.servers.named(name).role, texts[name]) for name in texts):
        return
    changed = _changed_configs(run.read_files(node, topology.first_master.name))
    reason = refusal(node, [(file.target.role.name, file.new_text) for file in changed])
    if reason and (fix := _revert_advice(topology, node, changed)):
        raise RedisHaError(run.environment.secrets.masked(reason), node=node.name, fix=fix)


def require_startable(run: ScriptRun, node: Node, *, with_tls: bool = True) -> None:
    """Check that the running servers of a node would start again with the files that they have.

    Args:
        with_tls: also test their certificates.
    """
    servers = node.servers.of(*(role.name for role in run.roles if role.name in TEMPLATES))
    if not servers.names:
        return
    texts = node.read(*(node.path(server.config) for server in servers))
    for server in servers:
        path = node.path(server.config)
        text = texts[path] if with_tls else TLS_LINE.sub("", texts[path] or "")
        reason = refusal(node, [(server.role, text)]) if text else ""
        # A missing data folder is left to the gate, which knows what that means for the data.
        if reason and "'dir " not in reason and node.units.is_active(server.name):
            raise RedisHaError(
                f"{run.environment.secrets.masked(reason)}; it was left running",
                node=node.name,
                fix=f"correct {path} (`{CMD} up` puts back missing files), and repeat the command",
            )


def refusal(node: Node, configs: Sequence[tuple[str, str]]) -> str:
    """Start a temporary server for each role and text. Return the first one's error, if any."""
    if not configs:
        return ""
    texts = {
        f"try/{number}.conf": trial_config(text).encode()
        for number, (_, text) in enumerate(configs)
    }
    with uploaded(node, TRIAL_SCRIPT, texts) as script:
        options = [
            word
            for name, (role, _) in zip(texts, configs, strict=True)
            for word in (f"--{role}", f"{script.folder}/{name}")
        ]
        try:
            script.run(*options, *node.provision_flags())
        except CommandFailed as error:
            if not (reason := last_line(error.output).partition(": ")[2]):
                raise
            return reason
    return ""


def _revert_advice(topology: Inventory, node: Node, files: Sequence[NodeFile]) -> str:
    keys = sorted({key for file in files for key in _refused_keys(topology, node, file)})
    return f"correct or revert {pending_edits.quoted(keys)} in {topology.path}" if keys else ""


def _refused_keys(topology: Inventory, node: Node, file: NodeFile) -> list[str]:
    """Try the new directives of a file one by one: Redis 8 does not quote an unknown one."""
    role = file.target.role.name
    new = _new_lines(topology, role, file.current or "")
    rest = [line for line in file.new_text.splitlines() if line not in new.values()]

    def is_refused(*lines: str) -> bool:
        return bool(refusal(node, [(role, "\n".join([*rest, *lines]))]))

    return [key for key in new if is_refused(new[key])] if new and not is_refused() else []


def _new_lines(topology: Inventory, role: str, installed: str) -> dict[str, str]:
    """Return the lines of the inventory's directives that a file lacks, by their keys."""
    directives = (topology.redis if role == redis.NAME else topology.sentinel).directives
    return {
        f"{role}.directives.{name}": line
        for name, line in zip(directives, redis.directive_lines(directives), strict=True)
        if not config_file.parse_config(line).items() <= config_file.parse_config(installed).items()
    }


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
