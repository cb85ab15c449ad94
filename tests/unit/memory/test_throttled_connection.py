import pytest
import redis

from redis_ha.cluster.reading.client import connect
from redis_ha.memory import scan
from redis_ha.memory.scan import ThrottledConnection
from redis_ha.wait import now_s, pause_until
from tests.unit import resp

SLOW_S = 0.02


def reply(words: list[str]) -> bytes | None:
    if words[0] == "AUTH":
        return resp.OK
    if words[0] == "SLOW":
        pause_until(now_s() + SLOW_S)
    return resp.error("ERR no") if words[0] == "WRONG" else resp.bulk(words[-1])


def test_pauses_keep_the_share_of_server_time() -> None:
    with resp.served(reply) as port:
        server = ThrottledConnection(connect("127.0.0.1", port, "x"), share=0.2)
        began_s = now_s()
        for _ in range(3):
            assert server.execute(("SLOW", "a"), ("ECHO", "b")) == ["a", "b"]
        assert server.busy_s >= 2.5 * SLOW_S
        # There is no pause after the last batch.
        assert now_s() - began_s >= server.busy_s + 2 * SLOW_S * 4 * 0.8


def test_refused_command_and_timeout_are_errors(monkeypatch: pytest.MonkeyPatch) -> None:
    with resp.served(reply) as port:
        server = ThrottledConnection(connect("127.0.0.1", port, "x"))
        with pytest.raises(redis.ResponseError, match="no"):
            server.execute(("WRONG",))
        monkeypatch.setattr(scan, "TIMEOUT_S", SLOW_S / 4)
        with pytest.raises(redis.TimeoutError):
            server.execute(("SLOW",))


@pytest.mark.parametrize(("cpu_s", "is_busy"), [(9.0, True), (0.0, False)])
def test_busy_time_is_limited_by_cpu_time(
    cpu_s: float, is_busy: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    cpu_times = iter(f"used_cpu_sys:{number * cpu_s}" for number in range(9))

    def reply_with_cpu_time(words: list[str]) -> bytes | None:
        return resp.bulk(next(cpu_times)) if words[0] == "INFO" else reply(words)

    monkeypatch.setattr(scan, "CHECK_EVERY", 2)
    with resp.served(reply_with_cpu_time) as port:
        server = ThrottledConnection(connect("127.0.0.1", port, "x"), share=0.5)
        for _ in range(2):
            server.execute(("SLOW", "a"))
        before_s = server.busy_s
        server.execute(("SLOW", "a"))
        assert (server.busy_s - before_s > SLOW_S / 2) is is_busy
