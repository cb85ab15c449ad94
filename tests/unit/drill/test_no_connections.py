"""Recorded drills are analyzed from their files: without servers, programs and other files."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from redis_ha.templates import PROJECT

pytestmark = pytest.mark.slow

SANDBOX = """
import sys
from pathlib import Path

def audit(event, words):
    forbidden = event.startswith(("socket.", "subprocess.", "os.exec", "os.posix_spawn", "os.fork"))
    unknown = event == "open" and isinstance(words[0], str) and not words[0].startswith(MAY_BE_READ)
    if forbidden or unknown:
        raise PermissionError(f"{event} {words[0]}")

from redis_ha.report import compare
MAY_BE_READ = tuple(sys.argv[1:])
sys.addaudithook(audit)
"""
JUDGE = """
series = compare.read_series(Path(sys.argv[1]))
print(len(series.rechecks), series.is_valid)
"""


def run_isolated(folder: Path, text: str) -> subprocess.CompletedProcess[str]:
    """Run a program without network access that may read only one folder and its modules."""
    readable = (sys.prefix, sys.base_prefix, str(PROJECT / "redis_ha"))
    return subprocess.run(
        [sys.executable, "-c", SANDBOX + text, str(folder), *readable],
        cwd=PROJECT,
        env={"PATH": "/nowhere", "PYTHONPATH": str(PROJECT), "HOME": os.devnull},
        capture_output=True,
        text=True,
        check=False,
    )


def test_recorded_drills_are_analyzed_without_network_or_programs() -> None:
    result = run_isolated(PROJECT / "tests/golden/released/drill", JUDGE)
    assert (result.returncode, result.stdout) == (0, "1 True\n"), result.stderr


ACCESSES = """
accesses = (
    lambda: open("inventories/default.toml"),
    lambda: __import__("subprocess").run(["true"]),
    lambda: __import__("socket").create_connection(("127.0.0.1", 1)),
)
for access in accesses:
    try:
        access()
    except PermissionError as error:
        print(str(error).split()[0])
"""


def test_sandbox_forbids_files_programs_and_network() -> None:
    result = run_isolated(PROJECT / "docs" / "evidence", ACCESSES)
    assert result.stdout.split() == ["open", "subprocess.Popen", "socket.getaddrinfo"], (
        result.stderr
    )
