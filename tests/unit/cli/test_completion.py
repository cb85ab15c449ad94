"""Completion with the Tab key."""

import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from redis_ha import roles
from redis_ha.cli import parser, program
from redis_ha.errors import RedisHaError
from redis_ha.faults import FAULTS
from redis_ha.templates import PROJECT
from tests.unit.cli.lines import TASKS

CASES = {
    "fail": {"failover"},
    "logs": {
        "logs",
        *(f"logs.{name}" for name in roles.BUILT_IN),
    },
    "logs re": {"redis"},
    "help swi": {"switchover"},
    "status --w": {"--watch"},
    "status --watch --wat": set(),
    "failover --fault ": set(FAULTS),
    "failover --fault=ha": {"--fault=hang"},
    "failover ha": {"hang"},
    "failover hang redis1": {"redis1", "redis1:26379"},
    "drill kill,ha": {"kill,hang"},
    "shell ": {"redis1", "redis2", "redis3", "web1"},
    "shell --inventory two-nodes ": {"redis1", "redis2", "web1"},
    "shell --inventory nosuch ": set(),
    "switchover --to redis3": {"redis3"},
    "status --provider lo": {"local"},
    "status --inventory tw": {"two-nodes"},
    "--li": {"--list"},
    "up fail": {"failover"},
    "failover hang dow": {"down"},
    "restore back": set(),
    "report --output back": set(),
    "--e": {"--echo"},
    "status --e": {"--echo"},
    "--echo up -T 5 --prov": {"--provider"},
    "nosuch fail": {"failover"},
}


def candidates(words: list[str]) -> set[str]:
    line = parser.Line(TASKS, program.CommandLine().initial_context, inventory="default")
    return set(parser.candidates(words, line))


@pytest.mark.parametrize(("typed", "offered"), CASES.items(), ids=CASES)
def test_next_words_are_offered(typed: str, offered: set[str]) -> None:
    assert candidates(typed.split(" ")) == offered


def test_empty_line_offers_all_tasks() -> None:
    offered = candidates([""])
    assert {*TASKS, "logs", "help"} <= offered
    assert {word for word in offered if word[0] == "h"} == {"heal", "help", "history", "hosts"}
    assert candidates([])


def bash_completions(typed: str, folder: Path) -> list[str]:
    """Return the completions of a line in bash."""
    program = folder / "inv"
    command = (sys.executable, "-m", "redis_ha.cli.program", "--search-root", str(PROJECT))
    program.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
    program.chmod(0o755)
    typed = f"./inv {typed}"
    script = (
        "source <(./inv --print-completion-script bash)\n"
        'COMP_LINE=$1 COMP_POINT=${#1}; "$(complete -p inv | grep -o "_redis_ha_inv")"\n'
        'printf "%s\\n" "${COMPREPLY[@]}"\n'
    )
    result = subprocess.run(
        ("bash", "-uc", script, "bash", typed),
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(PROJECT)},
        capture_output=True,
        text=True,
        check=True,
    )
    assert result.stderr == ""
    return result.stdout.split()


@pytest.mark.parametrize(
    ("typed", "offered"),
    [
        ("fail", ["failover"]),
        ("failover --fault ha", ["hang"]),
        ("failover --fault=ha", ["hang"]),
        ("failover hang redis1:", ["26379"]),
        ("status --wa", ["--watch"]),
        ("shell red", ["redis1", "redis2", "redis3"]),
        ("shell nosuch", []),
    ],
)
@pytest.mark.slow
def test_bash_shows_completions(typed: str, offered: list[str], tmp_path: Path) -> None:
    assert bash_completions(typed, tmp_path) == offered


@pytest.mark.slow  # the quick tier hides the optional shells
@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_completion_script_is_valid(shell: str) -> None:
    text = parser.script(shell)
    assert "--complete --" in text
    assert "invoke" in text
    if program := shutil.which(shell):
        subprocess.run((program, "-n"), input=text, text=True, check=True)


def test_unsupported_shell_is_refused() -> None:
    with pytest.raises(RedisHaError, match=r"unknown shell `tcsh`; choose from bash"):
        parser.script("tcsh")
