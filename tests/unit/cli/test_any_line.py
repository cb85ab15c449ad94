"""Any command line is parsed, or refused in one line with status 2."""

import io
import logging
import re
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import dataclass

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from redis_ha import debug
from redis_ha.cli import namespace, options, program
from redis_ha.cli.parser import GLOBAL_OPTIONS
from redis_ha.cli.program import CommandLine

ALL = namespace()
TASKS = program.by_name(ALL)
FLAGS = sorted({flag.name for task in TASKS.values() for flag in task.flags})
WORDS = st.one_of(
    st.sampled_from([*TASKS, "logs", "engine", "help"]),
    st.sampled_from([*FLAGS, *GLOBAL_OPTIONS, "--", "-", "--no-color", "-x", "--debug"]),
    st.builds("{}={}".format, st.sampled_from(FLAGS), st.text(max_size=5)),
    st.sampled_from(["redis1", *options.FAULTS.names("default"), "kill:redis1", "local"]),
    st.sampled_from(["", "0", "-1", "3", "nan", "inf", "1e99", "²", "9" * 5000, "../x.toml"]),
    st.text(max_size=8),  # also characters that the terminal cannot print
)
LOG_LINE = re.compile(r"^\d\d:\d\d:\d\d\.\d{3} debug\.log_causes: .*\n", re.MULTILINE)
"""With `--debug`, the causes of an error come before its message."""


@dataclass(frozen=True)
class ParseResult:
    """The result of a command line; `status` is None if its tasks would run."""

    status: int | None
    out: str
    err: str


class Parsed(CommandLine):
    """Parses a command line without running its tasks."""

    inventory = "default"

    def load_collection(self) -> None:
        self.collection = ALL

    def execute(self) -> None: ...


def read(words: list[str]) -> ParseResult:
    out, err, status = io.StringIO(), io.StringIO(), None
    with redirect_stdout(out), redirect_stderr(err):
        try:
            Parsed(name="redis-ha", binary="inv", version="1").run(["inv", *words])
        except SystemExit as exit_:
            status = int(exit_.code or 0)
    message = LOG_LINE.sub("", err.getvalue()) if debug.is_on() else err.getvalue()
    logging.root.setLevel(logging.WARNING)  # `--debug` would last for the next line
    return ParseResult(status, out.getvalue(), message)


@pytest.mark.slow
@given(st.lists(WORDS, max_size=6))
@example(["failover", "--rounds", "nan"])
@example(["status", "\x1b[31m\nredis-ha: healthy"])
@example(["help", "\udcff"])
@example(["--debug", "--account"])
@example(["--complete", "--", "inv", "failover", "--load", ""])
def test_any_line_is_parsed_or_refused_in_one_line(words: list[str]) -> None:
    result = read(words)
    if result.status in (None, 0):
        assert result.err == ""
    else:
        assert (result.status, result.out) == (2, "")
        assert result.err.startswith("redis-ha: ")
        assert result.err.removesuffix("\n").isprintable()
        assert len(result.err) < 1000 + 2 * len(repr(words))


@pytest.mark.parametrize("words", [["failover", "hang", "--rounds", "3"], ["logs", "redis"]])
def test_valid_line_is_parsed(words: list[str]) -> None:
    assert read(words) == ParseResult(None, "", "")
