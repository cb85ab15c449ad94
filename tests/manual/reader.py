"""A reader of the manual, who types its commands into one shell and compares what they print."""

import os
import re
import shlex
import signal
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from redis_ha.wait import wait_until
from tests.contract.inv import environment
from tests.unit.docs.pages import COMMENT, Page

INV, PYTHON = "./inv", ".venv/bin/python"
VARYING = re.compile(r"\d+(?:\\\.\d+|,\d{3})*")
"""Times, counts, addresses and the numbers of nodes, in an escaped line."""


@dataclass(frozen=True)
class Step:
    """A command of a page, and the lines that the page shows as its output."""

    command: str
    shown: list[str] = field(default_factory=list)

    def missing(self, output: str) -> list[str]:
        """Return the shown lines that an output lacks. Numbers may differ, and `…` is any text."""
        printed = " ".join(output.split())
        return [line for line in self.shown if not re.search(_pattern(line), printed)]


def _pattern(line: str) -> str:
    escaped = re.escape(" ".join(line.split()))
    return VARYING.sub(r"[\\d.]+(?:,\\d{3})*", escaped).replace("…", ".*")


def blocks(document: Page, language: str) -> list[str]:
    """Return the blocks of code in one language."""
    return [token.content for token in document.tokens if token.info == language]


def steps(document: Page) -> list[Step]:
    """Return the commands of a page, in their order."""
    found: list[Step] = []
    for line in "".join(blocks(document, "console")).splitlines():
        if line.startswith("$ "):
            found.append(Step(COMMENT.sub("", line.removeprefix("$ "))))
        else:
            found[-1].shown.append(line)
    return found


@dataclass
class Reader:
    """A shell in a checkout, or in an empty folder with the installed program.

    Args:
        python: the one for `app.py`. With the installed program, `connect` names it.
    """

    shell: subprocess.Popen[str]
    folder: Path
    program: str
    python: str = PYTHON

    def run(self, command: str) -> tuple[int, str]:
        """Type a command; return its exit status and output."""
        typed = command.replace(INV, self.program).replace(PYTHON, self.python)
        output = self.folder.with_name("output")
        line = f"{{ {typed}\n}} >{shlex.quote(str(output))} 2>&1 </dev/null; echo $?"
        print(line, file=self.shell.stdin, flush=True)
        return int(self.shell.stdout.readline()), output.read_text()

    def follow(self, step: Step) -> str:
        """Run a step, which has to succeed and print what the page shows; return its output."""
        status, output = self.run(step.command)
        assert (status, step.missing(output)) == (0, []), f"$ {step.command}\n{output}"
        if named := re.search(r"run it with:\s+(\S+)\s+app\.py", output):
            self.python = named[1]
            assert self.program != INV or self.python == PYTHON
        return output

    def follow_demo(self, listed: Iterable[Step]) -> None:
        """Run the steps. Like a person, let `app.py` write before and after the failover."""
        for step in listed:
            if " failover" in step.command:
                self.wait_for_masters(1)
            if step.command.startswith("kill "):
                self.wait_for_masters(2)
            self.follow(step)

    def wait_for_masters(self, count: int) -> None:
        """Wait until this many masters have confirmed writes of `app.py`."""
        log = self.folder / "app.log"
        wait_until(
            lambda: log.read_text() if log.exists() else "",
            accept=lambda text: len(set(re.findall(r"confirmed by (\S+)\n", text))) >= count,
            what=f"{count} masters have confirmed writes of app.py",
            timeout_s=60,
        )


@contextmanager
def reading(folder: Path, program: str, path: str) -> Iterator[Reader]:
    """Open a shell with this PATH. Its background jobs end with the block."""
    with subprocess.Popen(
        ["bash"],
        cwd=folder,
        env=environment(PATH=path, COLUMNS="200"),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        start_new_session=True,
    ) as shell:
        try:
            yield Reader(shell, folder, program)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGTERM)
