"""A pytest plugin that hides the programs that a minimal Debian lacks.

A test sees more of them only with `@pytest.mark.programs`. So a quick test that would fail for a
newcomer fails on a developer's machine too. Without dpkg, nothing is hidden.
"""

import os
import shutil
import subprocess
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from redis_ha import tool
from tests.runner import sessions
from tests.skips import declared_programs

ALWAYS_VISIBLE = ("git", "python3", "openssl", "awk", "which", "redis-server", "valkey-server")
"""What the README's packages bring, links of no package, and servers in place of the wheel."""
PROGRAM_FOLDERS = ("/bin", "/sbin", "/usr/bin", "/usr/sbin")


def pytest_configure(config: pytest.Config) -> None:
    if shutil.which("dpkg-query"):
        folder = TemporaryDirectory(prefix="bare-path-")
        config.add_cleanup(folder.cleanup)
        config.pluginmanager.register(BarePath(Path(folder.name)))


class BarePath:
    """Runs each test and its fixtures with a folder of links as PATH."""

    def __init__(self, root: Path) -> None:
        self._root = root

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Iterator[None]:
        declared = declared_programs(item)
        folder = self._root / "+".join(["bin", *declared])
        if not folder.exists():
            _link_programs(folder, declared)
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("PATH", str(folder))
            patch.setattr(os, "defpath", str(folder))
            patch.setattr(tool, "SYSTEM_FOLDERS", ())
            return (yield)


def _link_programs(folder: Path, declared: list[str]) -> None:
    names = {*ALWAYS_VISIBLE, *_essential_programs()}
    for name in declared:
        program = sessions.programs()[name]
        names |= {*program.names, *_programs_of(*program.packages)}
    folder.mkdir()
    for name in names:
        # The system's own come first: a shim, such as that of pyenv, needs the full PATH.
        if path := shutil.which(name, path=os.defpath) or tool.locate(name):
            (folder / name).symlink_to(path)


@cache
def _essential_programs() -> set[str]:
    rows = map(str.split, _query_dpkg("--show", "--showformat=${binary:Package} ${Essential}\n"))
    return _programs_of(*(row[0] for row in rows if row[-1] == "yes"))


def _programs_of(*packages: str) -> set[str]:
    files = map(Path, _query_dpkg("--listfiles", *packages))
    return {file.name for file in files if str(file.parent) in PROGRAM_FOLDERS}


def _query_dpkg(*args: str) -> list[str]:
    """Return the lines of a query; none for a package that is not installed."""
    result = subprocess.run(("dpkg-query", *args), capture_output=True, text=True, check=False)
    return result.stdout.splitlines()
