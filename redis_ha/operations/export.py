"""Write the files of all machines to a folder, for an installation without SSH."""

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from redis_ha import secrets
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.inventory.access import Access, starts_with_users
from redis_ha.nodes import Command, Node
from redis_ha.nodes.accounts import Phase, hashed
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.ssh import SshNode
from redis_ha.nodes.tls import NODE_CA, NODE_CERTIFICATE, TlsPhase
from redis_ha.places import hide_from_git
from redis_ha.proc import Result
from redis_ha.providers import Ssh
from redis_ha.provision import config_check, files, plan
from redis_ha.provision import hooks as provision_hooks
from redis_ha.provision.access import firewall, node_certificates
from redis_ha.provision.files import NodeFile
from redis_ha.provision.scripts import KERNEL, as_upload, process_flags
from redis_ha.roles.role import Role
from redis_ha.roles.users import secret
from redis_ha.secrets import Secrets
from redis_ha.templates import render, scripts

PAGE = "README.md"
TEMPLATE = "hosts/steps.md.j2"
PLACEHOLDER = "__{}_PASSWORD__"
PASSWORDS = "provision/hosts/passwords.sh"
"""The script that replaces the placeholders."""
PRIVATE = 0o700


class _EmptyNode(SshNode):
    """A machine on which nothing is installed yet. It is never contacted."""

    def execute(self, command: Command) -> Result:
        # It has no unit, version, VPN or link.
        is_known = command.argv[0] in ("systemctl", "redis-server", "find", "realpath")
        return Result(command.argv, 0 if is_known else 1, "")

    def read(self, *paths: str) -> dict[str, str | None]:
        return dict.fromkeys(paths)


@dataclass(frozen=True)
class MachineCommands:
    """Commands for one machine.

    Args:
        commands: to be run as root, in this order, in the folder of the machine.
        files: what they install.
        rules: its firewall rules, if it has any.
    """

    node: Node
    commands: Sequence[str]
    files: Sequence[NodeFile]
    rules: firewall.Rules | None


def export(environment: Environment, folder: Path) -> list[Path]:
    """Write the files, the scripts and a page with the steps; return the folders of the machines.

    Passwords are placeholders. No machine is contacted.

    Raises:
        RedisHaError: the folder is not empty, or the nodes are local processes.
    """
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise RedisHaError(f"{folder} is not empty: name a new folder")
    config_check.require_complete_templates(environment.topology)
    planned = _without_connections(environment)
    folder.mkdir(PRIVATE, parents=True, exist_ok=True)
    hide_from_git(folder, "*")  # the operator will fill in the passwords
    master = environment.topology.first_master.name
    nodes = sorted(planned.nodes.values(), key=lambda node: node.name != master)
    steps = []
    for node in nodes:
        contents, step = _machine(planned, node, master)
        steps.append(step)
        for name, content in contents.items():
            path = folder / node.name / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
    others = [role for role in _roles(planned) if not _is_complete(role)]
    page = render(
        TEMPLATE,
        steps=steps,
        missing=[role.name for role in others],
        passwords=_used_passwords(planned, steps),
        password_script=PASSWORDS,
        has_users=planned.accounts.has_users,
        has_tls=planned.tls.is_used,
        firewall_script=firewall.SCRIPT,
    )
    (folder / PAGE).write_text(page, encoding="utf-8")
    return [folder / node.name for node in nodes]


def _without_connections(environment: Environment) -> Environment:
    """Return the environment with empty machines and placeholders for passwords."""
    nodes = {}
    for host in environment.provider.hosts():
        if not isinstance(host.access, Ssh):
            raise NotApplicable(
                "--to: local nodes are processes, not machines; use another --provider"
            )
        processes = environment.topology.processes(host.spec)
        nodes[host.spec.name] = _EmptyNode(host, host.access, processes)
    access = environment.topology.table(Access)
    has_users = access.wants_users or starts_with_users(environment.topology)
    return replace(
        environment,
        given_nodes=nodes,
        given_secrets=Secrets(_placeholders(environment)),
        planned_phase=Phase.USERS if has_users else Phase.ONE_PASSWORD,
        planned_tls=TlsPhase.TLS if access.tls else TlsPhase.PLAIN,
    )


def _roles(environment: Environment) -> list[Role]:
    return [*plan.required_roles(), *plan.optional_roles(environment)]


def _is_complete(role: Role) -> bool:
    """Return True if a role needs nothing but files and packages."""
    return not provision_hooks.PAYLOADS.of(role.name)


def _machine(
    environment: Environment, node: Node, master: str
) -> tuple[dict[str, bytes], MachineCommands]:
    """Return the files for a machine's folder, and the commands that install them."""
    selected = [
        role for role in _roles(environment) if role.is_on(node.spec) and _is_complete(role)
    ]
    contents = {**scripts(PASSWORDS)}
    commands: list[str] = []
    installed: list[NodeFile] = []
    for script in dict.fromkeys(name for role in selected for name in role.prepare):
        contents |= scripts(script)
        commands.append(f"bash {script}")
    commands.append(f"bash {KERNEL}")
    if environment.tls.is_used:
        contents |= scripts(node_certificates.SCRIPT)
        commands += _certificate_commands(node)
    if rules := firewall.rules_for(environment, node):
        contents |= firewall.installer(node, rules)
    groups = dict.fromkeys(
        tuple(other for other in plan.with_dependencies(role.name) if other in selected)
        for role in selected
        if role.files or role.has_processes
    )
    for group in groups:
        node_files = files.read_files(environment, node, master, group)
        name, script = group[0].name, group[0].configure
        processes = node.processes.of(*(role.name for role in group)).names
        contents |= scripts(script)
        contents |= {
            path.replace("role/", f"{name}/", 1): _with_placeholders(environment, content)
            for path, content in as_upload(node_files).items()
        }
        args = ("bash", script, "--files", name, *process_flags(node, processes))
        commands.append(shlex.join(args))
        installed += node_files
    return contents | node.layout.as_upload(), MachineCommands(node, commands, installed, rules)


def _certificate_commands(node: Node) -> Iterator[str]:
    """Yield the commands that install and check the operator's certificates."""
    yield f"install -D -m 644 ca.crt {node.path(NODE_CA)}"
    if node.servers:
        yield f"install -m 640 -g {node.layout.group} node.pem {node.path(NODE_CERTIFICATE)}"
        yield f"bash {node_certificates.SCRIPT} --address {node.address}"


def _with_placeholders(environment: Environment, content: bytes) -> bytes:
    """Replace the hash of each placeholder in ACL rules with the placeholder itself."""
    for password in _placeholders(environment).values():
        content = content.replace(hashed(password).encode(), f">{password}".encode())
    return content


def _placeholders(environment: Environment) -> dict[str, str]:
    """Return the placeholder of each password by its name."""
    applications = environment.topology.table(Access).applications
    names = (*secrets.names(), *(secret(user.name) for user in applications))
    return {name: PLACEHOLDER.format(name.upper()) for name in sorted(names)}


def _used_passwords(environment: Environment, steps: Sequence[MachineCommands]) -> list[str]:
    """Return the names of the passwords that occur in the files."""
    texts = [file.new_text.encode() for step in steps for file in step.files]
    contents = b"".join(_with_placeholders(environment, text) for text in texts)
    placeholders = _placeholders(environment).items()
    return [name for name, text in placeholders if text.encode() in contents]
