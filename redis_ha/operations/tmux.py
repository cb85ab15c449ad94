"""Show logs in tmux, each in a labelled pane."""

import re
import shutil
import sys
from collections.abc import Sequence

from redis_ha import proc, state
from redis_ha.cluster.reading.logs import LogSource
from redis_ha.errors import RedisHaError
from redis_ha.nodes.environment import Environment
from redis_ha.operations import log_pane

MAX_STACKED = 4
"""More panes than this are tiled."""
WINDOW_OPTIONS = {
    "pane-border-status": "top",
    "pane-border-format": " #{pane_title} ",
    "remain-on-exit": "off",
}


def open_window(environment: Environment, logs: Sequence[LogSource], lines: int) -> None:
    """Show the logs of a role in a new window of the current session."""
    _open_panes(("new-window",), environment, logs, lines)


def open_session(environment: Environment, logs: Sequence[LogSource], lines: int) -> str:
    """Show the logs of a role in a detached session, or renew it; return the session's name."""
    suffix = state.fingerprint(environment.topology.name, environment.choice.name) & 0xFFFF
    name = f"redis-ha-{_title(environment, logs)}-{suffix:04x}"
    exists = _tmux("has-session", "-t", f"={name}", check=False).ok
    renew, create = ("new-window", "-k", "-t", f"={name}:^"), ("new-session", "-d", "-s", name)
    _open_panes(renew if exists else create, environment, logs, lines)
    return name


def _title(environment: Environment, logs: Sequence[LogSource]) -> str:
    return re.sub(r"[^\w-]", "_", f"{environment.topology.name}-{logs[0].process.role}")


def _open_panes(
    new_window: Sequence[str], environment: Environment, logs: Sequence[LogSource], lines: int
) -> None:
    program = (sys.executable, "-Xutf8", "-P", "-m", log_pane.__name__, str(environment.folder))
    layout = "tiled" if len(logs) > MAX_STACKED else "even-vertical"
    create = (*new_window, "-n", _title(environment, logs))
    for log in logs:
        follow = log.node.command_line(*log.command(lines, follow=True))
        pane = _tmux(*create, "-P", "-F", "#{pane_id}", *program, *follow).stdout.strip()
        _tmux("select-pane", "-t", pane, "-T", f"{log.node.name}: {log.process.name}")
        _tmux("select-layout", "-t", pane, layout)
        create = ("split-window", "-t", pane)
    for option, value in WINDOW_OPTIONS.items():
        _tmux("set-option", "-w", "-t", pane, option, value)


def _tmux(*args: str, check: bool = True) -> proc.Result:
    if not shutil.which("tmux"):
        raise RedisHaError("tmux is not installed", fix="install it, or use --follow instead")
    return proc.run("tmux", *args, check=check, timeout_s=30)
