"""The programs that sessions need."""

import re
import shutil

import pytest

from redis_ha.templates import PROJECT
from tests.runner import sessions
from tests.runner.sessions import RequiredProgram, Requirements

BROWSER = RequiredProgram(("chromium", "google-chrome"), "apt-get install chromium")
REQUIREMENTS = Requirements(
    {"browser": BROWSER, "npm": RequiredProgram(("npm",), "make npm")}, {"it": ("npm", "browser")}
)


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch) -> set[str]:
    programs = {"npm", "google-chrome"}
    monkeypatch.setattr(
        shutil, "which", lambda name, path=None: f"/bin/{name}" if name in programs else None
    )
    return programs


def test_one_name_of_a_program_is_enough(machine: set[str]) -> None:
    assert BROWSER.path() == "/bin/google-chrome"
    machine.add("chromium")
    assert BROWSER.path() == "/bin/chromium"
    assert list(REQUIREMENTS.missing("it")) == []


def test_a_missing_program_comes_with_its_fix(machine: set[str]) -> None:
    machine.clear()
    assert list(REQUIREMENTS.missing("it")) == [
        "no npm: make npm",
        "no chromium: apt-get install chromium",
    ]
    assert len(list(REQUIREMENTS.missing("it(docker)"))) == 2
    assert list(REQUIREMENTS.missing("another")) == []


def test_the_table_has_only_existing_sessions_and_programs() -> None:
    table = sessions.read_requirements()
    listed = sessions.list_sessions(sessions.QUICK, sessions.REST, sessions.NIGHTLY)
    assert set(table.sessions) <= {*listed, *(name.partition("(")[0] for name in listed)}
    assert {name for names in table.sessions.values() for name in names} == set(table.programs)


def test_ci_installs_the_programs_of_all_sessions() -> None:
    installs = (PROJECT / ".ci/run").read_text(encoding="utf-8")
    packages = {
        package
        for program in sessions.read_requirements().programs.values()
        for package in program.fix.removeprefix("apt-get install ").split()
    }
    assert packages
    assert [
        name for name in sorted(packages) if not re.search(rf"\b{re.escape(name)}\b", installs)
    ] == []
