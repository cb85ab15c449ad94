"""The proxy's configuration in a real HAProxy, with servers that do nothing by themselves.

Each Redis is a master of its own, and the Sentinels never fail over. So a test decides alone what
each server replies, however busy the machine is.
"""

import os
import subprocess
from contextlib import AbstractContextManager, ExitStack, closing, suppress
from dataclasses import replace
from pathlib import Path

from redis_ha import inventory, roles
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.optional.proxy import service
from redis_ha.optional.proxy.role import CONFIG, Proxy
from redis_ha.optional.proxy.service import ProxyStatus
from redis_ha.provision import files
from redis_ha.secrets import Secrets
from redis_ha.tool import locate
from redis_ha.wait import wait_until
from tests import bare_server
from tests.suites.support.proxy_writers import Connection
from tests.unit import builders

NETWORK = f"127.109.{os.getpid() % 250}"
"""No other suite uses it, so they can run side by side."""
NODES = ("redis1", "redis2", "redis3")
REDIS_PORT, SENTINEL_PORT = 6379, 26379
PATIENT_MS = 60_000
"""With this `down_after_ms`, no delay of a busy machine closes a connection."""
SENTINEL_PASSWORD = "another"


class BareProxy(ExitStack):
    """A proxy and its servers. Their processes end with the block."""

    def __init__(
        self,
        folder: Path,
        *,
        password: str = "one",
        down_after_ms: int = PATIENT_MS,
        min_replicas: int = 0,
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
        self.log = folder / "proxy.log"
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def start(self, **settings: str) -> None:
        """Start all servers, with further settings by node, and a proxy that leads to redis1."""
        for name in NODES:
            self.start_redis(name, settings.get(name, ""))
            self._start_server(f"sentinel-{name}", name, SENTINEL_PORT, SENTINEL_PASSWORD, "")
        self.name_master("redis1", *NODES)
        self.start_proxy()
        self.wait_for(lambda status: status.is_ready and status.master == "redis1")

    def start_redis(self, name: str, settings: str = "") -> None:
        self._start_server(name, name, REDIS_PORT, self.password, f'save ""\n{settings}')

    def start_proxy(self, *launcher: str) -> None:
        role = roles.registry()["proxy"]
        for file in files.read_files(self.environment, self.node, "redis1", [role]):
            _write(self.node, file.path, file.text)
        command = (*launcher, str(locate("haproxy")), "-f", self.node.path(CONFIG))
        with self.log.open("w") as log:
            self._keep("proxy", subprocess.Popen(command, cwd=self.node.path(""), stderr=log))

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
        self._keep(process, bare_server.start(folder, node.address, port, text, role=role))

    def _keep(self, name: str, process: bare_server.Process) -> None:
        self.callback(bare_server.stop, process)
        self.processes[name] = process


def _write(node: Node, path: str, text: str) -> None:
    target = Path(node.path(path))
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_text(text)
