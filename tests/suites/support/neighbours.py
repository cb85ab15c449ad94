"""Sets on shared machines, and what their applications and administrators see."""

import json
import shutil
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from redis_ha import inventory, state
from redis_ha.concurrency import for_each
from redis_ha.optional.proxy.role import Proxy
from tests.contract.inv import Inv
from tests.suites.support import FILES
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import NAME, Machines
from tests.suites.support.writer import Writer

NAMED = """\
extends = "{base}"
instance = "{instance}"
redis.port = {port}
proxy = {{ port = {port}, status_port = 1{port} }}
nodes = [
    {{ name = "redis1", sentinels = [2{port}] }},
    {{ name = "redis2", sentinels = [2{port}] }},
    {{ name = "redis3", sentinels = [2{port}] }},
]
"""
COMMANDS = (
    ("up", 0),
    *((f"provision.{role}", 0) for role in ("all", "redis", "sentinel", "guard", "proxy")),
    *((f"provision.{role}", 2) for role in ("commander", "web", "typo3", "site", "monitor")),
    ("typo3.sync", 2),
    ("hosts", 0),
    ("ports --test", 0),
    ("connect", 0),
    ("run -- true", 0),
    ("shell redis1", 0),
    ("switchover", 0),
    ("reset-master", 0),
    ("maintenance all on", 0),
    ("maintenance all off", 0),
    ("restart --rolling", 0),
    ("restart --confirm {name}", 0),
    ("failover --load 0.05 --confirm {name}", 0),
    ("drill --faults host,partition --rounds 1 --load 0.05 --confirm {name}", 0),
    ("heal", 0),
    ("write-and-read --confirm {name}", 0),
    ("benchmark --confirm {name}", 0),
    ("backup --to {folder}", 0),
    ("restore {backup} --confirm {name}", 0),
    ("secrets.rotate --only replica", 0),
    ("secrets.export {folder}/state.age --recipient {recipient}", 0),
    ("secrets.import {folder}/state.age --key {key}", 0),
    ("secrets.recover", 0),
    ("certificates.renew --ca --yes", 0),
    ("monitor.services --to {folder}", 0),
    ("monitor.serve --once", 0),
    ("diff", 0),
    ("down --confirm {name}", 0),
    ("up --yes", 0),
    ("down --purge-data --confirm {name}", 0),
    ("up --from {backup}", 0),
    ("leave --yes --open-ports", 0),
)
"""Command lines in their order, with the exit status."""


@dataclass
class SharedSet:
    machines: Machines
    inv: Inv

    @property
    def topology(self):
        return inventory.load(str(self.inv.inventory))

    def named(self, name, instance, port):
        """Write the inventory of a neighbour."""
        path = self.inv.inventory.with_stem(f"{NAME}-{name}")
        path.write_text(NAMED.format(base=self.inv.inventory.name, instance=instance, port=port))
        neighbour = SharedSet(self.machines, Inv(path, "hosts"))
        neighbour.trust_hosts_of(self)
        return neighbour

    def trust_hosts_of(self, other):
        folder = state.folder(self.inv.inventory.stem, "hosts")
        shutil.copy(other.inv.folder / "known_hosts", folder)

    @contextmanager
    def client(self):
        """Yield a client of the application server's proxy. It never retries."""
        password = json.loads((self.inv.folder / "secrets.json").read_text())["user_app"]
        options = {"username": "app", "password": password, "retry": Retry(NoBackoff(), 0)}
        with (
            self.machines.jump.forwarded("127.0.0.1", self.topology.table(Proxy).port) as address,
            redis.Redis(*address, socket_timeout=15, **options) as client,
        ):
            yield client

    @contextmanager
    def writing(self):
        """Write during the block, and check that the set has each confirmed write afterwards."""
        with self.client() as client:
            with Writer(lambda: nullcontext(client), interval_s=0.05, wait_ms=10_000) as writer:
                writer.wait_for_more(4)
                yield writer
                writer.wait_for_more(4)
            writer.assert_nothing_lost(client)

    def upgrade(self):
        """Run the `up` that upgrades an older release, and check what the client sees."""
        with self.writing() as writes:
            succeeded(self.inv("up"))
        # The new proxy replaces HAProxy, so writes fail for a moment: at most 2 s of attempts.
        assert len(writes.errors) <= 40, writes.errors

    def footprint(self):
        """Return the files, processes and firewall rules of the set, by machine."""
        script, instance = (FILES / "hosts/footprint.sh").read_text(), self.topology.instance
        return for_each(
            self.machines.environment.nodes.values(),
            lambda node: (
                node.feed(script, "bash", "-s", instance, sudo=True)
                .checked(node.name)
                .stdout.splitlines()
            ),
        )

    @contextmanager
    def undisturbed(self):
        """Check that the block changes nothing of this set, and that its client gets no error."""
        before = self.footprint()
        with self.writing() as writes:
            yield
        assert writes.errors == []
        for name, lines in self.footprint().items():
            assert lines == before[name]
