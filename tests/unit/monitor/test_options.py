import pytest

from redis_ha.cli import monitor
from redis_ha.errors import RedisHaError
from redis_ha.monitor.services import Machine


def test_listen_takes_both_kinds_of_address():
    assert monitor._address("127.0.0.1:9379") == ("127.0.0.1", 9379)
    assert monitor._address("[::1]:1") == ("::1", 1)


@pytest.mark.parametrize("text", ["9379", ":9379", "localhost", "a:0", "a:65536", "a b:1", "a:1\n"])
def test_other_text_is_no_address(text):
    with pytest.raises(RedisHaError, match="--listen"):
        monitor._address(text)


@pytest.mark.parametrize(
    ("program", "account"),
    [
        ("redis-ha", "ops"),
        ("/a\nUser=root", "ops"),
        ('/a" b', "ops"),
        ("/%h", "ops"),
        ("/a", "a b"),
    ],
)
def test_text_that_systemd_would_interpret_is_refused(program, account):
    with pytest.raises(RedisHaError, match=r"--program|--account"):
        Machine(program, account, "127.0.0.1:9379")
