"""The proxy's clients while the master turns TLS on or off, on the same port."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from redis_ha.nodes.certificates import Store
from redis_ha.proxy.master import LINGER_S
from redis_ha.wait import now_s, pause_until, wait_until
from tests.servers import SERVERS
from tests.suites.support.bare_proxy import REDIS_PORT, BareProxy
from tests.suites.support.raw_client import RawClient

pytestmark = [pytest.mark.night, pytest.mark.timeout(300)]

PLAIN = ("tls-port", 0, "port", REDIS_PORT)
TLS = ("port", 0, "tls-port", REDIS_PORT)
REFUSAL = "Redis on redis1 fails: Connection refused"


@pytest.fixture
def settings() -> str:
    """Return further settings of the master."""
    return ""


@pytest.fixture
def bare(tmp_path: Path, settings: str) -> Iterator[BareProxy]:
    """Return a proxy that expects a change, before a plain master that has its certificate."""
    server, ca, pair = SERVERS[-1], tmp_path / "ca.pem", tmp_path / "pair.pem"
    server.provide()  # the bundled one has no TLS
    with BareProxy(tmp_path, variables=server.variables) as bare:
        store, master = Store(tmp_path, "change"), bare.environment.node("redis1")
        ca.write_text(store.complete([master]))
        pair.write_text(store.text_for(master))
        certificate = f"tls-cert-file {pair}\ntls-key-file {pair}\ntls-auth-clients no"
        bare.start(redis1=f"{certificate}\n{settings}")
        bare.reload(ca=str(ca), may_be_plain=True)
        yield bare


def test_a_worker_stays_connected_while_the_port_is_closed(bare: BareProxy) -> None:
    worker = bare.raw()
    worker.send("BLPOP jobs 0")
    bare.wait_for_blocked()
    with bare.admin("redis1") as master:
        master.call("CONFIG", "SET", "port", 0)
        wait_until(lambda: REFUSAL in bare.log.read_text(), what="a refusal", timeout_s=30)
        pause_until(now_s() + 2 * LINGER_S)  # by then, a former master has lost its clients
        master.call("CONFIG", "SET", *TLS)
    bare.raw().call("RPUSH jobs job")
    assert worker.read().endswith(b"job\r\n")


@pytest.mark.parametrize(("before", "after"), [(PLAIN, TLS), (TLS, PLAIN)], ids=["on", "off"])
def test_a_client_that_arrives_during_the_change_is_served(bare: BareProxy, before, after) -> None:
    """The proxy tries the old protocol. TLS closes a plain connection; a plain port is silent."""
    with bare.admin("redis1") as master:
        master.call("CONFIG", "SET", *before)
        bare.raw()
        with bare.frozen("proxy"):
            master.call("CONFIG", "SET", *after)
            client = bare.enter_context(closing(RawClient((bare.node.address, REDIS_PORT))))
            client.send(f"AUTH {bare.password}", "INCR n")
    assert (client.read(), client.read()) == (b"+OK\r\n", b":1\r\n")


def test_a_client_gets_the_error_of_a_master_at_maxclients(bare: BareProxy) -> None:
    with bare.admin("redis1") as master:
        master.call("CONFIG", "SET", "maxclients", 1)
        client = bare.enter_context(closing(RawClient((bare.node.address, REDIS_PORT))))
        assert client.call(f"AUTH {bare.password}") == b"-ERR max number of clients reached\r\n"


@pytest.mark.parametrize("settings", ['rename-command RESET ""'])
def test_a_master_without_reset_serves_new_clients(bare: BareProxy) -> None:
    assert bare.raw().call("INCR n") == b":1\r\n"


def test_a_crashed_master_is_still_replaced(bare: BareProxy) -> None:
    client = bare.raw()
    bare.kill("redis1")
    bare.name_master("redis2", "redis1", "redis2", "redis3")
    assert client.call("PING") == b"+PONG\r\n"
