"""The table of Nox sessions in `tests/sessions.toml`, and the programs that each of them needs."""

import re
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, cached_property
from pathlib import Path
from typing import Any

from redis_ha import tool
from redis_ha.errors import ProviderError
from redis_ha.templates import PROJECT

TIERS = QUICK, PULL_REQUEST, NIGHTLY, WEEKLY = ("quick", "pull_request", "nightly", "weekly")
PROVIDERS = ("local", "docker", "vagrant")
SHARED_NODES = {"with-web": "default", "without-web": "tests/suites/inventories/without-web.toml"}
"""The inventories of nodes that several suites can share."""
MARKERS = {NIGHTLY: "mark.night", WEEKLY: "mark.week"}
MODULE_MARKERS = re.compile(r"^pytestmark = .*(?:\n[ \]].*)*", re.MULTILINE)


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
            the tiers of the tests, and the others run weekly.
        unscheduled: cases that run only by name, because they are not known to pass.
        tiers: only where markers cannot decide: for the quick tier, for a program other than
            pytest, and for a session that repeats a suite with other options.
        commands: what it runs; by default pytest with the suite of its name. `{case}` is the case,
            `{suite}` the suite of that name; `{day}` and `{week}` are counters.
        provider: the provider of its nodes, unless the case names it.
        inventory: the name of its inventory in `tests/suites/inventories`; by default `default`.
        variables: more environment variables.
        shares: a key of `SHARED_NODES`, if it can use the nodes of other sessions.
        needs, needs_locally: names in `.ci/packages`; the second only for local nodes.
        minutes: its duration in a pull request, if it is long. Long sessions start first.
        has_nodes: false if it can run while other sessions wait for their nodes.
    """

    name: str
    subject: str
    about: str = ""
    cases: Sequence[str] = ()
    unscheduled: Sequence[str] = ()
    tiers: Sequence[str] = ()
    commands: Sequence[str] = ()
    provider: str = ""
    inventory: str = ""
    variables: Mapping[str, str] = field(default_factory=dict)
    shares: str = ""
    needs: Sequence[str] = ()
    needs_locally: Sequence[str] = ()
    minutes: int = 0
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
        """Return its commands, with the case filled in. A case may be a suite's former name."""
        commands = self.session.commands or [f"pytest {suite(self.session.name)}"]
        case = aliases().get(self.case, self.case)
        return [
            command.replace("{case}", case).replace("{suite}", suite(case)) for command in commands
        ]

    @property
    def files(self) -> list[Path]:
        """Return the test files that its commands name."""
        words = " ".join(self.commands).split()
        paths = [PROJECT / word for word in words if word.startswith("tests/")]
        return [file for path in paths for file in [*path.rglob("test_*.py")] or [path]]

    @cached_property
    def tiers(self) -> Sequence[str]:
        """Return the tiers in which it runs."""
        if self.case in self.session.unscheduled:
            return ()
        if self.case in PROVIDERS and self.case != self.session.cases[0]:
            return (WEEKLY,)
        return self.session.tiers or marked_tiers(self.files)

    @property
    def tags(self) -> list[str]:
        """Return the tags for `nox -t`. `rest` is the released one for `./inv test --rest`."""
        tiers = ("rest" if tier == PULL_REQUEST else tier for tier in self.tiers)
        return [*tiers, *filter(None, (self.provider, self.session.shares))]

    def blocker(self) -> str | None:
        """Return why it cannot run on this machine, None if it can."""
        find = PROVIDER_BLOCKERS.get(self.provider)
        return (find and find()) or next(missing(self.needs), None)


def marked_tiers(files: Sequence[Path]) -> list[str]:
    """Return the tiers that have tests in these files.

    This reads their text, because the jobs are listed before pytest is installed.
    """
    tiers = set()
    for file in files:
        text = file.read_text(encoding="utf-8")
        of_module = "".join(MODULE_MARKERS.findall(text))
        tiers |= {tier for tier, marker in MARKERS.items() if marker in text}
        if not any(marker in of_module for marker in MARKERS.values()):
            tiers.add(PULL_REQUEST)
    return [tier for tier in TIERS if tier in tiers]


@cache
def _document() -> dict[str, Any]:
    return tomllib.loads((PROJECT / "tests/sessions.toml").read_text(encoding="utf-8"))


@cache
def table() -> dict[str, Session]:
    """Return the sessions by name."""
    return {
        name: Session(name, subject, **row)
        for subject, rows in _document().items()
        if subject != "aliases"
        for name, row in rows.items()
    }


def aliases() -> dict[str, str]:
    """Return what each former name runs: a session, followed by options for pytest."""
    return dict(_document()["aliases"])


def run_named(name: str) -> Run:
    """Return the run that Nox knows by a present or former name, such as `failover(local)`."""
    session, _, case = name.removesuffix(")").partition("(")
    return Run(table()[aliases().get(session, session).split()[0]], case)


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
