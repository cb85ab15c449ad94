"""Copies of this checkout that share its installed requirements."""

import os
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from redis_ha.templates import PROJECT
from tests.contract.inv import TIMEOUT_S, Result, environment

LOCKS = ("requirements/run.txt", "requirements/server.txt")
"""The requirements of `.venv`, in the order of its file `complete`."""
UNFINISHED = shutil.ignore_patterns("*.pyc.*", "*.tmp")
"""The temporary files of other commands that compile at the same time."""


@dataclass(frozen=True)
class Checkout:
    """A copy of the project.

    Args:
        under: a command that runs `./inv` with other permissions.
    """

    root: Path
    under: tuple[str, ...] = ()
    timeout_s: float = TIMEOUT_S

    def __call__(self, *words: str, **variables: str) -> Result:
        command = [*self.under, str(self.root / "inv"), *words]
        process = subprocess.run(
            command,
            cwd="/",
            env=environment(**variables),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=False,
            timeout=self.timeout_s,
        )
        return Result(
            process.returncode, process.stdout.decode("latin-1"), process.stderr.decode("latin-1")
        )


def copy_checkout(root: Path, under: Sequence[str] = ()) -> Checkout:
    """Copy the checkout, with a complete .venv that shares the installed packages."""
    output = subprocess.run(
        [
            "git",
            "-C",
            str(PROJECT),
            "ls-files",
            "-z",
            "redis_ha",
            "files",
            "provision",
            "inventories",
            "requirements/monitor.txt",
        ],
        check=True,
        capture_output=True,
    )
    names = [os.fsdecode(name) for name in output.stdout.split(b"\0") if name]
    for name in [*names, "inv", "tasks.py", *LOCKS]:
        target = root / name
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(PROJECT / name, target)
    for cache in (PROJECT / "redis_ha").rglob("__pycache__"):  # compiling them takes seconds
        shutil.copytree(cache, root / cache.relative_to(PROJECT), ignore=UNFINISHED)
    make_venv(root)
    return Checkout(root, tuple(under))


def make_venv(root: Path) -> None:
    """Create a complete .venv that shares the installed packages."""
    venv = root / ".venv"
    python = Path(sys.base_prefix) / "bin" / f"python{sys.version_info.major}"
    subprocess.run([str(python), "-m", "venv", "--without-pip", str(venv)], check=True)
    version = f"python{sys.version_info.major}.{sys.version_info.minor}"
    packages = sysconfig.get_path("purelib")
    (venv / "lib" / version / "site-packages" / "shared.pth").write_text(
        f"{packages}\n../../../..\n"
    )
    for program in ("supervisord", "supervisorctl"):
        (venv / "bin" / program).symlink_to(Path(sys.executable).with_name(program))
    stamp = "".join((root / name).read_text() for name in LOCKS) + f"# {root.resolve()}\n"
    (venv / "complete").write_text(stamp)
