"""The package of Redis Commander, built with a fake npm."""

import json
import os
import tarfile
from pathlib import Path

import pytest

from redis_ha import npm
from redis_ha.errors import ProviderError
from redis_ha.optional.commander import provision as commander_provision
from tests.unit.builders import program

NPM = """
case $1 in
ci) mkdir -p node_modules/redis-commander/bin node_modules/ioredis node_modules/.bin
    echo "the console" >node_modules/redis-commander/bin/redis-commander.js
    echo "the client" >node_modules/ioredis/index.js
    echo "from $$" >node_modules/.package-lock.json
    echo x >node_modules/.bin/x
    echo "$@" >>"$CALLS" ;;
audit) cat "$AUDIT"; exit 1 ;;
esac
"""
ADVISORY = {"severity": "high", "title": "too trusting", "name": "qs"}
FOUND = {"qs": {"via": [ADVISORY]}, "express": {"via": ["qs"]}}


@pytest.fixture
def calls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Put a double of npm on PATH that installs a small tree; return its calls."""
    program(tmp_path / "bin", "npm", NPM)
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}:{os.defpath}")
    monkeypatch.setenv("CALLS", str(tmp_path / "calls"))
    monkeypatch.setenv("AUDIT", str(tmp_path / "audit"))
    monkeypatch.setattr(npm, "CACHE", tmp_path / "cache")
    return tmp_path / "calls"


def ensure() -> commander_provision.Package:
    return commander_provision.ensure_package(lambda line: None)


def test_package_is_built_once_without_development_packages_and_install_scripts(
    calls: Path,
) -> None:
    first, second = ensure(), ensure()
    assert (first.is_new, second.is_new) == (True, False)
    assert first.path == second.path
    assert first.size > 0
    (line,) = calls.read_text().splitlines()
    assert {"--omit=dev", "--omit=optional", "--ignore-scripts"} <= set(line.split())


def test_build_is_reproducible(calls: Path) -> None:
    path = ensure().path
    before = path.read_bytes()
    path.unlink()
    assert ensure().path.read_bytes() == before
    assert len(calls.read_text().splitlines()) == 2


def test_package_has_its_dependencies_and_no_files_of_npm(calls: Path) -> None:
    with tarfile.open(ensure().path) as archive:
        members = {member.name: member for member in archive}
    assert set(members) == {
        "bin/redis-commander.js",
        "node_modules/ioredis/index.js",
        "preload.js",
    }
    assert {(member.uid, member.mtime, member.uname) for member in members.values()} == {(0, 0, "")}


def test_digest_changes_with_the_recipe(
    calls: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = ensure()
    recipe = tmp_path / "recipe"
    recipe.mkdir()
    for file in commander_provision.PACKAGE_RECIPE.iterdir():
        (recipe / file.name).write_bytes(file.read_bytes() + b"\n")
    monkeypatch.setattr(commander_provision, "PACKAGE_RECIPE", recipe)
    assert ensure().digest != before.digest


@pytest.mark.parametrize("mark", ["npm error", "npm ERR!"])
def test_npm_error_is_reported_and_leaves_no_files(mark: str, calls: Path, tmp_path: Path) -> None:
    program(
        tmp_path / "bin",
        "npm",
        "echo 'npm WARN config old' >&2;"
        f"echo '{mark} code E404' >&2; echo '{mark} not there' >&2; exit 1",
    )
    with pytest.raises(ProviderError, match=r"^npm cannot install redis-commander: not there$"):
        ensure()
    assert list((tmp_path / "cache").iterdir()) == []


def test_missing_network_is_detected_by_the_first_request(calls: Path, tmp_path: Path) -> None:
    lines = ("code EAI_AGAIN", "syscall getaddrinfo", "errno EAI_AGAIN", "request to x failed")
    output = "; ".join(f"echo 'npm error {line}' >&2" for line in lines)
    program(tmp_path / "bin", "npm", f'[ "$1" = view ] || echo "$@" >>"$CALLS"; {output}; exit 1')
    with pytest.raises(ProviderError, match=r"^npm cannot install redis-commander: request to x"):
        ensure()
    assert not calls.exists()


def test_cached_package_needs_no_npm(
    calls: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert commander_provision.package_obstacle() is None
    monkeypatch.setenv("PATH", str(tmp_path / "nowhere"))
    assert "npm is not installed" in str(commander_provision.package_obstacle())
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}:{os.defpath}")
    ensure()
    monkeypatch.setenv("PATH", str(tmp_path / "nowhere"))
    assert commander_provision.package_obstacle() is None


def test_advisory_is_reported_once_for_its_own_package(calls: Path, tmp_path: Path) -> None:
    (tmp_path / "audit").write_text(json.dumps({"vulnerabilities": FOUND}))
    assert commander_provision.audit_package() == [
        commander_provision.Advisory("qs", "high", "too trusting")
    ]


@pytest.mark.parametrize("text", ["", '{"error": {"code": "ENOAUDIT"}}'])
def test_audit_without_an_answer_fails(text: str, calls: Path, tmp_path: Path) -> None:
    (tmp_path / "audit").write_text(text)
    with pytest.raises(ProviderError, match="npm audit: the registry did not respond"):
        commander_provision.audit_package()


def test_lock_file_has_hashes_and_no_registry() -> None:
    lock = json.loads((commander_provision.PACKAGE_RECIPE / "package-lock.json").read_text())
    packages = {name: package for name, package in lock["packages"].items() if name}
    assert len(packages) > 100
    assert [name for name, package in packages.items() if "resolved" in package] == []
    assert [name for name, package in packages.items() if "integrity" not in package] == []
    assert (
        packages["node_modules/redis-commander"]["version"] == commander_provision.package_version()
    )
