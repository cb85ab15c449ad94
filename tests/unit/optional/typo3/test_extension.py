"""The package of the TYPO3 extension."""

import json
import shutil
import subprocess
from pathlib import Path
from zipfile import ZipFile

import pytest

from redis_ha.optional.typo3 import extension


def test_package_has_every_file_of_the_extension() -> None:
    command = ("git", "ls-files", "--", ".", f":!{extension.LIBRARY_FOLDER}")
    tracked = subprocess.check_output(command, cwd=extension.SOURCE, text=True).splitlines()
    assert dict(extension.files()).keys() >= {*tracked, "Sentinel/Client.php"}


def test_typo3_14_needs_no_ext_emconf_in_classic_mode() -> None:
    package = json.loads(dict(extension.files())["composer.json"])
    assert package["version"]
    assert package["extra"]["typo3/cms"]["Package"] == {"providesPackages": {}}


def test_bytes_depend_on_the_sources_alone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    expected = extension.build(tmp_path / "first").read_bytes()
    source = shutil.copytree(extension.SOURCE, tmp_path / "source", copy_function=shutil.copyfile)
    (source / "Classes" / "Setup.php~").touch()
    readme = source / "README.md"
    readme.write_bytes(readme.read_bytes().replace(b"\n", b"\r\n"))
    readme.chmod(0o700)
    monkeypatch.setattr(extension, "SOURCE", source)
    assert extension.build(tmp_path / "second").read_bytes() == expected


def test_the_web_server_may_read_all_files(tmp_path: Path) -> None:
    with ZipFile(extension.build(tmp_path)) as archive:
        assert {entry.external_attr >> 16 for entry in archive.infolist()} == {0o100644}


def test_a_changed_file_gets_another_time(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def times() -> set[tuple[str, tuple[int, ...]]]:
        with ZipFile(extension.build(tmp_path)) as archive:
            return {(entry.filename, entry.date_time) for entry in archive.infolist()}

    before = times()
    source = shutil.copytree(extension.SOURCE, tmp_path / "source")
    (source / "Classes/Setup.php").write_text("<?php")
    monkeypatch.setattr(extension, "SOURCE", source)
    assert [name for name, _ in times() - before] == ["Classes/Setup.php"]
