"""Commands, the monitor, the console and PHP sessions do not wait for a lost first Sentinel."""

import time
from collections.abc import Callable, Iterator, Mapping
from itertools import islice

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.nodes import pages
from redis_ha.nodes.environment import Environment
from redis_ha.optional.commander import service as commander_service
from redis_ha.optional.web import service as web_service
from redis_ha.wait import ticks
from tests.suites.conftest import SUMMARY
from tests.suites.support import console_api
from tests.suites.support.local_set import LocalSet, started
from tests.suites.support.lost_machine import lost

pytestmark = [pytest.mark.night, pytest.mark.timeout(600), pytest.mark.needs("root")]

NETWORK = 71
TABLES = """
[web]
mode = "sentinel"

[[nodes]]
name = "web1"
host = 21
roles = ["proxy", "web", "commander"]
"""
COMMANDS = {
    "connect env --site shop": 0,
    "connect -- PING": 0,
    "events": 0,
    "status": 1,
    "sentinel": 1,
    "doctor": 1,
    "monitor --once": 2,
}
"""The exit status of each command while the machine is away."""
SESSION, CONSOLE = "the slowest request with a session", "a start of the console"
LONGER_S = {SESSION: 0.4, CONSOLE: 1.5} | dict.fromkeys(COMMANDS, 1.5)
"""How much longer each may take. Commands ask all servers at once, and pay one timeout of 1 s."""
WIDE_S = 10
REQUESTS = 20


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalSet]:
    with started(tmp_path_factory.mktemp("lost") / "lost-sentinel.toml", NETWORK, TABLES) as result:
        yield result


def duration_s(action: Callable[..., object], *arguments: object) -> float:
    start_s = time.monotonic()
    action(*arguments)
    return time.monotonic() - start_s


def ask_console(environment: Environment) -> None:
    with commander_service.tunnel(environment, environment.node("web1")) as url:
        assert "role:master" in console_api.run_command(environment, url, "INFO replication")


def start_console(environment: Environment) -> None:
    node = environment.node("web1")
    node.units.restart("commander")
    commander_service.wait_ready(environment, node)
    ask_console(environment)


def save_session(environment: Environment) -> None:
    with web_service.tunnel(environment, environment.node("web1")) as url:
        page = pages.get_text(f"{url}{web_service.PAGE}probe/session.php?drill=lost&key=visitor:1")
    assert '"written":true' in str(page)


def slowest_session_s(environment: Environment) -> float:
    """Send requests for longer than the handler remembers the master."""
    return max(duration_s(save_session, environment) for _ in islice(ticks(0.1), REQUESTS))


def times_s(nodes: LocalSet, statuses: Mapping[str, int]) -> dict[str, float]:
    """Return the time of each tool. Commands must end with these statuses, or else with 0."""

    def run(command: str) -> None:
        result = nodes.inv(*command.split())
        assert result.status == statuses.get(command, 0), result.out + result.err

    return {
        SESSION: slowest_session_s(nodes.environment),
        CONSOLE: duration_s(start_console, nodes.environment),
        **{command: duration_s(run, command) for command in COMMANDS},
    }


@pytest.mark.parametrize("role", ["master", "replica"])
def test_tools_go_on_without_the_first_machine(
    nodes: LocalSet,
    role: str,
    time_limit: Callable[[float, float], None],
    request: pytest.FixtureRequest,
) -> None:
    master = "redis1" if role == "master" else "redis2"
    if wait.wait_settled(nodes.environment).master != master:
        nodes.run("switchover", master)
    nodes.run("heal")  # Valkey keeps the votes of the last failover, and the monitor warns of them
    nodes.status()
    usual_s = times_s(nodes, {})
    with lost(nodes.environment, "redis1"):
        away_s = times_s(nodes, COMMANDS)
    longer_s = {name: round(away_s[name] - usual_s[name], 2) for name in away_s}
    request.config.stash.setdefault(SUMMARY, []).append(f"with a {role}, longer by: {longer_s}")
    assert max(longer_s.values()) < WIDE_S, longer_s
    for name, limit_s in LONGER_S.items():
        time_limit(longer_s[name], limit_s)


def test_running_console_follows_the_master(
    nodes: LocalSet, time_limit: Callable[[float, float], None]
) -> None:
    if wait.wait_settled(nodes.environment).master != "redis1":
        nodes.run("switchover", "redis1")
    start_console(nodes.environment)
    with lost(nodes.environment, "redis1"):
        time_limit(duration_s(ask_console, nodes.environment), 3)
