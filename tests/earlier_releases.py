"""The earlier releases, and their code. A new release is one row."""

import subprocess
from datetime import UTC, datetime
from pathlib import Path

import pytest

from redis_ha.templates import PROJECT

COMMITS = {
    "0.1": "b455d34a6106d288a28c8dfa9a09f70109435f62",
    "0.2": "558b76efaccde0407f10118a68cacd7dd48554ee",
    "0.3": "98fba64d77f1fa2a52f95d57a325de53500e6b25",
    "0.4.0": "07adac83dc35677bea621be77a232dfe5e86efcc",
    "0.5.0": "15990acd8154ff9450a7a7d58b92844265c097c8",
    "0.6.0": "f478fc61d6d9c3a7295dfa4b28466be58eb190af",
    "0.7.0": "f7bfd72a029ca6bdb90c62c8b4ff6dc6d8eeddda",
    "0.8.0": "d2b8be6bb08d041c1f15a6cf91b1467b52be69fa",
    "0.9.0": "cbc22b4a7bae32cedbe6907308a25d7c373d5619",
    "0.10.0": "53981d3879b55f8d93fb5a188e5ab8ddb65f3950",
    "0.11.0": "f3d6f02d5cb6ee089cd546de45d63e8c4183d5a1",
}
"""By the name that the changelog has, the oldest first."""
FIRST, *_, LAST = COMMITS
DAY = datetime.now(UTC).toordinal()


def in_turn(since: str = FIRST) -> list[object]:
    """Return parameters for a test of all releases since one.

    A night takes the last release and one older one, another each day. A release run takes all.
    """
    *older, last = [*COMMITS][[*COMMITS].index(since) :]
    tonight = (older[DAY % len(older)], last) if older else (last,)
    return [
        pytest.param(release, marks=() if release in tonight else pytest.mark.release)
        for release in (*older, last)
    ]


def check_out(release: str, folder: Path, *paths: str, below: str = "") -> Path:
    """Unpack a release, or any other commit, into a folder; return the folder.

    Args:
        paths: only these files and folders.
        below: the folder of the project that `paths` start from.
    """
    archive = _git("archive", f"{_commit(release)}:{below}" if below else _commit(release), *paths)
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(("tar", "-x", "-C", folder), input=archive, check=True)
    return folder


def read_file(release: str, path: str) -> str:
    """Return the text of a file in a release, or in any other commit."""
    return _git("show", f"{_commit(release)}:{path}").decode()


def _commit(release: str) -> str:
    return COMMITS.get(release, release)


def _git(*args: str) -> bytes:
    return subprocess.check_output(("git", "-C", PROJECT, *args))
