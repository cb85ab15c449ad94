"""The version of a package grows with each commit, however its source was fetched."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from redis_ha import COMMIT, __version__, source_version
from redis_ha.places import PROJECT

ARCHIVAL = f"$Format:{COMMIT}$\n"
FIRST, SECOND = "2030-01-02T03:04:05Z", "2030-01-02T03:04:06Z"


def git(folder: Path, *words: object, date: str = FIRST) -> None:
    user = ("-c", "user.name=a", "-c", "user.email=a@example.com")
    variables = {**os.environ, "GIT_COMMITTER_DATE": date, "GIT_CONFIG_GLOBAL": os.devnull}
    command = ("git", *user, *map(str, words))
    subprocess.run(command, cwd=folder, env=variables, check=True, capture_output=True)


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    folder = tmp_path / "checkout"
    folder.mkdir()
    shutil.copy(PROJECT / ".gitattributes", folder)
    (folder / ".git_archival.txt").write_text(ARCHIVAL)
    git(folder, "init")
    git(folder, "add", ".")
    git(folder, "commit", "-m", "first")
    return folder


def test_the_project_has_the_file_for_archives() -> None:
    text = (PROJECT / ".git_archival.txt").read_text()
    assert text == ARCHIVAL or text.split()[0].isdigit()  # in an archive it is filled in


def test_only_the_tagged_commit_has_the_number_of_the_release(checkout: Path) -> None:
    assert source_version(str(checkout)).startswith(f"{__version__}.post20300102030405+g")
    git(checkout, "tag", f"v{__version__}")
    assert source_version(str(checkout)) == __version__
    git(checkout, "commit", "--allow-empty", "-m", "second", date=SECOND)
    assert source_version(str(checkout)).startswith(f"{__version__}.post20300102030406+g")


def test_a_shallow_clone_and_an_archive_have_the_same_version(
    checkout: Path, tmp_path: Path
) -> None:
    git(checkout, "commit", "--allow-empty", "-m", "second", date=SECOND)
    git(tmp_path, "clone", "--depth=1", "--no-tags", checkout.as_uri(), "shallow")
    git(checkout, "archive", "--output", tmp_path / "source.zip", "HEAD")
    shutil.unpack_archive(tmp_path / "source.zip", tmp_path / "archive")
    versions = {source_version(str(tmp_path / name)) for name in ("checkout", "shallow", "archive")}
    assert len(versions) == 1
    assert versions != {__version__}


def test_a_plain_copy_has_the_release_also_inside_another_repository(checkout: Path) -> None:
    copy = checkout / "vendor"
    copy.mkdir()
    assert source_version(str(copy)) == __version__
    shutil.copy(checkout / ".git_archival.txt", copy)
    assert source_version(str(copy)) == __version__
