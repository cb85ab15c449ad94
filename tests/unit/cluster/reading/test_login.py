"""Logins of this tool during a change: a server may accept only one of them."""

from pathlib import Path

import pytest

from redis_ha.cluster.reading.client import connection, redis_client
from redis_ha.errors import RedisHaError, WrongPassword
from redis_ha.nodes.accounts import FILE, Account, Phase, read_phase, save_phase
from tests.unit import builders, resp

WRONG = resp.error("WRONGPASS invalid username-password pair or user is disabled.")


@pytest.mark.parametrize(
    ("valid", "tried"),
    [
        (["operator", "new"], 1),
        (["operator", "old"], 2),
        (["secret"], 3),
    ],
)
def test_next_login_is_tried_if_one_is_refused(valid: list[str], tried: int) -> None:
    logins: list[list[str]] = []

    def answer(words: list[str]) -> bytes:
        if words[0] != "AUTH":
            return resp.OK
        logins.append(words[1:])
        return resp.OK if words[1:] == valid else WRONG

    others = (Account("operator", "old"), Account("", "secret"))
    with (
        resp.served(answer) as port,
        connection("redis1", "127.0.0.1", port, "new", user="operator", others=others) as client,
    ):
        client.execute_command("PING")
    assert len(logins) == tried


def test_error_is_that_of_the_last_login() -> None:
    others = (Account("", "secret"),)
    with (
        resp.served(lambda words: WRONG if words[0] == "AUTH" else resp.OK) as port,
        pytest.raises(WrongPassword),
        connection("redis1", "127.0.0.1", port, "new", user="operator", others=others) as client,
    ):
        client.execute_command("PING")


@pytest.mark.parametrize(
    ("phase", "user"),
    [
        (Phase.ONE_PASSWORD, None),
        (Phase.ADDING, "operator"),
        (Phase.USERS, "operator"),
        (Phase.REMOVING, None),
    ],
)
def test_phase_decides_about_the_first_login(
    phase: Phase, user: str | None, tmp_path: Path
) -> None:
    built = builders.folders(tmp_path)
    save_phase(tmp_path, phase)
    assert built.client_options("redis").get("user") == user
    assert bool(built.client_options("redis").get("others")) is (phase is not Phase.ONE_PASSWORD)
    assert redis_client(built, built.node("redis1"))


@pytest.mark.parametrize("content", [b"", b"user", b"\xff"])
def test_damaged_phase_is_an_error_with_a_fix(content: bytes, tmp_path: Path) -> None:
    (tmp_path / FILE).write_bytes(content)
    with pytest.raises(RedisHaError, match=r"/users: damaged; write `adding` into it"):
        read_phase(tmp_path)
