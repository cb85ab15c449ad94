"""The wheel of this checkout, installed in an environment of its own."""

import os
import subprocess
import sys
import sysconfig
import tomllib
import venv
from collections.abc import Callable
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from redis_ha.places import PROJECT
from tests.contract.inv import TIMEOUT_S, Result, environment

LOCK = PROJECT / "requirements" / "build.txt"
PIP = (sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check")


@dataclass(frozen=True)
class Installation:
    """A virtual environment with redis-ha and its dependencies."""

    folder: Path
    wheel: Path

    @property
    def program(self) -> Path:
        return self.folder / "bin" / "redis-ha"

    @property
    def files(self) -> set[Path]:
        """Return all files except compiled Python files."""
        paths = self.folder.rglob("*")
        return {path for path in paths if path.is_file() and path.suffix != ".pyc"}


@pytest.fixture(scope="session")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("wheel")
    tools = folder / "tools"
    words = ("install", "--no-compile", "--require-hashes", "--target", str(tools), "-r", str(LOCK))
    subprocess.run([*PIP, *words], check=True)
    build = (sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory")
    variables = {**os.environ, "PYTHONPATH": str(tools)}
    subprocess.run([*build, str(folder)], cwd=PROJECT, env=variables, check=True)
    (path,) = folder.glob("*.whl")
    return path


def dependencies() -> set[str]:
    """Return the direct and indirect dependencies of redis-ha."""
    project = tomllib.loads((PROJECT / "pyproject.toml").read_text())["project"]
    requirements: list[str] = project["dependencies"]
    names: set[str] = set()
    while requirements:
        requirement = Requirement(requirements.pop())
        if requirement.name in names or (
            requirement.marker and not requirement.marker.evaluate({"extra": ""})
        ):
            continue
        names.add(requirement.name)
        requirements += metadata.requires(requirement.name) or []
    return names


def link(package: str, environment: Path) -> None:
    """Link an installed package and its programs into another virtual environment."""
    files = metadata.distribution(package).files or []
    (site,) = environment.glob("lib/python*/site-packages")
    for name in {file.parts[0] for file in files} - {"..", "__pycache__"}:
        (site / name).symlink_to(Path(sysconfig.get_path("purelib")) / name)
    for program in (file.name for file in files if file.parent.name == "bin"):
        (environment / "bin" / program).symlink_to(Path(sys.executable).with_name(program))


@pytest.fixture(scope="session")
def installed(wheel: Path, tmp_path_factory: pytest.TempPathFactory) -> Installation:
    folder = tmp_path_factory.mktemp("environment") / "venv"
    venv.create(folder)
    for package in dependencies():
        link(package, folder)
    # Without a package index, a missing dependency is an error.
    pip = (*PIP, "--python", str(folder / "bin" / "python"), "install", "--no-index")
    subprocess.run([*pip, str(wheel)], check=True)
    return Installation(folder, wheel)


@pytest.fixture
def redis_ha(installed: Installation, tmp_path: Path) -> Callable[..., Result]:
    """Return a function that runs `redis-ha` in an empty folder."""

    def run(*words: str, cwd: Path = tmp_path) -> Result:
        process = subprocess.run(
            [installed.program, *words],
            cwd=cwd,
            env=environment(PATH="/usr/local/bin:/usr/bin:/bin"),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
            timeout=TIMEOUT_S,
        )
        return Result(process.returncode, process.stdout, process.stderr)

    return run
