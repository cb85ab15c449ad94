"""`./inv test`: parallel jobs, skipped sessions, and readable output."""

import shutil
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest
from invoke.context import Context
from invoke.exceptions import Exit

from redis_ha.cli import host
from redis_ha.providers import docker_engine
from redis_ha.providers.docker_engine import Engine
from tests.runner import run
from tests.runner import sessions as runner_sessions

SESSIONS = {
    "lint": ["source"],
    "shell": ["source"],
    "benchmark(local)": ["local"],
    "failover(docker)": ["docker"],
    "refusals(docker)": ["docker", runner_sessions.OWN_NODES],
}


JUNIT = """<testsuites><testsuite>
<testcase name="test {name}"><failure message="{message}">in test_none_is_lost</failure></testcase>
</testsuite></testsuites>"""


@pytest.fixture
def failing() -> set[str]:
    """Return the sessions that fail."""
    return set()


@pytest.fixture
def calls(failing: set[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return the sessions that run; `up` and `down` stand for the nodes of a provider."""
    calls: list[str] = []

    def run_sessions(names: Sequence[str], _: object = None) -> list[str]:
        calls.extend(names)
        for name in failing.intersection(names):
            junit = JUNIT.format(name=name, message="it took too long")
            (tmp_path / f"junit-{name}.xml").write_text(junit)
        return [name for name in names if name in failing]

    @contextmanager
    def nodes_up(provider: str, _: str) -> Iterator[None]:
        calls.append(f"up {provider}")
        yield
        calls.append(f"down {provider}")

    monkeypatch.setattr(runner_sessions, "list_sessions", lambda: SESSIONS)
    monkeypatch.setattr(run, "run_sessions", run_sessions)
    monkeypatch.setattr(run, "_nodes_up", nodes_up)
    monkeypatch.setattr(run, "REPORTS", tmp_path)
    monkeypatch.delenv("CI", raising=False)
    return calls


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch) -> set[str]:
    """Return the programs of this machine; `engine` is a container engine."""
    programs = {"engine", "bats", "redis-benchmark"}
    monkeypatch.setattr(
        docker_engine,
        "find_engine",
        lambda: Engine(
            Path("/socket"), None if "engine" in programs else "no engine", "install one"
        ),
    )
    monkeypatch.setattr(shutil, "which", lambda name, path=None: name if name in programs else None)
    return programs


def test_sessions_of_a_provider_share_its_nodes(calls: list[str], machine: set[str]) -> None:
    assert machine
    host.test(Context())
    for group in (
        ["up local", "benchmark(local)", "down local"],
        ["up docker", "failover(docker)", "down docker"],
        ["refusals(docker)"],
    ):
        assert [call for call in calls if call in group] == group


def test_other_sessions_run_after_a_failure(
    calls: list[str], machine: set[str], failing: set[str]
) -> None:
    assert machine
    failing.update(["lint", "benchmark(local)"])
    with pytest.raises(Exit, match=r"a session failed \(benchmark\(local\), lint\)") as error:
        host.test(Context())
    assert error.value.code == 1
    assert set(SESSIONS) <= set(calls)
    assert calls.count("lint") == calls.count("benchmark(local)") == 2


def test_a_session_that_succeeds_alone_is_reported_as_unstable(
    calls: list[str],
    machine: set[str],
    failing: set[str],
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert machine
    failing.add("lint")
    announce = run.note

    def succeed_from_now_on(text: str) -> None:
        announce(text)
        failing.clear()

    monkeypatch.setattr(run, "note", succeed_from_now_on)
    host.test(Context())
    assert calls[-1] == "lint"
    output = capsys.readouterr()
    assert "running again, one after the other: lint" in output.err
    assert "failed in the first run: lint: test lint: it took too long" in output.out


def test_a_failure_about_lost_data_and_many_failures_are_final(
    calls: list[str], machine: set[str], failing: set[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    assert machine
    monkeypatch.setattr(run, "MAX_REPEATED", 3)
    failing.update(SESSIONS)
    with pytest.raises(Exit):
        host.test(Context())
    assert calls.count("lint") == 1
    calls.clear()
    failing.intersection_update(["lint"])
    monkeypatch.setitem(globals(), "JUNIT", JUNIT.replace("{message}", "assert writes.lost == 0"))
    with pytest.raises(Exit):
        host.test(Context())
    assert calls.count("lint") == 1


NOXFILE = """
import nox

@nox.session(venv_backend="none")
@nox.parametrize("place", [nox.param("local", id="local"), nox.param("docker", id="docker")])
def suite(session, place):
    assert place == "local"

@nox.session(venv_backend="none")
def skipped(session):
    session.skip("no engine")
"""


def test_failed_sessions_are_returned(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    noxfile = tmp_path / "noxfile.py"
    noxfile.write_text(NOXFILE)
    monkeypatch.setattr(runner_sessions, "NOX", (sys.executable, "-m", "nox", "-f", str(noxfile)))
    names = ["suite(local)", "suite(docker)", "skipped"]
    assert run.run_sessions(names) == ["suite(docker)"]
    assert run.run_sessions(["suite(local)"]) == []
    assert run.run_sessions(["unknown"]) == ["unknown"]


@pytest.mark.parametrize(
    ("missing", "skipped"),
    [
        ("engine", {"failover(docker)", "refusals(docker)"}),
        ("bats", {"shell"}),
        ("redis-benchmark", {"benchmark(local)"}),
    ],
)
def test_a_session_without_its_program_is_skipped(
    calls: list[str],
    machine: set[str],
    capsys: pytest.CaptureFixture[str],
    missing: str,
    skipped: set[str],
) -> None:
    machine.remove(missing)
    host.test(Context())
    assert SESSIONS.keys() - set(calls) == skipped
    messages = capsys.readouterr().err
    assert all(f"skipped: {name}" in messages for name in skipped)


def test_nothing_is_skipped_in_ci(
    calls: list[str], machine: set[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    machine.remove("bats")
    monkeypatch.setenv("CI", "true")
    with pytest.raises(Exit, match="CI=true, but these sessions cannot run here: shell") as error:
        host.test(Context())
    assert (error.value.code, calls) == (1, [])


BLUE, OFF = "\x1b[34m", "\x1b[39m"
OUTPUT = [
    "nox > Running session lint\n",
    "All checks passed!\n",
    "nox > Session lint was successful in 16 seconds.\n",
    f"nox > {BLUE}Running session failover(local){OFF}\n",
    "nox > not the end\n",
    f"nox > {BLUE}Session failover(local) failed.{OFF}\n",
    "nox > Ran multiple sessions:\n",
    "nox > * lint: success\n",
]


def test_the_output_of_a_session_is_one_block(capsys: pytest.CaptureFixture[str]) -> None:
    blocks = ["".join(OUTPUT[:3]), "".join(OUTPUT[3:6]), "".join(OUTPUT[6:])]
    assert list(run.session_blocks(OUTPUT)) == blocks
    assert capsys.readouterr().err == "lint …\nfailover(local) …\n"
    assert list(run.session_blocks([])) == []


@pytest.mark.parametrize("status", [0, 3])
def test_a_command_prints_its_output_and_returns_its_status(
    status: int, capfd: pytest.CaptureFixture[str]
) -> None:
    program = f"import sys; print('out'); print('err', file=sys.stderr); sys.exit({status})"
    assert run.call((sys.executable, "-u", "-c", program)) == status
    assert capfd.readouterr().out == "out\nerr\n"


def test_suites_that_hardly_depend_on_the_provider_run_on_local_nodes(
    calls: list[str], machine: set[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    more = {"memory(local)": ["local"], "memory(docker)": ["docker"]}
    monkeypatch.setattr(runner_sessions, "list_sessions", lambda: {**SESSIONS, **more})
    host.test(Context())
    assert "memory(local)" in calls
    assert "memory(docker)" not in calls
