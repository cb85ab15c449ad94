"""A custom project on the web node: its code, its database and its files.

Everything is checked and built on this machine. The node has no access to the original.
"""

import gzip
import json
import os
import re
import tarfile
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass
from functools import cache
from hashlib import file_digest, sha256
from pathlib import Path
from typing import IO

from redis_ha import input_files, proc
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.typo3 import extension
from redis_ha.optional.typo3.composer import run_composer
from redis_ha.optional.typo3.project import dump
from redis_ha.optional.typo3.project.source import (
    JSON,
    LOCK,
    Project,
    copy_code,
    find_project,
    write_composer_files,
)
from redis_ha.optional.typo3.role import STATE_FOLDER, Typo3, asks_sentinels
from redis_ha.optional.web.role import ACCOUNT, NGINX_ACCOUNT, SITE
from redis_ha.providers import Log
from redis_ha.text import last_line, shorten

UPLOADED = f"{STATE_FOLDER}/project"
"""The code and the dump on the node, until they are installed."""
FILES = f"{SITE}/public/fileadmin"
STATES = ("source", "code", "database")
"""Files with digests in `STATE_FOLDER`: of the inventory's settings, and of what is installed."""
ADDRESS = re.compile(r"(?P<url>\w[\w+.-]*://\S+?|[\w.-]+@[\w.-]+:\S+?)(?:#(?P<branch>\S+))?")
"""The address of a Git repository, with a branch or a tag after `#`."""
GIT_S = 300
MADE_BY_TYPO3 = ("_processed_/", "_temp_/")
"""Files below `fileadmin` that the copy may have created itself."""
FAILED = re.compile(r"^(\S+) +(\S+).*?(?:requires \S+ \((.*?)\))? +(?:failed|missing)\s*$")
"""A line of `composer check-platform-reqs` about what is missing."""


@dataclass(frozen=True)
class Sources:
    """The places of the project on this machine."""

    project: Path
    database: Path
    files: Path | None
    after_import: Path | None


@dataclass(frozen=True)
class Dump:
    """A dump that MariaDB can load.

    Args:
        stamp: path, size and time of the original, and the revision of the conversion.
        digest: of the converted dump.
        collations: the collations that were replaced.
    """

    stamp: str
    digest: str
    collations: tuple[str, ...]


def obstacle(environment: Environment, node: Node) -> str | None:
    """Return why the project cannot be copied, None if it can, or is there already."""
    if not node.is_machine:
        return (
            "typo3.project: local nodes have no MariaDB; use containers (`--provider docker`) or "
            "virtual machines"
        )
    if is_installed(environment, node):
        return None
    try:
        _require_platform(node, _checked_project(environment))
    except RedisHaError as error:
        return str(error)
    return None


def require_sources(environment: Environment) -> None:
    """Check the project before the first nodes of an environment are created.

    Raises:
        RedisHaError: it cannot be copied.
    """
    was_checked = _converted(environment).with_suffix(".json").exists()
    if environment.topology.table(Typo3).project and not was_checked:
        _checked_project(environment)


def _checked_project(environment: Environment) -> Project:
    """Return the project after all checks that need no node."""
    places = _sources(environment)
    project = _project(environment, places)
    _local_files(places.files or project.uploads)
    _after_import(places)
    _prepare_dump(environment, places.database)
    return project


def is_installed(environment: Environment, node: Node) -> bool:
    """Return True if the node has the inventory's project.

    Later changes of the project do not count: `typo3.sync` copies them.
    """
    return _states(node)["source"] == _source_digest(environment)


def request_sync(node: Node) -> None:
    """Let the next run compare the project with its copy, and update the copy."""
    node.run("rm", "-f", f"{STATE_FOLDER}/source", sudo=True)


def payload(
    environment: Environment, node: Node, log: Log, *, is_check: bool
) -> Iterator[tuple[str, bytes]]:
    """Yield the small files for the set-up, after the code, the dump and the files are copied."""
    states = _states(node)
    new = {"source": _source_digest(environment)}
    if states["source"] == new["source"]:
        new = states
    else:
        places = _sources(environment)
        project = _project(environment, places)
        converted = _prepare_dump(environment, places.database)
        script = _after_import(places)
        new["code"] = _code_digest(environment, project, places)
        new["database"] = sha256(f"{converted.digest}{script}".encode()).hexdigest()
        yield from ((f"after-import{name}", text.encode()) for name, text in script.items())
        if not is_check:
            node.run("mkdir", "-p", "-m", "700", UPLOADED, sudo=True)
            if new["code"] != states["code"]:
                _send_code(environment, node, project, places, log)
            if new["database"] != states["database"]:
                _send_dump(environment, node, places, converted, log)
            if _send_files(node, places.files or project.uploads, log):
                yield "project/files", b""
    yield "version", f"{environment.topology.table(Typo3).version}\n".encode()
    yield from ((f"project/{name}", f"{new[name]}\n".encode()) for name in STATES)


def _states(node: Node) -> dict[str, str]:
    paths = {name: f"{STATE_FOLDER}/{name}" for name in STATES}
    texts = node.read(*paths.values())
    return {name: (texts[path] or "").strip() for name, path in paths.items()}


def _source_digest(environment: Environment) -> str:
    """Return a digest of the project's settings, which decides whether `up` installs it."""
    site = environment.topology.table(Typo3)
    values = (site.version, site.project, site.database, site.files, site.after_import)
    return sha256(json.dumps([*values, asks_sentinels(environment.topology)]).encode()).hexdigest()


def _sources(environment: Environment) -> Sources:
    """Return the paths that the inventory refers to.

    Raises:
        RedisHaError: the repository of the project cannot be read.
    """
    site, folder = environment.topology.table(Typo3), environment.topology.path.parent

    def place(text: str) -> Path:
        return (folder / Path(text).expanduser()).resolve()

    if address := ADDRESS.fullmatch(site.project):
        clone = environment.folder / "project" / "clone"
        project = _clone(address["url"], address["branch"] or "HEAD", clone)
    else:
        project = place(site.project)
    return Sources(
        project=project,
        database=place(site.database),
        files=place(site.files) if site.files else None,
        after_import=place(site.after_import) if site.after_import else None,
    )


@cache
def _clone(url: str, branch: str, folder: Path) -> Path:
    """Copy the newest commit of a Git repository; return its folder."""
    folder.mkdir(parents=True, exist_ok=True)
    variables = os.environ | {"GIT_TERMINAL_PROMPT": "0"}
    for args in (
        ("init", "--quiet"),
        ("fetch", "--quiet", "--depth=1", "--", url, branch),
        ("reset", "--quiet", "--hard", "FETCH_HEAD"),
        ("clean", "--quiet", "-ffdx"),
    ):
        result = proc.run("git", *args, cwd=folder, env=variables, check=False, timeout_s=GIT_S)
        if not result.ok:
            reason = shorten(last_line(result.stderr))
            raise RedisHaError(f"typo3.project: {shorten(url)}: {reason}")
    return folder


def _project(environment: Environment, places: Sources) -> Project:
    version = environment.topology.table(Typo3).version
    try:
        project = find_project(places.project, version)
        project.digest(_others(places))
    except RedisHaError as error:
        raise RedisHaError(f"typo3.project: {error}") from None
    return project


def _others(places: Sources) -> set[Path]:
    """Return the files in the project's folder that do not belong to its code."""
    return {path for path in (places.database, places.files, places.after_import) if path}


def _after_import(places: Sources) -> dict[str, str]:
    """Return the script for the imported data by its suffix; empty without one."""
    path = places.after_import
    if not path:
        return {}
    try:
        text = input_files.read_text(path, input_files.AFTER_IMPORT)
    except input_files.Unreadable as error:
        raise RedisHaError(f"typo3.after_import: {error}") from None
    return {".sql" if path.suffix.lower() == ".sql" else "": text}


def _prepare_dump(environment: Environment, path: Path) -> Dump:
    """Convert a dump, unless that was done before; return its digest.

    Raises:
        RedisHaError: it cannot be loaded.
    """
    target, record = _converted(environment), _converted(environment).with_suffix(".json")
    try:
        info = path.stat()
        stamp = f"{path} {info.st_size} {info.st_mtime_ns} {dump.REVISION}"
        if record.exists() and (known := json.loads(record.read_text()))["stamp"] == stamp:
            return Dump(stamp, known["digest"], tuple(known["collations"]))
        target.parent.mkdir(parents=True, exist_ok=True)
        with target.open("wb") as file, gzip.GzipFile("", "wb", 1, file, mtime=0) as packed:
            collations = dump.convert_dump(path, packed)
    except OSError as error:
        raise RedisHaError(f"typo3.database: {path}: {error.strerror}") from None
    except RedisHaError as error:
        target.unlink(missing_ok=True)
        raise RedisHaError(f"typo3.database: {path}: {error}") from None
    with target.open("rb") as content:
        result = Dump(stamp, file_digest(content, "sha256").hexdigest(), collations)
    record.write_text(json.dumps(asdict(result)))
    return result


def _converted(environment: Environment) -> Path:
    return environment.folder / "project" / "dump.gz"


def _require_platform(node: Node, project: Project) -> None:
    """Check the node's PHP and its extensions, if they are installed already.

    Raises:
        RedisHaError: the packages of the project need others.
    """
    files = {name: (project.folder / name).read_bytes() for name in (JSON, LOCK)}
    with node.upload(files) as folder:
        command = ("composer", "check-platform-reqs", "--lock", "--no-dev", "--no-ansi")
        options = (f"--working-dir={folder}", "--no-interaction", "--no-plugins")
        result = node.run("env", "COMPOSER_ALLOW_SUPERUSER=1", *command, *options, check=False)
    missing = [match for line in result.stdout.splitlines() if (match := FAILED.match(line))]
    if missing:
        texts = [
            f"{name} {wanted or ''} (found {found})"
            for name, found, wanted in (match.groups() for match in missing)
        ]
        raise RedisHaError(f"typo3.project: {node.name} is missing {', '.join(texts)}")


def _code_digest(environment: Environment, project: Project, places: Sources) -> str:
    checksum = sha256(project.digest(_others(places)).encode())
    if asks_sentinels(environment.topology):
        for name, content in extension.files():
            checksum.update(f"{name}\0".encode() + content)
    return checksum.hexdigest()


def _send_code(
    environment: Environment, node: Node, project: Project, places: Sources, log: Log
) -> None:
    """Build a copy of the project with its packages, and send it."""
    folder = environment.folder / "project"
    log(f"{node.name}: installing the packages of {project.folder}")
    copy_code(project, folder / "site", _others(places))
    write_composer_files(project, folder / "site", _more_packages(environment, folder))
    # No script of the project runs on this machine: its settings may lead to other systems.
    run_composer(
        folder / "site",
        *("install", "--no-dev", "--no-scripts", "--no-progress", "--optimize-autoloader"),
        "--ignore-platform-reqs",
        variables={"COMPOSER_MIRROR_PATH_REPOS": "1", "TYPO3_SKIP_ASSET_PUBLISH": "1"},
    )
    log(f"{node.name}: copying the code")
    code = f"{UPLOADED}/code"
    node.run("rm", "-rf", code, sudo=True)
    node.run("mkdir", code, sudo=True)
    _send(node, [(folder / "site", ".")], code)


def _more_packages(environment: Environment, folder: Path) -> dict[str, Path]:
    """Write the packages of redis-ha that the site needs; return their folders by name."""
    if not asks_sentinels(environment.topology):
        return {}
    target = folder / extension.KEY
    for name, content in extension.files():
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        (target / name).write_bytes(content)
    return {extension.PACKAGE: target}


def _send_dump(
    environment: Environment, node: Node, places: Sources, converted: Dump, log: Log
) -> None:
    path = _converted(environment)
    if not path.exists():  # it was sent before
        path.with_suffix(".json").unlink()
        _prepare_dump(environment, places.database)
    if converted.collations:
        names = ", ".join(converted.collations)
        log(f"{node.name}: MariaDB does not support {names}; using a similar collation")
    log(f"{node.name}: copying {places.database.name}")
    _send(node, [(path, "dump.gz")], UPLOADED)
    path.unlink()


def _local_files(folder: Path | None) -> dict[str, Path]:
    """Return the files of editors by their name; links are followed.

    Raises:
        RedisHaError: one is not readable.
    """
    files: dict[str, Path] = {}
    if folder is None:
        return files
    try:
        for root, folders, names in os.walk(folder, onerror=_raise, followlinks=True):
            ancestors = {Path(root).resolve(), *Path(root).resolve().parents}
            folders[:] = [
                name for name in folders if (Path(root) / name).resolve() not in ancestors
            ]
            for path in (Path(root) / name for name in names):
                if not path.is_file():
                    continue
                if not os.access(path, os.R_OK):
                    raise PermissionError(0, "Permission denied", str(path))
                files[path.relative_to(folder).as_posix()] = path
    except OSError as error:
        raise RedisHaError(f"typo3.files: {error.filename}: {error.strerror}") from None
    return files


def _raise(error: OSError) -> None:
    raise error


def _send_files(node: Node, folder: Path | None, log: Log) -> bool:
    """Send new and changed files, and remove those that are gone; return True if there were any."""
    if folder is None:  # files of the copy stay
        return False
    local = _local_files(folder)
    listed = node.run("find", FILES, "-type", "f", "-printf", r"%s %T@ %P\n", sudo=True).stdout
    remote = dict(_listed_files(listed))
    changed = {
        name: path
        for name, path in local.items()
        if remote.get(name) != (path.stat().st_size, int(path.stat().st_mtime))
    }
    gone = [name for name in remote if name not in local and not name.startswith(MADE_BY_TYPO3)]
    if changed:
        size_mb = sum(path.stat().st_size for path in changed.values()) / 1e6
        log(f"{node.name}: copying {len(changed)} files ({size_mb:.0f} MB)")
        _send(node, [(path, name) for name, path in changed.items()], FILES, is_public=True)
    if gone:
        log(f"{node.name}: removing {len(gone)} files that the project no longer has")
        with node.upload({"gone": "".join(f"{name}\0" for name in gone).encode()}) as upload:
            command = f'cd "$1" && xargs -0 rm -f -- <"{upload}/gone"'
            node.run("bash", "-c", command, "bash", FILES, sudo=True)
    return bool(changed or gone)


def _listed_files(output: str) -> Iterator[tuple[str, tuple[int, int]]]:
    for line in output.splitlines():
        size, time_s, name = line.split(" ", 2)
        yield name, (int(size), int(float(time_s)))


def _send(
    node: Node, paths: Iterable[tuple[Path, str]], folder: str, *, is_public: bool = False
) -> None:
    """Send files and folders to a folder of the node, as a stream of any size.

    Args:
        paths: each with its name there.
        is_public: they belong to the site, and the web server reads them; otherwise to root.
    """

    def owned(info: tarfile.TarInfo) -> tarfile.TarInfo:
        info.uid = info.gid = 0
        info.uname, info.gname = (ACCOUNT, NGINX_ACCOUNT) if is_public else ("root", "root")
        info.mode = 0o640 if is_public else 0o755 if info.isdir() or info.mode & 0o100 else 0o644
        return info

    def write(stream: IO[bytes]) -> None:
        with tarfile.open(fileobj=stream, mode="w|", dereference=is_public) as archive:
            for path, name in paths:
                archive.add(path, name, filter=owned)

    command = ("tar", "-xi", "--no-overwrite-dir", "-f", "-", "-C", folder)
    node.feed(write, *command, sudo=True).checked(node.name)
