"""The commands of Sentinel."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest
import redis

from redis_ha.cluster.reading.client import connect
from redis_ha.cluster.reading.sentinel import SentinelClient, SentinelInfo
from redis_ha.errors import CheckFailed, Unreachable
from tests.unit import resp

Connect = Callable[[dict[str, bytes]], SentinelClient]


def in_tilt(flag: int) -> bytes:
    return resp.bulk(f"# Sentinel\r\nsentinel_tilt:{flag}\r\n")


HEALTHY = {
    "MASTER": resp.pairs(ip="10.0.0.1", port=6379),
    "REPLICAS": resp.array(resp.pairs(ip="10.0.0.2"), resp.pairs(ip="10.0.0.3")),
    "SENTINELS": resp.array(resp.pairs(ip="10.0.0.4")),
    "CKQUORUM": b"+OK 3 usable Sentinels. Quorum and failover authorization can be reached\r\n",
    "MYID": resp.bulk("a1"),
    "INFO": in_tilt(0),
    "LOG": resp.array(),
    "LIST": resp.array(resp.bulk("user default on")),
    "CONFIG": resp.pairs(loglevel="notice"),
}
"""The replies of a healthy Sentinel, by the subcommand or command."""


@pytest.fixture
def sentinel() -> Iterator[Connect]:
    """Return a function that connects to a Sentinel with these replies."""
    with ExitStack() as stack:

        def served(answers: dict[str, bytes]) -> SentinelClient:
            def answer(words: list[str]) -> bytes:
                if words[0] == "AUTH":
                    return resp.OK
                assert words[2:] in ([], ["mymaster"], ["10"], ["GET", "*"])
                return answers[words[:2][-1]]

            port = stack.enter_context(resp.served(answer))
            client = connect("127.0.0.1", port, "secret")
            stack.callback(client.close)
            return SentinelClient(client, "mymaster", "Sentinel redis1:26379")

        yield served


def test_replies_are_converted_to_dictionaries(sentinel: Connect) -> None:
    assert sentinel(HEALTHY).info() == SentinelInfo(
        {"ip": "10.0.0.1", "port": "6379"},
        [{"ip": "10.0.0.2"}, {"ip": "10.0.0.3"}],
        [{"ip": "10.0.0.4"}],
        quorum_problem=None,
        myid="a1",
        is_in_tilt=False,
        settings={"loglevel": "notice"},
        users=("user default on",),
    )


def test_error_if_sentinel_does_not_monitor_the_master(sentinel: Connect) -> None:
    client = sentinel(HEALTHY | {"MASTER": resp.error("ERR No such master with that name")})
    with pytest.raises(
        Unreachable, match=r"^Sentinel redis1:26379 does not monitor `mymaster`: No such master"
    ):
        client.info()


def test_sentinel_before_redis_6_2_has_no_id(sentinel: Connect) -> None:
    client = sentinel(HEALTHY | {"MYID": resp.error("ERR Unknown sentinel subcommand 'MYID'")})
    assert client.info().myid == ""


@pytest.mark.parametrize("verb", ["MASTER", "REPLICAS", "SENTINELS", "MYID", "INFO"])
def test_refused_command_is_an_error(verb: str, sentinel: Connect) -> None:
    client = sentinel(HEALTHY | {verb: resp.error("NOPERM no")})
    with pytest.raises(redis.ResponseError, match="no"):
        client.info()


@pytest.mark.parametrize(
    ("answer", "address"),
    [
        (resp.array(resp.bulk("10.0.0.1"), resp.bulk("6379")), ("10.0.0.1", 6379)),
        (b"*-1\r\n", None),
    ],
    ids=["known", "unknown"],
)
def test_address_of_the_master(
    answer: bytes, address: tuple[str, int] | None, sentinel: Connect
) -> None:
    assert sentinel({"GET-MASTER-ADDR-BY-NAME": answer}).address() == address


def test_missing_quorum_is_a_problem(sentinel: Connect) -> None:
    client = sentinel(HEALTHY | {"CKQUORUM": resp.error("NOQUORUM 1 usable Sentinels.")})
    assert client.info().quorum_problem == "NOQUORUM 1 usable Sentinels."


def test_refused_failover_is_an_error(sentinel: Connect) -> None:
    sentinel({"FAILOVER": resp.OK}).failover()
    with pytest.raises(CheckFailed, match="INPROG"):
        sentinel({"FAILOVER": resp.error("INPROG Failover already in progress")}).failover()


def test_tilt_is_recognized(sentinel: Connect) -> None:
    assert sentinel(HEALTHY | {"INFO": in_tilt(1)}).info().is_in_tilt
