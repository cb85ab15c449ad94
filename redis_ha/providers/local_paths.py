"""Update the absolute paths in the files of local nodes after their project was moved or copied.

This happens before any server can start, which would otherwise write to the original's data.
"""

import re
from pathlib import Path
from stat import S_IMODE

from redis_ha import state
from redis_ha.providers import local_daemon
from redis_ha.roles import guard
from redis_ha.roles.layout import Layout
from redis_ha.templates import redis_word

DIRECTORY = re.compile(r"^directory = (.+)$", re.MULTILINE)


def former_folder(folder: Path) -> Path | None:
    """Return the state folder in which the nodes were last started, unless it is this one."""
    config = folder / local_daemon.CONFIG
    line = DIRECTORY.search(config.read_text(encoding="utf-8")) if config.exists() else None
    former = Path(line[1].replace("%%", "%")) if line else folder
    return None if former == folder else former


def update(folder: Path, former: Path, layout: Layout) -> None:
    """Point the servers and guards at this folder. Provisioning renders all other files anew."""
    # A server escapes a path in its own way, so only the end of the old one is compared.
    end = re.escape(f"/{former.parent.name}/{former.name}/")
    setting = re.compile(rf'^([a-z][^/"\n]* )"?/.*{end}([^"\n]+)"?$', re.MULTILINE)
    for file in folder.glob(f"*{layout.config}/*.conf"):
        _update_file(file, setting, folder)


def _update_file(file: Path, setting: re.Pattern[str], folder: Path) -> None:
    quote = str if file.name == Path(guard.CONFIG).name else redis_word
    old = file.read_text(encoding="utf-8", errors="replace")
    new = setting.sub(lambda line: line[1] + quote(folder / line[2]), old)
    if new != old:
        state.write_private(file, new, S_IMODE(file.stat().st_mode))
