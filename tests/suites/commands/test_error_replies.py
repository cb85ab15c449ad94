"""Error replies of real servers: every command reports the error, and never a dead server."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import pytest

from redis_ha.cluster.changing import switchover, wait
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.drill import run as drill_run
from redis_ha.drill.plan import DrillPlan
from redis_ha.errors import CheckFailed, RedisHaError, ServerRefused
from redis_ha.nodes.environment import Environment
from redis_ha.provision.apply import provision_required
from redis_ha.provision.scripts import ScriptRun
from tests.contract.inv import Inv
from tests.suites.support import server_errors
from tests.suites.support.server_errors import CauseError

pytestmark = [pytest.mark.night, pytest.mark.timeout(400)]


def is_reported_down(name: str, message: str) -> bool:
    """Return whether a message calls a server dead."""
    return "does not answer" in message or f"{name} is down" in message


@dataclass(frozen=True)
class Case:
    """An error reply of a server, and its message.

    Args:
        cause: causes the error.
        on: the role of the server, `master` or `replica`.
        status: the exit status of the commands that fail.
        is_drift: the cause is a setting, so `up` ends the error with the inventory's value.
    """

    cause: CauseError
    message: str
    on: str = "master"
    status: int = 1
    is_drift: bool = False


CASES = {
    "OOM": Case(
        server_errors.out_of_memory,
        "MiB and nothing can be evicted (noeviction) (OOM)",
        is_drift=True,
    ),
    "MISCONF": Case(
        server_errors.snapshot_failed, "its last snapshot failed (MISCONF)", is_drift=True
    ),
    "NOREPLICAS": Case(
        server_errors.too_few_replicas,
        "`min-replicas-to-write` is 3 (NOREPLICAS); set it to 2 at most",
        is_drift=True,
    ),
    "BUSY": Case(server_errors.busy, "is busy with a script or function"),
    "BUSY replica": Case(server_errors.busy, "is busy with a script or function", on="replica"),
    "NOPERM": Case(server_errors.denied, "denies this tool's user a permission"),
    "WRONGPASS": Case(server_errors.another_password, "refuses the password", status=2),
    "max clients": Case(server_errors.too_many_clients, "refuses new connections"),
}

TLS = pytest.param(
    Case(server_errors.require_tls, "uses TLS; this environment does not", "replica"),
    id="TLS replica",
    marks=pytest.mark.only_on("docker", "vagrant", reason="local servers do not support TLS"),
)


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "case" in metafunc.fixturenames:
        cases = [pytest.param(case, id=name) for name, case in CASES.items()]
        metafunc.parametrize("case", [*cases, TLS])


def status(environment: Environment, _: Path) -> None:
    """Raise the error of `./inv status`."""
    if problems := health.problems(query.read_snapshot(environment)):
        raise CheckFailed("; ".join(problems))


def up(environment: Environment, _: Path) -> None:
    provision_required(ScriptRun.for_servers(environment, print))


def change_master(environment: Environment, _: Path) -> None:
    switchover.switch_over(environment)


def break_master(environment: Environment, folder: Path) -> None:
    drill_run.run_drill(environment, DrillPlan("kill", folder))


COMMANDS: dict[str, Callable[[Environment, Path], None]] = {
    "status": status,
    "up": up,
    "switchover": change_master,
    "failover": break_master,
}
AS_PROCESSES = {"status": "NOREPLICAS", "up": "BUSY", "switchover": "max clients"}
"""The commands that run as processes, each with one error: a process waits 5 s.

These cases come first. Sentinels reconnect to a server that was busy, which looks like a refused
login if the server has refused one shortly before."""


@pytest.fixture
def environment(running: Environment) -> Environment:
    """Return the environment without a lock, for commands lock it themselves."""
    return running


@pytest.fixture(autouse=True)
def _short_wait(monkeypatch: pytest.MonkeyPatch, environment: Environment) -> None:
    """Shorten the wait for permanent problems, and start with a healthy cluster."""
    monkeypatch.setattr(wait, "STUCK_S", 0.5)
    wait.wait_healthy(environment)


def affected_server(environment: Environment, case: Case) -> str:
    snapshot = query.read_snapshot(environment)
    return str(snapshot.master) if case.on == "master" else snapshot.replicas[0].name


def test_commands_exit_with_the_documented_status(inv: Inv, environment: Environment) -> None:
    for command, error in [
        *AS_PROCESSES.items(),
        *((command, "WRONGPASS") for command in COMMANDS),
    ]:
        case = CASES[error]
        name = affected_server(environment, case)
        with server_errors.connected(environment, name) as server, case.cause(server):
            result = inv(command)
        assert result.status == (1 if command == "status" else case.status), command
        assert name in result.error, command
        assert case.message in result.error, command
        assert not is_reported_down(name, result.out + result.err), command
        wait.wait_healthy(environment)


def test_every_command_reports_the_error_of_the_server(
    environment: Environment, case: Case, tmp_path: Path
) -> None:
    master = query.read_snapshot(environment).master
    name = affected_server(environment, case)
    with server_errors.connected(environment, name) as server, case.cause(server):
        for command, run in COMMANDS.items():
            if case.is_drift and run is up:
                continue
            with pytest.raises(RedisHaError) as error:
                run(environment, tmp_path)
            message = str(error.value)
            assert name in message, command
            assert case.message in message, command
            assert not is_reported_down(name, message), command
            assert error.value.exit_status == case.status, command
        if case.is_drift:
            up(environment, tmp_path)
            assert health.problems(query.read_snapshot(environment)) == []
    assert wait.wait_healthy(environment).master == master


def test_provision_waits_for_a_replica_that_loads_its_data(environment: Environment) -> None:
    snapshot = query.read_snapshot(environment)
    name = snapshot.replicas[0].name
    server_errors.write_keys(environment, str(snapshot.master))
    with server_errors.connected(environment, name) as server, server_errors.loading(server):
        problems = "; ".join(health.problems(query.read_snapshot(environment)))
        assert f"{name} is loading its data" in problems
        assert not is_reported_down(name, problems)
        assert health.diagnose(provision_required(ScriptRun.for_servers(environment, print))) == []


def test_a_write_to_a_replica_is_explained(environment: Environment) -> None:
    replica = environment.node(query.read_snapshot(environment).replicas[0].name)
    with (
        pytest.raises(ServerRefused, match=r"is a replica and rejects writes \(SET: READONLY"),
        redis_client(environment, replica) as client,
    ):
        client.set("redis-ha:refusals", "1")


def test_a_read_from_a_replica_without_a_master_is_explained(environment: Environment) -> None:
    snapshot = query.read_snapshot(environment)
    replica = environment.node(snapshot.replicas[0].name)
    with (
        server_errors.connected(environment, replica.name) as server,
        server_errors.cut_off(server),
    ):
        link, login = health.problems(query.read_snapshot(environment))
        assert link.startswith(f"{replica.name}: the link to its master is ")
        assert "its `masterauth` is rejected" in login
        with (
            pytest.raises(
                ServerRefused,
                match=r"has lost its master and does not serve stale data \(GET: MASTERD",
            ),
            redis_client(environment, replica) as client,
        ):
            client.get("redis-ha:refusals")
