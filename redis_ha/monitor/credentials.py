"""What `monitor` and `backup` need to reach a set: addresses, settings and their own logins.

Neither needs SSH or any other password, so a monitoring machine gets only this.
"""

import json
import time
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Self

from pydantic import TypeAdapter

from redis_ha import migrations, roles, secrets, state
from redis_ha.backup import scheduled
from redis_ha.cluster.judging.existing import ExistingNode, ExistingProvider, ServerSpec
from redis_ha.concurrency import run_each
from redis_ha.errors import RedisHaError
from redis_ha.guard.view import MAINTENANCE_HOURS
from redis_ha.inventory import Inventory
from redis_ha.inventory.model import Backup, Monitor, tables
from redis_ha.nodes import audit, lease, planned_stop, read_from_all, write_file
from redis_ha.nodes.accounts import Account, Phase, hashed
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import Tls
from redis_ha.places import CMD
from redis_ha.providers import EXISTING, HOSTS, Choice, Log
from redis_ha.roles.adopted import Adopted
from redis_ha.roles.layout import DEFAULT_LAYOUT
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.redis import Redis
from redis_ha.roles.sentinel import NAME as SENTINEL
from redis_ha.roles.sentinel import Sentinel
from redis_ha.roles.users import BACKUP, MONITOR, secret

WRITE = f"`{CMD} monitor.services`"
FORGET = f"`{CMD} monitor.services --removed`"
DAY_HOURS = 24
SERVICES = f"the services of {WRITE}"
ISSUED, ISSUED_ON_NODE = "credentials", f"{DEFAULT_LAYOUT.state}/credentials"
"""The record of the hashes of the issued credentials, in the state folder and on the nodes."""
CHANGE_MARKER, CHANGE_S = "/etc/redis-ha-monitor/changing", 900
"""The file that tells a monitor's node that new credentials will follow, and how long it counts."""


@dataclass(frozen=True)
class MonitorNode:
    """The node with the role `monitor` that has the credentials.

    Args:
        ca_file: the node's CAs, which a renewal updates before any server gets a new certificate.
    """

    name: str
    backup_unit: str
    ca_file: str
    change_marker: str

    def expects_new_nodes(self) -> bool:
        """Return True while `up` adds or removes servers, which the credentials do not show yet."""
        return _is_younger(self.change_marker, CHANGE_S)

    def expects_outage(self) -> bool:
        """Return True while a command runs that has stopped all servers, such as `restore`."""
        folder = Path(self.change_marker).parent
        return is_command_running() and planned_stop.is_of_last_command(folder)


def is_command_running() -> bool:
    """Return True while a command renews its lock on this machine, and for a moment after that.

    A command that someone has forgotten at a question counts only as long as a maintenance.
    """
    is_renewed = _is_younger(f"{audit.LOCK}.lease", 3 * lease.RENEW_S)
    return is_renewed and _is_younger(audit.LOCK, MAINTENANCE_HOURS * 3600)


def _is_younger(path: str, age_s: float) -> bool:
    try:
        return 0 <= time.time() - Path(path).stat().st_mtime < age_s
    except OSError:
        return False


@dataclass(frozen=True)
class Credentials:
    """The content of a credentials file.

    Args:
        addresses: the nodes' addresses, by name.
        logins: for Redis by user, and for `sentinel`. A server accepts one of each list.
        proxies: the addresses of the nodes with a proxy, by name; None if they are unknown.
        node: None for services that were installed by hand.
    """

    name: str
    logins: dict[str, tuple[Account, ...]]
    phase: Phase
    tls: Tls
    addresses: dict[str, str]
    nodes: tuple[ServerSpec, ...]
    redis: Redis
    sentinel: Sentinel
    adopted: Adopted
    backup: Backup
    monitor: Monitor
    proxies: dict[str, str] | None
    node: MonitorNode | None = None

    @classmethod
    def of(cls, environment: Environment, addresses: Mapping[str, str]) -> Self:
        """Return the credentials for an environment."""
        topology = environment.topology
        logins = {user: _logins(environment, REDIS, user) for user in (MONITOR, BACKUP)}
        nodes = tuple(
            ServerSpec(
                spec.name,
                roles=(REDIS,) if spec in topology.redis_nodes else (),
                priority=spec.priority,
                sentinels=spec.sentinels,
            )
            for spec in topology.server_nodes
        )
        proxy_nodes = environment.whole.topology.nodes_with(roles.PROXY)
        return cls(
            topology.name,
            {**logins, SENTINEL: _logins(environment, SENTINEL, MONITOR)},
            environment.phase,
            environment.tls,
            {spec.name: addresses[spec.name] for spec in nodes},
            nodes,
            topology.redis,
            topology.sentinel,
            topology.table(Adopted),
            topology.table(Backup),
            topology.table(Monitor),
            {spec.name: addresses.get(spec.name, "") for spec in proxy_nodes},
        )

    def write(self, path: Path) -> None:
        """Write the file."""
        state.write_private(path, self.as_json() + "\n")

    def as_json(self) -> str:
        """Return the content of the file. The monitor's unit says where it listens."""
        document = _FILE.dump_python(self, mode="json", exclude={"monitor": {"port", "listen"}})
        return json.dumps(migrations.CREDENTIALS.numbered(document), indent=2, ensure_ascii=False)

    def hashes(self) -> set[str]:
        """Return the hashes of the passwords and of the rest. They must not change by an update."""
        unset = (key for key in ("notify", "heartbeat") if not getattr(self.monitor, key))
        excluded: Any = dict.fromkeys(("logins", "proxies", "node"), True) | {
            "monitor": {*unset, "port", "listen"},
            "sentinel": {"handover"},  # state folders may assume other values
        }
        rest = migrations.as_first_hashed(_FILE.dump_json(self, exclude=excluded).decode())
        proxies = json.dumps(sorted(self.proxies or ()))
        passwords = (first.password for first, *_ in self.logins.values())
        return {*map(hashed, (rest, proxies, *passwords))}

    def open(self, user: str) -> "WatchedSet":
        """Return the set as `monitor` or `backup` reaches it."""
        own = (self.redis, self.sentinel, self.adopted, self.backup, self.monitor)
        defaults = {table.kind: table.kind() for table in tables().values()}
        topology = Inventory(self.name, self.nodes, defaults).with_tables(*own)
        nodes = {spec.name: ExistingNode(spec, self.addresses[spec.name]) for spec in self.nodes}
        passwords = {
            REDIS: self.logins[user][0].password,
            SENTINEL: self.logins[SENTINEL][0].password,
        }
        return WatchedSet(
            topology,
            Choice(EXISTING, f"the credentials of {self.name}"),
            ExistingProvider(frozenset(nodes)),
            Path(),
            self,
            user,
            given_nodes=nodes,
            given_secrets=secrets.Secrets(dict.fromkeys(secrets.names(), "") | passwords),
        )


_FILE = TypeAdapter(Credentials)


def read(path: Path) -> Credentials:
    """Read a credentials file.

    Raises:
        RedisHaError: it is unreadable, other users can read it, or it has the wrong format.
    """
    try:
        if path.stat().st_mode & 0o077:
            raise RedisHaError(f"{path}: other users can read this file", fix=f"`chmod 600 {path}`")
        document = migrations.CREDENTIALS.parse(path.read_bytes())
        return _with_node_ca(_FILE.validate_json(json.dumps(document)))
    except OSError as error:
        raise RedisHaError(f"{error.filename or path}: {error.strerror}") from None
    except migrations.UNREADABLE:  # its text would show passwords
        problem = f"{path}: not a valid credentials file for this version"
        raise RedisHaError(problem, fix=f"create one with {WRITE}") from None


def _with_node_ca(content: Credentials) -> Credentials:
    if not (content.node and content.tls.is_used):
        return content
    trusted = Path(content.node.ca_file).read_text(encoding="utf-8")
    return replace(content, tls=replace(content.tls, trusted=trusted))


def addresses_of(environment: Environment) -> dict[str, str]:
    """Return the addresses of the nodes, without the SSH that the `hosts` provider would use."""
    if environment.choice.name == HOSTS:
        return {spec.name: str(spec.address) for spec in environment.topology.nodes if spec.address}
    return {host.spec.name: host.address for host in environment.provider.hosts()}


def of_nodes(environment: Environment) -> Credentials:
    """Return the credentials with the nodes' current addresses."""
    nodes = environment.whole.nodes
    return Credentials.of(environment, {name: node.address for name, node in nodes.items()})


def for_units(environment: Environment) -> Credentials:
    """Return the credentials with the folder and the interval of the backup timer."""
    own = of_nodes(environment)
    hours = DAY_HOURS if own.monitor.backup_hours is None else own.monitor.backup_hours
    return replace(
        own,
        backup=replace(own.backup, folder=str(scheduled.folder(environment.topology))),
        monitor=replace(own.monitor, backup_hours=hours),
    )


def announce_new_nodes(environment: Environment, previous: Environment) -> None:
    """Tell the installed monitors that servers are about to come or go. A failure is ignored."""
    old, new = (
        {node.address for node in one.whole.server_nodes} for one in (previous, environment)
    )
    installed = {node.address for node in previous.nodes_with(roles.MONITOR) if node.is_machine}
    if installed and old != new:
        nodes = [node for node in environment.nodes.values() if node.address in installed]
        run_each(nodes, lambda node: node.run("touch", node.path(CHANGE_MARKER), sudo=True))


def issued(environment: Environment) -> set[str]:
    """Return the hashes of the last credentials, whether issued here or by a colleague."""
    path = environment.folder / ISSUED
    text = "".join(read_from_all(environment.server_nodes, ISSUED_ON_NODE).values())
    if not text and path.exists():
        text = path.read_text(encoding="utf-8")
    return set(secrets.HASHES.findall(text))


def record_issued(environment: Environment) -> list[str]:
    """Record the current credentials as issued; return the nodes where that failed."""
    return _record(environment, of_nodes(environment).hashes())


def forget_issued(environment: Environment) -> None:
    """Record that no service has issued credentials any more.

    Raises:
        RedisHaError: a node keeps its record.
    """
    if silent := ", ".join(_record(environment, set())):
        raise RedisHaError(f"could not record that on {silent}", fix="repeat this command later")


def _record(environment: Environment, hashes: set[str]) -> list[str]:
    text = json.dumps(sorted(hashes)) + "\n"
    state.write_private(environment.folder / ISSUED, text)
    errors = run_each(environment.server_nodes, lambda node: write_file(node, ISSUED_ON_NODE, text))
    return [name for name, error in errors.items() if error]


def assume_issued(environment: Environment) -> None:
    """Replace a lost record. Without ACL users, services may have the passwords of the servers."""
    if environment.phase is Phase.ONE_PASSWORD and not issued(environment):
        hashes = [hashed(environment.secrets[role]) for role in (REDIS, SENTINEL)]
        state.write_private(environment.folder / ISSUED, json.dumps(hashes) + "\n")


def are_outdated(environment: Environment) -> bool:
    """Return True if credentials were issued, and new ones would be different."""
    hashes = issued(environment)
    return bool(hashes) and not hashes <= of_nodes(environment).hashes()


def report_outdated(environment: Environment, log: Log) -> None:
    """Log a notice if a change has made the services' credentials out of date."""
    if not are_outdated(environment):
        return
    if environment.topology.nodes_with(roles.MONITOR):
        log(f"{SERVICES} need new credentials; if you have removed them all, run {FORGET}")
    else:
        log(f"the monitor and scheduled backups need new credentials: {WRITE} writes them")


def _logins(environment: Environment, role: str, user: str) -> tuple[Account, ...]:
    """Return the login of a user, then those that a server may still need during a change."""
    accounts = environment.accounts
    logins = [accounts.of(role, user)]
    if old := environment.secrets.old(secret(user) if accounts.has_users else role):
        logins.append(replace(logins[0], password=old))
    if environment.phase is Phase.ADDING:
        logins.append(Account("", environment.secrets[role]))
    return tuple(logins)


@dataclass(frozen=True)
class WatchedSet(Environment):
    """The servers of an inventory, accessed as one user and only over the Redis protocol."""

    credentials: Credentials = field(repr=False)
    user: str

    @property
    def phase(self) -> Phase:
        return self.credentials.phase

    @property
    def tls(self) -> Tls:
        return self.credentials.tls

    def client_options(self, role: str) -> Mapping[str, Any]:
        """Return the logins and TLS."""
        first, *others = self.credentials.logins[self.user if role == REDIS else SENTINEL]
        user = first.user if first.user and first.password else None
        tls = self.tls.client_options(any_date=self.accepts_expired)
        return {"password": first.password, "user": user, "others": tuple(others), **tls}
