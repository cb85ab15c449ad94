"""Makes a real Redis return errors; each context manager reverts its change at the end."""

import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import partial
from secrets import token_hex
from typing import Any

import redis

from redis_ha.cluster.reading.client import RememberingClient, connect, send
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until

ADMIN = "keeper"
"""A user for the test, who keeps the permissions that other users lose."""
KEYS = 128
KEY_BYTES = 4096
KEY_LOAD_US = 50_000

CauseError = Callable[["Server"], AbstractContextManager[None]]


class Server:
    """A Redis, with a connection from before it starts to return errors."""

    def __init__(self, environment: Environment, node: Node) -> None:
        self.environment, self.node = environment, node
        self.port = environment.topology.redis.port
        self.admin = self.connect()
        send(self.admin, "CLIENT", "ID")

    def connect(self, **options: Any) -> RememberingClient:
        """Return a client with one connection."""
        password = self.environment.secrets.redis
        client = connect(self.node.address, self.port, password, name=None, **options)
        client.connection = client.connection_pool.get_connection()
        return client

    @contextmanager
    def with_settings(self, **settings: str) -> Iterator[None]:
        """Change settings for the duration of the block."""
        settings_by_name = {name.replace("_", "-"): value for name, value in settings.items()}
        previous = {name: send(self.admin, "CONFIG", "GET", name)[1] for name in settings_by_name}
        try:
            self.configure(settings_by_name)
            yield
        finally:
            self.configure(previous)

    def configure(self, settings: dict[str, str]) -> None:
        send(self.admin, "CONFIG", "SET", *(word for pair in settings.items() for word in pair))

    def persistence(self, key: str) -> object:
        return self.admin.info("persistence")[key]

    def close(self) -> None:
        self.admin.close()


@contextmanager
def connected(environment: Environment, name: str) -> Iterator[Server]:
    server = Server(environment, environment.node(name))
    try:
        yield server
    finally:
        server.close()


def out_of_memory(server: Server) -> AbstractContextManager[None]:
    return server.with_settings(maxmemory="1mb", maxmemory_policy="noeviction")


def too_few_replicas(server: Server) -> AbstractContextManager[None]:
    return server.with_settings(min_replicas_to_write="3")


@contextmanager
def snapshot_failed(server: Server) -> Iterator[None]:
    """Let the last snapshot fail: kill the process that writes it."""
    with server.with_settings(save="3600 1"):
        with server.with_settings(rdb_key_save_delay="10000000"):
            send(server.admin, "SET", "redis-ha:refusals", "1", "EX", "60")
            send(server.admin, "BGSAVE")
            _kill_children(server)
        wait_until(
            lambda: server.persistence("rdb_last_bgsave_status"),
            accept=lambda status: status == "err",
            what="the snapshot has failed",
            timeout_s=30,
        )
        yield
    send(server.admin, "BGSAVE")
    wait_until(
        lambda: server.persistence("rdb_last_bgsave_status"),
        accept=lambda status: status == "ok",
        what="a snapshot is saved",
        timeout_s=30,
    )


def _kill_children(server: Server) -> None:
    parent = str(server.admin.info("server")["process_id"])
    server.node.run("pkill", "-KILL", "-P", parent, sudo=server.node.is_machine)


@contextmanager
def busy(server: Server) -> Iterator[None]:
    """Run an endless script."""
    other = server.connect(timeout_s=120)

    def loop() -> None:
        with suppress(redis.ResponseError):
            send(other, "EVAL", "while true do end", "0")

    with server.with_settings(busy_reply_threshold="100"), ExitStack() as stack:
        script = threading.Thread(target=loop)
        script.start()
        stack.callback(script.join)
        stack.callback(_end_script, server)
        wait_until(lambda: _is_busy(server), what="a busy server", timeout_s=30)
        yield


def _is_busy(server: Server) -> bool:
    try:
        server.admin.ping()
    except redis.TimeoutError:
        return False
    except redis.ResponseError:
        return True
    return False


def _end_script(server: Server) -> None:
    with suppress(redis.ResponseError):
        send(server.admin, "SCRIPT", "KILL")


@contextmanager
def loading(server: Server) -> Iterator[None]:
    """Let a replica copy all data and load them slowly."""
    master, port = _role(server)
    slow = {"key_load_delay": str(KEY_LOAD_US), "loading_process_events_interval_bytes": "1024"}
    with server.with_settings(**slow):
        pipeline = server.admin.pipeline()
        send(pipeline, "REPLICAOF", "NO", "ONE")
        send(pipeline, "REPLICAOF", master, port)
        pipeline.execute()
        wait_until(lambda: server.persistence("loading"), what="the loading of data", timeout_s=30)
        yield


@contextmanager
def cut_off(server: Server) -> Iterator[None]:
    """Let a replica lose its master and refuse reads."""
    with server.with_settings(replica_serve_stale_data="no", masterauth="another"):
        send(server.admin, "CLIENT", "KILL", "TYPE", "master")
        wait_until(
            lambda: server.admin.info("replication")["master_link_status"],
            accept=lambda link: link == "down",
            what="a broken link to the master",
            timeout_s=30,
        )
        yield


def _role(server: Server) -> tuple[str, str]:
    role = send(server.admin, "ROLE")
    return str(role[1]), str(role[2])


@contextmanager
def _restricted(server: Server, *rules: str) -> Iterator[None]:
    """Change the permissions of the user `default`; the connection uses another user."""
    password = server.environment.secrets.redis
    send(server.admin, "ACL", "SETUSER", ADMIN, "on", f">{password}", "~*", "&*", "+@all")
    send(server.admin, "AUTH", ADMIN, password)
    try:
        send(server.admin, "ACL", "SETUSER", "default", *rules)
        yield
    finally:
        previous = ("on", "resetpass", f">{password}", "~*", "&*", "+@all")
        send(server.admin, "ACL", "SETUSER", "default", *previous)
        send(server.admin, "AUTH", password)
        send(server.admin, "ACL", "DELUSER", ADMIN)


def denied(server: Server) -> AbstractContextManager[None]:
    return _restricted(server, "-info")


def another_password(server: Server) -> AbstractContextManager[None]:
    return _restricted(server, "resetpass", ">another")


@contextmanager
def too_many_clients(server: Server) -> Iterator[None]:
    """Set `maxclients` to the number of present connections."""
    with server.with_settings(maxclients=str(server.admin.info("clients")["connected_clients"])):
        yield


@contextmanager
def require_tls(server: Server) -> Iterator[None]:
    """Accept only TLS, with a temporary certificate; for servers on machines."""
    folder = server.node.path("/run/redis-ha-refusals")
    files = {"tls_cert_file": f"{folder}/cert.pem", "tls_key_file": f"{folder}/key.pem"}
    make = ("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=refusals")
    out = ("-out", files["tls_cert_file"], "-keyout", files["tls_key_file"])
    run = partial(server.node.run, sudo=True)
    run("install", "-d", "-o", "redis", folder)
    try:
        run(*make, *out)
        run("chown", "-R", "redis", folder)
        with (
            server.with_settings(port="0"),
            server.with_settings(**files, tls_auth_clients="no"),
            server.with_settings(tls_port=str(server.port)),
        ):
            yield
    finally:
        run("rm", "-r", folder)


def write_keys(environment: Environment, master: str) -> None:
    """Write enough keys to load for some seconds."""
    with connected(environment, master) as server:
        for number in range(KEYS):
            value = token_hex(KEY_BYTES // 2)  # random, so that it cannot be compressed
            send(server.admin, "SET", f"redis-ha:refusals:{number}", value, "EX", "600")
