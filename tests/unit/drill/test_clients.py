"""Each kind of client with a Sentinel and two nodes that are simulated."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from threading import Event

import pytest

from redis_ha.drill.clients import ClientSettings, Naive, NoMaster, RoleChecking, SentinelAware
from redis_ha.nodes.certificates import new_authority, pem
from tests.unit import resp


class Cluster:
    """Two nodes at 127.0.0.1 and 127.0.0.2, and a Sentinel that names one of them."""

    def __init__(self, stack: ExitStack) -> None:
        self.roles = {"redis1": "master", "redis2": "slave"}
        self.named: str | None = "redis1"
        self.refuses: dict[str, str] = {}
        self.requests: list[str] = []
        self.on_role = lambda: None
        addresses = {"redis1": "127.0.0.1", "redis2": "127.0.0.2"}
        first = stack.enter_context(resp.served(self._redis("redis1"), addresses["redis1"]))
        stack.enter_context(resp.served(self._redis("redis2"), addresses["redis2"], first))
        sentinel = stack.enter_context(resp.served(self.sentinel()))
        nobody = ("127.0.0.3", sentinel)  # a Sentinel that is down
        self.site = ClientSettings(
            addresses, first, (nobody, ("127.0.0.1", sentinel)), "mymaster", "secret", "secret"
        )

    def _redis(self, name: str) -> resp.Answer:
        def answer(words: list[str]) -> bytes:
            if words[0] == "ROLE" and name in self.refuses:
                return resp.error(self.refuses[name])
            if words[0] == "ROLE":
                self.requests.append(name)
                self.on_role()
                return resp.array(resp.bulk(self.roles[name]))
            return resp.bulk(name) if words[0] == "ECHO" else resp.OK

        return answer

    def sentinel(self, named: str = "") -> resp.Answer:
        """Return a Sentinel that names this node, or the one that all name."""

        def answer(words: list[str]) -> bytes:
            master = named or self.named
            if words[0] != "SENTINEL":
                return resp.OK
            if master is None:
                return b"*-1\r\n"
            address = self.site.nodes.get(master, "10.9.9.9")
            return resp.array(resp.bulk(address), resp.bulk(str(self.site.port)))

        return answer

    def fail_over(self) -> None:
        self.roles = {"redis1": "slave", "redis2": "master"}
        self.named = "redis2"


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with ExitStack() as stack:
        yield Cluster(stack)


def test_sentinel_aware_client_finds_new_master_after_failure(cluster: Cluster) -> None:
    client = SentinelAware(cluster.site)
    connection = client.get()
    assert client.node == "redis1"
    cluster.fail_over()
    assert client.get() is connection
    client.failed()
    assert client.get() is not connection
    assert client.node == "redis2"


@pytest.mark.parametrize(
    ("named", "role"),
    [(None, "master"), ("redis1", "slave"), ("unknown", "master")],
    ids=["no master", "named node is a replica", "named node is unreachable"],
)
def test_sentinel_aware_client_refuses_node_that_is_no_master(
    named: str | None, role: str, cluster: Cluster
) -> None:
    cluster.named, cluster.roles["redis1"] = named, role
    with pytest.raises(NoMaster):
        SentinelAware(cluster.site).get()


BUSY = "BUSY Redis is busy running a script."


def test_error_has_reply_of_master_that_refuses_role(cluster: Cluster) -> None:
    cluster.refuses = {"redis1": BUSY}
    client = SentinelAware(cluster.site)
    with pytest.raises(NoMaster, match=f"^{BUSY}$"):
        client.get()
    assert client.node == "redis1"
    with pytest.raises(NoMaster, match=r"^no master$"):
        RoleChecking(cluster.site).get()


def test_sentinel_that_named_failed_master_is_asked_last(cluster: Cluster) -> None:
    cluster.roles = dict.fromkeys(cluster.roles, "master")  # redis1 is cut off and not aware of it
    with resp.served(cluster.sentinel("redis1")) as isolated:
        sentinels = (("127.0.0.1", isolated), *cluster.site.sentinels)
        cluster.named = "redis2"
        client = SentinelAware(replace(cluster.site, sentinels=sentinels))
        client.get()
        assert client.node == "redis1"
        client.failed()
        client.get()
        assert client.node == "redis2"
        client.get()
        assert client.node == "redis2"
        client.failed()


def test_clients_with_tls_reconnect_one_at_a_time(cluster: Cluster) -> None:
    is_waiting, may_reply = Event(), Event()

    def delay_first_reply() -> None:
        if not is_waiting.is_set():
            is_waiting.set()
            may_reply.wait(10)

    class PatientSettings(ClientSettings):
        def connect(self, address, timeout_s=10):
            return super().connect(address, timeout_s)

    tls = {"trusted": pem(new_authority("shop").certificate), "may_be_plain": True}
    settings = PatientSettings(**vars(cluster.site) | tls)
    first, second = SentinelAware(settings), SentinelAware(settings)
    for client in (first, second):
        client.get()
        client.failed()
    cluster.on_role = delay_first_reply
    with ThreadPoolExecutor() as pool:
        reconnect = pool.submit(first.get)
        assert is_waiting.wait(10)
        with pytest.raises(NoMaster):
            second.get()
        may_reply.set()
        assert reconnect.result().echo("") == second.get().echo("") == "redis1"


def test_role_checking_client_needs_no_sentinel(cluster: Cluster) -> None:
    client = RoleChecking(cluster.site)
    cluster.named = None
    client.get()
    assert client.node == "redis1"
    cluster.fail_over()
    client.failed()
    client.get()
    assert client.node == "redis2"
    cluster.roles = dict.fromkeys(cluster.roles, "slave")
    client.failed()
    with pytest.raises(NoMaster):
        client.get()


def test_role_checking_client_prefers_another_master_after_failure(
    cluster: Cluster,
) -> None:
    client = RoleChecking(cluster.site)
    client.get()
    cluster.roles = dict.fromkeys(cluster.roles, "master")
    client.failed()
    client.get()
    assert client.node == "redis2"


def test_static_client_keeps_its_node(cluster: Cluster) -> None:
    client = Naive(cluster.site)
    client.get()
    cluster.fail_over()
    client.failed()
    assert client.get().execute_command("ECHO", "") == "redis1"  # type: ignore[no-untyped-call]
    assert client.node == "redis1"


def test_static_client_looks_for_its_first_master_until_it_finds_one(cluster: Cluster) -> None:
    cluster.named = None
    client = Naive(cluster.site)
    with pytest.raises(NoMaster):
        client.get()
    client.failed()
    cluster.fail_over()
    assert client.get().echo("") == client.node == "redis2"
