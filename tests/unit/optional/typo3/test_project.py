import json
from pathlib import Path

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.optional.typo3.project.source import (
    Project,
    copy_code,
    find_project,
    write_composer_files,
)

LOCK = {"packages": [{"name": "typo3/cms-core", "version": "v13.4.22"}]}
FILES = {
    "composer.json": "{}",
    "composer.lock": json.dumps(LOCK),
    "config/sites/main/config.yaml": "base: https://acme.example/\n",
    "config/system/additional.php": "<?php // ours",
    "packages/site/composer.json": "{}",
    ".env": "KEY=1",
}
LEFT_OUT = (
    ".git/config",
    "packages/site/node_modules/a.js",
    "public/fileadmin/a.jpg",
    "public/index.php",
    "var/log/a.log",
    "vendor/autoload.php",
)


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    folder = tmp_path / "website"
    write(folder, FILES | dict.fromkeys(LEFT_OUT, ""))
    return folder


def write(folder: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def names(folder: Path) -> set[str]:
    return {path.relative_to(folder).as_posix() for path in folder.rglob("*") if path.is_file()}


def refusal(folder: Path, version: str = "13.4") -> str:
    with pytest.raises(RedisHaError) as caught:
        find_project(folder, version)
    assert "\n" not in str(caught.value)
    return str(caught.value)


def test_code_is_copied_without_packages_files_and_logs(folder: Path, tmp_path: Path) -> None:
    project, copy = find_project(folder, "13.4"), tmp_path / "copy"
    before = {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}
    copy_code(project, copy)
    expected = {*FILES, "config/system/project.php"} - {"config/system/additional.php"}
    assert names(copy) == expected
    assert (copy / "config/sites/main/config.yaml").read_text() == "base: /\n"
    assert {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()} == before


def test_another_web_folder_and_settings_of_typo3_11_get_their_present_places(
    folder: Path, tmp_path: Path
) -> None:
    extra = {"extra": {"typo3/cms": {"web-dir": "web"}}, "config": {"vendor-dir": "lib"}}
    settings = "web/typo3conf/LocalConfiguration.php"
    write(folder, {"composer.json": json.dumps(extra), settings: "<?php", "lib/a.php": ""})
    write(folder, {"web/robots.txt": "", "web/fileadmin/b.jpg": ""})
    copy_code(Project(folder), tmp_path / "copy")
    write_composer_files(Project(folder), tmp_path / "copy")
    assert names(tmp_path / "copy") >= {"public/robots.txt", "config/system/settings.php"}
    assert not {"lib/a.php", "public/fileadmin/b.jpg"} & names(tmp_path / "copy")
    definition = json.loads((tmp_path / "copy/composer.json").read_text())
    assert definition == {"extra": {"typo3/cms": {"web-dir": "public"}}, "config": {}}


def test_links_out_of_the_project_become_files(folder: Path, tmp_path: Path) -> None:
    write(tmp_path, {"shared/.env": "KEY=2", "shared/texts/a.txt": ""})
    (folder / ".env").unlink()
    (folder / ".env").symlink_to("../shared/.env")
    (folder / "texts").symlink_to("../shared/texts")
    (folder / "same.json").symlink_to("composer.json")
    (folder / "broken").symlink_to("nowhere")
    copy_code(Project(folder), tmp_path / "releases/1")
    copy = tmp_path / "releases/1"
    assert (copy / ".env").read_text() == "KEY=2"
    assert not (copy / ".env").is_symlink()
    assert (copy / "texts/a.txt").is_file()
    assert (copy / "same.json").is_symlink()
    assert not (copy / "broken").exists()


def test_packages_beside_the_project_are_found_from_its_copy(folder: Path, tmp_path: Path) -> None:
    dist = {"type": "path", "url": "../packages/acme"}
    lock = {"packages": [*LOCK["packages"], {"name": "acme/site", "dist": dist}]}
    write(folder, {"composer.lock": json.dumps(lock)})
    write(tmp_path / "extension", {"composer.json": '{"name": "own/extension"}'})
    copy = tmp_path / "copy"
    copy.mkdir()
    write_composer_files(Project(folder), copy, {"own/extension": tmp_path / "extension"})
    packages = json.loads((copy / "composer.lock").read_text())["packages"]
    urls = {package["name"]: package.get("dist", {}).get("url") for package in packages}
    assert urls == {
        "typo3/cms-core": None,
        "acme/site": str(tmp_path / "packages/acme"),
        "own/extension": str(tmp_path / "extension"),
    }
    assert json.loads((copy / "composer.json").read_text())["require"] == {"own/extension": "*"}


@pytest.mark.parametrize(
    ("version", "reason"),
    [
        ("v11.5.40", "has TYPO3 11.5; 12.4, 13.4, 14.3 are supported"),
        ("v12.4.1", 'has TYPO3 12.4: set `typo3.version = "12.4"` in the inventory'),
        ("dev-main", "has TYPO3 dev-main; "),
        (None, "has no typo3/cms-core; "),
    ],
)
def test_other_versions_are_refused(version: str | None, reason: str, folder: Path) -> None:
    packages = [{"name": "typo3/cms-core", "version": version}] if version else []
    write(folder, {"composer.lock": json.dumps({"packages": packages})})
    assert reason in refusal(folder)


def test_incomplete_projects_are_refused_with_the_way_on(folder: Path, tmp_path: Path) -> None:
    assert refusal(tmp_path / "nosuch").endswith("nosuch: no such folder")
    assert refusal(tmp_path) == f"{tmp_path}: no composer.json; use {folder}"
    (folder / "config/sites/main/config.yaml").unlink()
    assert refusal(folder).endswith("no site configuration in config/sites")
    (folder / "composer.lock").write_text("<<<<<<< HEAD")
    assert "composer.lock: not valid JSON" in refusal(folder)
    (folder / "composer.lock").unlink()
    assert "no composer.lock; `composer update` writes it" in refusal(folder)


def test_an_unreadable_file_is_named(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(path: Path) -> bytes:
        raise PermissionError(13, "Permission denied", str(path))

    monkeypatch.setattr(Path, "read_bytes", refuse)  # root can read every file
    with pytest.raises(RedisHaError, match=r"/\.env: Permission denied"):
        Project(folder).digest()


def test_digest_changes_with_the_code_only(folder: Path) -> None:
    digest = Project(folder).digest()
    write(folder, {"var/log/b.log": "", "public/fileadmin/b.jpg": ""})
    assert Project(folder).digest() == digest
    write(folder, {".env": "KEY=3"})
    assert Project(folder).digest() != digest


def test_languages_from_an_extension_of_the_project_get_paths(folder: Path, tmp_path: Path) -> None:
    languages = "packages/site/Configuration/Languages.yaml"
    imports = "imports: [resource: 'EXT:acme/Configuration/Languages.yaml']"
    files = {
        "config/sites/main/config.yaml": imports,
        "packages/site/composer.json": '{"extra": {"typo3/cms": {"extension-key": "acme"}}}',
        "packages/site/Tests/composer.json": "broken",
        languages: "languages: [{languageId: 1, locale: fr_FR, base: 'https://fr.acme.example/'}]",
    }
    write(folder, files)
    copy_code(Project(folder), tmp_path / "copy")
    assert "base: /fr/" in (tmp_path / "copy" / languages).read_text()
    assert (folder / languages).read_text() == files[languages]
