"""The supported servers, each in a folder of the user's cache.

`python -m tests.servers` fetches the missing ones. Nothing is installed, and PATH stays as it is.
"""

import os
import shutil
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from filelock import FileLock

from redis_ha import proc
from redis_ha.errors import RedisHaError
from redis_ha.version import Version, printed

PYTHON = f"{sys.version_info.major}.{sys.version_info.minor}"
"""The version that runs the tests. Debian does not have it, so test machines get a copy."""
FETCH_TIMEOUT_S = 600
CONDAS = ("micromamba", "mamba", "conda")
LIBRARIES = ("libatomic1", "libjemalloc2", "liblzf1")
"""The packages that Debian's Redis needs besides those of every system."""


class Unavailable(RedisHaError):
    """A server is not available on this machine. The message has the reason and the fix."""


def cache_folder(name: str) -> Path:
    """Return the folder for a fetched program."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    return cache / "redis-ha" / "servers" / name


def fetch_once(name: str, fetch: Callable[[Path], None]) -> Path:
    """Return a folder of the cache. Let `fetch` create it, unless an earlier call has finished.

    An interrupted run leaves half a folder, so its existence proves nothing.
    """
    folder = cache_folder(name)
    marker = folder / "complete"
    with FileLock(f"{folder}.lock"):
        if not marker.exists():
            shutil.rmtree(folder, ignore_errors=True)
            fetch(folder)
            marker.touch()
    return folder


@dataclass(frozen=True)
class Server:
    """A series of Redis or Valkey.

    Args:
        version: its product and its first two numbers.
        fetch: puts `bin/redis-server` in its empty folder.
        fix: what this machine needs for `fetch`.
    """

    version: Version
    fetch: Callable[["Server"], None]
    fix: str

    @property
    def name(self) -> str:
        return f"{self.version.product.lower()}-{self.version.number}"

    @property
    def folder(self) -> Path:
        return cache_folder(self.name)

    @property
    def variables(self) -> dict[str, str]:
        """Return the environment variables with which local nodes run this server."""
        variables = {"PATH": f"{self.folder / 'bin'}{os.pathsep}{os.environ['PATH']}"}
        if libraries := list(self.folder.glob("usr/lib/*-linux-*")):
            variables["LD_LIBRARY_PATH"] = str(libraries[0])
        return variables

    def provide(self) -> None:
        """Fetch the server if its folder lacks it. Other processes wait for that.

        Raises:
            Unavailable: it cannot be fetched, or does not run.
        """
        with FileLock(f"{self.folder}.lock"):
            try:
                self._require_program()
            except RedisHaError:
                self._replace()

    def _replace(self) -> None:
        shutil.rmtree(self.folder, ignore_errors=True)
        try:
            self.fetch(self)
            self._require_program()
        except RedisHaError as error:
            shutil.rmtree(self.folder, ignore_errors=True)
            raise Unavailable(
                f"no {self.version}: {error}; {self.fix}, or put its redis-server in "
                f"{self.folder / 'bin'}"
            ) from None

    def _require_program(self) -> None:
        program = self.folder / "bin" / "redis-server"
        output = proc.run(str(program), "--version", env={**os.environ, **self.variables}).stdout
        version = printed(output)
        if not version or version.series != self.version.series:
            raise RedisHaError(f"{program} is {version or 'no server'}")


def from_distribution(server: Server) -> None:
    """Unpack the package of Debian or Ubuntu. Its server is a link to `redis-check-rdb`."""
    folder = server.folder
    _unpack(folder, f"redis-tools=5:{server.version.number}.*", *LIBRARIES)
    (folder / "bin").symlink_to("usr/bin")
    (folder / "bin" / "redis-server").symlink_to("redis-check-rdb")


def from_debian_13(server: Server) -> None:
    """Unpack the package of Debian 13 with all its libraries."""
    program = server.folder / "bin" / "redis-server"
    program.parent.mkdir(parents=True)
    shutil.copy(Path(__file__).with_name("debian-13-server.sh"), program)
    script = Path(__file__).with_name("debian-13-unpack.sh")
    package = f"{server.version.product.lower()}-tools"
    proc.run("bash", str(script), package, str(server.folder), timeout_s=FETCH_TIMEOUT_S)


def _unpack(folder: Path, *words: str) -> None:
    """Unpack what `apt-get download` gets for these words into a new folder."""
    folder.mkdir()
    proc.run("apt-get", "download", *words, cwd=folder, timeout_s=FETCH_TIMEOUT_S)
    for package in list(folder.glob("*.deb")):
        proc.run("dpkg-deb", "--extract", str(package), str(folder))
        package.unlink()


def from_conda_forge(server: Server) -> None:
    """Create a conda environment with the server."""
    create_conda(server.folder, f"{server.version.product.lower()}-server={server.version.number}")


def runtime(name: str, version: str) -> Path:
    """Return the folder of a language's runtime from conda-forge, such as Python 3.9."""
    return fetch_once(f"{name}-{version}", lambda folder: create_conda(folder, f"{name}={version}"))


def create_conda(folder: Path, *packages: str) -> None:
    """Create a conda environment with packages of conda-forge."""
    conda = next(filter(shutil.which, CONDAS), None)
    if not conda:
        raise RedisHaError("this machine has no conda")
    proc.run(
        *(conda, "create", "--yes", "--quiet", "--prefix", str(folder)),
        *("--override-channels", "--channel", "conda-forge"),
        *packages,
        timeout_s=FETCH_TIMEOUT_S,
    )


WITH_APT = "use Debian 12 or Ubuntu 24.04 after `apt-get update`"
WITH_CONDA = f"install one of {', '.join(CONDAS)} and let it reach conda-forge"
WITH_KEYRING = "use Debian or Ubuntu with the packages mmdebstrap and debian-archive-keyring"
SERVERS = (
    Server(Version("Redis", "7.0"), from_distribution, WITH_APT),
    Server(Version("Redis", "8.8"), from_conda_forge, WITH_CONDA),
    Server(Version("Valkey", "9.1"), from_conda_forge, WITH_CONDA),
)
"""The oldest and the newest servers. Most tests of versions use these."""
ALL_SERVERS = (
    *SERVERS,
    Server(Version("Redis", "7.2"), from_conda_forge, WITH_CONDA),
    Server(Version("Redis", "7.4"), from_conda_forge, WITH_CONDA),
    Server(Version("Redis", "8.0"), from_debian_13, WITH_KEYRING),
    Server(Version("Redis", "8.6"), from_conda_forge, WITH_CONDA),
    Server(Version("Valkey", "8.1"), from_debian_13, WITH_KEYRING),
    Server(Version("Valkey", "9.0"), from_conda_forge, WITH_CONDA),
)
"""Those on which the hand-over is measured. That test fetches the additional ones."""


def is_required() -> bool:
    """Return whether a missing server is an error, as in continuous integration."""
    return os.environ.get("CI") == "true"


def main() -> int:
    """Fetch the missing servers, print a line for each server, and return the exit status."""
    status = 0
    for server in SERVERS:
        try:
            server.provide()
            sys.stdout.write(f"{server.version}: {server.folder / 'bin'}\n")
        except Unavailable as error:
            sys.stderr.write(f"{error}\n")
            status = int(is_required())
    return status


if __name__ == "__main__":
    sys.exit(main())
