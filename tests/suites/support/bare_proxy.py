"""The installed proxy, with servers that do nothing by themselves.

There are no guards, and the Sentinels never fail over. So a test decides alone what each server
replies, however busy the machine is.
"""

import json
import os
import signal
import subprocess
import time
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from redis_ha import inventory, roles
from redis_ha.errors import RedisHaError
from redis_ha.guard import drain
from redis_ha.guard.connection import checked
from redis_ha.guard.stream import Stream
from redis_ha.guard.survey import parse_info
from redis_ha.nodes import Node, pages
from redis_ha.optional.proxy import service
from redis_ha.optional.proxy.role import CONFIG, PROGRAM, Proxy
from redis_ha.optional.proxy.service import ProxyStatus
from redis_ha.provision import files
from redis_ha.roles.guard import LOCAL_PYTHON
from redis_ha.secrets import Secrets
from redis_ha.wait import wait_until
from tests import bare_server
from tests.suites.support.proxy_writers import Connection
from tests.suites.support.raw_client import RawClient
from tests.unit import builders

NETWORK = f"127.109.{os.getpid() % 250}"
"""No other suite uses it, so they can run side by side."""
NODES = ("redis1", "redis2", "redis3")
REDIS_PORT, SENTINEL_PORT = 6379, 26379
PATIENT_MS = 60_000
"""With this `down_after_ms`, no delay of a busy machine closes a connection."""
SENTINEL_PASSWORD = "another"
REPLICATING = """
min-replicas-to-write 1
min-replicas-max-lag 3600
repl-diskless-sync-delay 0
repl-ping-replica-period 3600
repl-timeout 7200
repl-backlog-size 16mb
enable-debug-command yes
"""
DROP_CLIENTS = ("CLIENT", "KILL", "TYPE", "normal")


class Admin(Stream):
    """A direct connection, with the methods of the guard's."""

    def __init__(self, address: str) -> None:
        super().__init__((address, REDIS_PORT), "", 30, lambda: False)

    def call(self, *command: object):
        return self.batch(command)[0]

    def batch(self, *commands):
        self.send(commands)
        return checked(self.receive(len(commands), 60))

    def info(self, section: str) -> dict[str, str]:
        return parse_info(self.call("INFO", section))

    @property
    def offset(self) -> int:
        return int(self.info("replication")["master_repl_offset"])


class BareProxy(ExitStack):
    """A proxy and its servers. Their processes end with the block."""

    def __init__(
        self,
        folder: Path,
        *,
        password: str = "one",
        down_after_ms: int = PATIENT_MS,
        min_replicas: int = 0,
        variables: Mapping[str, str] | None = None,
        **proxy: object,
    ) -> None:
        super().__init__()
        default = inventory.load("default")
        topology = default.with_tables(
            replace(default.redis, min_replicas_to_write=min_replicas),
            replace(default.sentinel, down_after_ms=down_after_ms),
            Proxy(**proxy),
        )
        hosts = [builders.folder_host(it, folder, f"{NETWORK}.{it.host}") for it in topology.nodes]
        secrets = Secrets({"redis": password, "sentinel": SENTINEL_PASSWORD})
        self.environment = builders.environment(hosts, topology, folder).with_secrets(secrets)
        builders.make_folders(self.environment)
        self.password, self.node = password, self.environment.node("web1")
        self.variables, self.master = variables, "redis1"
        self.edit = lambda text: text
        """Changes the proxy's files before they are installed."""
        self.log = folder / "proxy.log"
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def start(self, **settings: str) -> None:
        """Start all servers, with further settings by node, and a proxy that leads to redis1."""
        for name in NODES:
            self.start_redis(name, settings.get(name, ""))
            self._start_server(f"sentinel-{name}", name, SENTINEL_PORT, SENTINEL_PASSWORD, "")
        self.name_master("redis1", *NODES)
        if self.environment.topology.redis.min_replicas_to_write:
            self.wait_for_replicas(sum("replicaof" in text for text in settings.values()))
        self.start_proxy()
        self.wait_for(lambda status: status.is_ready and status.master == "redis1")

    def start_replicated(self, settings: str = "") -> None:
        """Start redis1 with two replicas. Redis itself never stops its writes for a lagging one."""
        master, replica = f"{REPLICATING}\nmasterauth {self.password}", self.replica_settings
        self.start(redis1=f"{master}\n{settings}", redis2=replica, redis3=replica)

    @property
    def replica_settings(self) -> str:
        master = f"{self.address('redis1')} {REDIS_PORT}"
        return f"{REPLICATING}\nmasterauth {self.password}\nreplicaof {master}"

    def wait_for_replicas(self, count: int) -> None:
        with self.admin(self.master) as master:
            master.call("PUBLISH", "any", "message")
            assert int(master.call("WAIT", count, 30_000)) >= count

    def start_redis(self, name: str, settings: str = "") -> None:
        self._start_server(name, name, REDIS_PORT, self.password, f'save ""\n{settings}')

    def start_single(self, address: str) -> None:
        """Start a Redis that has nothing to do with the others."""
        folder = Path(self.node.path("single"))
        text = f'requirepass {self.password}\nsave ""\nenable-debug-command yes'
        self._keep(
            "single", bare_server.start(folder, address, REDIS_PORT, text, variables=self.variables)
        )

    def start_proxy(self, *launcher: str) -> None:
        role = roles.registry()["proxy"]
        for file in files.read_files(self.environment, self.node, "redis1", [role]):
            _write(self.node, file.path, self.edit(file.text))
        command = (*launcher, *LOCAL_PYTHON, self.node.path(PROGRAM), self.node.path(CONFIG))
        with self.log.open("w") as log:
            self._keep("proxy", subprocess.Popen(command, stdout=log, stderr=log))
        self.callback(self._check_log)

    def _check_log(self) -> None:
        log = self.log.read_text()
        assert '  File "' not in log, log

    def reload(self, **settings: object) -> dict:
        """Change keys of the proxy's file, and return its state once it has read them."""
        path, known = Path(self.node.path(CONFIG)), self.log.read_text().count("settings")
        path.write_text(json.dumps(json.loads(path.read_text()) | settings))
        self.processes["proxy"].send_signal(signal.SIGHUP)
        wait_until(lambda: self.log.read_text().count("settings") > known, what="it", timeout_s=30)
        return self.document()

    def document(self) -> dict:
        """Return the content of the status port."""
        port = self.environment.topology.table(Proxy).status_port
        with pages.open_page(f"http://{self.node.address}:{port}/", 30) as page:
            return json.load(page)

    def switch_over(self, new: str = "") -> None:
        """Change the master as a planned hand-over does."""
        with self.admin(self.master) as old:
            wait_until(lambda: drain.listeners(old), what="the proxy listens", timeout_s=30)
            proxies = drain.Drain(old, self.address(self.master), time)
            proxies.hold()
            old.call("CLIENT", "PAUSE", 30_000, "WRITE")
            proxies.close(time.monotonic() + 30)
            self.promote(new, old)

    def promote(self, new: str, paused: "Admin") -> None:
        """Let a replica take over from the paused master, once it has all writes."""
        new = new or next(name for name in NODES if name != self.master)
        with self.admin(new) as heir:
            wait_until(
                lambda: heir.offset == paused.offset, what="all", timeout_s=30, interval_s=0.001
            )
        paused.batch(("REPLICAOF", "127.0.0.1", 0), DROP_CLIENTS, ("CLIENT", "UNPAUSE"))
        self.fail_over(new, *NODES)

    def fail_over(self, new: str, *replicas: str) -> None:
        """Promote a server, let others follow it, and name it."""
        with self.admin(new) as heir:
            heir.batch(("REPLICAOF", "NO", "ONE"), DROP_CLIENTS, ("SCRIPT", "FLUSH"))
        for name in {*replicas} - {new}:
            with self.admin(name) as replica:
                replica.call("REPLICAOF", self.address(new), REDIS_PORT)
        self.master = new
        self.wait_for_replicas(len({*replicas} - {new}))
        self.name_master(new, *NODES)

    def crash(self) -> None:
        """Kill the master, and replace it."""
        self.kill(self.master)
        others = [name for name in NODES if name != self.master]
        self.fail_over(others[0], *others)

    @contextmanager
    def admin(self, name: str) -> Iterator["Admin"]:
        with self.redis(name), closing(Admin(self.address(name))) as admin:
            admin.call("AUTH", self.password)
            yield admin

    def kill(self, name: str) -> None:
        bare_server.stop(self.processes[name])

    def frozen(self, *names: str) -> AbstractContextManager[None]:
        return bare_server.frozen(*(self.processes[name] for name in names))

    def name_master(self, master: str, *sentinels: str) -> None:
        """Let the Sentinels of these nodes name a master."""
        name = self.environment.topology.sentinel.master_name
        for node in sentinels:
            with self._connect(node, SENTINEL_PORT, SENTINEL_PASSWORD) as client:
                with suppress(OSError):
                    client.send("SENTINEL", "REMOVE", name)
                # No failover reaches this quorum.
                client.send("SENTINEL", "MONITOR", name, self.address(master), str(REDIS_PORT), "9")

    def set_in_sentinels(self, *settings: str) -> None:
        name = self.environment.topology.sentinel.master_name
        for node in NODES:
            with self._connect(node, SENTINEL_PORT, SENTINEL_PASSWORD) as client:
                client.send("SENTINEL", "SET", name, *settings)

    def address(self, name: str) -> str:
        return self.environment.node(name).address

    def redis(self, name: str) -> AbstractContextManager[Connection]:
        """Connect to a Redis directly, as soon as it answers."""
        return self._connect(name, REDIS_PORT, self.password)

    def client(self, address: str = "") -> Connection:
        """Return a connection through the proxy, which is closed at the end."""
        connection = Connection((address or self.node.address, REDIS_PORT), self.password, 30)
        return self.enter_context(closing(connection))

    def raw(self, address: str = "") -> RawClient:
        """Return a client that has logged in, by default through the proxy."""
        client = self.enter_context(closing(RawClient((address or self.node.address, REDIS_PORT))))
        assert client.call(f"AUTH {self.password}") == b"+OK\r\n"
        return client

    def wait_for_blocked(self, count: int = 1) -> None:
        """Wait until so many clients are blocked on the master."""
        with self.admin(self.master) as master:
            wait_until(
                lambda: int(master.info("clients")["blocked_clients"]) == count,
                what="blocked clients",
                timeout_s=30,
                interval_s=0.005,
            )

    def status(self) -> ProxyStatus | None:
        try:
            return service.read_status(self.environment, self.node)
        except RedisHaError:
            return None

    def wait_for(self, accept) -> None:
        """Wait for a state of the proxy, for less than `PATIENT_MS`."""
        wait_until(
            self.status,
            accept=lambda status: bool(status and accept(status)),
            what="the state of the proxy",
            timeout_s=30,
        )

    def _connect(self, name: str, port: int, password: str) -> AbstractContextManager[Connection]:
        def try_connect() -> Connection | None:
            with suppress(OSError):
                return Connection((self.address(name), port), password)
            return None

        return closing(wait_until(try_connect, what=f"{name} answers", timeout_s=30))

    def _start_server(self, process: str, name: str, port: int, password: str, rest: str) -> None:
        node = self.environment.node(name)
        quoted = password.replace("\\", r"\\").replace('"', r"\"")
        text = f'requirepass "{quoted}"\n{rest}'
        role = "sentinel" if port == SENTINEL_PORT else "redis"
        folder = Path(node.path(""))
        options = {"role": role, "variables": self.variables}
        self._keep(process, bare_server.start(folder, node.address, port, text, **options))

    def _keep(self, name: str, process: bare_server.Process) -> None:
        self.callback(bare_server.stop, process)
        self.processes[name] = process


def _write(node: Node, path: str, text: str) -> None:
    target = Path(node.path(path))
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_text(text)
