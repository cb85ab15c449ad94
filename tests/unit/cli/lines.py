"""Parse command lines for tests."""

from redis_ha.cli import namespace, program
from redis_ha.cli.parser import Line

TASKS = program.by_name(namespace())


def read(typed: str) -> str:
    """Return a line in the form for Invoke."""
    line = Line(TASKS, core=program.CommandLine().initial_context)
    line.add(typed.split())
    return " ".join(line.finish())
