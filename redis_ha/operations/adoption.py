"""Adopt a set that another tool has installed."""

import json
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, TypeVar

from redis_ha import inventory, providers, secrets, state, version
from redis_ha.backup import rdb
from redis_ha.backup.rdb import BackupFile
from redis_ha.cluster.changing import persist
from redis_ha.cluster.judging import existing, health, processes
from redis_ha.cluster.judging.existing import ExistingSet
from redis_ha.cluster.reading import acl, config_file
from redis_ha.cluster.reading.client import Server, server_connection
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.doctor import loading
from redis_ha.errors import CheckFailed, InvalidValues, NotApplicable, RedisHaError
from redis_ha.kinds import Kind
from redis_ha.nodes import Node, facts
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import HOSTS, Choice, Log
from redis_ha.provision import files
from redis_ha.roles.adopted import Adopted
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.sentinel import NAME as SENTINEL
from redis_ha.roles.sentinel import REBOOT
from redis_ha.roles.users import DEFAULT
from redis_ha.text import as_size

Value = TypeVar("Value")
Tables = dict[str, dict[str, Any]]
"""The tables of an inventory without its nodes, by name."""

HEADER = f"""\
# Written by `{CMD} adopt`, with the values of the running servers.
# All keys with their meanings: `{CMD} schema --keys`
"""
NUMBERS = ("port", "databases", "min-replicas-to-write", "min-replicas-max-lag")
"""Numeric Redis settings that have their own key in the `redis` table."""
FILE_NAMES = ("dbfilename", "appenddirname", "appendfilename")
"""Directives that go into the inventory if they differ from their default."""
SHARED = ("appendfsync", "save", "maxclients")
"""Directives that go into the inventory if all nodes have the same value."""
SYNCS = ("everysec", "always")
"""The values that the inventory key `redis.appendfsync` accepts."""
SENTINEL_NUMBERS = {
    "quorum": "quorum",
    "down_after_ms": "down-after-milliseconds",
    "failover_timeout_ms": "failover-timeout",
    "parallel_syncs": "parallel-syncs",
}
"""Fields of SENTINEL MASTER by their key in the `sentinel` table."""
OpenMachines = Callable[[inventory.Inventory, Path], Environment]
"""Returns the environment for an inventory and a state folder."""


def _over_ssh(topology: inventory.Inventory, folder: Path) -> Environment:
    provider = providers.make_provider(HOSTS, topology)
    return Environment(topology, Choice(HOSTS, "adopted"), provider, folder)


def adopt(
    found: ExistingSet,
    path: Path,
    hosts: Mapping[str, str],
    log: Log,
    open_machines: OpenMachines = _over_ssh,
) -> BackupFile:
    """Take a backup of a running set, and write its inventory. The servers are not changed.

    Args:
        hosts: the contents of the `hosts` table.

    Raises:
        CheckFailed: the set is not healthy, its nodes differ, or the backup failed.
        NotApplicable: redis-ha cannot manage such servers.
    """
    snapshot = _require_healthy(found)
    nodes = _nodes(found, snapshot)
    passwords, users = _logins(found, snapshot)
    tables: Tables = {"hosts": dict(hosts), **_settings(found, snapshot)}
    with _drafted(path, _as_toml(tables, nodes), passwords, open_machines) as machines:
        machines.require_up()
        services = for_each(machines.nodes.values(), lambda node: _services(found, node))
    tables["redis.directives"] = directives = _directives(snapshot)
    if directives["appendonly"] == "yes" and directives.get("appendfsync") in SYNCS:
        tables[REDIS]["appendfsync"] = directives.pop("appendfsync")
    tables["sentinel.directives"] = _reboot_period(found.topology.name, services)
    tables["adopted"] = {**_installation(snapshot, services), **users}
    text = _as_toml(tables, nodes)
    with _drafted(path, text, passwords, open_machines) as environment:
        _require_files(environment)
        file = rdb.take(environment)
    _save(environment, text, passwords)
    if len({server.priority for server in snapshot.nodes} - {0}) > 1:
        log("after `provision` a failover prefers the newest data to the lowest `replica-priority`")
    for finding in loading.skipped_commands(snapshot):
        log(f"warning: {finding}")
    return file


def _require_healthy(found: ExistingSet) -> Snapshot:
    snapshot = existing.read_snapshot(found)
    renamed = [
        warning for warning in health.warnings(snapshot) if warning.kind == Kind.RENAMED_COMMAND
    ]
    problems = [*version.too_old(snapshot.versions), *existing.diagnose(found, snapshot), *renamed]
    if problems:
        raise CheckFailed("only a healthy set can be adopted", details=[*map(str, problems)])
    if names := [
        server.name for server in snapshot.nodes if not (server.settings and server.users)
    ]:
        raise NotApplicable(
            f"{', '.join(names)}: redis-ha needs the commands CONFIG and ACL; log in as a user "
            "with all rights (--user), and rename neither"
        )
    return snapshot


def _same(setting: str, values: Mapping[str, Value]) -> Value:
    """Return the value of a setting, which must be the same on all servers.

    Raises:
        CheckFailed: the values differ.
    """
    first, *others = values.values()
    if any(value != first for value in others):
        each = [f"{name} has `{value}`" for name, value in values.items()]
        raise CheckFailed(
            f"an inventory has one {setting} for all nodes, but the servers differ",
            fix="make them the same",
            details=each,
        )
    return first


def _setting(snapshot: Snapshot, name: str) -> str:
    return _same(f"`{name}`", {server.name: server.settings[name] for server in snapshot.nodes})


def _nodes(found: ExistingSet, snapshot: Snapshot) -> list[dict[str, Any]]:
    priorities = {server.name: server.priority for server in snapshot.nodes}
    return [
        {
            "name": f"{REDIS if node.spec.roles else SENTINEL}{number}",
            "address": node.address,
            "roles": node.spec.roles or (SENTINEL,),
            **({"priority": priorities[node.name]} if node.spec.roles else {}),
            "sentinels": sorted(node.spec.sentinels),
        }
        for number, node in enumerate(found.nodes.values(), 1)
    ]


def _logins(found: ExistingSet, snapshot: Snapshot) -> tuple[dict[str, str], dict[str, str]]:
    """Return the passwords by role, and the ACL users by their key in the `adopted` table."""
    passwords, users = {}, {}
    for role, lines in ((REDIS, snapshot.nodes[0].users), (SENTINEL, snapshot.sentinels[0].users)):
        user = found.login.options(role)["user"] or DEFAULT
        is_open = user == DEFAULT and "nopass" in acl.parse_users(lines).get(user, ())
        passwords[role] = "" if is_open else found.secrets[role]
        if user != DEFAULT:
            users[f"{role}_user"] = user
    return passwords, users


def _settings(found: ExistingSet, snapshot: Snapshot) -> Tables:
    """Return the `redis` and `sentinel` tables."""
    redis = {
        **{name.replace("-", "_"): int(_setting(snapshot, name)) for name in NUMBERS},
        "maxmemory": as_size(int(_setting(snapshot, "maxmemory"))),
        "maxmemory_policy": _setting(snapshot, "maxmemory-policy"),
    }
    sentinel = {
        key: int(
            _same(
                f"`{name}`",
                {sentinel.name: sentinel.running[name] for sentinel in snapshot.sentinels},
            )
        )
        for key, name in SENTINEL_NUMBERS.items()
    }
    return {REDIS: redis, SENTINEL: {"master_name": found.topology.name, **sentinel}}


def _directives(snapshot: Snapshot) -> dict[str, str]:
    """Return the directives for persistence and limits."""
    values = {name: {server.settings[name] for server in snapshot.nodes} for name in SHARED}
    names = {name: _setting(snapshot, name) for name in FILE_NAMES}
    return {
        "appendonly": _setting(snapshot, "appendonly"),
        **{name: value for name, (value, *others) in values.items() if not others},
        **dict(sorted(names.items() - config_file.REDIS_DEFAULTS.items())),
    }


@dataclass(frozen=True)
class Service:
    """How a Redis server or a Sentinel is installed on its machine.

    Args:
        programs: the directory that contains its executable.
        file: the content of its configuration file.
    """

    role: str
    unit: str
    account: str
    group: str
    programs: str
    config: str
    file: persist.ConfigFile

    def setting(self, *key: str) -> str:
        """Return a setting from its configuration file, or "" if it is not set."""
        return " ".join(self.file.settings.get(key, ((),))[-1])

    @property
    def log(self) -> str:
        """Return the path of its log file, or "" if it logs to the journal."""
        name = self.setting("logfile")
        path = Path(self.setting("dir"), name)
        return str(path) if name and path.is_absolute() and not path.is_relative_to("/dev") else ""


Services = Mapping[str, Sequence[Service]]
"""The services on each node, by node name."""


def _services(found: ExistingSet, node: Node) -> list[Service]:
    return [_service(found, Server(node, server.role, server.port or 0)) for server in node.servers]


def _service(found: ExistingSet, server: Server) -> Service:
    """Ask a server for its PID and configuration file, and look up the rest on its machine.

    Raises:
        NotApplicable: it has no systemd unit or configuration file, or redis-ha installed it.
    """
    with server_connection(found, server) as client:
        info = client.info("server")
    node, pid, config = server.node, str(info["process_id"]), str(info["config_file"])
    where = f"{node.address}: the server on port {server.port}"
    process = node.run("ps", "-o", "user:64=,group:64=,unit:255=", pid, sudo=True, check=False)
    account, group, unit = process.stdout.split() or ("", "", "-")
    main = node.run("systemctl", "show", "--property=MainPID", "--value", "--", unit, check=False)
    if main.stdout.strip() != pid or not config:
        raise NotApplicable(
            "needs a configuration file and a systemd unit of its own, outside a container",
            server=where,
        )
    file = persist.read_config_files(node, config)
    if config_file.MANAGED in file.text:
        raise NotApplicable(
            "is managed by redis-ha already",
            server=where,
            fix=f"to share it with a colleague, use `{CMD} secrets.export`",
        )
    # A server that was started through PATH reports the wrong directory.
    program = Path(info["executable"])
    exists = facts.is_true(node, "test", "-x", str(program), sudo=True)
    programs = str(program.parent) if exists else Adopted.programs
    return Service(server.role, unit, account, group, programs, config, file)


def _by_position(services: Services, role: str) -> list[dict[str, Service]]:
    """Return the first server of a role on each node, then the second one, and so on."""
    positions: dict[int, dict[str, Service]] = {}
    for name, servers in services.items():
        for number, service in enumerate(server for server in servers if server.role == role):
            positions.setdefault(number, {})[f"{service.unit} on {name}"] = service
    return list(positions.values())


def _installation(snapshot: Snapshot, services: Services) -> dict[str, Any]:
    """Return the units, paths and accounts for the `adopted` table."""

    def same(field: str, servers: Mapping[str, Service]) -> Any:
        return _same(field, {name: getattr(server, field) for name, server in servers.items()})

    (redis,), sentinels = _by_position(services, REDIS), _by_position(services, SENTINEL)
    every = {name: server for servers in (redis, *sentinels) for name, server in servers.items()}
    fields = ("unit", "config", "log")
    return {
        **{f"redis_{field}": same(field, redis) for field in fields},
        **{
            f"sentinel_{field}s": [same(field, sentinel) for sentinel in sentinels]
            for field in fields
        },
        "data": _setting(snapshot, "dir"),
        "programs": same("programs", redis),
        **{field: same(field, every) for field in ("account", "group")},
    }


def _reboot_period(master: str, services: Services) -> dict[str, str]:
    """Read the reboot period from the files: no command shows it, and our default may differ."""
    periods = {
        name: service.setting(*REBOOT.split(), master) or "0"
        for sentinels in _by_position(services, SENTINEL)
        for name, service in sentinels.items()
    }
    return {f'"{REBOOT}"': f"{master} {_same(f'`{REBOOT}`', periods)}"}


def _as_toml(tables: Tables, nodes: Sequence[Mapping[str, Any]]) -> str:
    """Return the text of an inventory. Its values are spelled the same in JSON and TOML."""
    named = [(name, tables[name]) for name in sorted(tables) if tables[name]]
    lines = []
    for name, table in (*named, *(("[nodes]", node) for node in nodes)):
        lines.append(f"\n[{name}]\n")
        lines += [f"{key} = {json.dumps(table[key], ensure_ascii=False)}\n" for key in table]
    return HEADER + "".join(lines)


@contextmanager
def _drafted(
    path: Path, text: str, passwords: Mapping[str, str], open_machines: OpenMachines
) -> Iterator[Environment]:
    """Open the environment of an inventory that is not saved yet.

    Raises:
        NotApplicable: the inventory is invalid.
        RedisHaError: another environment already uses its name.
    """
    with tempfile.TemporaryDirectory(prefix="redis-ha-") as folder:
        draft = Path(folder, path.name)
        draft.write_text(text, encoding="utf-8")
        try:
            loaded = inventory.load(str(draft))
        except InvalidValues as error:
            reasons = [text for texts in error.problems.values() for text in texts]
            raise NotApplicable(f"{path} would not be valid", details=reasons) from None
    topology = replace(loaded, name=state.claimed(loaded.name, path), path=path)
    machines = open_machines(topology, state.folder(topology.name, HOSTS))
    environment = replace(machines, given_secrets=secrets.Secrets(passwords))
    _require_free_name(environment, passwords)
    with closing(environment):
        yield environment


def _require_free_name(environment: Environment, passwords: Mapping[str, str]) -> None:
    """Refuse a name that is in use, so that another environment keeps its passwords."""
    name, file = environment.topology.name, environment.folder / secrets.FILE
    saved = secrets.read_passwords(file)
    if state.last_used(name) not in (None, HOSTS) or (saved and passwords.items() - saved.items()):
        raise RedisHaError(
            f"`{name}` is the name of another environment ({file.parent.parent}): give the "
            "inventory another name"
        )


def _require_files(environment: Environment) -> None:
    """Check that `provision` accepts the servers' files, and that the servers can write them."""
    master = environment.topology.first_master.name
    for_each(environment.server_nodes, lambda node: files.read_files(environment, node, master))
    if problems := processes.diagnose_files(environment):
        raise CheckFailed(*problems)


def _save(environment: Environment, text: str, passwords: Mapping[str, str]) -> None:
    """Save the passwords first and the inventory last."""
    name, path = environment.topology.name, environment.topology.path
    path.parent.mkdir(parents=True, exist_ok=True)
    if not (file := environment.folder / secrets.FILE).exists():
        state.write_private(file, json.dumps(passwords, indent=2) + "\n")
    state.claim(name, path)
    state.remember(name, HOSTS)
    state.write_private(path, text, 0o644)
