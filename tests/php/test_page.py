"""The status page: the state of the proxy, and the last changes of master."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

import pytest

from redis_ha.templates import PROJECT

PROGRAMS = Path(__file__).with_name("page")
NODES = ("redis1", "redis2", "redis3")


def run_php(program: str, text: str, *options: str) -> Any:
    """Return the JSON output of a program."""
    command = ("php", *options, str(PROGRAMS / program))
    result = subprocess.run(command, input=text, capture_output=True, text=True, check=True)
    return json.loads(result.stdout)


def status_page(
    votes: dict[str, str],
    writable: tuple[str, ...] = (),
    master: str = "",
    silent: tuple[str, ...] = (),
    unreachable: tuple[str, ...] = (),
    **more: Any,
) -> str:
    """Return the answer of a proxy's status port.

    Args:
        votes: the node that each Sentinel names.
        writable: the nodes that report to be master and accept writes.
        master: the node that gets the clients.
        silent: the Sentinels that do not answer.
        unreachable: the nodes whose Redis accepts no connection.
        more: `is_ready`, and `former` with the seconds since nodes lost the clients.
    """
    named = [vote for sentinel, vote in votes.items() if sentinel not in silent]
    servers = [
        {
            "name": node,
            "is_reachable": node not in unreachable,
            "is_writable": node in (master, *writable),
            "votes": named.count(node),
            "former_master_s": more.get("former", {}).get(node),
        }
        for node in NODES
    ]
    sentinels = [{"name": name, "is_answering": name not in silent} for name in votes]
    state = {"master": master or None, "since_s": 75.5, "is_ready": more.get("is_ready", True)}
    return json.dumps(state | {"servers": servers, "sentinels": sentinels})


UNANIMOUS = dict.fromkeys(NODES, "redis1")


def test_master_is_the_node_that_gets_the_clients() -> None:
    status = run_php("status.php", status_page(UNANIMOUS, ("redis1",), "redis1"))
    assert (status["master"], status["for"]) == ("redis1", 75.5)
    assert status["sentinels"] == {"all": 3, "majority": 2, "answering": 3, "agreeing": 3}


@pytest.mark.parametrize(
    ("page", "is_asked"),
    [
        (status_page(UNANIMOUS, is_ready=False), True),
        (status_page(UNANIMOUS, ("redis1",)), True),
        (status_page(UNANIMOUS, ("redis2",)), False),
    ],
    ids=["after a start", "before the last check", "without a master"],
)
def test_page_waits_only_for_a_proxy_that_may_have_a_master(page: str, is_asked: bool) -> None:
    assert run_php("status.php", page)["may_have_master"] is is_asked


REASONS = {
    "3 of 3 Sentinels name redis1, but it accepts no writes now.": status_page(UNANIMOUS),
    "The Sentinels do not agree yet: 1 of 3 name redis1, 1 of 3 name redis2, 1 of 3 name redis3.": (
        status_page({name: name for name in NODES})
    ),
    "No majority of Sentinels is left: 1 of 3 answers this node, 2 have to agree. Until then the "
    "proxy has no master. The task `status` shows what helps.": status_page(
        UNANIMOUS, ("redis1",), silent=("redis2", "redis3")
    ),
    "No majority of Sentinels is left: 0 of 3 answer this node, 2 have to agree. Until then the "
    "proxy has no master. The task `status` shows what helps.": status_page(
        UNANIMOUS, silent=NODES
    ),
    "3 of 3 Sentinels name redis1, but this node cannot connect to it.": status_page(
        UNANIMOUS, unreachable=("redis1",)
    ),
    "The Sentinels name a node that the proxy does not know.": status_page(
        dict.fromkeys(NODES, "redis4")
    ),
    "redis1 does not answer through the proxy.": status_page(UNANIMOUS, ("redis1",), "redis1"),
}


@pytest.mark.parametrize("reason", REASONS)
def test_reason_for_a_missing_master(reason: str) -> None:
    assert run_php("status.php", REASONS[reason])["reason"] == reason


@pytest.mark.parametrize("text", ["", "<html>", "7", '{"servers": []}'])
def test_other_text_is_no_status(text: str) -> None:
    assert run_php("status.php", text) is None


def test_state_without_proxy_and_redis_has_a_reason(tmp_path: Path) -> None:
    redis = {"address": "127.0.0.1", "port": 1, "password": "a-password", "database": 1}
    (tmp_path / "sessions.json").write_text(json.dumps(redis))
    page = {"web": "web1", "status": "http://127.0.0.1:1/", "nodes": {}}
    (tmp_path / "page.json").write_text(json.dumps(page))
    env = os.environ | {"REDIS_HA_SESSIONS": str(tmp_path / "sessions.json")}
    command = ("php", str(PROJECT / "php" / "public" / "state.php"))
    result = subprocess.run(command, env=env, capture_output=True, text=True, check=True)
    state = json.loads(result.stdout)
    assert (state["master"], state["sentinels"]) == (None, None)
    assert state["reason"].startswith("No master answers through the proxy")
    assert state["deadline_s"] == 10  # of sessions, not the shorter timeout of this page
    assert "a-password" not in result.stdout + result.stderr


def record(*masters: tuple[Any, ...]) -> Any:
    """Record masters with the time of the request and the time of the change."""
    return run_php("changes.php", json.dumps(masters), "-d", "apc.enable_cli=1")


def test_first_master_is_no_change() -> None:
    result = record(("redis1", 10, 3), ("redis1", 11, 4), ("redis2", 12, 11.5))
    assert result == {"list": [{"at": 11.5, "from": "redis1", "to": "redis2"}], "since": 11.5}


def test_former_masters_are_listed_newest_first() -> None:
    page = status_page(UNANIMOUS, master="redis1", former={"redis2": 30.5, "redis3": 0})
    assert [*run_php("status.php", page)["former"].items()] == [("redis3", 0), ("redis2", 30.5)]


def test_change_that_no_browser_has_watched_is_listed_once() -> None:
    former = {"redis1": 97}
    result = record(("redis2", 200, 100, former), ("redis2", 201, 101, former))
    assert result == {"list": [{"at": 100, "from": "redis1", "to": "redis2"}], "since": 100}


def test_unwatched_return_of_the_same_master_is_a_change() -> None:
    changes = record(("redis1", 10, 3), ("redis1", 200, 100, {"redis2": 97}))["list"]
    assert changes == [{"at": 100, "from": "redis2", "to": "redis1"}]


def test_time_of_the_same_master_stays() -> None:
    assert record(("redis1", 10, 3), ("redis1", 50, 49)) == {"list": [], "since": 3}


def test_late_answer_of_the_old_master_is_no_change() -> None:
    changes = record(("redis1", 10, 3), ("redis2", 12, 12), ("redis1", 11, 3))["list"]
    assert [change["to"] for change in changes] == ["redis2"]


def test_change_at_an_unknown_time_has_the_time_of_the_request() -> None:
    assert record(("redis1", 10, None), ("redis2", 12, None))["list"][0]["at"] == 12


def test_last_eight_changes_are_kept_newest_first() -> None:
    changes = record(*((f"redis{number}", number, number) for number in range(1, 12)))["list"]
    assert [change["to"] for change in changes] == [f"redis{number}" for number in range(11, 3, -1)]


def test_changes_are_empty_without_apcu() -> None:
    masters = json.dumps([("redis1", 10, 3), ("redis2", 12, 12)])
    result = run_php("changes.php", masters, "-d", "apc.enable_cli=0")
    assert result == {"list": [], "since": None}
