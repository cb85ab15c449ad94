"""The installed `redis-ha` command, which runs the tasks of `./inv` from any directory."""

import os
import sys
from pathlib import Path

NEEDS_LINUX = (
    "needs Linux; on macOS and Windows, use the container in .devcontainer/ of a checkout: "
    "docs/installation.md#macos-and-windows"
)


def require_linux() -> None:
    """Exit on other systems, before the import of a Linux-only module fails."""
    if sys.platform != "linux":
        sys.stderr.write(f"redis-ha: {NEEDS_LINUX}\n")
        sys.exit(2)


def main() -> None:
    """Run the tasks given on the command line."""
    require_linux()
    try:
        Path.cwd()
    except OSError:
        sys.stderr.write("redis-ha: the current directory was deleted; change to an existing one\n")
        sys.exit(2)
    if variables := _open_streams():
        os.execve(sys.executable, sys.orig_argv, {**os.environ, **variables})  # noqa: S606
    from redis_ha.cli import program
    from redis_ha.places import ROOT_CMD

    os.environ["REDIS_HA_ROOT_CMD"] = ROOT_CMD  # for the messages of scripts
    program.main()


def _open_streams() -> dict[str, str]:
    """Open closed standard streams, so that no file takes their numbers.

    Returns the variables for a new Python process, which then finds the streams open.
    """
    streams = (sys.stdin, sys.stdout, sys.stderr)
    closed = [number for number, stream in enumerate(streams) if stream is None]
    for number in closed:
        os.dup2(os.open(os.devnull, os.O_RDWR), number)
        os.set_inheritable(number, True)  # dup2 leaves it as it is if both numbers are the same
    return {"PYTHONUTF8": "1"} if closed else {}


if __name__ == "__main__":
    main()
