"""Colours and line breaks on a terminal."""

import os
import pty
import re
import subprocess
import sys
from contextlib import suppress

import pytest

from redis_ha.cli import output
from redis_ha.templates import PROJECT

COLOUR = re.compile(r"\x1b\[[\d;]*3[0-7][\d;]*m")
PRINTS = (
    "from redis_ha.cli.output import note, verdict; verdict('healthy ' * 15, good=True); note('x')"
)


def terminal_output(program: str = PRINTS, **variables: str) -> str:
    """Return the output of a verdict and a note on a terminal of 80 columns."""
    master, terminal_end = pty.openpty()
    environment = {name: value for name, value in os.environ.items() if name != "NO_COLOR"}
    terminal = {"TERM": "xterm-256color", "COLUMNS": "80", "LINES": "24"}
    with subprocess.Popen(
        (sys.executable, "-c", program),
        env={**environment, **terminal, **variables},
        stdout=terminal_end,
        stderr=terminal_end,
        cwd=PROJECT,
    ):
        os.close(terminal_end)
        output = b""
        with suppress(OSError):  # the other end is closed
            while chunk := os.read(master, 65536):
                output += chunk
    os.close(master)
    return output.decode()


@pytest.mark.parametrize(("variables", "coloured"), [({}, True), ({"NO_COLOR": "1"}, False)])
def test_no_color_disables_colours(variables: dict[str, str], coloured: bool) -> None:
    output = terminal_output(**variables)
    assert output.count("healthy") == 15
    assert bool(COLOUR.search(output)) == coloured


def test_long_line_wraps_between_words() -> None:
    first, second, *_ = terminal_output(NO_COLOR="1").splitlines()
    assert (first.split(), second.split()) == (["healthy"] * 10, ["healthy"] * 5)


def test_commands_and_paths_stay_whole() -> None:
    text, path = f"{'x' * 70} `./inv logs.guard`", "a-b/" * 30
    program = f"from redis_ha.cli.output import say; say({text!r}); say({path!r})"
    assert terminal_output(program).splitlines() == ["x" * 70, "`./inv logs.guard`", path]


@pytest.mark.parametrize(
    ("name", "lines"), [("a", ["  a  text"]), ("a" * 41, [f"  {'a' * 41}", "      text"])]
)
def test_description_wraps_below_long_name(name: str, lines: list[str]) -> None:
    program = f"from redis_ha.cli.output import listing; listing('Next:', {{{name!r}: 'text'}})"
    assert terminal_output(program).splitlines()[1:] == lines


def test_an_error_does_not_repeat_the_verdict_in_a_terminal() -> None:
    program = (
        "from redis_ha.cli.output import *; verdict('bad', good=False); "
        "print([error_text(text) for text in ('bad', 'bad; do this', 'other')])"
    )
    assert "['', 'redis-ha: do this', 'redis-ha: other']" in terminal_output(program)
    output.verdict("bad", good=False)
    assert output.error_text("bad") == "redis-ha: bad"


@pytest.mark.parametrize("text", ["[fd00:a:1234::1]:6379", "typo3:lock:7"])
def test_addresses_and_keys_are_printed_unchanged(
    text: str, capsys: pytest.CaptureFixture[str]
) -> None:
    output.say(text)
    output.note(text)
    output.show(output.table(text, [text], [[text]]))
    printed = capsys.readouterr()
    assert (printed.out.count(text), printed.err.count(text)) == (4, 1)
