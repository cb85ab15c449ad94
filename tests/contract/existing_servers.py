"""Sets of real servers that redis-ha did not install, each server on a loopback address."""

import os
import select
import socket
import socketserver
import ssl
import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path

import redis
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID
from redis.backoff import NoBackoff
from redis.retry import Retry

from redis_ha.wait import wait_until
from tests import bare_server

NETWORK = "127.0.84"
PORT = 10_000 + 2 * (os.getpid() % 10_000)
"""Tests of several checkouts may run at the same time."""
SENTINEL_PORT = PORT + 1
BEHIND = 100
"""A server behind a TLS port has an address with this higher number."""
PASSWORD, SENTINEL_PASSWORD = "redis pass/word+", "sentinel's"
SOUND = """
appendonly yes
save ""
maxmemory 64mb
maxmemory-policy volatile-ttl
min-replicas-to-write 1
min-replicas-max-lag 1
repl-diskless-sync-delay 0
"""
ONE_PASSWORD = f'requirepass "{PASSWORD}"\nmasterauth "{PASSWORD}"\n'
SENTINEL = f'requirepass "{SENTINEL_PASSWORD}"\nsentinel sentinel-pass "{SENTINEL_PASSWORD}"\n'
AUTH_PASS = f'sentinel auth-pass {{master}} "{PASSWORD}"\n'


@dataclass(frozen=True)
class Set:
    """How the servers of a set are configured: a master, two replicas and three Sentinels.

    Args:
        first: the last number of the master's address.
        settings: the settings of each Redis.
        of_one: more settings of a single Redis, by its number from 0.
        sentinel: the settings of each Sentinel; `{master}` is the name of the master.
        login, sentinel_login: a user with all rights, and the password.
        tls: a context for servers that also accept TLS on their ports.
        links: the replicas with which each Sentinel is connected in the end.
    """

    first: int
    settings: str = SOUND + ONE_PASSWORD
    of_one: Mapping[int, str] = field(default_factory=dict)
    sentinel: str = SENTINEL + AUTH_PASS
    quorum: int = 2
    master: str = "mymaster"
    login: tuple[str, str] = ("default", PASSWORD)
    sentinel_login: tuple[str, str] = ("default", SENTINEL_PASSWORD)
    tls: ssl.SSLContext | None = None
    links: int = 2

    @property
    def addresses(self) -> list[str]:
        return [f"{NETWORK}.{self.first + number}" for number in range(3)]

    @property
    def sentinels(self) -> str:
        """Return the Sentinels for `--sentinels`."""
        return ",".join(f"{address}:{SENTINEL_PORT}" for address in self.addresses)

    def redis_client(self, number: int, login: tuple[str, str] | None = None) -> redis.Redis:
        return connected(self.addresses[number], PORT, login or self.login)

    def sentinel_client(self, number: int) -> redis.Redis:
        return connected(self.addresses[number], SENTINEL_PORT, self.sentinel_login)

    def redis_text(self, number: int) -> str:
        address = self.addresses[number]
        master = f"replicaof {self.addresses[0]} {PORT}\n" if number else ""
        announced = f"replica-announce-ip {address}\n"
        return f"{self.settings}\n{master}{announced}{self.of_one.get(number, '')}"

    def sentinel_text(self, number: int) -> str:
        """Return a Sentinel's settings. It knows the others from the start, which saves time."""
        name, addresses = self.master, self.addresses
        known = [
            f"sentinel known-sentinel {name} {addresses[other]} {SENTINEL_PORT} {run_id(other)}"
            for other in range(3)
            if other != number
        ]
        lines = (
            f"sentinel monitor {name} {addresses[0]} {PORT} {self.quorum}",
            f"sentinel down-after-milliseconds {name} 2000",
            f"sentinel failover-timeout {name} 10000",
            f"sentinel myid {run_id(number)}",
            f"sentinel announce-ip {addresses[number]}",
            f"sentinel announce-port {SENTINEL_PORT}",
            *(f"sentinel known-replica {name} {address} {PORT}" for address in addresses[1:]),
            *known,
        )
        return "\n".join([*lines, self.sentinel.format(master=name)])


def run_id(number: int) -> str:
    return f"{number + 1:040x}"


def connected(address: str, port: int, login: tuple[str, str]) -> redis.Redis:
    return redis.Redis(
        host=address,
        port=port,
        username=login[0],
        password=login[1],
        decode_responses=True,
        retry=Retry(NoBackoff(), 0),
    )


@contextmanager
def running(folder: Path, *sets: Set) -> Iterator[None]:
    """Run several sets until all of their servers are connected."""
    with ExitStack() as stack:
        for servers in sets:
            for number in range(3):
                _start(stack, folder, servers, number, "redis")
                _start(stack, folder, servers, number, "sentinel")
        for servers in sets:
            for number in range(3):
                wait_until(
                    lambda servers=servers, number=number: _is_ready(servers, number),
                    what=f"{servers.addresses[number]} is ready",
                    timeout_s=30,
                    interval_s=0.05,
                )
        yield


def _start(stack: ExitStack, folder: Path, servers: Set, number: int, role: str) -> None:
    announced, port = servers.addresses[number], PORT if role == "redis" else SENTINEL_PORT
    address = announced
    if servers.tls:
        address = f"{NETWORK}.{servers.first + number + BEHIND}"
        stack.enter_context(tls_port(announced, port, address, servers.tls))
    text = servers.redis_text(number) if role == "redis" else servers.sentinel_text(number)
    own_folder = folder / f"{announced}-{role}"
    stack.enter_context(bare_server.running(own_folder, address, port, text, role=role))


def _is_ready(servers: Set, number: int) -> bool:
    """Return whether a Redis is linked, and whether its Sentinel knows all replicas by INFO."""
    with suppress(redis.RedisError):
        with servers.sentinel_client(number) as client:
            client.execute_command("SENTINEL", "DEBUG", "INFO-PERIOD", "300")
            replicas = client.execute_command("SENTINEL", "REPLICAS", servers.master)
            peers = client.execute_command("SENTINEL", "SENTINELS", servers.master)
        linked = [replica for replica in replicas if replica["master-link-status"] == "ok"]
        flags = [peer["flags"] for peer in peers]
        return len(linked) >= servers.links and flags.count("sentinel") >= 2
    return False


class _TlsHandler(socketserver.BaseRequestHandler):
    """Passes a connection on. One that begins with a TLS handshake is decrypted."""

    def handle(self) -> None:
        server: _TlsServer = self.server  # type: ignore[assignment]
        client = self.request
        with suppress(OSError), socket.create_connection(server.behind) as behind:
            if client.recv(1, socket.MSG_PEEK) != b"\x16":
                self._pass_on(client, behind)
                return
            with server.tls.wrap_socket(client, server_side=True) as decrypted:
                self._pass_on(decrypted, behind)

    def _pass_on(self, client: socket.socket, behind: socket.socket) -> None:
        others = {client: behind, behind: client}
        while True:
            pending = isinstance(client, ssl.SSLSocket) and client.pending()
            for ready in [client] if pending else select.select([*others], [], [])[0]:
                if not (data := ready.recv(1 << 16)):
                    return
                others[ready].sendall(data)


class _TlsServer(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    block_on_close = False

    def __init__(self, address: tuple[str, int], behind: str, tls: ssl.SSLContext) -> None:
        super().__init__(address, _TlsHandler)
        self.behind, self.tls = (behind, address[1]), tls

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore clients that break off."""


@contextmanager
def tls_port(address: str, port: int, behind: str, tls: ssl.SSLContext) -> Iterator[None]:
    """Accept connections with and without TLS for the server behind; not every build has TLS."""
    with _TlsServer((address, port), behind, tls) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True)
        thread.start()
        try:
            yield
        finally:
            server.shutdown()
            thread.join()


@dataclass(frozen=True)
class Certificates:
    """A CA, and a certificate of it for all servers, without their addresses."""

    ca: Path
    server: Path

    @property
    def context(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.server)
        return context


def make_certificates(folder: Path) -> Certificates:
    folder.mkdir()
    ca_key, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
    ca = _certificate("ca", ca_key, "ca", ca_key)
    certificate = _certificate("redis", key, "ca", ca_key)
    files = Certificates(folder / "ca.pem", folder / "server.pem")
    files.ca.write_bytes(ca.public_bytes(serialization.Encoding.PEM))
    pem = key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )
    files.server.write_bytes(pem + certificate.public_bytes(serialization.Encoding.PEM))
    return files


def _certificate(
    name: str, key: ec.EllipticCurvePrivateKey, issuer: str, issuer_key: ec.EllipticCurvePrivateKey
) -> x509.Certificate:
    def named(text: str) -> x509.Name:
        return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])

    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(
        issuer_name=named(issuer),
        subject_name=named(name),
        public_key=key.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=now - timedelta(hours=1),
        not_valid_after=now + timedelta(days=60),
    )
    is_ca = x509.BasicConstraints(ca=name == issuer, path_length=None)
    return builder.add_extension(is_ca, critical=True).sign(issuer_key, hashes.SHA256())


def command_counts(client: redis.Redis) -> dict[str, int]:
    """Return how often a server has run each command."""
    stats = client.info("commandstats")
    return {name.removeprefix("cmdstat_"): int(entry["calls"]) for name, entry in stats.items()}


USERS = """
user default off resetpass ~* &* +@all
user operator on >operator-password ~* &* +@all
user monitor on >monitor-password resetchannels -@all +ping +info
user replica on >replica-password resetchannels -@all +psync +replconf +ping
user sentinel on >sentinel-password resetchannels &__sentinel__:hello -@all +ping +info +publish \
+subscribe +client|setname +client|kill +client|pause +client|unpause +multi +exec +slaveof \
+config|rewrite +failover
masteruser replica
masterauth replica-password
"""
SENTINEL_USERS = """
user default off resetpass resetkeys resetchannels -@all
user operator on >operator-password ~* &* +@all
user peer on >peer-password resetchannels &__sentinel__:hello -@all +ping +publish \
+client|setname +sentinel|is-master-down-by-addr
sentinel sentinel-user peer
sentinel sentinel-pass peer-password
sentinel auth-user {master} sentinel
sentinel auth-pass {master} sentinel-password
"""
OPERATOR = ("operator", "operator-password")
