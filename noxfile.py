"""These sessions test a pull request. tests/sessions.toml also has the longer ones.

nox -s failover           one session, on every provider that this machine has
nox -s 'failover(local)'  on one provider; options after `--` go to pytest
nox -t nightly            a whole tier; also `weekly`. Add -l to list every name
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
    words = sys.argv[1:]
    end = [*words, "--"].index("--")
    words[end:end] = ["--noxfile", str(ROOT / "noxfile.py")]  # Nox has changed the current folder
    os.execv(VENV / "bin/nox", (VENV / "bin/nox", *words))


# Any Nox gets this far. `nox.needs_version` would refuse an old one before this file runs.
if Path(sys.prefix).resolve() != VENV.resolve() or not (VENV / "complete").exists():
    _hand_over()

import logging
import re
import shlex
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from hashlib import sha256
from tempfile import TemporaryDirectory
from typing import Any

import nox
from filelock import FileLock

from tests.runner import workflows
from tests.runner.sessions import (
    NIGHTLY,
    PULL_REQUEST,
    QUICK,
    WEEKLY,
    Run,
    Session,
    aliases,
    runs_of,
    table,
)

nox.options.default_venv_backend = "none"  # suites run in the locked .venv that nox runs in
nox.options.error_on_external_run = True
nox.options.error_on_missing_interpreters = True
nox.options.sessions = [run.name for run in runs_of(QUICK)]

PYTHON = sys.executable
REPORTS = Path("reports")
LOCKED = ("--require-hashes", "--no-deps", "--no-compile")
"""Options of pip for a lock file. Python compiles the few modules that are used."""
SCRIPT_PATTERNS = ("*.sh", "*.bash", "*.bats")
CI_SCRIPTS = (".ci/install", ".ci/job", ".ci/job-inside", ".ci/run")
SHORT_SOAK = ("--seed=5", "--shrink-minutes=0")
"""One sequence with three nodes."""
TIER_OPTIONS = {NIGHTLY: "--night", WEEKLY: "--night --week"}


def lint(session: nox.Session, _: Run) -> None:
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


def shell(session: nox.Session, _: Run) -> None:
    REPORTS.mkdir(exist_ok=True)

    def run(file: Path) -> None:
        report = ("--report-formatter", "junit", "--output", str(REPORTS))
        name = {"BATS_REPORT_FILENAME": f"junit-shell-{file.stem}.xml"}
        session.run("bats", *report, str(file), env=name, silent=True)

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        runs = [pool.submit(run, file) for file in sorted(Path("tests/shell").glob("*.bats"))]
    for finished in runs:
        finished.result()


def soak(session: nox.Session, run: Run) -> None:
    if not session.posargs:
        _pytest(session, run, "tests/soak")
    session.run(PYTHON, "-m", "tests.soak", *(session.posargs or SHORT_SOAK))


def typo3_core(session: nox.Session, run: Run) -> None:
    from redis_ha.providers.local import locate_server

    with TemporaryDirectory() as core:
        source = ("--prefer-source", "--no-install", f"typo3/cms-core:^{run.case}", core)
        session.run("composer", "create-project", "--no-interaction", *source)
        server = {"REDIS_HA_SERVER": str(locate_server())}
        session.run("php", "tests/extension/core/run.php", core, env=server)


def drill(session: nox.Session, run: Run) -> None:
    where = ("--provider", run.provider)
    session.run("./inv", "up", *where, external=True)
    try:
        session.run("./inv", "drill", *where, *session.posargs, external=True)
    finally:
        session.run("./inv", "down", "--purge", *where, external=True)


FUNCTIONS = {function.__name__: function for function in (lint, shell, soak, typo3_core, drill)}
"""The sessions that are more than a list of commands."""


def _run_commands(session: nox.Session, run: Run) -> None:
    """Run the commands of a row. The words after `--` go to pytest, or else to Python."""
    has_pytest = any(command.startswith("pytest ") for command in run.commands)
    for command in run.commands:
        program, *words = shlex.split(_filled(command, run))
        if program == "pytest":
            _pytest(session, run, *words)
        elif program == "python":
            session.run(PYTHON, *words, *(() if has_pytest else session.posargs))
        else:
            session.run(program, *words, external=True)


def _filled(text: str, run: Run) -> str:
    """Fill in the placeholders of a row."""
    day = datetime.now(UTC).toordinal()
    return text.format(case=run.case, day=day, week=day // 7)


def _pytest(session: nox.Session, run: Run, *words: str) -> None:
    name = "-".join(re.findall(r"[\w.]+", run.name))
    options = [f"--junitxml={REPORTS / f'junit-{name}.xml'}"]
    if run.provider:
        options.append(f"--provider={run.provider}")
    if run.session.inventory:
        options.append(
            f"--inventory=tests/suites/inventories/{_filled(run.session.inventory, run)}.toml"
        )
    session.run(PYTHON, "-m", "pytest", *words, *options, *session.posargs)


def _start(session: nox.Session, run: Run) -> None:
    """Run a session, or skip it if it cannot run here. In CI that is an error if it is named."""
    if reason := run.obstacle():
        is_required = os.environ.get("CI") == "true" and session.name in sys.argv
        (session.error if is_required else session.skip)(reason)
    if "browser" in run.needs:
        _install_browser_packages(session)
    session.env.update({name: _filled(text, run) for name, text in run.session.variables.items()})
    FUNCTIONS.get(run.session.name, _run_commands)(session, run)


def _install_browser_packages(session: nox.Session) -> None:
    """Install the packages that control Chromium in a folder of their own, once for each lock."""
    lock = Path("requirements/browser.txt")
    folder = ROOT / ".nox" / f"browser-{sha256(lock.read_bytes()).hexdigest()[:12]}"
    folder.parent.mkdir(exist_ok=True)
    with FileLock(f"{folder}.lock"):
        if not folder.exists():
            words = ("--quiet", *LOCKED, f"--requirement={lock}", f"--target={folder}")
            session.run(PYTHON, "-m", "pip", "install", *words, silent=True)
    session.env["PYTHONPATH"] = str(folder)


def _tags(run: Run) -> list[str]:
    """Return the tags for `nox -t`. `rest` is the released one for `./inv test --rest`."""
    tiers = ("rest" if tier == PULL_REQUEST else tier for tier in run.tiers)
    return [*tiers, *filter(None, (run.provider, run.session.shares))]


def _register(row: Session, name: str, about: str, options: Sequence[str] = ()) -> None:
    """Add a row to Nox under a name. A former name has no tags, so no session runs twice."""
    runs = {run.case: run for run in row.runs()}
    tags = {case: _tags(run) if name == row.name else [] for case, run in runs.items()}

    def start(session: nox.Session, case: str = "") -> None:
        session.posargs[:0] = options
        _start(session, runs[case])

    start.__doc__ = about
    function: Callable[..., Any] = start
    if "" not in runs:
        cases = [nox.param(case, id=case, tags=tags[case]) for case in runs]
        function = nox.parametrize("case", cases)(start)
    backend = "virtualenv" if name == "lint" else "none"  # the linters have a lock of their own
    nox.session(name=name, tags=tags.get(""), venv_backend=backend, reuse_venv=True)(function)


def _register_all() -> None:
    for row in table().values():
        _register(row, row.name, row.about)
    for alias, command in aliases().items():
        name, *options = command.split()
        _register(table()[name], alias, f"A former name for `{command}`.", options)


def _register_overview() -> None:
    """Give each session of a pull request one line. Nox cannot hide a session from its list."""
    for row in {run.session.name: run.session for run in runs_of(QUICK, PULL_REQUEST)}.values():

        def line(_: nox.Session) -> None: ...

        line.__doc__ = row.about
        nox.session(name=row.name)(line)


def _select_tests_of(tiers: Sequence[str]) -> None:
    """Let every run of pytest include the tests that are marked for these tiers."""
    if options := [TIER_OPTIONS[tier] for tier in tiers if tier in TIER_OPTIONS]:
        others = os.environ.get("PYTEST_ADDOPTS", "")
        os.environ["PYTEST_ADDOPTS"] = " ".join((others, *options))


def _configure() -> None:
    """Register the sessions that suit the command line: a plain `nox -l` gets the overview."""
    options = " ".join(sys.argv[1:]).partition(" -- ")[0]
    words = re.sub(r"(^| )(-f|--noxfile)[ =].*?noxfile\.py", "", options).replace("=", " ").split()
    if {"-t", "--tags"} & {*words}:
        _select_tests_of(words)
    if words in (["-l"], ["--list"], ["--list-sessions"]):
        _register_overview()
    else:
        _register_all()


_configure()


@nox.session
def speed(session: nox.Session) -> None:
    """Time the frequent commands; `-- --provider docker --rounds 5`."""
    session.run(PYTHON, "benchmarks/speed.py", *session.posargs)


@nox.session
def matrix(session: nox.Session) -> None:
    """Print the jobs of a workflow as JSON; `-- nightly`."""
    session.run(PYTHON, "-m", "tests.runner.workflows", *(session.posargs or ["checks"]))


@nox.session
def job(session: nox.Session) -> None:
    """Run the sessions of one job; `-- checks failover`, `--install` for engines."""
    from redis_ha.errors import RedisHaError
    from tests.runner.run import PARALLEL_JOBS, build_images, run_all

    workflow, name = (word for word in session.posargs if word != "--install")
    if error := workflows.unknown_name(workflow, name):
        session.error(error)
    runs = workflows.jobs(workflow)[name]
    for task in workflows.installers(runs) if "--install" in session.posargs else ():
        session.run("./inv", task, external=True)
    for library in ("docker", "urllib3"):  # Nox would print their debug messages
        logging.getLogger(library).setLevel(logging.WARNING)
    measures_time = workflow != "checks"
    _select_tests_of([workflow])
    try:
        build_images(runs)
        run_all(runs, parallel=1 if measures_time else PARALLEL_JOBS)
    except RedisHaError as failure:
        session.error(str(failure))
