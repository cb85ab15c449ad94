"""The disturbances of a day without a failure, for a set and for a single Redis beside it."""

import os
import signal
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import redis

from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import all_servers, send
from redis_ha.nodes import Node
from redis_ha.nodes.tls import NODE_CERTIFICATE
from redis_ha.wait import now_s, pause_until, wait_until
from tests import bare_server
from tests.suites.support.everyday_clients import (
    TIMEOUT_S,
    Address,
    Harm,
    Route,
    app_login,
    call,
    proxy_route,
    server_route,
)
from tests.suites.support.local_set import LocalSet

DIRECT, PROXY, SINGLE = ROUTES = ("direct", "proxy", "single")
MB = 1_000_000
SINGLE_PORT = 6380


@dataclass(frozen=True)
class Day:
    """A set with a proxy, and a single Redis with the same program, persistence and TLS.

    Args:
        slow_syncs: while this file exists, each sync of a server or a guard takes 1.5 s.
    """

    nodes: LocalSet
    slow_syncs: Path

    @property
    def routes(self) -> dict[str, Route]:
        environment = self.nodes.environment
        login, tls = app_login(environment), environment.tls.client_options()
        return {
            DIRECT: Route(DIRECT, self._ask_sentinel, {**login, **tls}),
            PROXY: proxy_route(environment),
            SINGLE: Route(SINGLE, lambda: self.single_address, {**login, **tls, "user": None}),
        }

    @property
    def single_address(self) -> Address:
        return self.nodes.environment.redis_nodes[0].address, SINGLE_PORT

    @property
    def servers(self) -> list[Route]:
        """Return the operator's route to each Redis and each Sentinel of the set."""
        environment = self.nodes.environment
        return [
            server_route(environment, server.node.name, server.role)
            for server in all_servers(environment)
        ]

    def redis_of(self, node: Node) -> Route:
        return server_route(self.nodes.environment, node.name, "redis")

    def master_and_replicas(self) -> list[Node]:
        master = query.read_snapshot(self.nodes.environment).master
        return sorted(self.nodes.environment.redis_nodes, key=lambda node: node.name != master)

    def both_masters(self) -> tuple[Route, Route]:
        """Return the operator's routes to the master and to the single Redis."""
        return self.redis_of(self.master_and_replicas()[0]), self.routes[SINGLE]

    def _ask_sentinel(self) -> Address:
        environment = self.nodes.environment
        node, name = environment.sentinel_nodes[0], environment.topology.sentinel.master_name
        with server_route(environment, node.name, "sentinel").client() as client:
            address, port = send(client, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", name)
        return address, int(port)


@contextmanager
def single_redis(day: Day, folder: Path) -> Iterator[None]:
    """Run the single Redis. It shares the address and the certificate of the first node."""
    environment, route = day.nodes.environment, day.routes[SINGLE]
    address, port = day.single_address
    lines = [f"requirepass {route.options['password']}", "appendonly yes", 'save ""']
    if environment.tls.is_used:
        certificate = environment.redis_nodes[0].path(NODE_CERTIFICATE)
        lines += ["port 0", f"tls-port {port}", "tls-auth-clients no"]
        lines += [f"tls-cert-file {certificate}", f"tls-key-file {certificate}"]

    def answers() -> bool:
        with suppress(redis.ConnectionError), route.client() as client:
            return bool(client.ping())
        return False

    with bare_server.running(folder, address, port, "\n".join(lines)):
        wait_until(answers, what="the single Redis answers", timeout_s=TIMEOUT_S)
        yield


Harms = Mapping[str, Harm]
"""What the clients of each route notice. A disturbance that is a client adds its own errors."""


def _pid(route: Route) -> int:
    with route.client() as client:
        return client.info("server")["process_id"]


@contextmanager
def paused(*pids: int) -> Iterator[None]:
    with ExitStack() as stack:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
            stack.callback(os.kill, pid, signal.SIGCONT)
        yield


def _master_pids(day: Day) -> list[int]:
    return [*map(_pid, day.both_masters())]


def _replica_pids(day: Day) -> list[int]:
    return [_pid(day.redis_of(node)) for node in day.master_and_replicas()[1:]]


def _on_each_route(action: Callable[[Route], None], day: Day, harms: Harms) -> None:
    for name, route in day.routes.items():
        with harms[name].counting():
            action(route)


def large_value(size_mb: int, day: Day, harms: Harms) -> None:
    """Store a value, read it, and delete it."""
    value = b"x" * (size_mb * MB)

    def store_and_read(route: Route) -> None:
        with route.connection() as connection:
            call(connection, "SET", "large", value)
            assert len(call(connection, "GET", "large")) == len(value)
            call(connection, "UNLINK", "large")

    _on_each_route(store_and_read, day, harms)


def load(size_mb: int, route: Route) -> None:
    """Write values of 1 kB, in pipelines of 10 MB."""
    batch = 10_000
    command = b"*3\r\n$3\r\nSET\r\n$13\r\nbulk:%08d\r\n$1000\r\n" + b"x" * 1000 + b"\r\n"
    with route.connection() as connection:
        for first in range(0, size_mb * 1000, batch):
            pipeline = b"".join(command % number for number in range(first, first + batch))
            connection.send_packed_command([pipeline])
            for _ in range(batch):
                connection.read_response()


def bulk_load(size_mb: int, day: Day, harms: Harms) -> None:
    _on_each_route(partial(load, size_mb), day, harms)


def _fill(day: Day) -> None:
    """Give both masters enough data that a fork and a copy take time."""
    for route in day.both_masters():
        load(100, route)


def _wait_for_children(client: redis.Redis) -> None:
    fields = ("aof_rewrite_in_progress", "aof_rewrite_scheduled", "rdb_bgsave_in_progress")
    wait_until(
        lambda: not any(map(client.info("persistence").get, fields)),
        what="no rewrite and no snapshot runs",
        timeout_s=120,
    )


def _in_a_fork(route: Route, command: str) -> None:
    with route.client() as client:
        _wait_for_children(client)
        client.execute_command(command)
        _wait_for_children(client)


def rewrite(day: Day, _: Harms) -> None:
    _fill(day)
    for route in day.both_masters():
        _in_a_fork(route, "BGREWRITEAOF")


def slow_syncs(day: Day, _: Harms) -> None:
    for pid in (*_master_pids(day), *_replica_pids(day)):
        assert "slow-sync.so" in Path(f"/proc/{pid}/maps").read_text()
    day.slow_syncs.touch()
    try:
        pause_until(now_s() + 8)
    finally:
        day.slow_syncs.unlink()


def full_copy(day: Day, _: Harms) -> None:
    """Let a replica miss more than the backlog. The single Redis saves a snapshot instead."""
    _fill(day)
    master, single = day.both_masters()
    replica = day.master_and_replicas()[-1]
    with master.client() as client:
        copies = client.info("stats")["sync_full"]
        backlog = int(client.config_get("repl-backlog-size")["repl-backlog-size"])
        links = client.client_list("replica")
        (link,) = (link for link in links if _is_link_of(link, day.redis_of(replica)))
        with paused(_pid(day.redis_of(replica))):
            client.client_kill_filter(_id=link["id"])
            load(2 * backlog // MB + 10, master)
        wait_until(
            lambda: client.info("stats")["sync_full"] > copies, what="a full copy", timeout_s=60
        )
    _in_a_fork(single, "BGSAVE")
    day.nodes.status()


def _is_link_of(link: Mapping[str, str], replica: Route) -> bool:
    with replica.client() as client:
        return any(own["laddr"] == link["addr"] for own in client.client_list("master"))


def many_connections(number: int, day: Day, harms: Harms) -> None:
    """Open connections, leave them idle, and use each of them."""

    def open_and_use(route: Route) -> None:
        with route.client() as client:
            client.connection_pool.max_connections = number
            connections = [client.connection_pool.get_connection() for _ in range(number)]
            pause_until(now_s() + 3)
            for connection in connections:
                call(connection, "PING")

    _on_each_route(open_and_use, day, harms)


def up(day: Day, _: Harms) -> None:
    day.nodes.run("up")


def live_setting(day: Day, _: Harms) -> None:
    """Raise `maxmemory` in the inventory, and provision it."""
    inventory = day.nodes.inv.inventory
    with day.both_masters()[0].client() as client:
        before = client.info("memory")["maxmemory"] // 2**20
        inventory.write_text(inventory.read_text().replace(f'"{before}mb"', f'"{before + 1}mb"'))
        day.nodes.run("provision")
        assert client.info("memory")["maxmemory"] // 2**20 == before + 1


def backup(day: Day, _: Harms) -> None:
    day.nodes.run("backup", "--to", str(day.slow_syncs.with_name("backups")))
    _in_a_fork(day.routes[SINGLE], "BGSAVE")


def status_watch(day: Day, _: Harms) -> None:
    with day.nodes.inv.start("status", "--watch", "--json") as process:
        try:
            assert all(process.stdout.readline() for _ in range(5))
        finally:
            process.send_signal(signal.SIGINT)
            process.communicate()
