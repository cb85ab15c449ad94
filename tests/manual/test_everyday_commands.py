"""The README's table of everyday commands works as written, in its order, on real nodes."""

import os
import re
from pathlib import Path

import pytest

from redis_ha.nodes.pages import get_text
from tests.manual.default_set import default_set
from tests.manual.reader import Step
from tests.unit.docs.pages import page

ROWS = page("README.md").rows("command")
COMMANDS = [command.strip("`") for row in ROWS for command in row[0].split(", ")]
OUTPUT = {
    "./inv status": "healthy: redis1 is master",
    "./inv switchover": "redis2",
    "./inv maintenance redis3 on": "redis3",
    "./inv maintenance redis3 off": "redis3",
    "./inv backup": "backups/default-….rdb",
    "./inv restore FILE": "default has the data of backups/",
    "./inv web.open": "http://",
    "./inv commander.open": "http://",
    "./inv logs.sentinel --tmux": "tmux attach",
    "./inv failover hang": "valid: 0 of 1,000 confirmed writes lost",
    "./inv benchmark": "SET…GET",
    "./inv memory": "maxmemory",
}
TITLES = {"./inv web.open": "The master behind", "./inv commander.open": "Redis Commander"}


def test_each_command_has_an_expected_output() -> None:
    assert [*OUTPUT] == COMMANDS


@pytest.mark.night
@pytest.mark.timeout(900)
def test_everyday_commands(tmp_path: Path) -> None:
    with default_set(tmp_path / "work", f"127.111.{os.getpid() % 250}.0/24") as (reader, tmux):
        reader.follow(Step("./inv connect -- SET greeting hello"))  # `memory` needs a key
        outputs = {
            line: reader.follow(Step(line.replace("FILE", "backups/*.rdb --yes"), [OUTPUT[line]]))
            for line in COMMANDS
        }
        for command, title in TITLES.items():
            (url,) = re.findall(r"http://\S+", outputs[command])
            assert title in str(get_text(url))
        assert len(tmux("list-panes").splitlines()) == 3
        assert "+switch-master" in tmux("capture-pane", "-p", "-J", "-S", "-")
