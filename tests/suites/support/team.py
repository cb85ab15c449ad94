"""Two operators and an application around one set of existing machines."""

import json
import re
import shutil
import subprocess
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

import redis
from redis.sentinel import Sentinel

from redis_ha import ports
from redis_ha.cluster.reading import query
from redis_ha.concurrency import for_each
from redis_ha.input_files import PEM
from redis_ha.monitor import credentials
from redis_ha.nodes import Node
from redis_ha.nodes.tls import NODE_CA, NODE_CERTIFICATE
from redis_ha.provision.access.firewall import RULES
from tests.contract.inv import Result
from tests.contract.places import Checkout, copy_checkout
from tests.suites.support.machines import JUMP, NODE, Machines
from tests.suites.support.writer import Writer

NAME = "production"
CONFIG = "/etc/redis/redis.conf"
ALLOW = 'allow = ["failover", "restart", "restore", "down"]\n'
OLD_FOLDER, OLD_INVENTORY = "is out of date", "the inventory changes the "
Item = tuple[str, str]
"""The kind and the value of something on the nodes, such as a certificate."""


@dataclass
class Ledger:
    """What the nodes have, and what they had before."""

    present: set[Item] = field(default_factory=set)
    retired: set[Item] = field(default_factory=set)

    def enter(self, found: set[Item], may_remove: Collection[str]) -> None:
        """Fail if something has returned, or if something of another kind has gone."""
        gone = self.present - found
        assert not found & self.retired, "something older has returned"
        assert {kind for kind, _ in gone} <= {*may_remove}, f"removed: {gone}"
        self.present, self.retired = found, self.retired | gone


def items_of(node: Node) -> set[Item]:
    """Return the certificates, the passwords and the entries of the firewall of a node."""
    texts = node.read(NODE_CA, NODE_CERTIFICATE, CONFIG, RULES[0])
    ca, pair, config, rules = (text or "" for text in texts.values())
    entries = ", ".join(re.findall(r"interval\s+elements = \{ (.*) \}", rules)).split(", ")
    found = {
        "CA": [block[0] for block in PEM.finditer(ca)],
        "certificate": [block[0] for block in PEM.finditer(pair) if block[1] == "CERTIFICATE"],
        "password": re.findall(r"#[0-9a-f]{64}", config),
        "network": [entry for entry in entries if "/" in entry],
        "address": [entry for entry in entries if "/" not in entry],
    }
    assert all(found.values()), found
    return {(kind, f"{node.name} {value}") for kind, values in found.items() for value in values}


@dataclass(frozen=True)
class Inventory:
    """The part of the inventory that the operators share."""

    networks: tuple[str, ...] = ("198.51.100.0/30",)
    users: tuple[str, ...] = ()
    megabytes: int = 64
    more: str = ""
    """More keys of the table `redis`, and tables after it."""

    def __str__(self) -> str:
        users = "".join(f'[[access.users]]\nname = "{name}"\n' for name in self.users)
        access = f"[access]\ntls = true\nallow_from = {json.dumps(self.networks)}\n{users}"
        return f'[redis]\nmaxmemory = "{self.megabytes}mb"\n{self.more}\n{access}'


class Operator:
    """A checkout, a home folder and a key for `age`."""

    def __init__(self, folder: Path, login: str, nodes: str) -> None:
        self.name, self.home, self._login, self._nodes = folder.name, folder, login, nodes
        (folder / ".ssh").mkdir(parents=True)
        self.checkout: Checkout = replace(copy_checkout(folder / "checkout"), timeout_s=900)
        self.folder = self.checkout.root / ".state" / NAME / "hosts"
        self.key = folder / "age.key"
        subprocess.run(["age-keygen", "-o", self.key], check=True, capture_output=True)
        self.recipient = re.findall(r"age1\w+", self.key.read_text())[0]

    def __call__(self, *words: str) -> Result:
        options = ("--inventory", NAME, "--provider", "hosts")
        result = self.checkout(*words, *options, HOME=str(self.home))
        print(f"  {self.name}: {' '.join(words)} -> {result.status}", flush=True)  # noqa: T201
        return result

    def pull(self, inventory: Inventory, more_nodes: str = "") -> None:
        text = f"[hosts]\n{self._login}{ALLOW}{inventory}{self._nodes}{more_nodes}"
        (self.checkout.root / f"inventories/{NAME}.toml").write_text(text)

    def export_for(self, other: "Operator") -> Path:
        file = other.home / "state.age"
        file.unlink(missing_ok=True)
        succeeded(self("secrets.export", str(file), "--recipient", other.recipient))
        return file

    def import_from(self, other: "Operator") -> None:
        succeeded(self("secrets.import", str(other.export_for(self)), "--key", str(self.key)))


def succeeded(result: Result) -> Result:
    assert result.status == 0, result.out + result.err
    return result


class Application(Writer):
    """Writes through a new connection each time, with the login that it was last given."""

    def __init__(self, addresses: Collection[str]) -> None:
        super().__init__(self._master, interval_s=0.4, keeps_connection=False)
        self.sentinels = [(address, 26379) for address in addresses]
        self._login: dict[str, str] = {}

    def configure(self, folder: Path) -> None:
        password = json.loads((folder / "secrets.json").read_text())["user_app"]
        ca = (folder / "certificates/ca.crt").read_text()
        self._login = {"username": "app", "password": password, "ssl_ca_data": ca}

    @contextmanager
    def _master(self) -> Iterator[redis.Redis]:
        options = {**self._login, "ssl": True, "socket_timeout": 3, "retry": None}
        sentinel = Sentinel(self.sentinels, sentinel_kwargs=options, **options)
        master = sentinel.master_for("mymaster")
        try:
            yield master
        finally:
            for client in (master, *sentinel.sentinels):
                client.connection_pool.disconnect()

    def require_all_writes(self) -> None:
        """Fail unless it still writes, and the master has all its confirmed writes."""
        self.wait_for_more(2)
        with self.pause, self._master() as client:
            self.assert_nothing_lost(client)
        print(f"all {len(self.confirmed)} confirmed writes are there")  # noqa: T201


class Team:
    """Anna logs in directly, and Ben through the jump host. So the nodes see two addresses.

    The application runs on Anna's machine, which only her entry in the firewall allows.
    """

    def __init__(self, machines: Machines, folder: Path) -> None:
        self.machines, self.folder = machines, folder
        nodes = machines.environment.nodes.values()
        *self.servers, self.spare = (node for node in nodes if node.name != JUMP)
        addresses = [machines.addresses[node.name] for node in self.servers]
        self.addresses = {ports.own_address(addresses[0]), machines.addresses[JUMP]}
        self.nodes = "".join(
            NODE.format(number=number, address=one) for number, one in enumerate(addresses, 1)
        )
        self.login = machines.environment.provider.hosts()[0].access
        direct = f'user = "{self.login.user}"\nkey = "{self.login.key}"\n'
        through_jump = machines.inventory().inventory.read_text().splitlines(keepends=True)[1:5]
        self.anna = Operator(folder / "anna", direct, self.nodes)
        self.ben = Operator(folder / "ben", "".join(through_jump), self.nodes)
        self.inventory, self.ledger = Inventory(), Ledger()
        self.application = Application(addresses)

    def install(self) -> None:
        """Let Anna install the set. Ben knows only the keys of the machines outside it."""
        self.machines.accept_host_keys()
        known = (self.machines.inventory().folder / "known_hosts").read_text().splitlines(True)
        own = (f"{self.machines.jump.address} ", f"{self.machines.addresses[self.spare.name]} ")
        of_jump = [line for line in known if line.startswith(own)]
        for operator, lines in ((self.anna, known), (self.ben, of_jump)):
            (operator.home / ".ssh/known_hosts").write_text("".join(lines))
            operator.pull(self.inventory)
        succeeded(self.anna("up"))
        self.hand_out(self.anna)
        self.ben.import_from(self.anna)
        succeeded(self.ben("provision"))
        self.application.start()
        self.check(())

    def attempt(self, operator: Operator, *words: str) -> Result:
        """Run a command, and follow its advice if the folder or the inventory is old."""
        result = operator(*words)
        if result.status == 2 and OLD_FOLDER in result.error:
            operator.import_from(self.ben if operator is self.anna else self.anna)
            result = operator(*words)
        if result.status == 2 and OLD_INVENTORY in result.error:
            operator.pull(self.inventory)
            result = operator(*words)
        return result

    def run(self, operator: Operator, *words: str) -> Result:
        return succeeded(self.attempt(operator, *words))

    def hand_out(self, operator: Operator) -> None:
        """Give the application and the services what an operator has."""
        self.run(operator, "monitor.services", "--to", str(operator.home / "services"))
        shutil.copy(operator.home / f"services/redis-ha-{NAME}.json", self.folder / "services.json")
        self.application.configure(operator.folder)

    @property
    def has_fourth_server(self) -> bool:
        return self.spare.run("systemctl", "is-active", "redis-server", check=False).ok

    def require_access(self) -> None:
        """Fail if the application or the monitor is locked out."""
        self.application.wait_for_more(2)
        watched = credentials.read(self.folder / "services.json").open("monitor")
        assert query.read_snapshot(watched).master

    def check(self, may_remove: Collection[str]) -> None:
        self.require_access()
        assert not self.has_fourth_server
        found = set().union(*for_each(self.servers, items_of).values())
        self.ledger.enter(found, may_remove)
        for node in self.servers:
            entries = {value.split()[-1] for _, value in found if value.startswith(node.name)}
            assert entries >= {*self.addresses, *self.inventory.networks}
