"""A master with two replicas and three Sentinels, with the times that redis-ha sets by default."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import redis

from redis_ha.wait import wait_until
from tests import bare_server
from tests.bare_server import free_port
from tests.php.servers import ADDRESS, Server

MASTER = "main"
FLAGS = (
    *("--min-replicas-to-write", "1", "--min-replicas-max-lag", "1"),
    *("--repl-ping-replica-period", "1", "--maxmemory-policy", "volatile-ttl"),
)
SENTINEL = """
sentinel monitor main {address} {master.port} 2
sentinel auth-pass main {master.password}
sentinel down-after-milliseconds main 2000
sentinel failover-timeout main 10000
"""


class RedisSet:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.first = Server(folder / "redis-1", "a-password", FLAGS)
        flags = (*FLAGS, "--replicaof", f"{ADDRESS} {self.first.port}")
        self.replicas = [Server(folder / f"redis-{n}", "a-password", flags) for n in (2, 3)]
        self.servers = [self.first, *self.replicas]
        self.ports = [free_port() for _ in range(3)]
        self.sentinels: list[bare_server.Process] = []

    @property
    def settings(self) -> dict[str, Any]:
        """Return the argument `servers` of the extension."""
        sentinels = [f"{ADDRESS}:{port}" for port in self.ports]
        return {"sentinels": sentinels, "master": MASTER, "password": self.first.password}

    def start(self) -> None:
        for server in self.servers:
            server.start()
        with self.first.client as client:
            wait_until(lambda: client.wait(2, 100) == 2, what="two replicas", timeout_s=60)
        for port in self.ports:
            folder = self.folder / f"sentinel-{port}"
            text = SENTINEL.format(address=ADDRESS, master=self.first)
            self.sentinels.append(bare_server.start(folder, ADDRESS, port, text, role="sentinel"))
        wait_until(self._is_known, what="the Sentinels know the set", timeout_s=60)

    def stop(self) -> None:
        for sentinel in self.sentinels:
            bare_server.stop(sentinel)
        for server in self.servers:
            server.stop()

    def wait_writable(self) -> None:
        wait_until(self._is_writable, what="the master takes writes", timeout_s=90)

    def _state(self, port: int) -> dict[str, Any]:
        with redis.Redis(ADDRESS, port, protocol=2) as client:
            return client.sentinel_master(MASTER)

    def _is_known(self) -> bool:
        try:
            states = [self._state(port) for port in self.ports]
        except redis.RedisError:
            return False
        return all(state["num-slaves"] == state["num-other-sentinels"] == 2 for state in states)

    def _is_writable(self) -> bool:
        ports = {self._state(port)["port"] for port in self.ports}
        masters = [server for server in self.servers if ports == {server.port}]
        try:
            for master in masters:
                with master.client as client:
                    return bool(client.set("writable", 1) and client.wait(1, 500))
        except redis.RedisError:
            pass
        return False


@contextmanager
def running_set(folder: Path) -> Iterator[RedisSet]:
    servers = RedisSet(folder)
    try:
        servers.start()
        yield servers
    finally:
        servers.stop()
