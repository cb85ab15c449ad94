"""Earlier releases of the extension, and the settings that they have printed."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

from redis_ha.optional.typo3 import extension
from tests.earlier_releases import check_out, read_file
from tests.extension.redis_set import MASTER, RedisSet
from tests.extension.web_site import pool
from tests.php.servers import ADDRESS, Server


def earlier_release(site: Path, folder: Path, release: str) -> Path:
    """Return a copy of the site with an earlier extension. Both have the same database."""
    outside = ["sentinel/src"] if release == "0.2" else []  # it had no library of its own
    check_out(release, folder, "typo3", *outside, below="php")
    ignored = shutil.ignore_patterns("pool-*", "var", extension.PACKAGE.partition("/")[2])
    copy = shutil.copytree(site, folder / "site", symlinks=True, ignore=ignored)
    installed = shutil.copytree(folder / "typo3", copy / "vendor" / extension.PACKAGE)
    if (library := installed / "Sentinel/src").is_dir():  # as in the package
        shutil.copytree(library, library.parent, dirs_exist_ok=True)
    with pool(copy) as web:
        web.typo3("list")  # compiles the container, which is too slow for a request under load
    return copy


def build_release(release: str, folder: Path, packages: Path) -> None:
    """Unpack a release into a folder, and let its own code write the extension's package."""
    check_out(release, folder)
    code = f"import pathlib, {extension.__name__} as e; e.build(pathlib.Path('{packages}'))"
    subprocess.run((sys.executable, "-c", code), cwd=folder, check=True)


def printed_by(release: str, server: Server, folder: Path) -> str:
    """Return the `redis.php` that a release or `HEAD` prints, for one server."""
    text = read_file(release, "tests/golden/typo3/13.4-sentinel.php")
    for name in ("redis-password", "sentinel-password"):
        (folder / name).write_text(server.password)
    address = f"'server' => '{ADDRESS}:{server.port}', 'readTimeoutS' => 10.0,"
    return re.sub(r"'sentinels' => .*", address, text).replace("/etc/redis-ha/typo3", str(folder))


def printed_for_set(release: str, servers: RedisSet, folder: Path) -> str:
    """Return the `redis.php` that a release prints, for a set with Sentinels."""
    text = printed_by(release, servers.first, folder).replace("mymaster", MASTER)
    (folder / "sentinel-password").write_text("")
    return re.sub(r"'server' => '[^']*'", f"'sentinels' => {servers.settings['sentinels']}", text)
