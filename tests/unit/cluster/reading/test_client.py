"""Connections and the errors of servers."""

import socket
import ssl
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import redis
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from redis_ha.cluster.reading import client
from redis_ha.cluster.reading.client import OWN_NAME, connection, send
from redis_ha.errors import ServerRefused, Unreachable, WrongPassword
from redis_ha.nodes import Node, certificates
from redis_ha.nodes.certificates import Store, new_authority, pem
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import Tls, TlsPhase
from tests.unit import builders, resp

NO_PASSWORD = (
    "ERR AUTH <password> called without any password configured for the default user. "
    "Are you sure your configuration is correct?"
)


def echo(port: int) -> str:
    with connection("redis1", "127.0.0.1", port, "secret") as client_:
        return str(send(client_, "ECHO", "word"))


def test_reply_is_returned_unchanged() -> None:
    def reply_to(words: list[str]) -> bytes:
        return resp.OK if words == ["AUTH", "secret"] else resp.bulk(" ".join(words))

    with resp.served(reply_to) as port:
        assert echo(port) == "ECHO word"


def test_connection_sends_its_name_but_no_library_info() -> None:
    with closing(client.connect("127.0.0.1", 1, "secret")) as connected:
        options = connected.get_connection_kwargs()
    assert (options["client_name"], options["driver_info"]) == (client.OWN_NAME, None)


@pytest.mark.parametrize(
    "refusal",
    [
        "WRONGPASS invalid username-password pair or user is disabled.",
        "NOAUTH Authentication required.",
    ],
    ids=["another password", "none accepted"],
)
def test_refused_password_has_its_own_error(refusal: str) -> None:
    with resp.served(lambda words: resp.error(refusal)) as port:
        with pytest.raises(WrongPassword) as caught:
            echo(port)
        assert str(caught.value).startswith(f"redis1 (127.0.0.1:{port}) refuses the password")
        assert "secret" not in str(caught.value)


def test_server_without_password_is_not_provisioned_yet() -> None:
    with (
        resp.served(lambda words: resp.error(NO_PASSWORD)) as port,
        pytest.raises(Unreachable, match="does not require a password: it is not provisioned yet"),
    ):
        echo(port)


@pytest.fixture
def free_port() -> Iterator[int]:
    """Yield a port without a listener that no other program can take."""
    with socket.socket() as socket_:
        socket_.bind(("127.0.0.1", 0))
        yield socket_.getsockname()[1]


def test_closed_port_is_unreachable(free_port: int) -> None:
    where = rf"^redis1 \(127\.0\.0\.1:{free_port}\) does not answer: .*refused"
    with pytest.raises(Unreachable, match=where):
        echo(free_port)


def test_broken_connection_is_unreachable() -> None:
    with (
        resp.served(lambda words: None) as port,
        pytest.raises(Unreachable, match="does not answer"),
    ):
        echo(port)


def test_timeout_is_not_retried() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(0.3)
        port = silent.getsockname()[1]
        hanging = client.connect("127.0.0.1", port, "secret", 0.1)
        with pytest.raises(redis.TimeoutError):
            send(hanging, "PING")
        hanging.close()
        silent.accept()[0].close()
        with pytest.raises(TimeoutError):
            silent.accept()  # there was no second attempt


@pytest.mark.parametrize(
    ("reply", "message"),
    [
        ("OOM command not allowed when used memory > 'maxmemory'.", "has reached `maxmemory`"),
        ("MISCONF Errors writing to the AOF file: No space left on device", "rejects writes"),
        ("NOREPLICAS Not enough good replicas to write.", "rejects writes"),
        ("READONLY You can't write against a read only replica.", "is a replica"),
        ("BUSY Redis is busy running a script. You can only call SCRIPT KILL", "is busy with a"),
        ("LOADING Redis is loading the dataset in memory", "is loading its data"),
        ("MASTERDOWN Link with MASTER is down", "has lost its master"),
        ("NOPERM this user has no permissions to run the 'echo' command", "denies this tool's"),
        ("ERR max number of clients reached", "refuses new connections"),
        ("ERR unknown command 'ECHO'", "returned an error"),
    ],
    ids=lambda text: text.split(" ")[0] if text[:3].isupper() else "",
)
def test_error_has_the_reply_and_the_command(reply: str, message: str) -> None:
    def reply_to(words: list[str]) -> bytes:
        return resp.OK if words[0] == "AUTH" else resp.error(reply)

    with resp.served(reply_to) as port, pytest.raises(ServerRefused) as caught:
        echo(port)
    assert (caught.value.command, caught.value.reply) == ("ECHO", reply)
    assert str(caught.value).startswith(f"redis1 (127.0.0.1:{port}) {message}")
    assert "word" not in str(caught.value)
    assert "does not answer" not in str(caught.value)


def reject_connections(greeting: bytes, listener: socket.socket) -> None:
    """Close connections like a server with too many clients."""
    with suppress(OSError):  # closed: the test is over
        while True:
            connection, _ = listener.accept()
            connection.sendall(greeting)
            connection.close()


def test_error_has_the_greeting_of_a_server_that_closes_connections() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        greeting = b"-DENIED Redis is running in protected mode because\r\n"
        threading.Thread(target=reject_connections, args=(greeting, listener), daemon=True).start()
        with pytest.raises(ServerRefused, match="is in protected mode") as caught:
            echo(listener.getsockname()[1])
        listener.shutdown(socket.SHUT_RDWR)
    assert caught.value.reply.startswith("DENIED")


def test_other_exceptions_pass_unchanged() -> None:
    with pytest.raises(KeyError), connection("redis1", "127.0.0.1", 1, "secret"):
        raise KeyError


@pytest.mark.parametrize(
    ("connected", "name"),
    [
        (client.connect("127.0.0.1", 1, "secret"), client.OWN_NAME),
        (client.connect("127.0.0.1", 1, "secret", name=None), None),
    ],
    ids=["this tool's", "an application's"],
)
def test_client_name_is_optional(connected: redis.Redis, name: str | None) -> None:
    assert connected.connection_pool.connection_kwargs["client_name"] == name


def certificate(folder: Path) -> Path:
    """Write a key and its self-signed certificate to one file."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "redis1")])
    now = datetime.now(UTC)
    signed = (
        x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
        .not_valid_before(now - timedelta(days=1))
        .not_valid_after(now + timedelta(days=1))
        .sign(key, hashes.SHA256())
    )
    private = key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )
    path = folder / "server.pem"
    path.write_bytes(private + signed.public_bytes(serialization.Encoding.PEM))
    return path


@contextmanager
def tls_server(folder: Path) -> Iterator[int]:
    """Accept only TLS connections, like Redis on its `tls-port`."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate(folder))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=_accept, args=(context, listener), daemon=True)
        thread.start()
        yield listener.getsockname()[1]
        listener.shutdown(socket.SHUT_RDWR)
        thread.join()


def _accept(context: ssl.SSLContext, listener: socket.socket) -> None:
    while True:
        try:
            connection, _ = listener.accept()
        except OSError:
            return  # closed: the test is over
        with connection, suppress(OSError):
            context.wrap_socket(connection, server_side=True).close()


@pytest.fixture
def store(tmp_path: Path) -> Store:
    """Return certificates for nodes on this machine."""
    built = builders.folders(tmp_path)
    made = Store(tmp_path, "shop")
    made.trust(made.complete(built.server_nodes))
    (tmp_path / "server.pem").write_text(made.text_for(built.node("redis1")))
    return made


def tls_echo(port: int, tls: Tls) -> str:
    with connection("redis1", "127.0.0.1", port, "secret", **tls.client_options()) as client_:
        return str(send(client_, "ECHO", "word"))


def say_words(words: list[str]) -> bytes:
    return resp.OK if words[0] in ("AUTH", "PING") else resp.bulk(" ".join(words))


def test_client_trusts_only_its_ca(store: Store, tmp_path: Path) -> None:
    with resp.served(say_words, certificate=tmp_path / "server.pem") as port:
        assert tls_echo(port, Tls(TlsPhase.TLS, store.trusted)) == "ECHO word"
        other = pem(new_authority("other").certificate)
        with pytest.raises(Unreachable, match="certificate verify failed"):
            tls_echo(port, Tls(TlsPhase.TLS, other))


def test_tls_handshake_gets_more_time_than_a_command(store: Store) -> None:
    options = Tls(TlsPhase.TLS, store.trusted).client_options()
    with socket.create_server(("127.0.0.1", 0)) as silent:
        start_s = time.monotonic()
        with pytest.raises(redis.TimeoutError):
            client.connect(*silent.getsockname(), "secret", timeout_s=0.1, **options).ping()
        assert time.monotonic() - start_s >= 0.1 * client.HANDSHAKE


def test_only_the_login_shares_the_timeout_of_the_handshake(
    store: Store, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    commands = []

    def reply_slowly(words: list[str]) -> bytes:
        time.sleep(0.3)
        commands.append(words[0])
        return resp.OK if words[0] == "AUTH" else b""

    monkeypatch.setattr(client, "HANDSHAKE", 200)
    options = Tls(TlsPhase.TLS, store.trusted).client_options()
    with (
        resp.served(reply_slowly, certificate=tmp_path / "server.pem") as port,
        client.connect("127.0.0.1", port, "secret", timeout_s=0.1, **options) as client_,
    ):
        start_s = time.monotonic()
        with pytest.raises(redis.TimeoutError):
            client_.ping()
        assert "AUTH" in commands
        assert time.monotonic() - start_s < 0.1 * client.HANDSHAKE


@pytest.mark.parametrize("phase", [TlsPhase.ADDING, TlsPhase.REMOVING])
def test_client_finds_out_whether_a_changing_server_has_tls(
    phase: TlsPhase, store: Store, tmp_path: Path
) -> None:
    tls = Tls(phase, store.trusted)
    with resp.served(say_words) as port:
        assert tls_echo(port, tls) == "ECHO word"
    with resp.served(say_words, certificate=tmp_path / "server.pem") as port:
        assert tls_echo(port, tls) == "ECHO word"
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with pytest.raises(Unreachable):
            tls_echo(closed.getsockname()[1], tls)


def test_expired_certificate_is_named_with_its_fix(
    store: Store, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(certificates, "NODE_DAYS", 0)
    monkeypatch.setattr(certificates, "BACKDATE", timedelta(days=2))
    nodes = builders.folders(tmp_path).server_nodes
    store.renew(nodes)
    store.complete(nodes)
    (tmp_path / "server.pem").write_text(store.text_for(nodes[0]))
    tls = Tls(TlsPhase.TLS, store.trusted)
    with resp.served(say_words, certificate=tmp_path / "server.pem") as port:
        with pytest.raises(ServerRefused, match=r"has an expired certificate; `.*renew` replaces"):
            tls_echo(port, tls)
        options = tls.client_options(any_date=True)
        with connection("redis1", "127.0.0.1", port, "secret", **options) as client_:
            assert send(client_, "ECHO", "word") == "ECHO word"


def test_error_names_tls(tmp_path: Path) -> None:
    with (
        tls_server(tmp_path) as port,
        pytest.raises(ServerRefused, match="uses TLS; this environment does not"),
        connection("redis1", "127.0.0.1", port, "secret") as connected,
    ):
        send(connected, "PING")


def test_server_that_accepts_connections_has_no_error() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        assert client.connect_error("127.0.0.1", listener.getsockname()[1]) is None


def test_closed_port_has_no_error() -> None:
    with socket.socket() as socket_:
        socket_.bind(("127.0.0.1", 0))
        assert client.connect_error("127.0.0.1", socket_.getsockname()[1]) is None


def client_entry(id_: str, name: str = "", flags: str = "N") -> dict[str, str]:
    return {"id": id_, "name": name, "flags": flags}


CLIENTS = (
    client_entry("1"),
    client_entry("2", "typo3"),
    client_entry("3", flags="P"),
    client_entry("4", flags="b"),
)
OTHERS = (
    client_entry("5", "sentinel-3f2b-cmd"),
    client_entry("6", "sentinel-3f2b-pubsub", "P"),
    client_entry("7", flags="S"),
    client_entry("8", flags="M"),
    client_entry("9", OWN_NAME),
)


@pytest.mark.parametrize("entry", CLIENTS, ids=["nameless", "named", "subscribed", "waiting"])
def test_client_is_recognized(entry: dict[str, str]) -> None:
    assert client.is_client(entry)


@pytest.mark.parametrize(
    "entry", OTHERS, ids=["Sentinel", "its subscription", "replica", "master", "this tool"]
)
def test_internal_connection_is_no_client(entry: dict[str, str]) -> None:
    assert not client.is_client(entry)


class Server:
    """A Redis with these connections; client 4 disconnects by itself."""

    def __init__(self) -> None:
        self.commands: list[str] = []

    def client_list(self) -> list[dict[str, str]]:
        return [*OTHERS, *CLIENTS]

    def execute_command(self, *words: str) -> int:
        self.commands.append(" ".join(words))
        return int(words[-1] != "4")


def test_clients_are_disconnected_by_id(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    server = Server()

    @contextmanager
    def redis_client(_: Environment, node: Node) -> Iterator[Server]:
        yield server

    monkeypatch.setattr(client, "redis_client", redis_client)
    environment = builders.folders(tmp_path)
    assert client.disconnect_clients(environment, environment.redis_nodes[0]) == 3
    assert server.commands == [f"CLIENT KILL ID {number}" for number in (1, 2, 3, 4)]
