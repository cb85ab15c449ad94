"""Earlier releases of the extension, and the settings that they have printed."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

from redis_ha.optional.typo3 import extension
from redis_ha.templates import PROJECT
from tests.extension.redis_set import MASTER, RedisSet
from tests.extension.web_site import pool
from tests.php.servers import ADDRESS, Server

RELEASES = {
    "558b76e": ("typo3", "sentinel/src"),
    **dict.fromkeys(
        ("98fba64d", "15990acd", "f478fc61", "f7bfd72a", "d2b8be6b", "cbc22b4a", "53981d38"),
        ("typo3",),
    ),
}
"""Earlier releases, with the folders of their extension below `php`."""


def earlier_release(site: Path, folder: Path, commit: str) -> Path:
    """Return a copy of the site with an earlier extension. Both have the same database."""
    command = ("git", "-C", PROJECT, "archive", f"{commit}:php", *RELEASES[commit])
    subprocess.run(("tar", "-x", "-C", folder), input=subprocess.check_output(command), check=True)
    ignored = shutil.ignore_patterns("pool-*", "var", extension.PACKAGE.partition("/")[2])
    copy = shutil.copytree(site, folder / "site", symlinks=True, ignore=ignored)
    installed = shutil.copytree(folder / "typo3", copy / "vendor" / extension.PACKAGE)
    if (library := installed / "Sentinel/src").is_dir():  # as in the package
        shutil.copytree(library, library.parent, dirs_exist_ok=True)
    with pool(copy) as web:
        web.typo3("list")  # compiles the container, which is too slow for a request under load
    return copy


def build_release(commit: str, folder: Path, packages: Path) -> None:
    """Unpack a commit into a folder, and let its own code write the extension's package."""
    archive = subprocess.check_output(("git", "-C", PROJECT, "archive", commit))
    subprocess.run(("tar", "-x", "-C", folder), input=archive, check=True)
    code = f"import pathlib, {extension.__name__} as e; e.build(pathlib.Path('{packages}'))"
    subprocess.run((sys.executable, "-c", code), cwd=folder, check=True)


def printed_by(commit: str, server: Server, folder: Path) -> str:
    """Return the `redis.php` that a commit prints, for one server."""
    golden = f"{commit}:tests/golden/typo3/13.4-sentinel.php"
    text = subprocess.check_output(("git", "-C", PROJECT, "show", golden), text=True)
    for name in ("redis-password", "sentinel-password"):
        (folder / name).write_text(server.password)
    address = f"'server' => '{ADDRESS}:{server.port}', 'readTimeoutS' => 10.0,"
    return re.sub(r"'sentinels' => .*", address, text).replace("/etc/redis-ha/typo3", str(folder))


def printed_for_set(commit: str, servers: RedisSet, folder: Path) -> str:
    """Return the `redis.php` that a commit prints, for a set with Sentinels."""
    text = printed_by(commit, servers.first, folder).replace("mymaster", MASTER)
    (folder / "sentinel-password").write_text("")
    return re.sub(r"'server' => '[^']*'", f"'sentinels' => {servers.settings['sentinels']}", text)
