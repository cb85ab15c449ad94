"""The main test sessions. tests/sessions.toml schedules them, and defines all others.

nox -s failover           one session, on every provider that this machine has
nox -s 'failover(local)'  on one provider; options after `--` go to pytest
nox -t rest               a whole tier; also `nightly` and `weekly`. Add -l to list its sessions
TEST_TIERS=nightly nox -s failover   one session, as that tier runs it
"""

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent
VENV = ROOT / ".venv"


def _hand_over() -> None:
    """Continue in the Nox of the locked `.venv`, which `./inv` creates."""
    if status := subprocess.call([ROOT / "inv", "--version"], stdout=subprocess.DEVNULL):
        sys.exit(status)
    args = sys.argv[1:]
    end = [*args, "--"].index("--")
    args[end:end] = ["--noxfile", str(ROOT / "noxfile.py")]  # Nox has changed the current folder
    os.execv(VENV / "bin/nox", (VENV / "bin/nox", *args))


# Any Nox gets this far. `nox.needs_version` would refuse an old one before this file runs.
if Path(sys.prefix).resolve() != VENV.resolve() or not (VENV / "complete").exists():
    _hand_over()

from tempfile import TemporaryDirectory

import nox

from tests.runner import workflows
from tests.runner.nox_sessions import (
    LOCKED,
    PYTHON,
    cases,
    hide_debug_messages,
    register_table,
    require_programs,
    run_bats,
    run_command,
    run_pytest,
    tags_of,
)
from tests.runner.sessions import select_tiers

nox.options.default_venv_backend = "none"  # suites run in the locked .venv that nox runs in
nox.options.error_on_external_run = True
nox.options.error_on_missing_interpreters = True
nox.options.sessions = ["unit", "lint", "shell", "lifecycle"]

SCRIPT_PATTERNS = ("*.sh", "*.bash", "*.bats")
CI_SCRIPTS = (".ci/install", ".ci/job", ".ci/job-inside", ".ci/report-failure", ".ci/run")
BARE_PATH = ("-p", "tests.bare_path")
"""Quick tests see only the programs of a minimal Debian, and those that they declare."""
SHORT_SOAK = ("--seed=5", "--shrink-minutes=0")
"""One sequence with three nodes."""


@nox.session
@nox.parametrize("provider", cases("benchmark"))
def benchmark(session: nox.Session, provider: str) -> None:
    """Throughput, compared with the vendor's configuration."""
    require_programs(session)
    run_pytest(session, "tests/suites/benchmark/test_benchmark.py", f"--provider={provider}")


@nox.session
@nox.parametrize("provider", cases("write_and_read"))
def write_and_read(session: nox.Session, provider: str) -> None:
    """Writes to the master arrive on every replica."""
    require_programs(session)
    run_pytest(session, "tests/suites/benchmark/test_write_and_read.py", f"--provider={provider}")


@nox.session
@nox.parametrize("provider", cases("sentinel"))
def sentinel(session: nox.Session, provider: str) -> None:
    """All Sentinels agree, and know every replica."""
    require_programs(session)
    run_pytest(session, "tests/suites/sentinel/test_sentinel.py", f"--provider={provider}")


@nox.session
@nox.parametrize("provider", cases("failover"))
def failover(session: nox.Session, provider: str) -> None:
    """Failover drills under load, which count lost writes."""
    require_programs(session)
    run_pytest(session, "tests/suites/failover/test_failover.py", f"--provider={provider}")


@nox.session(tags=tags_of("unit"))
def unit(session: nox.Session) -> None:
    """The library without nodes."""
    workers = ("--numprocesses=auto", "--dist=worksteal")
    selection = ("tests/unit", "-m", "not slow and not night")
    run_pytest(session, *selection, "--quiet", *workers, *BARE_PATH)


@nox.session(tags=tags_of("lint"), venv_backend="virtualenv", reuse_venv=True)
def lint(session: nox.Session) -> None:
    """Style, types, imports, shell scripts, workflows and docs."""
    found = (str(path) for kind in SCRIPT_PATTERNS for path in Path().glob(f"[!.]*/**/{kind}"))
    scripts = ["inv", *CI_SCRIPTS, *sorted(found)]
    session.install("-q", *LOCKED, "--requirement=requirements/lint.txt", silent=True)
    session.run("ruff", "check")
    session.run("ruff", "format", "--check")
    session.run("mypy")
    session.run("lint-imports", "--no-cache", "--no-logo", env={"PYTHONPATH": "."})
    for check in (("shellcheck", "--external-sources"), ("shfmt", "--diff")):
        session.log(f"{' '.join(check)} on {len(scripts)} scripts")
        session.run(*check, *scripts, log=False)
    session.run("actionlint")
    session.run("zizmor", "--offline", "--quiet", ".github")
    session.run("rumdl", "check", "--quiet", ".")
    session.run("pytest", "--quiet", "tests/lint")


@nox.session(tags=tags_of("shell"))
def shell(session: nox.Session) -> None:
    """The shell scripts, with bats."""
    run_bats(session, slow=False)


@nox.session(tags=tags_of("slow_shell"))
def slow_shell(session: nox.Session) -> None:
    """The bats files that are tagged as slow."""
    run_bats(session, slow=True)


@nox.session(tags=tags_of("lifecycle"))
def lifecycle(session: nox.Session) -> None:
    """One real set from up to failover, restore and down."""
    run_pytest(session, "tests/suites/commands/test_lifecycle.py", "--provider=local", *BARE_PATH)


@nox.session
@nox.parametrize("provider", cases("drill"))
def drill(session: nox.Session, provider: str) -> None:
    """Run a drill with every fault and write a report; `-- --rounds 3`."""
    from tests.runner.environments import borrowed

    hide_debug_messages()
    require_programs(session)
    with borrowed(os.environ.get("INVOKE_INVENTORY", "default"), provider, check=True) as where:
        run_command(session, "./inv", "up", *where)
        run_command(session, "./inv", "drill", *session.posargs, *where)


@nox.session(tags=tags_of("soak"))
def soak(session: nox.Session) -> None:
    """Search for lost writes with random steps on local nodes; `-- --seed 7 --minutes 30`."""
    if not session.posargs:
        run_pytest(session, "tests/soak")
    run_command(session, PYTHON, "-m", "tests.soak", *(session.posargs or SHORT_SOAK))


@nox.session
@nox.parametrize("version", cases("typo3_core"))
def typo3_core(session: nox.Session, version: str) -> None:
    """Run TYPO3's tests of its Redis backends against those of the extension."""
    from redis_ha.providers.local import locate_server

    require_programs(session)
    with TemporaryDirectory() as core:
        source = ("--prefer-source", "--no-install", f"typo3/cms-core:^{version}", core)
        session.run("composer", "create-project", "--no-interaction", *source)
        server = {"REDIS_HA_SERVER": str(locate_server())}
        session.run("php", "tests/extension/core/run.php", core, env=server)


@nox.session
def speed(session: nox.Session) -> None:
    """Time the frequent commands; `-- --provider docker --rounds 5`."""
    run_command(session, PYTHON, "benchmarks/speed.py", *session.posargs)


@nox.session
def release_run(session: nox.Session) -> None:
    """Run the scheduled sessions that have not passed yet; `-- --minutes 120`."""
    run_command(session, PYTHON, "-m", "tests.runner.release", *session.posargs)


@nox.session
def durations(session: nox.Session) -> None:
    """Write the durations that `./inv test` has measured into the table."""
    session.run(PYTHON, "-m", "tests.runner.record")


@nox.session
def matrix(session: nox.Session) -> None:
    """Print the jobs of a workflow as JSON; `-- nightly`."""
    session.run(PYTHON, "-m", "tests.runner.workflows", *(session.posargs or ["checks"]))


@nox.session
def job(session: nox.Session) -> None:
    """Run the sessions of one job; `-- checks failover`, `--install` for engines."""
    from redis_ha.errors import RedisHaError
    from tests.runner.run import PARALLEL_JOBS, build_images, run_all

    workflow, name = (arg for arg in session.posargs if arg != "--install")
    if error := workflows.unknown_name(workflow, name):
        session.error(error)
    runs = workflows.jobs(workflow)[name]
    for task in workflows.installers(runs) if "--install" in session.posargs else ():
        session.run("./inv", task, external=True)
    hide_debug_messages()
    measures_time = workflow != "checks"
    select_tiers([workflow] if measures_time else [])
    try:
        build_images(runs)
        run_all(runs, parallel=1 if measures_time else PARALLEL_JOBS)
    except RedisHaError as failure:
        session.error(str(failure))


register_table()
