"""The choice of the master, from the servers' last replies."""

import pytest

from redis_ha.guard.config import Login
from redis_ha.proxy.checks import Position, Reading
from redis_ha.proxy.choice import Candidate, Choice, Vote, choose
from redis_ha.proxy.config import Config, Server

SERVERS = A, B, C = tuple(Server(f"redis{n}", f"192.0.2.{n}", 6379) for n in (1, 2, 3))
CONFIG = Config(
    *("web1", ("127.0.0.1",), 6379, 8404, 1000, None, True, 7.0, SERVERS, SERVERS, "main", 2000, 1),
    *(Login("", "one"), Login("", "two"), "", False),
)


def vote(server: Server, silent_s: float = 0, *, is_down: bool = False) -> Vote:
    return Vote((server.address, server.port), is_down, silent_s)


CASES = {
    "all name it": (0, [vote(A)] * 3, Choice(A)),
    "a majority names it": (0, [vote(A), vote(A), vote(B)], Choice(A)),
    "a majority of those that answer": (0, [vote(A)], Choice()),
    "they name a replica": (0, [vote(C)] * 3, Choice()),
    "they name another port": (0, [vote(A._replace(port=6380))] * 3, Choice()),
    "they name another master": (0, [vote(B), vote(B), vote(A)], Choice(B)),
    "the Sentinels are late": (0, [vote(A, 1.9)] * 3, Choice(A)),
    "the Sentinels are silent": (0, [vote(A), vote(A, 2.1), vote(A, 2.1)], Choice()),
    "it is late": (0.3, [vote(A)] * 3, Choice(A, is_late=True)),
    "it runs slow commands": (4.4, [vote(A)] * 3, Choice(A, is_late=True)),
    "it is silent": (4.6, [vote(A)] * 3, Choice()),
    "a quorum sees it down": (2.1, [vote(A), vote(A, is_down=True)], Choice()),
    "it answers only us": (0, [vote(A, is_down=True)] * 3, Choice(A)),
}


@pytest.mark.parametrize(("silent_s", "votes", "expected"), CASES.values(), ids=CASES)
def test_choice(silent_s: float, votes: list[Vote], expected: Choice) -> None:
    candidates = {A: Candidate(True, silent_s), B: Candidate(True, 0), C: Candidate(False, 0)}
    assert choose(CONFIG, candidates, votes) == expected


@pytest.mark.parametrize(
    ("history", "offset", "former", "former_end", "loading", "expected"),
    [
        ("old", 100, "", -1, "0", True),
        ("old", 99, "", -1, "0", False),
        ("old", 100, "", -1, "1", False),
        ("new", 500, "old", 101, "0", True),
        ("new", 500, "old", 100, "0", False),
        ("new", 500, "other", 101, "0", False),
    ],
)
def test_a_server_has_a_position_only_in_the_same_history(
    history, offset, former, former_end, loading, expected
) -> None:
    info = {
        "master_replid": history,
        "master_repl_offset": str(offset),
        "master_replid2": former,
        "second_repl_offset": str(former_end),
        "loading": loading,
    }
    assert Reading(info, 0).has(Position("old", 100)) is expected
