"""Start a Redis or a Sentinel as a plain process, without redis-ha."""

import os
import signal
import socket
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from redis_ha.providers import local
from redis_ha.wait import wait_until

LOOPBACK = "127.0.0.1"
START_S = 60
"""Only a test that fails reaches this deadline, also on a busy machine."""
Process = subprocess.Popen[bytes]
_assigned_ports: set[int] = set()


def free_port() -> int:
    """Return a new port each time. The kernel can offer one again until a server listens on it."""
    while True:
        with socket.socket() as listener:
            listener.bind((LOOPBACK, 0))
            port = int(listener.getsockname()[1])
        if port not in _assigned_ports:
            _assigned_ports.add(port)
            return port


def start(
    folder: Path,
    address: str,
    port: int,
    config: str = "",
    *,
    flags: Sequence[str] = (),
    role: str = "redis",
    variables: Mapping[str, str] | None = None,
) -> Process:
    """Start a server in a folder, and wait until it listens. Its log there is `ROLE.log`.

    Args:
        config: its settings, which may override the address and the port. Without any, the server
            has no configuration file.
        flags: further settings, on its command line.
        role: `redis` or `sentinel`.
        variables: those of a series in `tests/servers.py`; by default it is this machine's server.
    """
    folder.mkdir(parents=True, exist_ok=True)
    place = {"bind": address, "port": str(port), "logfile": f"{role}.log"}
    if config:
        file = folder / f"{role}.conf"
        lines = [*map(" ".join, place.items()), config]
        file.write_text("".join(f"{line}\n" for line in lines))
        settings = [str(file)]
    else:
        settings = [word for name, value in place.items() for word in (f"--{name}", value)]
    program = "redis-server" if variables else str(local.locate_server())
    mode = ["--sentinel"] if role == "sentinel" else []
    process = subprocess.Popen(
        (program, *settings, *flags, *mode), cwd=folder, env={**os.environ, **(variables or {})}
    )
    try:
        _wait_until_listening(process, address, port, folder / place["logfile"])
    except BaseException:
        stop(process)
        raise
    return process


def _wait_until_listening(process: Process, address: str, port: int, log: Path) -> None:
    def listens() -> bool:
        assert process.poll() is None, f"the server has ended; see its output, and {log}"
        with suppress(ConnectionRefusedError), socket.create_connection((address, port), START_S):
            return True
        return False

    wait_until(listens, what=f"{address}:{port} listens", timeout_s=START_S, interval_s=0.01)


def stop(process: Process) -> None:
    process.kill()
    process.wait()


@contextmanager
def running(
    folder: Path, address: str, port: int, config: str = "", **options
) -> Iterator[Process]:
    """Run a server during the block; see `start`."""
    process = start(folder, address, port, config, **options)
    try:
        yield process
    finally:
        stop(process)


@contextmanager
def frozen(*processes: Process) -> Iterator[None]:
    """Stop processes with SIGSTOP during the block."""
    with ExitStack() as stack:
        for process in processes:
            process.send_signal(signal.SIGSTOP)
            stack.callback(process.send_signal, signal.SIGCONT)
        yield
