"""Output to a full disk and to a closed pipe, and the list of tasks."""

import os
import socket
import subprocess
from pathlib import Path

import pytest

from tests.contract.conftest import SUBNET
from tests.contract.inv import COMMAND, Inv, environment, run


def run_with_stdout(stdout: int, inv: Inv, *words: str) -> subprocess.CompletedProcess[str]:
    """Run a command with a file descriptor as stdout."""
    command = (*COMMAND, *words, "--provider", "local", "--inventory", str(inv.inventory))
    return subprocess.run(
        command,
        env=environment(),
        stdout=stdout,
        stderr=subprocess.PIPE,
        text=True,
        check=False,
    )


@pytest.mark.parametrize("words", [("status",), ("status", "--json")])
def test_a_full_disk_is_a_one_line_error(words: tuple[str, ...], inv: Inv) -> None:
    with Path("/dev/full").open("w") as full:
        process = run_with_stdout(full.fileno(), inv, *words)
    assert process.returncode == 2
    assert process.stderr.splitlines()[1:] == ["redis-ha: No space left on device"]


def test_a_closed_pipe_is_no_error(inv: Inv) -> None:
    reader, writer = os.pipe()
    os.close(reader)
    process = run_with_stdout(writer, inv, "diff")
    os.close(writer)
    assert (process.returncode, process.stderr) == (0, "provider: local (as asked)\n")


def test_inv_without_arguments_lists_the_tasks() -> None:
    result = run()
    assert (result.status, result.err) == (0, "")
    assert "Start the nodes, and apply the inventory" in result.out


def test_up_fails_if_another_program_has_taken_the_port_of_a_stopped_server(inv: Inv) -> None:
    master = inv("status", "--json").record["master"]
    replica = "redis3" if master != "redis3" else "redis2"
    address = f"127.8.{SUBNET}.1{replica[-1]}"
    inv.supervisor("stop", f"{replica}:redis")
    with socket.create_server((address, 6379)):
        result = inv("up")
    assert (result.status, result.out) == (2, "")
    assert f"{address}:6379 cannot be used" in result.error
    assert inv("up").status == 0
