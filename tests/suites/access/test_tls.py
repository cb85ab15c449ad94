"""A running set changes to TLS and back while clients write, and gets new certificates."""

import ssl
from collections.abc import Callable

import pytest
import redis

from redis_ha import roles
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.certificates import served_certificates
from redis_ha.cluster.reading.client import Server, all_servers, connect
from redis_ha.drill.checks import Writes
from redis_ha.errors import CheckFailed, ConfirmationNeeded
from redis_ha.inventory.access import Access
from redis_ha.nodes.certificates import new_authority, pem
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import TlsPhase, client_context
from redis_ha.operations import renewal
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.provision import apply, plan
from redis_ha.provision.access import certificates, tls
from tests.suites.support.steps import kill_master, provision
from tests.suites.support.writes_under_load import under_load

pytestmark = pytest.mark.timeout(600)  # the first test may build an image, and installs the nodes
PING = r"""
exec 3<>"/dev/tcp/$0/6379"
printf 'PING\r\n' >&3
read -r -t 10 reply <&3
echo "$reply"
"""


def load(environment: Environment, action: Callable[[], object], name: str) -> Writes:
    """Run an action while clients write that use TLS where the server has it."""
    return under_load(environment.with_tls(TlsPhase.ADDING), action, name)


@pytest.fixture(scope="module")
def changed(environment: Environment) -> tuple[Environment, Writes]:
    """Turn TLS on, and kill the master, while clients write."""
    assert environment.tls.phase is TlsPhase.PLAIN
    apply.provision(environment, [roles.registry()["proxy"]], print)
    with_tls = environment.with_tables(Access(tls=True))
    store = certificates.store_of(with_tls)
    store.trust(store.complete(with_tls.server_nodes))  # the clients have the CA before

    def change() -> None:
        with pytest.raises(ConfirmationNeeded, match="will only be able to connect with TLS"):
            apply.provision(with_tls, plan.available_roles(with_tls), print)
        provision(with_tls)
        kill_master(with_tls)

    return with_tls, load(with_tls, change, "tls")


def test_change_and_failover_lose_no_write(changed: tuple[Environment, Writes]) -> None:
    environment, writes = changed
    assert environment.tls.phase is TlsPhase.TLS
    assert (writes.acknowledged > 0, writes.lost) == (True, 0)


def test_second_run_changes_nothing(changed: tuple[Environment, Writes]) -> None:
    assert {*provision(changed[0])} == {"ok"}


def ping(environment: Environment, server: Server, context: ssl.SSLContext | None) -> object:
    """Return the reply of a server to a client that trusts only the CAs of a context."""
    password = environment.secrets[server.role]
    client = connect(server.node.address, server.port, password, tls=context)
    try:
        return client.ping()
    finally:
        client.close()


def test_only_clients_with_tls_and_the_ca_can_connect(changed: tuple[Environment, Writes]) -> None:
    environment, _ = changed
    outsider = client_context(pem(new_authority("other").certificate))
    for server in all_servers(environment):
        assert ping(environment, server, client_context(environment.tls.trusted))
        with pytest.raises(redis.ConnectionError, match="certificate verify failed"):
            ping(environment, server, outsider)
        with pytest.raises(redis.ConnectionError):
            ping(environment, server, None)


def test_proxy_forwards_plain_connections(changed: tuple[Environment, Writes]) -> None:
    environment, _ = changed
    node = environment.node("web1")
    assert (
        proxy_service.read_status(environment, node).master
        == query.read_snapshot(environment).master
    )
    assert node.run("bash", "-c", PING, proxy_service.address(node)).stdout.startswith("-NOAUTH")


def test_new_certificates_and_a_new_ca_lose_no_write(changed: tuple[Environment, Writes]) -> None:
    environment, _ = changed
    before = {
        entry.server: (entry.serial, entry.issuer) for entry in served_certificates(environment)
    }

    def renew() -> None:
        with pytest.raises(CheckFailed, match=r"must trust the CAs in .*ca\.crt"):
            renewal.replace_authority(environment, print, print, plan.never_confirm)
        renewal.replace_authority(environment, print, print, lambda _: True)

    writes = load(environment, renew, "renewal")
    assert (writes.acknowledged > 0, writes.lost) == (True, 0)
    after = served_certificates(environment)
    assert [entry.problem for entry in after] == [""] * len(before)
    for entry in after:
        serial, issuer = before[entry.server]
        assert entry.serial != serial
        assert entry.issuer != issuer
    assert environment.tls.trusted.count("BEGIN CERTIFICATE") == 1
    assert not any(entry.ends_soon for entry in after)


class Killed(Exception):
    """The command ends in the middle of the change."""


@pytest.mark.night
def test_interrupted_way_back_loses_no_write(
    changed: tuple[Environment, Writes], monkeypatch: pytest.MonkeyPatch
) -> None:
    back = changed[0].with_tables(Access(tls=False))

    def fail(*_: object, **__: object) -> None:
        raise Killed

    def change() -> None:
        with monkeypatch.context() as patch:
            patch.setattr(tls.certificates, "wait_for_sentinels", fail)
            with pytest.raises(Killed):
                provision(back)  # every Redis has changed, and one Sentinel
        assert back.tls.phase is TlsPhase.REMOVING
        provision(back)

    writes = load(back, change, "plain")
    assert back.tls.phase is TlsPhase.PLAIN
    assert (writes.acknowledged > 0, writes.lost) == (True, 0)
    assert {*provision(back)} == {"ok"}
    for server in all_servers(back):
        assert ping(back, server, None)
