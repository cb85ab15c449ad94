"""The folders of this program and of its user, and the command that runs it."""

import os
import re
import shlex
import sys
from contextlib import suppress
from pathlib import Path

_PACKAGE = Path(__file__).resolve().parent
_INSTALLED = _PACKAGE / "project"
"""In a wheel, the project's data files are in this directory."""
_TYPED = Path(sys.argv[0])
_SIGNS = ("inventories/*.toml", ".state/*/provider", ".state/*/*/secrets.json")
"""Each of these files marks a folder as a user's project."""


def find_workspace(start: Path) -> Path:
    """Return the nearest project at or above a folder, else that folder.

    The search ends at the top of a git repository, and below the home folder. Files of another user
    further up do not count: an inventory can run commands.
    """
    owner = start.stat().st_uid
    for folder in (start, *start.parents):
        if folder != start and str(folder) == os.environ.get("HOME"):
            break
        owners = {path.lstat().st_uid for sign in _SIGNS for path in folder.glob(sign)}
        if owner in owners or (owners and folder == start):
            return folder
        if (folder / ".git").exists():
            break
    return start


def ignore_in_git(folder: Path, *patterns: str) -> None:
    """Keep files of a folder out of git, unless the folder has rules already or is read-only."""
    with suppress(OSError), (folder / ".gitignore").open("x", encoding="utf-8") as file:
        file.writelines(
            f"{line}\n" for line in ("# Written by redis-ha.", "/.gitignore", *patterns)
        )


def hide_from_git(folder: Path, *patterns: str) -> None:
    """Keep files with secrets out of git, also in a folder where the user has their own rules.

    Outside the workspace and all repositories it does nothing.
    """
    path = folder.resolve()
    if not any(
        folder == WORKSPACE or (folder / ".git").exists() for folder in (path, *path.parents)
    ):
        return
    if path != WORKSPACE and not (path / ".git").exists():  # there the user will want the file
        ignore_in_git(path, *patterns)
    with suppress(OSError), (path / ".gitignore").open("a+b") as file:
        file.seek(0)
        rules = file.read()
        missing = [line for line in map(os.fsencode, patterns) if line not in rules.splitlines()]
        if missing:
            file.write(b"\n".join([b"", b"# Secrets of redis-ha", *missing, b""]))


IS_CHECKOUT = not _INSTALLED.is_dir()
PROJECT = _PACKAGE.parent if IS_CHECKOUT else _INSTALLED
"""The folder of templates, scripts, PHP, sample inventories and the manual. It may be read-only."""
WORKSPACE = PROJECT if IS_CHECKOUT else find_workspace(Path.cwd())
"""The folder of the user's inventories, state and reports."""

NAME = "redis-ha"
CMD = "./inv" if IS_CHECKOUT and _TYPED.name != NAME else NAME
"""The command that runs this program, for messages."""
ROOT_CMD = f"sudo {CMD if CMD != NAME else shlex.quote(str(_TYPED.absolute()))}"
"""The same for root, whose PATH does not include the user's programs."""


def with_manual_paths(text: str) -> str:
    """Give the manual's pages in a message their full path, if the user has no checkout."""

    def full_path(page: re.Match[str]) -> str:
        return str(PROJECT / page[0]) if (PROJECT / page[0]).is_file() else page[0]

    return text if IS_CHECKOUT else re.sub(r"(?<=[ (])docs/[a-z\d/-]{1,80}\.md", full_path, text)
