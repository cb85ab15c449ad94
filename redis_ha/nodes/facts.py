"""Ask a node about its files and its state. A command that fails never means "none" or "no"."""

from redis_ha.nodes import Node

MISSING = "No such file or directory"
HARMLESS = (MISSING, "Failed to restore initial working directory")
"""The second comes from `find` after its work, in a home directory that root cannot read."""
NEGATIVE = range(1, 5)
"""The exit statuses with which programs say no. Higher ones come from a timeout or a signal."""


def listing(node: Node, program: str, *args: str, sudo: bool = True) -> list[str]:
    """Return the lines of a program such as `ls` or `find`. Paths may be missing.

    Raises:
        CommandFailed: it fails for another reason.
    """
    result = node.run(program, *args, sudo=sudo, check=False)
    errors = result.stderr.splitlines()
    are_harmless = all(any(text in error for text in HARMLESS) for error in errors)
    if not (result.status in NEGATIVE and errors and are_harmless):
        result.checked(node.name)
    return result.stdout.splitlines()


def is_true(node: Node, *argv: str, sudo: bool = False) -> bool:
    """Return the answer of a command such as `test`, which says no by its exit status alone.

    Raises:
        CommandFailed: it prints an error, times out or is killed.
    """
    result = node.run(*argv, sudo=sudo, check=False)
    is_no = result.status in NEGATIVE and not result.stderr.strip()
    return not is_no and result.checked(node.name).ok


def describe(node: Node, *argv: str, absent: str = MISSING, sudo: bool = False) -> str | None:
    """Return what a command prints about something, None if that does not exist.

    Args:
        absent: the part of its error message that says so.

    Raises:
        CommandFailed: it fails for another reason.
    """
    result = node.run(*argv, sudo=sudo, check=False)
    return None if not result.ok and absent in result.stderr else result.checked(node.name).stdout
