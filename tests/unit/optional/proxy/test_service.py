"""The state of a proxy, and the problems that it shows."""

import json
import subprocess
from dataclasses import replace
from hashlib import sha256
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from redis_ha import inventory, wait
from redis_ha.cluster.judging import processes
from redis_ha.cluster.judging.processes import ProcessHealth
from redis_ha.errors import CommandFailed, Diagnosis, NotStarted, RedisHaError, TimedOut
from redis_ha.optional.proxy import haproxy
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.service import ProxyStatus
from redis_ha.proc import LATE
from redis_ha.templates import FILES
from tests.unit.builders import folders, sentinel_view, snapshot

DEFAULT, TWO = inventory.load("default"), inventory.load("two-nodes")
NAMES = ("redis1", "redis2", "redis3")
GOOD = ProxyStatus("redis1", 35, 2, {"redis1": 3}, frozenset({"redis1"}))
NO_MASTER = replace(GOOD, master=None)


def server(name: str, **fields: Any) -> dict[str, Any]:
    usual = {"is_reachable": True, "is_writable": False, "votes": 0, "error": None}
    return {"name": name, **usual, **fields}


def parsed(**fields: Any) -> ProxyStatus:
    """Return the state of a working proxy with some other fields."""
    state = {
        "master": "redis1",
        "since_s": 35.4,
        "is_ready": True,
        "is_late": False,
        "connections": 2,
        "config_digest": "abc",
        "config_error": None,
        "runs_old_program": False,
        "confirmation": {"is_on": True, "error": None},
        "servers": [server("redis1", is_writable=True, votes=3), server("redis2")],
        "sentinels": [*map(server, NAMES)],
    }
    return proxy_service.parse_status(f"abc\n{json.dumps(state | fields)}")


def test_state_has_the_master_and_the_votes() -> None:
    assert parsed() == GOOD


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({}, "to redis1 for 35 s, 2 connections, confirms writes"),
        ({"master": None}, "to no node for 35 s, 2 connections, confirms writes"),
        ({"is_late": True}, "to redis1 (late) for 35 s, 2 connections, confirms writes"),
        (
            {"confirmation": {"is_on": False, "error": None}},
            "to redis1 for 35 s, 2 connections, does not confirm writes",
        ),
    ],
)
def test_state_as_text(fields: dict[str, Any], text: str) -> None:
    assert str(parsed(**fields)) == text


def test_proxy_with_another_digest_is_outdated() -> None:
    assert parsed(config_digest="def").is_outdated


def test_state_has_the_unreachable_servers() -> None:
    servers = [server("redis1", is_reachable=False), server("redis2")]
    status = parsed(servers=servers, sentinels=servers)
    assert (status.unreachable, status.unreachable_sentinels) == ({"redis1"}, 1)


@pytest.mark.parametrize("answer", ["", "<html>", "[]", '{"master": null}'])
def test_another_answer_is_refused(answer: str) -> None:
    with pytest.raises(RedisHaError, match="another program answers on its status port"):
        proxy_service.parse_status(f"abc\n{answer}")


def test_script_prints_the_digest_and_the_body(tmp_path: Path) -> None:
    (tmp_path / "config").write_text("settings")
    script, opened = (FILES / "proxy/status.sh").read_text(), 'exec 3<>"/dev/tcp/$1/$2"'
    assert opened in script
    (tmp_path / "answer").write_bytes(b"HTTP/1.0 200 OK\r\nContent-Length: 3\r\n\r\n{}\n")
    (tmp_path / "status.sh").write_text(
        script.replace(opened, "exec 3<answer").replace(">&3", ">/dev/null")
    )
    command = ["bash", "status.sh", "127.0.0.1", "1", "config"]
    output = subprocess.check_output(command, cwd=tmp_path, text=True)
    assert output == f"{sha256(b'settings').hexdigest()}\n{{}}\n"


NAMED2 = {"redis2": 2, "redis1": 1}


@pytest.mark.parametrize(
    ("status", "topology", "expected"),
    [
        (GOOD, DEFAULT, None),
        (replace(GOOD, is_outdated=True), DEFAULT, "has not loaded the current /etc/redis-proxy/"),
        (
            replace(GOOD, master="redis2"),
            DEFAULT,
            "forwards to redis2, but the Sentinels report redis1",
        ),
        (
            replace(NO_MASTER, votes={"redis1": 1}),
            DEFAULT,
            "the proxy has no master: 1 of 3 Sentinels report redis1, but 2 are needed",
        ),
        (replace(NO_MASTER, votes={}), DEFAULT, "0 of 3 Sentinels report a master, but 2"),
        (
            replace(NO_MASTER, votes={"redis1": 2}),
            TWO,
            "2 of 4 Sentinels report redis1, but 3 are needed; add a third machine with a Sentinel",
        ),
        (
            replace(NO_MASTER, votes=NAMED2),
            DEFAULT,
            "2 of 3 Sentinels report redis2, which does not accept writes as master",
        ),
        (NO_MASTER, DEFAULT, "the proxy has no master: redis1 has just become master"),
        (
            parsed(master=None, sentinels=[server("redis2", error="WRONGPASS invalid")]),
            DEFAULT,
            "no master: the Sentinel on redis2 answers `WRONGPASS invalid`; `./inv up` restores",
        ),
        (
            parsed(confirmation={"is_on": True, "error": "NOPERM no spublish"}),
            DEFAULT,
            "that it needs to confirm writes: redis1 answers `NOPERM no spublish`",
        ),
        (parsed(config_error="no CA"), DEFAULT, "has refused its last reload: no CA"),
    ],
)
def test_problem_of_a_proxy_names_its_cause(
    status: ProxyStatus, topology: inventory.Inventory, expected: str | None
) -> None:
    problem = proxy_service.problem(status, snapshot(), topology)
    assert problem is None if expected is None else expected in str(problem)


ISOLATED = replace(NO_MASTER, unreachable=frozenset({"redis1"}))


def test_master_that_only_the_proxy_cannot_reach_is_reported_with_a_fix() -> None:
    assert proxy_service.problem(ISOLATED, snapshot(), DEFAULT) == (
        "the proxy has no master: it cannot connect to redis1 (10.0.0.1:6379), the master: open "
        "its port, or make redis2 master: `./inv switchover redis2`"
    )


CUT_OFF = replace(GOOD, is_late=True, unreachable=frozenset({"redis1"}))


@pytest.mark.parametrize(
    ("statuses", "is_problem"),
    [
        pytest.param([CUT_OFF], True, id="lasting outage"),
        pytest.param([CUT_OFF, ISOLATED], True, id="the proxy gives up"),
        pytest.param([CUT_OFF, GOOD], False, id="short outage"),
        pytest.param([replace(GOOD, is_late=True)], False, id="slow command"),
    ],
)
def test_late_master_is_a_problem_only_if_the_proxy_stays_cut_off(
    statuses, is_problem, tmp_path, monkeypatch
):
    local, replies = folders(tmp_path), iter(statuses)
    monkeypatch.setattr(proxy_service, "SHORT_OUTAGE_S", 0.2)
    monkeypatch.setattr(proxy_service, "read_status", lambda *_: next(replies, statuses[-1]))
    problem = proxy_service.tell(local, local.node("web1"), snapshot()).problem
    assert "it cannot connect to redis1" in problem if is_problem else problem is None


def test_no_switchover_is_suggested_if_the_proxy_reaches_no_replica() -> None:
    problem = proxy_service.problem(
        replace(ISOLATED, unreachable=frozenset(NAMES)), snapshot(), DEFAULT
    )
    assert str(problem).endswith("the master: open its port")


def test_sentinels_that_only_the_proxy_cannot_reach_are_reported() -> None:
    isolated = replace(NO_MASTER, votes={}, unreachable_sentinels=3)
    expected = "it cannot connect to 3 of 3 Sentinels, which are running: open their ports"
    assert expected in str(proxy_service.problem(isolated, snapshot(), DEFAULT))
    down = snapshot(
        sentinels=[sentinel_view(name, error=Diagnosis(f"{name} is down")) for name in NAMES]
    )
    assert "0 of 3 Sentinels report a master" in str(proxy_service.problem(isolated, down, DEFAULT))


def haproxy_page(*rows: tuple[str, str]) -> str:
    """Return the rows of HAProxy's backend `redis`, whose 18th column is the state."""
    return "".join(f"redis,{name},{',' * 15}{state},256,\n" for name, state in rows)


@pytest.mark.parametrize(
    ("rows", "is_problem"),
    [
        ([("redis1", "UP"), ("redis2", "DOWN"), ("hold", "UP")], False),
        ([("redis1", "DOWN"), ("redis1_tls", "UP")], False),
        ([("redis1", "DOWN"), ("redis2", "UP")], True),
        ([("redis1", "DOWN"), ("hold", "UP"), ("BACKEND", "UP")], True),
    ],
)
def test_haproxy_of_an_earlier_release_is_still_judged(rows, is_problem, tmp_path):
    local = folders(tmp_path)
    node = local.node("web1")
    for path, text in (
        (haproxy.HAPROXY_CONFIG, "global"),
        (haproxy.STATUS, f'[ -e "$3" ] && echo "{haproxy_page(*rows)}"'),
    ):
        Path(node.path(path)).parent.mkdir(parents=True)
        Path(node.path(path)).write_text(text)
    health = proxy_service.tell(local, node, snapshot())
    assert "does not confirm writes until `./inv up` replaces HAProxy" in health.detail
    assert bool(health.problem) is is_problem


def test_refused_reload_is_reported_with_its_fix(tmp_path, monkeypatch):
    local = folders(tmp_path)
    status = parsed(config_digest="def", config_error="cannot listen on 127.0.0.1:1: in use")
    monkeypatch.setattr(proxy_service, "REFUSAL_S", 0)
    monkeypatch.setattr(proxy_service, "read_status", lambda *_: status)
    with pytest.raises(NotStarted, match=":1: in use; free that port"):
        proxy_service.wait_ready(local, local.node("web1"))


def test_master_that_no_sentinel_names_is_a_problem() -> None:
    silent = [sentinel_view(name, master=None) for name in NAMES]
    problem = proxy_service.problem(GOOD, snapshot(sentinels=silent), DEFAULT)
    assert problem == "the proxy forwards to redis1, but the Sentinels report no master"


def test_status_port_without_a_response_is_a_problem(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    local = folders(tmp_path)

    def refuse(*_: object) -> None:
        raise RedisHaError("web1: no response")

    monkeypatch.setattr(proxy_service, "read_status", refuse)
    problem = "web1: the state of the proxy is unknown: web1: no response"
    assert proxy_service.tell(local, local.node("web1"), snapshot()) == ProcessHealth(
        "127.0.0.21:6379", problem
    )


def test_problem_of_a_running_proxy_is_a_problem_of_the_environment(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    local = folders(tmp_path)

    class Runs:
        def active(self, *units: str) -> set[str]:
            return {*units}

    for node in local.nodes.values():
        node.units = Runs()  # type: ignore[assignment]
    monkeypatch.setattr(proxy_service, "read_status", lambda *_: replace(GOOD, master="redis3"))
    views = processes.read_processes(local, snapshot())
    problem = "web1: the proxy forwards to redis3, but the Sentinels report redis1"
    assert processes.process_problems(views) == [problem]
    assert [view.as_json()["problem"] for view in views if view.role == "proxy"] == [problem]
    assert processes.process_problems(processes.read_processes(local)) == []


def wait_for_slow_status(monkeypatch, slow_s):
    """Wait for a running proxy whose status port times out at first."""
    clock = SimpleNamespace(now_s=0, monotonic=lambda: clock.now_s, sleep=lambda _: None)

    def read_status(*_):
        if clock.now_s >= slow_s:
            return GOOD
        clock.now_s += proxy_service.STATUS_TIMEOUT_S
        raise CommandFailed("redis1", (), LATE, "")

    monkeypatch.setattr(wait, "time", clock)
    monkeypatch.setattr(proxy_service, "read_status", read_status)
    node = SimpleNamespace(name="redis1", units=SimpleNamespace(is_active=lambda _: True))
    proxy_service.wait_ready(None, node)
    return clock.now_s


def test_slow_status_port_is_awaited_and_then_named(monkeypatch):
    assert wait_for_slow_status(monkeypatch, 30) == 30
    with pytest.raises(TimedOut, match="last seen: its status port did not answer"):
        wait_for_slow_status(monkeypatch, 3600)
