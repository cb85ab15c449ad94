"""Logs, clocks and the events of Sentinels."""

import time
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.cluster.reading import logs
from redis_ha.cluster.reading.logs import TEXTS, event_text
from redis_ha.errors import RedisHaError, SeveralFailed, Unreachable
from redis_ha.nodes import Command, Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.local import LocalNode
from redis_ha.proc import Result
from redis_ha.wait import now_s
from tests.unit import builders, resp
from tests.unit.builders import folders


@pytest.fixture
def unreachable(monkeypatch: pytest.MonkeyPatch) -> set[str]:
    """Return the names of nodes that take no commands, for tests to add to."""
    names: set[str] = set()

    def execute(node: Node, command: Command) -> Result:
        if node.name in names:
            raise Unreachable(f"{node.name} is away")
        if command.on_line:
            command.on_line(f"{node.name} goes on")
        return Result(command.argv, 0, f"{node.name} works\n", "")

    for kind in Node.__subclasses__():
        monkeypatch.setattr(kind, "execute", execute)
    return names


@pytest.fixture
def environment(tmp_path: Path) -> Environment:
    return folders(tmp_path)


def test_missing_log_is_reported_and_the_others_are_shown(
    environment: Environment, unreachable: set[str]
) -> None:
    unreachable.add("redis2")
    missing: dict[str, RedisHaError] = {}
    lines = logs.merge_logs(logs.log_sources(environment, "redis"), 10, missing.__setitem__)
    assert lines == [("redis1", "redis1 works"), ("redis3", "redis3 works")]
    assert {name: str(error) for name, error in missing.items()} == {"redis2": "redis2 is away"}


def test_error_if_no_log_can_be_read(environment: Environment, unreachable: set[str]) -> None:
    unreachable.update(environment.nodes)
    with pytest.raises(SeveralFailed, match="redis1 is away"):
        logs.merge_logs(logs.log_sources(environment, "redis"), 10, lambda *_: None)


def test_error_for_one_missing_log_without_a_callback(
    environment: Environment, unreachable: set[str]
) -> None:
    unreachable.add("redis2")
    with pytest.raises(Unreachable, match="redis2 is away"):
        logs.merge_logs(logs.log_sources(environment, "redis"), 10)


def test_following_ends_with_the_last_log(environment: Environment, unreachable: set[str]) -> None:
    unreachable.update(("redis1", "redis2", "redis3"))
    names: list[str] = []
    with pytest.raises(Unreachable):
        list(
            logs.follow_logs(
                logs.log_sources(environment, "redis"), lambda name, _: names.append(name)
            )
        )
    assert len(names) == 2


AHEAD_S = 1000.0
"""The difference between the clocks of the node and of this machine."""


@pytest.fixture(autouse=True)
def _without_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(logs, "EVERY_S", 0.001)


def answer(words: list[str]) -> bytes:
    if words[0] != "TIME":
        return resp.OK
    seconds, _, fraction = f"{time.time() + AHEAD_S:.6f}".partition(".")
    return resp.array(resp.bulk(seconds), resp.bulk(fraction))


def one_node(tmp_path: Path, port: int) -> Environment:
    """Return an environment of one node with a Redis at `port`."""
    default = inventory.load("default")
    spec = default.node("redis1")
    topology = builders.changed(
        default, nodes=(spec,), redis=builders.changed(default.redis, port=port)
    )
    host = builders.folder_host(spec, tmp_path, "127.0.0.1")
    return builders.environment([host], topology, tmp_path)


def test_offset_converts_times_of_a_node(tmp_path: Path) -> None:
    with resp.served(answer) as port:
        offsets = logs.clock_offsets_s(one_node(tmp_path, port))
    assert offsets["redis1"] + time.time() + AHEAD_S == pytest.approx(now_s(), abs=0.05)


def test_fastest_reply_counts(tmp_path: Path) -> None:
    delays_s = iter([0.12] * 3)

    def answer_slowly(words: list[str]) -> bytes:
        reply = answer(words)
        if words[0] == "TIME":
            time.sleep(next(delays_s, 0))
        return reply

    with resp.served(answer_slowly) as port:
        offsets = logs.clock_offsets_s(one_node(tmp_path, port))
    assert offsets["redis1"] + time.time() + AHEAD_S == pytest.approx(now_s(), abs=0.05)


def test_date_is_read_on_a_node_without_redis(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def run(self: LocalNode, *argv: str) -> Result:
        assert argv == ("date", "+%s.%N")
        return Result(argv, 0, f"{time.time() + AHEAD_S:.9f}\n")

    monkeypatch.setattr(LocalNode, "run", run)
    offsets = logs.clock_offsets_s(one_node(tmp_path, port=1024))
    assert offsets["redis1"] + time.time() + AHEAD_S == pytest.approx(now_s(), abs=0.05)


def test_node_without_an_answer_has_no_offset(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def run(self: LocalNode, *argv: str) -> Result:
        raise Unreachable("redis1 is gone")

    monkeypatch.setattr(LocalNode, "run", run)
    assert logs.clock_offsets_s(one_node(tmp_path, port=1024)) == {}


NAMES = {("10.0.0.1", "6379"): "redis1", ("10.0.0.2", "6379"): "redis2"}
MASTER, REPLICA = "master mymaster 10.0.0.1 6379", "slave 10.0.0.2:6379 10.0.0.2 6379 @ mymaster"
LINES = {
    f"+sdown {MASTER}": "master redis1 does not answer",
    f"+odown {MASTER} #quorum 3/2": "master redis1 is down: 3 Sentinels agree, the quorum is 2",
    "+new-epoch 7": "election 7 begins",
    "+vote-for-leader 5f2a 7": "votes in election 7",
    f"+selected-slave {REPLICA} 10.0.0.1 6379": "selected replica redis2",
    "+switch-master mymaster 10.0.0.1 6379 10.0.0.2 6379": (
        "switched the master from redis1 to redis2"
    ),
    "+sentinel sentinel 5f2a 10.0.0.9 26379 @ mymaster 10.0.0.1 6379": (
        "discovered Sentinel 10.0.0.9:26379"
    ),
    f"+sentinel-address-switch {MASTER} ip 10.0.0.9 port 26379 for 5f2a": (
        "a Sentinel that monitors master redis1 has changed its address "
        "(ip 10.0.0.9 port 26379 for 5f2a)"
    ),
    f"+set {MASTER} quorum 3": "changed a setting of master redis1 (quorum 3)",
    "+tilt #tilt mode entered": "takes no action: its clock jumped, or it was stopped (TILT)",
    "+newer-than-this program": "+newer-than-this program",
}


def server_name(address: str, port: str) -> str:
    return NAMES.get((address, port), f"{address}:{port}")


@pytest.mark.parametrize("line", LINES)
def test_event_is_shown_in_plain_words(line: str) -> None:
    event, _, detail = line.partition(" ")
    assert event_text(event, detail, server_name) == LINES[line]


@pytest.mark.parametrize("event", TEXTS)
def test_every_event_has_a_text(event: str) -> None:
    assert event_text(event, "", server_name)
    assert "redis1" in event_text(event, MASTER, server_name) or "{it}" not in TEXTS[event]


def test_replaced_data_are_an_event(tmp_path: Path) -> None:
    lines = ("running as a replica", "[keeps] saved the current data as /data/old")
    log = [("redis1:guard", f"464:G 26 Nov 2026 01:02:03.004 * {line}") for line in lines]
    (event,) = logs.read_events(builders.folders(tmp_path), log)
    assert (event.sentinel, event.event) == ("redis1", "guard-keeps")
    assert event.says == "guard: saved the current data as /data/old"


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        ("[hands] gives its role to 10.0.0.2", [("guard-hands", "gives its role to 10.0.0.2")]),
        ("[takes] takes over", [("guard-takes", "takes over")]),
        ("waits: it starts", []),
    ],
    ids=["other words", "a new name", "no event"],
)
def test_the_name_of_a_guards_message_is_its_event(
    tmp_path: Path, message: str, expected: list[tuple[str, str]]
) -> None:
    log = [("redis1:guard", f"464:G 26 Nov 2026 01:02:03.004 * {message}")]
    events = logs.read_events(builders.folders(tmp_path), log)
    assert [(event.event, event.detail) for event in events] == expected


def test_other_log_lines_are_ignored(tmp_path: Path) -> None:
    log = [
        ("redis1", "464:X 26 Nov 2026 01:02:03.004 * Sentinel new configuration saved on disk"),
        ("redis1", "464:X 26 Nov 2026 01:02:03.005 # +sdown master mymaster 10.0.0.8 6379"),
        ("redis2", "no stamp"),
    ]
    environment: Environment = builders.folders(tmp_path)
    (event,) = logs.read_events(environment, log)
    record = event.as_json()
    expected = {
        "at": "2026-11-26T01:02:03.005",
        "sentinel": "redis1",
        "event": "+sdown",
        "detail": "master mymaster 10.0.0.8 6379",
        "says": "master 10.0.0.8:6379 does not answer",
    }
    assert record | expected == record
