"""The settings that earlier releases have printed."""

import re
import subprocess
from pathlib import Path

from redis_ha.templates import PROJECT
from tests.php.servers import ADDRESS, Server


def printed_by(commit: str, server: Server, folder: Path) -> str:
    """Return the `redis.php` that a commit prints, for one server."""
    golden = f"{commit}:tests/golden/typo3/13.4-sentinel.php"
    text = subprocess.check_output(("git", "-C", PROJECT, "show", golden), text=True)
    for name in ("redis-password", "sentinel-password"):
        (folder / name).write_text(server.password)
    address = f"'server' => '{ADDRESS}:{server.port}', 'readTimeoutS' => 10.0,"
    return re.sub(r"'sentinels' => .*", address, text).replace("/etc/redis-ha/typo3", str(folder))
