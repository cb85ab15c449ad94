"""The table of Nox sessions in `tests/sessions.toml`, and the programs that each of them needs."""

import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache

from redis_ha import tool
from redis_ha.errors import ProviderError
from redis_ha.templates import PROJECT

TIERS = QUICK, PULL_REQUEST, NIGHTLY, WEEKLY = ("quick", "pull_request", "nightly", "weekly")
PROVIDERS = ("local", "docker", "vagrant")
SHARED_NODES = {"with-web": "default", "without-web": "tests/suites/inventories/without-web.toml"}
"""The inventories of nodes that several suites can share."""
Cases = bool | Sequence[str]


@dataclass(frozen=True)
class Session:
    """A row of the table.

    Args:
        about: its description in `nox --list`.
        group: the job of GitHub Actions that runs it for a pull request, and each week.
        night_job: the job that it shares at night; by default it has its own.
        quick, pull_request, nightly, weekly: the tiers in which it runs. Each is true, or the
            list of its cases: most are providers, as in `failover(docker)`.
        commands: what it runs; by default pytest with `tests/suites/test_NAME.py`, or the function
            of its name in `noxfile.py`. `{case}` is the case, and `{day}` a number for each day.
        provider: that of its nodes, if the case is no provider.
        inventory: the name of its inventory in `tests/suites/inventories`; by default `default`.
        variables: more environment variables.
        shares: a key of `SHARED_NODES`, if it can use the nodes of other sessions.
        needs, needs_locally: names in `.ci/packages`; the second only for local nodes.
        minutes: its duration, if it is long. Long ones start first, so that none ends alone.
        has_nodes: false if it can fill the waits of other sessions.
        is_excerpt: its tests are a part of a scheduled session, so the week does not repeat it.
        formerly: a released name, which keeps working.
    """

    name: str
    about: str
    group: str
    night_job: str = ""
    quick: Cases = False
    pull_request: Cases = False
    nightly: Cases = False
    weekly: Cases = False
    commands: Sequence[str] = ()
    provider: str = ""
    inventory: str = ""
    variables: Mapping[str, str] = field(default_factory=dict)
    shares: str = ""
    needs: Sequence[str] = ()
    needs_locally: Sequence[str] = ()
    minutes: int = 0
    has_nodes: bool = True
    is_excerpt: bool = False
    formerly: str = ""

    def runs(self) -> list["Run"]:
        """Return its cases, each with its tiers."""
        tiers: dict[str, tuple[str, ...]] = {}
        for tier in TIERS:
            cases = getattr(self, tier)
            for case in [""] if cases is True else cases or ():
                tiers[case] = (*tiers.get(case, ()), tier)
        in_order = dict.fromkeys([*(name for name in PROVIDERS if name in tiers), *tiers])
        return [Run(self, case, tiers[case]) for case in in_order]


@dataclass(frozen=True)
class Run:
    """A session with one of its cases; empty if it has none."""

    session: Session
    case: str
    tiers: tuple[str, ...]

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

    def obstacle(self) -> str | None:
        """Return why it cannot run on this machine, None if it can."""
        find = PROVIDER_OBSTACLES.get(self.provider)
        return (find and find()) or next(missing(self.needs), None)


@cache
def table() -> dict[str, Session]:
    """Return the sessions by name."""
    rows = tomllib.loads((PROJECT / "tests/sessions.toml").read_text(encoding="utf-8"))
    return {name: Session(name, **row) for name, row in rows.items()}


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


def _docker_obstacle() -> str | None:
    from redis_ha.providers import docker_engine  # slow to import

    engine = docker_engine.find_engine()
    return docker_engine.compose_problem() if engine.answers else engine.refusal


def _vagrant_obstacle() -> str | None:
    from redis_ha.providers import vagrant_host

    try:
        vagrant_host.require_programs(vagrant_host.choose_hypervisor((), vagrant_host.AUTOMATIC))
    except ProviderError as error:
        return str(error)
    return None


PROVIDER_OBSTACLES = {"docker": _docker_obstacle, "vagrant": _vagrant_obstacle}
