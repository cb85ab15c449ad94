"""Packages, files and template variables of a TYPO3 site."""

import json
import os
import re
import shutil
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory

from redis_ha import proc
from redis_ha.errors import CommandFailed, ProviderError, RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.typo3 import extension
from redis_ha.optional.typo3 import service as typo3_service
from redis_ha.optional.typo3 import settings as typo3_settings
from redis_ha.optional.typo3.composer import ComposerFailed, run_composer
from redis_ha.optional.typo3.project import install as project_install
from redis_ha.optional.typo3.role import (
    EDITOR,
    LOCKS,
    NAME,
    PACKAGE,
    PHP_PACKAGES,
    SOURCES,
    STATE_FOLDER,
    VISITOR,
    Typo3,
    asks_sentinels,
)
from redis_ha.optional.typo3.versions import VERSIONS
from redis_ha.optional.web import provision as web_provision
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.role import ACCOUNT
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.provision import hooks
from redis_ha.secrets import KINDS
from redis_ha.templates import read_source
from redis_ha.text import bracketed, shorten

REPOSITORY_VARIABLE = "REDIS_HA_COMPOSER_REPOSITORY"
REGISTRY = "Composer's registry"
REPOSITORY_TYPES = {
    ".git": "vcs",
    "HEAD": "vcs",
    "composer.json": "path",
    "packages.json": "composer",
    "*.zip": "artifact",
}
"""The type of a Composer repository, by a file in its folder."""
PLUGINS = ("typo3/cms-composer-installers", "typo3/class-alias-loader")
"""Composer plugins of TYPO3."""
CORE_PACKAGE = "typo3/cms-core"
NAMES = ("backend", "extbase", "extensionmanager", "fluid", "frontend", "install")
REQUIRED_PACKAGES = tuple(f"typo3/cms-{name}" for name in NAMES)
"""The packages that every site needs besides the core. TYPO3 14 cannot be installed without them,
and in TYPO3 12 the command `extension:setup` belongs to the extension manager."""
SITE_PACKAGE = "redis-ha/site-package"
EXTENSIONS = (
    *("felogin", "filelist", "fluid-styled-content", "lowlevel", "rte-ckeditor", "scheduler"),
)
COMPOSER_TIMEOUT_S = 60
ADVISORIES = "affected by security advisories"
"""Part of Composer's reason for a version with known vulnerabilities, which it does not install."""
TOO_SLOW = f"Composer took more than {COMPOSER_TIMEOUT_S} s"
DIGEST, INSTALLED = f"{STATE_FOLDER}/digest", f"{STATE_FOLDER}/version"
REPOSITORIES = f"{STATE_FOLDER}/repositories"
EXTENSION = "extension"
"""The folder below `REPOSITORIES` with the extension that asks the Sentinels."""
LAST_WITH_SESSIONS = 13
"""Newer versions hash sessions differently: an upgrade from this one logs out all users."""


@dataclass(frozen=True)
class Repository:
    """A repository of Composer.

    Args:
        kind: Composer's type.
        url: an address, or the path of a folder.
        folder: the folder, if it is on this machine.
        is_copied: Composer copies the package from its folder, instead of a link to it.
    """

    kind: str
    url: str
    folder: Path | None = None
    is_copied: bool = False

    def as_json(self) -> dict[str, object]:
        """Return its entry in composer.json."""
        # Composer would request the path of a package list over HTTP.
        is_local_list = self.kind == "composer" and self.url.startswith("/")
        url = f"file://{self.url}" if is_local_list else self.url
        options = {"options": {"symlink": False}} if self.is_copied else {}
        return {"type": self.kind, "url": url, **options}


def repositories(text: str | None = None) -> tuple[Repository, ...]:
    """Return the repositories of the environment variable, none for Composer's registry.

    Raises:
        RedisHaError: an entry is neither an address nor a folder with packages.
    """
    value = os.environ.get(REPOSITORY_VARIABLE, "") if text is None else text
    return tuple(map(_repository, value.split()))


def _repository(entry: str) -> Repository:
    if "://" in entry:
        return Repository("vcs" if entry.endswith(".git") else "composer", entry)
    folder = Path(entry).expanduser().resolve()
    for pattern, kind in REPOSITORY_TYPES.items():
        if any(folder.glob(pattern)):
            return Repository(kind, str(folder), folder)
    problem = "contains no packages" if folder.is_dir() else "is not a folder"
    raise RedisHaError(f"{REPOSITORY_VARIABLE}: {shorten(entry)} {problem}")


def project_files(required: Mapping[str, str], sources: tuple[Repository, ...]) -> str:
    """Return the composer.json of a site with these packages, from these repositories only."""
    registry: list[dict[str, object]] = [{"packagist.org": False}] if sources else []
    content = {
        "name": "redis-ha/site",
        "type": "project",
        "license": "proprietary",
        "repositories": [source.as_json() for source in sources] + registry,
        "require": dict(required),
        "config": {"allow-plugins": dict.fromkeys(PLUGINS, True), "sort-packages": True},
    }
    return json.dumps(content, indent=4) + "\n"


def packages_obstacle(version: str) -> str | None:
    """Return why a version of TYPO3 cannot be installed, None if it can."""
    return _packages_obstacle(version, os.environ.get(REPOSITORY_VARIABLE, ""))


@cache
def _packages_obstacle(version: str, variable: str) -> str | None:
    if not shutil.which("composer"):
        return "Composer is not installed on this machine (Debian: `apt-get install composer`)"
    try:
        sources = repositories(variable)
    except RedisHaError as error:  # only the site is missing then
        return str(error)
    if _lacks_zip(sources):
        return "PHP cannot read zip files on this machine (Debian: `apt-get install php-zip`)"
    reason = _composer_error(sources, {}, "show", "--all", CORE_PACKAGE, f"{version}.*")
    if reason is None:
        return None
    if "not found" in reason:
        reason = f"has no TYPO3 {version}"
    urls = " ".join(source.url for source in sources) or REGISTRY
    return f"{urls}: {reason}; set {REPOSITORY_VARIABLE} to another repository"


def _lacks_zip(sources: Iterable[Repository]) -> bool:
    """Return True if PHP's `zip` extension is missing, and Composer cannot use `unzip` instead."""
    if shutil.which("unzip") and not any(source.kind == "artifact" for source in sources):
        return False
    return not proc.run("php", "-r", "exit((int) !extension_loaded('zip'));", check=False).ok


def package_conflict(required: Mapping[str, str], own: Path, *, is_elsewhere: bool) -> str | None:
    """Return why the packages cannot be installed together, None if they can.

    Args:
        own: the folder of this project's package.
        is_elsewhere: whether the site runs with the PHP of another machine.
    """
    return _package_conflict(
        tuple(required.items()), own, is_elsewhere, os.environ.get(REPOSITORY_VARIABLE, "")
    )


@cache
def _package_conflict(
    required: tuple[tuple[str, str], ...], own: Path, is_elsewhere: bool, variable: str
) -> str | None:
    sources = (Repository("path", str(own)), *repositories(variable))
    any_php = ("--ignore-platform-reqs",) if is_elsewhere else ()
    command = ("update", "--no-install", "--no-progress", *any_php)
    reason = _composer_error(sources, dict(required), *command)
    if reason == TOO_SLOW:
        return (
            f"{reason} to resolve the site's packages; repeat the command, or set "
            f"{REPOSITORY_VARIABLE} to a faster repository"
        )
    if reason and ADVISORIES in reason:
        return f"Composer refuses packages with known vulnerabilities: {reason}"
    return f"the site's packages conflict: {reason}" if reason else None


def _composer_error(
    sources: tuple[Repository, ...], required: Mapping[str, str], *args: str
) -> str | None:
    """Run Composer in a new project; return its error, None if it succeeds."""
    with TemporaryDirectory(prefix="redis-ha-composer-") as name:
        folder = Path(name)
        (folder / "composer.json").write_text(project_files(required, sources), encoding="utf-8")
        try:
            run_composer(folder, *args, timeout_s=COMPOSER_TIMEOUT_S)
        except CommandFailed:
            return TOO_SLOW
        except ComposerFailed as error:
            return error.cause
        except ProviderError as error:
            return error.diagnosis.problem
    return None


@dataclass(frozen=True)
class InstalledSite:
    """The digest and the version of the site on a node, empty if there is none."""

    digest: str
    version: str


@hooks.MISSING_PACKAGES.offer
def missing_packages(environment: Environment) -> list[str]:
    """Return the Debian packages that this machine lacks for the sample site."""
    if environment.topology.table(Typo3).project:
        return []
    packages = [] if shutil.which("composer") else ["composer", "php-zip"]
    packages += web_provision.missing_packages(environment)
    runs_here = not all(node.is_machine for node in environment.nodes_with(NAME))
    return [*packages, *PHP_PACKAGES] if packages and runs_here else packages


@hooks.OBSTACLE.offer
def obstacle(environment: Environment) -> str | None:
    """Return why the site cannot be installed, None if it can."""
    if reason := web_provision.obstacle(environment) or _weak_password(environment):
        return reason
    (node,) = environment.nodes_with(NAME)
    if environment.topology.table(Typo3).project:
        return project_install.obstacle(environment, node)
    site = installed_site(node)
    if reason := _upgrade_blocker(environment, node, site.version):
        return reason
    if site.digest == _site_digest(environment):  # it has its packages
        return None
    return packages_obstacle(_requested_version(environment)) or package_conflict(
        required(environment), SOURCES, is_elsewhere=node.is_machine
    )


require_sources = hooks.REQUIRE_SOURCES.offer(project_install.require_sources)
"""Checks the inventory's paths on this machine, before the first nodes are created."""


@hooks.IS_ESSENTIAL.offer
def is_essential(environment: Environment) -> bool:
    """Return True if `up` must fail without the site: a project is the point of its inventory."""
    return bool(environment.topology.table(Typo3).project)


@hooks.CONSENT.offer
def consent(environment: Environment) -> str | None:
    """Return how an upgrade affects users if it needs a confirmation, None if it does not."""
    new = _major_version(_requested_version(environment))
    if new <= LAST_WITH_SESSIONS or environment.topology.table(Typo3).project:
        return None
    (node,) = environment.nodes_with(NAME)
    old = _major_version(installed_site(node).version)
    if old and old <= LAST_WITH_SESSIONS:
        return f"upgrading TYPO3 from {old} to {new} ends every session: all users are logged out"
    return None


@hooks.PAYLOADS.offer
def payloads(
    environment: Environment, nodes: list[Node], log: Log, *, is_check: bool
) -> Mapping[str, Mapping[str, bytes]]:
    """Return the files for the set-up of a site, with its packages if they have changed."""
    has_project = bool(environment.topology.table(Typo3).project)
    payload = project_install.payload if has_project else _site_payload
    return {node.name: dict(payload(environment, node, log, is_check=is_check)) for node in nodes}


@hooks.VARIABLES.offer
def variables(
    environment: Environment, node: Node, files: Mapping[str, str | None]
) -> Mapping[str, object]:
    """Return the template variables of a site."""
    del files
    site = environment.topology.table(Typo3)
    version, is_direct = VERSIONS[site.version], not asks_sentinels(environment.topology)
    # A project may have this package. Without it, TYPO3 ignores the settings for locks.
    installed = (LOCKS,) if site.project and is_direct else site.packages
    packages = tuple(name for name in version.packages if f"b13/{name}" in installed)
    request = typo3_settings.SettingsRequest(version, site.mode, packages=packages)
    hosts = dict.fromkeys((node.address, web_service.addresses(environment, node)[0], "127.0.0.1"))
    return {
        "root": node.path(""),
        "account": ACCOUNT if node.is_machine else "",
        "php": web_service.php(node),
        # The extension has its own timeouts.
        "timeout_s": is_direct
        and typo3_settings.address_of(environment, site.mode, node).timeout_s,
        "settings": typo3_settings.settings_file(environment, request, node),
        "hosts": (*map(bracketed, hosts), "localhost", node.name),
        "unlimited": ",".join(hosts),
        "pages_database": typo3_settings.databases(environment.topology)["pages"],
        "watcher": _watcher_digest(),
        "project": site.project,
        "site_account": ACCOUNT,
        "redis_servers": tuple(_redis_servers(environment)),
    }


def _redis_servers(environment: Environment) -> Iterator[tuple[str, int]]:
    """Yield address and port of each Redis and Sentinel that the site itself contacts."""
    if environment.topology.table(Typo3).mode == "proxy":
        return
    for node in environment.server_nodes:
        yield from ((node.address, process.port) for process in node.servers if process.port)


def _watcher_digest() -> str:
    """Return a digest of the watcher's program: a change of it restarts the service."""
    paths = (*SOURCES.parent.glob("src/**/*.php"), *SOURCES.parent.glob("bin/typo3-*.php"))
    checksum = sha256()
    for path in sorted(paths):
        checksum.update(path.read_bytes())
    return checksum.hexdigest()[:16]


@hooks.SETTLE.offer
def settle(environment: Environment, node: Node) -> None:
    """Wait until the site serves its first page.

    Raises:
        TimedOut: it does not.
    """
    typo3_service.wait_ready(environment, node)


def required(environment: Environment) -> dict[str, str]:
    """Return the packages of a site with their versions, without the extension of redis-ha."""
    site = environment.topology.table(Typo3)
    core = (CORE_PACKAGE, *REQUIRED_PACKAGES, *(f"typo3/cms-{name}" for name in EXTENSIONS))
    return {
        **dict.fromkeys(core, f"{site.version}.*"),
        **dict.fromkeys((SITE_PACKAGE, *site.packages), "*"),
    }


def _site_payload(
    environment: Environment, node: Node, log: Log, *, is_check: bool
) -> Iterator[tuple[str, bytes]]:
    secrets = environment.secrets
    accounts = {"admin": secrets[NAME], "editor": secrets[EDITOR], "visitor": secrets[VISITOR]}
    digest = _site_digest(environment)
    yield "accounts.json", json.dumps(accounts).encode()
    yield "password", f"{secrets[NAME]}\n".encode()
    yield "config.yaml", read_source("typo3/config.yaml").encode()
    yield "version", f"{_requested_version(environment)}\n".encode()
    yield "digest", f"{digest}\n".encode()
    if is_check or installed_site(node).digest == digest:
        return
    packages, sources = required(environment), [Repository("path", node.path(PACKAGE))]
    if asks_sentinels(environment.topology):
        yield from ((f"repositories/{EXTENSION}/{name}", text) for name, text in extension.files())
        packages[extension.PACKAGE] = "*"
        # The next package replaces the folder while the site still runs.
        folder = node.path(f"{REPOSITORIES}/{EXTENSION}")
        sources.append(Repository("path", folder, is_copied=True))
    for number, source in enumerate(repositories()):
        if not source.folder or not node.is_machine:
            sources.append(source)
            continue
        log(f"{node.name}: copying packages from {source.folder}")
        sources.append(Repository(source.kind, f"{REPOSITORIES}/{number}"))
        for path in sorted(source.folder.rglob("*")):
            if path.is_file():
                name = f"repositories/{number}/{path.relative_to(source.folder)}"
                yield name, path.read_bytes()
    yield "composer.json", project_files(packages, tuple(sources)).encode()


def _site_digest(environment: Environment) -> str:
    """Return the SHA-256 of the site's packages in hexadecimal digits."""
    checksum = sha256(json.dumps(required(environment)).encode())
    for path in sorted(SOURCES.rglob("*")):
        if path.is_file():
            checksum.update(f"{path.relative_to(SOURCES)}\0".encode() + path.read_bytes())
    if asks_sentinels(environment.topology):
        for name, content in extension.files():
            checksum.update(f"{name}\0".encode() + content)
    return checksum.hexdigest()


def _weak_password(environment: Environment) -> str | None:
    """Return an error for a password that TYPO3 would refuse during the set-up."""
    for name in (NAME, EDITOR, VISITOR):
        if not all(re.search(kind, environment.secrets[name]) for kind in KINDS):
            return (
                f"REDIS_HA_{name.upper()}_PASSWORD: TYPO3 requires lower and upper case letters, "
                "digits and special characters"
            )
    return None


def _upgrade_blocker(environment: Environment, node: Node, installed: str) -> str | None:
    """Return why the site cannot get the version of the inventory, None if it can."""
    requested = _requested_version(environment)
    old, new = _major_version(installed), _major_version(requested)
    if old and new < old:
        return (
            f"typo3.version: the site is TYPO3 {installed}; it cannot be downgraded to {requested}"
        )
    if old and new > old and not node.is_machine:
        return (
            f"typo3.version: the site is TYPO3 {installed} on SQLite, where TYPO3's own upgrade "
            f"fails; `{CMD} down --purge` removes it, so that a new one can be set up. Sites on "
            "machines use MariaDB and can be upgraded"
        )
    if old and new > old + 1:
        next_version = next(name for name in VERSIONS if _major_version(name) == old + 1)
        return (
            f"typo3.version: the site is TYPO3 {installed}; upgrade to `{next_version}` first, "
            f"then to {requested}"
        )
    return None


def _requested_version(environment: Environment) -> str:
    return environment.topology.table(Typo3).version


def _major_version(version: str) -> int:
    return int(version.partition(".")[0] or 0)


def installed_site(node: Node) -> InstalledSite:
    """Return the site that a node has."""
    paths = [node.path(path) for path in (DIGEST, INSTALLED)]
    contents = node.read(*paths)
    return InstalledSite(*((contents[path] or "").strip() for path in paths))
