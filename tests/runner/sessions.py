"""The Nox sessions of the checks, and the programs that each of them needs."""

import json
import subprocess
import sys
import tomllib
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from pathlib import Path

from redis_ha import tool
from redis_ha.errors import ProviderError
from redis_ha.templates import PROJECT

NOX = (sys.executable, "-m", "nox", "-f", str(PROJECT / "noxfile.py"))
QUICK, REST, NIGHTLY = "quick", "rest", "nightly"
"""The tags of the tiers: `./inv test`, what `--all` adds, and what runs only at night."""
WITH_WEB, WITHOUT_WEB = "with-web", "without-web"
SHARED_NODES = {WITH_WEB: "default", WITHOUT_WEB: "tests/suites/without-web.toml"}
"""The tags of suites that can share their nodes, with the inventory of these nodes."""
REQUIREMENTS = PROJECT / "tests" / "sessions.toml"


@dataclass(frozen=True)
class RequiredProgram:
    """A program that no Python package brings.

    Args:
        names: alternative names; one is enough.
        fix: the command that installs it.
    """

    names: tuple[str, ...]
    fix: str

    def path(self) -> str | None:
        """Return its path, None if it is not installed."""
        return next((path for name in self.names if (path := tool.locate(name))), None)


@dataclass(frozen=True)
class Requirements:
    """All required programs, and the names of those that each session needs."""

    programs: dict[str, RequiredProgram]
    sessions: dict[str, tuple[str, ...]]

    def missing(self, session: str) -> Iterator[str]:
        """Yield the missing programs of a session, each with the command that installs it.

        An entry without a provider applies to all providers that have no entry of their own.
        """
        suite = session.partition("(")[0]
        for name in self.sessions.get(session) or self.sessions.get(suite, ()):
            program = self.programs[name]
            if not program.path():
                yield f"no {program.names[0]}: {program.fix}"


def read_requirements(path: Path = REQUIREMENTS) -> Requirements:
    """Read which programs the sessions need."""
    table = tomllib.loads(path.read_text(encoding="utf-8"))
    programs = {
        name: RequiredProgram(tuple(program["any"]), program["mend"])
        for name, program in table["programs"].items()
    }
    return Requirements(programs, {name: tuple(names) for name, names in table["needs"].items()})


def list_sessions(*tags: str) -> dict[str, list[str]]:
    """Return the sessions that have one of these tags, each with all its tags."""
    command = (*NOX, "--list-sessions", "--json", "--tags", *tags)
    output = subprocess.run(command, check=True, capture_output=True, text=True).stdout
    return {session["session"]: session["tags"] for session in json.loads(output)}


def obstacle(name: str, tags: Collection[str]) -> str | None:
    """Return why a session cannot run on this machine, None if it can."""
    providers = (find() for provider, find in PROVIDER_OBSTACLES.items() if provider in tags)
    return next(filter(None, [*providers, *read_requirements().missing(name)]), None)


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


PROVIDER_OBSTACLES: dict[str, Callable[[], str | None]] = {
    "docker": _docker_obstacle,
    "vagrant": _vagrant_obstacle,
}
