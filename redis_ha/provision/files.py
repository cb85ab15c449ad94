"""The files of roles: the rendered text, and the current text on each node."""

import difflib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache, cached_property
from hashlib import sha1
from typing import Any

from redis_ha import migrations, roles
from redis_ha.cluster.reading import acl_rules, config_damage, config_file, own_master
from redis_ha.errors import NotApplicable
from redis_ha.inventory import Inventory, NodeSpec, applied
from redis_ha.inventory.access import Access
from redis_ha.inventory.model import tables
from redis_ha.inventory.networks import placeholder_address
from redis_ha.nodes import Node, read_from_all, unit_files
from redis_ha.nodes.accounts import Accounts, Phase
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.facts import describe
from redis_ha.nodes.identity import INVENTORY
from redis_ha.nodes.tls import NODE_CA, NODE_CERTIFICATE, Tls, TlsPhase
from redis_ha.provision import edited_templates, hooks, linked_folders
from redis_ha.roles.file import File
from redis_ha.roles.layout import DEFAULT_LAYOUT, Layout
from redis_ha.roles.process import Process, Processes
from redis_ha.roles.redis import DROP_IN, FOLDER, directive_lines
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.role import Role
from redis_ha.roles.sentinel import NAME as SENTINEL
from redis_ha.roles.users import DEFAULT, secret
from redis_ha.secrets import Secrets, names
from redis_ha.templates import read_source, render
from redis_ha.version import Version, printed

DATA = DEFAULT_LAYOUT.data
DUE = f"{DEFAULT_LAYOUT.state}/due"
"""Where provision/common/role.sh records pending restarts and reloads, one file per process."""
MYID = "sentinel myid"
FileTexts = dict[str, str | None]


@dataclass(frozen=True)
class RenderContext:
    """The node that files are rendered for. It may exist only in an inventory.

    Args:
        accounts: the logins of the programs; also a template variable.
        tls: the TLS state of connections; also a template variable.
        variables: the other template variables.
        server_version: returns the version of the node's server, or None if it is unknown.
    """

    topology: Inventory
    spec: NodeSpec
    processes: Processes
    is_machine: bool
    accounts: Accounts
    tls: Tls
    variables: Mapping[str, object]
    server_version: Callable[[], Version | None] = lambda: None

    def for_version(self, version: Version | None) -> "RenderContext":
        """Return the same context for a running server, which may be older than its package."""
        return replace(self, server_version=lambda: version)

    def with_variables(self, variables: Mapping[str, object]) -> "RenderContext":
        """Return the same context with more variables."""
        return replace(self, variables={**self.variables, **variables})


@dataclass(frozen=True)
class TargetFile:
    """One file of a role on a node.

    Args:
        process: the process that it belongs to, or None if it belongs to the whole role.
    """

    role: Role
    file: File
    path: str
    process: Process | None

    def within(self, layout: Layout) -> "TargetFile":
        """Return the file with the path and the owner that it has in a layout."""
        owner, group = layout.ownership(self.file.owner, self.file.group)
        process = self.process
        path = process.config if process and process.adopted else layout.path(self.path)
        return replace(self, file=replace(self.file, owner=owner, group=group), path=path)


@dataclass(frozen=True)
class NodeFile:
    """The rendered and the current text of a file on a node.

    Args:
        text: the rendered text.
        current: the text on the node, or None if the file is missing.
        initial_config: extra directives for the first file of a server that rewrites its file.
        processes_to_restart: the processes that restart or reload after a change.
        preserved: unmanaged lines to keep even though `current` has lost them.
        restart_pending: an interrupted run has not restarted the process yet.
        damaged: the numbers of the lines on the node that would keep the server from starting. They
            are commented out in `current`.
        doubt: for a Sentinel, why it is unclear which master in `current` is ours.
    """

    target: TargetFile
    text: str
    current: str | None
    initial_config: str = ""
    processes_to_restart: tuple[str, ...] = ()
    preserved: tuple[str, ...] = ()
    restart_pending: bool = False
    damaged: Sequence[int] = ()
    doubt: str = ""

    @property
    def path(self) -> str:
        return self.target.path

    def is_config_of(self, port: int) -> bool:
        """Return True if the server on this port reads and rewrites the file."""
        process = self.target.process
        return self.target.file.is_rewritten and process is not None and process.port == port

    @cached_property
    def new_text(self) -> str:
        """Return the text to install, which equals `current` if no setting differs."""
        if not self.target.file.is_rewritten:
            return self.text
        return config_file.merge_config(
            self.text, self.current, self.initial_config, self.preserved
        )

    @property
    def affected_processes(self) -> tuple[str, ...]:
        """Return the processes that restart or reload for this change.

        The result is empty if the server's settings are correct, and its file is only missing
        unmanaged lines or the comment that lists the inventory's directives.
        """
        return () if self._needs_no_restart else self.processes_to_restart

    @cached_property
    def _needs_no_restart(self) -> bool:
        """Return True if the server needs no restart. Its users can change without one."""
        if not self.target.file.is_rewritten or self.current is None:
            return False
        return not config_file.differences_beside_users(self.text, self.current)

    @property
    def unmanaged(self) -> tuple[str, ...]:
        """Return the lines that redis-ha does not render, but keeps."""
        if not self.target.file.is_rewritten:
            return ()
        return config_file.config_lines(self.text, self.current or "", self.preserved)

    @property
    def differs(self) -> bool:
        return self.new_text != self.current or bool(self.damaged)

    @property
    def is_whole(self) -> bool:
        """Return True if the file is complete. With a partial file, Redis may miss its data."""
        text = self.current or ""
        is_truncated = not (self.is_adopted or text.endswith("\n"))
        added = config_file.from_inventory(self.text) - config_file.from_inventory(text)
        is_incomplete = any(
            difference.current is None
            and difference.key[:1] != config_file.LIMITS  # a smaller set needed no such line
            and not added & {difference.key[0], " ".join(difference.key[:2])}
            for difference in config_file.setting_differences(self.text, text)
        )
        return not (self.damaged or is_truncated or is_incomplete)

    @property
    def needs_persist(self) -> bool:
        """Return True if the server that uses this file may be about to restart or rewrite it."""
        return self.is_managed and (self.differs or self.restart_pending)

    @property
    def is_adopted(self) -> bool:
        """Return True for the configuration file of an adopted server."""
        return bool(self.target.process and self.target.process.adopted)

    @property
    def is_managed(self) -> bool:
        """Return True for a server configuration that redis-ha manages, not a package's default."""
        is_rendered = self.target.file.is_rewritten and config_file.MANAGED in (self.current or "")
        return is_rendered or self.is_adopted

    @property
    def differences(self) -> list[str]:
        """Return the differing settings, or the lines of a diff."""
        if self.current is None:
            return ["the file is missing"]
        if self.target.file.is_secret:
            return ["the content differs"] if self.differs else []
        if self.target.file.is_rewritten:
            settings = config_file.setting_differences(self.text, self.current)
            return [*(f"line {number} is damaged" for number in self.damaged), *map(str, settings)]
        texts = self.current.splitlines(), self.text.splitlines()
        return list(difflib.unified_diff(*texts, "on the node", "rendered", lineterm="", n=0))


def files_for(context: RenderContext, selected: Iterable[Role]) -> Iterator[TargetFile]:
    """Yield every file that these roles have on a node."""
    for role in selected:
        processes = context.processes.of(role.name)
        for file in role.files:
            if file.only_machines and not context.is_machine:
                continue
            if not file.needed(context.topology):
                continue
            if file.made and file.made(context.topology) is None:
                continue
            owners = processes if file.is_per_process else (None,)
            for process in owners:
                path = file.path_for(process.name if process else "")
                yield TargetFile(role, file, path, process).within(context.processes.layout)


def _under_real_unit(node: Node, target: TargetFile) -> TargetFile:
    """Move Redis's drop-in to the unit's real name, where it also applies to a disabled unit."""
    if target.path != DROP_IN:
        return target
    unit = unit_files.real_name(node, node.processes.named(REDIS))
    return replace(target, path=node.layout.drop_in_of(unit))


def render_file(context: RenderContext, target: TargetFile, current: str | None = None) -> str:
    """Return the text of one file.

    Args:
        current: its text on the node.
    """
    file, process = target.file, target.process
    if file.made:
        return file.made(context.topology) or ""
    if not file.is_template:
        return read_source(file.source)
    variables: dict[str, object] = {"process": process, "port": process.port} if process else {}
    if target.role.is_clustered and target.role.name in roles.BUILT_IN:
        users = user_lines(context, target.role.name)
        names = dict.fromkeys([f"user {DEFAULT}", *(" ".join(line.split()[:2]) for line in users)])
        variables |= {"users": users, "user_names": names}
    if file.is_rewritten:
        is_served = None if current is None else config_file.has_tls(current)
        variables["has_tls"] = context.tls.is_wanted(is_served)
    shared = {"accounts": context.accounts, "tls": context.tls, "processes": context.processes}
    text = render(file.source, **{**shared, **context.variables, **variables})
    if file.is_rewritten and target.role.name in (REDIS, SENTINEL) and config_file.MANAGED in text:
        return edited_templates.with_checksums(context.topology, target.role.name, text)
    return text


def user_lines(context: RenderContext, role: str) -> tuple[str, ...]:
    """Return the ACL user lines for the configuration file of a Redis or a Sentinel.

    A set with one password has none.
    """
    if not context.accounts.has_users:
        return ()
    version = context.server_version()
    variables = {**context.variables, "accounts": context.accounts, "server": version}
    lines = render(f"access/{role}-users.j2", **variables).splitlines()
    return tuple(acl_rules.for_server(line, role, version) for line in lines if line)


def read_files(
    environment: Environment, node: Node, master: str, selected: Iterable[Role] | None = None
) -> list[NodeFile]:
    """Return the files of a node, with their rendered and their current text.

    Args:
        master: the name of the current or next master.
        selected: the roles whose files to read; None for all roles of the node.
    """
    environment = environment.whole
    own_roles = (
        roles.of(node.spec)
        if selected is None
        else [role for role in selected if role.is_on(node.spec)]
    )
    context = context_for(environment, node, master)
    targets = [_under_real_unit(node, target) for target in files_for(context, own_roles)]
    pending = {
        target.path: node.path(f"{DUE}/{target.process.name}")
        for target in targets
        if target.process
    }
    paths = [*(node.path(target.path) for target in targets), *pending.values()]
    texts = node.read(*paths) if targets else {}
    current: FileTexts = {target.path: texts[node.path(target.path)] for target in targets}
    damaged = {}
    for target in targets:
        if target.role.name in roles.BUILT_IN and target.file.is_rewritten:
            damaged[target.path] = config_damage.damaged_lines(current[target.path] or "")
            current[target.path] = _repaired(current[target.path])
    for process in node.servers:
        if process.adopted and process.config in current:
            _require_same_server(environment, node, process, current[process.config])
    contexts = {
        role.name: context.with_variables(_role_variables(environment, node, role, current))
        for role in own_roles
    }
    files = (
        NodeFile(
            target,
            render_file(contexts[target.role.name], target, current[target.path]),
            current[target.path],
            _initial_config(environment, node, target, master, current[target.path]),
            _processes_to_restart(node, target),
            restart_pending=bool(texts.get(pending.get(target.path, ""))),
            damaged=damaged.get(target.path, ()),
        )
        for target in targets
    )
    return [_with_former_names(environment, node, _with_current_dir(node, file)) for file in files]


def _with_current_dir(node: Node, file: NodeFile) -> NodeFile:
    if not file.is_managed:
        return file
    return replace(file, text=linked_folders.with_current_dir(node, file.text, file.current))


def _with_former_names(environment: Environment, node: Node, file: NodeFile) -> NodeFile:
    """Return a Sentinel's file, marked with the former names of our master to be removed."""
    names = {*config_file.master_names(file.current or "")} if file.is_managed else set()
    if file.is_adopted or names <= {environment.topology.sentinel.master_name}:
        return file
    master = own_master.in_config(own_servers(environment, node), file.current or "")
    lines = "".join(f"{config_file.FORMER_NAME}{name}\n" for name in master.former_names)
    return replace(file, text=file.text + lines, doubt=master.doubt)


def own_servers(environment: Environment, node: Node) -> own_master.OwnServers:
    """Return the name, addresses and ports by which a node's Sentinels may know our servers."""
    topology, path = environment.topology, node.path(INVENTORY)
    try:
        last = applied.restore(topology, migrations.RECORD.parse(node.read(path)[path] or ""))
    except migrations.UNREADABLE:  # its files have the port too
        last = topology
    return own_master.OwnServers(
        topology.sentinel.master_name,
        {redis.address for redis in environment.whole.redis_nodes},
        {str(topology.redis.port), str(last.redis.port), *_configured_ports(node)},
    )


def _configured_ports(node: Node) -> set[str]:
    """Return the ports in the file of a node's Redis, if that file is ours.

    A node that returns to the inventory gets the set's records before its files are replaced. Only
    this file then shows the port that the set had when the node left.
    """
    text = read_configs(node).get(REDIS) or ""
    config = config_file.parse_config(text if config_file.MANAGED in text else "")
    lines = (*config.get(("port",), ()), *config.get(("tls-port",), ()))
    return {port for line in lines for port in line} - {"0"}


def _repaired(text: str | None) -> str | None:
    return text and config_damage.repaired(text)


def _require_same_server(
    environment: Environment, node: Node, process: Process, text: str | None
) -> None:
    """Check that an adopted server's file has the inventory's port and master name.

    Raises:
        NotApplicable: it does not, or the file is missing.
    """
    config, name = config_file.parse_config(text or ""), environment.topology.sentinel.master_name
    port = config.get(("port",), (("26379" if process.role == SENTINEL else "6379",),))[-1]
    if text is None:
        problem = "is missing: install this server like the other adopted ones"
    elif port != (str(process.port),):
        problem = (
            f"does not have `port {process.port}` ({process.port_key}): the port of an adopted "
            "server cannot change"
        )
    elif process.role == SENTINEL and (*config_file.MONITOR, name) not in config:
        problem = (
            f"does not monitor the master {name} (sentinel.master_name): the master name of an "
            "adopted set cannot change"
        )
    else:
        return
    raise NotApplicable(f"{process.config} {problem}", node=node.name)


def _processes_to_restart(node: Node, target: TargetFile) -> tuple[str, ...]:
    if target.process:
        return (target.process.name,)
    if target.file.process:
        return tuple({target.file.process} & {*node.processes.names})
    return node.processes.of(target.role.name).names


def _role_variables(
    environment: Environment, node: Node, role: Role, current: FileTexts
) -> Mapping[str, object]:
    """Return the variables that the role's module derives from its files and the node's facts."""
    read_facts = hooks.FACTS.of(role.name)
    variables = hooks.VARIABLES.of(role.name)
    facts = read_facts(environment, node) if read_facts else {}
    return variables(environment, node, {**current, **facts}) if variables else {}


def _initial_config(
    environment: Environment, node: Node, target: TargetFile, master: str, current: str | None
) -> str:
    if not target.process:
        return ""
    if target.role.name == SENTINEL:
        return initial_sentinel_config(environment, node, target.process, master, current or "")
    directives = hooks.INITIAL_CONFIG.of(target.role.name)
    return str(directives(environment, node, target.process, master)) if directives else ""


def initial_sentinel_config(
    environment: Environment, node: Node, process: Process, master: str, current: str = ""
) -> str:
    """Return the directives for a Sentinel that has no configuration yet.

    They set its ID, which must survive a reinstallation: the others would count a new ID as one
    more Sentinel, and a majority would be harder to reach. They also list the replicas, which the
    Sentinel would otherwise discover only at its first INFO, up to 10 s later.

    Args:
        current: the text of its file.
    """
    name, port = environment.topology.sentinel.master_name, environment.topology.redis.port
    identity = f"{environment.topology.name} {node.name} {process.name}"
    if MYID not in current and _is_id_taken(environment, node, process, _id_line(identity)):
        identity += f" {node.address}"
    return f"{_id_line(identity)}\n" + "".join(
        f"sentinel known-replica {name} {replica.address} {port}\n"
        for replica in environment.redis_nodes
        if replica.name != master
    )


def _id_line(identity: str) -> str:
    return f"{MYID} {sha1(identity.encode()).hexdigest()}"  # noqa: S324 - a name


def _is_id_taken(environment: Environment, node: Node, process: Process, id_line: str) -> bool:
    """Return True if another node has this ID. A renamed node keeps the ID of its old name."""
    others = (other for other in environment.sentinel_nodes if other.name != node.name)
    return any(id_line in text for text in read_from_all(others, process.config).values())


def context_for(environment: Environment, node: Node, master: str) -> RenderContext:
    """Return the context for the files of an existing node."""
    return RenderContext(
        environment.topology,
        node.spec,
        node.processes,
        node.is_machine,
        environment.accounts,
        environment.tls,
        {
            **_inventory_variables(environment.topology, node.spec),
            "secrets": environment.secrets,
            "address": node.address,
            "bind": node.bind,
            "master_address": environment.node(master).address,
            "data_folder": node.path(DATA),
            "config_folder": node.path(FOLDER),
            "tls_certificate": node.path(NODE_CERTIFICATE),
            "tls_ca": node.path(NODE_CA),
        },
        lambda: _installed_version(environment, node),
    )


def _installed_version(environment: Environment, node: Node) -> Version | None:
    """Return the version of the server that a node would start, or None if none is installed."""
    if node.is_machine:
        return _packaged_version(node)  # type: ignore[arg-type]
    from redis_ha.providers import local  # slow

    return local.started_version(environment.folder)


@cache
def _packaged_version(node: Node) -> Version | None:
    return printed(describe(node, "redis-server", "--version") or "")


def planned_texts(topology: Inventory) -> dict[str, dict[str, str]]:
    """Return the configuration of Redis and the Sentinels for an inventory, by node.

    Addresses and passwords are placeholders: no secret is generated, and no provider is used.
    """
    access = topology.table(Access)
    applications = [secret(user.name) for user in access.applications]
    secrets = Secrets(dict.fromkeys([*names(), *applications], "-"))
    phase = Phase.USERS if access.wants_users else Phase.ONE_PASSWORD
    tls = Tls(TlsPhase.TLS if access.tls else TlsPhase.PLAIN)
    return {
        spec.name: server_configs(
            RenderContext(
                topology,
                spec,
                topology.processes(spec),
                False,
                Accounts(secrets, phase),
                tls,
                {
                    **_inventory_variables(topology, spec),
                    "secrets": secrets,
                    "address": placeholder_address(spec),
                    "bind": (placeholder_address(spec),),
                    "master_address": placeholder_address(topology.first_master),
                    "data_folder": DATA,
                    "config_folder": FOLDER,
                    "tls_certificate": NODE_CERTIFICATE,
                    "tls_ca": NODE_CA,
                },
            )
        )
        for spec in topology.nodes
    }


def server_configs(context: RenderContext) -> dict[str, str]:
    """Return the rendered configuration of a node's Redis and Sentinels, by process."""
    clustered = [role for role in roles.of(context.spec) if role.is_clustered]
    return {
        target.process.name: render_file(context, target)
        for target in files_for(context, clustered)
        if target.process
    }


def _inventory_variables(topology: Inventory, spec: NodeSpec) -> dict[str, Any]:
    return {
        **{name: topology.table(table.kind) for name, table in tables().items()},
        "layout": topology.layout,
        "node": spec,
        "directive_lines": directive_lines,
        "priority": spec.priority,
        "tls_directives": config_file.TLS_DIRECTIVES,
    }


def read_configs(node: Node) -> FileTexts:
    """Return the configuration files of a node's Redis and Sentinels; a missing one is None."""
    paths = {process.name: node.path(process.config) for process in node.servers}
    texts = node.read(*paths.values()) if paths else {}
    return {name: _repaired(texts[path]) for name, path in paths.items()}
