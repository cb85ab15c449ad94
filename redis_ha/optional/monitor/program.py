"""This release of redis-ha as a wheel for the node, built without a package index."""

import hashlib
import io
from functools import cache
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

import redis_ha
from redis_ha.places import NAME, PROJECT

PACKAGE = Path(redis_ha.__file__).parent
LOCK = PROJECT / "requirements" / "monitor.txt"
PROJECT_FILES = ("tasks.py", "files/monitor/alerts.yml")
"""What `monitor` and `backup` read besides the modules."""
RELEASE = f"redis_ha-{redis_ha.__version__}"
METADATA = {
    "METADATA": f"Metadata-Version: 2.1\nName: {NAME}\nVersion: {redis_ha.__version__}\n",
    "WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    "entry_points.txt": f"[console_scripts]\n{NAME} = redis_ha.__main__:main\n",
    "RECORD": "",
}


@cache
def payload() -> dict[str, bytes]:
    """Return the wheel, its locked dependencies, and a digest of both.

    A checkout and a package of the same commit have the same digest.
    """
    files, lock = _files(), LOCK.read_bytes()
    buffer, digest = io.BytesIO(), hashlib.sha256(lock)
    with ZipFile(buffer, "w") as wheel:
        for name, content in sorted(files.items()):
            wheel.writestr(ZipInfo(name), content, ZIP_DEFLATED)
            digest.update(name.encode() + content)
    return {
        f"{RELEASE}-py3-none-any.whl": buffer.getvalue(),
        "requirements.txt": lock,
        "digest": digest.hexdigest()[:16].encode(),
    }


def _files() -> dict[str, bytes]:
    modules = (path.relative_to(PACKAGE) for path in PACKAGE.rglob("[!.]*.py"))
    paths = {str(path): PACKAGE / path for path in modules if path.parts[0] != "project"}
    paths |= {f"project/{name}": PROJECT / name for name in PROJECT_FILES}
    metadata = {f"{RELEASE}.dist-info/{name}": text.encode() for name, text in METADATA.items()}
    return {f"redis_ha/{name}": path.read_bytes() for name, path in paths.items()} | metadata
