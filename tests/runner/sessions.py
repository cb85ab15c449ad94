"""The table of Nox sessions in `tests/sessions.toml`, and the programs that each of them needs."""

import os
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, cached_property
from pathlib import Path
from typing import Any

from redis_ha import tool
from redis_ha.errors import ProviderError
from redis_ha.templates import PROJECT

TABLE, COLLECTED = PROJECT / "tests/sessions.toml", PROJECT / "tests/tiers.txt"
QUICK, PULL_REQUEST = "quick", "pull_request"
NIGHTLY, WEEKLY, RELEASE = "nightly", "weekly", "release"
TIERS = (QUICK, PULL_REQUEST, NIGHTLY, WEEKLY, RELEASE)
TIER_OPTIONS = {NIGHTLY: "--night", WEEKLY: "--week", RELEASE: "--release"}
"""The scheduled tiers, each with the option of pytest that adds its tests."""
SELECTED = "TEST_TIERS"
"""The variable with the tiers for which sessions run. It also reaches a Nox that another starts."""
ON_MACHINE, TIMED = "machine:", "timed"
"""Words in `COLLECTED`: a prefix for tests that local nodes cannot run, and one for time limits."""
PROVIDERS = ("local", "docker", "vagrant")
SHARED_NODES = {"with-web": "default", "without-web": "tests/suites/inventories/without-web.toml"}
"""The inventories of nodes that several suites can share."""


@cache
def suite(name: str) -> str:
    """Return the path of a suite, whatever its subject; the pattern if there is none."""
    pattern = f"tests/suites/*/test_{name}.py"
    return next((str(path.relative_to(PROJECT)) for path in PROJECT.glob(pattern)), pattern)


@dataclass(frozen=True)
class Session:
    """A row of the table.

    Args:
        subject: the job of GitHub Actions that runs it.
        about: its description in `nox --list`. Without one, `noxfile.py` defines the session.
        cases: its variants, as in `failover(docker)`. Most are providers: the first one runs in
            the tiers of the tests. The others repeat it, so the week runs only their tests that
            need a machine.
        unscheduled: cases that run only by name, because they are not known to pass.
        tiers: only where markers cannot decide: for the quick tier, for a program other than
            pytest, and for a session that repeats a suite with other options.
        whole: the schedule leaves out none of its tests as a repeat, on any provider.
        changes_servers: false if a release run need not repeat all of it on other providers.
        commands: what it runs; by default pytest with the suite of its name. `{case}` is the case,
            `{suite}` the suite of that name; `{day}` and `{week}` are counters, and `{night}` is
            `--night` in a scheduled run.
        provider: the provider of its nodes, unless the case names it.
        inventory: the name of its inventory in `tests/suites/inventories`; by default `default`.
        variables: more environment variables.
        shares: a key of `SHARED_NODES`, if it can use the nodes of other sessions.
        needs, needs_locally: names in `.ci/packages`; the second only for local nodes.
        has_nodes: false if it can run while other sessions wait for their nodes.
    """

    name: str
    subject: str
    about: str = ""
    cases: Sequence[str] = ()
    unscheduled: Sequence[str] = ()
    tiers: Sequence[str] = ()
    whole: bool = False
    changes_servers: bool = True
    commands: Sequence[str] = ()
    provider: str = ""
    inventory: str = ""
    variables: Mapping[str, str] = field(default_factory=dict)
    shares: str = ""
    needs: Sequence[str] = ()
    needs_locally: Sequence[str] = ()
    has_nodes: bool = True

    def runs(self) -> list["Run"]:
        """Return a run for each case."""
        return [Run(self, case) for case in (*self.cases, *self.unscheduled) or [""]]


@dataclass(frozen=True)
class Run:
    """A session with one of its cases; empty if it has none."""

    session: Session
    case: str

    @property
    def name(self) -> str:
        """Return its name for `nox -s`."""
        return f"{self.session.name}({self.case})" if self.case else self.session.name

    @property
    def provider(self) -> str:
        """Return the provider of its nodes; empty if it takes none as an option."""
        return self.case if self.case in PROVIDERS else self.session.provider

    @property
    def needs(self) -> tuple[str, ...]:
        """Return the names of the programs that it needs on this machine."""
        local = self.session.needs_locally if self.provider == "local" else ()
        return (*self.session.needs, *local)

    @property
    def commands(self) -> list[str]:
        """Return its commands, with the case filled in."""
        commands = self.session.commands or [f"pytest {suite(self.session.name)}"]
        return [
            command.replace("{case}", self.case).replace("{suite}", suite(self.case))
            for command in commands
        ]

    @property
    def files(self) -> list[Path]:
        """Return the test files that its commands name."""
        words = " ".join(self.commands).split()
        paths = [PROJECT / word for word in words if word.startswith("tests/")]
        return [file for path in paths for file in [*path.rglob("test_*.py")] or [path]]

    @property
    def is_repeat(self) -> bool:
        """Return whether it repeats the tests of the first case on another provider."""
        return self.case in PROVIDERS and self.case not in self.session.cases[:1]

    @cached_property
    def collected(self) -> set[str]:
        """Return the words that `COLLECTED` has for its files."""
        return {word for file in self.files for word in _collected().get(file, [PULL_REQUEST])}

    @cached_property
    def tiers(self) -> Sequence[str]:
        """Return the tiers in which it runs. A release run has all scheduled sessions."""
        if self.case in self.session.unscheduled:
            return []
        tiers = self._tiers_of_repeat() if self.is_repeat else self._tiers_of_tests()
        if tiers & {NIGHTLY, WEEKLY}:
            tiers.add(RELEASE)
        return [tier for tier in TIERS if tier in tiers]

    def _tiers_of_tests(self) -> set[str]:
        if self.session.tiers:
            return {*self.session.tiers}
        if self.provider == "local":
            return self.collected & {*TIERS}
        return {word.removeprefix(ON_MACHINE) for word in self.collected} & {*TIERS}

    def _tiers_of_repeat(self) -> set[str]:
        if self.session.whole or any(word.startswith(ON_MACHINE) for word in self.collected):
            return {WEEKLY}
        return {RELEASE} if self.session.changes_servers else set()

    def options(self, tiers: Sequence[str]) -> list[str]:
        """Return the options of pytest that select its tests for these tiers."""
        scheduled = [tier for tier in TIER_OPTIONS if tier in tiers]
        if not scheduled:
            return []
        option = TIER_OPTIONS[scheduled[-1]]
        if self.session.whole or len(tiers) > 1:
            return [option]
        if not self.is_repeat:
            return [option, "--no-repeats"]
        is_whole = RELEASE in tiers and self.session.changes_servers
        return [option] if is_whole else [option, "-m", "machine"]

    @property
    def needs_idle_machine(self) -> bool:
        """Return whether it measures time, or chooses its own nodes and so may use any."""
        has_tests = any(file.exists() for file in self.files)
        return TIMED in self.collected or not (has_tests and self.provider)

    @property
    def minutes(self) -> float:
        """Return its measured duration in a pull request; 0 if it is unknown."""
        return float(_document()["minutes"].get(self.name, 0))

    @property
    def tags(self) -> list[str]:
        """Return the tags for `nox -t`. `rest` is the released one for `./inv test --rest`."""
        tiers = ("rest" if tier == PULL_REQUEST else tier for tier in self.tiers)
        return [*tiers, *filter(None, (self.provider, self.session.shares))]

    def blocker(self) -> str | None:
        """Return why it cannot run on this machine, None if it can."""
        find = PROVIDER_BLOCKERS.get(self.provider)
        return (find and find()) or next(missing(self.needs), None)


def select_tiers(tiers: Sequence[str]) -> None:
    """Let the sessions of this process and of its children run for these tiers."""
    os.environ[SELECTED] = ",".join(tiers)


def selected_tiers() -> list[str]:
    return [tier for tier in os.environ.get(SELECTED, "").split(",") if tier]


@cache
def _collected() -> dict[Path, list[str]]:
    lines = COLLECTED.read_text(encoding="utf-8").splitlines()
    rows = (line.split() for line in lines if not line.startswith("#"))
    return {PROJECT / path: words for path, *words in rows}


@cache
def _document() -> dict[str, Any]:
    return tomllib.loads(TABLE.read_text(encoding="utf-8"))


@cache
def table() -> dict[str, Session]:
    """Return the sessions by name."""
    return {
        name: Session(name, subject, **row)
        for subject, rows in _document().items()
        if subject != "minutes"
        for name, row in rows.items()
    }


def run_named(name: str) -> Run:
    """Return the run that Nox knows by a name, such as `failover(local)`."""
    session, _, case = name.removesuffix(")").partition("(")
    return Run(table()[session], case)


def runs_of(*tiers: str) -> list[Run]:
    """Return the runs that belong to one of these tiers."""
    runs = (run for session in table().values() for run in session.runs())
    return [run for run in runs if {*tiers} & {*run.tiers}]


@dataclass(frozen=True)
class RequiredProgram:
    """A program that no Python package brings.

    Args:
        names: alternative names; one is enough.
    """

    names: Sequence[str]
    packages: Sequence[str]

    def path(self) -> str | None:
        """Return its path, None if it is not installed."""
        return next((path for name in self.names if (path := tool.locate(name))), None)


@cache
def programs() -> dict[str, RequiredProgram]:
    """Return the lines of `.ci/packages` by name."""
    lines = (PROJECT / ".ci/packages").read_text(encoding="utf-8").splitlines()
    rows = (line.split() for line in lines if not line.startswith("#"))
    return {name: RequiredProgram(names.split(","), packages) for name, names, *packages in rows}


def missing(needs: Sequence[str]) -> Iterator[str]:
    """Yield those of these programs that this machine lacks, each with its way to install it."""
    for name in needs:
        program = programs()[name]
        if not program.path():
            yield f"no {program.names[0]}: `sudo .ci/install` installs {' '.join(program.packages)}"


def _docker_blocker() -> str | None:
    from redis_ha.providers import docker_engine  # slow to import

    engine = docker_engine.find_engine()
    return docker_engine.compose_problem() if engine.answers else engine.refusal


def _vagrant_blocker() -> str | None:
    from redis_ha.providers import vagrant_host

    try:
        vagrant_host.require_programs(vagrant_host.choose_hypervisor((), vagrant_host.AUTOMATIC))
    except ProviderError as error:
        return str(error)
    return None


PROVIDER_BLOCKERS = {"docker": _docker_blocker, "vagrant": _vagrant_blocker}
