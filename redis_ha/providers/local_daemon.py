"""Find the running supervisord of local nodes, even from another user's session."""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from redis_ha import proc

CONFIG = "supervisord.conf"
MODULE = "supervisor.supervisord"
DELETED = " (deleted)"
"""Linux appends this to the path of a process's program or folder that no longer exists."""
SOCKET = re.compile(r"^serverurl = unix://(.+)$", re.MULTILINE)
"""The line of supervisord.conf in which every release has recorded the socket."""


@dataclass(frozen=True)
class Daemon:
    """A running supervisord."""

    pid: int
    uid: int
    gid: int
    socket: Path


def find(config: Path) -> Daemon | None:
    """Return the supervisord that runs with this file.

    The files alone prove nothing: they survive a reboot, and are copied with a checkout.
    """
    try:
        pid = int(config.with_suffix(".pid").read_text(encoding="utf-8"))
        process = Path("/proc", str(pid))
        argv, owner = (process / "cmdline").read_bytes().split(b"\0"), process.stat()
        socket = SOCKET.search(config.read_text(encoding="utf-8"))
    except (OSError, ValueError):
        return None
    if not socket or bytes(config) not in argv:
        return None
    with suppress(OSError):  # that of another user is unreadable
        if (process / "cwd").readlink() != config.parent.resolve():
            return None
    return Daemon(pid, owner.st_uid, owner.st_gid, Path(socket[1].replace("%%", "%")))


@dataclass(frozen=True)
class Whereabouts:
    """Where a supervisord runs. The kernel follows its folder through a rename or a deletion.

    Args:
        started_in: the state folder on its command line.
        folder: the present path of that folder, or its last one if it is deleted.
    """

    pid: int
    started_in: Path
    folder: Path
    is_deleted: bool


def all_running() -> Iterator[Whereabouts]:
    """Yield each supervisord of local nodes that this user may inspect."""
    for process in Path("/proc").glob("[0-9]*"):
        try:
            argv = os.fsdecode((process / "cmdline").read_bytes()).rstrip("\0").split("\0")
            if not (MODULE in argv and argv[-1].endswith(f"/{CONFIG}")):
                continue
            cwd = str((process / "cwd").readlink())
        except OSError:  # it has exited, or belongs to another user
            continue
        folder = Path(cwd.removesuffix(DELETED))
        yield Whereabouts(int(process.name), Path(argv[-1]).parent, folder, cwd.endswith(DELETED))


@dataclass(frozen=True)
class Owner:
    """The user of the nodes. Their servers could not read files that root creates under sudo.

    Args:
        ids: the user and the group; None unless root acts on the nodes of another user.
    """

    ids: tuple[int, int] | None = None

    @classmethod
    def of(cls, config: Path) -> "Owner":
        """Return the owner of the nodes that run with this supervisord.conf."""
        daemon = find(config) if os.geteuid() == 0 else None
        return cls((daemon.uid, daemon.gid) if daemon and daemon.uid else None)

    def command(self, *argv: str) -> tuple[str, ...]:
        """Return a command that runs as this user."""
        if not self.ids:
            return argv
        uid, gid = self.ids
        return ("setpriv", f"--reuid={uid}", f"--regid={gid}", "--clear-groups", "--", *argv)

    def chown(self, folder: Path) -> None:
        """Give root's files in a folder to this user. Servers may delete their own meanwhile."""
        if self.ids:
            owner = ":".join(map(str, self.ids))
            proc.run("chown", "-hR", "--from=0", owner, str(folder), check=False)
