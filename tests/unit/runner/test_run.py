"""`./inv test`: tiers, shared nodes, skipped sessions, and no second try."""

import shutil
import sys
from contextlib import contextmanager
from pathlib import Path
from threading import Barrier

import pytest
from invoke.context import Context
from invoke.exceptions import Exit

from redis_ha.cli import host
from redis_ha.providers import docker_engine
from redis_ha.providers.docker_engine import Engine
from tests.runner import record, run, sessions
from tests.runner.sessions import PULL_REQUEST, QUICK, Run, Session
from tests.runner.summary import Outcome, nox_line

LATER = {"tiers": [PULL_REQUEST]}
ROWS = {
    "lint": {"tiers": [QUICK]},
    "shell": {"tiers": [QUICK], "needs": ["bats"]},
    "long_unit": LATER | {"has_nodes": False},
    "benchmark": LATER
    | {"cases": ["local"], "shares": "without-web", "needs_locally": ["redis-benchmark"]},
    "sentinel": LATER | {"cases": ["local", "docker"], "shares": "without-web"},
    "faults": LATER | {"cases": ["docker"], "shares": "with-web"},
    "tls": LATER | {"cases": ["docker"]},
}
TABLE = {name: Session(name, "", "", **row) for name, row in ROWS.items()}
NAMES = {
    QUICK: ["lint", "shell"],
    PULL_REQUEST: [
        *("long_unit", "benchmark(local)", "sentinel(local)", "faults(docker)", "tls(docker)")
    ],
}


def of_tiers(*tiers):
    return {name for tier in tiers for name in NAMES[tier]}


@pytest.fixture
def failing():
    """Return the sessions that fail."""
    return set()


@pytest.fixture(autouse=True)
def machine(monkeypatch):
    """Return the programs of this machine; `engine` is a container engine."""
    programs = {"engine", "bats", "redis-benchmark"}

    def find_engine():
        return Engine(Path("/socket"), None if "engine" in programs else "no engine", "install one")

    monkeypatch.setattr(docker_engine, "find_engine", find_engine)
    monkeypatch.setattr(docker_engine, "compose_problem", lambda: None)
    monkeypatch.setattr(shutil, "which", lambda name, path=None: name if name in programs else None)
    return programs


@pytest.fixture
def calls(failing, tmp_path, monkeypatch):
    """Return the sessions that run; `up` and `down` stand for the nodes of a provider."""
    calls = []

    def run_session(name, *_):
        calls.append(name)
        return Outcome(name, status=int(name in failing))

    @contextmanager
    def nodes_up(job):
        calls.extend([f"up {job.provider}"] * bool(job.provider))
        yield ()
        calls.extend([f"down {job.provider}"] * bool(job.provider))

    monkeypatch.setattr(sessions, "table", lambda: TABLE)
    monkeypatch.setattr(run, "run_session", run_session)
    monkeypatch.setattr(run, "_nodes_up", nodes_up)
    monkeypatch.setattr(run, "REPORTS", tmp_path)
    monkeypatch.delenv("CI", raising=False)
    return calls


@pytest.mark.parametrize(
    ("options", "tiers"),
    [({}, [QUICK]), ({"all": True}, [QUICK, PULL_REQUEST]), ({"rest": True}, [PULL_REQUEST])],
    ids=["quick", "all", "rest"],
)
def test_each_session_of_the_tiers_runs_once(calls, options, tiers):
    host.test(Context(), **options)
    assert sorted(call for call in calls if " " not in call) == sorted(of_tiers(*tiers))


def test_sessions_of_a_provider_share_its_nodes(calls):
    host.ci(Context())
    for group in (
        ["up local", "benchmark(local)", "sentinel(local)", "down local"],
        ["up docker", "faults(docker)", "down docker"],
    ):
        assert [call for call in calls if call in group] == group


def test_each_session_is_recorded_with_its_commit_and_result(calls, failing, tmp_path):
    failing.add("lint")
    with pytest.raises(Exit):
        host.test(Context())
    entries = record.read(tmp_path / record.file_name())
    results = {name: (entry.result, entry.commit) for name, (entry,) in entries.items()}
    commit = record.current_commit()
    assert results == {"lint": ("failed", commit), "shell": ("passed", commit)}


def test_long_sessions_start_before_short_ones(monkeypatch):
    monkeypatch.setattr(sessions, "_document", lambda: {"minutes": {"tls(docker)": 5, "lint": 1}})
    runs = [*TABLE["lint"].runs(), *TABLE["tls"].runs()]
    assert [job.sessions for job in run.jobs(runs)] == [["tls(docker)"], ["lint"]]


def test_the_thread_of_sessions_without_nodes_takes_other_jobs_afterwards(calls, monkeypatch):
    meeting = Barrier(3, timeout=10)

    def run_session(name):
        if name != "long_unit":
            meeting.wait()
        return Outcome(name)

    monkeypatch.setattr(run, "run_session", run_session)
    run.run_all([*TABLE["long_unit"].runs(), *TABLE["tls"].runs() * 3], parallel=2)
    assert not meeting.broken


def test_sessions_that_measure_time_run_one_after_the_other(calls):
    run.run_all([*TABLE["tls"].runs(), *TABLE["long_unit"].runs()], parallel=1)
    assert calls == ["long_unit", "tls(docker)"]


def test_a_failure_is_final_and_other_sessions_still_run(calls, failing):
    failing.update(["lint", "benchmark(local)", "long_unit"])
    with pytest.raises(Exit, match=r"failed \(long_unit, benchmark\(local\), lint\)") as error:
        host.ci(Context())
    assert error.value.code == 1
    assert [calls.count(name) for name in of_tiers(QUICK, PULL_REQUEST)] == [1] * 7


@pytest.mark.parametrize(
    ("missing", "skipped"),
    [
        ("engine", {"faults(docker)", "tls(docker)"}),
        ("bats", {"shell"}),
        ("redis-benchmark", {"benchmark(local)"}),
    ],
)
def test_a_session_without_its_program_is_skipped(calls, machine, capsys, missing, skipped):
    machine.remove(missing)
    host.ci(Context())
    assert of_tiers(QUICK, PULL_REQUEST) - set(calls) == skipped
    summary, messages = capsys.readouterr()
    assert all(f"  {name}: the whole session" in summary for name in skipped)
    assert all(f"skipped: {name}" in messages for name in skipped)


def test_nothing_is_skipped_in_ci(calls, machine, monkeypatch):
    machine.remove("bats")
    monkeypatch.setenv("CI", "true")
    with pytest.raises(Exit, match="CI=true, but these sessions cannot run here: shell") as error:
        host.test(Context())
    assert (error.value.code, calls) == (1, [])


def test_vagrant_without_a_hypervisor_is_no_provider(machine, monkeypatch):
    monkeypatch.delenv("VAGRANT_DEFAULT_PROVIDER", raising=False)
    machine.add("vagrant")
    on_vagrant = Run(TABLE["faults"], "vagrant")
    assert "is not installed" in on_vagrant.blocker()
    machine.add("virsh")
    assert on_vagrant.blocker() is None


@pytest.mark.parametrize("status", [0, 3])
def test_a_command_prints_its_output_and_returns_its_status(status, capfd, tmp_path, monkeypatch):
    monkeypatch.setattr(run, "REPORTS", tmp_path)
    program = f"import sys; print('out'); print('err', file=sys.stderr); sys.exit({status})"
    assert run.call(sys.executable, "-u", "-c", program, title="") == (status, "out\nerr\n")
    assert capfd.readouterr().out == "out\nerr\n"
    assert list(tmp_path.glob("running/*")) == []


def test_the_output_of_a_running_command_is_among_the_reports(tmp_path, monkeypatch):
    monkeypatch.setattr(run, "REPORTS", tmp_path)
    script = f"echo so far; grep -qx 'so far' {tmp_path}/running/*.log"
    assert run.call("sh", "-c", script, title="") == (0, "so far\n")


def test_a_failure_is_reported_with_its_tier(tmp_path, monkeypatch):
    monkeypatch.setattr(run, "REPORTS", tmp_path)
    monkeypatch.setattr(run, "NOX", ("false",))
    monkeypatch.setenv(sessions.SELECTED, "nightly")
    run.run_session("undo")
    expected = "undo: exit status 1; repeat with: TEST_TIERS=nightly .venv/bin/nox -s undo\n"
    assert (tmp_path / run.FAILURES).read_text() == expected


@pytest.mark.parametrize(
    ("output", "step"), [("nox > ruff check\nnox > mypy", "mypy"), (". [ 4%]\n. [ 8%]\n.", "8%")]
)
def test_a_running_session_shows_its_progress(output, step, tmp_path):
    (tmp_path / "log").write_text(output)
    title = nox_line("web(local)", "--night")
    assert run._progress(title, tmp_path / "log") == f"web(local) ({step})"
