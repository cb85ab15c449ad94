"""The options that name real servers which redis-ha did not install."""

import socket
import ssl
from contextlib import ExitStack

import pytest

from redis_ha import proc
from tests import bare_server
from tests.contract import existing_servers as existing
from tests.contract.existing_servers import NETWORK, OPERATOR, PORT, SENTINEL_PORT
from tests.options.checklist import covers

READS = {
    "backup": ("", "1 key"),
    "doctor": ("", f"{NETWORK}.11"),
    "events": ("", "no failover"),
    "memory": ("", "cart"),
    "monitor": ("--textfile -", f"{NETWORK}.11"),
    "status": ("", f"{NETWORK}.11"),
}
"""The arguments that each task needs, and what it prints only if it has read the set."""
TASKS = " ".join(READS)
OTHER_MASTER = f"{NETWORK}.49"


@pytest.fixture(scope="module")
def login(tmp_path_factory):
    """Run a set with users and client certificates; return the options that it needs."""
    folder = tmp_path_factory.mktemp("existing")
    certificate, key = self_signed(folder)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=certificate)
    tls.load_cert_chain(certificate, key)
    tls.verify_mode = ssl.CERT_REQUIRED
    servers = existing.Set(
        11,
        settings=existing.SOUND + existing.USERS,
        sentinel=f"{existing.SENTINEL_USERS}sentinel monitor cache {OTHER_MASTER} {PORT} 2",
        login=OPERATOR,
        sentinel_login=OPERATOR,
        tls=tls,
    )
    (passwords := folder / "passwords").touch(0o600)
    passwords.write_text(f"{OPERATOR[1]}\n" * 2)
    with ExitStack() as stack:
        stack.enter_context(bare_server.running(folder / "other", OTHER_MASTER, PORT))
        stack.enter_context(existing.running(folder, servers))
        with servers.redis_client(0) as master:
            master.config_set("min-replicas-to-write", 0)
            master.set("cart", "3 books")
            master.wait(2, 0)
            master.config_set("min-replicas-to-write", 1)
        yield {
            "--sentinels": f"{NETWORK}.11:{SENTINEL_PORT}",
            "--master": servers.master,
            "--user": OPERATOR[0],
            "--sentinel-user": OPERATOR[0],
            "--password-file": passwords,
            "--ca": certificate,
            "--cert": certificate,
            "--key": key,
        }


def self_signed(folder):
    """Return a certificate for the addresses of the set, and its key."""
    certificate, key = str(folder / "cert"), str(folder / "key")
    addresses = ",".join(f"IP:{address}" for address in existing.Set(11).addresses)
    proc.run(
        *("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=redis"),
        *("-addext", f"subjectAltName={addresses}", "-keyout", key, "-out", certificate),
    )
    return certificate, key


def line(task, login, without=""):
    options = (f"{name} {value}" for name, value in login.items() if name != without)
    return " ".join((task, READS[task][0], *options))


@covers(f"{TASKS} --sentinels --master --user --sentinel-user --password-file --ca --cert --key")
def test_task_reads_the_set(inv, login, task):
    result = inv(line(task, login))
    assert READS[task][1] in result.out + result.err


def test_set_needs_each_of_these_options(inv, login):
    for option in login:
        assert inv(line("status", login, without=option), status=2).out == ""


@covers(f"{TASKS} --tls")
def test_tls_trusts_the_cas_of_the_system(inv, login, task, monkeypatch):
    with_tls = f"{line(task, login, without='--ca')} --tls"
    assert "certificate" in inv(with_tls, status=2).error
    monkeypatch.setenv("SSL_CERT_FILE", login["--ca"])
    inv(with_tls)


def test_certificate_for_another_address_is_named_as_the_cause(inv, tmp_path, monkeypatch):
    certificate, key = self_signed(tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", certificate)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(certificate, key)
    address, behind = f"{NETWORK}.60", f"{NETWORK}.61"
    with socket.create_server((behind, PORT)), existing.tls_port(address, PORT, behind, tls):
        assert "mismatch" in inv(f"status --sentinels {address}:{PORT} --tls", status=2).error


@covers("doctor --json")
def test_doctor_prints_its_checks(inv, login):
    failover, *_ = inv(f"{line('doctor', login)} --json").record
    assert f"would replace {NETWORK}.11" in failover["detail"]
