"""Repositories and Composer's errors."""

import json
import os
from pathlib import Path

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.optional.typo3 import composer
from redis_ha.optional.typo3 import provision as typo3_provision
from redis_ha.optional.typo3.provision import Repository
from tests.unit.builders import program

KINDS = {
    "a.zip": "artifact",
    "packages.json": "composer",
    "composer.json": "path",
    "HEAD": "vcs",
    ".git": "vcs",
}


@pytest.mark.parametrize(("sign", "kind"), KINDS.items(), ids=KINDS)
def test_repository_type_follows_from_the_files_in_its_folder(
    sign: str, kind: str, tmp_path: Path
) -> None:
    (tmp_path / sign).touch()
    assert typo3_provision.repositories(str(tmp_path)) == (
        Repository(kind, str(tmp_path), tmp_path),
    )


def test_repositories_are_separated_by_spaces(tmp_path: Path) -> None:
    (tmp_path / "a.zip").touch()
    value = f" https://packages.example  {tmp_path} https://git.example/a.git"
    assert [
        (repository.kind, repository.folder) for repository in typo3_provision.repositories(value)
    ] == [
        ("composer", None),
        ("artifact", tmp_path),
        ("vcs", None),
    ]


@pytest.mark.parametrize(
    ("name", "why"),
    [("nosuch", "is not a folder"), ("", "contains no packages")],
    ids=["none", "empty"],
)
def test_folder_without_packages_is_refused(name: str, why: str, tmp_path: Path) -> None:
    with pytest.raises(RedisHaError, match=f"REDIS_HA_COMPOSER_REPOSITORY: .*{why}"):
        typo3_provision.repositories(str(tmp_path / name))


def test_wrong_repository_is_an_obstacle_and_no_exception(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program(tmp_path / "bin", "composer", "exit 1")
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=":")
    monkeypatch.chdir(tmp_path)  # the message would shorten a long path
    monkeypatch.setenv(typo3_provision.REPOSITORY_VARIABLE, "nosuch")
    assert str(typo3_provision.packages_obstacle("13.4")).endswith("nosuch is not a folder")


def test_registry_is_disabled_if_repositories_are_set(tmp_path: Path) -> None:
    sources = (Repository("artifact", "/srv/packages"),)
    for repositories, last in ((sources, {"packagist.org": False}), ((), None)):
        project = json.loads(
            typo3_provision.project_files({"typo3/cms-core": "13.4.*"}, repositories)
        )
        assert project["require"] == {"typo3/cms-core": "13.4.*"}
        assert (project["repositories"][-1] if project["repositories"] else None) == last


OUTPUTS = {
    "an exception": (
        "No composer.lock\n\nIn CurlDownloader.php line 365:\n   \n  curl error 6 while \n  "
        "downloading  \n\ninstall [--prefer-source]",
        "curl error 6 while downloading",
    ),
    "packages that do not fit": (
        "Your requirements could not be resolved to an installable set of packages.\n\n"
        "  Problem 1\n    - typo3/cms-core 13.4 is missing",
        "Problem 1 - typo3/cms-core 13.4 is missing",
    ),
    "a last word": ("Loading\n\nKilled\n", "Killed"),
    "nothing": ("", "no output"),
}


@pytest.mark.parametrize(("output", "reason"), OUTPUTS.values(), ids=OUTPUTS)
def test_composer_error_is_one_line(output: str, reason: str) -> None:
    assert composer.composer_cause(output) == reason


@pytest.mark.programs("composer", "php")
def test_repository_without_typo3_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "packages.json").write_text('{"packages": []}')
    monkeypatch.setenv(typo3_provision.REPOSITORY_VARIABLE, f"file://{tmp_path}")
    why = typo3_provision.packages_obstacle("13.4")
    assert why
    assert "has no TYPO3 13.4" in why


def test_local_package_list_has_a_file_url(tmp_path: Path) -> None:
    (tmp_path / "packages.json").write_text('{"packages": []}')
    (repository,) = typo3_provision.repositories(str(tmp_path))
    assert repository.as_json() == {"type": "composer", "url": f"file://{tmp_path}"}


REFUSES = """
grep -q b13/locks composer.json || exit 0
printf 'Your requirements could not be resolved to an installable set of packages.\n\n' >&2
printf '  Problem 1\n    - b13/locks 1.0 requires typo3/cms-core ^12\n' >&2
exit 2
"""


def test_package_conflict_has_composers_reason(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program(tmp_path / "bin", "composer", REFUSES)
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}{os.pathsep}{os.environ['PATH']}")
    monkeypatch.delenv(typo3_provision.REPOSITORY_VARIABLE, raising=False)
    core = {"typo3/cms-core": "13.4.*"}
    assert typo3_provision.package_conflict(core, tmp_path, is_elsewhere=False) is None
    assert typo3_provision.package_conflict(
        {**core, "b13/locks": "*"}, tmp_path, is_elsewhere=True
    ) == ("the site's packages conflict: Problem 1 - b13/locks 1.0 requires typo3/cms-core ^12")


ADVISORIES = """
printf 'Your requirements could not be resolved to an installable set of packages.\n\n' >&2
printf '  Problem 1\n    - Root composer.json requires typo3/cms-core 12.4.*, found ' >&2
printf 'typo3/cms-core[v12.4.45] but these were not loaded, because they are ' >&2
printf 'affected by security advisories ("PKSA-1").\n' >&2
exit 2
"""


def test_versions_with_security_holes_are_no_conflict(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program(tmp_path / "bin", "composer", ADVISORIES)
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}{os.pathsep}{os.environ['PATH']}")
    reason = typo3_provision.package_conflict(
        {"typo3/cms-core": "12.4.*"}, tmp_path, is_elsewhere=False
    )
    assert str(reason).startswith("Composer refuses packages with known vulnerabilities: Problem 1")


def test_slow_composer_is_no_conflict(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    program(tmp_path / "bin", "composer", "sleep 20")
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}{os.pathsep}{os.environ['PATH']}")
    monkeypatch.setattr(typo3_provision, "COMPOSER_TIMEOUT_S", 0.2)
    reason = typo3_provision.package_conflict({"b13/slow": "*"}, tmp_path, is_elsewhere=False)
    assert str(reason).startswith("Composer took more than 60 s to resolve the site's packages;")


def test_zip_files_require_the_php_extension(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "a.zip").write_bytes(b"")
    program(tmp_path / "bin", "php", "exit 1")
    program(tmp_path / "bin", "composer", "exit 0")
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}{os.pathsep}{os.environ['PATH']}")
    monkeypatch.setenv(typo3_provision.REPOSITORY_VARIABLE, str(tmp_path))
    assert "apt-get install php-zip" in str(typo3_provision.packages_obstacle("13.4"))
    program(tmp_path / "bin", "php", "exit 0")
    typo3_provision._packages_obstacle.cache_clear()
    assert typo3_provision.packages_obstacle("13.4") is None
