"""The start of the installed command."""

import subprocess
import sys
from pathlib import Path

import pytest

from redis_ha.places import PROJECT


@pytest.mark.parametrize("closed", ["<&-", ">&-", "2>&-"])
def test_command_ends_with_a_closed_stream(closed: str) -> None:
    command = f'"$0" -m redis_ha --version {closed}'
    assert not subprocess.call(["sh", "-c", command, sys.executable], timeout=60)


def test_python_files_in_the_current_folder_do_not_run(tmp_path: Path) -> None:
    (tmp_path / "rich.py").write_text("raise SystemExit('a file of the user')")
    command = (str(PROJECT / "inv"), "--version")
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (result.returncode, result.stderr) == (0, "")
