"""A team's own TYPO3 project: check its folder, and make a copy that runs elsewhere."""

import json
import os
import re
import shutil
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass
from functools import cached_property
from hashlib import sha256
from pathlib import Path
from typing import Any

from redis_ha import input_files
from redis_ha.errors import RedisHaError
from redis_ha.optional.typo3.project.bases import localise_bases
from redis_ha.optional.typo3.versions import VERSIONS
from redis_ha.text import shorten

JSON, LOCK = "composer.json", "composer.lock"
CORE = "typo3/cms-core"
CMS = "typo3/cms"
"""The key for TYPO3's folders below `extra` in composer.json."""
WEB, VENDOR = "public", "vendor"
"""The folders of the copy."""
SITES, SYSTEM = "config/sites", "config/system"
SETTINGS, ADDITIONAL, PROJECT = (
    f"{SYSTEM}/{name}.php" for name in ("settings", "additional", "project")
)
"""The settings of TYPO3, and the name that the project's `additional.php` has in the copy."""
OLD_SETTINGS = {
    "typo3conf/LocalConfiguration.php": SETTINGS,
    "typo3conf/AdditionalConfiguration.php": ADDITIONAL,
}
"""The places of TYPO3 11 and older, below the web folder. TYPO3 12 and 13 still accept them."""
UNNEEDED = frozenset({".git", ".ddev", ".idea", ".vscode", "node_modules"})
"""Folders that no copy needs, anywhere in the project."""
MADE = ("_assets", "fileadmin", "typo3", "typo3temp", "index.php")
"""What TYPO3 and Composer create in the web folder, and the files of editors."""
FIRST_VERSION = re.compile(r"v?(\d+\.\d+)\.")


@dataclass(frozen=True)
class Project:
    """The folder of a Composer project with TYPO3."""

    folder: Path

    @cached_property
    def definition(self) -> Mapping[str, Any]:
        """Return its composer.json."""
        return self._read(JSON)

    @cached_property
    def lock(self) -> Mapping[str, Any]:
        """Return its composer.lock."""
        return self._read(LOCK)

    def _read(self, name: str) -> Mapping[str, Any]:
        path = self.folder / name
        try:
            content = json.loads(input_files.read_text(path, input_files.SETTINGS))
        except ValueError as error:
            raise RedisHaError(f"{path}: not valid JSON: {shorten(str(error))}") from None
        if not isinstance(content, dict):
            raise RedisHaError(f"{path}: not a JSON object")
        return content

    @cached_property
    def version(self) -> str:
        """Return the version of TYPO3 in its lock, such as 13.4; empty if it has none."""
        packages = self.lock.get("packages", [])
        versions = [package["version"] for package in packages if package["name"] == CORE]
        match = FIRST_VERSION.match(versions[0]) if versions else None
        return match[1] if match else "".join(versions)

    @property
    def web(self) -> str:
        """Return its web folder."""
        return str(self.extra.get("web-dir", WEB)).strip("/") or "."

    @property
    def extra(self) -> Mapping[str, Any]:
        """Return the settings for TYPO3 in its composer.json."""
        return dict(dict(self.definition.get("extra") or {}).get(CMS, {}))

    @property
    def uploads(self) -> Path | None:
        """Return its folder `fileadmin`, None without one."""
        path = self.folder / self.web / "fileadmin"
        return path if path.is_dir() else None

    def files(self, without: Collection[Path] = ()) -> Iterator[Path]:
        """Yield the files of its code, relative to its folder.

        Args:
            without: more files and folders to leave out.
        """
        vendor = self.definition.get("config", {}).get("vendor-dir", VENDOR)
        made = (VENDOR, str(vendor), "var", *(f"{self.web}/{name}" for name in MADE))
        skipped = {*(self.folder / name for name in made), *without}
        for root, folders, names in os.walk(self.folder, onerror=_raise, followlinks=False):
            parent = Path(root)
            links = [name for name in folders if (parent / name).is_symlink()]
            folders[:] = sorted(
                name
                for name in folders
                if name not in UNNEEDED and parent / name not in skipped and name not in links
            )
            for name in sorted([*names, *links]):
                if (path := parent / name) not in skipped and name not in UNNEEDED:
                    yield path.relative_to(self.folder)

    def digest(self, without: Collection[Path] = ()) -> str:
        """Return a digest of its code.

        Raises:
            RedisHaError: a file is not readable.
        """
        checksum = sha256()
        for path in self.files(without):
            full = self.folder / path
            try:
                content = os.fsencode(full.readlink()) if full.is_symlink() else full.read_bytes()
            except OSError as error:
                raise RedisHaError(f"{full}: {error.strerror}") from None
            checksum.update(os.fsencode(path) + b"\0" + sha256(content).digest())
        return checksum.hexdigest()


def _raise(error: OSError) -> None:
    raise RedisHaError(f"{error.filename}: {error.strerror}")


def find_project(folder: Path, version: str) -> Project:
    """Return the project in a folder.

    Args:
        version: the version of TYPO3 in the inventory.

    Raises:
        RedisHaError: there is none that can be copied.
    """
    if not folder.is_dir():
        raise RedisHaError(f"{folder}: no such folder")
    if not (folder / JSON).is_file():
        raise RedisHaError(f"{folder}: no {JSON}{_other_folder(folder)}")
    if not (folder / LOCK).is_file():
        raise RedisHaError(f"{folder}: no {LOCK}; `composer update` writes it")
    project = Project(folder)
    found = project.version
    if found not in VERSIONS:
        problem = f"TYPO3 {found}" if found else f"no {CORE}"
        raise RedisHaError(f"{folder}/{LOCK}: has {problem}; {', '.join(VERSIONS)} are supported")
    if found != version:
        raise RedisHaError(f'has TYPO3 {found}: set `typo3.version = "{found}"` in the inventory')
    if not any((folder / SITES).glob("*/config.yaml")):
        raise RedisHaError(f"{folder}: no site configuration in {SITES}")
    return project


def _other_folder(folder: Path) -> str:
    """Return a hint about the folder that contains the project."""
    parents = sorted(path.parent.name for path in folder.glob(f"*/{LOCK}"))
    if parents:
        return f"; use {' or '.join(str(folder / name) for name in parents)}"
    is_classic = (folder / "typo3/sysext").is_dir() or (folder / "typo3_src").exists()
    return ": only Composer projects can be copied" if is_classic else ""


def copy_code(project: Project, target: Path, without: Collection[Path] = ()) -> None:
    """Replace a copy of the project's code, and adapt it to another machine.

    Packages are reinstalled: Composer would keep old code of the project's own packages.
    Its web folder becomes `public`, its sites get local addresses, and its `additional.php` another
    name, so that other settings can follow.
    """
    if target.exists():
        shutil.rmtree(target)
    for path in project.files(without):
        copy = target / _new_place(path, project.web)
        copy.parent.mkdir(parents=True, exist_ok=True)
        _copy(project, path, copy)
    for old, new in OLD_SETTINGS.items():
        if (target / WEB / old).is_file() and not (target / new).exists():
            (target / SYSTEM).mkdir(parents=True, exist_ok=True)
            (target / WEB / old).rename(target / new)
    if (target / ADDITIONAL).exists():
        (target / ADDITIONAL).rename(target / PROJECT)
    (target / SYSTEM / "redis.local.php").unlink(missing_ok=True)  # the copy has a Redis of its own
    localise_bases(target, (target / SITES).glob("*/config.yaml"), _extensions(target))


def _extensions(folder: Path) -> dict[str, Path]:
    """Return the folders of the extensions in a copy, by their keys."""
    packages = {}
    for path in folder.rglob(JSON):
        package = Project(path.parent)
        with suppress(RedisHaError):  # not every file of that name belongs to a package
            packages[package.extra.get("extension-key", "")] = package.folder
    return packages


def _new_place(path: Path, web: str) -> Path:
    """Return the place of a file in the copy, whose web folder is `public`."""
    return WEB / path.relative_to(web) if web != "." and path.is_relative_to(web) else path


def _copy(project: Project, path: Path, target: Path) -> None:
    """Copy a file. A link stays a link if it points to another file of the project."""
    source, folder = project.folder / path, project.folder.resolve()
    is_inside = source.is_symlink() and source.resolve().is_relative_to(folder)
    if is_inside and not source.readlink().is_absolute():
        target.symlink_to(source.readlink())
    elif source.is_dir():
        shutil.copytree(source, target, ignore=shutil.ignore_patterns(*UNNEEDED))
    elif source.exists():  # not a broken link
        shutil.copy2(source, target)


def write_composer_files(
    project: Project, target: Path, more: Mapping[str, Path] | None = None
) -> None:
    """Write composer.json and composer.lock of a copy, so that `composer install` works there.

    Args:
        more: folders of packages to install besides the locked ones, by name.
    """
    definition = deepcopy(dict(project.definition))
    definition.setdefault("extra", {}).setdefault(CMS, {})["web-dir"] = WEB
    for key in ("vendor-dir", "bin-dir"):
        definition.get("config", {}).pop(key, None)
    lock = deepcopy(dict(project.lock))
    for package in [*lock["packages"], *lock.get("packages-dev", [])]:
        dist = package.get("dist") or {}
        is_outside = dist.get("type") == "path" and dist["url"].startswith("../")
        if is_outside:
            dist["url"] = str((project.folder / dist["url"]).resolve())
    for name, folder in (more or {}).items():
        definition.setdefault("require", {})[name] = "*"
        package = json.loads((folder / JSON).read_text(encoding="utf-8"))
        lock["packages"] = [other for other in lock["packages"] if other["name"] != name]
        lock["packages"].append({**package, "dist": {"type": "path", "url": str(folder)}})
    for name, content in ((JSON, definition), (LOCK, lock)):
        (target / name).write_text(json.dumps(content, indent=4) + "\n", encoding="utf-8")
