"""The debug log names commands and causes, and quotes no argument."""

import logging

import pytest

from redis_ha import debug, proc
from redis_ha.errors import CommandFailed, RedisHaError


@pytest.fixture(autouse=True)
def enabled(caplog):
    caplog.set_level(logging.DEBUG, "redis_ha")


@pytest.mark.parametrize(
    ("argv", "logged"),
    [
        (("redis-cli", "-a", "secret", "GET", "key"), "redis-cli"),
        (("bash", "-c", "echo secret"), "bash"),
        (("bash", "/x/provision/redis/stop.sh", "--node", "a"), "provision/redis/stop.sh"),
        (("systemctl", "restart", "redis"), "systemctl restart redis"),
    ],
)
def test_only_harmless_arguments_are_logged(argv, logged):
    assert debug.program(argv) == logged


def test_command_and_hidden_cause_are_logged_without_their_text(caplog):
    def fail():
        try:
            proc.run("sh", "-c", "echo secret; exit 3")
        except CommandFailed:
            raise RedisHaError("it failed") from None

    with pytest.raises(RedisHaError) as caught:
        fail()
    debug.log_causes(caught.value)
    assert "here: sh: status 3 in" in caplog.text
    assert "caused by CommandFailed (3) at proc.py" in caplog.text
    assert "secret" not in caplog.text
