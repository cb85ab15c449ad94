"""The checks before a node gets the monitor, its credentials, and what else it receives."""

import os
from collections.abc import Iterator, Mapping
from dataclasses import replace

from redis_ha import progress
from redis_ha.backup import scheduled
from redis_ha.concurrency import for_each, for_reachable
from redis_ha.errors import CommandFailed, NotApplicable, NotStarted
from redis_ha.inventory import Inventory
from redis_ha.inventory.model import Backup, Monitor
from redis_ha.monitor import credentials, delivery, services
from redis_ha.monitor.credentials import Credentials, MonitorNode
from redis_ha.nodes import Node, neighbours, read_file, uploaded
from redis_ha.nodes.accounts import Phase, hashed
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import NODE_CA, Tls
from redis_ha.optional.monitor import program, role, server, service
from redis_ha.optional.monitor.role import CREDENTIALS, NAME, UNIT
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Log
from redis_ha.provision import hooks
from redis_ha.provision.access import users
from redis_ha.provision.scripts import run_script
from redis_ha.roles.file import UNITS
from redis_ha.text import endpoint, last_line
from redis_ha.wait import poll

START_S, FIRST_MESSAGE_S, DOWNLOAD_S = 60, 40, 900
REMOVE = "provision/common/remove-monitor.sh"
HEADER = "# Written by `redis-ha up`."
FINAL_PHASES = {Phase.ADDING: Phase.USERS, Phase.REMOVING: Phase.ONE_PASSWORD}


@hooks.IS_ESSENTIAL.offer
def is_essential(environment: Environment) -> bool:
    """Return True if `up` must fail without this role: no one would hear of it otherwise."""
    return isinstance(environment.provider, ExistingMachines)


@hooks.OBSTACLE.offer
def obstacle(environment: Environment) -> str | None:
    """Return why the role cannot be installed here, None if it can."""
    if all(node.is_machine for node in environment.nodes_with(NAME)):
        return None
    return f"local nodes have no systemd; run `{CMD} monitor` and `{CMD} backup` yourself"


@hooks.REQUIRE_SOURCES.offer
def require_sources(environment: Environment) -> None:
    """Check the machines that are about to get the role. An installed one never blocks `up`."""

    def check(node: Node) -> None:
        if not read_file(node, CREDENTIALS):
            _require_no_manual_units(environment, node)
            _require_lasting_folder(environment, node)
            _require_libraries(environment, node)

    if isinstance(environment.provider, ExistingMachines):
        for_reachable(environment.nodes_with(NAME), check)


def _require_lasting_folder(environment: Environment, node: Node) -> None:
    if role.takes_backups(environment.topology):
        folder = str(scheduled.folder(environment.topology))
        real = node.run("realpath", "-m", folder, sudo=True).stdout.strip()
        for path in (folder, real):
            services.require_lasting(path, node.name)


def _require_libraries(environment: Environment, node: Node) -> None:
    """Check that a node can get all that the monitor needs. That installs Python, for its pip."""
    tools = " ".join(_tools(environment.topology)).encode()
    files = {"tools": tools, "requirements.txt": program.LOCK.read_bytes()}
    lines: list[str] = []
    try:
        with (
            progress.step(node.name, "testing that it gets the monitor's libraries"),
            uploaded(node, role.PREPARE, files) as script,
        ):
            script.run("--payload", script.folder, timeout_s=DOWNLOAD_S, on_line=lines.append)
    except CommandFailed as error:
        reason = last_line(error.output).removeprefix("1-provision.sh: ")
        has_installed = any(line.startswith(":: packages changed") for line in lines)
        effect = "only Python was installed" if has_installed else "nothing was changed"
        raise NotApplicable(f"{reason}; {effect}", node=node.name) from None


def _require_no_manual_units(environment: Environment, node: Node) -> None:
    """Refuse the units of `monitor.services`, which use the same folder, and any with our names."""
    name = scheduled.service_home(environment.topology.name).name
    prefixes = dict.fromkeys((name, node.layout.label))
    texts = node.read(*(f"{UNITS}/{start}-{unit}" for start in prefixes for unit in services.UNITS))
    if paths := [path for path, text in texts.items() if text and not text.startswith(HEADER)]:
        raise NotApplicable(
            "has units for the monitor or for backups that were installed by hand; they stay as "
            "they are",
            node=node.name,
            fix=f"to change over, run these commands there, and `{CMD} up` here; the backups stay. "
            f"If no other machine has such units, also run {credentials.FORGET}",
            details=[
                f"sudo systemctl disable --now {' '.join(map(os.path.basename, paths))}",
                f"sudo rm -f {' '.join(paths)} /etc/{name}.json",
            ],
        )


@hooks.CONSENT.offer
def consent(environment: Environment) -> str | None:
    """Return the question before a monitor first gets the password for everything."""
    if users.will_have_users(environment):
        return None
    agreed = f'"phase": "{Phase.ONE_PASSWORD}"'
    texts = for_each(environment.nodes_with(NAME), lambda node: read_file(node, CREDENTIALS))
    if names := [name for name, text in texts.items() if agreed not in (text or "")]:
        return (
            f"this set has no ACL users (`access.users`), so the monitor on {', '.join(names)} "
            "gets the password that allows everything"
        )
    return None


@hooks.VARIABLES.offer
def variables(environment: Environment, node: Node, files: hooks.Facts) -> Mapping[str, object]:
    """Return the template variables of the units and the credentials."""
    del files
    own = node_credentials(environment, node)
    return {
        "task": "up",
        "machine": services.Machine(
            node.layout.path(role.PROGRAM),
            node.layout.monitor_account,
            endpoint(*service.address(environment, node)),
            node.layout.path(role.SERVER_FOLDER),
        ),
        "name": scheduled.service_home(own.name).name,
        "environment": own.name,
        "hours": own.monitor.backup_hours,
        "credentials": node.path(CREDENTIALS),
        "content": own.as_json(),
    }


def node_credentials(environment: Environment, node: Node) -> Credentials:
    """Return the credentials of a node. The servers change first, so it needs no old login."""
    own = credentials.for_units(environment)
    return replace(
        own,
        logins={user: logins[:1] for user, logins in own.logins.items()},
        phase=FINAL_PHASES.get(own.phase, own.phase),
        tls=Tls(own.tls.phase),
        node=MonitorNode(
            node.name,
            role.backup_unit(environment.topology),
            node.path(NODE_CA),
            node.path(credentials.CHANGE_MARKER),
        ),
    )


@hooks.PAYLOADS.offer
def payloads(
    environment: Environment, nodes: list[Node], log: Log, *, is_check: bool
) -> Mapping[str, hooks.Payload]:
    """Return the files that provision/monitor/2-configure.sh describes."""
    del log
    topology = environment.topology

    def payload(node: Node) -> hooks.Payload:
        _require_no_manual_units(environment, node)
        _require_free_port(environment, node)
        _require_lasting_folder(environment, node)
        settings = {
            "home": str(scheduled.service_home(topology.name)),
            "tools": " ".join(_tools(topology)),
        }
        files = program.payload()
        if role.takes_backups(topology):
            settings["backups"] = os.path.normpath(scheduled.folder(topology))
            settings["last-backup"] = _backup_state(environment, node)
            files = files | server.payload(environment, node, is_check=is_check)
        return files | {name: value.encode() for name, value in settings.items()}

    return for_each(nodes, payload)


def _require_free_port(environment: Environment, node: Node) -> None:
    _, port = service.address(environment, node)
    unit = read_file(node, f"{UNITS}/{node.processes.named(NAME).unit}") or ""
    if f":{port}\n" not in unit and port in neighbours.listening_ports(node):
        problem = f"another program listens on port {port}"
        raise NotApplicable(problem, node=node.name, fix="stop it, or change `monitor.port`")


def _tools(topology: Inventory) -> Iterator[str]:
    """Yield the programs of the manual's examples that the inventory uses."""
    monitor, backup = topology.table(Monitor), topology.table(Backup)
    if any("curl " in command for command in (monitor.notify, monitor.heartbeat, backup.after)):
        yield "curl"
    if backup.recipient and role.takes_backups(topology):
        yield "age"


def _backup_state(environment: Environment, node: Node) -> str:
    backup = service.last_backup(environment, node)
    if backup.error or not backup.good_s:
        return "missing"
    return "unchecked" if backup.keys is None else "checked"


@hooks.SETTLE.offer
def settle(environment: Environment, node: Node) -> None:
    """Wait until the monitor listens, and has tried its command for messages.

    Raises:
        NotStarted: it does not listen.
    """
    _, port = service.address(environment, node)

    def listens() -> bool:
        return port in neighbours.listening_ports(node)

    if not poll(listens, accept=bool, timeout_s=START_S, interval_s=0.5):
        raise NotStarted(node.why_down(NAME))
    if command := environment.topology.table(Monitor).notify:
        poll(
            lambda: service.attempts(environment, node).get(delivery.NOTIFY),
            accept=lambda attempt: attempt is not None and attempt.command_hash == hashed(command),
            timeout_s=FIRST_MESSAGE_S,
            interval_s=1,
        )


@hooks.REMOVE.offer
def remove_from(node: Node, log: Log, *, is_check: bool) -> None:
    """Remove the monitor from a machine. Its backups stay."""
    if NAME in node.spec.roles or read_file(node, UNIT):
        with uploaded(node, REMOVE) as script:
            run_script(node, script, ("--check",) if is_check else (), lambda _: None, log)
