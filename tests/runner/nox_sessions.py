"""Turn the rows of `tests/sessions.toml` into Nox sessions, and run pytest or bats in one."""

import logging
import os
import shlex
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from hashlib import sha256
from pathlib import Path
from typing import Any

import nox
from filelock import FileLock
from nox import _options

from redis_ha.templates import PROJECT
from redis_ha.text import unknown_name
from tests.runner.sessions import (
    SELECTED,
    TIER_OPTIONS,
    Run,
    Session,
    run_named,
    select_tiers,
    selected_tiers,
    table,
)
from tests.runner.summary import file_time_s, junit_stem, read_results

PYTHON = sys.executable
REPORTS = Path("reports")
LOCKED = ("--require-hashes", "--no-deps", "--no-compile")
"""Options of pip for a lock file. Python compiles the few modules that are used."""
CLEANUP_S = 300
"""How long a command may remove its nodes after Ctrl-C. Nox would kill it after half a second."""
TIER_TAGS = ("quick", "rest", *TIER_OPTIONS)


def cases(name: str) -> list[nox.param]:
    """Return the parameters of a session, each tagged with its tiers."""
    return [nox.param(run.case, id=run.case, tags=run.tags) for run in table()[name].runs()]


def tags_of(name: str) -> list[str]:
    """Return the tags of a session without cases."""
    return run_named(name).tags


def require_programs(session: nox.Session) -> None:
    """Skip a session that cannot run here. In CI that is an error if the command names it."""
    hide_debug_messages()
    if reason := run_named(session.name).blocker():
        is_named = session.name in (_nox_options().sessions or ())
        (session.error if is_named and os.environ.get("CI") == "true" else session.skip)(reason)


def run_command(session: nox.Session, *command: str) -> None:
    """Run a command that has to clean up after Ctrl-C."""
    session.run(*command, external=True, interrupt_timeout=CLEANUP_S)


def run_pytest(session: nox.Session, *args: str) -> None:
    """Run pytest with the arguments after `--`; skip the session if it skips every test."""
    run, started_s = run_named(session.name), file_time_s()
    options = (*run.options(selected_tiers()), f"--junitxml={REPORTS / junit_stem(run.name)}.xml")
    run_command(session, PYTHON, "-m", "pytest", *args, *options, *session.posargs)
    if (results := read_results(REPORTS, run.name, started_s)).all_skipped:
        session.skip(f"no test can run here: {results.skipped[0].message}")


def hide_debug_messages() -> None:
    """Keep libraries in this process quiet. Nox lowers the level of the root logger."""
    root = logging.getLogger()
    own = logging.getLogger("nox")
    own.setLevel(own.getEffectiveLevel())
    root.setLevel(logging.WARNING)


def run_bats(session: nox.Session, *, slow: bool) -> None:
    """Run the slow or the quick bats files, one on each core."""
    require_programs(session)
    REPORTS.mkdir(exist_ok=True)
    files = [
        file
        for file in sorted(Path("tests/shell").glob("*.bats"))
        if ("# bats file_tags=slow" in file.read_text(encoding="utf-8")) == slow
    ]

    def run(file: Path) -> None:
        report = ("--report-formatter", "junit", "--output", str(REPORTS))
        name = {"BATS_REPORT_FILENAME": f"{junit_stem(session.name)}.{file.stem}.xml"}
        session.run("bats", *report, str(file), env=name, silent=True)

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        runs = [pool.submit(run, file) for file in files]
    for finished in runs:
        finished.result()


def register_table() -> None:
    """Add the sessions that have no function."""
    options = _nox_options()
    if options.list_sessions and not (options.sessions or options.tags or options.keywords):
        return  # Nox cannot hide a session, and they would bury the main ones
    words = (*(options.tags or ()), (options.keywords or "").strip())
    if tiers := [word for word in words if word in TIER_TAGS]:
        select_tiers(tiers)
    for tier in selected_tiers():
        if tier not in TIER_TAGS:  # the sessions would pass with the tests of a pull request
            sys.exit(f"{SELECTED}: {unknown_name('tier', tier, TIER_TAGS)}")
    for row in table().values():
        if row.about:
            _register(row)


def _nox_options() -> _options.NoxConfig:
    """Return Nox's command line, as its own parser reads it. Nox has no public way to it."""
    return _options.options.expand(_options.options.parser().parse_args())


def _register(row: Session) -> None:
    """Add a row to Nox."""
    runs = {run.case: run for run in row.runs()}
    tags = {case: run.tags for case, run in runs.items()}

    def start(session: nox.Session, case: str = "") -> None:
        _start(session, runs[case])

    start.__doc__ = row.about
    function: Callable[..., Any] = start
    if "" not in runs:
        parameters = [nox.param(case, id=case, tags=tags[case]) for case in runs]
        function = nox.parametrize("case", parameters)(start)
    nox.session(name=row.name, tags=tags.get(""))(function)


def _start(session: nox.Session, run: Run) -> None:
    """Run the commands of a row. The arguments after `--` go to pytest, or else to Python."""
    require_programs(session)
    if "browser" in run.needs:
        _install_browser_packages(session)
    session.env.update({name: _fill(value, run) for name, value in run.session.variables.items()})
    has_pytest = any(command.startswith("pytest ") for command in run.commands)
    for command in run.commands:
        program, *args = shlex.split(_fill(command, run))
        if program == "pytest":
            run_pytest(session, *args, *_environment_options(run))
        elif program == "python":
            run_command(session, PYTHON, *args, *(() if has_pytest else session.posargs))
        else:
            run_command(session, program, *args)


def _fill(template: str, run: Run) -> str:
    """Fill in the placeholders of a row."""
    day = datetime.now(UTC).toordinal()
    night = "--night" if TIER_OPTIONS.keys() & selected_tiers() else ""
    return template.format(case=run.case, day=day, week=day // 7, night=night)


def _environment_options(run: Run) -> list[str]:
    options = [f"--provider={run.provider}"] if run.provider else []
    if inventory := _fill(run.session.inventory, run):
        options.append(f"--inventory=tests/suites/inventories/{inventory}.toml")
    return options


def _install_browser_packages(session: nox.Session) -> None:
    """Install the packages that control Chromium in a folder of their own, once for each lock."""
    lock = Path("requirements/browser.txt")
    folder = PROJECT / ".nox" / f"browser-{sha256(lock.read_bytes()).hexdigest()[:12]}"
    folder.parent.mkdir(exist_ok=True)
    with FileLock(f"{folder}.lock"):
        if not folder.exists():
            args = ("--quiet", *LOCKED, f"--requirement={lock}", f"--target={folder}")
            session.run(PYTHON, "-m", "pip", "install", *args, silent=True)
    session.env["PYTHONPATH"] = str(folder)
