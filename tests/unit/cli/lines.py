"""Parse and run command lines for tests."""

import shlex
import sys
from pathlib import Path
from unittest.mock import patch

from redis_ha.cli import namespace, program
from redis_ha.cli.parser import Line
from redis_ha.places import PROJECT

TASKS = program.by_name(namespace())


def read(typed: str) -> str:
    """Return a line in the form for Invoke."""
    line = Line(TASKS, core=program.CommandLine().initial_context)
    line.add(typed.split())
    return " ".join(line.finish())


def status_of(typed: str) -> int:
    """Run a line in this process, and return its exit status."""
    with patch.multiple(sys, argv=["inv", *shlex.split(typed)], path=[*sys.path]):
        return int(program._run_tasks() or 0)


def extend_tasks(folder: Path, code: str) -> None:
    """Write a copy of `tasks.py` with more code at its end."""
    (folder / "tasks.py").write_text((PROJECT / "tasks.py").read_text() + code)


def example_task() -> str:
    """Return the manual's example of a plain task."""
    manual = (PROJECT / "docs/reference/commands.md").read_text()
    return manual.partition("```python\n")[2].partition("```")[0]
