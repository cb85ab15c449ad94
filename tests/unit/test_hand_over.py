"""Any Invoke and any Nox hand over to the locked environment, before they import from it."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from redis_ha.__main__ import NEEDS_LINUX
from redis_ha.templates import PROJECT

ECHO = '#!/bin/sh\necho "${0##*/}" "$@"\n'


@pytest.fixture
def clone(tmp_path):
    """Return a folder without the package, whose `inv` and locked `nox` print their arguments."""
    for name in ("tasks.py", "noxfile.py"):
        shutil.copy(PROJECT / name, tmp_path)
    (tmp_path / ".venv/bin").mkdir(parents=True)
    for name in ("inv", ".venv/bin/nox"):
        (tmp_path / name).write_text(ECHO)
        (tmp_path / name).chmod(0o755)
    return tmp_path


def run(folder, *command, **variables):
    return subprocess.run(
        command, cwd=folder, env=os.environ | variables, capture_output=True, text=True, check=False
    )


INVOKE = Path(sys.executable).with_name("invoke")


@pytest.mark.parametrize("invoke", [(INVOKE,), (sys.executable, "-m", "invoke")])
def test_invoke_passes_its_arguments_on(clone, invoke):
    assert run(clone, *invoke, "help", "up").stdout == "inv help up\n"


def test_the_invoke_of_the_locked_environment_is_the_real_one(tmp_path):
    assert run(tmp_path, INVOKE, "--version").stdout.startswith("Invoke ")


def test_nox_passes_its_arguments_on_from_another_folder(clone):
    words = ("-f", "../noxfile.py", "-s", "failover")
    result = run(clone / ".venv", sys.executable, "-m", "nox", *words, "--", "--keep")
    assert result.stdout == f"nox {' '.join(words)} --noxfile {clone}/noxfile.py -- --keep\n"


def test_nox_ends_with_the_error_of_inv(clone):
    (clone / "inv").write_text("#!/bin/sh\necho 'inv: needs Python' >&2\nexit 2\n")
    result = run(clone, sys.executable, "-m", "nox")
    assert (result.returncode, result.stdout, result.stderr) == (2, "", "inv: needs Python\n")


@pytest.mark.parametrize(("session", "status"), [("failover", 0), ("failover(vagrant)", 1)])
@pytest.mark.slow
def test_a_missing_provider_fails_in_ci_only_if_the_command_names_it(session, status):
    words = ("-s", session, "-k", "vagrant")
    result = run(PROJECT, sys.executable, "-m", "nox", *words, CI="true", PATH="")
    assert result.returncode == status
    assert "`vagrant` is not installed" in result.stderr


@pytest.mark.parametrize("system", ["darwin24", "msys"])
def test_inv_names_the_container_on_other_systems(system):
    result = run(PROJECT, "bash", "inv", "up", OSTYPE=system)
    assert (result.returncode, result.stderr) == (2, f"inv: {NEEDS_LINUX}\n")


@pytest.mark.parametrize(
    ("system", "module"), [("darwin", "redis_ha"), ("win32", "redis_ha"), ("win32", "tasks")]
)
def test_the_program_names_the_container_on_other_systems(system, module):
    start = f"runpy.run_module({module!r}, run_name='__main__')"
    program = f"import pathlib, runpy, sys; sys.platform = {system!r}; sys.modules['fcntl'] = None"
    result = run(PROJECT, sys.executable, "-c", f"{program}; {start}")
    assert (result.returncode, result.stderr) == (2, f"redis-ha: {NEEDS_LINUX}\n")
