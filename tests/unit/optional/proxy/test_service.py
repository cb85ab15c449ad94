"""The status page of HAProxy, and the problems that it shows."""

import os
import subprocess
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from redis_ha import inventory, wait
from redis_ha.cluster.judging import processes
from redis_ha.cluster.judging.processes import ProcessHealth
from redis_ha.errors import CommandFailed, Diagnosis, RedisHaError, TimedOut
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.service import ProxyStatus
from redis_ha.proc import LATE
from redis_ha.templates import FILES
from tests.unit.builders import folders, sentinel_view, snapshot

DEFAULT, TWO = inventory.load("default"), inventory.load("two-nodes")
NAMES = ("redis1", "redis2", "redis3")
GOOD = ProxyStatus("redis1", 35, 2, {"redis1": 3}, frozenset({"redis1"}))
NO_MASTER = replace(GOOD, master=None)


def page(up: Mapping[str, tuple[str, ...]], votes: str = "") -> Iterator[str]:
    """Yield the lines of a page on which these servers of these backends are up."""
    yield from ("file current", f"votes {votes}")
    yield "# pxname,svname,scur,status,lastchg,"
    yield "clients,FRONTEND,2,OPEN,,"
    yield f"starting,checks,0,{'UP' if 'starting' in up else 'DOWN'},9,"
    backends: dict[str, tuple[str, ...]] = {"redis": (*NAMES, "hold", "hold_2")}
    backends |= {f"{kind}_{name}": (name,) for name in NAMES for kind in ("sentinel", "master")}
    for backend, servers in backends.items():
        for server in (*servers, "BACKEND"):
            status = "UP" if server in up.get(backend, ()) else "DOWN"
            yield f"{backend},{server},0,{status},{35 if status == 'UP' else 9},"


def test_status_page_has_the_master_and_the_votes() -> None:
    up = {"redis": ("redis1", "hold"), "master_redis1": ("redis1",)}
    assert proxy_service.parse_status(page(up, "redis1=3 redis2=0 redis3=")) == GOOD
    assert str(GOOD) == "to redis1 for 35 s, 2 connections"


def test_status_page_has_one_master_during_a_change_to_tls() -> None:
    text = "\n".join(page({"redis": ("redis2",), "master_redis2": NAMES}, "redis2=3"))
    with_both = text.replace(
        "redis,hold,", "redis,redis1_tls,0,DOWN,9,\nredis,redis2_tls,0,UP,3,\nredis,hold,"
    )
    status = proxy_service.parse_status(with_both.splitlines())
    assert (status.master, status.votes, status.writable) == ("redis2", {"redis2": 3}, {"redis2"})


def test_status_page_without_a_master_has_the_time_since_then() -> None:
    status = proxy_service.parse_status(page({"redis": ("hold", "hold_2", "BACKEND")}, "redis2=1"))
    assert status == ProxyStatus(None, 9, 2, {"redis2": 1}, frozenset())
    assert str(status) == "to no node for 9 s, 2 connections"


def test_late_master_is_still_the_master() -> None:
    lines = [line.replace("redis,redis1,0,DOWN", "redis,redis1,0,NOLB") for line in page({})]
    status = proxy_service.parse_status(lines)
    assert str(status) == "to redis1 (late) for 9 s, 2 connections"


def test_page_of_an_earlier_release_has_its_votes_in_backends() -> None:
    lines = [*page({"redis": ("redis1",)})][2:]
    status = proxy_service.parse_status([*lines, "named_redis1,redis2,0,UP,35,"])
    assert (status.master, status.votes, status.is_outdated) == ("redis1", {"redis1": 1}, False)


def test_proxy_is_not_ready_during_its_first_checks() -> None:
    assert not proxy_service.parse_status(page({"starting": ("checks",)})).is_ready
    lines = [line.replace("DOWN,9,", "DOWN,0,") for line in page({})]
    assert not proxy_service.parse_status(lines).is_ready, "a moment later"


@pytest.mark.parametrize("lines", [[], ["<html>"], ["# pxname,svname", "clients,FRONTEND"]])
def test_another_page_is_refused(lines: list[str]) -> None:
    with pytest.raises(RedisHaError, match="its status page is not HAProxy's"):
        proxy_service.parse_status(lines)


OK = "HTTP/1.1 200 OK\r\nredis-started-ms: 4000000000500\r\nredis-votes: a=2 b=1\r\n"
PLAIN = f"{OK}connection: close\r\n\r\n# a,b,\n1,2,\n3,4,\n"
CHUNKED = f"{OK}Transfer-Encoding: chunked\r\n\r\n9\r\n# a,b,\n1,\r\n8\r\n2,\n3,4,\n\r\n0\r\n\r\n"


@pytest.mark.parametrize("answer", [PLAIN, CHUNKED], ids=["HAProxy 3.0", "HAProxy 2.6"])
@pytest.mark.parametrize(
    ("changed_s", "age"), [(4000000000.4, b"current"), (4000000000.6, b"older")]
)
def test_script_prints_the_page_of_both_versions(
    answer: str, changed_s: float, age: bytes, tmp_path: Path
) -> None:
    expected = b"file %s\nvotes a=2 b=1\n# a,b,\n1,2,\n3,4,\n" % age
    assert run_script(answer, changed_s, tmp_path) == expected


def test_script_reports_a_program_that_is_newer_than_the_worker(tmp_path: Path) -> None:
    output = run_script(PLAIN.replace("4000000000500", "1000"), 0, tmp_path)
    assert output.startswith(b"file current\nvotes a=2 b=1\nprogram older\n# ")


def run_script(answer: str, changed_s: float, tmp_path: Path) -> bytes:
    (tmp_path / "cfg").touch()
    os.utime(tmp_path / "cfg", (changed_s, changed_s))
    script = (FILES / "proxy/status.sh").read_text().replace("-v haproxy", "-v bash")
    opened = 'exec 3<>"/dev/tcp/$1/$2"'
    assert opened in script
    (tmp_path / "answer").write_bytes(answer.encode())
    (tmp_path / "status.sh").write_text(
        script.replace(opened, "exec 3<answer").replace(">&3", ">/dev/null")
    )
    result = subprocess.run(
        ["bash", "status.sh", "127.0.0.1", "1", "cfg"],
        cwd=tmp_path,
        capture_output=True,
        check=True,
    )
    return result.stdout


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
    ],
)
def test_problem_has_its_reason(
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


def test_status_page_has_the_unreachable_servers() -> None:
    lines = [*page({})][2:]
    checks = {"master_redis1,redis1": "* L4TOUT", "sentinel_redis2,redis2": "L4CON"}
    rows = [f"{lines[0]}check_status,"]
    for line in lines[1:]:
        name = ",".join(line.split(",")[:2])
        rows.append(f"{line}{checks.get(name, 'L7RSP')},")
    second_check = next(row for row in rows if row.startswith("sentinel_redis2,redis2,"))
    status = proxy_service.parse_status([*rows, second_check.replace(",redis2,", ",redis2_slow,")])
    assert status.unreachable == frozenset({"redis1"})
    assert status.unreachable_sentinels == 1


@pytest.mark.parametrize(("slow_check", "unreachable"), [("L7OK", set()), ("L4TOUT", {"redis1"})])
def test_a_long_round_trip_makes_no_server_unreachable(slow_check, unreachable) -> None:
    header, *rows = [*page({})][2:]
    lines = [f"{header}check_status,", *(f"{row}L7RSP," for row in rows)]
    for backend in ("master_redis1", "sentinel_redis1"):
        lines += [
            f"{backend},redis1,0,DOWN,9,L4TOUT,",
            f"{backend},redis1_slow,0,UP,9,{slow_check},",
        ]
    status = proxy_service.parse_status(lines)
    assert status.unreachable == unreachable
    assert status.unreachable_sentinels == len(unreachable)


@pytest.mark.parametrize(
    ("log", "reason"),
    [
        (
            "[ALERT]    (7) : [haproxy.main()] Cannot raise FD limit to 48061, limit is 20000.\n"
            "[ALERT]    (9) : backend 'starting' has no server available!",
            "Cannot raise FD limit to 48061, limit is 20000.",
        ),
        (
            "[ALERT]    (7) : Binding [a.cfg:31] for frontend clients: cannot bind socket\n"
            "[ALERT]    (7) : [haproxy.main()] Some protocols failed to start their listeners!\n"
            "[ALERT]    (7) : Current worker (9) exited with code 1 (Exit)",
            "Binding [a.cfg:31] for frontend clients: cannot bind socket",
        ),
    ],
)
def test_reason_of_a_refusal_is_the_alert_with_the_cause(log: str, reason: str) -> None:
    assert proxy_service.ALERT.findall(log) == [reason]


def test_master_that_no_sentinel_names_is_a_problem() -> None:
    silent = [sentinel_view(name, master=None) for name in NAMES]
    problem = proxy_service.problem(GOOD, snapshot(sentinels=silent), DEFAULT)
    assert problem == "the proxy forwards to redis1, but the Sentinels report no master"


def test_status_page_without_a_response_is_a_problem(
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


def wait_for_slow_page(monkeypatch, slow_s):
    """Wait for a running proxy whose status page times out at first."""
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


def test_slow_status_page_is_awaited_and_then_named(monkeypatch):
    assert wait_for_slow_page(monkeypatch, 30) == 30
    with pytest.raises(TimedOut, match="last seen: its status page did not answer"):
        wait_for_slow_page(monkeypatch, 3600)
