"""Build the package of the TYPO3 extension, with the Sentinel library in it."""

import json
import re
import stat
import time
import zlib
from collections.abc import Iterator
from io import BytesIO
from pathlib import Path
from zipfile import ZipFile, ZipInfo

from redis_ha import __version__
from redis_ha.templates import PROJECT

SOURCE = PROJECT / "php" / "typo3"
LIBRARY = PROJECT / "php" / "sentinel" / "src"
"""In a checkout `php/sentinel` is a link into `SOURCE`. The wheel has the files only here."""
LIBRARY_FOLDER = "Sentinel"
PACKAGE = "redis-ha/typo3-redis-sentinel"
"""Composer's name for the extension."""
KEY = "redis_sentinel"
"""TYPO3's name for the extension; in classic mode also the name of its folder."""
CONTENT = (
    *("LICENSE", "README.md", "autoload.php", "composer.json", "ext_*.php", "ext_*.sql"),
    *("Classes/**/*.php", "Configuration/**/*.php", "Documentation/*.rst", "Documentation/*.xml"),
)
"""The files of the extension. A checkout may have others, such as the backups of an editor."""
UNIX = 3
TIMESTAMPS = range(400_000_000, 1_600_000_000, 2)
"""Unix times from 1982 to 2020. A zip file stores only even seconds."""


def build(folder: Path) -> Path:
    """Write the package for TYPO3's extension manager and for Composer, and return its path.

    Composer reads the folder as a repository of type `artifact`, and locks the checksum. So the
    bytes depend on the sources alone: no clock is read, and there is no compression, whose result
    differs between versions of zlib.
    """
    content = BytesIO()
    with ZipFile(content, "w") as archive:
        for name, data in files():
            entry = ZipInfo(name, _modification_time(data)[:6])
            entry.create_system, entry.external_attr = UNIX, (stat.S_IFREG | 0o644) << 16
            archive.writestr(entry, data)
    folder.mkdir(parents=True, exist_ok=True)
    package = folder / f"{KEY}_{__version__}.zip"
    package.write_bytes(content.getvalue())
    return package


def files() -> Iterator[tuple[str, bytes]]:
    """Yield the path and the content of each file in the package."""
    own = (path for pattern in CONTENT for path in SOURCE.glob(pattern))
    paths = {path.relative_to(SOURCE).as_posix(): path for path in own}
    paths |= {f"{LIBRARY_FOLDER}/{path.name}": path for path in LIBRARY.glob("*.php")}
    for name in sorted(paths):
        yield name, _content(paths[name]).encode()


def _modification_time(content: bytes) -> time.struct_time:
    """Derive a file's time from its content: OPcache reloads a file only if its time changes."""
    return time.gmtime(TIMESTAMPS[zlib.crc32(content) % len(TIMESTAMPS)])


def _content(path: Path) -> str:
    """Return a file as the package has it: with the version of this release."""
    text = path.read_text(encoding="utf-8")
    if path == SOURCE / "composer.json":
        # Sites in classic mode have stored the paths of the classes: they stay in an update.
        package = json.loads(text.replace(f"{LIBRARY_FOLDER}/src/", f"{LIBRARY_FOLDER}/"))
        return json.dumps(package | {"version": __version__}, indent=4) + "\n"
    if path == SOURCE / "ext_emconf.php":
        return re.sub(r"'version' => '[^']*'", f"'version' => '{__version__}'", text)
    if path.name == "guides.xml":
        return re.sub(r'release="[^"]*"', f'release="{__version__}"', text)
    return text
