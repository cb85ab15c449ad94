"""Addresses of existing Sentinels, and messages that fit servers of another tool."""

import pytest

from redis_ha.cluster.judging import existing
from redis_ha.cluster.judging.existing import Endpoint, by_hand
from redis_ha.cluster.reading import client
from redis_ha.cluster.reading.client import server_error, with_address
from redis_ha.cluster.reading.sentinel import SentinelInfo
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.places import CMD


@pytest.mark.parametrize(
    ("text", "address", "port"),
    [
        ("10.0.0.1", "10.0.0.1", 26379),
        (" 10.0.0.1:5000", "10.0.0.1", 5000),
        ("redis-1.example.com:26380", "redis-1.example.com", 26380),
        ("fd00::1", "fd00::1", 26379),
        ("[fd00::1]:26380", "fd00::1", 26380),
    ],
)
def test_address_of_a_sentinel(text: str, address: str, port: int) -> None:
    assert Endpoint.read(text) == Endpoint(address, port)


@pytest.mark.parametrize("text", ["", "a:b", "a:0", "a:65536", "redis://:secret@a", "a b"])
def test_wrong_address_is_an_error_without_the_text(text: str) -> None:
    with pytest.raises(RedisHaError, match="takes addresses such as") as error:
        Endpoint.read(text)
    assert "secret" not in str(error.value)


@pytest.mark.parametrize("reply", client.HINTS)
def test_fix_for_a_refusal_needs_no_inventory(reply: str) -> None:
    own = server_error("10.0.0.1:6379", "INFO", f"{reply} text").diagnosis
    diagnosis = by_hand(own)
    assert diagnosis.statement == own.statement
    for words in ("environment", "`redis.", f"{CMD} heal", f"{CMD} provision", f"{CMD} cert"):
        assert words not in str(diagnosis)


@pytest.mark.parametrize(
    ("server", "address", "name"),
    [
        ("redis1", "10.0.0.1", "redis1 (10.0.0.1:6379)"),
        ("10.0.0.1", "10.0.0.1", "10.0.0.1:6379"),
        ("10.0.0.1:6379", "10.0.0.1", "10.0.0.1:6379"),
        ("Sentinel 10.0.0.1:6379", "10.0.0.1", "Sentinel 10.0.0.1:6379"),
        ("[fd00::1]", "fd00::1", "[fd00::1]:6379"),
    ],
)
def test_name_of_a_server_has_its_address_once(server: str, address: str, name: str) -> None:
    assert with_address(server, address, 6379) == name


def answers(*masters: str) -> dict[Endpoint, SentinelInfo]:
    """Return the replies of Sentinels that name these masters."""
    return {
        Endpoint(f"10.0.0.{number}", 26379): SentinelInfo(
            {"ip": master, "port": "6379"}, [], [], None, f"id{number}", is_in_tilt=False
        )
        for number, master in enumerate(masters)
    }


def test_master_is_the_one_that_most_sentinels_name() -> None:
    assert existing._agreed_master(answers("a", "b", "a")) == Endpoint("a", 6379)


@pytest.mark.parametrize("masters", [("a", "b"), ("a", "b", "c"), ("a", "a", "b", "b")])
def test_without_agreement_no_redis_gets_the_password(masters: tuple[str, ...]) -> None:
    with pytest.raises(
        CheckFailed, match="disagree about the master, so the password was not sent"
    ):
        existing._agreed_master(answers(*masters))
