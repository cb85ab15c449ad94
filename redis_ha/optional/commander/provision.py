"""Redis Commander as one tarball with all its dependencies: the nodes need no package registry.

npm on this machine builds it from `files/redis-commander/package`, with the locked versions,
without development packages, and without running install scripts. The build is reproducible.
"""

import gzip
import json
import shutil
import tarfile
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from redis_ha import npm, proc, secrets
from redis_ha.concurrency import for_each
from redis_ha.errors import ProviderError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.commander import service as commander_service
from redis_ha.optional.commander.role import NAME, PROGRAM, SETTINGS
from redis_ha.providers import Log
from redis_ha.provision import hooks
from redis_ha.templates import FILES

PACKAGE_RECIPE = FILES / "redis-commander" / "package"
PACKAGE_NAME = "redis-commander"
PACKAGE_FORMAT = b"2"
"""Change it with the layout of the tarball, so that a new one is built."""
AUDIT = ("npm", "audit", "--omit=dev", "--omit=optional", "--json", "--no-update-notifier")
EXCLUDED = frozenset({".bin", ".package-lock.json"})
"""Below node_modules: only npm needs them, and they differ between versions of npm."""
DIGEST = f"{PROGRAM}/.digest"


@dataclass(frozen=True)
class Package:
    """A tarball in the cache.

    Args:
        version: the version of redis-commander.
        digest: the SHA-256 of its sources in hexadecimal digits.
        is_new: whether this call has built it.
    """

    path: Path
    version: str
    digest: str
    is_new: bool

    @property
    def size(self) -> int:
        """Return its size in bytes."""
        return self.path.stat().st_size


@dataclass(frozen=True)
class Advisory:
    """A known vulnerability of a package in the tree."""

    name: str
    severity: str
    title: str


def ensure_package(log: Log) -> Package:
    """Return the tarball; build it if the cache has none for these sources.

    Raises:
        ProviderError: npm is missing, or cannot install the locked packages.
    """
    path = _cached_path()
    is_new = not path.exists()
    if is_new:
        log(f"packing redis-commander {package_version()} with this machine's npm")
        path.parent.mkdir(parents=True, exist_ok=True)
        _build_package(path)
    return Package(path, package_version(), package_digest(), is_new)


def package_obstacle() -> str | None:
    """Return why the tarball cannot be built here, None if it can, or is in the cache."""
    if _cached_path().exists() or shutil.which("npm"):
        return None
    return "npm is not installed on this machine (Debian: `apt-get install npm`)"


def _cached_path() -> Path:
    return npm.CACHE / f"{PACKAGE_NAME}-{package_version()}-{package_digest()[:12]}.tgz"


def package_version() -> str:
    """Return the pinned version of redis-commander."""
    return npm.locked_version(PACKAGE_RECIPE, PACKAGE_NAME)


def package_digest() -> str:
    """Return the SHA-256 of the tarball's sources in hexadecimal digits."""
    return npm.recipe_digest(PACKAGE_RECIPE, PACKAGE_FORMAT)


def audit_package() -> list[Advisory]:
    """Return the known vulnerabilities of the locked packages.

    Raises:
        ProviderError: npm is missing, or the registry has no audit service.
    """
    output = proc.run(*AUDIT, cwd=PACKAGE_RECIPE, check=False, timeout_s=60).stdout
    try:
        vulnerabilities = json.loads(output)["vulnerabilities"]
    except (ValueError, KeyError):
        raise ProviderError("npm audit: the registry did not respond") from None
    return sorted(
        _advisories(vulnerabilities), key=lambda advisory: (advisory.name, advisory.title)
    )


def _advisories(vulnerabilities: dict[str, dict[str, object]]) -> Iterator[Advisory]:
    """Yield each advisory once; npm repeats it for all packages that depend on it."""
    for name, entry in vulnerabilities.items():
        if not isinstance(entry["via"], list):
            continue
        for cause in entry["via"]:
            if isinstance(cause, dict):
                yield Advisory(name, str(cause["severity"]), str(cause["title"]))


def _build_package(path: Path) -> None:
    with tempfile.TemporaryDirectory(dir=path.parent) as name:
        folder = Path(name, "package")
        shutil.copytree(PACKAGE_RECIPE, folder)
        npm.install(folder, PACKAGE_NAME)
        # redis-commander finds some packages only in its own node_modules.
        packages = folder / "node_modules"
        program = (packages / PACKAGE_NAME).rename(folder / PACKAGE_NAME)
        packages.rename(program / "node_modules")
        shutil.copy(PACKAGE_RECIPE / "preload.js", program)
        draft = Path(name, path.name)
        pack_folder(program, draft)
        draft.replace(path)


def pack_folder(folder: Path, path: Path) -> None:
    """Write the files of a folder as a tarball, sorted, and without times and owners."""
    with (
        path.open("wb") as file,
        gzip.GzipFile("", "wb", fileobj=file, mtime=0) as compressed,
        tarfile.open(fileobj=compressed, mode="w", format=tarfile.PAX_FORMAT) as archive,
    ):
        for source in sorted(folder.rglob("*")):
            name = source.relative_to(folder)
            if source.is_file() and not source.is_symlink() and not EXCLUDED & set(name.parts):
                archive.add(source, str(name), filter=_without_owner)


def _without_owner(info: tarfile.TarInfo) -> tarfile.TarInfo:
    info.uid = info.gid = info.mtime = 0
    info.uname = info.gname = ""
    info.mode = 0o755 if info.mode & 0o100 else 0o644
    return info


@hooks.MISSING_PACKAGES.offer
def missing_packages(environment: Environment) -> list[str]:
    """Return the Debian packages that this machine lacks for Redis Commander."""
    runs_here = not all(node.is_machine for node in environment.nodes_with(NAME))
    packages = ["nodejs"] if runs_here and not shutil.which("node") else []
    return [*packages, "npm"] if package_obstacle() else packages


@hooks.OBSTACLE.offer
def obstacle(environment: Environment) -> str | None:
    """Return why Redis Commander cannot run here, None if it can."""
    if "nodejs" in (packages := missing_packages(environment)):
        command = f"apt-get install {' '.join(packages)}"
        return f"Node.js is not installed on this machine (Debian: `{command}`)"
    return package_obstacle()


@hooks.PAYLOADS.offer
def payloads(
    environment: Environment, nodes: list[Node], log: Log, *, is_check: bool
) -> Mapping[str, Mapping[str, bytes]]:
    """Return the digest of the package for each node, with the package if the node's differs."""
    del environment
    package = None if is_check else ensure_package(log)
    digest = package_digest()
    installed = for_each(nodes, lambda node: next(iter(node.read(node.path(DIGEST)).values())))
    payload = {"digest": f"{digest}\n".encode()}
    complete = {**payload, "package.tgz": package.path.read_bytes()} if package else payload
    return {
        name: payload if (text or "").strip() == digest else complete
        for name, text in installed.items()
    }


@hooks.VARIABLES.offer
def variables(
    environment: Environment, node: Node, files: Mapping[str, str | None]
) -> Mapping[str, object]:
    """Return the template variables of Redis Commander."""
    return {
        "listen": commander_service.address(environment, node),
        "password_hash": password_hash(environment.secrets[NAME], files.get(SETTINGS)),
        "sentinels": [
            {"host": sentinel_node.address, "port": process.port}
            for sentinel_node in environment.sentinel_nodes
            for process in sentinel_node.processes.of("sentinel")
        ],
    }


@hooks.SETTLE.offer
def settle(environment: Environment, node: Node) -> None:
    """Wait until Redis Commander serves its page.

    Raises:
        TimedOut: it runs, but does not serve its page.
    """
    commander_service.wait_ready(environment, node)


def password_hash(password: str, settings: str | None) -> str:
    """Return a bcrypt hash of the password: the one in the present settings if it matches."""
    try:
        current = str(json.loads(settings or "")["server"]["httpAuth"]["passwordHash"])
    except (ValueError, KeyError, TypeError):  # no settings, or another program's
        current = ""
    return secrets.reuse_hash(password, current)
