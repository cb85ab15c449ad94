"""The program in a tmux pane: `log_pane STATE_FOLDER COMMAND...` shows a log without passwords."""

import os
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from redis_ha import secrets, state
from redis_ha.text import printable
from redis_ha.wait import ticks

CHECK_S = 0.25
COLOUR = re.compile(r"\x1b\[[\d;:]*m")
"""journalctl adds colours, because `ssh` gives it a terminal."""


def show_log(folder: Path, command: Sequence[str]) -> None:
    """Print the output of a command. If it ends, keep the pane open: it shows the reason."""
    mask = secrets.load(folder).masked
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        for raw in process.stdout or ():
            line = mask(COLOUR.sub("", raw.decode(errors="replace").rstrip("\r\n")))
            sys.stdout.write(printable(line, allowed="\t") + "\r\n")  # ssh sets raw mode
    input("The log has ended. Press Enter to close this pane.")


def close_after_purge(folder: Path) -> None:
    """Close the pane when the environment is deleted. `down` may not reach this tmux server."""
    files = [*filter(Path.exists, (folder / secrets.FILE, folder.with_name(state.PROVIDER)))]
    for _ in ticks(CHECK_S):
        if not all(map(Path.exists, files)):
            os.kill(os.getpid(), signal.SIGTERM)  # the command then gets the terminal's SIGHUP


if __name__ == "__main__":
    threading.Thread(target=close_after_purge, args=[Path(sys.argv[1])], daemon=True).start()
    with suppress(KeyboardInterrupt, EOFError):
        show_log(Path(sys.argv[1]), sys.argv[2:])
