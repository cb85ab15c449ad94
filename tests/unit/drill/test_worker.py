"""Writers, client programs and their clock."""

import io
import os
import sys
import threading
from collections.abc import Callable
from pathlib import Path

import pytest
import redis

from redis_ha.cluster.reading.client import connect
from redis_ha.drill import worker
from redis_ha.drill.clients import ClientSettings, NoMaster
from redis_ha.drill.history import COLUMNS, History, Operation, Outcome
from redis_ha.drill.worker import (
    ClientProcess,
    NodeClock,
    Worker,
    WorkerConfig,
    WriterConfig,
    try_write,
)
from redis_ha.optional.web.clients import WebLoad
from redis_ha.wait import now_s, pause_until, wait_until
from tests.unit import resp


class Fixed:
    """A client that always uses one connection, or has none."""

    def __init__(self, connection: redis.Redis | None) -> None:
        self.node: str | None = "redis1"
        self._connection = connection

    def get(self) -> redis.Redis:
        if self._connection is None:
            raise NoMaster
        return self._connection

    def failed(self) -> None:
        """Do nothing: there is no other connection."""


def store(answer: bytes | None, confirmed: int = 0) -> Callable[[list[str]], bytes | None]:
    """Return a Redis with these replies to SET and WAIT."""

    def answered(words: list[str]) -> bytes | None:
        replies = {"SET": answer, "WAIT": f":{confirmed}\r\n".encode()}
        return replies.get(words[0], resp.OK)

    return answered


def attempted(
    answer: resp.Answer, confirmations: int = 0, timeout_s: float = 5.0
) -> tuple[Outcome, str | None]:
    with resp.served(answer) as port:
        connection = connect("127.0.0.1", port, "", timeout_s)
        outcome = try_write(Fixed(connection), "key", confirmations)
        connection.close()
        return outcome


OOM = "OOM command not allowed when used memory > 'maxmemory'."
LOADING = "LOADING Redis is loading the dataset in memory"
READONLY = resp.error("READONLY You can't write against a read only replica.")


@pytest.mark.parametrize(
    ("answer", "confirmed", "confirmations", "outcome", "error"),
    [
        (resp.OK, 0, 0, Outcome.ACKNOWLEDGED, None),
        (resp.OK, 1, 1, Outcome.ACKNOWLEDGED, None),
        (resp.OK, 2, 1, Outcome.ACKNOWLEDGED, None),
        (resp.OK, 0, 1, Outcome.INDETERMINATE, "confirmed by 0 of 1 replicas"),
        (READONLY, 0, 0, Outcome.FAILED, "READONLY You can't write against a read only replica."),
        (READONLY, 1, 1, Outcome.FAILED, "READONLY You can't write against a read only replica."),
        (resp.error(OOM), 0, 0, Outcome.FAILED, OOM),
        (resp.error(OOM), 1, 1, Outcome.FAILED, OOM),
        (resp.error(LOADING), 0, 0, Outcome.FAILED, LOADING),
        (resp.error(LOADING), 1, 1, Outcome.FAILED, LOADING),
        (None, 0, 0, Outcome.INDETERMINATE, "ConnectionError"),
        (None, 1, 1, Outcome.INDETERMINATE, "ConnectionError"),
    ],
    ids=[
        *("taken", "confirmed", "by more than enough", "not confirmed"),
        *("refused", "refused and to be confirmed", "no memory", "no memory to confirm in"),
        *("loading", "loading and to be confirmed", "cut off", "cut off before confirmed"),
    ],
)
def test_result_of_write_depends_on_replies(
    answer: bytes | None, confirmed: int, confirmations: int, outcome: Outcome, error: str | None
) -> None:
    result, message = attempted(store(answer, confirmed), confirmations)
    assert result is outcome
    assert (message and error and error in message) or message == error


def test_write_without_reply_is_indeterminate() -> None:
    def slow(words: list[str]) -> bytes:
        threading.Event().wait(0.3 if words[0] == "SET" else 0)
        return resp.OK

    assert attempted(slow, timeout_s=0.1) == (Outcome.INDETERMINATE, "TimeoutError")


def test_write_that_finds_its_own_key_has_run_twice() -> None:
    def has_key(words: list[str]) -> bytes:
        return b"$-1\r\n" if "NX" in words else resp.OK

    assert attempted(has_key) == (Outcome.ACKNOWLEDGED, "ran twice")


def test_write_without_master_fails() -> None:
    assert try_write(Fixed(None), "key", 0) == (Outcome.FAILED, "no master")


class Redis:
    """A master, and a Sentinel that names it, at one address."""

    def __init__(self) -> None:
        self.keys: dict[str, str] = {}
        self.sentinel = resp.Sentinel()
        self.refuses = False

    def redis(self, words: list[str]) -> bytes:
        match words:
            case ["ROLE"]:
                return resp.array(resp.bulk("master"))
            case ["SET", key, value, *_]:
                if self.refuses:
                    return READONLY
                self.keys[key] = value
            case ["GET", key]:
                return resp.bulk(self.keys.get(key))
        return resp.OK


def test_worker_runs_until_input_is_closed(tmp_path: Path) -> None:
    server = Redis()
    read_end, write_end = os.pipe()
    read, write = os.fdopen(read_end), os.fdopen(write_end, "w")
    with resp.served(server.redis) as server.sentinel.port, resp.served(server.sentinel) as port:
        address = "127.0.0.1"
        site = ClientSettings(
            {"redis1": address}, server.sentinel.port, ((address, port),), "mymaster", "", ""
        )
        writers = (WriterConfig("sentinel-1", site, 500), WriterConfig("naive-1", site, 500))
        file = tmp_path / "history.csv"
        thread = threading.Thread(
            target=Worker(WorkerConfig("drill", str(file), writers, site, 200)).run, args=(read,)
        )
        thread.start()
        wait_until(lambda: len(server.keys) > 50, what="writes", timeout_s=5)
        server.refuses = True
        refused_s = now_s()
        wait_until(lambda: now_s() > refused_s + 0.2, what="refusals", timeout_s=5)
        write.close()
        thread.join(5)
        read.close()
    assert not thread.is_alive()
    history = History()
    history.read(file.read_text().splitlines(keepends=True))
    acknowledged = [op.key for op in history.writes() if op.acknowledged]
    assert sorted(acknowledged) == sorted(server.keys)
    assert sorted(history.kinds()) == ["naive", "sentinel"]
    assert {op.outcome for op in history.reads()} == {Outcome.FRESH}
    assert 2 <= len(history.writes()) - len(acknowledged) < 60, "it backs off where it is refused"


def test_a_read_that_misses_an_acknowledged_write_is_stale() -> None:
    server = Redis()
    server.keys = {"there": "there"}
    with resp.served(server.redis) as port:
        connection = connect("127.0.0.1", port, "")
        result = [worker._read_status("redis1", connection, key) for key in ("there", "gone")]
        connection.close()
    assert [op.outcome for op in result] == [Outcome.FRESH, Outcome.STALE]
    nobody = connect("127.0.0.1", port, "", 0.1)
    assert worker._read_status("redis1", nobody, "there").outcome is Outcome.FAILED


def test_the_history_file_names_its_columns(tmp_path: Path) -> None:
    file = tmp_path / "history.csv"
    Worker(
        WorkerConfig(
            "drill", str(file), (), ClientSettings({"a": "127.0.0.1"}, 1, (), "m", "", ""), 10
        )
    ).run(io.StringIO())
    assert file.read_text().splitlines() == [",".join(COLUMNS)]


AHEAD_S = 5000.0
"""How far the clock of the program is ahead of this machine's."""
PROGRAM = f"""
import json, sys, time
for line in sys.stdin:
    at_s = time.monotonic() + {AHEAD_S}
    word, _, name = line.strip().partition(" ")
    if word == "clock":
        print(json.dumps(dict(clock=name, at_s=at_s)), flush=True)
        continue
    config = json.loads(line)
    key = config["prefix"] + ":php-session-1:1"
    print("Welcome to web1!")
    print(json.dumps(["php-session-1", key, at_s - 0.5, at_s, "acknowledged", "10.0.0.2", ""]))
    print(json.dumps(["php-lock-1", key, at_s, at_s, "indeterminate", "", "503"]), flush=True)
"""


def visits(*command: str) -> WebLoad:
    return WebLoad("web1", command, "127.0.0.1", 8080, {"10.0.0.2": "redis2"}, visitors=1)


def run(*command: str) -> tuple[list[Operation], str | None]:
    """Run a program until it has config two operations, or ends by itself."""
    operations: list[Operation] = []
    done, ended = threading.Event(), list[str | None]()
    program = ClientProcess(visits(*command), "drill", operations.append)
    thread = threading.Thread(target=lambda: ended.append(program.run(done)))
    thread.start()
    wait_until(lambda: len(operations) == 2 or ended, what="operations, or the end", timeout_s=10)
    done.set()
    thread.join(10)
    assert not thread.is_alive()
    return operations, ended[0]


def test_operations_have_local_times() -> None:
    before_s = now_s()
    operations, reason = run(sys.executable, "-c", PROGRAM)
    assert reason is None
    page, lock = operations
    assert (page.client, page.key) == ("php-session-1", "drill:php-session-1:1")
    assert (page.outcome, page.node, page.error) == (Outcome.ACKNOWLEDGED, "redis2", None)
    assert (lock.outcome, lock.node, lock.error) == (Outcome.INDETERMINATE, None, "503")
    assert before_s < page.ended_s < now_s()
    assert page.ended_s - page.invoked_s == pytest.approx(0.5)


def test_error_of_ended_program_is_reported() -> None:
    operations, reason = run("sh", "-c", "echo before >&2; echo no such program >&2")
    assert (operations, reason) == ([], "web1: no such program")
    assert run("sh", "-c", "exit 3")[1] == "web1: no output"


def test_fastest_clock_reply_counts() -> None:
    clock = NodeClock()
    for late_s in (0.05, 0.0, 0.05):
        name = clock.request().split()[1]
        theirs_s = now_s() + AHEAD_S
        pause_until(now_s() + late_s)
        clock.add_reply(name, theirs_s)
    assert clock.to_local_s(AHEAD_S) == pytest.approx(0.0, abs=0.01)
