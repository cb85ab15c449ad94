"""A file of 2 GB gets one line and status 2, with 1 GB of memory."""

import json
import os
import shutil

import pytest

from redis_ha.places import PROJECT
from tests.contract.inv import run

CAPPED = ("prlimit", f"--as={1 << 30}")
SERVERS = "status --sentinels 127.0.204.9:1"
COMMANDS = {
    "large.toml": "status --inventory {file}",
    "plan": "provision --provider local --plan {file}",
    "record.json": "judge {file}",
    "passwords": f"{SERVERS} --password-file {{file}}",
    "ca.crt": f"{SERVERS} --ca {{file}}",
}


def assert_refused(command, file):
    file.touch(0o600)
    os.truncate(file, 2 << 30)
    result = run(*(word.format(file=file) for word in command.split()), under=CAPPED)
    assert (result.status, f"{file}: too large: " in result.error) == (2, True), result.err


@pytest.mark.parametrize("name", COMMANDS)
def test_large_file_is_refused(name, tmp_path):
    assert_refused(COMMANDS[name], tmp_path / name)


def test_large_history_is_refused(tmp_path):
    folder = shutil.copytree(PROJECT / "docs/evidence", tmp_path / "evidence")
    record = min(folder.glob("*.json"))
    history = json.loads(record.read_text())["rounds"][0]["history"]
    assert_refused(f"judge {record}", folder / history)
