"""Sets on shared machines, and what their applications and administrators see."""

import json
import shutil
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import pairwise
from secrets import token_hex
from threading import Event, Thread

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from redis_ha import inventory, state
from redis_ha.concurrency import for_each
from redis_ha.optional.proxy.role import Proxy
from redis_ha.wait import now_s, wait_until
from tests.contract.inv import Inv
from tests.suites.support import FILES
from tests.suites.support.machines import NAME, Machines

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


@dataclass
class Writes:
    """The time of each confirmed write by its key, and all errors."""

    confirmed: dict = field(default_factory=dict)
    errors: list = field(default_factory=list)

    @property
    def pause_s(self):
        return max(later - earlier for earlier, later in pairwise(self.confirmed.values()))

    def wait_for_more(self):
        count = len(self.confirmed) + 3
        wait_until(
            lambda: len(self.confirmed) > count,
            show=lambda _: str(self.errors[-1:]),
            what="writes are confirmed",
            timeout_s=60,
        )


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
        writes, ended = Writes(), Event()
        with self.client() as client:
            thread = Thread(target=_write, args=(client, writes, ended))
            thread.start()
            try:
                writes.wait_for_more()
                yield writes
                writes.wait_for_more()
            finally:
                ended.set()
                thread.join()
            assert client.exists(*writes.confirmed) == len(writes.confirmed)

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


def _write(client, writes, ended):
    while not ended.wait(0.05):
        key = token_hex(8)
        try:
            if client.pipeline(transaction=False).set(key, 1).wait(1, 10_000).execute()[1]:
                writes.confirmed[key] = now_s()
            else:
                writes.errors.append("not confirmed")
        except redis.RedisError as error:
            writes.errors.append(str(error))
